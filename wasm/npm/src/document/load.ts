/** Loads the document module once, on demand. */
import { RejoinError } from "../errors.js";
import { once, whole } from "../load.js";
import init, * as raw from "./glue.js";
import { documentModule } from "#load-document";

let loaded = false;

/** Loads the document module. `create` and `join` do this for you; await it before `db.space` with a text or document. */
export const loadDocuments: () => Promise<void> = once(async () => {
  await Promise.all([documentModule.bytes().then((bytes) => init({ module_or_path: bytes })), whole()]);
  loaded = true;
});

/** Returns the document module. Throws if it is not loaded yet. */
export function documents(): typeof raw {
  if (loaded) return raw;
  throw new RejoinError("NOT_LOADED", "this schema has documents: await loadDocuments() of rejoin/doc first");
}

/** Binds a native text to a TipTap editor. */
import { Extension } from "@tiptap/core";

import { prosemirror } from "./prosemirror/index.js";

/** Returns an extension that binds a TipTap editor to a text, in both directions. It replaces the editor's content. */
export function tiptap(...binding: Parameters<typeof prosemirror>): Extension {
  return Extension.create({ name: "rejoin", addProseMirrorPlugins: () => [prosemirror(...binding)] });
}

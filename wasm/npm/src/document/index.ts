/** Collaborative texts and nested data. They use a second WebAssembly module, which loads on demand. See the README. */
import type { Field, Place } from "../schema.js";
import { Doc } from "./document.js";
import { Held } from "./held.js";
import { loadDocuments } from "./load.js";
import type { Text } from "./text.js";

export { copyText } from "./copy.js";
export { Doc, type Edit, type Path, type Shape } from "./document.js";
export { loadDocuments } from "./load.js";
export { type Step } from "./steps.js";
export { Text, type Mark } from "./text.js";

const openDoc = <T>(...[space, owner, path]: Place): Doc<T> => new Doc(new Held(space, owner, path), path);
const openText = (...place: Place): Text => openDoc(...place).text("text");

/** Declares a document: nested data and texts. */
export const doc = <T extends object>(): Field<Doc<T>> => ({ load: loadDocuments, open: openDoc });

/** Declares a text with history, at the path `text` of a document. The main entry has the native text, which is faster and smaller. */
export const text = (): Field<Text> => ({ load: loadDocuments, open: openText });

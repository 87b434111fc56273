/** Converts between a document's text and a native text. */
import type { Text as NativeText } from "../text/text.js";
import type { Storable } from "../values.js";
import { Text, type Mark } from "./text.js";

function marksOf(text: Text | NativeText): readonly Mark[] {
  if (text instanceof Text) return text.marks();
  let to = 0;
  return text.units("utf16").spans().flatMap((span) => {
    const from = to;
    to += span.text.length;
    return Object.entries(span.marks).map(([name, value]) => ({ from, to, name, value }));
  });
}

/**
 * Gives `target` the letters and marks of `source`, which stays as it is. Each may be a native text or a document's text.
 *
 * A document's text cannot have marks whose values are objects or arrays, so it gets no paragraph kinds or embedded objects.
 */
export async function copyText(source: Text | NativeText, target: Text | NativeText): Promise<void> {
  const [marks, into] = [marksOf(source), target instanceof Text ? target : target.units("utf16")];
  let commit = into.set(source.value);
  for (const { from, to, name } of marksOf(into)) commit = into instanceof Text ? into.mark(from, to, name, null) : into.unmark(from, to, name);
  for (const { from, to, name, value } of marks) {
    const isScalar = typeof value !== "object" || value instanceof Date || value instanceof Uint8Array;
    if (isScalar || !(into instanceof Text)) commit = into.mark(from, to, name, value as Storable);
  }
  await commit;
}

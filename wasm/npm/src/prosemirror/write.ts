/** Writes the difference between two ProseMirror documents to a text. */
import type { Node } from "prosemirror-model";

import { between, type Step } from "../document/steps.js";
import type { TextEditor } from "../text/text.js";
import type { Storable } from "../values.js";
import { equal } from "../values.js";
import { flatten, lengthOf, offsetAt, textOf, type Run } from "./flat.js";
import type { Marks, Vocabulary } from "./vocabulary.js";

/** Marks that one transaction writes at most. */
const MARKS = 256;

/** The numbers of equal nodes at the start and at the end of two lists. */
export function sameEnds(old: readonly Node[], now: readonly Node[]): [start: number, end: number] {
  const most = Math.min(old.length, now.length);
  let [start, end] = [0, 0];
  while (start < most && old[start]?.eq(now[start] as Node)) start += 1;
  while (start + end < most && old[old.length - 1 - end]?.eq(now[now.length - 1 - end] as Node)) end += 1;
  return [start, end];
}

/** The marks of each UTF-16 unit. */
const spread = (runs: readonly Run[]): Marks[] => runs.flatMap(({ text, marks }) => Array<Marks>(text.length).fill(marks));

/** The steps between two texts. If they have the same number of lines, the lines that did not change keep their letters. */
function stepsBetween(old: string, now: string, caret: number): Step[] {
  const [before, after] = [old.split("\n"), now.split("\n")];
  if (before.length !== after.length) return between(old, now, caret);
  let start = 0;
  return after.flatMap((line, index) => {
    const steps = between(before[index] as string, line, Math.max(0, caret - start)).map(([at, ...rest]): Step => [start + at, ...rest]);
    start += line.length + 1;
    return steps;
  });
}

/** `editor` shows `old`. `caret` is a position in `now`. */
export function write(editor: TextEditor, vocabulary: Vocabulary, old: Node, now: Node, caret: number): void {
  const [start, end] = sameEnds(old.children, now.children);
  const changed = (doc: Node): Run[] => flatten(doc.children.slice(start, doc.childCount - end), vocabulary);
  const [before, after] = [changed(old), changed(now)];
  if (before.length + after.length === 0) return;
  const offset = old.children.slice(0, start).reduce((sum, node) => sum + lengthOf(node), 0);
  // A text may lack its last line feed, and lines that the schema requires. `set` adds them once, also if two devices do so.
  if (offset + textOf(before).length > editor.length) editor.set(editor.value.padEnd(lengthOf(old), "\n"));
  const text = textOf(after);
  const steps = stepsBetween(textOf(before), text, offsetAt(now, caret) - offset);
  let had = spread(before);
  for (const [at, remove, insert] of steps) {
    editor.replace(offset + at, offset + at + remove, insert);
    // New letters get the marks that grow there. Of other letters only changes count, so marks that the schema lacks stay.
    const grown = insert === "" ? [] : spread(editor.spans(offset + at, offset + at + insert.length));
    had = had.slice(0, at).concat(grown, had.slice(at + remove));
  }
  const changes = markChanges(text, had, spread(after), vocabulary);
  for (let first = 0; first < changes.length; first += MARKS) {
    editor.edit((writer) => {
      for (const { from, to, name, value } of changes.slice(first, first + MARKS)) {
        const grow = vocabulary.markType(name)?.spec.inclusive === false ? ({ grow: "none" } as const) : {};
        if (value === undefined) writer.unmark(offset + from, offset + to, name);
        else writer.mark(offset + from, offset + to, name, value as Storable, grow);
      }
    });
  }
}

interface MarkChange {
  readonly from: number;
  to: number;
  readonly name: string;
  /** `undefined` removes the mark. */
  readonly value: unknown;
}

/** Compares values whatever the order of their fields. */
function same(a: unknown, b: unknown): boolean {
  const sorted = (it: unknown): unknown => (typeof it === "object" && it !== null ? Object.entries(it).sort(([x], [y]) => (x < y ? -1 : 1)) : it);
  return a === b || equal(sorted(a), sorted(b));
}

function markChanges(text: string, had: readonly Marks[], wanted: readonly Marks[], vocabulary: Vocabulary): MarkChange[] {
  const changes: MarkChange[] = [];
  const last = new Map<string, MarkChange>();
  for (let from = 0, to = 1; from < text.length; from = to, to += 1) {
    const [old, now, isEnd] = [had[from] as Marks, wanted[from] as Marks, text[from] === "\n"];
    while (!isEnd && had[to] === old && wanted[to] === now && text[to] !== "\n") to += 1;
    for (const name of isEnd ? ["block"] : Object.keys({ ...old, ...now })) {
      const [isInline, value, previous] = [vocabulary.markType(name) !== undefined, now[name], last.get(name)];
      if (!(isEnd || isInline || name === "embed") || same(old[name], value)) continue;
      // One mark may span several paragraphs.
      if (isInline && previous !== undefined && same(previous.value, value) && /^\n*$/.test(text.slice(previous.to, from))) previous.to = to;
      else {
        const change = { from, to, name, value };
        changes.push(change);
        last.set(name, change);
      }
    }
  }
  return changes;
}

/** Writes the difference between two ProseMirror documents to a text. */
import type { Node } from "prosemirror-model";

import { between, isWithin, type Step } from "../document/steps.js";
import type { TextEditor } from "../text/text.js";
import type { Storable } from "../values.js";
import { equal } from "../values.js";
import { flatten, lengthOf, offsetAt, textOf, type Run } from "./flat.js";
import type { Replaced } from "./replaced.js";
import { fields, type Marks, type Vocabulary } from "./vocabulary.js";

/** Marks that one transaction writes at most. */
const MARKS = 256;
/** A longer string makes the value of a mark large. */
const LARGE = 1000;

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

/** A position in the old text, and the one that matches it in the new text. */
type Cut = readonly [old: number, now: number];

/** Compares two texts part by part. `gap` equal units follow each part. */
function byParts(before: readonly string[], after: readonly string[], gap: number, caret: number, compare: typeof byLines): Step[] {
  let start = 0;
  return after.flatMap((part, index) => {
    const steps = compare(before[index] as string, part, Math.max(0, caret - start)).map(([at, ...rest]): Step => [start + at, ...rest]);
    start += part.length + gap;
    return steps;
  });
}

/** If two texts have the same number of lines, the lines that did not change keep their letters. */
function byLines(old: string, now: string, caret: number): Step[] {
  const [before, after] = [old.split("\n"), now.split("\n")];
  return before.length === after.length ? byParts(before, after, 1, caret, between) : between(old, now, caret);
}

/** The steps between two texts, in order. No step crosses a cut, unless a single insertion or deletion is enough. */
function stepsBetween(old: string, now: string, caret: number, cuts: readonly Cut[]): Step[] {
  const single = between(old, now, caret);
  if (single.every(([, remove, insert]) => remove === 0 || insert === "")) return single;
  const starts: Cut[] = [[0, 0], ...cuts.filter((cut) => !isWithin(old, cut[0]) && !isWithin(now, cut[1]))];
  const parts = (text: string, side: 0 | 1): string[] => starts.map((cut, index) => text.slice(cut[side], starts[index + 1]?.[side]));
  return byParts(parts(old, 0), parts(now, 1), 0, caret, byLines);
}

/** Writes steps, and returns the marks that each unit has afterwards. */
function writeLetters(editor: TextEditor, offset: number, steps: readonly Step[], before: readonly Marks[]): Marks[] {
  const had: Marks[] = [];
  let next = 0;
  for (const [at, remove, insert] of steps) {
    editor.replace(offset + at, offset + at + remove, insert);
    // New letters get the marks that grow there. Of other letters only changes count, so marks that the schema lacks stay.
    while (had.length < at) had.push(before[next++] as Marks);
    if (insert !== "") for (const marks of spread(editor.spans(offset + at, offset + at + insert.length))) had.push(marks);
    next += remove;
  }
  return had.concat(before.slice(next));
}

/** `editor` shows `old`. `caret` is a position in `now`. The letters between the `replaced` ranges are kept. */
export function write(editor: TextEditor, vocabulary: Vocabulary, old: Node, now: Node, caret: number, replaced: readonly Replaced[]): void {
  let [start, end] = sameEnds(old.children, now.children);
  const ranges = replaced.length > 1 ? replaced : [];
  if (ranges.length > 0) {
    // A replaced block may equal its neighbour.
    start = Math.min(start, old.resolve((ranges[0] as Replaced).oldFrom).index(0));
    end = Math.min(end, old.childCount - old.resolve((ranges.at(-1) as Replaced).oldTo).indexAfter(0));
  }
  const changed = (doc: Node): Run[] => flatten(doc.children.slice(start, doc.childCount - end), vocabulary);
  const [before, after] = [changed(old), changed(now)];
  if (before.length + after.length === 0) return;
  const offset = old.children.slice(0, start).reduce((sum, node) => sum + lengthOf(node), 0);
  // A text may lack its last line feed, and lines that the schema requires. `set` adds them once, also if two devices do so.
  if (offset + textOf(before).length > editor.length) editor.set(editor.value.padEnd(lengthOf(old), "\n"));
  const text = textOf(after);
  const cut = (inOld: number, inNow: number): Cut => [offsetAt(old, inOld) - offset, offsetAt(now, inNow) - offset];
  const cuts = ranges.flatMap(({ oldFrom, oldTo, from, to }) => [cut(oldFrom, from), cut(oldTo, to)]);
  const steps = stepsBetween(textOf(before), text, offsetAt(now, caret) - offset, cuts);
  const had = writeLetters(editor, offset, steps, spread(before));
  writeMarks(editor, vocabulary, offset, markChanges(text, had, spread(after), vocabulary));
}

/** Each large value has its own transaction, so an image that is too large takes no other mark with it. */
function writeMarks(editor: TextEditor, vocabulary: Vocabulary, offset: number, changes: readonly MarkChange[]): void {
  const writeTogether = (group: readonly MarkChange[]) =>
    editor.edit((writer) => {
      for (const { from, to, name, value } of group) {
        const grow = vocabulary.markType(name)?.spec.inclusive === false ? ({ grow: "none" } as const) : {};
        if (value === undefined) writer.unmark(offset + from, offset + to, name);
        else writer.mark(offset + from, offset + to, name, value as Storable, grow);
      }
    });
  const isLarge = ({ value }: MarkChange): boolean => [value, ...Object.values(fields(value))].some((it) => typeof it === "string" && it.length > LARGE);
  const small = changes.filter((change) => !isLarge(change));
  for (let first = 0; first < small.length; first += MARKS) writeTogether(small.slice(first, first + MARKS));
  const failed: [MarkChange, error: unknown][] = [];
  for (const change of changes.filter(isLarge)) {
    try {
      writeTogether([change]);
    } catch (error) {
      failed.unshift([change, error]);
    }
  }
  // An object without its mark would stay as a placeholder.
  for (const [{ from, to, name, isNew }] of failed) if (name === "embed" && isNew) editor.delete(offset + from, offset + to);
  if (failed[0] !== undefined) throw failed[0][1];
}

interface MarkChange {
  readonly from: number;
  to: number;
  readonly name: string;
  /** `undefined` removes the mark. */
  readonly value: unknown;
  /** The first letter had no mark of this name. */
  readonly isNew: boolean;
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
        const change = { from, to, name, value, isNew: old[name] === undefined };
        changes.push(change);
        last.set(name, change);
      }
    }
  }
  return changes;
}

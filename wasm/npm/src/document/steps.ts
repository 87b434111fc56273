/**
 * Text changes as steps, and their operational transformation.
 *
 * Concurrent steps are transformed against each other: typed input against remote edits, and an undo against later edits. Both
 * orders give the same text.
 */
import type { Step } from "./glue.js";

export type { Step };

/** Splits steps into pure insertions and pure removals, and drops the empty ones. */
function* atoms(steps: Iterable<Step>): Generator<Step> {
  for (const [at, remove, insert] of steps) {
    // Insert first, so that the new text precedes anything that peers inserted into the removed range.
    if (insert !== "") yield [at, 0, insert];
    if (remove > 0) yield [at + insert.length, remove, ""];
  }
}

/** The number of units that a removal deletes before `place`. */
function lost(place: number, [at, remove]: Step): number {
  return Math.max(0, Math.min(place, at + remove) - at);
}

/** Transforms `step` to apply after the concurrent `other`. If both insert at one position, `first` puts `step` first. */
function behind(step: Step, other: Step, first: boolean): Step[] {
  const [at, remove, insert] = step;
  const [there, gone, come] = other;
  if (gone > 0) {
    const from = at - lost(at, other);
    if (remove === 0) return [[from, 0, insert]];
    const left = remove - (lost(at + remove, other) - lost(at, other));
    return left === 0 ? [] : [[from, left, ""]];
  }
  if (remove === 0) return [[there < at || (there === at && !first) ? at + come.length : at, 0, insert]];
  if (there <= at) return [[at + come.length, remove, ""]];
  if (there >= at + remove) return [step];
  // Text that was inserted inside the removed range stays.
  return [
    [at, there - at, ""],
    [at + come.length, at + remove - there, ""],
  ];
}

/**
 * Transforms two concurrent lists of steps: `ours` to apply after `theirs`, and `theirs` to apply after `ours`. If both insert at
 * one position, `theirs` comes first.
 */
export function cross(ours: Iterable<Step>, theirs: Iterable<Step>): [ours: Step[], theirs: Step[]] {
  let others = [...atoms(theirs)];
  const moved: Step[] = [];
  for (const step of atoms(ours)) {
    let mine: Step[] = [step];
    const next: Step[] = [];
    for (const other of others) {
      const [after, past] = crossOne(mine, other);
      mine = after;
      next.push(...past);
    }
    moved.push(...mine);
    others = next;
  }
  return [moved, others];
}

function crossOne(mine: readonly Step[], other: Step): [mine: Step[], other: Step[]] {
  const step = mine[0];
  if (step === undefined) return [[], [other]];
  const after = behind(step, other, false);
  const past = behind(other, step, true);
  if (mine.length === 1) return [after, past];
  const [more, last] = cross(mine.slice(1), past);
  return [[...after, ...more], last];
}

/** A text as pieces on both sides of the last edit. A string would be copied whole for each step. */
class GapBuffer {
  readonly #before: string[] = [];
  /** The nearest piece is the last. */
  readonly #after: string[];
  #gap = 0;

  constructor(text: string) {
    this.#after = [text];
  }

  /** Applies a step, and returns the text that it removes. */
  splice([at, remove, insert]: Step): string {
    this.#seek(at);
    const kept = this.#before.length;
    this.#seek(at + remove);
    const removed = this.#before.splice(kept, Infinity, insert).join("");
    this.#gap += insert.length - removed.length;
    return removed;
  }

  toString(): string {
    this.#seek(Infinity);
    return this.#before.reduce((text, piece) => text + piece, "");
  }

  #seek(to: number): void {
    for (let piece; this.#gap > to && (piece = this.#before.pop()) !== undefined; this.#gap -= piece.length) this.#after.push(piece);
    for (let piece; this.#gap < to && (piece = this.#after.pop()) !== undefined; ) {
      const head = piece.slice(0, to - this.#gap);
      this.#before.push(head);
      this.#gap += head.length;
      if (head.length < piece.length) return void this.#after.push(piece.slice(head.length));
    }
  }
}

/** Applies steps to a text. */
export function apply(text: string, steps: Iterable<Step>): string {
  const buffer = new GapBuffer(text);
  for (const step of steps) buffer.splice(step);
  return buffer.toString();
}

/** Returns the steps that undo `steps`. */
export function inverse(text: string, steps: Iterable<Step>): Step[] {
  const buffer = new GapBuffer(text);
  return Array.from(steps, (step): Step => [step[0], step[2].length, buffer.splice(step)]).reverse();
}

/** Maps a position through steps. With `after`, it moves behind text that is inserted exactly there. */
export function place(at: number, steps: Iterable<Step>, after = false): number {
  for (const step of atoms(steps)) {
    const [there, , come] = step;
    at -= lost(at, step);
    if (there < at || (there === at && after)) at += come.length;
  }
  return at;
}

/** Whether a position lies inside a surrogate pair. */
export function isWithin(text: string, at: number): boolean {
  const [before, after] = [text.charCodeAt(at - 1), text.charCodeAt(at)];
  return before >= 0xd800 && before < 0xdc00 && after >= 0xdc00 && after < 0xe000;
}

/** Units that are compared at once. Comparing strings is much faster than comparing their letters one by one. */
const BLOCK = 1024;

/**
 * Returns the single step from `before` to `after`. `caret`, a position in `after`, decides which of several equal letters is
 * new.
 */
export function between(before: string, after: string, caret = after.length): Step[] {
  if (before === after) return [];
  const most = Math.min(before.length, after.length);
  const ends = (limit: number, from: number): number => {
    const block = (text: string): string => text.slice(text.length - from - BLOCK, text.length - from);
    while (from + BLOCK <= limit && block(before) === block(after)) from += BLOCK;
    while (from < limit && before[before.length - 1 - from] === after[after.length - 1 - from]) from += 1;
    return from;
  };
  let end = ends(Math.min(most, after.length - caret), 0);
  let start = 0;
  while (start + BLOCK <= most - end && before.slice(start, start + BLOCK) === after.slice(start, start + BLOCK)) start += BLOCK;
  while (start < most - end && before[start] === after[start]) start += 1;
  end = ends(most - start, end);
  // Different characters may share one surrogate. Do not split the pair.
  if (isWithin(before, start) || isWithin(after, start)) start -= 1;
  if (isWithin(before, before.length - end) || isWithin(after, after.length - end)) end -= 1;
  return [[start, before.length - end - start, after.slice(start, after.length - end)]];
}

/** Units that one change inserts at most. A unit takes up to three bytes, and a transaction holds 1 MiB. */
export const SLICE = 128 * 1024;

/** Splits steps into groups that each fit into one change. Invalid steps stay together, so that they fail before anything is written. */
export function slices(text: string, steps: readonly Step[], units = SLICE): Step[][] {
  const inserted = steps.reduce((sum, step) => sum + (step[2]?.length ?? 0), 0);
  if (inserted <= SLICE || !areValid(text, steps)) return [[...steps]];
  const groups: Step[][] = [];
  let room = 0;
  for (const [at, remove, insert] of steps) {
    let from = 0;
    do {
      if (room <= 0) {
        groups.push([]);
        room = units;
      }
      const end = Math.min(insert.length, from + room + (isWithin(insert, from + room) ? 1 : 0));
      groups.at(-1)?.push([at + from, from === 0 ? remove : 0, insert.slice(from, end)]);
      room -= end - from;
      from = end;
    } while (from < insert.length);
  }
  return groups;
}

function areValid(text: string, steps: readonly Step[]): boolean {
  const isPlace = (at: number): boolean => Number.isInteger(at) && at >= 0 && at <= text.length && !isWithin(text, at);
  for (const [at, remove, insert] of steps) {
    if (!isPlace(at) || !isPlace(at + remove) || remove < 0 || typeof insert !== "string" || /\p{Surrogate}/u.test(insert)) return false;
    text = apply(text, [[at, remove, insert]]);
  }
  return true;
}

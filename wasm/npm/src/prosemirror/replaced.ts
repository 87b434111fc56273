/** Tracks which ranges of a document its transactions have replaced. Two documents alone do not show what the user has moved. */
import type { Node } from "prosemirror-model";
import type { Transaction } from "prosemirror-state";

/** A range of the old document, and the range of the new one that replaces it. */
export interface Replaced {
  readonly oldFrom: number;
  readonly oldTo: number;
  from: number;
  to: number;
}

/** For each document that is not written yet: its differences from `base`, in order. The ranges do not touch. */
const unwritten = new WeakMap<Node, { base: Node; ranges: Replaced[] }>();

export function trackReplaced({ before, doc, mapping }: Transaction): void {
  const earlier = unwritten.get(before);
  const ranges = earlier?.ranges.map((range) => ({ ...range })) ?? [];
  for (const map of mapping.maps) map.forEach((oldFrom, oldTo, from, to) => add(ranges, from, from + oldTo - oldFrom, to - from));
  unwritten.set(doc, { base: earlier?.base ?? before, ranges });
}

/** Returns the ranges between two documents, or none if no transactions connect them. Tracking then starts again at `now`. */
export function takeReplaced(old: Node | undefined, now: Node): readonly Replaced[] {
  const found = unwritten.get(now);
  unwritten.delete(now);
  return found !== undefined && found.base === old ? found.ranges : [];
}

/** Adds a replacement of `from` to `to` by `size` positions, and merges the ranges that it touches. */
function add(ranges: Replaced[], from: number, to: number, size: number): void {
  const growth = size - (to - from);
  let end = ranges.length;
  for (let later; (later = ranges[end - 1]) !== undefined && later.from > to; end -= 1) {
    later.from += growth;
    later.to += growth;
  }
  let start = end;
  for (let touched; (touched = ranges[start - 1]) !== undefined && touched.to >= from; start -= 1) {
    [from, to] = [Math.min(from, touched.from), Math.max(to, touched.to)];
  }
  const inOld = (position: number, previous?: Replaced): number => (previous === undefined ? position : position - previous.to + previous.oldTo);
  ranges.splice(start, end - start, { oldFrom: inOld(from, ranges[start - 1]), oldTo: inOld(to, ranges[end - 1]), from, to: to + growth });
}

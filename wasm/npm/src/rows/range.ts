/** Ranges of keys, and the row ids between which they lie. */
import { RejoinError } from "../errors.js";
import type * as raw from "../glue.js";

/** Some keys of a map, or elements of a set. All given conditions must hold. */
export interface Range<K> {
  /** At least this. */
  readonly from?: K | undefined;
  /** More than this. */
  readonly above?: K | undefined;
  /** At most this. */
  readonly to?: K | undefined;
  /** Less than this. */
  readonly below?: K | undefined;
  /** Text that begins with this. */
  readonly prefix?: string | undefined;
  /** The largest first. */
  readonly backwards?: boolean | undefined;
  /** The maximum number of results. */
  readonly limit?: number | undefined;
}

/** The ids from `first` on and below `end`. An id has one character for each byte. */
export interface Bounds {
  readonly first: string;
  readonly end: string;
}

/** Its end is longer than the ids of list items, which may begin with any bytes. */
export const ALL: Bounds = { first: "", end: "\xff".repeat(33) };

export const contains = ({ first, end }: Bounds, id: string): boolean => first <= id && id < end;

export function boundsOf(source: raw.RowSource, { from, above, to, below, prefix, backwards, limit, ...unknown }: Range<unknown>): Bounds {
  const [wrong] = Object.keys(unknown);
  if (wrong !== undefined) throw new RejoinError("VALUE", `a range has no \`${wrong}\`: use from, above, to, below, prefix, backwards or limit`);
  const id = (key: unknown, suffix = ""): string[] => (key === undefined ? [] : [source.ids(key)[0] + suffix]);
  return {
    first: [...id(from), ...id(above, "\0"), ...id(prefix)].sort().at(-1) ?? ALL.first,
    end: [...id(to, "\0"), ...id(below), ...id(prefix, "\xff")].sort()[0] ?? ALL.end,
  };
}

export function limitOf({ limit = Infinity }: Range<unknown>): number {
  if (limit >= 0 && Math.trunc(limit) === limit) return limit;
  throw new RejoinError("VALUE", `a limit is a whole number from 0 on, not ${limit}`);
}

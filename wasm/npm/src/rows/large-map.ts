/** The value of a map or table handle. */
import type * as raw from "../glue.js";
import type { Snapshot } from "./sorted.js";

export type Entry<K, T> = readonly [key: K, value: T];

export const showEntry = <K, T>(key: unknown, value: unknown): Entry<K, T> => [key as K, value as T];

/** Maximum rows of a map that is copied into a native `Map` at each change. Beyond that, the copy costs more than the change. */
const COPIED = 4096;

export function mapOf<K, T>(rows: Snapshot<Entry<K, T>>, source: raw.RowSource): ReadonlyMap<K, T> {
  return rows.size <= COPIED ? new Map(rows.items) : Object.freeze(new LargeMap(rows, source));
}

/** Reads like a `Map`, and shares its rows with the values before and after it. */
class LargeMap<K, T> implements ReadonlyMap<K, T> {
  static {
    // For `instanceof Map`. A real subclass would pass through `structuredClone` as an empty map; this class makes it throw.
    Object.setPrototypeOf(this.prototype, Map.prototype);
  }

  readonly #rows: Snapshot<Entry<K, T>>;
  readonly size: number;
  readonly get: (key: K) => T | undefined;

  constructor(rows: Snapshot<Entry<K, T>>, source: raw.RowSource) {
    this.#rows = rows;
    this.size = rows.size;
    this.get = (key) => {
      for (const id of idsOf(source, key)) {
        const entry = rows.find(id);
        if (entry !== undefined && entry[0] === key) return entry[1];
      }
      return undefined;
    };
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  keys(): MapIterator<K> {
    return this.#rows.map((entry) => entry[0]);
  }

  values(): MapIterator<T> {
    return this.#rows.map((entry) => entry[1]);
  }

  entries(): MapIterator<[K, T]> {
    return this.#rows.map((entry): [K, T] => [entry[0], entry[1]]);
  }

  [Symbol.iterator](): MapIterator<[K, T]> {
    return this.entries();
  }

  forEach(visit: (value: T, key: K, map: ReadonlyMap<K, T>) => void, self?: unknown): void {
    for (const [key, value] of this.#rows.items) visit.call(self, value, key, this);
  }
}

/** A value that cannot be a key has no ids. */
function idsOf(source: raw.RowSource, key: unknown): readonly string[] {
  try {
    return source.ids(key);
  } catch {
    return [];
  }
}

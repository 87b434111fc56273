/** The page's copy of a map, set or list. It reads all rows once, and after that only those that change. */
import type * as raw from "../glue.js";
import { equal } from "../values.js";
import { ALL, contains, type Bounds } from "./range.js";
import { Sorted, type Row, type Snapshot } from "./sorted.js";

/** What the app sees of a row. */
export type Show<T> = (key: unknown, value: unknown) => T;

/** The ids of changed rows; `undefined` if any row may have changed. */
export type Changed = readonly string[] | undefined;

/** A row, with the value from which its item was made. */
type Entry<T> = Row<T> & { readonly value: unknown };

/** Rows that one task reads while a large sync arrives. */
const SLICE = 256;
/** The same, for the task that has also applied the rows. */
const SHORT_SLICE = 64;
/** A cache that has so many more stale rows than rows is read again instead. */
const BACKLOG = 65_536;

export class RowCache<T> {
  readonly #rows = new Map<string, Entry<T>>();
  readonly #sorted = new Sorted<T>();
  readonly #stale = new Set<string>();
  /** The row of each object that is shown. A `WeakMap` of this size would make each garbage collection long. */
  readonly #origins = new Map<unknown, string>();
  /** The id at which a pending full scan continues. */
  #scanFrom: string | undefined;
  /** Stale rows that this page wrote. They do not count against a slice: own writes show at once. */
  #own = 0;
  /** Whether it was ever read. */
  isInUse = false;

  /** Without `show` it keeps only ids, which is enough to count. */
  constructor(
    private readonly source: raw.RowSource,
    private readonly show?: Show<T>,
    private readonly bounds: Bounds = ALL,
  ) {
    this.#scanFrom = bounds.first;
  }

  invalidate(ids: Changed, isOwn = false): void {
    if (ids === undefined || this.#stale.size > this.#rows.size + BACKLOG) this.#scanFrom = this.bounds.first;
    if (ids === undefined || this.#scanFrom === this.bounds.first) return this.#stale.clear();
    for (const id of ids) if (contains(this.bounds, id)) this.#stale.add(id);
    if (isOwn) this.#own += ids.length;
  }

  /** Reads one slice of what is out of date. Returns whether all is up to date. */
  advance(isBusy = false): boolean {
    this.isInUse = true;
    if (this.#scanFrom !== undefined) this.#scan(this.#scanFrom);
    if (this.#scanFrom !== undefined) return false;
    let left = (isBusy ? SHORT_SLICE : SLICE) + this.#own;
    this.#own = 0;
    for (const id of this.#stale) {
      if (left-- === 0) return false;
      this.#put(id, this.source.row(id, this.show !== undefined));
    }
    return true;
  }

  /** The rows now. */
  read(): Snapshot<T> {
    while (!this.advance());
    return this.#sorted.snapshot();
  }

  /** The index of a row, if it exists. */
  indexOf(id: string): number | undefined {
    const [rows, row] = [this.read(), this.#rows.get(id)];
    return row && rows.rank(row.order);
  }

  /** The id of the row from which the app got a value. */
  originOf(value: unknown): string | undefined {
    return this.#origins.get(value);
  }

  #scan(from: string): void {
    // Rows that the scan does not find stay stale, and are then removed.
    if (from === this.bounds.first) for (const id of this.#rows.keys()) this.#stale.add(id);
    const page = this.source.page(from, this.bounds.end, SLICE, false, this.show !== undefined);
    for (const row of page) this.#put(row[0], row);
    this.#scanFrom = page.length < SLICE ? undefined : `${page.at(-1)?.[0]}\0`;
  }

  #put(id: string, found: raw.Row | undefined): void {
    this.#stale.delete(id);
    const old = this.#rows.get(id);
    if (found === undefined) {
      if (old !== undefined) this.#remove(old);
      return void this.#rows.delete(id);
    }
    const [, order, digest, key, value] = found;
    const item = this.show?.(key, value) as T;
    // The digest shows a new stored value. The comparison shows an object that the app has changed in place.
    const isSame = old !== undefined && old.digest === digest && equal(old.item, item);
    if (isSame && old.order === order) return;
    if (old !== undefined) this.#remove(old);
    const row = isSame ? { ...old, order } : { order, digest, item, value };
    this.#sorted.insert(row);
    this.#rows.set(id, row);
    if (typeof row.value === "object" && row.value !== null) this.#origins.set(row.value, id);
  }

  #remove(row: Entry<T>): void {
    this.#sorted.remove(row);
    this.#origins.delete(row.value);
  }
}

import type { Commit } from "./commit.js";
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { Collection, Handle, perSnapshot, type Owner } from "./handle.js";
import { whole } from "./load.js";
import { Index, type FieldPath } from "./query.js";
import type { Readable } from "./readable.js";
import { mapOf, showEntry, type Entry } from "./rows/large-map.js";
import type { Range } from "./rows/range.js";
import { updated } from "./update.js";
import { copy, type Lives } from "./values.js";

const showElement = <T>(_key: unknown, element: unknown): T => element as T;

/** A counter: the sum of what all devices have added. */
export class Counter extends Handle<raw.Counter, number> {
  /** Adds a whole number, which may be negative. */
  add(n = 1): Commit {
    const amount = Number.isInteger(Number(n)) ? BigInt(n) : undefined;
    // The module would wrap a larger number around.
    if (amount === undefined || BigInt.asIntN(64, amount) !== amount) {
      throw new RejoinError("VALUE", `a counter adds whole numbers between -2^63 and 2^63 - 1, not ${n}`);
    }
    return this.wrote(this.raw.add(amount), undefined);
  }

  /** Resets the counter by the amounts that this device has seen. Concurrent additions stay. */
  reset(): Commit {
    return this.wrote(this.raw.reset(), undefined);
  }

  protected read(): number {
    // Beyond 2^53 a number is not exact, so the module returns a bigint.
    const value: unknown = this.raw.value();
    if (typeof value === "number") return value;
    throw new RangeError("this counter is beyond 2^53");
  }
}

/** Writing a value that is already there changes nothing, unless it is forced. */
export interface Forced {
  /** Write it anyway, so that it beats earlier edits and removals that this device has not received yet. */
  force?: boolean;
}

/** A set of elements. An insertion wins over a concurrent removal. */
export class OrSet<T> extends Collection<raw.OrSet, T, readonly T[]> {
  /** @internal */
  constructor(it: raw.OrSet, owner: Owner, path: string) {
    super(it, owner, path, showElement);
  }

  /** Adds an element. */
  add(element: T, { ttl, force = false }: Lives & Forced = {}): Commit {
    return this.wrote(this.raw.insert(this.given(element), ttl, force), undefined);
  }

  /** Removes an element. */
  delete(element: T): Commit {
    return this.wrote(this.raw.remove(element), undefined);
  }

  /** Returns whether the set contains an element. */
  has(element: T): boolean {
    return this.raw.contains(element);
  }

  /** Whether one element is in the set, to subscribe to. */
  element(element: T): Readable<boolean> {
    const name = copy(element);
    return this.views.open({ name, ids: this.source.ids(name), read: () => this.has(name) });
  }

  /** Some elements in their order, to read or subscribe to. */
  range(range: Range<T> = {}): Readable<readonly T[]> {
    return this.openRange(range, showElement);
  }

  protected read(): readonly T[] {
    return this.cache.read().items;
  }
}

/** A map. Of two concurrent writes to a key, the later one wins. `17` and `"17"` are the same key. */
export class LwwMap<T, K extends string | number = string> extends Collection<raw.LwwMap, Entry<K, T>, ReadonlyMap<K, T>> {
  readonly #map = perSnapshot<Entry<unknown, unknown>, unknown>((rows) => mapOf(rows, this.source));

  /** @internal */
  constructor(it: raw.LwwMap, owner: Owner, path: string) {
    super(it, owner, path, showEntry);
  }

  /** Replaces the whole value. `edit` keeps the fields that this version of the app does not know. */
  set(key: K, value: T, { ttl, force = false }: Lives & Forced = {}): Commit {
    return this.wrote(this.raw.put(key, this.given(value), ttl, force), undefined);
  }

  /**
   * Changes the value of a key. Writes nothing and gives `false` if the key is missing, so a row that was deleted here stays deleted.
   * Fields that the function neither reads nor returns stay; `undefined` removes one.
   *
   * The whole value is written. Of two edits made apart the later one wins, and an edit beats a deletion that has not arrived yet.
   * The new value does not expire: to keep a lifetime, use `set` with `ttl`.
   */
  edit(key: K, change: (value: T) => T): Commit<boolean> {
    const old = this.get(key);
    // Removing a missing key writes nothing.
    const written = old === undefined ? this.raw.remove(key) : this.raw.put(key, updated(old, change), undefined, false);
    return this.wrote(written, old !== undefined);
  }

  /** Like {@link edit}, but a missing or deleted key is created from `undefined`, unless the function returns `undefined` for it. */
  update(key: K, change: (value: T | undefined) => T | undefined): Commit {
    const old = this.get(key);
    const value = updated(old, change);
    return old === undefined && value === undefined ? this.delete(key) : this.set(key, value as T);
  }

  /** Removes a key. */
  delete(key: K): Commit {
    return this.wrote(this.raw.remove(key), undefined);
  }

  /** Returns the value of a key, or `undefined`. */
  get(key: K): T | undefined {
    return this.raw.get(key) as T | undefined;
  }

  /** Returns whether the map contains a key. */
  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  /** The value of one key, to subscribe to. Changes of other keys cost it nothing. */
  key(key: K): Readable<T | undefined> {
    return this.views.open({ name: key, ids: this.source.ids(key), read: () => this.get(key) });
  }

  /** Some entries in the order of their keys, to read or subscribe to. Whole numbers come first, then fractions, then text. */
  range(range: Range<K> = {}): Readable<readonly Entry<K, T>[]> {
    return this.openRange(range, showEntry);
  }

  /** The entries in the order of some fields. The first call builds the index, and this device keeps it up to date from then on. */
  async index(fields: readonly FieldPath<T>[]): Promise<Index<K, T>> {
    if (!Array.isArray(fields)) throw new RejoinError("VALUE", 'an index takes a list of fields: index(["owner", "due"])');
    await whole();
    return new Index(await this.raw.index(this.path, fields), this.views);
  }

  /** Returns the values that were written to a key concurrently with the current one, and lost. */
  conflicts(key: K): readonly T[] {
    return this.raw.conflicts(key) as T[];
  }

  protected read(): ReadonlyMap<K, T> {
    return this.#map(this.cache.read()) as ReadonlyMap<K, T>;
  }
}

/** A single value. Of two concurrent writes, the later one wins. The type `Shown` includes the value before the first write. */
export class Register<T, Shown = T> extends Handle<raw.Register, Shown> {
  readonly #initial: Shown;

  /** @internal */
  constructor(it: raw.Register, owner: Owner, path: string, initial: Shown) {
    super(it, owner, path);
    this.#initial = initial;
  }

  /** Replaces the whole value. `update` keeps the fields that this version of the app does not know. */
  set(value: T, { force = false }: Forced = {}): Commit {
    return this.wrote(this.raw.put(value, force), undefined);
  }

  /** Changes the value and keeps unknown fields, as {@link LwwMap.edit} does. */
  update(change: (value: Shown) => T): Commit {
    return this.set(updated(this.read(), change));
  }

  /** Returns the values that were written concurrently with the current one, and lost. */
  conflicts(): readonly T[] {
    return this.raw.conflicts() as T[];
  }

  protected read(): Shown {
    const value: unknown = this.raw.get();
    return value === undefined ? copy(this.#initial) : (value as Shown);
  }
}

/** An item of a list. It keeps its id when it is moved. */
export interface Item<T> {
  readonly id: string;
  readonly value: T;
}

const clamp = (index: number, last: number): number => Math.max(0, Math.min(Math.trunc(index) || 0, last));

/** An ordered list whose items can be moved. */
export class List<T> extends Collection<raw.List, Item<T>, readonly Item<T>[]> {
  /** @internal */
  constructor(it: raw.List, owner: Owner, path: string) {
    super(it, owner, path, (id, value) => ({ id, value }) as Item<T>);
  }

  /** Inserts an item at `index`, or at the end if `index` is larger. Gives the item's id. */
  insert(index: number, value: T): Commit<string> {
    this.refresh();
    const items = this.cache.read();
    const at = clamp(index, items.size);
    const inserted = this.raw.insertBetween(this.given(value), at, items.at(at - 1)?.id, items.at(at)?.id);
    return this.wrote(inserted.written() as raw.Written, inserted.item);
  }

  /** Appends an item. Gives its id. */
  push(value: T): Commit<string> {
    return this.insert(Infinity, value);
  }

  /** Replaces the value of an item. */
  set(id: string, value: T): Commit {
    return this.wrote(this.raw.set(id, this.given(value)), undefined);
  }

  /** Changes an item and keeps unknown fields, as {@link LwwMap.edit} does. */
  update(id: string, change: (value: T) => T): Commit {
    const value = this.get(id);
    if (value === undefined) throw new RejoinError("DATA", "the list has no such item");
    return this.set(id, updated(value, change));
  }

  /** Moves an item to `index`, or to the end if `index` is larger. */
  move(id: string, index: number): Commit {
    this.refresh();
    const [items, from] = [this.cache.read(), this.cache.indexOf(this.raw.rowId(id) ?? "") ?? Infinity];
    const to = clamp(index, items.size - 1);
    const other = (at: number): string | undefined => items.at(at < from ? at : at + 1)?.id;
    return this.wrote(this.raw.moveBetween(id, to, other(to - 1), other(to)), undefined);
  }

  /** Removes an item. */
  delete(id: string): Commit {
    return this.wrote(this.raw.remove(id), undefined);
  }

  /** Returns the value of an item, or `undefined`. */
  get(id: string): T | undefined {
    return this.source.row(this.raw.rowId(id) ?? "", true)?.[4] as T | undefined;
  }

  /** The value of one item, to subscribe to. */
  item(id: string): Readable<T | undefined> {
    return this.views.open({ name: id, ids: [this.raw.rowId(id) ?? id], read: () => this.get(id) });
  }

  protected read(): readonly Item<T>[] {
    return this.cache.read().items;
  }
}

/** An entry of a log. */
export interface Line<T> {
  readonly value: T;
  /** Milliseconds since 1970, by the author's clock. */
  readonly time: number;
  readonly author: string;
}

/** An append-only log. `value` holds the last 100 entries. */
export class Log<T> extends Collection<raw.Log, never, readonly Line<T>[]> {
  /** Appends an entry. */
  append(value: T): Commit {
    return this.wrote(this.raw.append(value), undefined);
  }

  /** Returns the last `most` entries, oldest first. */
  tail(most: number): readonly Line<T>[] {
    return this.raw.tail(most) as Line<T>[];
  }

  /** The number of all entries. */
  get length(): number {
    return this.size;
  }

  protected read(): readonly Line<T>[] {
    return this.tail(100);
  }
}

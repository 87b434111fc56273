import { Commit } from "./commit.js";
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import type { Keeping } from "./home.js";
import { Source } from "./readable.js";
import { updated } from "./update.js";

/** The space of a handle: it is told what was written, and knows who keeps it and how much of others is shown. */
export interface Owner {
  readonly keeping: Keeping;
  touched(path: string): void;
  heard(): number;
}

abstract class Handle<R, T> extends Source<T> {
  constructor(
    protected readonly raw: R,
    protected readonly owner: Owner,
    /** Where it is in its space. */
    readonly path: string,
  ) {
    super();
  }

  protected override heard(): number {
    return this.owner.heard();
  }

  protected wrote<V>(written: raw.Written, value: V): Commit<V> {
    this.owner.touched(this.path);
    return new Commit(written, value, this.owner.keeping);
  }
}

/** A number that all devices add to. */
export class Counter extends Handle<raw.Counter, number> {
  /** Adds a whole number, which may be negative. */
  add(n = 1): Commit {
    const whole = BigInt(n);
    // The module would take another number for it.
    if (BigInt.asIntN(64, whole) !== whole) throw new RejoinError("VALUE", "a counter adds numbers between -2^63 and 2^63 - 1");
    return this.wrote(this.raw.add(whole), undefined);
  }

  /** Takes back what is known here; what others add meanwhile stays. */
  reset(): Commit {
    return this.wrote(this.raw.reset(), undefined);
  }

  protected read(): number {
    // Beyond 2^53 a number would not be exact: what the module gives is then a bigint, and an error here.
    const value: unknown = this.raw.value();
    if (typeof value === "number") return value;
    throw new RangeError("this counter is beyond 2^53");
  }
}

/** For how long a value lives. */
export interface Lives {
  /** Milliseconds from now on; for ever without it. */
  ttl?: number;
}

/** Writing a value that is already there changes nothing, unless it is forced. */
export interface Forced {
  /** Write it anyway, so that it beats earlier edits and removals that this device has not received yet. */
  force?: boolean;
}

/** Elements without an order of their own: of an insertion and a removal at the same time the insertion stays. */
export class OrSet<T> extends Handle<raw.OrSet, readonly T[]> {
  add(element: T, { ttl, force = false }: Lives & Forced = {}): Commit {
    return this.wrote(this.raw.insert(element, ttl, force), undefined);
  }

  delete(element: T): Commit {
    return this.wrote(this.raw.remove(element), undefined);
  }

  has(element: T): boolean {
    return this.raw.contains(element);
  }

  protected read(): readonly T[] {
    return this.raw.elements() as T[];
  }
}

/** Values by keys: of two written at the same time the later one stays. `17` and `"17"` are one key. */
export class LwwMap<T, K extends string | number = string> extends Handle<raw.LwwMap, ReadonlyMap<K, T>> {
  /** Replaces the whole value. `update` keeps the fields that this version of the app does not know. */
  set(key: K, value: T, { ttl, force = false }: Lives & Forced = {}): Commit {
    return this.wrote(this.raw.put(key, value, ttl, force), undefined);
  }

  /**
   * Sets a key to what the function makes of its value. Fields that the function neither reads nor returns stay; `undefined` removes
   * one. It is no merge: of two updates made apart, the later wins whole.
   */
  update(key: K, change: (value: T | undefined) => T): Commit {
    return this.set(key, updated(this.get(key), change));
  }

  delete(key: K): Commit {
    return this.wrote(this.raw.remove(key), undefined);
  }

  get(key: K): T | undefined {
    return this.raw.get(key) as T | undefined;
  }

  /** The values that other devices gave a key at the same time as the one that shows. */
  conflicts(key: K): readonly T[] {
    return this.raw.conflicts(key) as T[];
  }

  protected read(): ReadonlyMap<K, T> {
    return new Map(this.raw.entries() as [K, T][]);
  }
}

/** One value: of two written at the same time the later one stays. `Shown` is what it is before one is set, too. */
export class Register<T, Shown = T> extends Handle<raw.Register, Shown> {
  readonly #initial: Shown;

  /** @internal */
  constructor(it: raw.Register, owner: Owner, path: string, initial: Shown) {
    super(it, owner, path);
    this.#initial = initial;
  }

  set(value: T, { force = false }: Forced = {}): Commit {
    return this.wrote(this.raw.put(value, force), undefined);
  }

  /** Changes the value and keeps unknown fields, as {@link LwwMap.update} does. */
  update(change: (value: Shown) => T): Commit {
    return this.set(updated(structuredClone(this.read()), change));
  }

  /** The values that other devices set at the same time as the one that shows. */
  conflicts(): readonly T[] {
    return this.raw.conflicts() as T[];
  }

  protected read(): Shown {
    const value: unknown = this.raw.get();
    return value === undefined ? this.#initial : (value as Shown);
  }
}

/** An item of a list, which keeps its name wherever it is moved to. */
export interface Item<T> {
  readonly id: string;
  readonly value: T;
}

/** Values in an order that people choose. */
export class List<T> extends Handle<raw.List, readonly Item<T>[]> {
  /** Puts an item at a place; at the end, if that is further. Gives its name. */
  insert(index: number, value: T): Commit<string> {
    return this.#inserted(this.raw.insert(index, value));
  }

  /** Puts an item at the end. Gives its name. */
  push(value: T): Commit<string> {
    return this.#inserted(this.raw.push(value));
  }

  set(id: string, value: T): Commit {
    return this.wrote(this.raw.set(id, value), undefined);
  }

  /** Changes an item and keeps unknown fields, as {@link LwwMap.update} does. */
  update(id: string, change: (value: T) => T): Commit {
    const item = this.read().find((it) => it.id === id);
    if (item === undefined) throw new RejoinError("DATA", "the list has no such item");
    return this.set(id, updated(item.value, change));
  }

  /** Moves an item to a place; to the end, if that is further. */
  move(id: string, index: number): Commit {
    return this.wrote(this.raw.moveTo(id, index), undefined);
  }

  delete(id: string): Commit {
    return this.wrote(this.raw.remove(id), undefined);
  }

  #inserted(inserted: raw.Inserted): Commit<string> {
    return this.wrote(inserted.written() as raw.Written, inserted.item);
  }

  protected read(): readonly Item<T>[] {
    return (this.raw.items() as [string, T][]).map(([id, value]) => ({ id, value }));
  }
}

/** A line of a log. */
export interface Line<T> {
  readonly value: T;
  /** Milliseconds since 1970, by the author's clock. */
  readonly time: number;
  readonly author: string;
}

/** Entries that are added and never changed; `value` has the last hundred. */
export class Log<T> extends Handle<raw.Log, readonly Line<T>[]> {
  append(value: T): Commit {
    return this.wrote(this.raw.append(value), undefined);
  }

  /** The last entries, oldest first. */
  tail(most: number): readonly Line<T>[] {
    return this.raw.tail(most) as Line<T>[];
  }

  get length(): number {
    return this.raw.len() as number;
  }

  protected read(): readonly Line<T>[] {
    return this.tail(100);
  }
}

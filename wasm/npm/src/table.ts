/** Tables: records whose fields merge. */
import type { Commit } from "./commit.js";
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { Collection, perSnapshot, type Owner } from "./handle.js";
import type { Forced, LwwMap } from "./handles.js";
import { whole } from "./load.js";
import type { Readable } from "./readable.js";
import { mapOf, showEntry, type Entry } from "./rows/large-map.js";
import type { Range } from "./rows/range.js";
import { TableQuery, names, type FieldName, type Selection, type SortField } from "./table-query.js";
import { updated } from "./update.js";
import { copy, equal, isPlain, type Value } from "./values.js";

/** Converts between old fields and the new fields that replace them. Both functions must give equal results on every device. */
export interface Step<T> {
  /** The old top-level fields. */
  readonly from: readonly string[];
  /** The new ones. */
  readonly to: readonly (keyof T & string)[];
  /** Computes the new fields from the old ones that a record has. If it throws, the record shows its stored fields. */
  up(old: { readonly [name: string]: Value }): Partial<T>;
  /** Computes the old fields from the new ones, for each write of a new one. If it throws, the write fails. Reads may call it too. */
  down(fields: Partial<T>): { readonly [name: string]: Value | undefined };
}

/** New values of some fields. `undefined` removes a field. */
export type Patch<T> = { readonly [Name in keyof T]?: T[Name] | (undefined extends T[Name] ? undefined : never) };

/** The nested object that a patch changes. */
export interface Within {
  /** Its path, such as `["tags"]`. Concurrent changes of its other entries stay. */
  readonly at: readonly string[];
}

/** Records that have the same value in a field. */
export interface Duplicate<K> {
  readonly value: Value;
  /** The record that had it first. All devices choose the same one. */
  readonly keeper: K;
  /** The other records, oldest first. */
  readonly others: readonly K[];
}

/** The names of the fields that are `undefined`. */
function removed(fields: unknown): string[] {
  return Object.entries(fields ?? {}).flatMap(([name, value]) => (value === undefined ? [name] : []));
}

/**
 * Records by key. If one device ticks a task while another renames it, both changes stay. Of concurrent changes to one field, the
 * later wins. An edit wins over a concurrent deletion, and the record returns complete. `17` and `"17"` are the same key.
 */
export class Table<T, K extends string | number = string> extends Collection<raw.Table, Entry<K, T>, ReadonlyMap<K, T>> {
  readonly #map = perSnapshot<Entry<unknown, unknown>, unknown>((rows) => mapOf(rows, this.source));

  /** @internal */
  constructor(it: raw.Table, owner: Owner, path: string, steps: readonly Step<T>[] = []) {
    for (const { from, to, up, down } of steps) {
      if (typeof up !== "function" || typeof down !== "function") throw new RejoinError("VALUE", "a step needs the functions `up` and `down`");
      it.addStep(names(from, "from"), names(to, "to"), up, down);
    }
    super(it, owner, path, showEntry);
  }

  /**
   * Creates a record, or writes it again. Fields that it does not name stay, also in nested objects, because another version of the app
   * may need them. A top-level field that is `undefined` is removed. Of two concurrent inserts, the later one wins.
   */
  insert(key: K, record: T, { force = false }: Forced = {}): Commit {
    return this.wrote(this.raw.insert(key, this.given(record), removed(record), false, force), undefined);
  }

  /** Like {@link insert}, and drops all other fields, also those of other versions of the app. */
  replace(key: K, record: T, { force = false }: Forced = {}): Commit {
    return this.wrote(this.raw.insert(key, this.given(record), [], true, force), undefined);
  }

  /** Sets some fields of a record. Writes nothing and gives `false` if there is no such record. */
  patch(key: K, fields: Patch<T>, options?: Forced): Commit<boolean>;
  /** Sets some entries of a nested object. */
  patch(key: K, entries: { readonly [name: string]: Value | undefined }, options: Within & Forced): Commit<boolean>;
  patch(key: K, fields: object, options: Partial<Within> & Forced = {}): Commit<boolean> {
    return this.wrote(this.#patch(key, fields, false, options), this.has(key));
  }

  /** Like {@link patch}, but creates a missing record. Two concurrent upserts merge by field. */
  upsert(key: K, fields: Patch<T>, options: Forced = {}): Commit {
    return this.wrote(this.#patch(key, fields, true, options), undefined);
  }

  /**
   * Changes a record, and writes only the top-level fields that differ afterwards. Gives `false` if there is no such record.
   * The function returns the new record, or changes the one that it gets. Fields that it neither reads nor returns stay.
   */
  update(key: K, change: (record: T) => T | void): Commit<boolean> {
    const old = this.get(key) as Record<string, unknown> | undefined;
    const next = old && (updated(copy(old) as T, (record) => change(record) ?? record) as Record<string, unknown>);
    if (next !== undefined && (typeof next !== "object" || !isPlain(next))) {
      throw new RejoinError("VALUE", "the function of `update` must return a plain object or nothing");
    }
    const changed = Object.keys({ ...old, ...next }).filter((name) => !equal(old?.[name], next?.[name]));
    return this.wrote(this.#patch(key, Object.fromEntries(changed.map((name) => [name, next?.[name]])), false, {}), old !== undefined);
  }

  /** Removes a record. Fails while another record {@link holds} it. */
  delete(key: K): Commit {
    return this.wrote(this.raw.remove(key), undefined);
  }

  /** The same as {@link delete}, under its name in Rust. */
  remove(key: K): Commit {
    return this.delete(key);
  }

  /** Removes every record that this device sees. */
  clear(): Commit {
    return this.wrote(this.raw.clear(), undefined);
  }

  /** Returns a record, or `undefined`. */
  get(key: K): T | undefined {
    return this.raw.get(key) as T | undefined;
  }

  /** Returns whether there is a record with this key. */
  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  /** One record, to subscribe to. Changes of other records cost it nothing. */
  record(key: K): Readable<T | undefined> {
    return this.views.open({ name: key, ids: this.source.ids(key), read: () => this.get(key) });
  }

  /** Some records in the order of their keys, to read or subscribe to. */
  range(range: Range<K> = {}): Readable<readonly Entry<K, T>[]> {
    return this.openRange(range, showEntry);
  }

  /** The records that meet some conditions, in the order of some fields. After the first read, it follows the changed records only. */
  query(selection: Selection<T> = {}): TableQuery<K, T> {
    return TableQuery.open(this.views, this.raw, selection);
  }

  /** Builds an index on this device, unless it exists. List the fields that a query compares for equality, then its sort fields. */
  async index(fields: readonly SortField<T>[]): Promise<void> {
    await whole();
    await this.raw.index(names(fields, "fields"), true);
  }

  /** Deletes an index. Queries go on without it. */
  async dropIndex(fields: readonly SortField<T>[]): Promise<void> {
    await whole();
    await this.raw.index(names(fields, "fields"), false);
  }

  /**
   * Makes a field a reference that keeps its target: the target must exist, cannot be deleted while a record refers to it, and
   * returns if another device deletes it at the same time. The rule is stored in the space, for all devices.
   */
  async holds<U, L extends string | number>(field: FieldName<T>, target: Table<U, L>): Promise<void> {
    await whole();
    await this.raw.hold(field, target.raw, true);
  }

  /** Ends a rule of {@link holds} on all devices. */
  async dropHold<U, L extends string | number>(field: FieldName<T>, target: Table<U, L>): Promise<void> {
    await whole();
    await this.raw.hold(field, target.raw, false);
  }

  /** The keys of the records whose field refers to a record that `target` lacks. Reads the whole table. */
  missing<U, L extends string | number>(field: FieldName<T>, target: Table<U, L>): readonly K[] {
    return this.raw.missing(field, target.raw) as K[];
  }

  /** The records that share a value of a field that should be unique. Reads the whole table after each change. */
  duplicates(field: FieldName<T>): Readable<readonly Duplicate<K>[]> {
    const read = (): Duplicate<K>[] => this.raw.duplicates(field).map(([value, keeper, others]) => ({ value, keeper, others }) as Duplicate<K>);
    return this.views.open({ name: { duplicates: field }, read });
  }

  /**
   * Copies the entries of a map of this space, by default the one at the table's own path. Each further call copies only what was
   * written since. A copy never beats a later edit in the table. Run it on one device. `skipped` lists values that are no records, or expire.
   */
  async adopt<V, L extends string | number>(map?: LwwMap<V, L>): Promise<{ readonly copied: number; readonly skipped: readonly L[] }> {
    if (map !== undefined && !this.isBeside(map)) throw new RejoinError("OTHER_SPACE", "a table can adopt only a map of its own space");
    await whole();
    const [copied, skipped] = await this.raw.adopt(map?.path ?? this.path);
    this.owner.touched(this.path);
    return { copied, skipped: skipped as L[] };
  }

  /** Stores the fields that the steps compute, and gives in how many records. Run it on one device. */
  async settle(): Promise<number> {
    await whole();
    return this.raw.settle();
  }

  /** The path of an object that belongs to a record, such as `tasks/t1/votes`. Use it as a name in a schema. */
  pathOf(key: K, name: string): string {
    return this.raw.pathOf(key, name);
  }

  #patch(key: K, fields: object, creates: boolean, { at = [], force = false }: Partial<Within> & Forced): raw.Written {
    return this.raw.patch(key, names(at, "at"), this.given(fields), removed(fields), creates, force);
  }

  protected read(): ReadonlyMap<K, T> {
    return this.#map(this.cache.read()) as ReadonlyMap<K, T>;
  }
}

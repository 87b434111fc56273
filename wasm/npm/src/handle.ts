/** Base classes: one for all handles, and one for maps, tables, sets, lists and logs. */
import { Commit } from "./commit.js";
import type * as raw from "./glue.js";
import type { Keeping } from "./home.js";
import type { Presence } from "./presence.js";
import { Source, type Readable } from "./readable.js";
import { boundsOf, limitOf, type Range } from "./rows/range.js";
import type { Snapshot } from "./rows/sorted.js";
import { RowCache, type Changed, type Show } from "./rows/cache.js";
import { Views } from "./rows/views.js";

/** The space of a handle. */
export interface Owner {
  readonly keeping: Keeping;
  readonly presence: Presence;
  /** Reports a write of this page. */
  touched(path: string): void;
  /** Passes all changes so far on to the handles. */
  refresh(): void;
  /** In a batch, what each handle must do if the batch is rolled back. */
  rollbacks(): Rollbacks | undefined;
}

export type Rollbacks = Map<object, () => void>;

export abstract class Handle<R, T> extends Source<T> {
  constructor(
    protected readonly raw: R,
    protected readonly owner: Owner,
    /** The path of the handle in its space. */
    readonly path: string,
    isStable = false,
  ) {
    super(isStable);
  }

  protected override refresh(): void {
    this.owner.refresh();
  }

  /** Whether another handle is of the same space. */
  protected isBeside<S, V>(other: Handle<S, V>): boolean {
    return other.owner.keeping === this.owner.keeping;
  }

  protected wrote<V>(written: raw.Written, value: V): Commit<V> {
    this.owner.touched(this.path);
    return new Commit(written, value, this.owner.keeping);
  }
}

/** Calls `make` again only for another snapshot. */
export function perSnapshot<I, T>(make: (rows: Snapshot<I>) => T): (rows: Snapshot<I>) => T {
  let last: [Snapshot<I>, T] | undefined;
  return (rows) => (last = last?.[0] === rows ? last : [rows, make(rows)])[1];
}

/** A handle of many rows, each of which shows as an `I`. */
export abstract class Collection<R extends { rows(): raw.RowSource }, I, T> extends Handle<R, T> {
  protected readonly source: raw.RowSource;
  protected readonly cache: RowCache<I>;
  protected readonly views = new Views(() => this.refresh());
  /** Counts the rows while the app does not read their values. */
  readonly #ids: RowCache<I>;
  /** The number of rows, to subscribe to. */
  readonly count: Readable<number>;

  /** Without `show`, the value is not made from the cache. @internal */
  constructor(it: R, owner: Owner, path: string, show?: Show<I>) {
    super(it, owner, path, show !== undefined);
    this.source = it.rows();
    this.cache = new RowCache(this.source, show);
    this.#ids = new RowCache(this.source);
    const counted = (): RowCache<I> => (this.cache.isInUse ? this.cache : this.#ids);
    this.count = this.views.open({ name: "count", read: () => counted().read().size, prepare: (isBusy) => counted().advance(isBusy) });
  }

  /** The number of rows. Only the first call counts them. */
  get size(): number {
    return this.count.value;
  }

  /** @internal */
  rowsChanged(ids: Changed, isOwn: boolean): void {
    this.cache.invalidate(ids, isOwn);
    this.#ids.invalidate(ids, isOwn);
    this.views.changed(ids, isOwn);
  }

  override end(): void {
    super.end();
    this.views.end();
  }

  protected override prepare(isBusy: boolean): boolean {
    return !this.cache.isInUse || this.cache.advance(isBusy);
  }

  /** Passes on a value that is about to be written. If the app took it from a row and changed it, that row is read again. */
  protected given<V>(value: V): V {
    const id = this.cache.originOf(value);
    if (id !== undefined) {
      this.cache.invalidate([id], true);
      this.changed();
    }
    return value;
  }

  protected openRange(range: Range<unknown>, show: Show<I>): Readable<readonly I[]> {
    const [bounds, limit, backwards] = [boundsOf(this.source, range), limitOf(range), range.backwards ?? false];
    const name = [bounds, limit, backwards];
    if (limit < Infinity) {
      const read = (): I[] => this.source.page(bounds.first, bounds.end, limit, backwards, true).map((row) => show(row[3], row[4]));
      return this.views.open({ name, bounds, read });
    }
    const cache = new RowCache(this.source, show, bounds);
    const items = perSnapshot((rows: Snapshot<I>) => (backwards ? [...rows.items].reverse() : rows.items));
    return this.views.open({ name, bounds, cache, isStable: true, read: () => items(cache.read()), prepare: (isBusy) => cache.advance(isBusy) });
  }
}

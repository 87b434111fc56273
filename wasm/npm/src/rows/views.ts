/** Parts of a collection that can be watched: one key, a range, a query, the size. */
import { Source, type Readable } from "../readable.js";
import { equal } from "../values.js";
import { ALL, contains, type Bounds } from "./range.js";
import type { Changed, RowCache } from "./cache.js";

/** What a view shows, and which rows it depends on: those with `ids`, those within `bounds`, or all. */
export interface Plan<T> {
  /** Plans with equal names show the same. */
  readonly name: unknown;
  readonly read: () => T;
  readonly ids?: readonly string[];
  readonly bounds?: Bounds;
  /** A cache of its own. */
  readonly cache?: RowCache<unknown>;
  /** `read` returns the same object until the value changes. */
  readonly isStable?: boolean;
  /** Does a slice of the work of `read`, and returns whether none is left. */
  readonly prepare?: (isBusy: boolean) => boolean;
}

/** Stands for the ids of a view that depends on many rows. */
const MANY = "";

/** The views of one collection. Only those with subscribers are kept. */
export class Views {
  readonly #watched = new Map<string, Set<View<unknown>>>();
  /** Counts the changes of the collection. */
  revision = 0;
  isEnded = false;

  constructor(readonly refresh: () => void) {}

  /** A component that asks again at each render gets the view that it subscribed to. */
  open<T>(plan: Plan<T>): Readable<T> {
    return (this.find(plan.name, plan.ids?.[0]) ?? new View<unknown>(this, plan)) as Readable<T>;
  }

  /** The view of this name that has subscribers. */
  find(name: unknown, id = MANY): Readable<unknown> | undefined {
    return [...(this.#watched.get(id) ?? [])].find((view) => equal(view.shows.name, name));
  }

  watch(view: View<unknown>, isWatched: boolean): void {
    for (const id of view.shows.ids ?? [MANY]) {
      const views = this.#watched.get(id) ?? new Set();
      if (isWatched) this.#watched.set(id, views.add(view));
      else if (views.delete(view) && views.size === 0) this.#watched.delete(id);
    }
  }

  changed(ids: Changed, isOwn: boolean): void {
    this.revision += 1;
    for (const id of ids === undefined ? this.#watched.keys() : [MANY, ...ids]) {
      for (const view of this.#watched.get(id) ?? []) view.rowsChanged(ids, isOwn);
    }
  }

  end(): void {
    this.isEnded = true;
    for (const views of this.#watched.values()) for (const view of views) view.end();
  }
}

export class View<T> extends Source<T> {
  /** The collection's revision at the last read. Undefined while the view has subscribers and gets each change. */
  #revision: number | undefined = -1;

  constructor(
    private readonly views: Views,
    readonly shows: Plan<T>,
  ) {
    super(shows.isStable);
  }

  rowsChanged(ids: Changed, isOwn: boolean): void {
    this.shows.cache?.invalidate(ids, isOwn);
    if (ids?.some((id) => contains(this.shows.bounds ?? ALL, id)) ?? true) this.changed();
  }

  protected override refresh(): void {
    if (this.views.isEnded) return this.end();
    this.views.refresh();
    if (this.#revision === undefined || this.#revision === this.views.revision) return;
    this.#revision = this.views.revision;
    this.rowsChanged(undefined, false);
  }

  protected override watched(isWatched: boolean): void {
    this.#revision = isWatched ? undefined : this.views.revision;
    this.views.watch(this as View<unknown>, isWatched);
  }

  protected override prepare(isBusy: boolean): boolean {
    return this.shows.prepare?.(isBusy) ?? true;
  }

  protected read(): T {
    return this.shows.read();
  }
}

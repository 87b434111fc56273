import { Commit } from "./commit.js";
import type * as raw from "./glue.js";
import { Changes } from "./glue.js";
import { Collection, type Rollbacks } from "./handle.js";
import type { Keeping } from "./home.js";
import { whole } from "./load.js";
import { Source, type Readable } from "./readable.js";
import { Members } from "./members.js";
import { Presence } from "./presence.js";
import { fieldsOf, type Field, type Handles, type Schema } from "./schema.js";
import type { Incident, Status } from "./status.js";
import { equal } from "./values.js";

class StatusSource extends Source<Status> {
  constructor(private readonly keeping: Keeping) {
    super();
  }

  protected read(): Status {
    const { unsynced, onlyHere, replicas, peers, received, isLeft, refusal, outdated } = this.keeping.standing();
    const online = peers.filter((peer) => peer.online);
    const same = online.filter((peer) => peer.inSync);
    const changes = (count: number): string => `${count} ${count === 1 ? "change" : "changes"}`;
    const others = (count: number): string => `${count} ${count === 1 ? "other" : "others"}`;
    const all = { unsynced, onlyHere, replicas, peers, ...(outdated && { outdated }) };
    if (onlyHere > 0) {
      return { state: online.length === 0 ? "alone" : "syncing", text: `${changes(onlyHere)} only in this tab`, ...all };
    }
    if (isLeft) return { state: "alone", text: "this device has left the space", ...all };
    if (online.length === 0) {
      const text = unsynced > 0 ? `${changes(unsynced)} only on this device` : "no peer is connected";
      if (refusal === undefined) return { state: "alone", text, ...all };
      return { state: "alone", text: `${text}; turned away by a node, because ${refusal}`, refusal, ...all };
    }
    if (same.length === online.length) {
      return { state: "in-sync", text: `in sync with ${others(same.length)}`, ...all };
    }
    const stopped = outdated?.find(({ required, peer }) => required && (peer === null || online.some(({ id }) => id === peer)));
    if (stopped !== undefined) return { state: "syncing", text: stopped.text, ...all };
    if (received > 0) {
      return { state: "syncing", text: `syncing: ${received} ${received === 1 ? "row" : "rows"} received`, received, ...all };
    }
    return { state: "syncing", text: `in sync with ${same.length} of ${others(online.length)}`, ...all };
  }
}

/** A version vector: the number of changes seen from each replica. It can be compared on another device. */
export type Version = ReadonlyMap<string, number>;

class Incidents extends Source<readonly Incident[]> {
  #byId = new Map<string, Incident>();
  #list: readonly Incident[] = [];

  constructor(private readonly keeping: Keeping) {
    super(true);
  }

  protected read(): readonly Incident[] {
    const { incidents } = this.keeping.standing();
    this.#byId = new Map(incidents.map(({ id, code, text }) => [id, this.#byId.get(id) ?? { code, text }]));
    const list = [...this.#byId.values()];
    if (list.length !== this.#list.length || list.some((incident, at) => incident !== this.#list[at])) this.#list = list;
    return this.#list;
  }
}

type ChangedRows = ReturnType<Changes["take"]>;

interface OpenBatch {
  given: ChangedRows[];
  rollbacks: Rollbacks;
}

/** A space: data that a group of devices shares and syncs. */
export class Space {
  readonly #raw: raw.Space;
  readonly #keeping: Keeping;
  /** The handles at each path, by their fields. */
  readonly #sources = new Map<string, Map<Field<unknown>, Source<unknown>>>();
  readonly #opened = new WeakMap<Schema, Handles<Schema> & { readonly $: Space }>();
  readonly #status: StatusSource;
  readonly #incidents: Incidents;
  /** The devices that are present now. */
  readonly presence: Presence;
  /** The members and their roles, if the space is closed. */
  readonly members: Members;
  readonly #changes: Changes;
  /** The open batch. At its end, handles read the rows that they were given again, because it may be rolled back. */
  #inBatch: OpenBatch | undefined;

  /** @internal */
  constructor(it: raw.Space, keeping: Keeping) {
    this.#raw = it;
    this.#changes = new Changes(it);
    this.#keeping = keeping;
    this.#status = new StatusSource(keeping);
    this.#incidents = new Incidents(keeping);
    this.presence = new Presence(it, keeping);
    this.members = new Members(it, keeping);
    it.watch((what: unknown) => this.#told(what));
  }

  /** The id of the space, the same on every device. */
  get id(): string {
    return this.#raw.id();
  }

  /** The name of the space on this device. */
  get name(): string {
    return this.#raw.name();
  }

  /** Whether this device has left the space: see {@link Db.leave}. */
  get isLeft(): boolean {
    return this.#keeping.standing().isLeft;
  }

  /** The root hash of the stored data. Equal roots mean equal data. */
  get root(): string {
    return this.#raw.root();
  }

  /** The version vector of what reads show, including changes that are not stored yet. It can be sent to other devices. */
  get version(): Version {
    return new Map(this.#raw.version());
  }

  /** Returns how many changes of another device's version this device lacks. */
  missing(version: Version): number {
    const here = this.version;
    return [...version].reduce((sum, [replica, changes]) => sum + Math.max(0, changes - (here.get(replica) ?? 0)), 0);
  }

  /** The sync status: the peers, and the changes that are not synced yet. */
  get status(): Readable<Status> {
    return this.#status;
  }

  /**
   * The last 256 incidents since the space was opened. Each keeps its object, so a `WeakSet` can tell the new ones.
   *
   * The most important is `LOST`: a change could not be stored. It is reported even if the change was not awaited.
   */
  get incidents(): Readable<readonly Incident[]> {
    return this.#incidents;
  }

  /**
   * A causal token: a short string that tells other devices which changes this device shows.
   *
   * It includes local writes that are not stored yet, so await them before you send it.
   */
  get token(): string {
    return this.#raw.token();
  }

  /** Returns whether this device shows all changes of a token. */
  hasSeen(token: string): boolean {
    return this.#raw.hasSeen(token);
  }

  /**
   * Waits until this device shows all changes of a token, so that later reads are at least as new.
   *
   * After `timeout` milliseconds it fails with `NOT_SEEN`, which says what is missing.
   */
  async readAfter(token: string, { timeout = 10_000 }: { timeout?: number } = {}): Promise<void> {
    await whole();
    await this.#raw.readAfter(token, timeout);
    this.#refresh();
  }

  /**
   * Syncs with `others` devices that store the space, so that later reads include everything they held.
   *
   * Only directly connected devices count; a hub counts as one. After `timeout` milliseconds it fails with `NOT_READ`, which says
   * how many were reached.
   */
  async readFrom(others: number, { timeout = 10_000 }: { timeout?: number } = {}): Promise<void> {
    await this.#keeping.readFrom(others, timeout);
    this.#refresh();
  }

  /** The ids of the devices that form a majority: see {@link Commit.confirmed}. Only directly connected voters can confirm. */
  get voters(): readonly string[] {
    return this.#raw.voters();
  }

  /** Replaces the list of voters. Prefer devices that are always on, and let only one person set the list. */
  setVoters(voters: readonly string[]): Commit {
    return new Commit(this.#raw.setVoters([...voters]), undefined, this.#keeping);
  }

  /** The features that a device must know to sync this space. */
  get required(): readonly string[] {
    return this.#raw.required();
  }

  /**
   * Stops syncing with devices that lack a feature, hubs included, until they are updated. No change is lost.
   *
   * Without this, such devices store and pass on data that they cannot show. {@link Status.outdated} lists them.
   */
  require(feature: "table" | "fenced" | "text"): Commit {
    return new Commit(this.#raw.setRequired(feature, true), undefined, this.#keeping);
  }

  /** Takes back {@link Space.require}, so that older devices sync again. */
  stopRequiring(feature: "table" | "fenced" | "text"): Commit {
    return new Commit(this.#raw.setRequired(feature, false), undefined, this.#keeping);
  }

  /** Compares two tokens by causal order, without clocks. Returns `undefined` if this device cannot tell. */
  compare(a: string, b: string): "before" | "after" | "equal" | "concurrent" | undefined {
    return this.#raw.compare(a, b) as "before" | "after" | "equal" | "concurrent" | undefined;
  }

  /**
   * Runs a function as one transaction: every device sees all of its writes or none. It covers only this space.
   *
   * Reads inside it see its writes. If the function throws, nothing is written and the error is rethrown.
   */
  batch(run: () => void): Commit {
    const outer = this.#inBatch;
    const { given, rollbacks }: OpenBatch = (this.#inBatch = { given: [], rollbacks: new Map() });
    try {
      const within = (): unknown => {
        const result: unknown = run();
        // An async function is rejected. Its own failure must not become an unhandled rejection.
        if (result instanceof Promise) result.catch(() => {});
        return result;
      };
      return new Commit(this.#raw.batch(within), undefined, this.#keeping);
    } catch (error) {
      for (const rollBack of rollbacks.values()) rollBack();
      throw error;
    } finally {
      this.#inBatch = outer;
      for (const rows of given) this.#dispatch(rows, true);
      this.#refresh(true);
    }
  }

  /** Waits until all writes so far are stored on this device. */
  async saved(): Promise<void> {
    await this.#keeping.saved();
  }

  /** Returns a ticket with which any device can join, so keep it secret. For a closed space, use {@link Members.invite}. */
  ticket(): Promise<string> {
    return this.#keeping.ticket();
  }

  /** Enables undo for the last `limit` local transactions. */
  async keepUndo(limit: number): Promise<void> {
    await whole();
    await this.#raw.keepUndo(limit);
  }

  /** Undoes the last local transaction; see `keepUndo`. Returns whether there was one. */
  undo(): boolean {
    return this.#after(this.#raw.undo());
  }

  /** Redoes the last undone transaction. Returns whether there was one. */
  redo(): boolean {
    return this.#after(this.#raw.redo());
  }

  /** Makes the next edit of a text begin a new undo step, even without a pause. */
  endUndoStep(): void {
    this.#raw.endUndoStep();
  }

  /** Returns the handles of a schema. Repeated calls, as from a component, get the same handles. @internal */
  open<S extends Schema>(schema: S): Handles<S> & { readonly $: Space } {
    const known = this.#opened.get(schema) ?? this.#open(schema);
    this.#opened.set(schema, known);
    return known as Handles<S> & { readonly $: Space };
  }

  #open(schema: Schema): Handles<Schema> & { readonly $: Space } {
    // Without a prototype, `__proto__` is a name like any other.
    const handles = Object.create(null) as Record<string, unknown>;
    const owner = {
      keeping: this.#keeping,
      presence: this.presence,
      touched: (path: string): void => {
        this.#refresh(true);
        this.#changed([path]);
      },
      refresh: () => this.#refresh(),
      rollbacks: () => this.#inBatch?.rollbacks,
    };
    for (const [path, field] of fieldsOf(schema)) {
      const here = this.#sources.get(path) ?? new Map<Field<unknown>, Source<unknown>>();
      // Reuse the handles of equal fields. A component that builds its schema at each render would otherwise leak them.
      const known = [...here].find(([other]) => equal(other, field))?.[1];
      const handle = known ?? (field.open(this.#raw, owner, path, field.initial) as Source<unknown>);
      if (known === undefined) this.#sources.set(path, here.set(field, handle));
      handles[path] = handle;
    }
    return Object.freeze({ ...handles, $: this }) as Handles<Schema> & { readonly $: Space };
  }

  /** Caches all values, so that they stay readable after closing. @internal */
  lastLook(): void {
    for (const source of this.#all()) {
      try {
        void source.value;
      } catch {
        // The error is thrown again when the app reads the value.
      }
    }
  }

  /** Ends all handles, because the database is closed. @internal */
  end(): void {
    for (const source of this.#all()) source.end();
  }

  /** Marks the status and the incidents as stale. @internal */
  news(): void {
    this.#status.changed();
    this.#incidents.changed();
  }

  #after<T>(done: T): T {
    this.#refresh(true);
    return done;
  }

  #told(what: unknown): void {
    if (what === "closed") return this.end();
    this.#refresh();
    if (what === "incident") {
      this.#incidents.changed();
      // Lost changes must disappear from the handles.
      this.#changed(null);
    } else if (what === "presence") this.presence.changed();
    else if (what === null) this.#changed(null);
    else if (Array.isArray(what)) this.#status.changed();
    else {
      this.news();
      this.members.changed();
    }
  }

  /** Passes on the rows that have changed since the last call. */
  #refresh(isOwn = false): void {
    const rows = this.#changes.take();
    if (rows?.length === 0) return;
    this.#inBatch?.given.push(rows);
    this.#dispatch(rows, isOwn);
  }

  #dispatch(rows: ChangedRows, isOwn: boolean): void {
    for (const [path, ids] of rows ?? [...this.#sources.keys()].map((path) => [path, undefined] as const)) {
      for (const source of this.#sources.get(path)?.values() ?? []) if (source instanceof Collection) source.rowsChanged(ids, isOwn);
    }
    this.#changed(rows?.map(([path]) => path) ?? null);
  }

  #changed(paths: readonly string[] | null): void {
    const sources = paths === null ? this.#all() : paths.flatMap((path) => [...(this.#sources.get(path)?.values() ?? [])]);
    for (const source of sources) source.changed();
    if (paths?.includes("rejoin/names")) this.members.changed();
    this.#status.changed();
  }

  #all(): Source<unknown>[] {
    const handles = [...this.#sources.values()].flatMap((here) => [...here.values()]);
    return [...handles, ...([this.#status, this.#incidents, this.presence, this.members] as Source<unknown>[])];
  }
}

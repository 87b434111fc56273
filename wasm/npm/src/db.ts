import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { openStore, type Home, type Lost } from "./home.js";
import { canWrite } from "./load.js";
import type { Dialled } from "./network/glue.js";
import { reachOf, type Reach } from "./network.js";
import type { Readable } from "./readable.js";
import { fieldsOf, type Handles, type Schema } from "./schema.js";
import { Space } from "./space.js";
import { openFolder } from "#storage";
import { openNamed } from "#tabs";

/** The handles of a schema, and the space itself under `$`. */
export type Board<S extends Schema> = Handles<S> & { readonly $: Space };

/** A board, its space, or the name of that space. */
export type SpaceRef = { readonly $: Space } | Space | string;

/** Options of {@link open}. Give one of `path`, `name` and `volatile`. */
export type OpenOptions = {
  /** The name of this device, as members of closed spaces see it. At most 64 bytes. */
  readonly device?: string;
} & (
  | ({
      /** In Node: the folder to store data in. Awaited writes are synced to its files. */
      readonly path: string;
      /** Opens the folder although `device.key` was lost or replaced. The old key's rights in closed spaces do not carry over. */
      readonly acceptKey?: boolean;
    } & Reach)
  | ({
      /** In a page: the name of an IndexedDB database, which all tabs share. */
      readonly name: string;
    } & Reach)
  | ({
      /** Stores nothing. The data is lost when the process ends, unless other devices have it. */
      readonly volatile: true;
    } & Reach)
);

/** A database: the spaces of this device. */
export class Db {
  readonly #spaces = new Map<string, Space>();
  #closing: Promise<void> | undefined;

  /** @internal */
  constructor(
    /** @internal */
    readonly home: Home,
  ) {
    const gone = (id: string): void => {
      this.#spaces.get(id)?.end();
      this.#spaces.delete(id);
    };
    home.watch({ space: (it) => void this.#space(it), news: (id) => this.#spaces.get(id)?.news(), gone });
  }

  /** The peer id by which other devices know this database. */
  get id(): string {
    return this.home.id;
  }

  /** The addresses at which other devices can reach this database now, through connected relays. Tickets include them. */
  get addresses(): readonly string[] {
    return this.home.network?.reached ?? [];
  }

  /**
   * The addresses that this page dials, with the state of each. Failed dials are retried.
   *
   * `undefined` if the database is offline, or if another tab dials for this one.
   */
  get dialled(): Readable<readonly Dialled[]> | undefined {
    return this.home.network?.dialled;
  }

  /** Whether networking is paused; see `pause`. */
  get isPaused(): boolean {
    return this.home.isPaused;
  }

  /**
   * Disconnects from all peers and stops dialling, in all tabs, until `resume()` or until the database is reopened.
   *
   * Writes are still stored, and sync after the pause.
   */
  pause(): void {
    this.home.pause(true);
  }

  /** Resumes dialling after `pause`. */
  resume(): void {
    this.home.pause(false);
  }

  /** Whether awaited writes survive the end of this process. */
  get isDurable(): boolean {
    return this.home.isDurable;
  }

  /** What was lost if the browser deleted the database. It is reported until the database has a space again. */
  get lost(): Lost | undefined {
    return this.home.lost;
  }

  /** The spaces on this device, sorted by name. */
  get spaces(): readonly Space[] {
    return [...this.#spaces.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The stored spaces that could not be opened, with the reason. Their data is left unchanged. */
  get unusable(): readonly { readonly id: string; readonly why: string }[] {
    return this.home.unusable;
  }

  /** Opens a space that is on this device, by its name or its id. */
  space<S extends Schema>(name: string, schema: S): Board<S> {
    const space = this.#named(name) ?? this.#spaces.get(name);
    if (space === undefined) {
      const names = this.spaces.map((here) => here.name).join(", ") || "none yet";
      throw new RejoinError("UNKNOWN_SPACE", `there is no space ${name} here; there is ${names}`);
    }
    return space.open(schema);
  }

  /**
   * Opens the space with a name, or creates it on the first start. Tabs that call this at the same time get the same space.
   * `closed` applies only to a space that is created: see {@link create}.
   */
  async spaceOrCreate<S extends Schema>(name: string, schema: S, { closed = false }: { closed?: boolean } = {}): Promise<Board<S>> {
    checkName(name);
    await loaded(schema);
    const space = this.#named(name) ?? this.#space(await this.home.spaceOrCreate(name, closed));
    return space.open(schema);
  }

  /** Gives a space another name on this device, in all tabs. Its handles keep working. */
  async rename(space: SpaceRef, name: string): Promise<void> {
    checkName(name);
    await this.home.rename(this.#idOf(space), name);
  }

  /** Stops syncing a space with other devices. Its data stays here and can be changed. `join` with a ticket resumes the sync. */
  async leave(space: SpaceRef): Promise<void> {
    await this.home.leave(this.#idOf(space));
  }

  /**
   * Deletes a space from this device, in all tabs. Other devices keep their copies.
   * Fails with `ONLY_HERE` if it has changes that no other device holds, unless `force` is set.
   * With `force`, it also takes the id of an {@link unusable} space.
   */
  async delete(space: SpaceRef, { force = false }: { force?: boolean } = {}): Promise<void> {
    await this.home.delete(this.unusable.find(({ id }) => force && id === space)?.id ?? this.#idOf(space), force);
  }

  /**
   * Creates a new space at each call. Use {@link spaceOrCreate} to get the same space after a reload.
   *
   * Any device with the ticket may write to the space. A closed space admits only invited devices, and this device is its owner:
   * see {@link Space.members}.
   */
  async create<S extends Schema>(schema: S, { name, closed = false }: { name?: string; closed?: boolean } = {}): Promise<Board<S>> {
    await loaded(schema);
    const names = new Set(this.spaces.map((space) => space.name));
    for (let number = 1; ; number += 1) {
      const free = name ?? (number === 1 ? "space" : `space-${number}`);
      if (name === undefined && names.has(free)) continue;
      const made = await this.home.create(free, closed).catch((error: RejoinError) => {
        // Another call or tab may take the name first.
        if (name !== undefined || error.code !== "NAME") throw error;
      });
      if (made !== undefined) return this.#space(made).open(schema);
    }
  }

  /** Joins the space of a ticket. This works offline too: the data arrives when a peer connects. */
  async join<S extends Schema>(ticket: string, schema: S): Promise<Board<S>> {
    await loaded(schema);
    return this.#space(await this.home.join(ticket)).open(schema);
  }

  /**
   * Stores pending changes and closes the database. Handles keep their last values and reject writes.
   *
   * Fails if a change that was not awaited could not be stored. The database is closed in that case too.
   * A later call only waits for the first.
   */
  close(): Promise<void> {
    return this.#closing?.catch(() => {}) ?? (this.#closing = this.#close());
  }

  async #close(): Promise<void> {
    if (canWrite()) for (const space of this.#spaces.values()) space.lastLook();
    try {
      await this.home.close();
    } finally {
      for (const space of this.#spaces.values()) space.end();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #named(name: string): Space | undefined {
    return [...this.#spaces.values()].find((here) => here.name === name);
  }

  #idOf(space: SpaceRef): string {
    const found = space instanceof Space ? space : (typeof space === "string" ? this.space(space, {}) : space)?.$;
    if (found === undefined) throw new RejoinError("VALUE", "name a space: pass a board, its `$`, or its name");
    return found.id;
  }

  #space(it: raw.Space): Space {
    const id = it.id();
    const space = this.#spaces.get(id) ?? new Space(it, this.home.keeping(it));
    this.#spaces.set(id, space);
    return space;
  }
}

function checkName(name: unknown): void {
  if (typeof name !== "string") throw new RejoinError("NAME", 'the name of a space is a text, as in spaceOrCreate("board", schema)');
}

/** Checks a schema and loads the modules that it needs, before a space is created or joined with it. */
async function loaded(schema: Schema): Promise<void> {
  await Promise.all(fieldsOf(schema).map(([, field]) => field.load?.()));
}

/** Opens the database of this device. The first call loads the WebAssembly module. */
export async function open(options: OpenOptions): Promise<Db> {
  const { path, acceptKey, name, volatile, device: called, ...more } = (options ?? {}) as {
    path?: unknown;
    acceptKey?: unknown;
    name?: unknown;
    volatile?: unknown;
    device?: string;
  } & Reach;
  const reach = reachOf(more);
  if (typeof name === "string") return new Db(await openNamed(name, reach, called));
  if (typeof path === "string") {
    const storage = await openFolder(path, acceptKey === true);
    try {
      return new Db(await openStore({ storage, reach, called }));
    } catch (error) {
      await storage.close();
      throw error;
    }
  }
  if (volatile !== true) {
    throw new RejoinError(
      "STORAGE",
      "say where: open({ name: NAME }) in a page, open({ path: FOLDER }) in Node, or open({ volatile: true }) to keep nothing",
    );
  }
  return new Db(await openStore({ reach, called }));
}

/** The backend of a database: the node that its handles use, and the storage for what they write. */
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { Links, type Linked } from "./links.js";
import { canWrite, later, load, whole, writing } from "./load.js";
import { Network, type Reaching } from "./network.js";
import type { Incident, Outdated, Peer } from "./status.js";
import type { Storage } from "./storage.js";

/** An incident, with an id that tells it from others with the same text. */
export interface Numbered extends Incident {
  readonly id: string;
}

/** The sync status of a space. */
export interface Standing {
  /** Changes of this device that no other device is known to store. */
  readonly unsynced: number;
  /** The unsynced changes that exist only in this tab. */
  readonly onlyHere: number;
  /** The number of replica ids that have ever written. */
  readonly replicas: number;
  readonly peers: readonly Peer[];
  readonly incidents: readonly Numbered[];
  readonly outdated?: readonly Outdated[] | undefined;
  /** Why a full node has turned this device away. */
  readonly refusal?: string | undefined;
  /** Rows that have arrived from peers that are not in sync yet. */
  readonly received: number;
  readonly isLeft: boolean;
}

/** A presence value and its lifetime; `undefined` clears the presence. */
export type Said = readonly [value: unknown, ttl: number | undefined] | undefined;

/** The operations on a space that need its storage or the network. In a guest tab they go through the owner. */
export interface Keeping {
  /** Waits until a change is stored on this device. A guest tab gets the token under which the owner stores it. */
  kept(written: raw.Written): Promise<string | undefined>;
  /** Waits until a quorum of directly connected devices stores the change too. `token` is the result of `kept`. */
  confirmed(written: raw.Written, quorum: string, timeout: number, token: string | undefined): Promise<void>;
  /** Syncs with a number of directly connected devices. */
  readFrom(others: number, timeout: number): Promise<void>;
  /** Waits until all writes so far are stored. */
  saved(): Promise<void>;
  ticket(): Promise<string>;
  invite(role: string, within: number): Promise<string>;
  /** Removes a member. */
  remove(device: string, asOf: number | undefined): Promise<void>;
  cancel(invitation: string): Promise<void>;
  limit(device: string, bytes: number | undefined): Promise<void>;
  /** Sets or clears the presence value. */
  say(said: Said): void;
  standing(): Standing;
}

/** What was in a database that the browser has deleted. */
export interface Lost {
  /** The names of its spaces. */
  readonly spaces: readonly string[];
  /** The number of its changes that no other device was known to store. */
  readonly unsynced: number;
}

export interface Home extends Linked {
  /** The node that the handles use. */
  readonly node: raw.Node;
  readonly isDurable: boolean;
  readonly unusable: readonly { readonly id: string; readonly why: string }[];
  /** What the browser had deleted before this database was opened. */
  readonly lost: Lost | undefined;
  /** The network, unless the database is offline or another tab dials. */
  readonly network: Network | undefined;
  /** Reports each space at least once, and later its status changes and its deletion. */
  watch(told: { space(it: raw.Space): void; news(id: string): void; gone?(id: string): void }): void;
  create(name: string, isClosed: boolean): Promise<raw.Space>;
  join(ticket: string): Promise<raw.Space>;
  spaceOrCreate(name: string, isClosed: boolean): Promise<raw.Space>;
  rename(id: string, name: string): Promise<void>;
  leave(id: string): Promise<void>;
  delete(id: string, force: boolean): Promise<void>;
  keeping(space: raw.Space): Keeping;
  /** Whether networking is paused. */
  readonly isPaused: boolean;
  pause(isPaused: boolean): void;
  close(): Promise<void>;
}

type Told = Parameters<Home["watch"]>[0];

const succeeds = (act: Promise<unknown>): Promise<boolean> =>
  act.then(
    () => true,
    () => false,
  );

const byId = (node: raw.Node): Map<string, raw.Space> => new Map(node.spaces().map((space) => [space.id(), space]));

/** A node with its own storage, or with none. */
export class Store implements Home {
  readonly #told = new Set<Told>();
  /** The presence value of each tab, by space. Peers see the one that was set last. */
  readonly #said = new Map<string, Map<string, NonNullable<Said>>>();
  #isClosed = false;
  /** Its stored spaces by id. Listing those of the node makes a new object for each. */
  readonly spaces: Map<string, raw.Space>;
  /** The last call that adds, renames or removes a space. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(
    readonly node: raw.Node,
    readonly links: Links,
    readonly storage: Storage | undefined,
    readonly lost: Lost | undefined,
    readonly network: Network | undefined,
    private readonly reach: Reaching | undefined,
  ) {
    this.spaces = byId(node);
    this.watch({ space: (it) => network?.host(it.id()), news: () => {} });
    network?.onRefusal(() => {
      for (const id of this.spaces.keys()) for (const told of this.#told) told.news(id);
    });
    // Background work, above all dialling, needs the whole module.
    later(() => this.#isClosed || this.node.wake());
  }

  get id(): string {
    return this.node.id();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get isDurable(): boolean {
    return this.storage !== undefined;
  }

  get unusable(): readonly { readonly id: string; readonly why: string }[] {
    return this.node.unusable().map(([id, why]) => ({ id, why }));
  }

  watch(told: Told): void {
    this.#told.add(told);
    for (const space of this.spaces.values()) told.space(space);
  }

  async create(name: string, isClosed: boolean): Promise<raw.Space> {
    await (isClosed ? whole() : writing());
    return this.#begin(() => (isClosed ? this.node.createClosed(name) : this.node.create(name)));
  }

  async join(ticket: string): Promise<raw.Space> {
    await whole();
    const join = (): Promise<raw.Space> => this.node.join(ticket);
    const space = await this.#begin(() => this.network?.join(join) ?? join());
    for (const told of this.#told) told.news(space.id());
    return space;
  }

  async spaceOrCreate(name: string, isClosed: boolean): Promise<raw.Space> {
    await (isClosed ? whole() : writing());
    return this.#begin(async () => this.node.named(name) ?? (isClosed ? this.node.createClosed(name) : this.node.create(name)));
  }

  rename(id: string, name: string): Promise<void> {
    return this.#change(id, "news", (space) => this.node.rename(space, name));
  }

  leave(id: string): Promise<void> {
    return this.#change(id, "news", (space) => space.leave());
  }

  async delete(id: string, force: boolean): Promise<void> {
    if (force && this.unusable.some((space) => space.id === id)) {
      await whole();
      this.node.discard(id);
      return this.storage?.forgotten;
    }
    await this.#change(id, "gone", async (space) => {
      if (!force && standing(space).unsynced > 0) {
        throw new RejoinError("ONLY_HERE", `${space.name()} has changes that no other device is known to hold: sync first, or pass { force: true }`);
      }
      this.spaces.delete(id);
      await this.node.forget(space);
      this.#said.delete(id);
    });
    await this.storage?.forgotten;
  }

  /** A space by its id. */
  space(id: string): raw.Space {
    const space = this.spaces.get(id);
    if (space !== undefined) return space;
    if (this.#isClosed) throw new RejoinError("CLOSED", "the database is closed");
    throw new RejoinError("UNKNOWN_SPACE", "this space is not on this device any more: join it again with a ticket");
  }

  keeping(space: raw.Space): Keeping {
    return {
      kept: (written) => written.saved(),
      confirmed: (written, quorum, timeout) =>
        whole()
          // An empty write has no token. Confirm all changes that this device has now.
          .then(() => space.confirmed(written.token() ?? space.token(), quorum, timeout))
          .catch((error: RejoinError) => {
            if (!this.#isClosed || error.code !== "STORE") throw error;
            throw new RejoinError("NOT_CONFIRMED", "the database is closed; the change is kept");
          }),
      readFrom: (others, timeout) => whole().then(() => space.readFrom(others, timeout)),
      saved: () => space.saved(),
      ticket: () => whole().then(() => space.ticket()),
      invite: (role, within) => this.#kept(space, () => space.invite(role, within)),
      remove: (device, asOf) => this.#kept(space, () => space.removeMember(device, asOf)),
      cancel: (invitation) => this.#kept(space, () => space.cancelInvitation(invitation)),
      limit: (device, bytes) => this.#kept(space, () => space.limitMember(device, bytes)),
      say: (said) => this.say(space, "", said),
      standing: () => standing(space, this.network),
    };
  }

  /** Sets or clears a tab's presence. All tabs are one device, which publishes the newest value that a tab still has. */
  say(space: raw.Space, tab: string, said: Said): void {
    const all = this.#said.get(space.id()) ?? new Map<string, NonNullable<Said>>();
    if (said !== undefined) space.setPresence(...said);
    all.delete(tab);
    if (said !== undefined) return void this.#said.set(space.id(), all.set(tab, said));
    const last = [...all.values()].at(-1);
    if (last === undefined) space.clearPresence();
    else space.setPresence(...last);
  }

  get isPaused(): boolean {
    return this.reach?.isPaused ?? false;
  }

  pause(isPaused: boolean): void {
    if (this.reach !== undefined) this.reach.isPaused = isPaused;
    this.network?.turn();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    // Nothing can have been written before the writing part has loaded, so release the storage without waiting for it.
    if (!canWrite()) await this.storage?.close();
    const isThere = await succeeds(writing());
    // The app may have awaited none of its writes.
    const saved = isThere ? await Promise.allSettled(this.node.spaces().map((space) => space.saved())) : [];
    try {
      if (isThere) await this.node.close();
    } finally {
      this.spaces.clear();
      // Storage first: other tabs wait for it, and the network module may still be loading.
      await this.storage?.close();
      await this.network?.close();
    }
    for (const one of saved) if (one.status === "rejected") throw one.reason;
  }

  /** Runs calls one after the other, so that two tabs cannot both find a name free. */
  #inTurn<T>(act: () => Promise<T>): Promise<T> {
    const done = this.#turn.then(act);
    this.#turn = succeeds(done);
    return done;
  }

  /** Changes a space, reports that to the watchers, and waits until it is stored. */
  #change(id: string, event: "news" | "gone", act: (space: raw.Space) => Promise<unknown>): Promise<void> {
    return this.#inTurn(async () => {
      await whole();
      await act(this.space(id));
      for (const told of this.#told) told[event]?.(id);
      await this.storage?.factsKept(id);
    });
  }

  #begin(begin: () => Promise<raw.Space>): Promise<raw.Space> {
    return this.#inTurn(() => this.#add(begin));
  }

  /** Creates or joins a space, and reports it to the watchers once it is stored. */
  async #add(begin: () => Promise<raw.Space>): Promise<raw.Space> {
    const space = await begin();
    const id = space.id();
    try {
      await this.storage?.factsKept(id);
    } catch (error) {
      // Otherwise a retry would fail because the name is taken.
      if (!this.spaces.has(id)) await succeeds(whole().then(() => this.node.forget(space)));
      throw error;
    }
    this.spaces.set(id, space);
    for (const told of this.#told) told.space(space);
    return space;
  }

  /** Runs a call that changes the facts (metadata) of a space, and waits until they are stored. */
  async #kept<T>(space: raw.Space, act: () => Promise<T>): Promise<T> {
    await whole();
    const done = await act();
    await this.storage?.factsKept(space.id());
    return done;
  }
}

/** Reads the sync status of a space from its node. */
export function standing(space: raw.Space, network?: Network): Standing {
  const status = space.status() as Omit<Standing, "onlyHere" | "incidents">;
  const numbered = space.incidents().map(([code, text, number]) => ({ code, text, id: `${number}` }));
  const incidents = numbered.concat(network?.incidents(space.id()).map((it) => ({ ...it, id: it.code })) ?? []);
  return { ...status, onlyHere: 0, incidents, refusal: network?.refusal };
}

export const random = (bytes: number): Uint8Array => crypto.getRandomValues(new Uint8Array(bytes));

/** Options for opening a node. */
export interface Ground {
  readonly storage?: Storage;
  /** A wrapper around `storage` that the node writes to instead. */
  readonly keeper?: raw.Keeper;
  readonly lost?: Lost | undefined;
  /** The peers to dial; `undefined` if offline. */
  readonly reach?: Reaching | undefined;
  /** Lets peers count this node's confirmations although it stores nothing. For tests. */
  readonly counts?: boolean;
  /** The name of this device, as members of closed spaces see it. */
  readonly called?: string | undefined;
}

/** Opens a node that has no links yet. */
export async function openStore({ storage, keeper = storage, lost, reach, counts, called }: Ground = {}): Promise<Store> {
  const { Node } = await load();
  const links = new Links();
  const secrets = storage ?? { seed: random(32), place: random(16) };
  const node = await Node.open(secrets.seed, secrets.place, links.carry, keeper, storage?.kept, counts, called, true);
  const bridge = node.bridge() as raw.Bridge;
  links.attach(bridge);
  // Compact before any peer connects. An image lacks commits in flight, and would replace their records.
  if (storage !== undefined) await compact(node, storage);
  const network = reach && new Network(links, bridge, secrets, reach);
  return new Store(node, links, storage, lost, network, reach);
}

/** Journals shorter than this are left as they are. */
const SHORT = 1024 * 1024;
/** The name of the fact that holds the size of a space's last image (snapshot). */
const IMAGE = "image";

const sizeOf = (records: Uint8Array[]): number => records.reduce((sum, record) => sum + record.length, 0);

/** Replaces each journal with an image, if the journal has grown to twice the image's size. */
async function compact(node: raw.Node, storage: Storage): Promise<void> {
  const spaces = byId(node);
  for (const [id, records, facts] of storage.kept.splice(0)) {
    const before = sizeOf(records);
    const last = Number(new TextDecoder().decode(facts.find(([name]) => name === IMAGE)?.[1]));
    const space = spaces.get(id);
    if (space === undefined || before < SHORT || before < 2 * last) continue;
    // If the module cannot be loaded now, the journals stay as they are.
    if (!(await succeeds(whole()))) return;
    if (!(await succeeds(space.settled()))) continue;
    const image = space.image();
    storage.keep(id, IMAGE, new TextEncoder().encode(String(sizeOf(image))));
    // If this fails, for example on a full disk, the journal stays until the next opening.
    if (before > 2 * sizeOf(image)) await storage.replace(id, image).catch(() => {});
  }
}

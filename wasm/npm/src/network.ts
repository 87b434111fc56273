/**
 * The network of a page or of a program in Node.
 *
 * libp2p is a large separate module. It loads with the first address to dial, so a page without addresses never loads it.
 */
import type { Bridge, Space } from "./glue.js";
import type { Links } from "./links.js";
import { whole } from "./load.js";
import type { Dialled, Net } from "./network/glue.js";
import { Source } from "./readable.js";
import { RejoinError } from "./errors.js";
import type { Incident } from "./status.js";
import { pace } from "./task.js";

/** Network options of a database. */
export interface Reach {
  /** Addresses to stay connected to, as `rejoin serve` prints them, in addition to those in tickets. */
  readonly peers?: readonly string[];
  /** Disables all dialling. */
  readonly offline?: boolean;
}

/** The network settings of a database that is not offline. */
export interface Reaching {
  readonly peers: readonly string[];
  isPaused: boolean;
}

export function reachOf({ peers = [], offline = false }: Reach): Reaching | undefined {
  // A single string would be read letter by letter.
  if (!offline) return { peers: [peers].flat(), isPaused: false };
  if (peers.length > 0) throw new RejoinError("NETWORK", "an offline database dials no peers: leave out `offline` or `peers`");
  return undefined;
}

/** Milliseconds until a failed load of the network module is retried. */
const AGAIN = 5000;

const ADVICE = "run `rejoin serve --listen /ip4/0.0.0.0/tcp/4001/ws` (with TLS for https pages)";
const NO_ADDRESS: Incident = {
  code: "NO_ADDRESS",
  text: `the ticket names no WebSocket address that can be dialled from here: ${ADVICE}, then join with a new ticket from \`rejoin ticket\``,
};

class Addresses extends Source<readonly Dialled[]> {
  now: readonly Dialled[] = [];

  protected read(): readonly Dialled[] {
    return this.now;
  }
}

export class Network {
  /** The addresses that this page dials, with the state of each. */
  readonly dialled = new Addresses();
  readonly #links: Links;
  readonly #bridge: Bridge;
  readonly #secrets: { readonly seed: Uint8Array; readonly place: Uint8Array };
  readonly #reach: Reaching;
  readonly #spaces = new Set<string>();
  readonly #addresses = new Set<string>();
  readonly #peers = new Set<string>();
  /** Spaces that were joined without a dialable address. */
  readonly #unreachable = new Set<string>();
  /** Whether the node has asked for a dialable address during the current join. */
  #hasAddress = false;
  #joining: Promise<unknown> = Promise.resolve();
  /** The addresses at which other devices can reach this page now. */
  reached: readonly string[] = [];
  #net: Net | undefined;
  #loading: Promise<void> | undefined;
  #again: ReturnType<typeof setTimeout> | undefined;
  #closed = false;
  /** Runs pauses and resumes one after the other. */
  #turning: Promise<void> = Promise.resolve();

  constructor(links: Links, bridge: Bridge, secrets: { readonly seed: Uint8Array; readonly place: Uint8Array }, reach: Reaching) {
    this.#links = links;
    this.#bridge = bridge;
    this.#secrets = secrets;
    this.#reach = reach;
    for (const address of reach.peers) {
      if (isDialable(address)) this.keep(address);
      else console.warn(`rejoin: ${address} cannot be dialled from here: ${ADVICE}, and use the address that it prints`);
    }
    bridge.wants((address: string) => {
      this.#hasAddress ||= isDialable(address);
      this.keep(address);
    });
  }

  /** Runs a join, and warns if there is no address to dial. Joins take turns, since the node reports addresses without their space. */
  join(join: () => Promise<Space>): Promise<Space> {
    const joined = this.#joining.then(async () => {
      this.#hasAddress = this.#reach.peers.some(isDialable);
      const space = await join();
      // Another future reports the addresses. It is ready, but may not have run yet.
      await new Promise<void>(pace);
      if (this.#hasAddress) this.#unreachable.delete(space.id());
      else {
        this.#unreachable.add(space.id());
        console.warn(`rejoin: ${space.name()}: ${NO_ADDRESS.text}`);
      }
      return space;
    });
    this.#joining = joined.catch(() => {});
    return joined;
  }

  /** Why a full node has turned this device away at the last dial. */
  get refusal(): string | undefined {
    return this.dialled.now.find((one) => one.full)?.error;
  }

  /** Calls back when {@link refusal} has changed. */
  onRefusal(changed: () => void): void {
    let known = this.refusal;
    this.dialled.subscribe(() => {
      if (known === this.refusal || this.#closed) return;
      known = this.refusal;
      changed();
    });
  }

  incidents(space: string): readonly Incident[] {
    return this.#unreachable.has(space) ? [NO_ADDRESS] : [];
  }

  /** Stays connected to an address, if a page can dial it. */
  keep(address: string): void {
    if (!isDialable(address) || this.#addresses.has(address)) return;
    this.#addresses.add(address);
    if (this.#net === undefined) this.#load();
    else this.#dial(address);
  }

  /** Accepts network traffic for a space. */
  host(space: string): void {
    this.#spaces.add(space);
    this.#net?.host(space);
  }

  /** Disconnects or dials again, according to `isPaused`. */
  turn(): void {
    this.#turning = this.#turning.then(async () => {
      if (this.#closed) return;
      if (this.#reach.isPaused) await this.#leave();
      else if (this.#addresses.size > 0) this.#load();
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#turning;
    await this.#leave();
    this.dialled.end();
  }

  async #leave(): Promise<void> {
    await this.#loading;
    clearTimeout(this.#again);
    const net = this.#net;
    this.#net = this.#loading = undefined;
    await net?.close();
    for (const peer of this.#peers) this.#links.remove(peer);
    this.#peers.clear();
    if (this.#closed) return;
    // A page that had addresses has loaded the whole module, so this call does not block.
    if (this.reached.length > 0) this.#bridge.reached((this.reached = []));
    this.dialled.now = [];
    this.dialled.changed();
  }

  #load(): void {
    if (this.#closed || this.#reach.isPaused) return;
    this.#loading ??= this.#start().catch((error: unknown) => {
      // The page may be offline without a cached module. That is not an error: retry later.
      console.warn("rejoin: the network cannot be loaded, and is tried again:", error);
      this.#loading = undefined;
      if (!this.#closed) this.#again = setTimeout(() => this.#load(), AGAIN);
    });
  }

  async #start(): Promise<void> {
    const { seed, place } = this.#secrets;
    await whole();
    const { start } = await import("./network/start.js");
    const net = await start(seed, place, {
      met: (peer, asks) => {
        this.#peers.add(peer);
        this.#links.add(peer, (message) => this.#net?.arrived(peer, message), { asks });
      },
      gone: (peer) => {
        if (this.#peers.delete(peer)) this.#links.remove(peer);
      },
      carry: (from, message) => this.#links.arrived(from, message),
      kept: (addresses) => {
        this.dialled.now = addresses;
        this.dialled.changed();
      },
      reached: (addresses) => {
        this.reached = addresses;
        this.#bridge.reached(addresses);
      },
    });
    this.#net = net;
    for (const space of this.#spaces) net.host(space);
    if (this.#closed || this.#reach.isPaused) return;
    for (const address of this.#addresses) this.#dial(address);
  }

  #dial(address: string): void {
    try {
      this.#net?.keep(address);
    } catch (error) {
      // One malformed address must not stop the others.
      console.warn(`rejoin: ${(error as Error).message}`);
    }
  }
}

/** Whether a page can dial an address: WebSocket, or WebRTC if it was built in. An https page needs TLS, except for localhost. */
function isDialable(address: string): boolean {
  const [host, rest] = [address.split("/")[2] ?? "", address];
  if (/\/(tls\/ws|wss|webrtc-direct)(\/|$)/.test(rest)) return true;
  if (!/\/ws(\/|$)/.test(rest)) return false;
  return globalThis.location?.protocol !== "https:" || /^(127\.|::1$|localhost$)/.test(host);
}

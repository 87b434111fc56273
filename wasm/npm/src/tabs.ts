/**
 * Shares one database between the tabs of a browser profile.
 *
 * The tab that holds the lock is the owner. Only the owner uses IndexedDB and connects to other devices. The other tabs wait for
 * the lock, write in memory and sync with the owner.
 *
 * A tab that gets the lock while it opens works directly on the stored node. A tab that gets it later opens the stored node
 * beside its node in memory.
 */
import { RejoinError } from "./errors.js";
import { FreezeWatch } from "./frozen.js";
import { openStore, type Home, type Store } from "./home.js";
import type { Reaching } from "./network.js";
import { Owner } from "./owner.js";
import { NOTHING, openDatabase } from "./storage-web.js";
import { Tab } from "./tab.js";
import { PROTOCOL, channel, names, type Call, type Wire } from "./tab-link.js";
import { witness } from "./witness.js";

/** Milliseconds until a tab retries opening the storage. */
const AGAIN = 5000;
const TAKEN = "another page has taken this database: reload this one";

class Member {
  readonly #channel: Wire<Call, Call>;
  /** The hall, with a local echo, because this tab may be the owner. */
  readonly #hall: Wire<Call, Call>;
  readonly #tab: Tab;
  #owner: Owner | undefined;
  #store: Store | undefined;
  /** The backend that `open` returned. */
  #home: Home | undefined;
  /** Cancels the wait for the lock. Set only during that wait. */
  #waits: AbortController | undefined;
  /** Turns the current wait for the lock into a steal. */
  #steal = (): void => {};
  /** How this tab last got the lock, or that another tab has stolen it since. */
  #lock: "granted" | "stolen" | "lost" = "granted";
  readonly #freeze = new FreezeWatch({
    // An open tab takes over only while the user is in it. Otherwise the user may be in a dialog or debugger of the owner.
    isNeeded: () => this.#waits !== undefined && (this.#home === undefined || globalThis.document?.hasFocus()),
    ping: () => this.#ping(),
    onSilence: () => this.#steal(),
  });
  #closed = false;
  /** This tab holds the lock and is reading the storage, which may take a while. */
  #isOpening = false;

  constructor(
    private readonly name: string,
    private readonly reach: Reaching | undefined,
    private readonly called: string | undefined,
  ) {
    this.#channel = channel(names.owner(name));
    this.#hall = {
      ...this.#channel,
      send: (call) => {
        this.#channel.send(call);
        queueMicrotask(() => this.#heard(call));
      },
    };
    this.#channel.hear((call) => this.#heard(call));
    this.#tab = new Tab(name, this.#hall, reach);
  }

  async open(): Promise<Home> {
    const lock = this.#elect();
    this.#tab.look();
    try {
      const release = await Promise.race([lock, this.#tab.joined]);
      if (release !== undefined) return await this.#begin(release);
      this.#follow(lock);
      return this.#until(this.#tab);
    } catch (error) {
      await this.#leave();
      throw error;
    }
  }

  /** Waits for the lock, and returns the function that releases it. */
  #elect(): Promise<() => void> {
    return new Promise((granted, refused) => {
      const request = (steal: boolean): void => {
        const waits = new AbortController();
        const { signal } = waits;
        this.#waits = waits;
        const hold = async (): Promise<void> => {
          if (signal.aborted) return;
          this.#waits = undefined;
          this.#lock = steal ? "stolen" : "granted";
          return new Promise((release) => granted(release));
        };
        const gone = (error: DOMException): void => {
          if (signal.aborted) return;
          if (error.name === "AbortError") this.#stolen();
          else refused(new RejoinError("STORAGE", `${NOTHING} (${error.message})`));
        };
        // The API refuses `steal` together with `signal`.
        navigator.locks.request(names.owner(this.name), steal ? { steal } : { signal }, hold).catch(gone);
      };
      this.#steal = () => {
        // Keeps other waiting tabs from stealing too.
        this.#hall.send({ kind: "wait" });
        this.#waitNoMore();
        request(true);
      };
      request(false);
    });
  }

  #ping(): void {
    this.#hall.send({ kind: "who", protocol: PROTOCOL });
  }

  #waitNoMore(): void {
    this.#waits?.abort();
    this.#waits = undefined;
  }

  /** Becomes the owner while opening. The handles then work directly on the stored node. */
  async #begin(release: () => void): Promise<Home> {
    await this.#tab.close();
    return this.#until(await this.#own(release));
  }

  /** Becomes the owner when the lock is granted. */
  #follow(lock: Promise<() => void>): void {
    lock.then((release) => this.#succeed(release)).catch((error: unknown) => this.#tab.problem(error));
  }

  /** Succeeds another owner. This tab's writes sync to the stored node like those of any other tab. */
  async #succeed(release: () => void): Promise<void> {
    if (this.#closed) return release();
    try {
      await this.#own(release);
    } catch (error) {
      this.#tab.problem(error);
      setTimeout(() => this.#again(), AGAIN);
    }
  }

  #again(): void {
    const isIdle = this.#waits === undefined && this.#store === undefined;
    if (!this.#closed && isIdle) this.#follow(this.#elect());
  }

  async #own(release: () => void): Promise<Store> {
    this.#isOpening = true;
    try {
      return await this.#takeOver(release);
    } finally {
      this.#isOpening = false;
    }
  }

  async #takeOver(release: () => void): Promise<Store> {
    const storage = await openDatabase(this.name, release, this.#lock === "stolen");
    try {
      const failed = (error: unknown): never => {
        this.#owner?.failed(error);
        throw error;
      };
      const keeper = {
        append: (space: string, record: Uint8Array) => storage.append(space, record).catch(failed),
        keep: storage.keep.bind(storage),
        replace: storage.replace.bind(storage),
        forget: storage.forget.bind(storage),
      };
      const { lost, follow } = await witness(this.name, storage);
      const store = await openStore({ storage, keeper, lost, reach: this.reach, called: this.called });
      if (this.#closed || this.#lock === "lost") {
        // Nothing else would close the store.
        await store.close();
        throw this.#closed ? new RejoinError("CLOSED", "the database is closed") : new RejoinError("STORAGE", TAKEN);
      }
      const tellNoMore = follow(store);
      this.#store = store;
      this.#tab.network = store.network;
      this.#owner = new Owner(this.name, this.#hall, store);
      storage.ended = () => {
        tellNoMore();
        this.#resigned();
      };
      this.#owner.announce();
      return store;
    } catch (error) {
      await storage.close();
      throw error;
    }
  }

  #stolen(): void {
    this.#lock = "lost";
    this.#end(TAKEN);
    // On waking, this tab may have answered old pings. The new owner's answer brings the other tabs back to it.
    this.#ping();
    if (this.#home !== this.#tab) this.#freeze.reloadIfWoken();
  }

  #end(why: string): void {
    this.#store?.storage?.end?.(why);
  }

  /** Handles the loss of the storage. A tab with its own node in memory tries to become the owner again. */
  #resigned(): void {
    this.#owner?.resign();
    this.#owner = undefined;
    // The new owner connects to peers under the same id.
    void this.#store?.network?.close();
    if (this.#home !== this.#tab) return;
    void this.#store?.close().catch(() => {});
    this.#store = undefined;
    this.#tab.network = undefined;
    setTimeout(() => this.#again(), AGAIN);
  }

  /** Wraps a backend so that closing it also leaves the group of tabs. */
  #until(home: Home): Home {
    this.#home = home;
    const close = home.close.bind(home);
    home.close = async () => {
      // Let the other tabs find the next owner. A tab with a node in memory must first sync it to an owner, possibly itself.
      if (home !== this.#tab) this.#owner?.resign();
      removeEventListener("pagehide", this.#hides);
      removeEventListener("pageshow", this.#shows);
      try {
        await close();
      } finally {
        await this.#leave();
      }
    };
    // Broadcast it, so that it reaches the current owner and any later one.
    home.pause = (isPaused) => this.#hall.send({ kind: "pause", isPaused });
    addEventListener("pagehide", this.#hides);
    addEventListener("pageshow", this.#shows);
    return home;
  }

  async #leave(): Promise<void> {
    this.#closed = true;
    this.#freeze.stop();
    this.#waitNoMore();
    this.#owner?.resign();
    this.#owner = undefined;
    for (const part of [this.#tab, this.#store]) if (part !== this.#home) await part?.close().catch(() => {});
    this.#channel.close();
  }

  #heard(call: Call): void {
    if (call.kind === "pause") {
      if (this.reach !== undefined) this.reach.isPaused = call.isPaused;
      this.#store?.network?.turn();
    }
    if (call.kind === "owner" || call.kind === "wait") this.#freeze.answered();
    if (call.kind === "who" && this.#isOpening) this.#hall.send({ kind: "wait" });
    this.#owner?.heard(call);
    this.#tab.heard(call);
  }

  /** A page that enters the back/forward cache must not block the other tabs. */
  readonly #hides = (event: PageTransitionEvent): void => {
    if (!event.persisted) return;
    this.#end("this page was put aside: reload it");
    this.#waitNoMore();
  };

  readonly #shows = (event: PageTransitionEvent): void => {
    if (!event.persisted || this.#closed) return;
    // The handles use a store that is closed now. Reload, as the browser would without the back/forward cache.
    if (this.#home !== this.#tab) location.reload();
    else {
      this.#tab.look();
      this.#again();
    }
  };
}

/** Opens an IndexedDB database, which other tabs may have open too. */
export async function openNamed(name: string, reach: Reaching | undefined, called: string | undefined): Promise<Home> {
  // Pages served over plain http have no Web Locks. The database's change counter then lets only one of them write.
  if (globalThis.navigator?.locks !== undefined && globalThis.BroadcastChannel !== undefined) {
    return new Member(name, reach, called).open();
  }
  const storage = await openDatabase(name, () => {});
  try {
    const { lost, follow } = await witness(name, storage);
    const store = await openStore({ storage, lost, reach, called });
    const tellNoMore = follow(store);
    storage.ended = () => {
      tellNoMore();
      void store.network?.close();
    };
    return store;
  } catch (error) {
    await storage.close();
    throw error;
  }
}

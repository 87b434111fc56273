/**
 * Storage in IndexedDB. It always uses strict durability: with less, a killed browser sometimes loses everything.
 *
 * Each change checks and increments a counter in the database. So if two pages both believe that they own it, only one can
 * continue, whatever the locks say. Opening writes nothing, so a full database can still be read.
 */
import { RejoinError } from "./errors.js";
import type { KeptSpace } from "./glue.js";
import type { Storage } from "./storage.js";

interface Device {
  readonly seed: Uint8Array;
  readonly place: Uint8Array;
  /** The number of changes so far. */
  readonly changes: number;
}

/** The error message for a browser that offers no storage. */
export const NOTHING = "this browser keeps nothing for this page (a private window?): open({ volatile: true }) works without";

/** Milliseconds to wait for a transaction of a frozen tab. */
const BLOCKED = 10_000;

const DEVICE = "device";
const STORES = ["meta", "records", "facts"] as const;

/** All keys that begin with a space: numbers sort before text, and text before arrays. */
const all = (space: string): IDBKeyRange => IDBKeyRange.bound([space], [space, []]);

/** The longest record that is stored whole, as release 0.1.0 expects. */
const WHOLE = 4 * 1024 * 1024;
/** Bytes of a longer record that one task stores. The browser copies and compresses a value before `add` returns. */
const PIECE = 1024 * 1024;

/** Adds a record. Its later pieces have their offset as a third part of the key. */
function addInPieces(store: IDBObjectStore, key: [string, number], record: Uint8Array, from = 0): void {
  const end = from + (record.length > WHOLE ? PIECE : WHOLE);
  const request = store.add(record.slice(from, end), from === 0 ? key : [...key, from]);
  if (end < record.length) request.onsuccess = () => addInPieces(store, key, record, end);
}

function joined(pieces: Uint8Array[]): Uint8Array {
  const record = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  pieces.reduce((from, piece) => (record.set(piece, from), from + piece.length), 0);
  return record;
}

function result<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(failed(request.error));
  });
}

function failed(error: DOMException | null): RejoinError {
  if (error?.name === "QuotaExceededError") {
    return new RejoinError("QUOTA", "there is no room for this page: free some; everything kept so far is safe, and reading goes on");
  }
  const cause = error?.message ?? "it did not say why";
  // Chromium reports a full disk in this way, and closes the database.
  const advice = /IO ?error/i.test(cause) ? "; if the disk is full, free some space and reload the page" : "";
  return new RejoinError("STORAGE", `the database of the browser failed: ${cause}${advice}`);
}

/** A piece of metadata of a space. An undefined value deletes it. */
interface Fact {
  readonly space: string;
  readonly name: string;
  readonly value: Uint8Array | undefined;
}

class Database implements Storage {
  readonly kept: KeptSpace[] = [];
  readonly #next = new Map<string, number>();
  readonly #pending = new Set<Promise<void>>();
  /** Facts that are not stored yet. The next successful change writes them. */
  #owed: Fact[] = [];
  #closed: RejoinError | undefined;
  forgotten?: Promise<void>;
  #hasAskedToPersist = false;
  ended?: (error: Error) => void;

  private constructor(
    private readonly db: IDBDatabase,
    private device: Device,
    private readonly release: () => void,
  ) {
    db.onversionchange = () => this.end("the database of this page was deleted, or is of a newer version now: reload the page");
    db.onclose = () => this.end("the browser closed the database of this page: reload the page");
  }

  get seed(): Uint8Array {
    return this.device.seed;
  }

  get place(): Uint8Array {
    return this.device.place;
  }

  static async open(db: IDBDatabase, release: () => void): Promise<Database> {
    const device = await Database.#device(db);
    const storage = new Database(db, device, release);
    const tx = db.transaction(STORES, "readonly");
    const done = ended(tx);
    const spaces = new Map<string, { records: Uint8Array[]; facts: [string, Uint8Array][] }>();
    const of = (id: string): { records: Uint8Array[]; facts: [string, Uint8Array][] } => {
      const space = spaces.get(id) ?? { records: [], facts: [] };
      spaces.set(id, space);
      return space;
    };
    const [recordKeys, records, factKeys, facts] = await Promise.all([
      result(tx.objectStore("records").getAllKeys()) as Promise<[string, number, number?][]>,
      result(tx.objectStore("records").getAll()) as Promise<Uint8Array[]>,
      result(tx.objectStore("facts").getAllKeys()) as Promise<[string, string][]>,
      result(tx.objectStore("facts").getAll()) as Promise<Uint8Array[]>,
      done,
    ]);
    let pieces: Uint8Array[] = [];
    recordKeys.forEach(([id, number], at) => {
      pieces.push(records[at] as Uint8Array);
      if (recordKeys[at + 1]?.[2] !== undefined) return;
      of(id).records.push(pieces.length > 1 ? joined(pieces) : (records[at] as Uint8Array));
      pieces = [];
      storage.#next.set(id, number + 1);
    });
    factKeys.forEach(([id, name], at) => of(id).facts.push([name, facts[at] as Uint8Array]));
    for (const [id, space] of spaces) storage.kept.push([id, space.records, space.facts]);
    return storage;
  }

  /** Opens the database after its lock was stolen. The old owner may wake up and write before it learns of that. */
  static async takeOver(db: IDBDatabase, release: () => void): Promise<Database> {
    await new Promise((resolve, reject) => {
      const late = setTimeout(() => {
        db.close();
        reject(new RejoinError("STORAGE", "another tab stopped while it wrote to this database: show that tab, or close it"));
      }, BLOCKED);
      Database.#device(db).then(resolve, reject).finally(() => clearTimeout(late));
    });
    const storage = await Database.open(db, release);
    // An empty change increments the counter, which locks the old owner out. A full disk can still be read.
    await storage.#change(() => {}).catch(() => {});
    if (storage.#closed !== undefined) throw storage.#closed;
    return storage;
  }

  /** Reads the device record, and creates it the first time. */
  static async #device(db: IDBDatabase): Promise<Device> {
    const there = (await result(db.transaction("meta").objectStore("meta").get(DEVICE))) as Device | undefined;
    if (there !== undefined) return there;
    const random = (bytes: number): Uint8Array => crypto.getRandomValues(new Uint8Array(bytes));
    const device = { seed: random(32), place: random(16), changes: 0 };
    const tx = db.transaction("meta", "readwrite", { durability: "strict" });
    // If two pages race, the second fails, and finds the record at its next attempt.
    tx.objectStore("meta").add(device, DEVICE);
    await ended(tx);
    return device;
  }

  async append(space: string, record: Uint8Array): Promise<void> {
    const number = this.#next.get(space) ?? 0;
    this.#next.set(space, number + 1);
    await this.#change((tx) => addInPieces(tx.objectStore("records"), [space, number], record));
    // Record 0 only creates the space.
    if (number === 0 || this.#hasAskedToPersist) return;
    this.#hasAskedToPersist = true;
    // Firefox shows a prompt, so this waits until there is data to protect.
    void navigator.storage?.persist?.().catch(() => false);
  }

  keep(space: string, name: string, value: Uint8Array | undefined): void {
    const others = this.#owed.filter((fact) => fact.space !== space || fact.name !== name);
    this.#owed = [...others, { space, name, value: value?.slice() }];
    this.#change(() => {}).catch(() => {});
  }

  async factsKept(): Promise<void> {
    await Promise.allSettled(this.#pending);
    // Retry the facts that failed earlier.
    if (this.#owed.length > 0) await this.#change(() => {});
  }

  forget(space: string): void {
    this.#owed = this.#owed.filter((fact) => fact.space !== space);
    this.forgotten = this.#change((tx) => {
      tx.objectStore("records").delete(all(space));
      tx.objectStore("facts").delete(all(space));
    });
    this.forgotten.catch(() => {});
  }

  replace(space: string, records: Uint8Array[]): Promise<void> {
    const first = this.#next.get(space) ?? 0;
    this.#next.set(space, first + records.length);
    return this.#change((tx) => {
      tx.objectStore("records").delete(all(space));
      records.forEach((record, at) => tx.objectStore("records").add(record, [space, first + at]));
    });
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#pending);
    delete this.ended;
    this.end("the database is closed");
  }

  /** Closes the database. Later writes fail with `why`. */
  end(why: string): void {
    if (this.#closed !== undefined) return;
    this.#closed = new RejoinError("STORAGE", why);
    this.db.close();
    this.release();
    this.ended?.(this.#closed);
  }

  /** Runs a write transaction. Transactions run in the order in which they were started. */
  #change(act: (tx: IDBTransaction) => void): Promise<void> {
    const done = this.#changed(act);
    this.#pending.add(done);
    const over = (): void => void this.#pending.delete(done);
    done.then(over, over);
    return done;
  }

  async #changed(act: (tx: IDBTransaction) => void): Promise<void> {
    if (this.#closed !== undefined) throw this.#closed;
    let tx: IDBTransaction;
    try {
      tx = this.db.transaction(STORES, "readwrite", { durability: "strict" });
    } catch (error) {
      throw failed(error as DOMException);
    }
    const done = ended(tx);
    let stolen = false;
    let paid: Fact[] = [];
    const look = tx.objectStore("meta").get(DEVICE) as IDBRequest<Device | undefined>;
    look.onsuccess = () => {
      stolen = look.result?.changes !== this.device.changes;
      if (stolen) return tx.abort();
      tx.objectStore("meta").put({ ...this.device, changes: this.device.changes + 1 }, DEVICE);
      paid = [...this.#owed];
      for (const { space, name, value } of paid) {
        if (value === undefined) tx.objectStore("facts").delete([space, name]);
        else tx.objectStore("facts").put(value, [space, name]);
      }
      act(tx);
    };
    // This runs before the next transaction starts.
    tx.addEventListener("complete", () => {
      this.device = { ...this.device, changes: this.device.changes + 1 };
      this.#owed = this.#owed.filter((fact) => !paid.includes(fact));
    });
    try {
      await done;
    } catch (error) {
      if (!stolen) throw error;
      this.end("another tab has opened this database: reload the page");
      throw this.#closed;
    }
  }
}

function ended(tx: IDBTransaction): Promise<void> {
  return new Promise((resolve, reject) => {
    tx.oncomplete = () => resolve();
    tx.onabort = () => reject(failed(tx.error));
  });
}

function connect(name: string): Promise<IDBDatabase> {
  if (globalThis.indexedDB === undefined) throw new RejoinError("STORAGE", NOTHING);
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(`rejoin ${name}`, 1);
    request.onupgradeneeded = () => STORES.forEach((store) => request.result.createObjectStore(store));
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => {
      // WebKit reports this after its storage process has ended. The data is still there.
      if (request.error?.name === "UnknownError") return reject(failed(request.error));
      reject(new RejoinError("STORAGE", `${NOTHING} (${request.error?.message ?? "no reason given"})`));
    };
    request.onblocked = () => reject(new RejoinError("STORAGE", "another tab holds an older version of this database: close it"));
  });
}

/** Opens or creates an IndexedDB database. `release` frees its lock, and is called when the database closes or fails to open. */
export async function openDatabase(name: string, release: () => void, isStolen = false): Promise<Storage> {
  try {
    const db = await connect(name);
    return await (isStolen ? Database.takeOver(db, release) : Database.open(db, release));
  } catch (error) {
    release();
    // Some browsers throw instead of sending an error event.
    throw error instanceof RejoinError ? error : failed(error as DOMException);
  }
}

/** Always throws: a page has no folders. */
export function openFolder(_path: string, _acceptKey: boolean): Promise<Storage> {
  throw new RejoinError("STORAGE", "a page has no folders: say open({ name: NAME })");
}

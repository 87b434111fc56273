/**
 * Detects that the browser has deleted the database: to free space, after file damage, or at the user's request. A small record
 * outside the database, the witness, often survives and tells the next page what was lost.
 *
 * The witness has two copies. `localStorage` exists in every browser, but reaches the disk seconds later. The other copy is a
 * file in the origin's private file system, where the browser offers one.
 *
 * Chromium deletes a database whose files are damaged. Versions before 156.0.8078.159 caused such damage themselves: after a kill
 * during a write, they appended behind a record header without a body. That version starts a new journal at each opening.
 */
import type { Lost, Store } from "./home.js";
import { standing } from "./home.js";
import type { Storage } from "./storage.js";

/** The witness record: the database's id, and for each space its name and its number of unsynced changes. */
interface Testimony {
  readonly place: string;
  /** When it was written, in milliseconds since 1970. Release 0.1.0 wrote no time. */
  readonly at?: number;
  readonly spaces: Record<string, [name: string, unsynced: number]>;
}

/** Milliseconds from a change until the witness is updated. */
const SOON = 500;

const hex = (bytes: Uint8Array): string => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Reads what was lost before `storage` was opened. `follow` keeps the witness up to date, and returns a function that stops it. */
export async function witness(name: string, storage: Storage): Promise<{ lost: Lost | undefined; follow: (store: Store) => () => void }> {
  const key = `rejoin ${name}`;
  const place = hex(storage.place);
  const before = await read(key);
  const spaces = Object.values(before?.spaces ?? {});
  // The loss is reported until a new space overwrites the witness.
  const lost =
    before !== undefined && before.place !== place && spaces.length > 0
      ? { spaces: spaces.map(([name]) => name), unsynced: spaces.reduce((sum, [, unsynced]) => sum + unsynced, 0) }
      : undefined;
  return { lost, follow: (store) => follow(key, place, store) };
}

function follow(key: string, place: string, store: Store): () => void {
  let soon: ReturnType<typeof setTimeout> | undefined;
  let over = false;
  let writing = Promise.resolve();
  const spaces: Testimony["spaces"] = {};
  const [watched, changed] = [new Set<string>(), new Set<string>()];
  const tell = (): void => {
    soon = undefined;
    if (over || store.isClosed || changed.size === 0) return;
    for (const id of changed) {
      const space = store.spaces.get(id);
      // Also store what peers are known to hold, because a page may end at any time.
      space?.rememberOthers();
      if (space === undefined) delete spaces[id];
      else spaces[id] = [space.name(), standing(space).unsynced];
    }
    changed.clear();
    writing = writing.then(() => write(key, { place, spaces }));
  };
  // The microtask lets all spaces share one write when the database opens.
  const news = (id: string): void => {
    changed.add(id);
    queueMicrotask(tell);
  };
  store.watch({
    space: (space) => {
      const id = space.id();
      if (watched.has(id)) return;
      watched.add(id);
      space.watch((what: unknown) => {
        if (what === "closed") return;
        changed.add(id);
        soon ??= setTimeout(tell, SOON);
      });
      news(id);
    },
    news,
    gone: (id) => {
      watched.delete(id);
      news(id);
    },
  });
  return () => {
    over = true;
  };
}

/** The witness file, in the origin's private file system. */
async function file(key: string, create: boolean): Promise<FileSystemFileHandle> {
  const folder = await navigator.storage.getDirectory();
  return folder.getFileHandle(encodeURIComponent(key), { create });
}

/** The newer of the two copies. The file lags if the page closed while writing; `localStorage` lags if the browser was killed. */
async function read(key: string): Promise<Testimony | undefined> {
  const texts = [async () => (await (await file(key, false)).getFile()).text(), async () => localStorage.getItem(key) ?? ""];
  let newest: Testimony | undefined;
  for (const text of texts) {
    try {
      const copy = JSON.parse(await text()) as Testimony;
      if ((copy.at ?? 0) > (newest ? (newest.at ?? 0) : -1)) newest = copy;
    } catch {
      // The copy is missing, was written by other code, or may not be read.
    }
  }
  return newest;
}

async function write(key: string, testimony: Testimony): Promise<void> {
  const text = JSON.stringify({ ...testimony, at: Date.now() });
  const inFile = async (): Promise<void> => {
    const stream = await (await file(key, true)).createWritable();
    await stream.write(text);
    await stream.close();
  };
  for (const place of [() => localStorage.setItem(key, text), inFile]) {
    try {
      await place();
    } catch {
      // The disk is full, or the page may not write. The database itself is not affected.
    }
  }
}

/**
 * Storage in a folder. It contains:
 * * `device.key`, the device's secret, and `device.check`, its SHA-256.
 * * `lock.N`, which names the process that has the folder open.
 * * One journal for each space. Entries are appended and synced.
 *
 * An entry is its length (4 bytes, little endian), the length with all bits inverted, eight bytes of the SHA-256 of the rest, one
 * byte for its kind, and its content.
 */
import { createHash, randomBytes } from "node:crypto";
import { createReadStream } from "node:fs";
import { chmod, constants, type FileHandle, mkdir, open, readFile, readdir, realpath, rename, rm, stat } from "node:fs/promises";
import { join, resolve } from "node:path";

import { RejoinError } from "./errors.js";
import type { KeptSpace } from "./glue.js";
import { Lock } from "./lock-node.js";
import type { Storage } from "./storage.js";

const HEAD = 16;
const SECTOR = 512;
const RECORD = 0;
/** One fact, and the removal of one fact. Only older folders contain these two kinds. */
const FACT = 1;
const FORGOTTEN = 2;
/** Several facts, written atomically. */
const FACTS = 3;
const ENDING = ".journal";
/** Only the owner has access: a journal is named by its space id, which is as good as a ticket. */
const [FILE_MODE, FOLDER_MODE] = [0o600, 0o700];
const STICKY = 0o1000;

function entry(kind: number, content: Uint8Array): Buffer {
  const body = Buffer.concat([Buffer.of(kind), content]);
  const head = Buffer.alloc(HEAD);
  head.writeUInt32LE(body.length, 0);
  head.writeUInt32LE(~body.length >>> 0, 4);
  createHash("sha256").update(body).digest().copy(head, 8, 0, 8);
  return Buffer.concat([head, body]);
}

/** A piece of metadata of a space. An undefined value deletes it. */
type Fact = readonly [name: string, value: Uint8Array | undefined];

function together(facts: readonly Fact[]): Buffer {
  const texts = facts.map(([name, value]) => [name, value === undefined ? null : Buffer.from(value).toString("base64")]);
  return entry(FACTS, Buffer.from(JSON.stringify(texts), "utf8"));
}

/** Parses a journal: its entries, and the end of the last complete one. An append that a power cut interrupted is ignored. */
function entries(bytes: Buffer, path: string): { found: Buffer[]; end: number } {
  const found: Buffer[] = [];
  let at = 0;
  const damaged = (): RejoinError =>
    new RejoinError("DAMAGED", `${path} is not what was written, from byte ${at} on: restore it from a copy, or move it away and join again`);
  while (at + HEAD <= bytes.length) {
    const length = bytes.readUInt32LE(at);
    const rest = bytes.length - at - HEAD;
    if (bytes.readUInt32LE(at + 4) !== ~length >>> 0) {
      // A torn write: the sector with the last entry's header is missing, though later sectors may exist.
      if (lacksSector(bytes, at, at + HEAD) && !hasEntry(bytes, at + 1)) break;
      throw damaged();
    }
    if (length > rest) break;
    const body = bytes.subarray(at + HEAD, at + HEAD + length);
    if (!isWhole(bytes, at)) {
      // A missing sector in the last entry is a torn write. Anything else is corruption.
      if (length === rest && lacksSector(bytes, at)) break;
      throw damaged();
    }
    found.push(body);
    at += HEAD + length;
  }
  return { found, end: at };
}

/** Whether the entry at an offset is complete and matches its checksum. */
function isWhole(bytes: Buffer, at: number): boolean {
  const [start, length] = [at + HEAD, bytes.readUInt32LE(at)];
  if (bytes.readUInt32LE(at + 4) !== ~length >>> 0 || start + length > bytes.length) return false;
  const sum = createHash("sha256").update(bytes.subarray(start, start + length)).digest();
  return sum.subarray(0, 8).equals(bytes.subarray(at + 8, start));
}

/** Whether a valid entry begins at or after an offset. */
function hasEntry(bytes: Buffer, from: number): boolean {
  for (let at = from; at + HEAD <= bytes.length; at += 1) if (isWhole(bytes, at)) return true;
  return false;
}

/** Whether a sector that overlaps the range is all zeros. The first sector is checked only from `from` on. */
function lacksSector(bytes: Buffer, from: number, to = bytes.length): boolean {
  for (let start = from; start < Math.min(to, bytes.length); ) {
    const end = Math.min(bytes.length, (Math.floor(start / SECTOR) + 1) * SECTOR);
    if (bytes.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
}

function read(found: Buffer[]): { records: Uint8Array[]; facts: Map<string, Uint8Array> } {
  const records: Uint8Array[] = [];
  const facts = new Map<string, Uint8Array>();
  for (const body of found) {
    const content = body.subarray(1);
    if (body[0] === RECORD) records.push(content);
    else if (body[0] === FORGOTTEN) facts.delete(content.toString("utf8"));
    else if (body[0] === FACT) {
      const length = content[0] ?? 0;
      facts.set(content.toString("utf8", 1, 1 + length), content.subarray(1 + length));
    } else {
      for (const [name, value] of JSON.parse(content.toString("utf8")) as [string, string | null][]) {
        if (value === null) facts.delete(name);
        else facts.set(name, Buffer.from(value, "base64"));
      }
    }
  }
  return { records, facts };
}

/** Reads a journal. `readFile` refuses files over 2 GiB, and release 0.1.0 could write larger ones. */
function readJournal(path: string): Promise<Buffer> {
  return readFile(path).catch(async (error: { code?: string }) => {
    if (error.code !== "ERR_FS_FILE_TOO_LARGE") throw error;
    return Buffer.concat((await createReadStream(path, { highWaterMark: 1 << 24 }).toArray()) as Buffer[]);
  });
}

async function syncFolder(path: string): Promise<void> {
  // Windows refuses to sync a folder.
  if (process.platform === "win32") return;
  const folder = await open(path, constants.O_RDONLY);
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}

/** Writes a temporary file and renames it. After a power cut, the file is either complete or unchanged. */
async function writeWhole(folder: string, name: string, bytes: Uint8Array): Promise<void> {
  const beside = join(folder, `${name}.new`);
  await rm(beside, { force: true });
  const file = await open(beside, "wx", FILE_MODE);
  try {
    await file.writeFile(bytes);
    await file.sync();
  } catch (error) {
    // On a full disk, the partial file would leave no room for later writes.
    await rm(beside, { force: true });
    throw error;
  } finally {
    await file.close();
  }
  await rename(beside, join(folder, name));
  await syncFolder(folder);
}

const isFull = (error: unknown): boolean => ["ENOSPC", "EDQUOT"].includes((error as { code?: string }).code ?? "");

class Folder implements Storage {
  readonly #files = new Map<string, FileHandle>();
  /** The last queued operation on each file. Operations run one at a time, in order. */
  readonly #queues = new Map<string, Promise<void>>();
  #isClosed = false;
  /** Files whose last entry is in an unknown state after a failed write. */
  readonly #broken = new Map<string, unknown>();
  /** Facts that are not stored yet, by space. They are written on their own, or after the next successful append. */
  readonly #owed = new Map<string, readonly Fact[]>();

  constructor(
    private readonly path: string,
    private readonly lock: Lock,
    readonly seed: Uint8Array,
    readonly place: Uint8Array,
    readonly kept: KeptSpace[],
  ) {}

  append(space: string, record: Uint8Array): Promise<void> {
    return this.#queue(space, async () => {
      await this.#write(space, entry(RECORD, record));
      await this.#pay(space).catch(() => {});
    });
  }

  keep(space: string, name: string, value: Uint8Array | undefined): void {
    const others = this.#owing(space).filter(([other]) => other !== name);
    this.#owed.set(space, [...others, [name, value]]);
    // `factsKept` reports a failure.
    this.#queue(space, () => this.#pay(space)).catch(() => {});
  }

  async factsKept(space: string): Promise<void> {
    if (this.#owing(space).length === 0) return;
    try {
      await this.#queue(space, () => this.#pay(space));
    } catch (error) {
      if (error instanceof RejoinError) throw error;
      if (isFull(error)) throw new RejoinError("QUOTA", `there is no room in ${this.path}: free some; everything kept so far is safe`);
      throw new RejoinError("STORAGE", `${this.path} cannot be written: ${(error as Error).message}`);
    }
  }

  forgotten?: Promise<void>;

  forget(space: string): void {
    this.#owed.delete(space);
    this.forgotten = this.#queue(space, async () => {
      await this.#files.get(space)?.close();
      this.#files.delete(space);
      await rm(join(this.path, space + ENDING), { force: true });
      this.#broken.delete(space);
      await syncFolder(this.path);
    });
    this.forgotten.catch(() => {});
  }

  replace(space: string, records: Uint8Array[]): Promise<void> {
    return this.#queue(space, async () => {
      const name = space + ENDING;
      const { found } = entries(await readJournal(join(this.path, name)), name);
      const bytes = Buffer.concat([...records.map((record) => entry(RECORD, record)), together([...read(found).facts])]);
      await this.#files.get(space)?.close();
      this.#files.delete(space);
      await writeWhole(this.path, name, bytes);
    });
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.allSettled(this.#queues.values());
    for (const file of this.#files.values()) await file.close();
    this.#files.clear();
    await this.lock.release();
  }

  #queue(space: string, work: () => Promise<void>): Promise<void> {
    // Another process may own the folder by now.
    if (this.#isClosed) return Promise.reject(new RejoinError("STORAGE", "the database is closed"));
    const act = async (): Promise<void> => {
      if (await this.lock.isHeld()) return work();
      throw new RejoinError("STORAGE", `${this.path} was opened by another process since, or moved away: open it again`);
    };
    const done = (this.#queues.get(space) ?? Promise.resolve()).then(act, act);
    this.#queues.set(space, done.catch(() => {}));
    return done;
  }

  #owing(space: string): readonly Fact[] {
    return this.#owed.get(space) ?? [];
  }

  async #pay(space: string): Promise<void> {
    const paid = this.#owing(space);
    if (paid.length === 0) return;
    await this.#write(space, together(paid));
    this.#owed.set(space, this.#owing(space).filter((fact) => !paid.includes(fact)));
  }

  async #write(space: string, bytes: Buffer): Promise<void> {
    if (this.#broken.has(space)) throw this.#broken.get(space);
    const path = join(this.path, space + ENDING);
    let file = this.#files.get(space);
    const isNew = file === undefined;
    if (file === undefined) {
      file = await open(path, "a", FILE_MODE);
      this.#files.set(space, file);
    }
    const { size, nlink, ino } = await file.stat();
    // Some file systems count no links at all.
    if (nlink === 0 && (await stat(path).catch(() => undefined))?.ino !== ino) {
      throw new RejoinError("STORAGE", `another program has deleted or replaced a journal in ${this.path}: open the folder again`);
    }
    try {
      await file.appendFile(bytes);
      await file.datasync();
      // The file may be new, or a compaction may have renamed it and then failed to sync the folder.
      if (isNew) await syncFolder(this.path);
    } catch (error) {
      // Remove the partial entry, which would corrupt the journal. A failed sync may have dropped earlier writes, so after one
      // nothing is appended until the file is read again.
      try {
        await file.truncate(size);
        await file.datasync();
      } catch {
        this.#broken.set(space, error);
      }
      if (!isFull(error)) this.#broken.set(space, error);
      if (isNew) {
        // The next write then syncs the folder.
        this.#files.delete(space);
        await file.close().catch(() => {});
      }
      throw error;
    }
  }
}

function readIfThere(path: string): Promise<Buffer | undefined> {
  return readFile(path).catch((error: { code?: string }) => {
    if (error.code === "ENOENT") return undefined;
    throw error;
  });
}

/** Reads the device key. A new or different key is accepted only while there is no space, or with `acceptKey`. */
async function secret(folder: string, acceptKey: boolean): Promise<Uint8Array> {
  const path = join(folder, "device.key");
  const [there, stored] = await Promise.all([path, join(folder, "device.check")].map(readIfThere));
  if (there !== undefined && there.length !== 32) {
    throw new RejoinError("STORAGE", `${path} is no device key: it has to hold 32 bytes, and holds ${there.length}; restore it from a copy`);
  }
  const seed = there ?? randomBytes(32);
  const check = createHash("sha256").update(seed).digest();
  if (stored?.equals(check)) return seed;
  const isLost = there === undefined || stored !== undefined;
  if (isLost && !acceptKey && (await readdir(folder)).some((name) => name.endsWith(ENDING))) {
    const advice = "put your copy of this file back. `acceptKey: true` goes on without the old key's rights in closed spaces";
    throw new RejoinError("STORAGE", `the device key ${path} is ${there === undefined ? "missing" : "damaged or replaced"}: ${advice}`);
  }
  if (there === undefined) await writeWhole(folder, "device.key", seed);
  // Release 0.1.0 wrote no checksum. After a full disk, the next opening writes it.
  await writeWhole(folder, "device.check", check).catch(() => {});
  return seed;
}

/** Takes access away from other users. A shared folder such as /tmp, and files of other programs, keep their modes. */
async function tighten(folder: string): Promise<void> {
  const own = (await readdir(folder)).filter((name) => /^(device\.(key|check)|[0-9a-f]{64}\.journal)(\.new)?$/.test(name));
  for (const path of [folder, ...own.map((name) => join(folder, name))]) {
    const { mode } = await stat(path);
    // FAT has no modes, and only the owner may change one.
    if ((mode & 0o077) !== 0 && (mode & STICKY) === 0) await chmod(path, mode & 0o7700).catch(() => {});
  }
}

/** Distinguishes a key file from its copies, which have another inode or another creation time. */
async function placeOf(key: string, hasInodes: boolean): Promise<Uint8Array> {
  const { dev, ino, birthtimeNs, birthtimeMs } = await stat(key, { bigint: true });
  // FAT invents inode numbers at each mount, and may round times to two seconds.
  const facts = hasInodes ? `${dev} ${ino} ${birthtimeNs}` : `${await realpath(key)} ${birthtimeMs / 2000n}`;
  return createHash("sha256").update(facts).digest().subarray(0, 16);
}

/** Opens a folder, and creates it if it is missing. */
export async function openFolder(folder: string, acceptKey = false): Promise<Storage> {
  // An absolute path survives a change of the working directory.
  const path = resolve(folder);
  await mkdir(path, { recursive: true, mode: FOLDER_MODE });
  const lock = await Lock.take(path);
  try {
    await tighten(path);
    const seed = await secret(path, acceptKey);
    const place = await placeOf(join(path, "device.key"), lock.hasLinks);
    const kept: KeptSpace[] = [];
    for (const name of (await readdir(path)).sort()) {
      const id = name.slice(0, -ENDING.length);
      if (!name.endsWith(ENDING) || !/^[0-9a-f]{64}$/.test(id)) continue;
      const bytes = await readJournal(join(path, name));
      const { found, end } = entries(bytes, join(path, name));
      if (end < bytes.length) {
        const file = await open(join(path, name), "r+");
        await file.truncate(end);
        await file.sync();
        await file.close();
      }
      const { records, facts } = read(found);
      kept.push([id, records, [...facts]]);
    }
    return new Folder(path, lock, seed, place, kept);
  } catch (error) {
    await lock.release();
    throw error;
  }
}

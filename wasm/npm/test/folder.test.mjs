// Tests folder storage alone: its lock, and journals with a torn last entry.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync } from "node:fs";
import fs, { chmod, cp, mkdtemp, readFile, readdir, rm, stat, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { openFolder } from "../dist/storage-node.js";

const SPACE = "ab".repeat(32);

async function folder(t) {
  const path = await mkdtemp(join(tmpdir(), "rejoin-"));
  t.after(() => rm(path, { recursive: true, force: true }));
  return path;
}

/** A process opens the folder, and is killed. */
async function killed(path) {
  const script = `
    const { openFolder } = await import(${JSON.stringify(new URL("../dist/storage-node.js", import.meta.url))});
    await openFolder(${JSON.stringify(path)});
    process.kill(process.pid, "SIGKILL");`;
  await once(spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: "inherit" }), "close");
}

/** Rewrites the holder's name in the folder's lock files. */
async function rename(path, change) {
  for (const name of (await readdir(path)).filter((name) => name.startsWith("lock"))) {
    await writeFile(join(path, name), change(await readFile(join(path, name), "utf8")));
  }
}

test("exactly one of many concurrent opens gets the folder, also after its holder was killed", async (t) => {
  const path = await folder(t);
  for (let time = 0; time < 60; time += 1) {
    if (time % 3 === 0) await killed(path);
    const tried = await Promise.allSettled(Array.from({ length: 8 }, () => openFolder(path)));
    // Regression: several succeeded. One deleted another's new lock, because it was still empty or had named a dead process.
    const opened = tried.filter(({ status }) => status === "fulfilled");
    assert.equal(opened.length, 1, `time ${time}`);
    for (const { reason } of tried) if (reason !== undefined) assert.equal(reason.code, "STORAGE", `${reason}`);
    await opened[0].value.close();
  }
  assert.equal((await readdir(path)).filter((name) => name.startsWith("lock")).length, 1);
});

test("a killed holder is distinguished from a new process with its pid", { skip: !process.env.CI && !existsSync("/proc/self/stat") }, async (t) => {
  const path = await folder(t);
  await killed(path);
  // Regression: as a container's first process, Node has the same pid each time, so it could never reopen its folder.
  await rename(path, (holder) => holder.replace(/^\d+/, process.pid));
  await (await openFolder(path)).close();
});

test("a live holder whose lock was taken over stops writing", async (t) => {
  const path = await folder(t);
  const first = await openFolder(path);
  await first.append(SPACE, Buffer.from("one"));
  // This is how one container sees a process of another.
  await rename(path, () => "999999999 1 elsewhere");
  const second = await openFolder(path);
  await assert.rejects(first.append(SPACE, Buffer.from("two")), { code: "STORAGE" });
  await first.close();
  await assert.rejects(openFolder(path), { code: "STORAGE" }, "the second one still has it");
  await second.append(SPACE, Buffer.from("three"));
  await second.close();
  const third = await openFolder(path);
  assert.deepEqual(third.kept[0][1].map(String), ["one", "three"]);
  await third.close();
});

test("an entry whose first sector is missing is a torn write, not damage", async (t) => {
  const path = await folder(t);
  const file = join(path, `${SPACE}.journal`);
  const kept = async () => {
    const storage = await openFolder(path);
    await storage.close();
    return storage.kept[0][1].length;
  };
  // Let the second entry begin at each offset around the end of a sector.
  for (let length = 470; length < 530; length += 1) {
    await rm(file, { force: true });
    const storage = await openFolder(path);
    await storage.append(SPACE, Buffer.alloc(length, 1));
    const at = (await readFile(file)).length;
    await storage.append(SPACE, Buffer.alloc(2000, 2));
    const [torn, other] = [await readFile(file), await readFile(file)];
    await storage.append(SPACE, Buffer.from("three"));
    await storage.close();
    const whole = await readFile(file);
    const end = (Math.floor(at / 512) + 1) * 512;
    // Regression: after a power cut with only the later sectors written, all spaces were reported as damaged.
    for (const bytes of [torn, whole]) bytes.fill(0, at, end);
    other.fill(0, end, end + 512);
    for (const bytes of [torn, other]) {
      await writeFile(file, bytes);
      assert.equal(await kept(), 1, `the entry begins at ${at}`);
    }
    await writeFile(file, whole);
    await assert.rejects(kept(), { code: "DAMAGED" }, "an entry behind it was awaited, and so was this one");
  }
});

test("facts in the older folder format are read and can be changed", async (t) => {
  const path = await folder(t);
  // Older folders have one entry for each fact, and one for each removal.
  const entry = (kind, text) => {
    const body = Buffer.from(`${kind}${text}`);
    const head = Buffer.alloc(8);
    head.writeUInt32LE(body.length, 0);
    head.writeUInt32LE(~body.length >>> 0, 4);
    return Buffer.concat([head, createHash("sha256").update(body).digest().subarray(0, 8), body]);
  };
  const old = [entry("\x01", "\x04nameboard"), entry("\x01", "\x04leftyes"), entry("\x02", "left"), entry("\x00", "one")];
  await writeFile(join(path, `${SPACE}.journal`), Buffer.concat(old));
  await writeFile(join(path, "device.key"), Buffer.alloc(32, 7));
  const storage = await openFolder(path);
  storage.keep(SPACE, "peers", Buffer.from("none"));
  storage.keep(SPACE, "empty", Buffer.of());
  await storage.factsKept(SPACE);
  await storage.replace(SPACE, [Buffer.from("two")]);
  storage.keep(SPACE, "peers", undefined);
  await storage.close();
  const again = await openFolder(path);
  await again.close();
  const [[, records, facts]] = again.kept;
  assert.deepEqual([records.map(String), facts.map(([name, value]) => [name, `${value}`])], [["two"], [["name", "board"], ["empty", ""]]]);
});

test("a folder with spaces does not open without its key", async (t) => {
  const path = await folder(t);
  const key = join(path, "device.key");
  const first = await openFolder(path);
  await first.append(SPACE, new Uint8Array([1]));
  await first.close();
  await rm(key);
  await assert.rejects(openFolder(path), /device\.key is missing/);
  await writeFile(key, new Uint8Array(32));
  await assert.rejects(openFolder(path), /damaged or replaced/);
  await writeFile(key, first.seed);
  await (await openFolder(path)).close();
  await rm(key);
  for (const accepts of [true, false]) await (await openFolder(path, accepts)).close();
});

test("only the owner can read a folder, also one that was readable before", async (t) => {
  const path = join(await folder(t), "data");
  const paths = async () => [path, ...(await readdir(path)).sort().map((name) => join(path, name))];
  const modes = async () => Promise.all((await paths()).map(async (one) => ((await stat(one)).mode & 0o777).toString(8)));
  const closed = ["700", "600", "600", "600", "600"];
  const storage = await openFolder(path);
  await storage.append(SPACE, Buffer.from("one"));
  assert.deepEqual(await modes(), closed);
  await storage.replace(SPACE, [Buffer.from("two")]);
  assert.deepEqual(await modes(), closed, "after compaction");
  await storage.close();
  await writeFile(join(path, "notes.txt"), "of another program");
  for (const one of await paths()) await chmod(one, one === path ? 0o755 : 0o644);
  await (await openFolder(path)).close();
  assert.deepEqual(await modes(), [...closed, "644"]);
});

/** Makes the file system act like FAT: no hard links, no modes, and inode numbers that change. */
function mockFat(t) {
  const real = fs.stat;
  let ino = 0n;
  t.mock.method(fs, "stat", async (...all) => Object.assign(await real(...all), { ino: ++ino, dev: ino }));
  for (const name of ["link", "chmod"]) t.mock.method(fs, name, () => failure("EPERM"));
  useMocks(t);
}

const failure = (code) => Promise.reject(Object.assign(new Error(code), { code }));

/** Shows the mocks of `fs` to the package, until the test ends. */
function useMocks(t) {
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
}

test("on FAT one process gets the folder, the id stays, and a copy gets another id", async (t) => {
  const [path, copy] = [await folder(t), await folder(t)];
  await killed(path);
  await chmod(path, 0o755);
  await cp(path, copy, { recursive: true });
  mockFat(t);
  const places = [];
  for (const where of [copy, ...Array(10).fill(path)]) {
    const tried = await Promise.allSettled(Array.from({ length: 8 }, () => openFolder(where)));
    assert.equal(tried.filter(({ reason }) => reason?.code === "STORAGE").length, 7);
    const storage = tried.find(({ value }) => value !== undefined).value;
    await storage.append(SPACE, Buffer.from("one"));
    places.push(storage.place.toString("hex"));
    await storage.close();
  }
  assert.equal(new Set(places.slice(1)).size, 1);
  assert.notEqual(places[0], places[1]);
  assert.equal((await readdir(path)).filter((name) => name.startsWith("lock")).length, 1);
});

/** Calls `change` with each file or folder that the package opens. */
function onOpen(t, change) {
  const real = fs.open;
  t.mock.method(fs, "open", async (path, ...more) => {
    const file = await real(path, ...more);
    change(file, path);
    return file;
  });
  useMocks(t);
}

async function records(path) {
  const storage = await openFolder(path);
  await storage.close();
  return storage.kept[0][1].map(String);
}

// Regression: release 0.1.0 compacted a journal only in `open`, which failed once the journal had 2 GiB.
test("a journal that is too large for readFile opens and can be replaced", async (t) => {
  const [path, real] = [await folder(t), fs.readFile];
  const storage = await openFolder(path);
  t.mock.method(fs, "readFile", (file, ...more) => (file.endsWith(".journal") ? failure("ERR_FS_FILE_TOO_LARGE") : real(file, ...more)));
  useMocks(t);
  await storage.append(SPACE, Buffer.from("one"));
  await storage.replace(SPACE, [Buffer.from("image")]);
  await storage.close();
  assert.deepEqual(await records(path), ["image"]);
});

test("a compaction on a full disk leaves no file behind, and the journal goes on", async (t) => {
  const path = await folder(t);
  const storage = await openFolder(path);
  await storage.append(SPACE, Buffer.from("one"));
  onOpen(t, (file, name) => name.endsWith(".new") && (file.writeFile = () => failure("ENOSPC")));
  await assert.rejects(storage.replace(SPACE, [Buffer.from("image")]), { code: "ENOSPC" });
  assert.deepEqual((await readdir(path)).filter((name) => name.endsWith(".new")), []);
  await storage.append(SPACE, Buffer.from("two"));
  await storage.close();
  assert.deepEqual(await records(path), ["one", "two"]);
});

// Otherwise a power cut could bring the old journal back, without the changes that were awaited since.
test("an append syncs the folder if a compaction has failed to", async (t) => {
  const path = await folder(t);
  const storage = await openFolder(path);
  await storage.append(SPACE, Buffer.from("one"));
  let syncs = 0;
  onOpen(t, (file, name) => name === path && (file.sync = async () => ((syncs += 1) === 1 ? failure("EIO") : undefined)));
  await assert.rejects(storage.replace(SPACE, [Buffer.from("image")]), { code: "EIO" });
  await storage.append(SPACE, Buffer.from("two"));
  await storage.append(SPACE, Buffer.from("three"));
  assert.equal(syncs, 2);
  await storage.close();
  assert.deepEqual(await records(path), ["image", "two", "three"]);
});

// Otherwise a power cut could remove the new journal, with all changes that were awaited.
test("an append syncs the folder if the first one has met a full disk", async (t) => {
  const path = await folder(t);
  const storage = await openFolder(path);
  let [appends, syncs] = [0, 0];
  onOpen(t, (file, name) => {
    const append = file.appendFile.bind(file);
    file.appendFile = (bytes) => ((appends += 1) === 1 ? failure("ENOSPC") : append(bytes));
    if (name === path) file.sync = async () => (syncs += 1);
  });
  await assert.rejects(storage.append(SPACE, Buffer.from("one")), { code: "ENOSPC" });
  await storage.append(SPACE, Buffer.from("two"));
  assert.equal(syncs, 1);
  await storage.close();
  assert.deepEqual(await records(path), ["two"]);
});

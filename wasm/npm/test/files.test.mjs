import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cp, mkdtemp, open as openFile, readFile, readdir, rename, rm, stat, truncate, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { counter, map, open } from "rejoin";

import { openFolder } from "../dist/storage-node.js";

const schema = { likes: counter(), tasks: map() };

async function folder(t) {
  const path = await mkdtemp(join(tmpdir(), "rejoin-"));
  t.after(() => rm(path, { recursive: true, force: true }));
  return join(path, "data");
}

const journal = async (path) => join(path, (await readdir(path)).find((name) => name.endsWith(".journal")));

test("awaited writes and the space's name survive reopening", async (t) => {
  const path = await folder(t);
  let db = await open({ path });
  assert.equal(db.isDurable, true);
  const board = await db.create(schema, { name: "board" });
  await board.likes.add(2);
  await board.tasks.set("a", { bytes: new Uint8Array([1, 2]) });
  const { id } = db;
  const { root } = board.$;
  assert.equal((await stat(join(path, "device.key"))).mode & 0o777, 0o600);
  await assert.rejects(open({ path }), { code: "STORAGE" });
  await db.close();
  for (let time = 0; time < 2; time += 1) {
    db = await open({ path });
    const back = db.space("board", schema);
    assert.deepEqual([db.id, back.$.root, back.likes.value], [id, root, 2]);
    assert.deepEqual(back.tasks.get("a"), { bytes: new Uint8Array([1, 2]) });
    assert.throws(() => db.space("other", schema), { code: "UNKNOWN_SPACE" });
    assert.equal(db.space("board", schema), back, "asked for again and again, by a component perhaps, it is the same");
    await db.close();
  }
});

// Regression: writes went to a file without a name, and were reported as saved.
test("a write fails after another program has replaced or deleted the journal", async (t) => {
  for (const disturb of [rm, (file) => cp(file, `${file}.copy`).then(() => rename(`${file}.copy`, file))]) {
    const path = await folder(t);
    const db = await open({ path });
    t.after(() => db.close().catch(() => {}));
    const board = await db.create(schema, { name: "board" });
    await board.likes.add(2);
    await disturb(await journal(path));
    await assert.rejects(async () => board.likes.add(1), /deleted or replaced a journal/);
  }
});

test("a long journal is compacted", async (t) => {
  const path = await folder(t);
  let db = await open({ path });
  let board = await db.create(schema, { name: "board" });
  // Write more than the log of recent changes holds, which is 8 MiB.
  for (let n = 0; n < 100; n += 1) await board.tasks.set("same", { text: "x".repeat(150_000), n });
  const { root } = board.$;
  await db.close();
  const file = await journal(path);
  const before = (await stat(file)).size;
  await (await open({ path })).close();
  const after = (await stat(file)).size;
  assert.ok(before > 20_000_000 && after < 10_000_000, `${before} bytes became ${after}`);
  db = await open({ path });
  board = db.space("board", schema);
  assert.deepEqual([board.$.root, board.tasks.get("same").n], [root, 99]);
  await board.likes.add(1);
  await db.close();
  db = await open({ path });
  assert.equal(db.space("board", schema).likes.value, 1);
  await db.close();
});

// Regression: only `open` compacted. A process that ran for long left a journal that was too large to be read.
test("a journal is compacted while it is written", async (t) => {
  const path = await folder(t);
  let db = await open({ path });
  let board = await db.create(schema, { name: "board" });
  const file = await journal(path);
  let [rounds, size, longest] = [0, 0, 0];
  // Stop at the first write after the compaction, so that no later one can hide a loss.
  for (; size === longest && rounds < 300; rounds += 1) {
    board.tasks.set("same", { text: "x".repeat(200_000), n: rounds });
    await Promise.all([board.tasks.set(`${rounds}`, rounds), board.likes.add(1)]);
    ({ size } = await stat(file));
    longest = Math.max(longest, size);
  }
  assert.ok(longest < 70_000_000 && size < 12_000_000, `${longest} bytes became ${size}`);
  const { root } = board.$;
  await db.close();
  db = await open({ path });
  board = db.space("board", schema);
  assert.deepEqual([board.$.root, board.likes.value, board.tasks.size], [root, rounds, rounds + 1]);
  await db.close();
});

test("a torn last entry is ignored, and other damage is reported", async (t) => {
  const path = await folder(t);
  const db = await open({ path });
  const board = await db.create(schema, { name: "board" });
  await board.likes.add(1);
  const file = await journal(path);
  const before = (await stat(file)).size;
  await board.likes.add(1);
  await db.close();
  const whole = await readFile(file);
  assert.ok(whole.length > before + 100);
  const look = async () => {
    const again = await open({ path });
    try {
      return again.space("board", schema).likes.value;
    } finally {
      await again.close();
    }
  };
  for (const end of [before + 1, before + 15, before + 17, whole.length - 1]) {
    await writeFile(file, whole);
    await truncate(file, end);
    assert.equal(await look(), 1, `cut at ${end} of ${whole.length}`);
  }
  await writeFile(file, Buffer.concat([whole, Buffer.alloc(4096)]));
  assert.equal(await look(), 2);
  // A sector of the last entry was never written.
  const lacking = Buffer.from(whole);
  lacking.fill(0, Math.ceil((before + 16) / 512) * 512);
  await writeFile(file, lacking);
  assert.equal(await look(), 1);
  for (let at = 0; at < whole.length; at += at < before ? 37 : 5) {
    const damaged = Buffer.from(whole);
    damaged[at] ^= 4;
    await writeFile(file, damaged);
    await assert.rejects(look(), { code: "DAMAGED" }, `byte ${at}`);
    assert.deepEqual(await readFile(file), damaged, "it is left as it was found");
  }
  await writeFile(file, whole);
  assert.equal(await look(), 2);
});

// Regression: the join began an empty space behind the unreadable record, and the next `open` lost what was written since.
test("an unusable space is joined only after it is deleted", async (t) => {
  const path = await folder(t);
  let db = await open({ path });
  const { $: space } = await db.create(schema, { name: "board" });
  const [id, ticket] = [space.id, await space.ticket()];
  await db.close();
  const storage = await openFolder(path);
  await storage.append(id, new Uint8Array(20));
  await storage.close();
  db = await open({ path });
  await assert.rejects(db.join(ticket, schema), { code: "DAMAGED", message: /db\.delete/ });
  await assert.rejects(db.delete(id), { code: "UNKNOWN_SPACE" });
  await db.delete(db.unusable[0].id, { force: true });
  await (await db.join(ticket, schema)).likes.add(2);
  await db.close();
  db = await open({ path });
  assert.deepEqual([db.unusable, db.space("board", schema).likes.value], [[], 2]);
  await db.close();
});

test("close reports an unawaited change that could not be stored", async (t) => {
  const path = await folder(t);
  const db = await open({ path });
  const board = await db.create(schema, { name: "board" });
  await board.likes.add(1);
  db.home.storage.append = () => Promise.reject(Object.assign(new Error("there is no room"), { code: "ENOSPC" }));
  // Regression: the change was lost, and `close` succeeded.
  board.likes.add(10);
  await assert.rejects(db.close(), { code: "LOST" });
  const again = await open({ path });
  assert.equal(again.space("board", schema).likes.value, 1);
  await again.close();
});

/** Runs code on a folder's database in another process, which is killed right afterwards. */
async function killed(path, act) {
  const script = `
    const { open } = await import("rejoin");
    const db = await open({ path: ${JSON.stringify(path)} });
    ${act}
    process.kill(process.pid, "SIGKILL");`;
  const cwd = fileURLToPath(new URL(".", import.meta.url));
  const [, signal] = await once(spawn(process.execPath, ["--input-type=module", "-e", script], { cwd, stdio: "inherit" }), "close");
  assert.equal(signal, "SIGKILL");
}

/** Returns the size of a closed space's stored member list. */
async function membersOf(path, id) {
  const storage = await openFolder(path);
  await storage.close();
  return new Map(storage.kept.find(([kept]) => kept === id)[2]).get("members").length;
}

test("a killed process keeps its created and joined spaces, and its member changes", async (t) => {
  const [path, other] = [await folder(t), await open({ volatile: true })];
  t.after(() => other.close());
  const ticket = await (await other.create({}, { name: "theirs" })).$.ticket();
  await killed(path, `await db.create({}, { name: "ours", closed: true });`);
  await killed(path, `await db.join(${JSON.stringify(ticket)}, {});`);
  const db = await open({ path });
  assert.deepEqual(db.spaces.map(({ name }) => name), ["ours", "theirs"]);
  const [{ id }] = db.spaces;
  await db.close();
  const before = await membersOf(path, id);
  await killed(path, `await db.space("ours", {}).$.members.invite("write");`);
  assert.ok((await membersOf(path, id)) > before);
});

test("a full disk rejects new spaces, and member changes are stored once there is room", async (t) => {
  const path = await folder(t);
  const db = await open({ path });
  const ours = await db.create(schema, { name: "ours", closed: true });
  const any = await openFile(fileURLToPath(import.meta.url));
  await any.close();
  const files = Object.getPrototypeOf(any);
  const { appendFile } = files;
  const room = () => {
    files.appendFile = appendFile;
  };
  t.after(room);
  files.appendFile = () => Promise.reject(Object.assign(new Error("planted"), { code: "ENOSPC" }));
  await assert.rejects(db.create(schema, { name: "board" }), { code: "QUOTA" });
  await assert.rejects(ours.$.members.invite("write"), { code: "QUOTA" });
  assert.deepEqual(db.spaces, [ours.$]);
  room();
  await (await db.create(schema, { name: "board" })).likes.add(1);
  const { id } = ours.$;
  const file = join(path, `${id}.journal`);
  const before = await readFile(file);
  await ours.likes.add(1);
  await db.close();
  const after = await membersOf(path, id);
  await writeFile(file, before);
  assert.ok(after > (await membersOf(path, id)));
});

test("a copy of a folder is another device with the same data", async (t) => {
  const [path, copy] = [await folder(t), await folder(t)];
  let db = await open({ path });
  const board = await db.create(schema, { name: "board" });
  await board.likes.add(1);
  await db.close();
  await cp(path, copy, { recursive: true });
  db = await open({ path });
  const other = await open({ path: copy });
  t.after(() => Promise.all([db.close(), other.close()]));
  assert.notEqual(db.id, other.id);
  assert.equal(db.space("board", schema).$.root, other.space("board", schema).$.root);
});

test("a process that is killed while it writes loses nothing that was awaited", async (t) => {
  const path = await folder(t);
  const child = fileURLToPath(new URL("../scripts/writer.mjs", import.meta.url));
  let awaited = 0;
  for (let time = 0; time < 20; time += 1) {
    const writer = spawn(process.execPath, [child, path], { stdio: ["ignore", "pipe", "inherit"] });
    let text = "";
    writer.stdout.on("data", (data) => {
      text += data;
    });
    while (text.split("\n").length < 3 + (time % 7)) await new Promise((resolve) => setTimeout(resolve, 1));
    writer.kill("SIGKILL");
    await once(writer, "close");
    awaited = Number(text.split("\n").at(-2));
    const db = await open({ path });
    const [value, tasks] = [db.space("board", schema).likes.value, db.space("board", schema).tasks.value];
    // The write in flight may have been stored.
    assert.ok(value === awaited || value === awaited + 1, `${value} are there, ${awaited} were awaited`);
    assert.deepEqual([...tasks.keys()], Array.from({ length: value }, (_, n) => String(n + 1).padStart(6, "0")));
    await db.close();
    awaited = value;
  }
  assert.ok(awaited >= 20);
});

test("a database closes normally before its writing part has loaded", async (t) => {
  const path = await folder(t);
  const db = await open({ path });
  await (await db.create(schema, { name: "board" })).likes.add(1);
  await db.close();
  // Use a new process, which has not loaded the later parts of the module yet.
  const early = `
    const { counter, open } = await import("rejoin");
    const [path, schema] = [${JSON.stringify(path)}, { likes: counter() }];
    const db = await open({ path });
    const { likes } = db.space("board", schema);
    const seen = [];
    const watching = (async () => { for await (const value of likes) seen.push(value); })();
    await db.close();
    await watching;
    const refused = await (async () => likes.add(10))().then(() => "nothing", ({ code }) => code);
    const again = await open({ path });
    await again.space("board", schema).likes.add(100);
    await again.close();
    console.log(JSON.stringify([seen, refused]));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", early], { cwd: fileURLToPath(new URL(".", import.meta.url)) });
  assert.deepEqual(JSON.parse(stdout), [[1], "STORE"]);
  const after = await open({ path });
  assert.equal(after.space("board", schema).likes.value, 101);
  await after.close();
});

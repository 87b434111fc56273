// Opening, renaming, leaving and deleting spaces, across restarts.
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { counter, list, map, open, presence } from "rejoin";
import { connect, network, settled } from "rejoin/testing";

const schema = { likes: counter(), tasks: map() };
const names = (db) => db.spaces.map((space) => space.name);

/** Returns `start`, which closes the database of a folder and opens it again, and another device. */
async function devices(t) {
  const [path, net] = [await mkdtemp(join(tmpdir(), "rejoin-spaces-")), await network(1)];
  let db;
  t.after(async () => {
    await Promise.all([db.close(), net.close()]);
    await rm(path, { recursive: true });
  });
  const start = async () => {
    await db?.close();
    return (db = await open({ path }));
  };
  return { start, other: net.dbs[0] };
}

// Regression: the second call took the name that the first had not yet used, and failed.
test("spaces that are created at the same time get different names", async (t) => {
  const db = await (await devices(t)).start();
  await Promise.all([1, 2, 3].map(() => db.create(schema)));
  assert.deepEqual(names(db), ["space", "space-2", "space-3"]);
  await assert.rejects(db.create(schema, { name: "space" }), { code: "NAME" });
});

// Regression: it could fail with "the node is closed", or return while the folder was still locked.
test("a second close waits for the first, whenever it begins", async (t) => {
  const db = await (await devices(t)).start();
  (await db.create(schema)).likes.add();
  let isClosed = false;
  const later = [db.close().then(() => (isClosed = true))];
  while (!isClosed) {
    later.push(db.close().then(() => isClosed));
    await new Promise(setImmediate);
  }
  assert.ok((await Promise.all(later)).every(Boolean));
});

// Regression: these calls said that the space was no longer on this device.
test("a space cannot be renamed, left or deleted after its database is closed", async (t) => {
  const db = await (await devices(t)).start();
  const board = await db.create(schema);
  await db.close();
  await assert.rejects(db.rename(board, "other"), { code: "CLOSED" });
  await assert.rejects(db.leave(board), { code: "CLOSED" });
  await assert.rejects(db.delete(board, { force: true }), { code: "CLOSED" });
});

// Regression: these calls threw a TypeError that did not name the argument.
test("a missing space or quorum is explained", async (t) => {
  const db = await (await devices(t)).start();
  const board = await db.create(schema);
  for (const wrong of [undefined, board.likes]) await assert.rejects(db.delete(wrong, { force: true }), { code: "VALUE", message: /name a space/ });
  await assert.rejects(board.likes.add().confirmed(null), { code: "VALUE", message: /majority/ });
  assert.deepEqual([names(db), board.likes.value], [["space"], 1]);
});

// Regression: most of these calls threw a TypeError, and some threw after they had created the space.
test("a wrong schema is explained, and leaves no space behind", async (t) => {
  const { start, other } = await devices(t);
  const [db, ticket] = [await start(), await (await other.create(schema)).$.ticket()];
  const wrong = [
    [undefined, { code: "VALUE", message: "a schema is like { likes: counter() }" }],
    [{ ...schema, votes: counter }, { code: "VALUE", message: /check votes/ }],
    [{ votes: null }, { code: "VALUE", message: /check votes/ }],
    [{ $: counter() }, { code: "NAME" }],
    [{ "": counter() }, { code: "DATA", message: /non-empty names/ }],
    [{ ["x".repeat(1023)]: map() }, { code: "DATA", message: /at most 1024 bytes/ }],
  ];
  for (const [fields, error] of wrong) {
    await assert.rejects(db.create(fields), error);
    await assert.rejects(db.spaceOrCreate("board", fields), error);
    await assert.rejects(db.join(ticket, fields), error);
    assert.throws(() => other.space("space", fields), error);
  }
  assert.deepEqual(names(db), []);
});

// Regression: the handle of `__proto__` became the prototype of the board, and was lost.
test("a field may have the name of any path, and presence needs no path", async (t) => {
  const board = await (await (await devices(t)).start()).create({ ["__proto__"]: counter(), "": presence() });
  await board["__proto__"].add(2);
  assert.deepEqual([Object.keys(board), board["__proto__"].value], [["__proto__", "", "$"], 2]);
});

// Regression: the call succeeded, and the next change ended the process with an uncaught TypeError.
test("a subscriber that is not a function is refused at once", async (t) => {
  const { likes } = await (await (await devices(t)).start()).create(schema);
  for (const observer of [undefined, { next() {} }]) assert.throws(() => likes.subscribe(observer), { code: "VALUE" });
  await likes.add();
});

// Regression: the error said only that the node was closed, although the database was open.
test("the handles of a deleted space name that cause", async (t) => {
  const db = await (await devices(t)).start();
  const board = await db.create(schema);
  await db.delete(board);
  assert.throws(() => board.likes.add(), { code: "STORE", message: /this space was deleted/ });
});

test("a change has the methods of a promise", async (t) => {
  const db = await (await devices(t)).start();
  const board = await db.create({ ...schema, steps: list() });
  const [pushed, ends] = [board.steps.push("first"), []];
  assert.equal(await pushed.catch(assert.fail), pushed.value);
  assert.equal(await pushed.finally(() => ends.push("stored")), pushed.value);
  // A write in a batch cannot be awaited by itself.
  await board.$.batch(() => ends.push(board.likes.add()));
  assert.equal(await ends[1].catch((error) => error.code), "BATCH");
  await assert.rejects(ends[1].finally(() => ends.push("failed")), { code: "BATCH" });
  assert.deepEqual([ends[0], ends[2]], ["stored", "failed"]);
});

// Regression: each letter of the string was taken for an address.
test("one peer may be given without a list", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  await (await open({ volatile: true, peers: "no address" })).close();
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments[0].split(" cannot")[0]), ["rejoin: no address"]);
});

test("a closed space says how to invite", async (t) => {
  const board = await (await (await devices(t)).start()).create(schema, { closed: true });
  await assert.rejects(board.$.ticket(), { code: "MEMBERS", message: /members\.invite/ });
});

test("a space is created once, keeps a new name, and stays deleted", async (t) => {
  const { start } = await devices(t);
  let db = await start();
  const [board, same, closed] = await Promise.all(["board", "board", "team"].map((name) => db.spaceOrCreate(name, schema, { closed: name === "team" })));
  assert.deepEqual([board === same, closed.$.members.role], [true, "admin"]);
  await assert.rejects(db.spaceOrCreate(schema), { code: "NAME" });
  await assert.rejects(db.rename(board, "team"), { code: "NAME" });
  await db.rename(board, "plans");
  await board.likes.add();
  db = await start();
  assert.equal((await db.spaceOrCreate("plans", schema)).likes.value, 1);
  await assert.rejects(db.delete("plans"), { code: "ONLY_HERE" });
  await db.delete("plans", { force: true });
  assert.deepEqual([names(db), names(await start())], [["team"], ["team"]]);
});

test("a space that was left syncs again only after a join, and so does a deleted one", async (t) => {
  const { start, other } = await devices(t);
  const theirs = await other.spaceOrCreate("board", schema);
  const ticket = await theirs.$.ticket();
  let db = await start();
  let ours = await db.join(ticket, schema);
  let cut = connect(db, other);
  await theirs.likes.add(1).confirmed(1);
  await db.leave(ours);
  const writeApart = () => Promise.all([ours, theirs].map((it) => assert.rejects(it.likes.add(10).confirmed(1, { timeout: 150 }), { code: "NOT_CONFIRMED" })));
  await writeApart();
  cut();
  db = await start();
  [ours, cut] = [db.space("board", schema), connect(other, db)];
  await writeApart();
  assert.deepEqual([ours.likes.value, theirs.likes.value, ours.$.status.value.text], [21, 21, "this device has left the space"]);
  await db.join(ticket, schema);
  await ours.likes.add(1).confirmed(1, { timeout: 60_000 });
  await db.delete(ours);
  ours = await db.join(ticket, schema);
  await settled([ours, theirs], 60_000);
  assert.deepEqual([ours.likes.value, ours.$.isLeft], [42, false]);
  cut();
});

for (const how of ["log", "snapshot"]) {
  test(`a first sync from a ${how} is spread over tasks, shows progress, and keeps writes made during it`, async (t) => {
    const { start, other } = await devices(t);
    const theirs = await other.spaceOrCreate("board", schema);
    for (let batch = 0; batch < 8; batch += 1) {
      await theirs.$.batch(() => Array.from({ length: 500 }, (_, n) => theirs.tasks.set(`${batch} ${n}`, `${Math.random()}`.repeat(4))));
    }
    // These writes push the rows out of the log, which holds 8 MiB.
    for (let n = 0; how === "snapshot" && n < 36; n += 1) await theirs.tasks.set("0 0", new Uint8Array(250_000).fill(n));
    const db = await start();
    const ours = await db.join(await theirs.$.ticket(), schema);
    const progress = new Set();
    let [shown, tasks, most] = [0, 0, 0];
    ours.$.status.subscribe(({ received }) => progress.add(received));
    ours.tasks.subscribe(({ size }) => (shown = size));
    const [rows, pages] = ["row", "page"].map((name) => t.mock.method(ours.tasks.source, name).mock);
    const cut = connect(db, other);
    for (; shown < 4000; tasks += 1) {
      ours.likes.add();
      await new Promise(setImmediate);
      most = Math.max(most, rows.callCount() + pages.calls.flatMap((call) => call.result).length);
      for (const mock of [rows, pages]) mock.resetCalls();
    }
    assert.ok(most <= 1536 && progress.size > 4, `${most} rows were read in one task; progress: ${[...progress]}`);
    const root = await settled([ours, theirs], 60_000);
    cut();
    const again = (await start()).space("board", schema);
    assert.deepEqual([again.$.root, again.tasks.size, again.likes.value], [root, 4000, tasks]);
  });
}

test("a field cannot be called $, which holds the space", async (t) => {
  const db = await open({ volatile: true });
  t.after(() => db.close());
  await assert.rejects(db.create({ $: counter() }), { code: "NAME", message: /cannot be called \$/ });
});

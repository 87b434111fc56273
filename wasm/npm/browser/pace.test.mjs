// Background work leaves the page time to draw and to take input. scripts/large.mjs measures it.
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { BOARD, kill, page, profile, set, until } from "./harness.mjs";
import { Hub } from "./hub.mjs";

/** Runs in the page. Each poll wakes the next one. Returns the most polls that ran in one task. */
async function longestRun() {
  const { pace, nextTask } = await import("/dist/task.js");
  let [left, inTask, most] = [40, 0, 0];
  await new Promise((done) => {
    const poll = () => {
      if (inTask === 0) void nextTask().then(() => (inTask = 0));
      most = Math.max(most, (inTask += 1));
      for (const end = performance.now() + 3; performance.now() < end; );
      if ((left -= 1) > 0) pace(poll);
      else done();
    };
    pace(poll);
  });
  return most;
}

/** Runs in the page. Returns what a write causes, in order. */
async function afterWrite() {
  const [events, { transaction }] = [[], IDBDatabase.prototype];
  IDBDatabase.prototype.transaction = function (...all) {
    events.push("transaction");
    return transaction.apply(this, all);
  };
  board.tasks.subscribe(() => events.push("subscriber"));
  await board.tasks.set("t1", "Ship");
  return events;
}

// Regression: a handshake and the first frames shared a task of 60 ms, and subscribers waited for IndexedDB to open a transaction.
test("futures that wake each other are spread over tasks, and subscribers run before a commit starts", async (t) => {
  const { server, launch } = await set(t);
  const it = await page(t, await launch(), server.url);
  const most = await it.evaluate(longestRun);
  assert.ok(most < 20, `${most} polls in one task`);
  await it.evaluate(`(${BOARD})()`);
  assert.deepEqual((await it.evaluate(afterWrite)).slice(0, 2), ["subscriber", "transaction"]);
});

/** Runs in the page. Appends a large record twice; the second time a late piece fails. Returns what it finds afterwards. */
async function largeRecord() {
  const { openDatabase } = await import("/dist/storage-web.js");
  const record = new Uint8Array(9_000_000).map((_, at) => at % 251);
  const [sizes, { add }] = [[], IDBObjectStore.prototype];
  const storage = await openDatabase("pieces", () => {});
  IDBObjectStore.prototype.add = function (value, key) {
    const request = add.call(this, value, key);
    if (sizes.push(value.length) === 11) this.transaction.abort();
    return request;
  };
  await storage.append("space", record);
  const failure = await storage.append("space", record).catch(({ code }) => code);
  await storage.append("space", Uint8Array.of(7));
  await storage.close();
  const [[, records]] = (await openDatabase("pieces", () => {})).kept;
  const isSame = records[0].every((byte, at) => byte === record[at]);
  return { most: Math.max(...sizes), failure, lengths: records.map(({ length }) => length), isSame };
}

// Regression: the record of a snapshot with 50,000 rows was stored in one task of 55 ms.
test("a large record is stored in pieces, all of them or none", async (t) => {
  const { server, launch } = await set(t);
  const it = await page(t, await launch(), server.url);
  assert.deepEqual(await it.evaluate(largeRecord), { most: 2 ** 20, failure: "STORAGE", lengths: [9_000_000, 1], isSame: true });
});

/** Runs in the page. Writes when a long merge begins, and stores nothing after that write. Returns the rows that it shows then. */
async function writeDuringMerge(ticket) {
  const [{ add }, begun] = [IDBObjectStore.prototype, Promise.withResolvers()];
  IDBObjectStore.prototype.add = function (value, key) {
    if (value instanceof Uint8Array && new TextDecoder().decode(value.subarray(0, 1000)).includes("side")) begun.resolve();
    return add.call(this, value, key);
  };
  const db = await rejoin.open({ name: "test-0" });
  const board = await db.join(ticket, { likes: rejoin.counter(), tasks: rejoin.map() });
  await begun.promise;
  await board.likes.add(1);
  IDBDatabase.prototype.transaction = () => {
    throw new DOMException("the power is off");
  };
  return board.tasks.size;
}

// Regression: an awaited write waited for the whole merge of a first sync.
test("a write during a long merge is stored before it, and survives a crash", async (t) => {
  const [hub, file, { server, launch }] = [await Hub.empty(t), join(await profile(t), "rows.json"), await set(t)];
  // These rows do not fit into the node's log, so it sends a snapshot.
  await writeFile(file, JSON.stringify(Object.fromEntries(Array.from({ length: 3000 }, (_, n) => [`task-${n}`, ".".repeat(3000)]))));
  await hub.run("new", "board");
  await hub.run("import", "board/tasks", file, "--kind", "map");
  await hub.serve();
  const [{ ticket }, browser] = [await hub.run("ticket", "board"), await launch()];
  assert.equal(await (await page(t, browser, server.url)).evaluate(writeDuringMerge, ticket), 0);
  await kill(browser);
  const again = await page(t, await launch(), server.url);
  assert.equal(await again.evaluate(`(${BOARD})()`), 1);
  await until(again, "board.tasks.size === 3000 && board.likes.value === 1");
});

// Background work leaves the page time to draw and to take input. scripts/large.mjs measures it.
import assert from "node:assert/strict";
import { test } from "node:test";

import { BOARD, page, set } from "./harness.mjs";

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

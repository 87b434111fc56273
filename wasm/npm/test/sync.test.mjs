import assert from "node:assert/strict";
import { test as unlimited } from "node:test";

import { RejoinError, counter, list, log, map, open, register, set } from "rejoin";
import { network } from "rejoin/testing";

import { Source } from "../dist/readable.js";

// A lost notification would wait for the whole `--test-timeout`.
const test = (name, run) => unlimited(name, { timeout: 120_000 }, run);

const schema = {
  title: register("Untitled"),
  likes: counter(),
  tags: set(),
  tasks: map(),
  steps: list(),
  history: log(),
};

/** Opens boards of one space on `count` databases. */
async function boards(count, t) {
  const net = await network(count);
  t.after(() => net.close());
  const first = await net.dbs[0].create(schema, { name: "board" });
  const ticket = await first.$.ticket();
  const others = await Promise.all(net.dbs.slice(1).map((db) => db.join(ticket, schema)));
  return { net, boards: [first, ...others] };
}

test("offline writes converge after the network heals", async (t) => {
  const { net, boards: all } = await boards(3, t);
  const [a, b, c] = all;
  await a.likes.add();
  await net.settle(all);
  assert.deepEqual(all.map((board) => board.likes.value), [1, 1, 1]);
  net.isolate(0);
  net.cut(1, 2);
  a.likes.add(2);
  b.likes.add(3);
  b.likes.add(-1);
  a.tags.add("red");
  b.tags.add("blue");
  c.tags.delete("red");
  a.tasks.set("one", { title: "Ship", done: false });
  c.tasks.set("two", { title: "Rest", done: true, note: undefined });
  c.title.set("Board");
  a.steps.push("first");
  await b.steps.push("also first");
  c.history.append({ who: "c" });
  assert.deepEqual(all.map((board) => board.likes.value), [3, 3, 1], "everybody sees their own");
  assert.notEqual(a.$.root, b.$.root);
  net.healAll();
  const root = await net.settle(all);
  assert.match(root, /^[0-9a-f]{64}$/);
  for (const board of all) {
    assert.equal(board.likes.value, 5);
    assert.deepEqual(board.tags.value, ["blue", "red"]);
    assert.deepEqual([...board.tasks.value], [
      ["one", { title: "Ship", done: false }],
      ["two", { title: "Rest", done: true }],
    ]);
    assert.equal(board.title.value, "Board");
    assert.deepEqual(new Set(board.steps.value.map((item) => item.value)), new Set(["first", "also first"]));
    assert.deepEqual(board.steps.value, a.steps.value);
    assert.deepEqual(board.history.value.map((line) => line.value), [{ who: "c" }]);
  }
});

test("a value keeps its reference until it changes, and notifies once per microtask", async (t) => {
  const { boards: all } = await boards(1, t);
  const [a] = all;
  const before = a.tasks.value;
  assert.equal(a.tasks.value, before);
  const told = [];
  const stop = a.likes.subscribe((value) => told.push(value));
  a.likes.add(1);
  a.likes.add(1);
  assert.deepEqual(told, []);
  const last = a.likes.add(1);
  assert.equal(a.likes.value, 3, "an early read does not suppress the notification");
  await last;
  assert.deepEqual(told, [3]);
  assert.equal(a.tasks.value, before, "another object was written");
  stop();
  await a.likes.add(1);
  assert.deepEqual(told, [3]);
  const seen = [];
  const reader = (async () => {
    for await (const value of a.likes) {
      seen.push(value);
      if (value === 6) break;
    }
  })();
  await a.likes.add(1);
  await a.likes.add(1);
  await reader;
  assert.deepEqual([seen[0], seen.at(-1)], [4, 6]);
});

test("ending an iteration returns at once", async (t) => {
  const { boards: all } = await boards(1, t);
  const [{ likes }] = all;
  const values = likes[Symbol.asyncIterator]();
  assert.equal((await values.next()).value, 0);
  const next = values.next();
  // Regression: `return` waited for the next write.
  assert.deepEqual(await values.return(), { value: undefined, done: true });
  assert.deepEqual(await next, { value: undefined, done: true });
});

test("reading a value before the notification does not suppress it", async (t) => {
  const { boards: all } = await boards(1, t);
  const told = [];
  all[0].likes.subscribe((value) => told.push(value));
  all[0].likes.add(1);
  assert.equal(all[0].likes.value, 1);
  await null;
  await null;
  assert.deepEqual(told, [1]);
});

test("equal fields in new schemas share one handle", async (t) => {
  const { net, boards: all } = await boards(1, t);
  const again = (more) => net.dbs[0].space("board", { likes: counter(), tags: set(), title: register("Untitled"), ...more });
  // Regression: each call created new handles, which were kept and notified for ever.
  for (const name of ["likes", "tags", "title"]) assert.equal(again()[name], all[0][name]);
  assert.notEqual(again({ title: register("Other") }).title, all[0].title);
});

test("numbers and indexes that are too large do not wrap around", async (t) => {
  const { boards: all } = await boards(1, t);
  const [{ likes, steps }] = all;
  // Regression: the first number was subtracted, and the second became zero.
  for (const n of [2 ** 63, 2 ** 64, -(2 ** 64)]) assert.throws(() => likes.add(n), { code: "VALUE" });
  assert.equal(likes.value, 0);
  const [first] = [steps.push("a").value, steps.push("b"), steps.push("c")];
  // Regression: Infinity moved the item to the front.
  await steps.move(first, Infinity);
  assert.deepEqual(steps.value.map(({ value }) => value), ["b", "c", "a"]);
  await steps.move(first, 1);
  assert.deepEqual(steps.value.map(({ value }) => value), ["b", "a", "c"]);
});

test("a change during closing causes no uncaught error", async () => {
  let isClosed = false;
  class Closing extends Source {
    read() {
      if (isClosed) throw Object.assign(new Error("the node is closed"), { code: "STORE" });
      return 1;
    }
  }
  const source = new Closing();
  const told = [];
  source.subscribe((value) => told.push(value));
  isClosed = true;
  source.changed();
  await null;
  await null;
  assert.deepEqual(told, []);
});

test("a batch is all or nothing, and reads what it wrote", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await a.tasks.set("n", { count: 1 });
  let part;
  await a.$.batch(() => {
    part = a.tags.add("within");
    for (let n = 0; n < 100; n += 1) a.tasks.update("n", (task) => ({ count: task.count + 1 }));
    a.likes.add(7);
    assert.equal(a.likes.value, 7);
    for (const within of [() => a.$.batch(() => {}), () => a.$.root, () => a.$.status.value, () => a.$.undo(), () => a.$.incidents.value]) {
      assert.throws(within, { code: "BATCH" });
    }
  });
  await assert.rejects(part.then(), { code: "BATCH" }, "kept as a whole, and not before");
  assert.deepEqual([a.tasks.get("n"), a.likes.value], [{ count: 101 }, 7]);
  const oops = new Error("mine");
  assert.throws(
    () =>
      a.$.batch(() => {
        a.likes.add(100);
        assert.equal(a.likes.value, 107);
        throw oops;
      }),
    (error) => error === oops,
  );
  assert.equal(a.likes.value, 7, "nothing of it stays");
  assert.throws(() => a.$.batch(async () => a.likes.add(1)), { code: "BATCH" });
  assert.equal(a.likes.value, 7);
  await net.settle(all);
  assert.deepEqual([b.tasks.get("n"), b.likes.value], [{ count: 101 }, 7]);
});

test("values come back as they were, or are refused", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  const value = {
    text: "👩‍🚀 é",
    bytes: new Uint8Array([0, 255]),
    when: new Date(1_700_000_000_123),
    large: 2n ** 60n,
    // Regression: its absolute value overflows an i64, and it came back as a number.
    least: -(2n ** 63n),
    small: -0.5,
    list: [null, true, [1, 2.5, { deep: "er" }]],
    ["__proto__"]: { polluted: true },
  };
  Object.defineProperty(value, "__proto__", { value: { polluted: true }, enumerable: true });
  await a.tasks.set("v", value);
  await net.settle(all);
  const back = b.tasks.get("v");
  assert.deepEqual(Object.entries(back).sort(), Object.entries(value).sort());
  assert.equal(back.polluted, undefined);
  assert.equal(Object.getPrototypeOf(back), Object.prototype);
  const circle = {};
  circle.circle = circle;
  class Task {}
  for (const bad of [NaN, Infinity, undefined, () => {}, new Map(), new Task(), circle, "\ud800", 2n ** 64n, Symbol("s"), new Date(NaN)]) {
    assert.throws(() => a.tasks.set("bad", bad), (error) => error instanceof RejoinError && error.code === "VALUE");
  }
  assert.throws(() => a.tasks.set("bad", "x".repeat(2 ** 21)), { code: "DATA" });
  assert.equal(a.tasks.get("bad"), undefined);
  assert.equal(await a.tasks.set("fine", { gone: undefined }), undefined);
  assert.deepEqual(a.tasks.get("fine"), {});
});

test("devices with storage confirm changes, and the status shows the progress", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await net.settle(all);
  net.cut(0, 1);
  const change = a.likes.add(1);
  await assert.rejects(change.confirmed(1, { timeout: 50 }), { code: "NOT_CONFIRMED" });
  await new Promise((resolve) => setTimeout(resolve, 20));
  assert.deepEqual([a.$.status.value.state, a.$.status.value.text], ["alone", "1 change only on this device"]);
  net.heal(0, 1);
  await net.settle(all);
  for await (const status of a.$.status) if (status.state === "in-sync") break;
  assert.equal(a.$.status.value.text, "in sync with 1 other");
  assert.equal(b.likes.value, 1);
});

// Regression: a change had only one waiter. An app could not show "saved" and then "confirmed", or try a confirmation again.
test("a change can be awaited and confirmed, in any order and repeatedly", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await net.settle(all);
  net.cut(0, 1);
  // The last two write nothing, and stand for the changes before them.
  const changes = [a.likes.add(), a.tasks.set("t", {}), a.tasks.set("t", {}), a.tasks.delete("absent")];
  await changes[0];
  for (const change of changes) await assert.rejects(change.confirmed(1, { timeout: 20 }), { code: "NOT_CONFIRMED" });
  await Promise.all(changes);
  net.heal(0, 1);
  await Promise.all(changes.map((change) => change.confirmed(1)));
  assert.deepEqual([b.likes.value, b.tasks.get("t")], [1, {}]);
  // Later changes do not delay an earlier one.
  net.cut(0, 1);
  const late = a.likes.add();
  await changes[0].confirmed(1, { timeout: 0 });
  await net.dbs[0].close();
  await assert.rejects(late.confirmed(1), { code: "NOT_CONFIRMED", message: /closed; the change is kept/ });
});

test("a space requires a feature, and devices that know it go on syncing", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  assert.throws(() => a.$.require("txet"), /no feature `txet`/);
  await a.$.require("text");
  await a.likes.add(1);
  await net.settle(all);
  assert.deepEqual([b.$.required, b.likes.value, b.$.status.value.outdated], [["text"], 1, undefined]);
  await b.$.stopRequiring("text");
  await net.settle(all);
  assert.deepEqual(a.$.required, []);
});

test("a device reports a feature of a later version", async (t) => {
  const net = await network(2);
  t.after(() => net.close());
  const later = { "rejoin/features": map() };
  const a = await net.dbs[0].create(later, { name: "board" });
  const b = await net.dbs[1].join(await a.$.ticket(), later);
  await a["rejoin/features"].set("marks", false);
  await net.settle([a, b]);
  const [{ text, ...outdated }] = b.$.status.value.outdated;
  assert.deepEqual(outdated, { peer: null, feature: "marks", required: false });
  assert.deepEqual(b.$.incidents.value, [{ code: "OUTDATED", text }]);
});

test("a majority counts voters, and readFrom syncs before a read", async (t) => {
  const { net, boards: all } = await boards(3, t);
  const [a, , c] = all;
  await net.settle(all);
  await assert.rejects(a.likes.add(1).confirmed("majority"), { code: "NO_VOTERS", message: /setVoters/ });
  const ids = net.dbs.map((db) => db.id);
  assert.throws(() => a.$.setVoters(["ada"]), { code: "VALUE" });
  await a.$.setVoters(ids);
  await net.settle(all);
  assert.deepEqual([...c.$.voters], [...ids].sort());
  net.isolate(2);
  await a.likes.add(1).confirmed("majority");
  await assert.rejects(a.likes.add(1).confirmed({ peer: ids[2] }, { timeout: 50 }), { code: "NOT_CONFIRMED" });
  await assert.rejects(c.$.readFrom(1, { timeout: 50 }), { code: "NOT_READ" });
  assert.equal(c.likes.value, 1);
  net.heal(1, 2);
  await c.$.readFrom(1);
  assert.equal(c.likes.value, 3);
});

// Regression: the timer of a timeout above 2^31 ms wrapped around and fired at once, and Infinity was an error.
test("a very long timeout waits", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await net.settle(all);
  net.cut(0, 1);
  await b.likes.add();
  const waits = [30 * 86_400_000, 2 ** 32, Infinity].flatMap((timeout) => [
    a.likes.add().confirmed(1, { timeout }),
    a.$.readFrom(1, { timeout }),
    a.$.readAfter(b.$.token, { timeout }),
  ]);
  await assert.rejects(Promise.race([...waits, a.$.readFrom(1, { timeout: 50 })]), { message: /after 0 s/ });
  net.heal(0, 1);
  await Promise.all(waits);
});

// Regression: these counted as 0, so readFrom succeeded without a peer, and keepUndo dropped the history.
test("readFrom and keepUndo refuse what is no amount", async (t) => {
  const [a] = (await boards(1, t)).boards;
  assert.throws(() => a.$.undo(), { code: "UNDO_OFF", message: /keepUndo/ });
  await a.$.keepUndo(5);
  await a.likes.add();
  for (const wrong of [undefined, NaN, -1, "majority"]) {
    await assert.rejects(a.$.readFrom(wrong, { timeout: 1 }), { code: "VALUE" });
    await assert.rejects(a.$.keepUndo(wrong), { code: "VALUE" });
  }
  for (const others of [0.5, 2 ** 32, Infinity]) await assert.rejects(a.$.readFrom(others, { timeout: 1 }), { code: "NOT_READ" });
  assert.equal(a.$.undo(), true);
});

test("tokens record seen changes and compare by causal order", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await a.likes.add(1);
  await net.settle(all);
  const both = a.$.token;
  assert.equal(b.$.hasSeen(both), true);
  net.cut(0, 1);
  await a.likes.add(1);
  await b.likes.add(1);
  const [ours, theirs] = all.map((board) => board.$.token);
  assert.equal(b.$.hasSeen(ours), false);
  await assert.rejects(b.$.readAfter(ours, { timeout: 20 }), { code: "NOT_SEEN" });
  net.heal(0, 1);
  await b.$.readAfter(ours);
  assert.equal(b.likes.value, 3);
  await net.settle(all);
  const relations = [[both, ours], [ours, both], [ours, ours], [ours, theirs]].map(([one, other]) => a.$.compare(one, other));
  assert.deepEqual(relations, ["before", "after", "equal", "concurrent"]);
  assert.throws(() => a.$.hasSeen("nonsense"), { code: "VALUE" });
});

test("presence is published, updated and cleared, and expires", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await net.settle(all);
  const seen = async (want) => {
    for await (const here of b.$.presence) if (here.map((other) => other.value.name).join() === want) return here;
  };
  a.$.presence.set({ name: "Ada", caret: 3 });
  const [other] = await seen("Ada");
  assert.deepEqual(other.value, { name: "Ada", caret: 3 });
  assert.match(other.device, /^\w+$/);
  assert.equal(b.$.presence.value, b.$.presence.value, "the same until it changes");
  a.$.presence.set({ name: "Ada L." });
  await seen("Ada L.");
  a.$.presence.clear();
  await seen("");
  a.$.presence.set({ name: "short" }, { ttl: 300 });
  await seen("short");
  net.cut(0, 1);
  await seen("");
  assert.throws(() => a.$.presence.set({ name: "x".repeat(2000) }), { code: "PRESENCE_TOO_LONG" });
});

test("undo and redo revert and restore a write", async (t) => {
  const { boards: all } = await boards(1, t);
  const [a] = all;
  assert.throws(() => a.$.undo(), { code: "UNDO_OFF" });
  await a.$.keepUndo(10);
  await a.title.set("One");
  await a.title.set("Two");
  assert.equal(a.$.undo(), true);
  assert.equal(a.title.value, "One");
  assert.equal(a.$.redo(), true);
  assert.equal(a.title.value, "Two");
  assert.equal(a.$.redo(), false);
});

test("errors say what to do", async (t) => {
  await assert.rejects(open({}), { code: "STORAGE" });
  const db = await open({ volatile: true });
  t.after(() => db.close());
  await assert.rejects(db.join("rejoin:nonsense", schema), { code: "TICKET" });
  await assert.rejects(db.create(schema, { name: "no spaces" }), { code: "NAME" });
  const one = await db.create({ likes: counter() });
  await one.likes.add();
  const other = await db.join(await one.$.ticket(), { likes: set() });
  assert.throws(() => other.likes.add("x"), { code: "WRONG_KIND" });
  assert.equal(one.likes.value, 1);
  await db.close();
  assert.equal(one.likes.value, 1, "what was read stays");
  assert.throws(() => one.likes.add(), { code: "STORE" });
});

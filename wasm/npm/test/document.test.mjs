import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { counter, open } from "rejoin";
import { doc, loadDocuments, text } from "rejoin/doc";
import { network } from "rejoin/testing";

import { places, random, someEdit } from "../scripts/random.mjs";

const schema = { note: doc(), body: text(), likes: counter() };
const FAMILY = "👩‍👩‍👧‍👦";

/** Opens boards of one space on `count` databases. */
async function boards(count, t) {
  const net = await network(count);
  t.after(() => net.close());
  const first = await net.dbs[0].create(schema, { name: "board" });
  const ticket = await first.$.ticket();
  const others = await Promise.all(net.dbs.slice(1).map((db) => db.join(ticket, schema)));
  return { net, boards: [first, ...others] };
}

test("offline edits of one text merge after the network heals", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  net.cut(0, 1);
  a.body.splice(0, 0, `from a ${FAMILY}. `);
  await b.body.splice(0, 0, "from b 🎈. ");
  net.heal(0, 1);
  await net.settle(all);
  assert.equal(a.body.value, b.body.value);
  assert.equal(a.body.length, `from a ${FAMILY}. from b 🎈. `.length);
  assert.ok(a.body.value.includes(`from a ${FAMILY}. `) && a.body.value.includes("from b 🎈. "), a.body.value);
});

// Regression: these counted as 0, and inserted at the front.
test("an index that names no position in a list is an error", async (t) => {
  const [{ note }] = (await boards(1, t)).boards;
  await note.set("steps", [1, 2, 3]);
  for (const index of [undefined, NaN, Infinity, 2 ** 32, -1]) assert.throws(() => note.insert("steps", index, 9), { code: "DATA" });
  await note.insert("steps", 3 / 2, 9);
  assert.deepEqual(note.get("steps"), [1, 9, 2, 3]);
});

test("positions count UTF-16 units, and cannot split a surrogate pair", async (t) => {
  const { boards: all } = await boards(1, t);
  const [{ body }] = all;
  await body.splice(0, 0, `ab${FAMILY}cd`);
  assert.equal(body.value.length, 15);
  await body.splice(body.value.indexOf("cd"), 1, "😀");
  assert.equal(body.value, `ab${FAMILY}😀d`);
  for (const [at, remove, insert] of [[3, 0, "x"], [2, 1, ""], [14, 1, ""], [99, 0, "x"], [0, 99, ""], [-1, 0, "x"], [0.5, 0, "x"]]) {
    assert.throws(() => body.splice(at, remove, insert), { code: "DATA" }, `${at} ${remove}`);
  }
  assert.throws(() => body.splice(0, 0, "\ud800"), { code: "VALUE" });
  assert.throws(() => body.cursor(3), { code: "DATA" });
  assert.throws(() => body.mark(0, 3, "bold", true), { code: "DATA" });
  assert.equal(body.value, `ab${FAMILY}😀d`, "nothing of it was done");
  // The family emoji is several characters, so it may be split. A single character may not.
  await body.splice(2, 2, "");
  assert.equal(body.value, `ab${FAMILY.slice(2)}😀d`);
});

test("random edits across partitions converge, and cursors resolve alike on all devices", async (t) => {
  const { net, boards: all } = await boards(3, t);
  const roll = random(7);
  await all[0].body.splice(0, 0, `some text to begin with ${FAMILY}`);
  await net.settle(all);
  for (let round = 0; round < 12; round += 1) {
    if (roll(2) === 0) net.isolate(roll(3));
    for (let n = 0; n < 20; n += 1) {
      const { body } = all[roll(3)];
      body.splice(...someEdit(roll, body.value));
      if (roll(4) === 0) body.undo();
    }
    net.healAll();
    await net.settle(all);
    const values = new Set(all.map((board) => board.body.value));
    assert.equal(values.size, 1, `round ${round}`);
    const [value] = values;
    assert.ok(value.isWellFormed());
    const cursors = places(value).map((at) => [at, all[0].body.cursor(at)]);
    for (const [at, cursor] of cursors) assert.equal(all[1].body.position(cursor), at);
  }
});

test("concurrent edits of nested data merge", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  assert.deepEqual(a.note.value, {});
  const when = new Date(1_700_000_000_000);
  await a.note.set("title", "Plan");
  a.note.set(["odd/name", "x~y"], { when, bytes: new Uint8Array([1, 255]), large: 2n ** 60n, list: [1, null, [true]] });
  a.note.push("tasks", { title: "one", done: false });
  a.note.insert("tasks", 0, { title: "zero", done: false });
  await a.note.text("story").splice(0, 0, "Once 🎈");
  await net.settle(all);
  const whole = {
    title: "Plan",
    "odd/name": { "x~y": { when, bytes: new Uint8Array([1, 255]), large: 2n ** 60n, list: [1, null, [true]] } },
    tasks: [{ title: "zero", done: false }, { title: "one", done: false }],
    story: "Once 🎈",
  };
  assert.deepEqual(b.note.value, whole);
  assert.equal(b.note.value, b.note.value, "the same until it changes");
  assert.equal(b.note.get("tasks/1/title"), "one");
  assert.equal(b.note.get(["odd/name", "none"]), undefined);
  net.cut(0, 1);
  a.note.set("tasks/0/done", true);
  a.note.delete("title");
  b.note.set(["tasks", 1, "title"], "first");
  await b.note.text("story").splice(4, 0, " upon");
  net.heal(0, 1);
  await net.settle(all);
  assert.deepEqual(a.note.value, b.note.value);
  assert.deepEqual(a.note.value.tasks, [{ title: "zero", done: true }, { title: "first", done: false }]);
  assert.deepEqual([a.note.value.title, a.note.value.story], [undefined, "Once upon 🎈"]);
  assert.throws(() => a.note.set("tasks/x", 1), { code: "DATA" });
  assert.throws(() => a.note.set("n", NaN), { code: "VALUE" });
});

test("subscribers and iterators get each change once, also of a text in a document", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  const told = { body: [], note: [], story: [] };
  b.body.subscribe((value) => told.body.push(value));
  b.note.subscribe((value) => told.note.push(value));
  b.note.text("story").subscribe((value) => told.story.push(value));
  const first = (async () => {
    for await (const value of b.body) if (value !== "") return value;
  })();
  a.body.splice(0, 0, "He");
  await a.body.splice(2, 0, "llo");
  a.note.text("story").splice(0, 0, "Once");
  await net.settle(all);
  assert.equal((await first).slice(0, 2), "He");
  assert.equal(told.body.at(-1), "Hello");
  assert.deepEqual([told.note.at(-1), told.story.at(-1)], [{ story: "Once" }, "Once"]);
  const before = told.body.length;
  await b.body.splice(0, 0, "");
  await a.likes.add(1);
  await net.settle(all);
  assert.equal(told.body.length, before, "nothing has changed");
});

test("a text is never older than what the next write sees, even before the notification", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await b.body.splice(0, 0, "x");
  await net.settle(all);
  for (let round = 2; round < 30; round += 1) {
    void b.body.splice(0, 0, "x");
    // Check after every microtask and every task.
    while (a.body.value.length < round) {
      for (let n = 0; n < 100; n += 1) {
        // A cursor at the end is where the document ends.
        assert.equal(a.body.value.length, a.body.position("e"));
        await null;
      }
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
});

test("a document's writes in a batch are atomic with the other writes", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await a.body.splice(0, 0, "start");
  const oops = new Error("mine");
  const fails = () =>
    a.$.batch(() => {
      a.likes.add(1);
      a.body.splice(5, 0, " lost");
      a.note.set("k", 1);
      assert.deepEqual([a.body.value, a.note.value], ["start lost", { k: 1 }], "it reads what it wrote");
      throw oops;
    });
  assert.throws(fails, (error) => error === oops);
  assert.deepEqual([a.body.value, a.note.value, a.likes.value], ["start", {}, 0]);
  let part;
  await a.$.batch(() => {
    a.likes.add(2);
    part = a.body.splice(5, 0, " and end");
    a.note.set("k", 2);
    a.body.splice(0, 1, "S");
  });
  await assert.rejects(part.then(), { code: "BATCH" });
  await net.settle(all);
  assert.deepEqual([b.body.value, b.note.value, b.likes.value], ["Start and end", { k: 2 }, 2]);
  assert.equal(a.body.undo(), true);
  assert.equal(a.body.value, "start", "what was written in one moment is taken back at once");
});

test("undo and redo affect only local edits", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await a.body.splice(0, 0, "one two three");
  await net.settle(all);
  await b.body.splice(4, 4, "2 🎈 ");
  await net.settle(all);
  a.body.splice(0, 0, "zero ");
  await net.settle(all);
  assert.equal(b.body.undo(), true);
  await net.settle(all);
  assert.equal(a.body.value, "zero one two three");
  assert.equal(b.body.redo(), true);
  await net.settle(all);
  assert.equal(a.body.value, "zero one 2 🎈 three");
  assert.deepEqual([a.body.undo(), a.body.undo(), a.body.undo()], [true, true, false]);
  assert.equal(a.body.value, "2 🎈 ", "what came from b stays");
  assert.deepEqual([a.body.redo(), a.body.redo(), a.body.redo(), a.body.value], [true, true, false, "zero one 2 🎈 three"]);
  a.body.set("zero one, two three");
  assert.deepEqual([a.body.redo(), a.body.undo(), a.body.value], [false, true, "zero one 2 🎈 three"]);
});

// Regression: the undo was applied to the other text. It failed, or changed letters there.
test("undo does nothing if another text has replaced the edited one", async (t) => {
  const { net, boards: [a, b] } = await boards(2, t);
  const title = a.note.text("title");
  await title.set("one");
  await net.settle([a, b]);
  b.note.delete("title");
  await b.note.text("title").set("another");
  await net.settle([a, b]);
  assert.deepEqual([title.undo(), title.value], [false, "another"]);
});

// Regression: the stacks named a version that the rollback had removed, so the next undo cleared them.
test("a batch that is rolled back leaves undo and redo as they were", async (t) => {
  const { boards: [{ body, $ }] } = await boards(1, t);
  const failing = (step) => () => {
    step();
    body.splice(0, 0, "lost ");
    throw new Error("stop");
  };
  await $.batch(() => void body.set("one"));
  for (const step of [() => body.splice(3, 0, "!"), () => body.undo(), () => body.redo()]) {
    assert.throws(() => $.batch(failing(step)), /stop/);
    assert.deepEqual([body.value, body.undo(), body.value], ["one", true, ""]);
    assert.throws(() => $.batch(failing(() => body.redo())), /stop/);
    assert.deepEqual([body.redo(), body.redo(), body.value], [true, false, "one"]);
  }
});

test("undo skips an edit that another device has deleted", async (t) => {
  const { net, boards: [a, b] } = await boards(2, t);
  await a.body.set("one");
  await net.settle([a, b]);
  await b.body.splice(0, 0, ">");
  await net.settle([a, b]);
  await a.body.splice(4, 0, "two");
  await net.settle([a, b]);
  await b.body.splice(4, 3);
  await net.settle([a, b]);
  assert.deepEqual([a.body.undo(), a.body.value], [true, ">"]);
});

test("repeated undo and redo restore the text, despite remote edits", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  const roll = random(11);
  const texts = [a.body.value];
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  for (let n = 0; n < 40; n += 1) {
    if (n % 2 === 0) t.mock.timers.tick(1000);
    a.body.splice(...someEdit(roll, a.body.value));
    if (a.body.value !== texts.at(-1)) texts.push(a.body.value);
  }
  const there = a.body.value;
  let times = 0;
  for (; a.body.undo(); times += 1) assert.ok(texts.includes(a.body.value), a.body.value);
  assert.ok(times >= 10 && times <= 20, "two are taken back at a time, for they were typed together");
  assert.equal(a.body.value, "");
  await net.settle(all);
  await b.body.splice(0, 0, "[b]");
  await net.settle(all);
  for (let n = 0; n < times; n += 1) assert.equal(a.body.redo(), true);
  assert.equal(a.body.redo(), false);
  assert.equal(a.body.value.replace("[b]", ""), there);
  while (a.body.undo());
  assert.equal(a.body.value, "[b]");
});

test("cursors, marks, versions and history mean the same on every device", async (t) => {
  const { net, boards: all } = await boards(2, t);
  const [a, b] = all;
  await a.note.text("t").splice(0, 0, "bold 🎈 words");
  const [ours, theirs] = all.map((board) => board.note.text("t"));
  await ours.mark(0, 4, "bold", true);
  const version = a.note.version;
  const cursor = ours.cursor(8);
  await ours.splice(0, 0, "very ");
  await net.settle(all);
  assert.deepEqual(theirs.marks(), [{ from: 5, to: 9, name: "bold", value: true }]);
  assert.equal(theirs.position(cursor), 13);
  // Cursors come from other devices, and may be malformed.
  for (const strange of ["", "-", "é", "@", "1@zz", "99@00", "nonsense"]) assert.throws(() => theirs.position(strange), { name: "RejoinError" }, strange);
  assert.equal(theirs.position(cursor), 13);
  assert.deepEqual(b.note.at(version), { t: "bold 🎈 words" });
  assert.deepEqual(theirs.since(version, "bold 🎈 words"), [[0, 0, "very "]]);
  const edits = b.note.history();
  assert.deepEqual(edits.map((edit) => typeof edit.author), ["object", "string", "string", "string"]);
  assert.ok(edits.every((edit) => edit.operations > 0));
  assert.ok(Math.abs(edits.at(-1).time - Date.now()) < 3_600_000);
  assert.throws(() => a.note.at("nonsense"), { code: "DATA" });
  assert.throws(() => a.note.at("00".repeat(32)), { code: "DATA" });
  assert.throws(() => ours.position("nonsense"), { code: "DATA" });
  await ours.mark(5, 9, "bold", null);
  assert.deepEqual(ours.marks(), []);
  await a.note.clear();
  await net.settle(all);
  assert.deepEqual([b.note.value, b.note.strays, theirs.value], [{}, 0, ""]);
});

test("a long document syncs through a database that does not open it", async (t) => {
  const net = await network(3);
  t.after(() => net.close());
  const a = await net.dbs[0].create(schema, { name: "board" });
  const ticket = await a.$.ticket();
  const relay = await net.dbs[1].join(ticket, { likes: counter() });
  net.cut(0, 2);
  for (let n = 0; n < 300; n += 1) a.body.splice(a.body.length, 0, `${n} 🎈 `);
  await net.settle([a, relay]);
  net.isolate(0);
  const late = await net.dbs[2].join(ticket, schema);
  await net.settle([relay, late]);
  assert.equal(late.body.value, a.body.value);
  assert.equal(await a.note.compact(), false, "there is nothing");
});

test("a document survives closing and reopening", async (t) => {
  const path = await mkdtemp(join(tmpdir(), "rejoin-document-"));
  t.after(() => rm(path, { recursive: true }));
  const db = await open({ path });
  const board = await db.create(schema, { name: "board" });
  await board.body.splice(0, 0, "kept 🎈");
  await board.note.set("k", [1]);
  await db.close();
  assert.equal(board.body.value, "kept 🎈", "what was read stays");
  assert.throws(() => board.body.splice(0, 0, "x"), { code: "STORE" });
  const again = await open({ path });
  t.after(() => again.close());
  await loadDocuments();
  const back = again.space("board", schema);
  assert.deepEqual([back.body.value, back.note.value], ["kept 🎈", { k: [1] }]);
  await back.body.splice(0, 0, "still ");
  assert.equal(back.body.value, "still kept 🎈");
  const wrong = again.space("board", { body: counter() });
  assert.throws(() => wrong.body.add(1), { code: "WRONG_KIND" });
});

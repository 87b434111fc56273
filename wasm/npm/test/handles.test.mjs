// The smaller methods of each handle, on the device that did not write.
import assert from "node:assert/strict";
import { test } from "node:test";

import { counter, list, log, map, register, set, table, text } from "rejoin";

import { pair } from "../scripts/pair.mjs";

const schema = { likes: counter(), tags: set(), steps: list(), lines: log(), title: register(), files: map(), tasks: table(), note: text() };

test("a reset keeps concurrent additions, and a register keeps the value that lost", async (t) => {
  const { a, b, net } = await pair(t, schema);
  await a.likes.add(5);
  await net.settle([a, b]);
  net.isolate(0);
  await Promise.all([a.likes.reset(), b.likes.add(2), a.title.set("a"), b.title.set("b")]);
  net.healAll();
  await net.settle([a, b]);
  assert.equal(b.likes.value, 2);
  assert.deepEqual([b.title.value, ...b.title.conflicts()].sort(), ["a", "b"]);
});

// Regression: a fraction threw the RangeError of `BigInt`, which has no code and does not mention the counter.
test("a counter refuses what is not a whole number of 64 bits", async (t) => {
  const { a } = await pair(t, schema);
  for (const wrong of [0.5, NaN, Infinity, "many", 2 ** 63]) {
    assert.throws(() => a.likes.add(wrong), { code: "VALUE", message: /whole numbers/ });
  }
  await Promise.all([a.likes.add(2 ** 62), a.likes.add(-(2n ** 62n)), a.likes.add("3")]);
  assert.equal(a.likes.value, 3);
});

test("views of elements, items and ranges notify only for their own rows", async (t) => {
  const { a, b, net } = await pair(t, schema);
  const [first, second] = [await a.steps.push("first"), await a.steps.push("second")];
  await net.settle([a, b]);
  const views = [b.tags.element("red"), b.tags.range({ prefix: "r" }), b.steps.item(first), b.tasks.range({ above: "t1" })];
  const seen = views.map((view) => {
    const values = [];
    view.subscribe((value) => values.push(value));
    return values;
  });
  for (const [tag, step, task] of [["blue", second, "t1"], ["red", first, "t2"]]) {
    await Promise.all([a.tags.add(tag), a.steps.set(step, "edited"), a.tasks.insert(task, { done: true })]);
    await net.settle([a, b]);
  }
  assert.deepEqual(seen, [[true], [["red"]], ["edited"], [[["t2", { done: true }]]]]);
  assert.deepEqual([b.tags.has("blue"), b.tags.has("green")], [true, false]);
});

test("a tail has the last entries of a log", async (t) => {
  const { a } = await pair(t, schema);
  await Promise.all([1, 2, 3].map((line) => a.lines.append(line)));
  assert.deepEqual([0, 2, Infinity].map((most) => a.lines.tail(most).map((line) => line.value)), [[], [2, 3], [1, 2, 3]]);
});

test("bytes of the same length are compared by their content", async (t) => {
  const { a } = await pair(t, schema);
  await a.title.set(Uint8Array.of(1, 2));
  const before = a.title.value;
  await a.title.set(Uint8Array.of(1, 2), { force: true });
  assert.equal(a.title.value, before);
  await a.title.set(Uint8Array.of(1, 3));
  assert.deepEqual(a.title.value, Uint8Array.of(1, 3));
});

test("a large map iterates like a native one", async (t) => {
  const { a } = await pair(t, schema);
  const native = new Map(Array.from({ length: 4097 }, (_, key) => [key, `file ${key}`]));
  await Promise.all([...native].map(([key, value]) => a.files.set(key, value)));
  const [large, visited] = [a.files.value, new Map()];
  assert.notEqual(Object.getPrototypeOf(large), Map.prototype);
  large.forEach((value, key) => visited.set(key, value));
  assert.deepEqual([[...large.keys()], [...large.values()], visited], [[...native.keys()], [...native.values()], native]);
});

test("a block formats one paragraph, and cursors keep their side", async (t) => {
  const { a, b, net } = await pair(t, schema);
  await a.note.set("one\ntwo");
  await a.note.setBlock(0, { type: "heading", level: 1 });
  const cursors = [a.note.cursorAfter(2), a.note.cursor(2)];
  await a.note.edit((writer) => {
    writer.insert(2, "new");
    writer.delete(0, 1);
  });
  await net.settle([a, b]);
  assert.deepEqual(cursors.map((cursor) => b.note.position(cursor)), [1, 4]);
  assert.equal(b.note.html(), "<h1>nnewe</h1>\n<p>two</p>\n");
});

test("items move to any index of a list that is longer than a chunk of the cache", async (t) => {
  const { a } = await pair(t, schema);
  const ids = Array.from({ length: 1200 }, (_, n) => a.steps.push(n).value);
  for (let n = 0; n < 100; n += 1) {
    const [[id], to] = [ids.splice((n * 733) % 1200, 1), (n * 379) % 1200];
    ids.splice(to, 0, id);
    a.steps.move(id, to);
  }
  assert.deepEqual(a.steps.value.map(({ id }) => id), ids);
});

test("a query goes on after its index is dropped, and its changes end with their subscription", async (t) => {
  const { a } = await pair(t, schema);
  await a.tasks.index(["due"]);
  const [query, seen] = [a.tasks.query({ where: { due: { from: 1 } } }), []];
  const stop = query.changes((changes) => seen.push(...changes.map(({ type }) => type)));
  assert.deepEqual(query.plan().index, ["due"]);
  await a.tasks.dropIndex(["due"]);
  await a.tasks.insert("t1", { due: 1 });
  stop();
  await a.tasks.insert("t2", { due: 2 });
  assert.deepEqual([query.plan().index, query.value.length, seen], [undefined, 2, ["reset", "added"]]);
});

// Values follow their rows: what they show, when they notify, and what a change costs.
import assert from "node:assert/strict";
import { test } from "node:test";

import { list, log, map, presence, register, set } from "rejoin";
import { doc } from "rejoin/doc";
import { store } from "rejoin/svelte";
import { random } from "rejoin/testing";
import { useValue } from "rejoin/vue";
import { get } from "svelte/store";
import { effectScope, nextTick, ref } from "vue";

import * as raw from "../dist/glue.js";
import { pair } from "../scripts/pair.mjs";

const schema = { tasks: map(), tags: set(), steps: list(), lines: log(), theme: register({ done: false }), plan: doc(), here: presence() };

/** The values that a subscriber gets. */
function record(source) {
  const seen = [];
  source.subscribe((value) => seen.push(value));
  return seen;
}

async function until(source, holds) {
  for await (const value of source) if (holds(value)) return;
}

test("a change reads only its own rows, here and on the other device", async (t) => {
  const { a, b, net } = await pair(t, schema);
  for (let n = 0; n < 4200; n += 1) void [a.tasks.set(n, { n }), n < 600 && [a.tags.add(n), a.steps.push(n), a.lines.append(n)]];
  await net.settle([a, b], { timeout: 120_000 });
  for (const it of [a, b]) [it.tasks, it.tags, it.steps, it.lines.count, it.tasks.count, it.tasks.range({ from: 5 })].forEach(record);
  const [before, seven, eight] = [b.tasks.value, record(b.tasks.key("7")), record(b.tasks.key(8))];
  const [rows, pages] = ["row", "page"].map((name) => t.mock.method(raw.RowSource.prototype, name).mock);
  await Promise.all([a.tasks.set(7, "new"), a.tasks.delete(0), a.tags.delete(7), a.steps.move(a.steps.value[0].id, 300), a.lines.append("last")]);
  await net.settle([a, b]);
  const after = b.tasks.value;
  assert.deepEqual([after.get(7), after.has(0), b.tasks.size, b.tags.size, b.steps.value[300].value, b.lines.length], ["new", false, 4199, 599, 0, 601]);
  assert.deepEqual([rows.callCount(), pages.callCount(), seven, eight], [12, 0, ["new"], []]);
  assert.deepEqual([before.get(7), before.size, before.get(undefined)], [{ n: 7 }, 4200, undefined], "an old value stays as it was");
  assert.ok(after instanceof Map && after.get(8) === before.get(8));
  assert.deepEqual([...after], b.tasks.raw.entries());
  assert.throws(() => structuredClone(after), { name: "DataCloneError" }, "it must not be cloned as an empty map");
});

test("patched values equal a full read after random writes, rollbacks, undo and syncs", async (t) => {
  const { a, b, apart } = await pair(t, schema);
  const draw = random(7);
  const below = (n) => Math.floor(draw() * n);
  const key = () => [below(9) - 3, `k${below(9)}`, `${below(4)}`, "\uffff", "👋", 0.5][below(6)];
  const ranges = new Map([a, b].map((it) => [it, it.tasks.range({ prefix: "k" })]));
  record(ranges.get(a));
  const check = (it) => {
    const entries = it.tasks.raw.entries();
    assert.deepEqual([[...it.tasks.value], it.tasks.size, it.tags.value], [entries, entries.length, it.tags.raw.elements()]);
    assert.deepEqual(ranges.get(it).value, entries.filter(([key]) => key[0] === "k"));
    assert.deepEqual(it.steps.value.map(Object.values), it.steps.raw.items());
  };
  const write = ({ tasks, tags, steps }) => {
    const [at, id] = [below(steps.size), steps.value[below(steps.size)]?.id];
    const writes = [() => tasks.set(key(), below(3)), () => tasks.delete(key()), () => tags.add([key()]), () => tags.delete([key()])];
    writes.push(() => assert.equal(steps.insert(at, at).value, steps.value[at].id));
    writes.push(() => steps.move(id, at) && assert.equal(steps.value[at].id, id), () => steps.set(id, at), () => steps.delete(id));
    writes[below(writes.length)]();
  };
  await apart(() => a.$.batch(() => Array.from({ length: 66 }, (_, n) => a.steps.push(n))));
  await Promise.all([a, b].map((it) => it.$.keepUndo(10)));
  for (let round = 0; round < 25; round += 1) {
    await apart(() => {
      for (const it of [a, b, a, b]) {
        const some = () => [write, check, write, write, check].forEach((act) => act(it));
        some();
        it.$.batch(some);
        assert.throws(() => it.$.batch(() => [some(), it.tasks.set("bad", NaN)]), { code: "VALUE" });
        if (below(3) === 0) it.$.undo();
        check(it);
      }
    });
    [a, b].forEach(check);
  }
});

test("a row that expires leaves the value, the size and its key", async (t) => {
  const { a } = await pair(t, schema);
  const seen = [a.tasks, a.tasks.count, a.tasks.key("code")].map(record);
  a.tasks.set("code", 1, { ttl: 300 });
  await until(a.tasks.count, (size) => size === 0);
  await a.$.saved();
  assert.deepEqual(seen, [[new Map([["code", 1]]), new Map()], [1, 0], [1, undefined]]);
});

test("ranges and index queries find rows, follow changes, and refuse mistakes", async (t) => {
  const { a, b, apart } = await pair(t, schema);
  await apart(() => [..."abcd"].forEach((key, n) => a.tasks.set(key, { owner: n < 3 ? "ada" : "bo", due: new Date(9 - n) })));
  const keys = (entries) => entries.map(([key]) => key).join("");
  const ranges = [{ from: "b", to: "c" }, { above: "a", below: "d", backwards: true }, { to: "c", backwards: true, limit: 2 }, { above: "b", limit: 1 }];
  assert.deepEqual(ranges.map((range) => keys(b.tasks.range(range).value)), ["bc", "cb", "cb", "c"]);
  assert.equal(keys(b.tasks.range().value), "abcd");
  const index = await b.tasks.index(["owner", "due"]);
  const next = index.query({ equal: ["ada"], limit: 2 });
  const queries = [next, index.query({ after: next.value[1] }), index.query({ equal: ["ada"], above: new Date(7) }), index.query({ prefix: "b" })];
  assert.deepEqual(queries.map((query) => keys(query.value)), ["cb", "ad", "ba", "d"]);
  assert.deepEqual(next.value[0][1].due, new Date(7));
  const seen = record(next);
  assert.equal(index.query({ equal: ["ada"], limit: 2 }), next);
  await apart(() => a.tasks.delete("d"));
  await apart(() => a.tasks.delete("c"));
  assert.deepEqual(seen.map(keys), ["ba"]);
  for (const wrong of [{ form: "a" }, { limit: -1 }, { equal: "ada" }]) {
    assert.throws(() => index.query(wrong).value, { code: "VALUE" });
    assert.throws(() => b.tasks.range(wrong), { code: "VALUE" });
  }
});

test("a value that is changed in place and written back notifies this page", async (t) => {
  const { a } = await pair(t, schema);
  const open = { done: false };
  const [id] = await Promise.all([a.steps.push(open), a.tasks.set("a", open), a.tasks.set("b", open), a.plan.set("task", open)]);
  for (const [source, pick, write] of [
    [a.tasks, (tasks) => tasks.get("a"), (task) => a.tasks.set("a", task)],
    [a.tasks.key("b"), (task) => task, (task) => a.tasks.set("b", task)],
    [a.steps, (steps) => steps[0].value, (step) => a.steps.set(id, step)],
    [a.theme, (theme) => theme, (theme) => a.theme.set(theme)],
    [a.plan, (plan) => plan.task, (task) => a.plan.set("task", task)],
  ]) {
    const [seen, old] = [record(source), pick(source.value)];
    old.done = true;
    await write(old);
    assert.deepEqual(seen.map(pick), [{ done: true }]);
    assert.notEqual(pick(source.value), old);
  }
  await a.tasks.set("copy", Object.assign(a.tasks.value.get("a"), { title: "Copy" }));
  assert.deepEqual(a.tasks.value.get("a"), { done: true }, "the row that served as a template is read again");
});

test("Svelte and Vue get the value that is there, and then each change", async (t) => {
  const { a } = await pair(t, schema);
  await Promise.all([a.tasks.set("a", 1), a.tasks.set("b", 2)]);
  assert.equal(get(store(a.tasks.count)), 2);
  const [scope, id] = [effectScope(), ref("a")];
  const task = scope.run(() => useValue(() => a.tasks.key(id.value)));
  const seen = [task.value];
  for (const act of [() => a.tasks.set("a", 3), () => nextTick(void (id.value = "b")), () => scope.stop(), () => a.tasks.set("b", 4)]) {
    await act();
    seen.push(task.value);
  }
  assert.deepEqual(seen, [1, 3, 2, 2, 2]);
  assert.equal(a.here, a.$.presence);
});

// Data changes only where a user meant it to.
import assert from "node:assert/strict";
import { test } from "node:test";

import { list, map, register, set } from "rejoin";
import { text } from "rejoin/doc";

import { Mirror } from "../dist/document/mirror.js";
import { apply } from "../dist/document/steps.js";
import { pair } from "../scripts/pair.mjs";

const schema = { cities: map(), tags: set(), theme: register(), steps: list(), note: text() };

test("defaults that an app writes at each start do not revert the edits of another device", async (t) => {
  const { a, b, apart } = await pair(t, schema);
  const defaults = () => Promise.all([a.cities.set("biel", 55), a.tags.add("red"), a.tags.add("blue"), a.theme.set({ dark: false })]);
  await apart(defaults);
  await apart(async () => {
    await Promise.all([b.cities.set("biel", 56), b.tags.delete("red"), b.tags.delete("blue"), b.theme.set({ dark: true })]);
    await defaults();
    await a.$.batch(() => {
      a.tags.add("blue", { force: true });
      a.tags.add("red");
    });
  });
  assert.deepEqual([a.cities.get("biel"), a.cities.conflicts("biel"), a.tags.value, a.theme.value], [56, [], ["blue"], { dark: true }]);
});

test("equal values are no conflict, and a starter text appears once", async (t) => {
  const { a, b, apart } = await pair(t, schema);
  await apart(() => Promise.all([a, b].flatMap((it) => [it.cities.set("bern", 1), it.note.seed("Welcome 👋")])));
  assert.deepEqual([a.cities.conflicts("bern"), b.note.value], [[], "Welcome 👋"]);
  await a.note.set("");
  await a.note.seed("Welcome 👋");
  assert.equal(a.note.value, "");
});

test("a whole number is one key as a number and as text", async (t) => {
  const { a } = await pair(t, schema);
  for (const key of [17, "17", "017"]) await a.cities.set(key, typeof key);
  assert.deepEqual([...a.cities.value], [[17, "string"], ["017", "string"]]);
  await a.cities.delete("17");
  assert.equal(a.cities.get(17), undefined);
});

test("update keeps the fields of a newer version, and removes those that the app drops", async (t) => {
  const { a } = await pair(t, schema);
  const newer = { title: "a", due: new Date(5), owner: { name: "Ada", colour: "red" } };
  const older = ({ title, owner }) => ({ title: `${title}!`, owner: { name: owner.name.toUpperCase() } });
  const [id] = await Promise.all([a.steps.push(newer), a.cities.set("k", newer), a.theme.set(newer)]);
  await Promise.all([a.steps.update(id, older), a.cities.update("k", older), a.theme.update(older)]);
  const wanted = { title: "a!", due: new Date(5), owner: { name: "ADA", colour: "red" } };
  assert.deepEqual([a.steps.value[0].value, a.cities.get("k"), a.theme.value], [wanted, wanted, wanted]);
  await a.cities.update("k", ({ due, ...rest }) => ({ ...rest, owner: {} }));
  await a.cities.update("k", () => ({ title: undefined }));
  assert.deepEqual(a.cities.get("k"), { owner: {} });
});

// Regression: both mistakes were reported as a value that cannot be stored, with advice about maps and classes.
test("update names a function that is async or returns nothing, and writes nothing", async (t) => {
  const { a } = await pair(t, schema);
  const task = { done: false };
  const [id] = await Promise.all([a.steps.push(task), a.cities.set("k", task), a.theme.set(task)]);
  const { root } = a.$;
  const calls = [(it) => a.steps.update(id, it), (it) => a.cities.edit("k", it), (it) => a.cities.update("k", it), (it) => a.theme.update(it)];
  for (const change of [async (old) => ({ ...old, done: true }), (old) => void (old.done = true)]) {
    for (const call of calls) assert.throws(() => call(change), { code: "VALUE", message: /must return the new value/ });
  }
  assert.deepEqual([a.$.root, a.cities.get("k"), a.theme.value], [root, task, task]);
});

test("a late click on a deleted row does not bring it back", async (t) => {
  const { a, b, apart } = await pair(t, schema);
  await apart(() => a.cities.set("k", { title: "Ship" }));
  assert.equal(await b.cities.edit("k", () => ({ done: false })), true);
  await apart(() => {});
  assert.deepEqual(a.cities.get("k"), { title: "Ship", done: false });
  await apart(() => a.cities.delete("k"));
  const { root } = b.$;
  assert.equal(await b.cities.edit("k", (task) => ({ ...task, done: true })), false);
  await b.cities.update("k", (task) => task && { ...task, done: true });
  assert.deepEqual([b.cities.has("k"), b.$.root], [false, root]);
});

test("a paste that is larger than a transaction is written whole", async (t) => {
  const { a } = await pair(t, schema);
  // 1.4 MB that compress badly. The leading letter puts each end of a slice inside a surrogate pair.
  const paste = `x${Array.from({ length: 360_000 }, () => String.fromCodePoint(0x10000 + Math.floor(Math.random() * 0xf0000))).join("")}`;
  await a.note.seed("[old]");
  assert.throws(() => a.note.splice(1, 3, `${paste}\ud800`), { code: "VALUE" });
  assert.equal(a.note.value, "[old]");
  await a.note.splice(1, 3, paste);
  assert.ok(a.note.look() === `[${paste}]`);
  await a.note.set("[]");
  await a.note.set(`[${paste}]`);
  assert.ok(a.note.look() === `[${paste}]`);
});

test("an editor writes a large paste over many tasks, while its user and another writer go on", async (t) => {
  const { a } = await pair(t, schema);
  await a.note.seed("[]");
  let element = "[]";
  const mirror = new Mirror(a.note, () => (element = apply(element, mirror.take())));
  const type = (...step) => (element = apply(element, [step, ...mirror.give([step])]));
  const paste = "0123456789".repeat(14_000);
  type(1, 0, paste);
  a.note.splice(0, 0, "other ");
  type(element.length, 0, "!");
  await new Promise(setImmediate);
  assert.ok(a.note.length > 20_000 && a.note.length < 40_000, `${a.note.length} units after one task`);
  mirror.flush();
  assert.ok(element === `other [${paste}]!` && a.note.look() === element);
});

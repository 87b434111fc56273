// Data changes only where a user meant it to.
import assert from "node:assert/strict";
import { test } from "node:test";

import { list, map, register, set } from "rejoin";
import { text } from "rejoin/doc";
import { network } from "rejoin/testing";

const schema = { cities: map(), tags: set(), theme: register(), steps: list(), note: text() };

/** Two devices in one space. `apart` runs a function while they are cut off, then syncs them. */
async function pair(t) {
  const net = await network(2);
  t.after(() => net.close());
  const a = await net.dbs[0].create(schema);
  const ticket = await a.$.ticket();
  const b = await net.dbs[1].join(`Join us: <${ticket.slice(0, 40)}\n${ticket.slice(40)}>.`, schema);
  const apart = async (act) => {
    net.cut(0, 1);
    await act();
    net.heal(0, 1);
    await net.settle([a, b]);
  };
  return { a, b, apart };
}

test("defaults that an app writes at each start do not revert the edits of another device", async (t) => {
  const { a, b, apart } = await pair(t);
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
  const { a, b, apart } = await pair(t);
  await apart(() => Promise.all([a, b].flatMap((it) => [it.cities.set("bern", 1), it.note.seed("Welcome 👋")])));
  assert.deepEqual([a.cities.conflicts("bern"), b.note.value], [[], "Welcome 👋"]);
  await a.note.set("");
  await a.note.seed("Welcome 👋");
  assert.equal(a.note.value, "");
});

test("a whole number is one key as a number and as text", async (t) => {
  const { a } = await pair(t);
  for (const key of [17, "17", "017"]) await a.cities.set(key, typeof key);
  assert.deepEqual([...a.cities.value], [[17, "string"], ["017", "string"]]);
  await a.cities.delete("17");
  assert.equal(a.cities.get(17), undefined);
});

test("update keeps the fields of a newer version, and removes those that the app drops", async (t) => {
  const { a } = await pair(t);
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

// Tables: merging, queries, references and schema steps.
import assert from "node:assert/strict";
import { test } from "node:test";

import { counter, map, table } from "rejoin";
import { random } from "rejoin/testing";

import * as raw from "../dist/glue.js";
import { pair } from "../scripts/pair.mjs";

const refused = (act, code, words) => assert.throws(act, (error) => error.code === code && words.test(error.message));

test("edits of different fields and tags all stay, and an edit revives a whole record", async (t) => {
  const { a, b, apart } = await pair(t, { tasks: table() });
  await apart(() => ["t1", "t2"].forEach((key) => a.tasks.insert(key, { title: "Ship", done: false, owner: "ada", at: { x: 1, y: 1 } })));
  const seen = [];
  b.tasks.record("t1").subscribe((task) => seen.push(task));
  await apart(async () => {
    await a.tasks.patch("t1", { done: true, owner: undefined });
    await a.tasks.patch("t1", { red: true }, { at: ["tags"] });
    await a.tasks.delete("t2");
    assert.deepEqual([await a.tasks.patch("t2", { done: true }), await a.tasks.update("t2", assert.fail), a.tasks.has("t2")], [false, false, false]);
    assert.equal(await b.tasks.update("t1", (task) => ({ ...task, title: "Ship it" })), true);
    await b.tasks.patch("t1", { blue: true }, { at: ["tags"] });
    await b.tasks.update("t2", (task) => void (task.at.x = 2));
  });
  const merged = { title: "Ship it", done: true, at: { x: 1, y: 1 }, tags: { blue: true, red: true } };
  const revived = { title: "Ship", done: false, owner: "ada", at: { x: 2, y: 1 } };
  for (const it of [a, b]) assert.deepEqual([...it.tasks.value], [["t1", merged], ["t2", revived]]);
  assert.deepEqual(seen.at(-1), merged);

  const { root } = a.$;
  await a.tasks.update("t1", ({ title }) => ({ title }));
  await a.tasks.insert("t2", revived);
  assert.equal(a.$.root, root, "nothing differs, and fields that were not read stay");
  await a.$.keepUndo(5);
  await a.$.batch(() => [a.tasks.upsert("t3", { title: "New" }), a.tasks.patch("t3", { done: a.tasks.has("t3") }), a.tasks.remove("t1")]);
  assert.deepEqual([a.tasks.get("t3"), a.tasks.size], [{ title: "New", done: true }, 2]);
  await a.$.undo();
  assert.deepEqual([...a.tasks.value], [["t1", merged], ["t2", revived]]);
});

test("an insert keeps the fields that it does not name, and `undefined` or `replace` drops them", async (t) => {
  const { a, b, apart } = await pair(t, { tasks: table() });
  await apart(() => a.tasks.insert("t1", { title: "Ship", owner: "ada", colour: "red", at: { x: 1, y: 1 } }));
  await apart(async () => {
    await a.tasks.patch("t1", { colour: "blue" });
    await b.tasks.insert("t1", { title: "Sail", owner: undefined, at: { x: 2 } });
  });
  for (const it of [a, b]) assert.deepEqual(it.tasks.get("t1"), { title: "Sail", colour: "blue", at: { x: 2, y: 1 } });
  await apart(() => a.tasks.replace("t1", { at: { x: 3 } }));
  for (const it of [a, b]) assert.deepEqual(it.tasks.get("t1"), { at: { x: 3 } });
});

test("wrong records and wrong queries say what is wrong", async (t) => {
  const { a } = await pair(t, { tasks: table() });
  await a.tasks.insert("t1", { due: 1 });
  for (const record of [5, [1], null, undefined]) refused(() => a.tasks.insert("t2", record), "VALUE", /plain object|undefined/);
  refused(() => a.tasks.update("t1", async (task) => task), "VALUE", /cannot be async/);
  // Regression: the date counted as a record without fields, so all fields were removed.
  refused(() => a.tasks.update("t1", (task) => (task.due = new Date())), "VALUE", /plain object or nothing/);
  refused(() => a.tasks.patch("t1", {}, { at: "tags" }), "VALUE", /list of field names/);
  refused(() => a.tasks.query({ order: ["due"] }), "VALUE", /no `order`/);
  refused(() => a.tasks.query({ where: { due: { lt: 5 } } }), "VALUE", /`lt` is not a valid test of `due`/);
  refused(() => a.tasks.query({ sort: "due" }), "VALUE", /`sort` must be a list/);
  refused(() => a.tasks.query().page("nonsense"), "DATA", /the cursor/);
  refused(() => a.$.batch(() => a.tasks.query().value), "BATCH", /within a batch/);
  assert.deepEqual([...a.tasks.value], [["t1", { due: 1 }]]);
});

test("a list plus its changes equals a fresh query, with an index and without", async (t) => {
  const { a, b, apart } = await pair(t, { tasks: table() });
  const below = ((next) => (end) => Math.floor(next() * end))(random(7));
  const selections = [{ where: { owner: 1, due: { to: 20 } }, sort: ["due", "-priority"], limit: 5 }, { where: { owner: { not: 0 } }, sort: ["-due"] }];
  const expected = ({ where, sort, limit }) =>
    [...a.tasks.value]
      .filter(([, { owner, due }]) => (where.due ? owner === 1 && due <= 20 : owner !== 0))
      .sort(([, one], [, other]) => (sort.length > 1 ? one.due - other.due || other.priority - one.priority : other.due - one.due))
      .slice(0, limit);
  const copies = selections.map((selection) => {
    const copy = { selection, list: [], kinds: new Set() };
    a.tasks.query(selection).count.subscribe((count) => (copy.count = count));
    a.tasks.query(selection).changes((changes) => {
      for (const { type, entries, from, index, key, record } of changes) {
        copy.kinds.add(type);
        if (type === "reset") copy.list = [...entries];
        if (type === "changed" || type === "removed") copy.list.splice(from ?? index, 1);
        if (type === "changed" || type === "added") copy.list.splice(index, 0, [key, record]);
      }
    });
    return copy;
  });
  for (let round = 0; round < 20; round += 1) {
    if (round === 10) await a.tasks.index(["owner", "due", "-priority"]);
    await apart(() => {
      for (const { tasks } of [a, b, a, b, a, b, a, b]) {
        const key = `t${below(40)}`;
        if (below(5) === 0) tasks.delete(key);
        else if (!tasks.patch(key, { due: below(30) }).value) tasks.insert(key, { owner: below(3), due: below(30), priority: below(2) });
      }
    });
    for (const { selection, list } of copies) assert.deepEqual([list, a.tasks.query(selection).value], [expected(selection), expected(selection)]);
  }
  for (const { selection, count, kinds } of copies) assert.deepEqual([count, kinds.size], [expected({ ...selection, limit: undefined }).length, 4]);
  assert.deepEqual(a.tasks.query(selections[0]).plan(), { index: ["owner", "due", "-priority"], isOrdered: true, isExact: true });
  assert.equal(a.tasks.query(selections[0]), a.tasks.query(structuredClone(selections[0])), "a component gets the query that it subscribed to");

  const [pages, small] = [[], a.tasks.query({ ...selections[1], limit: 4 })];
  for (let page = small.page(); pages.push(...page.records) && page.next !== undefined; ) page = small.page(page.next);
  assert.deepEqual(pages, expected(selections[1]));
});

test("a change reads only its own row, and the other results keep their objects", async (t) => {
  const { a } = await pair(t, { tasks: table() });
  await a.$.batch(() => Array.from({ length: 600 }, (_, n) => a.tasks.insert(n, { n })));
  const query = a.tasks.query({ sort: ["-n"] });
  for (const source of [a.tasks, query]) source.subscribe(() => {});
  const before = query.value;
  const [rows, pages, takes] = [[raw.RowSource, "row"], [raw.RowSource, "page"], [raw.Results, "take"]].map(([of, name]) => t.mock.method(of.prototype, name).mock);
  await a.tasks.patch(7, { n: 1000 });
  assert.deepEqual([rows.callCount(), pages.callCount(), takes.calls.flatMap((call) => call.result)], [1, 0, [[592, 0, 7, { n: 1000 }]]]);
  assert.ok(query.value[1] === before[0] && before[0][0] === 599, "the old list is unchanged");
});

test("references hold their targets, and duplicates have one keeper", async (t) => {
  const { a, b, apart, net } = await pair(t, { sites: table(), surveys: table() });
  await a.surveys.holds("site", a.sites);
  await apart(() => a.sites.insert("s1", { name: "Pond" }));
  await apart(async () => {
    await a.sites.delete("s1");
    await b.surveys.insert("r1", { site: "s1" });
    await b.surveys.insert("r0", { site: "s1" });
  });
  refused(() => a.sites.delete("s1"), "DATA", /holds it by its field `site`/);
  assert.deepEqual([a.sites.get("s1"), a.surveys.duplicates("site").value], [{ name: "Pond" }, [{ value: "s1", keeper: "r1", others: ["r0"] }]]);
  await a.surveys.dropHold("site", a.sites);
  await a.sites.clear();
  assert.deepEqual(a.surveys.missing("site", a.sites), ["r0", "r1"]);
  const path = a.surveys.pathOf("r1", "votes");
  assert.equal(net.dbs[0].space(a.$.name, { [path]: counter() })[path].path, "surveys/r1/votes");
});

test("a new version adopts a map, and reads and writes through a step", async (t) => {
  const { a, net } = await pair(t, { people: map() });
  await a.$.batch(() => [a.people.set("p", { name: "Ada Byron" }), a.people.set("n", 5)]);
  const up = ({ name }) => ({ first: name.split(" ")[0], last: name.split(" ")[1] });
  const down = ({ first, last }) => ({ name: `${first} ${last.trim()}` });
  const [old, { people }] = [table(), table({ steps: [{ from: ["name"], to: ["first", "last"], up, down }] })].map((people) => net.dbs[0].space(a.$.name, { people }));
  refused(() => people.insert("q", {}), "WRONG_KIND", /adopt/);
  assert.deepEqual([await people.adopt(a.people), await people.adopt()], [{ copied: 1, skipped: ["n"] }, { copied: 0, skipped: [] }]);
  await people.patch("p", { last: "Lovelace" });
  assert.equal(old.people.get("p").name, "Ada Lovelace");
  await old.people.patch("p", { name: "Bo King" });
  assert.deepEqual([people.value.get("p").first, people.query({ where: { last: "King" } }).count.value], ["Bo", 1]);
  refused(() => people.patch("p", { last: 5 }), "DATA", /cannot compute the old fields: last.trim is not a function/);
  const prying = table({ steps: [{ from: ["name"], to: ["nick"], up: () => ({}), down: () => a.people.get("p") }] });
  refused(() => net.dbs[0].space(a.$.name, { people: prying }).people.patch("p", { nick: "B" }), "DATA", /cannot use the database/);
  assert.deepEqual([await people.settle(), old.people.get("p").last], [1, "King"]);
});

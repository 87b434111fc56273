// The page samples of both READMEs as people run them, and spaces that several tabs share.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { transform } from "esbuild";

import { code, crash, kill, page, set, until } from "./harness.mjs";

const NAMES = "db.spaces.map((space) => space.name).join()";

/** A README's sample as an expression that gives the spaces and the likes at its end. Only the import is replaced. */
async function sample(readme) {
  const blocks = (await readFile(new URL(readme, import.meta.url), "utf8")).matchAll(/```[jt]s\n([\s\S]*?)```/g);
  const { code } = await transform([...blocks].find(([, block]) => block.includes("await open({ name"))[1], { loader: "ts" });
  return `(async () => { ${code.replace(/import (\{.*\}) from "rejoin"/, "const $1 = rejoin")}; return [${NAMES}, board.likes.value]; })()`;
}

for (const readme of ["../README.md", "../../../README.md"]) {
  test(`the page of ${readme} keeps its data through a reload, a crash and a second start`, async (t) => {
    const [{ server, launch }, script] = [await set(t), await sample(readme)];
    const browser = await launch();
    const first = await page(t, browser, server.url);
    assert.deepEqual(await first.evaluate(script), ["board", 3]);
    await first.reload();
    assert.deepEqual(await first.evaluate(script), ["board", 6]);
    await crash(first);
    assert.deepEqual(await (await page(t, browser, server.url)).evaluate(script), ["board", 9]);
    await kill(browser);
    assert.deepEqual(await (await page(t, await launch(), server.url)).evaluate(script), ["board", 12]);
  });
}

test("tabs that start at once share one space, and any tab can rename, leave and delete it", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const tabs = [];
  for (let n = 0; n < 3; n += 1) {
    tabs.push(await page(t, browser, server.url));
    await tabs[n].evaluate("rejoin.open({ name: 'app' }).then((db) => void (globalThis.db = db))");
  }
  const [owner, second, third] = tabs;
  const everywhere = (condition) => Promise.all(tabs.map((tab) => until(tab, condition)));
  const OPEN = "db.spaceOrCreate('board', { tasks: rejoin.map() }).then((board) => (globalThis.board = board).$.id)";
  assert.equal(new Set(await Promise.all(tabs.map((tab) => tab.evaluate(OPEN)))).size, 1);
  assert.equal(await second.evaluate("db.rename(board, 'plans').then(() => board.$.name)"), "plans");
  assert.equal(await third.evaluate("db.leave(board).then(() => board.$.isLeft)"), true);
  await everywhere(`${NAMES} === "plans" && board.$.isLeft`);

  await third.evaluate("board.tasks.index(['due']).then((index) => void index.query().subscribe((rows) => (globalThis.due = rows.length)))");
  await second.evaluate("board.tasks.set('t1', { due: 1 }).then()");
  await everywhere("board.tasks.value.has('t1')");
  await until(third, "globalThis.due === 1");

  assert.equal(await second.evaluate(code("() => db.delete(board)")), "ONLY_HERE");
  assert.equal(await second.evaluate(`db.delete(board, { force: true }).then(() => ${NAMES})`), "");
  await everywhere("db.spaces.length === 0");
  await crash(owner);
  await third.evaluate(OPEN);
  await until(second, `${NAMES} === "board"`);
});

// A busy page runs the module's futures in later tasks. The owner's answer overtook the rename of the tab's own copy.
test("a busy tab has the new name of a space when its rename resolves", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const OPEN = "rejoin.open({ name: 'app' }).then(async (db) => void (globalThis.board = await (globalThis.db = db).spaceOrCreate('board', {})))";
  const owner = await page(t, browser, server.url);
  await owner.evaluate(OPEN);
  const busy = await page(t, browser, server.url);
  await busy.evaluate(OPEN);
  await busy.evaluate(`{
    let now = performance.now();
    performance.now = () => (now += 9);
    const post = MessagePort.prototype.postMessage;
    MessagePort.prototype.postMessage = function (message) { setTimeout(() => post.call(this, message), 200); };
  }`);
  for (const name of ["plans", "ideas"]) {
    assert.equal(await busy.evaluate(`db.rename(board, '${name}').then(() => board.$.name)`), name);
  }
  await owner.evaluate("db.rename(board, 'notes').then(() => db.rename(board, 'ideas'))");
  await busy.evaluate("db.spaceOrCreate('other', {}).then((other) => db.rename(other, 'last'))");
  assert.equal(await busy.evaluate("board.$.name"), "ideas");
});

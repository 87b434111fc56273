// Two pages and the command line on one table.
import assert from "node:assert/strict";
import { test } from "node:test";

import { launch, page, profile, serve } from "./harness.mjs";
import { withBoard } from "./hub.mjs";

const TASKS = 1000;

test("two pages and a node edit different fields of 1,000 tasks apart, and all edits stay", async (t) => {
  const [{ hub, ticket }, server] = [await withBoard(t), await serve()];
  t.after(() => server.close());
  const batch = (line) => hub.feed(Array.from({ length: TASKS }, (_, n) => JSON.stringify(line(n))).join("\n"), "batch", "board");
  await batch((n) => ({ table: "tasks", insert: `t${n}`, record: { n, title: "Plan", done: false, owner: null } }));
  const pages = [];
  for (const name of ["ada", "bo"]) {
    const it = await page(t, await launch(t, await profile(t)), server.url);
    await it.evaluate(`(async () => {
      globalThis.db = await rejoin.open({ name: "${name}" });
      globalThis.board = await db.join("${ticket}", { tasks: rejoin.table() });
      board.tasks.query({ where: { done: true, owner: "cy", title: { prefix: "Ship" } } }).count.subscribe((count) => (globalThis.merged = count));
    })()`);
    await it.waitForFunction(`board.tasks.size === ${TASKS}`, { timeout: 60_000, polling: 50 });
    await it.evaluate("db.pause()");
    pages.push(it);
  }
  const each = (change) => `(async () => { await Promise.all([...board.tasks.value].map(([key, { n }]) => ${change})); })()`;
  await pages[0].evaluate(each("board.tasks.patch(key, { done: true })"));
  await pages[1].evaluate(each("board.tasks.update(key, (task) => ({ ...task, title: `Ship ${n}` }))"));
  await batch((n) => ({ table: "tasks", patch: `t${n}`, record: { owner: "cy" } }));
  assert.deepEqual(await pages[0].evaluate("board.tasks.get('t7')"), { n: 7, title: "Plan", done: true, owner: null }, "they are apart");

  for (const it of pages) await it.evaluate("db.resume()");
  for (const it of pages) await it.waitForFunction(`globalThis.merged === ${TASKS}`, { timeout: 60_000, polling: 50 });
  const wanted = Object.fromEntries(Array.from({ length: TASKS }, (_, n) => [`t${n}`, { n, title: `Ship ${n}`, done: true, owner: "cy" }]));
  for (const it of pages) assert.deepEqual(await it.evaluate("Object.fromEntries(board.tasks.value)"), wanted);
  const exported = await hub.run("export", "board/tasks");
  assert.deepEqual(Object.fromEntries(exported.map(({ key, record }) => [key, record])), wanted);
});

// Measures a page with many rows, in Chromium: the longest task of a first sync from a native node, and the cost of one change.
// REJOIN=path/to/rejoin node scripts/large.mjs
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { page, profile, set } from "../browser/harness.mjs";
import { Hub } from "../browser/hub.mjs";

const ROWS = 50_000;
const CHANGES = 200;

/** Runs in the page. */
async function firstSync(ticket, rows, kind) {
  const db = await rejoin.open({ name: "app" });
  globalThis.board = await db.join(ticket, { tasks: rejoin[kind]() });
  board.$.status.subscribe(() => {});
  await new Promise((done) => board.tasks.subscribe(({ size }) => size === rows && done()));
  for await (const { state } of board.$.status) if (state === "in-sync") break;
  db.pause();
}

/** Runs in the page. Gives the median milliseconds from a write until its subscriber runs. */
async function change(changes) {
  const times = [];
  // A table also has a live query without an index. Each change moves a record to its top.
  const watched = board.tasks.query?.({ where: { done: false }, sort: ["title"], limit: 50 }) ?? board.tasks;
  board.tasks.subscribe(() => {});
  watched.subscribe(() => {});
  for (let n = 0; n < changes; n += 1) {
    const [start, shown] = [performance.now(), Promise.withResolvers()];
    const stop = watched.subscribe(() => shown.resolve(performance.now()));
    const commit = board.tasks[watched === board.tasks ? "set" : "patch"](`task-${n * 97}`, { title: `!${9999 - n}`, done: false });
    times.push((await shown.promise) - start);
    await commit.then(stop);
  }
  return times.sort((a, b) => a - b)[changes / 2];
}

const sum = (numbers) => numbers.reduce((a, b) => a + b);

/** Runs a function in a page. Returns its value, and the milliseconds of the page's tasks, longest first. */
async function traced(it, ...call) {
  await it.tracing.start({ categories: ["disabled-by-default-devtools.timeline"] });
  const value = await it.evaluate(...call);
  const { traceEvents } = JSON.parse(Buffer.from(await it.tracing.stop()));
  const threads = traceEvents.filter(({ args }) => args?.name === "CrRendererMain").map(({ tid }) => tid);
  // CPU time, so that other programs on the machine do not count.
  const tasks = traceEvents.filter(({ name, tid }) => name === "RunTask" && threads.includes(tid)).map(({ tdur = 0 }) => tdur / 1000);
  return { value, tasks: tasks.sort((a, b) => b - a) };
}

// Longer rows do not fit into the node's log, so it sends a snapshot.
for (const [kind, how, length] of [["map", "log", 20], ["map", "snapshot", 160], ["table", "snapshot", 160]]) {
  test(`${ROWS} rows of a ${kind} from a ${how}`, async (t) => {
    const [hub, file, { server, launch }] = [await Hub.empty(t), join(await profile(t), "rows.json"), await set(t)];
    const row = (_, n) => [`task-${n}`, { title: `${Math.random()}`.padEnd(length, "."), done: false }];
    await writeFile(file, JSON.stringify(Object.fromEntries(Array.from({ length: ROWS }, row))));
    await hub.run("new", "board");
    await hub.run("import", "board/tasks", file, "--kind", kind);
    await hub.serve();
    const [{ ticket }, it] = [await hub.run("ticket", "board"), await page(t, await launch(), server.url)];
    const { tasks } = await traced(it, firstSync, ticket, ROWS, kind);
    console.log(`CPU: ${sum(tasks).toFixed()} ms; longest tasks: ${tasks.slice(0, 5).map(Math.round)} ms`);
    const { value, tasks: later } = await traced(it, change, CHANGES);
    console.log(`one change: shown after ${value.toFixed(1)} ms; stored after ${(sum(later) / CHANGES).toFixed(1)} ms of CPU`);
  });
}

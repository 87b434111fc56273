// Tabs of one profile share a database: their writes, and the takeover when the owner is gone.
import assert from "node:assert/strict";
import { test } from "node:test";

import { BOARD, crash, kill, page, set, until } from "./harness.mjs";

const OPEN = `(${BOARD})()`;
const INCIDENTS = "board.$.incidents.value.map(({ code }) => code)";

/** Tabs in which the board is open; the first is the owner. */
async function tabs(t, browser, url, count) {
  const all = [];
  for (let at = 0; at < count; at += 1) {
    all.push(await page(t, browser, url));
    await all[at].evaluate(OPEN);
  }
  return all;
}

/** Writes for ever, one change after the other, and counts those that were awaited. */
async function writes(tab, who) {
  const kept = { who, count: 0 };
  await tab.exposeFunction("kept", (n) => {
    kept.count = n;
  });
  tab
    .evaluate(`(async () => {
      for (let n = 1; ; n += 1) {
        await board.$.batch(() => { board.likes.add(1); board.tasks.set("${who}-" + n, n); });
        await kept(n);
      }
    })()`)
    .catch(() => {});
  return kept;
}

/** Checks that every awaited write is there once and in order. */
async function check(tab, all) {
  // Copy the counts, because the writers continue.
  const writers = all.map((writer) => ({ ...writer }));
  const awaited = writers.filter(({ count }) => count > 0).map(({ who, count }) => `${who}-${count}`);
  // The previous owner's stored writes arrive through the next owner.
  await until(tab, `${JSON.stringify(awaited)}.every((key) => board.tasks.get(key) !== undefined)`);
  const [likes, keys] = await tab.evaluate("[board.likes.value, [...board.tasks.value.keys()]]");
  assert.equal(likes, keys.length);
  for (const { who, count } of writers) {
    const numbers = keys.filter((key) => key.startsWith(`${who}-`)).map((key) => Number(key.split("-")[1]));
    numbers.sort((a, b) => a - b);
    assert.ok(numbers.length >= count, `${who}: ${numbers.length} of ${count} are there`);
    assert.deepEqual(numbers, numbers.map((_, at) => at + 1));
  }
  assert.deepEqual(await tab.evaluate(INCIDENTS), []);
}

test("all tabs are one member of a closed space", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  await tab.evaluate(`db.create({ n: rejoin.counter() }, { name: "ours", closed: true }).then((it) => it.n.add(7)).then(() => 0)`);
  const ours = `db.space("ours", { n: rejoin.counter() })`;
  for (const [at, one] of [owner, tab].entries()) {
    await until(one, `db.spaces.length === 2 && ${ours}.n.value === ${7 + at}`);
    assert.deepEqual(await one.evaluate(`[${ours}.$.members.role, ${ours}.$.members.value.length]`), ["admin", 1]);
    assert.match(await one.evaluate(`${ours}.$.members.invite("write")`), /^rejoin:/);
    await one.evaluate(`${ours}.n.add(1).then(() => 0)`);
  }
  for (const one of [owner, tab]) await until(one, `${ours}.n.value === 9`);
});

test("a tab's writes show in the other tabs, and survive a browser restart", async (t) => {
  const { server, launch } = await set(t);
  let browser = await launch();
  const all = await tabs(t, browser, server.url, 3);
  for (const [at, tab] of all.entries()) await tab.evaluate(`board.likes.add(${10 ** at}).then(() => 0)`);
  for (const tab of all) await until(tab, "board.likes.value === 111");
  const roots = await Promise.all(all.map((tab) => tab.evaluate("board.$.root")));
  assert.equal(new Set(roots).size, 1, `${roots}`);
  // A space that one tab creates appears in all tabs.
  await all[2].evaluate(`db.create({ n: rejoin.counter() }, { name: "second" }).then((it) => it.n.add(7)).then(() => 0)`);
  for (const tab of all) await until(tab, `db.spaces.length === 2 && db.space("second", { n: rejoin.counter() }).n.value === 7`);
  assert.equal(await all[1].evaluate("board.$.ticket().then((ticket) => typeof ticket)"), "string");
  // A second database in the same page acts like another tab. Each undoes only its own writes.
  const [before, undone, value] = await all[2].evaluate(`(async () => {
    const again = await rejoin.open({ name: "test-0" });
    const theirs = again.space("board", { likes: rejoin.counter() });
    await board.$.keepUndo(10);
    await theirs.$.keepUndo(10);
    await theirs.likes.add(1000);
    const before = board.$.undo();
    const undone = theirs.$.undo();
    await theirs.$.saved();
    const { value } = theirs.likes;
    await again.close();
    return [before, undone, value];
  })()`);
  assert.deepEqual([before, undone, value], [false, true, 111]);
  await browser.close();
  browser = await launch();
  const [last] = await tabs(t, browser, server.url, 1);
  assert.equal(await last.evaluate("board.likes.value"), 111);
});

test("the next owner stores the writes that tabs made while there was no owner", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const all = await tabs(t, browser, server.url, 3);
  const thief = await page(t, browser, server.url);
  for (const it of all) await it.evaluate("void (document.hasFocus = () => false)");
  // Hold the lock, so that there is no owner. Writes then exist only in the tabs.
  await thief.evaluate(`void navigator.locks.request("rejoin test-0", { steal: true }, () => new Promise((done) => { globalThis.done = done; }))`);
  await until(all[1], "board.$.status.value.peers.length === 0 && !globalThis.waited");
  await all[1].evaluate("void board.likes.add(1).then(() => { globalThis.kept = true; })");
  await all[2].evaluate("void board.likes.add(10)");
  await until(all[1], "board.$.status.value.text === '1 change only in this tab'");
  assert.equal(await all[1].evaluate("globalThis.kept"), undefined);
  await thief.evaluate("done()");
  await until(all[1], "globalThis.kept && board.likes.value === 11");
  await until(all[2], "board.likes.value === 11 && board.$.status.value.onlyHere === 0");
  // Close the tabs one by one, the last one cleanly.
  await all[1].close();
  await all[2].evaluate("board.likes.add(100).then(() => 0)");
  await all[2].evaluate("db.close().then(() => 0)");
  const last = await page(t, browser, server.url);
  assert.equal(await last.evaluate(OPEN), 111);
});

test("a space requested while there is no owner is created by the next owner", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner] = await tabs(t, browser, server.url, 1);
  const between = await page(t, browser, server.url);
  await between.evaluate(`void navigator.locks.request("rejoin test-0", () => new Promise((done) => { globalThis.done = done; }))`);
  const [tab] = await tabs(t, browser, server.url, 1);
  await owner.evaluate("db.close().then(() => 0)");
  await until(between, "globalThis.done !== undefined");
  // Regression: the request was rejected as a possible duplicate, although no owner had received it.
  await tab.evaluate(`void db.create({}, { name: "second" }).then(() => { globalThis.begun = "fine"; }, ({ code }) => { globalThis.begun = code; })`);
  await between.evaluate("done()");
  await until(tab, "globalThis.begun !== undefined");
  assert.deepEqual(await tab.evaluate("[begun, db.spaces.map(({ name }) => name)]"), ["fine", ["board", "second"]]);
});

test("peers see the presence that any tab set last", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  // Another device: a database of another name, which the owner's page connects.
  await owner.evaluate(`(async () => {
    const other = await rejoin.open({ name: "other" });
    const theirs = await other.join(await board.$.ticket(), { likes: rejoin.counter() });
    globalThis.heard = () => theirs.$.presence.value.map(({ value }) => value.name).join();
    rejoin.connect(db, other);
    await rejoin.settled([board, theirs]);
  })()`);
  // Regression: the owner treated the other tab's presence as its own, and did not forward it.
  for (const [it, name] of [[tab, "Ada"], [owner, "Bo"], [tab, "Cy"]]) {
    await it.evaluate(`board.$.presence.set({ name: "${name}" })`);
    await until(owner, `heard() === "${name}"`);
  }
  await tab.close();
  await until(owner, `heard() === "Bo"`);
  await owner.evaluate("board.$.presence.clear()");
  await until(owner, `heard() === ""`);
});

test("an owner that crashes while all write loses nothing that was awaited, twenty times", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const writers = [];
  const all = [];
  const open = async () => {
    const tab = await page(t, browser, server.url);
    await tab.evaluate(OPEN);
    writers.push(await writes(tab, `w${writers.length}`));
    all.push(tab);
  };
  await open();
  await open();
  for (let time = 0; time < 20; time += 1) {
    await open();
    const wanted = writers.slice(-3).map(({ count }) => count + 3);
    while (writers.slice(-3).some(({ count }, at) => count < wanted[at])) await new Promise((resolve) => setTimeout(resolve, 5));
    await crash(all.shift());
    await check(all[0], writers.slice(0, -2));
  }
  await check(all[1], writers);
  assert.ok(writers.every(({ count }) => count >= 3));
});

test("a browser that is killed while two tabs write loses nothing that was awaited", async (t) => {
  const { server, launch } = await set(t);
  const writers = [];
  for (let time = 0; time < 5; time += 1) {
    const browser = await launch();
    const all = await tabs(t, browser, server.url, 2);
    // Chromium may have deleted everything: see storage.test.mjs.
    if (await all[0].evaluate("lost !== undefined")) writers.length = 0;
    await check(all[1], writers);
    const now = [await writes(all[0], `a${time}`), await writes(all[1], `b${time}`)];
    writers.push(...now);
    while (now.some(({ count }) => count < 5 + time)) await new Promise((resolve) => setTimeout(resolve, 5));
    await kill(browser);
  }
});

test("tabs that come and go write under a few ids", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  await owner.evaluate("board.likes.add(1).then(() => 0)");
  for (let time = 0; time < 50; time += 1) {
    await tab.reload();
    await tab.waitForFunction("globalThis.rejoin !== undefined");
    await tab.evaluate(OPEN);
    await tab.evaluate(time % 2 === 0 ? "board.likes.add(1).then(() => 0)" : "void board.likes.add(1)");
  }
  await tab.evaluate("board.$.saved()");
  const value = await tab.evaluate("board.likes.value");
  assert.ok(value >= 27 && value <= 51, `${value}`);
  await until(owner, `board.likes.value === ${value}`);
  const replicas = await owner.evaluate("board.$.status.value.replicas");
  t.diagnostic(`${replicas} ids`);
  assert.ok(replicas <= 4, `${replicas} ids`);
  assert.deepEqual(await owner.evaluate(INCIDENTS), []);
});

// Faults among tabs: a full disk, a stolen lock, a deleted database, and an owner that is silent or of another version.
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { PROTOCOL } from "../dist/tab-link.js";
import { BOARD, code, page, set, until } from "./harness.mjs";

const OPEN = `(${BOARD})()`;
const INCIDENTS = "board.$.incidents.value.map(({ code }) => code)";

async function tabs(t, browser, url, count) {
  const all = [];
  for (let at = 0; at < count; at += 1) {
    all.push(await page(t, browser, url));
    await all[at].evaluate(OPEN);
  }
  return all;
}

test("on a full disk, a guest tab reports the error and keeps its change in memory", async (t) => {
  const { server, launchOnSmallDisk } = await set(t);
  const browser = await launchOnSmallDisk("30m");
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  const [kept, said, why] = await tab.evaluate(`(async () => {
    for (let n = 0; n < 1000; n += 1) {
      try {
        await board.$.batch(() => {
          board.likes.add(1);
          board.tasks.set(String(n % 10), crypto.getRandomValues(new Uint8Array(60_000)));
        });
      } catch (error) {
        return [n, error.code, error.message];
      }
    }
    return [1000, "fine", ""];
  })()`);
  assert.equal(said, "QUOTA", `${kept} were kept: ${why}`);
  assert.match(why, /free some.*in this tab only/);
  assert.doesNotMatch(why, /free some.*free some/);
  assert.ok(kept > 20, `${kept}`);
  assert.equal(await tab.evaluate("board.likes.value"), kept + 1);
  await until(tab, "board.$.status.value.onlyHere > 0 && /only in this tab/.test(board.$.status.value.text)");
  assert.deepEqual(await tab.evaluate(INCIDENTS), ["QUOTA"]);
  await until(owner, `board.likes.value === ${kept}`);
});

test("a guest tab's change is stored once the disk has room", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  // A browser checks for free space only once a minute, so the page simulates the full disk.
  await owner.evaluate(`(() => {
    [globalThis.full, globalThis.tries] = [true, 0];
    const { add } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.add = function (...all) {
      if (!full) return add.apply(this, all);
      globalThis.tries += 1;
      this.transaction.abort();
    };
    Object.defineProperty(IDBTransaction.prototype, "error", { get: () => full ? new DOMException("full", "QuotaExceededError") : null });
  })()`);
  assert.equal(await tab.evaluate(code("() => board.likes.add(1)")), "QUOTA");
  assert.equal(await owner.evaluate(code("() => board.likes.add(10)")), "LOST");
  assert.equal(await tab.evaluate(code("() => board.likes.add(100)")), "QUOTA");
  await until(owner, "tries >= 6");
  const before = await owner.evaluate("tries");
  await new Promise((resolve) => setTimeout(resolve, 3000));
  const tries = (await owner.evaluate("tries")) - before;
  assert.ok(tries < 20, `${tries} tries in 3 s`);
  await owner.evaluate("globalThis.full = false");
  await until(tab, "board.$.status.value.onlyHere === 0");
  assert.equal(await tab.evaluate(code("() => board.$.saved()")), "fine");
  assert.equal(await tab.evaluate("board.likes.value"), 101);
  await until(owner, "board.likes.value === 101");
});

test("a tab whose lock is stolen continues, and no other tab gets its lease", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, first] = await tabs(t, browser, server.url, 2);
  await first.evaluate("board.likes.add(1).then(() => 0)");
  const thief = await page(t, browser, server.url);
  const stolen = await thief.evaluate(`(async () => {
    const { held } = await navigator.locks.query();
    const { name } = held.find(({ name }) => name.startsWith("rejoin test-0 slot 1 "));
    await new Promise((done) => void navigator.locks.request(name, { steal: true }, () => { done(); return new Promise((free) => { globalThis.free = free; }); }));
    return name;
  })()`);
  assert.match(stolen, /slot 1 /);
  await thief.evaluate(OPEN);
  await thief.evaluate("board.likes.add(10).then(() => 0)");
  assert.equal(await first.evaluate(code("() => board.likes.add(100)")), "fine");
  await thief.evaluate("free()");
  assert.equal(await first.evaluate(code("() => board.likes.add(1000)")), "fine");
  for (const tab of [owner, first, thief]) {
    await until(tab, "board.likes.value === 1111");
    assert.deepEqual(await tab.evaluate(INCIDENTS), []);
  }
});

test("a live tab's lease is never granted twice, whatever the database's name", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner] = await tabs(t, browser, server.url, 1);
  // Simulate a tab of an earlier owner that has not reconnected yet.
  await owner.evaluate(`new Promise((held) => void navigator.locks.request("rejoin test-0 slot 1 before", () => { held(0); return new Promise(() => {}); }))`);
  const late = await page(t, browser, server.url);
  await late.evaluate(OPEN);
  const names = await late.evaluate("navigator.locks.query().then(({ held }) => held.map(({ name }) => name))");
  const slots = names.filter((name) => name.startsWith("rejoin test-0 slot ")).map((name) => name.split(" ")[3]);
  assert.deepEqual(slots.sort(), ["1", "2"]);
});

test("a later owner that loses the database continues as a guest", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [first, second, third] = await tabs(t, browser, server.url, 3);
  await first.close();
  await second.evaluate("board.likes.add(1).then(() => 0)");
  await third.evaluate(`navigator.locks.request("rejoin test-0", { steal: true }, () => {})`);
  for (const [tab, n] of [[second, 10], [third, 100], [second, 1000]]) {
    assert.equal(await tab.evaluate(code(`() => board.likes.add(${n})`)), "fine");
  }
  await until(third, "board.likes.value === 1111");
  // It can become the owner again.
  await third.close();
  assert.equal(await second.evaluate(code("() => board.likes.add(1)")), "fine");
  assert.deepEqual(await second.evaluate(INCIDENTS), []);
});

test("a tab that cannot open the storage reports it, and the next tab takes over", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [first, second, third] = await tabs(t, browser, server.url, 3);
  await second.evaluate(`(() => {
    globalThis.asked = 0;
    IDBFactory.prototype.open = () => {
      const request = {};
      globalThis.asked += 1;
      queueMicrotask(() => request.onerror());
      return request;
    };
  })()`);
  await first.close();
  assert.equal(await third.evaluate(code("() => board.likes.add(1)")), "fine");
  assert.equal(await second.evaluate("asked"), 1);
  assert.deepEqual(await second.evaluate(INCIDENTS), ["STORAGE"]);
  assert.equal(await second.evaluate(code("() => board.likes.add(10)")), "fine");
  await until(third, "board.likes.value === 11");
});

test("confirmed counts other devices, and no tab", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  for (const it of [tab, owner]) {
    assert.equal(await it.evaluate(code("() => board.likes.add(1).confirmed(1, { timeout: 300 })")), "NOT_CONFIRMED");
    assert.match(await it.evaluate("board.$.status.value.text"), /only on this device/);
  }
  await until(tab, "board.$.status.value.unsynced === 2 && board.$.status.value.onlyHere === 0");
  // Another device: a database of another name, which the owner's page connects.
  await owner.evaluate(`(async () => {
    globalThis.other = await rejoin.open({ name: "other" });
    const theirs = await other.join(await board.$.ticket(), { likes: rejoin.counter() });
    globalThis.cut = rejoin.connect(db, other);
    await rejoin.settled([board, theirs]);
  })()`);
  for (const it of [tab, owner]) {
    assert.equal(await it.evaluate(code("() => board.likes.add(1).confirmed(1, { timeout: 10_000 })")), "fine");
    assert.equal(await it.evaluate(code("() => board.likes.add(1).confirmed(2, { timeout: 300 })")), "NOT_CONFIRMED");
    await until(it, "board.$.status.value.text === 'in sync with 1 other' && board.$.status.value.unsynced === 0");
  }
  await owner.evaluate("cut()");
  await until(tab, "board.$.status.value.state === 'alone'");
});

/** Freezes or resumes a page. A frozen page is hidden. */
async function lifecycle(it, state) {
  await (await it.createCDPSession()).send("Page.setWebLifecycleState", { state });
}

// On phones a frozen tab kept the lock, and a second tab failed to open.
test("a new tab takes over from a frozen owner, which reloads when it is shown", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner] = await tabs(t, browser, server.url, 1);
  await owner.evaluate("board.likes.add(1).then(() => 0)");
  const tab = await page(t, browser, server.url);
  await lifecycle(owner, "frozen");
  assert.equal(await tab.evaluate(OPEN), 1);
  await lifecycle(owner, "active");
  assert.equal(await owner.evaluate(code("() => board.likes.add(100)")), "LOST");
  assert.equal(await tab.evaluate(code("() => board.likes.add(10)")), "fine");
  await Promise.all([owner.waitForNavigation(), owner.emulateFocusedPage(true)]);
  await until(owner, "globalThis.rejoin !== undefined");
  assert.equal(await owner.evaluate(OPEN), 11);
});

test("an open tab takes over from a frozen owner, and a third tab follows it", async (t) => {
  const { server, launch } = await set(t);
  const [owner, third, tab] = await tabs(t, await launch(), server.url, 3);
  await third.evaluate("void (document.hasFocus = () => false)");
  await lifecycle(owner, "frozen");
  assert.equal(await tab.evaluate(code("() => board.likes.add(1)")), "fine");
  await lifecycle(owner, "active");
  assert.equal(await owner.evaluate(code("() => board.likes.add(100)")), "LOST");
  await third.evaluate("void board.likes.add(10)");
  for (const it of [tab, third]) await until(it, "board.likes.value === 11 && board.$.status.value.onlyHere === 0");
});

test("a tab without the focus reports a silent owner, and leaves the database to it", async (t) => {
  const { server, launch } = await set(t);
  const [owner, tab] = await tabs(t, await launch(), server.url, 2);
  await tab.evaluate("void (document.hasFocus = () => false)");
  const session = await owner.createCDPSession();
  await session.send("Debugger.enable");
  await session.send("Debugger.pause");
  const calls = ["() => board.likes.add(1)", "() => db.create({}, { name: 'second' })"];
  assert.deepEqual(await Promise.all(calls.map((call) => tab.evaluate(code(call)))), ["STORAGE", "STORAGE"]);
  assert.equal(await tab.evaluate("board.$.status.value.text"), "1 change only in this tab");
  await session.send("Debugger.resume");
  await until(tab, "board.$.status.value.onlyHere === 0");
  assert.equal(await tab.evaluate(code("() => board.$.saved()")), "fine");
  assert.equal(await owner.evaluate("board.likes.value"), 1);
});

// After a breakpoint in the owner, the changes of another tab were never stored: Chromium had dropped its messages.
test("tabs connect again when a message between them is lost", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = [await page(t, browser, server.url), await page(t, browser, server.url)];
  for (const it of [owner, tab]) await it.evaluate(OPEN);
  await tab.evaluate("board.likes.add(1).then(() => 0)");
  for (const [sender, receiver, likes] of [[tab, owner, 2], [owner, tab, 3]]) {
    await sender.evaluate(async () => {
      const { postMessage } = BroadcastChannel.prototype;
      BroadcastChannel.prototype.postMessage = () => {};
      board.likes.add(1);
      await new Promise((resolve) => setTimeout(resolve, 300));
      BroadcastChannel.prototype.postMessage = postMessage;
    });
    await until(receiver, `board.likes.value === ${likes}`);
    await until(tab, "board.$.status.value.onlyHere === 0");
  }
});

// If its last ping was lost too, a tab sent nothing for 25 seconds, and its change stayed unstored.
test("a tab goes on pinging an owner that it has reported as silent", async (t) => {
  const { server, launch } = await set(t);
  const [owner, tab] = await tabs(t, await launch(), server.url, 2);
  const said = await tab.evaluate(async () => {
    const { postMessage } = BroadcastChannel.prototype;
    document.hasFocus = () => false;
    BroadcastChannel.prototype.postMessage = () => {};
    const said = await board.likes.add(1).then(() => "fine", ({ code }) => code);
    BroadcastChannel.prototype.postMessage = postMessage;
    return said;
  });
  assert.equal(said, "STORAGE");
  await until(tab, "board.$.status.value.onlyHere === 0");
  assert.equal(await owner.evaluate("board.likes.value"), 1);
});

test("a tab that the owner cannot admit gets the error, and is admitted after a retry", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const owner = await page(t, browser, server.url);
  // Without the module's largest part, the owner can write but cannot admit tabs. They used to wait for ever.
  await owner.evaluate(`(() => {
    const { compile } = WebAssembly;
    globalThis.lacks = true;
    WebAssembly.compile = async (bytes) => {
      if (lacks && bytes.byteLength > 600_000) throw new Error("planted");
      return compile(bytes);
    };
  })()`);
  await owner.evaluate(OPEN);
  const tab = await page(t, browser, server.url);
  assert.equal(await tab.evaluate(code(BOARD)), "FAILED");
  await owner.evaluate("globalThis.lacks = false");
  assert.equal(await tab.evaluate(OPEN), 0);
  assert.equal(await tab.evaluate(code("() => board.likes.add(1)")), "fine");
});

test("tabs of two versions detect the mismatch", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const old = await page(t, browser, server.url);
  await old.evaluate(`void navigator.locks.request("rejoin test-0", () => new Promise((done) => {
    globalThis.done = done;
    globalThis.hall = new BroadcastChannel("rejoin test-0");
    hall.onmessage = ({ data }) => data.kind === "who" && hall.postMessage({ kind: "owner", protocol: 999, id: "old" });
  }))`);
  const tab = await page(t, browser, server.url);
  const started = Date.now();
  const [said, why] = await tab.evaluate(`rejoin.open({ name: "test-0" }).catch((error) => [error.code, error.message])`);
  assert.equal(said, "VERSION");
  assert.match(why, /reload/);
  assert.ok(Date.now() - started < 4000, "at once");
  await old.evaluate("done(), hall.close()");
  assert.equal(await tab.evaluate(OPEN), 0);
  // The other direction: a tab with another protocol version gets the owner's version in the answer.
  const heard = await old.evaluate(`new Promise((done) => {
    const hall = new BroadcastChannel("rejoin test-0");
    hall.onmessage = ({ data }) => done(data.protocol);
    hall.postMessage({ kind: "who", protocol: 999 });
  })`);
  assert.equal(heard, PROTOCOL);
});

test("a deleted database is reported, with its number of unsynced changes", async (t) => {
  const { server, folder, launch } = await set(t);
  let browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  await owner.evaluate("board.likes.add(1).then(() => 0)");
  await tab.evaluate("board.likes.add(10).then(() => 0)");
  // The witness is updated within a second.
  await until(tab, `JSON.parse(localStorage.getItem("rejoin test-0")).spaces[board.$.id]?.[1] === 2`);
  const before = await owner.evaluate("db.id");
  await owner.evaluate(`new Promise((resolve) => { indexedDB.deleteDatabase("rejoin test-0").onsuccess = () => resolve(0); })`);
  // The tab gets the lock, and finds a different database from the one that it wrote to.
  await until(tab, `board.$.incidents.value.some(({ code }) => code === "LOST")`);
  assert.equal(await tab.evaluate(code("() => board.likes.add(100)")), "LOST");
  assert.equal(await owner.evaluate(code("() => board.likes.add(100)")), "LOST");
  await owner.close();
  await tab.close();
  let last = await page(t, browser, server.url);
  const told = "(async () => { globalThis.db = await rejoin.open({ name: 'test-0' }); return [db.lost, db.id]; })()";
  const [lost, id] = await last.evaluate(told);
  assert.deepEqual(lost, { spaces: ["board"], unsynced: 2 });
  assert.notEqual(id, before);
  // The page closes before the witness's file is replaced: only `localStorage` is up to date.
  await last.evaluate("void (FileSystemWritableFileStream.prototype.close = async () => {})");
  await last.evaluate(`db.create({ likes: rejoin.counter() }, { name: "second" }).then((it) => it.likes.add(1)).then(() => 0)`);
  await until(last, `JSON.parse(localStorage.getItem("rejoin test-0")).spaces[db.spaces[0].id]?.[1] === 1`);
  await browser.close();
  browser = await launch();
  last = await page(t, browser, server.url);
  assert.deepEqual((await last.evaluate(told))[0], null, "a new space ends the report");
  await browser.close();
  await rm(join(folder, "Default", "IndexedDB"), { recursive: true });
  browser = await launch();
  last = await page(t, browser, server.url);
  assert.deepEqual((await last.evaluate(told))[0], { spaces: ["second"], unsynced: 1 });
});

test("a page whose database was deleted stops updating the witness, and disconnects", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [old] = await tabs(t, browser, server.url, 1);
  await old.evaluate("void (async () => { for await (const _ of db.dialled); globalThis.left = true; })()");
  await old.evaluate(`new Promise((resolve) => { indexedDB.deleteDatabase("rejoin test-0").onsuccess = () => resolve(0); })`);
  await until(old, "globalThis.left");
  const next = await page(t, browser, server.url);
  await next.evaluate(OPEN);
  const told = `JSON.parse(localStorage.getItem("rejoin test-0")).spaces[board.$.id] !== undefined`;
  await until(next, told);
  // Regression: the old page overwrote the witness at each event, so the next page reported everything as lost.
  assert.equal(await old.evaluate(code("() => board.likes.add(1)")), "LOST");
  await new Promise((resolve) => setTimeout(resolve, 1000));
  assert.ok(await next.evaluate(told));
});

test("an owner in the back/forward cache hands over, and reloads when it is shown", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [owner, tab] = await tabs(t, browser, server.url, 2);
  await owner.evaluate("board.likes.add(1).then(() => 0)");
  await owner.evaluate(`void dispatchEvent(new PageTransitionEvent("pagehide", { persisted: true }))`);
  assert.equal(await tab.evaluate(code("() => board.likes.add(10)")), "fine");
  await Promise.all([owner.waitForNavigation(), owner.evaluate(`void dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }))`)]);
  await owner.waitForFunction("globalThis.rejoin !== undefined");
  assert.equal(await owner.evaluate(OPEN), 11);
  // A guest tab does not reload. It only looks for the owner.
  await owner.evaluate(`void dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }))`);
  assert.equal(await owner.evaluate(code("() => board.likes.add(100)")), "fine");
  await until(tab, "board.likes.value === 111");
});

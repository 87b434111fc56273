import assert from "node:assert/strict";
import { readFile, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { BOARD, code, kill, page, set, until } from "./harness.mjs";

const OPEN = `(${BOARD})()`;

test("awaited writes survive a new page and a browser restart", async (t) => {
  const { server, launch } = await set(t);
  let browser = await launch();
  const first = await page(t, browser, server.url);
  assert.equal(await first.evaluate(OPEN), 0);
  const root = await first.evaluate(`(async () => { await board.likes.add(2); await board.tasks.set("a", { bytes: new Uint8Array([7]) }); return board.$.root; })()`);
  const second = await page(t, browser, server.url);
  await first.close();
  assert.equal(await second.evaluate(OPEN), 2);
  await browser.close();
  browser = await launch();
  const third = await page(t, browser, server.url);
  assert.equal(await third.evaluate(OPEN), 2);
  assert.deepEqual(await third.evaluate("[board.$.root, db.isDurable, [...board.tasks.get('a').bytes]]"), [root, true, [7]]);
});

test("a journal is compacted while its page writes", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const first = await page(t, browser, server.url);
  await first.evaluate(OPEN);
  const [rounds, root] = await first.evaluate(`(async () => {
    const clear = IDBObjectStore.prototype.delete;
    let [rounds, isCompacted] = [0, false];
    IDBObjectStore.prototype.delete = function (keys) {
      isCompacted ||= this.name === "records";
      return clear.call(this, keys);
    };
    for (; !isCompacted && rounds < 200; rounds += 1) {
      await Promise.all([board.tasks.set("same", "x".repeat(250_000) + rounds), board.likes.add(1)]);
    }
    return [rounds, board.$.root];
  })()`);
  assert.ok(rounds < 200, "100 MB were appended");
  await first.close();
  const second = await page(t, browser, server.url);
  assert.deepEqual([await second.evaluate(OPEN), await second.evaluate("board.$.root")], [rounds, root]);
});

// Regression: for each space, opening listed all spaces again and wrote the witness. 400 spaces took 7 s.
test("opening, a second tab and a write ask each space only a few times", async (t) => {
  const { server, launch } = await set(t);
  const [browser, spaces] = [await launch(), 40];
  const first = await page(t, browser, server.url);
  await first.evaluate(`(async () => {
    await ${OPEN};
    for (let n = 1; n < ${spaces}; n += 1) await db.create({});
    await db.close();
    const asked = Object.getPrototypeOf(await (await rejoin.open({ volatile: true })).home.node.create("any"));
    globalThis.calls = 0;
    for (const name of ["id", "status"]) {
      const call = asked[name];
      asked[name] = function () {
        calls += 1;
        return call.call(this);
      };
    }
  })()`);
  const second = await page(t, browser, server.url);
  for (const tab of [first, second]) {
    await tab.evaluate(`${OPEN}.then(() => board.likes.add(1))`);
    const calls = await first.evaluate("[calls, (calls = 0)][0]");
    assert.ok(calls >= spaces && calls < 20 * spaces, `${calls} calls`);
  }
});

/**
 * Opens a page whose database already has a board, and records its requests for later parts of the module. Asynchronous requests
 * are held until `give` is called.
 */
async function withoutParts(t) {
  const { server, launch } = await set(t);
  const browser = await launch();
  const before = await page(t, browser, server.url);
  // The board is shared with another device, and has a conflict.
  await before.evaluate(`(async () => {
    const { connect, counter, map, network, settled } = rejoin;
    await ${OPEN};
    await board.likes.add(2);
    const others = await network(2);
    let part = connect(db, others.dbs[0]);
    const theirs = await others.dbs[0].join(await board.$.ticket(), { likes: counter(), tasks: map() });
    await settled([board, theirs]);
    part();
    await Promise.all([board.tasks.set("größe", new Date(0)), theirs.tasks.set("größe", "wide")]);
    part = connect(db, others.dbs[0]);
    await settled([board, theirs]);
    for (const space of db.home.node.spaces()) space.rememberOthers();
    await db.close();
  })()`);
  await before.close();
  const it = await page(t, browser, server.url);
  const asked = [];
  await it.setRequestInterception(true);
  it.on("request", (request) => {
    const part = /\/(soon|rest)_bg\.wasm$/.exec(request.url())?.[1];
    if (part !== undefined) asked.push({ part, request });
    if (part === undefined || request.resourceType() === "xhr") void request.continue();
  });
  const how = () => asked.map(({ part, request }) => `${part} by ${request.resourceType()}`);
  return { it, how, give: (wanted) => asked.find(({ part }) => part === wanted).request.continue() };
}

test("a page reads before the second part has loaded, and writes before the third", async (t) => {
  const { it, how, give } = await withoutParts(t);
  assert.equal(await it.evaluate(OPEN), 2);
  const shown = await it.evaluate(`(async () => {
    board.$.status.subscribe(({ text }) => { globalThis.status = text; });
    const seen = board.tasks.subscribe(() => {});
    // Wait until the node's background work has run.
    await new Promise((resolve) => setTimeout(resolve, 2000));
    seen();
    return [board.tasks.value.size, board.$.status.value.unsynced, board.$.incidents.value.length, db.lost === undefined];
  })()`);
  assert.deepEqual(shown, [1, 0, 0, true]);
  assert.deepEqual(how(), ["soon by fetch"], "no request blocked the page");
  await give("soon");
  const written = await it.evaluate(`(async () => {
    const { counter, list, log, map, register, set } = rejoin;
    const all = { n: counter(), rows: map(), tags: set(), title: register(""), items: list(), said: log() };
    globalThis.more = await db.create(all, { name: "more" });
    for (let n = 0; n < 100; n += 1) {
      board.$.batch(() => { board.likes.add(1); board.tasks.set("k" + n, { n, tags: ["a", null, 1.5] }); });
    }
    for (const write of [() => more.n.add(1), () => more.rows.set("a", 1), () => more.tags.add("b"), () => more.title.set("c"), () => more.items.push("d"), () => more.said.append("e")]) await write();
    await board.$.saved();
    return [board.likes.value, board.tasks.value.size, more.items.value.length, db.spaces.length];
  })()`);
  assert.deepEqual(written, [102, 101, 1, 2]);
  await it.waitForFunction("globalThis.status !== undefined");
  assert.deepEqual(how(), ["soon by fetch", "rest by fetch"], "no request blocked the page");
  await give("rest");
  assert.equal(await it.evaluate(`board.$.ticket().then((ticket) => typeof ticket)`), "string");
});

// Ids are random. For some of them, creating a space ran code of the third part and blocked the page.
test("no new space needs the third part, whatever its id", async (t) => {
  const { it, how, give } = await withoutParts(t);
  await it.evaluate(OPEN);
  await give("soon");
  await it.evaluate(`(async () => {
    const schema = { likes: rejoin.counter(), tasks: rejoin.map() };
    for (let n = 0; n < 25; n += 1) {
      const space = await (n % 2 === 0 ? db.create(schema) : db.spaceOrCreate("board-" + n, schema));
      await space.tasks.set(crypto.randomUUID(), space.likes.value);
    }
  })()`);
  assert.deepEqual(how(), ["soon by fetch", "rest by fetch"], "no request blocked the page");
});

test("a synchronous call blocks until the part that it needs has loaded", async (t) => {
  const { it, how } = await withoutParts(t);
  await it.evaluate(OPEN);
  assert.equal(await it.evaluate("board.likes.add(3).then(() => board.likes.value)"), 5);
  assert.deepEqual(how(), ["soon by fetch", "soon by xhr"]);
  assert.equal(await it.evaluate("typeof board.$.token"), "string");
  assert.deepEqual(how(), ["soon by fetch", "soon by xhr", "rest by xhr"]);
});

test("a browser that is killed while it writes loses nothing that was awaited", async (t) => {
  const { server, launch } = await set(t);
  let [awaited, all, thrownAway] = [0, 0, 0];
  for (let time = 0; time < 20; time += 1) {
    const browser = await launch();
    const writer = await page(t, browser, server.url);
    const value = await writer.evaluate(OPEN);
    const lost = await writer.evaluate("lost");
    if (value === 0 && lost !== undefined) {
      // Older versions of Chromium damage and delete the database once in hundreds of kills: see the next test.
      t.diagnostic(`the browser threw everything away, and said so: ${JSON.stringify(lost)}`);
      thrownAway += 1;
      awaited = 0;
    }
    // The write in flight may have been stored.
    assert.ok(value === awaited || value === awaited + 1, `${value} are there, ${awaited} were awaited`);
    const keys = await writer.evaluate("[...board.tasks.value.keys()]");
    assert.deepEqual(keys, Array.from({ length: value }, (_, n) => String(n + 1).padStart(6, "0")));
    awaited = value;
    await writer.exposeFunction("kept", (n) => {
      awaited = n;
      all += 1;
    });
    writer
      .evaluate(`(async () => {
        for (let n = board.likes.value + 1; ; n += 1) {
          await board.$.batch(() => { board.likes.add(1); board.tasks.set(String(n).padStart(6, "0"), { n }); });
          await kept(n);
        }
      })()`)
      .catch(() => {});
    const wanted = awaited + 3 + (time % 7);
    while (awaited < wanted) await new Promise((resolve) => setTimeout(resolve, 1));
    await kill(browser);
  }
  assert.ok(all >= 60 && thrownAway <= 1, `${all} were awaited, everything was thrown away ${thrownAway} times`);
});

test("a damaged database that Chromium deletes is reported, even a new one", async (t) => {
  const { server, folder, launch } = await set(t);
  const open = async () => {
    const browser = await launch();
    const it = await page(t, browser, server.url);
    return { browser, it, value: await it.evaluate(OPEN) };
  };
  const first = await open();
  await first.it.evaluate("board.likes.add(1).then(() => 0)");
  await until(first.it, `(async () => {
    const folder = await navigator.storage.getDirectory();
    const file = await (await folder.getFileHandle(encodeURIComponent("rejoin test-0"))).getFile();
    return JSON.parse(await file.text()).spaces[board.$.id][1] === 1;
  })().catch(() => false)`); // Reading fails while the page replaces the file.
  await kill(first.browser);
  const files = join(folder, "Default", "IndexedDB");
  const [database] = (await readdir(files)).filter((name) => name.endsWith(".leveldb"));
  const [journal] = (await readdir(join(files, database))).filter((name) => name.endsWith(".log"));
  const bytes = await readFile(join(files, database, journal));
  bytes[bytes.length >> 1] ^= 0xff;
  await writeFile(join(files, database, journal), bytes);
  const second = await open();
  assert.equal(second.value, 0);
  assert.deepEqual(await second.it.evaluate("lost"), { spaces: ["board"], unsynced: 1 });
});

/** Writes until that fails. Gives the number of stored writes, and the code and text of the error. */
const FILL = `(async () => {
  for (let n = 0; n < 1000; n += 1) {
    try {
      await board.$.batch(() => {
        board.likes.add(1);
        board.tasks.set("same", crypto.getRandomValues(new Uint8Array(60_000)));
      });
    } catch (error) {
      return [n, error.code, error.message];
    }
  }
  return [1000, "fine", ""];
})()`;

// Regression: a disk that filled before the quota did gave only Chromium's text, such as "Failed to write blobs (IOError)".
test("a full disk is reported with advice, and the page works again after it is followed", async (t) => {
  const { server, folder, launchOnSmallDisk } = await set(t);
  const browser = await launchOnSmallDisk("30m");
  // On a full disk, Chromium may evict other storage.
  await browser.defaultBrowserContext().overridePermissions(server.url, ["persistent-storage"]);
  const it = await page(t, browser, server.url);
  await it.evaluate(OPEN);
  await it.evaluate("board.likes.add(1).then(() => 0)");
  const filler = `/proc/${browser.process().pid}/root${folder}/filler`;
  await assert.rejects(writeFile(filler, Buffer.alloc(32e6)), { code: "ENOSPC" });
  const [kept, said, why] = await it.evaluate(FILL);
  assert.equal(said, "LOST");
  assert.match(why, /free some space/);
  await rm(filler);
  await it.reload();
  await it.waitForFunction("globalThis.rejoin !== undefined");
  assert.equal(await it.evaluate(OPEN), 1 + kept);
  assert.equal(await it.evaluate("board.likes.add(1).then(() => board.likes.value)"), 2 + kept);
});

test("an exceeded quota is reported, and awaited writes stay readable", async (t) => {
  const { server, launch } = await set(t);
  const it = await page(t, await launch(), server.url);
  const session = await it.createCDPSession();
  await session.send("Storage.overrideQuotaForOrigin", { origin: new URL(server.url).origin, quotaSize: 18e6 });
  await it.evaluate(OPEN);
  const [kept, said, why] = await it.evaluate(FILL);
  assert.equal(said, "LOST", `${kept} were kept`);
  assert.match(why, /free some/);
  assert.ok(kept > 20);
  const [value, root] = await it.evaluate("[board.likes.value, board.$.root]");
  assert.equal(value, kept);
  const incidents = await it.evaluate("board.$.incidents.value");
  assert.deepEqual(incidents.map(({ code }) => code), ["LOST"]);
  // Incidents with equal texts stay distinct, also after the list has reached its limit.
  await it.evaluate(`(async () => {
    const seen = (globalThis.seen = new Set());
    board.$.incidents.subscribe((all) => all.forEach((one) => seen.add(one)), { immediate: true });
    for (let n = 0; n < 260; n += 1) {
      await board.tasks.set("same", crypto.getRandomValues(new Uint8Array(60_000))).then(undefined, () => {});
    }
  })()`);
  await until(it, "seen.size === 261 && board.$.incidents.value.length === 256");
  await it.evaluate("db.close().then(() => 0)");
  await it.reload();
  await it.waitForFunction("globalThis.rejoin !== undefined");
  assert.equal(await it.evaluate(OPEN), value, "what is full can still be read");
  assert.equal(await it.evaluate("board.$.root"), root);
});

test("a tab stops writing after its database is taken over or deleted", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const [first, second] = [await page(t, browser, server.url), await page(t, browser, server.url)];
  await first.evaluate(OPEN);
  await first.evaluate("board.likes.add(1).then(() => 0)");
  // Steal the lock, as any page can. The second tab gets it next.
  await second.evaluate(`(async () => { await navigator.locks.request("rejoin test-0", { steal: true }, () => {}); })()`);
  assert.equal(await second.evaluate(OPEN), 1);
  await second.evaluate("board.likes.add(10).then(() => 0)");
  assert.equal(await first.evaluate(code("async () => { await board.likes.add(100); }")), "LOST");
  assert.equal(await second.evaluate("board.likes.value"), 11);
  await second.evaluate("db.close().then(() => 0)");
  assert.equal(await second.evaluate(OPEN), 11);
  await first.evaluate(`new Promise((resolve) => { indexedDB.deleteDatabase("rejoin test-0").onsuccess = () => resolve(0); })`);
  assert.equal(await second.evaluate(code("async () => { await board.likes.add(1); }")), "LOST");
});

test("three databases of one page become equal under a strict policy", async (t) => {
  const { server, launch } = await set(t);
  const browser = await launch();
  const it = await page(t, browser, server.url);
  const values = await it.evaluate(`(async () => {
    const { counter, network } = rejoin;
    const net = await network(3);
    const first = await net.dbs[0].create({ likes: counter() });
    const ticket = await first.$.ticket();
    const boards = [first, await net.dbs[1].join(ticket, { likes: counter() }), await net.dbs[2].join(ticket, { likes: counter() })];
    net.isolate(0);
    boards.forEach((board, at) => board.likes.add(10 ** at));
    net.healAll();
    await net.settle(boards);
    return boards.map((board) => board.likes.value);
  })()`);
  assert.deepEqual(values, [111, 111, 111]);
});

test("persistent storage is requested once, after the first write", async (t) => {
  const { server, launch } = await set(t);
  const it = await page(t, await launch(), server.url);
  // As in Firefox while its prompt is open.
  await it.evaluate("globalThis.asked = 0; void (navigator.storage.persist = () => new Promise(() => (asked += 1)))");
  await it.evaluate(OPEN);
  assert.equal(await it.evaluate("asked"), 0);
  for (const _ of [1, 2]) assert.equal(await it.evaluate("board.likes.add().then(() => asked)"), 1);
});

// Pages that dial a native node, and reach each other through it.
import assert from "node:assert/strict";
import { test } from "node:test";

import { code, launch, page, profile, serve } from "./harness.mjs";
import { Hub, withBoard } from "./hub.mjs";

const SCHEMA = "{ likes: rejoin.counter(), tasks: rejoin.map(), tags: rejoin.set() }";
const open = (options) => `(async () => { globalThis.db = await rejoin.open(${JSON.stringify(options)}); })()`;
const join = (ticket) => `(async () => { globalThis.board = await db.join(${JSON.stringify(ticket)}, ${SCHEMA}); })()`;
const create = `(async () => { globalThis.board = await db.create(${SCHEMA}, { name: "board" }); })()`;
/** Waits until a condition holds in a page, and reports the page's state on a timeout. */
async function until(it, condition) {
  try {
    await it.waitForFunction(condition, { timeout: 20_000, polling: 20 });
  } catch {
    assert.fail(`${condition}; ${JSON.stringify(await it.evaluate("[board.$.status.value, board.likes.value, [...board.tags.value], db.addresses]"))}`);
  }
}

async function start(t, options = { volatile: true }, args = [], hoursFast = 0) {
  const server = await serve();
  t.after(() => server.close());
  const it = await page(t, await launch(t, await profile(t), args), server.url);
  if (hoursFast !== 0) await it.evaluate(`{ const { now } = Date; Date.now = () => now() + ${hoursFast * 3_600_000}; }`);
  await it.evaluate(open(options));
  return it;
}

/** Waits until a page and a hub have the same root. */
async function equal(hub, it) {
  for (const end = Date.now() + 20_000; ; await new Promise((resolve) => setTimeout(resolve, 50))) {
    const [{ root }] = await hub.run("spaces");
    if (root === (await it.evaluate("board.$.root"))) return root;
    assert.ok(Date.now() < end, `the page and the hub are not equal: ${JSON.stringify(await it.evaluate("board.$.status.value"))}`);
  }
}

test("a page joins with only a ticket, and syncs offline writes after the hub restarts", async (t) => {
  const { hub, ticket } = await withBoard(t);
  await hub.run("counter", "add", "board/likes", "3");
  const it = await start(t, { name: "test-0" });
  const begun = Date.now();
  await it.evaluate(join(ticket));
  await until(it, "board.likes.value === 3");
  const all = Math.round(await it.evaluate("performance.now()"));
  t.diagnostic(`from loading the page to the first value: ${all} ms; from joining on, the second module loaded in between: ${Date.now() - begun} ms`);
  await it.evaluate("board.likes.add(4).confirmed(1)");
  assert.equal((await hub.run("counter", "get", "board/likes")).value, 7);
  await equal(hub, it);
  await until(it, "board.$.status.value.state === 'in-sync'");
  await hub.kill();
  await until(it, "board.$.status.value.state === 'alone'");
  await it.evaluate("board.tags.add('written while the hub was away')");
  await hub.run("set", "add", "board/tags", "written while no page was there");
  assert.equal(await it.evaluate("board.$.status.value.text"), "1 change only on this device");
  await hub.serve();
  await until(it, "[...board.tags.value].length === 2 && board.$.status.value.state === 'in-sync'");
  await equal(hub, it);
});

test("a page notices when a hub hangs and resumes, and an unreachable address is not an error", async (t) => {
  const { hub, ticket } = await withBoard(t);
  const dead = "/ip4/127.0.0.1/tcp/9/ws";
  const it = await start(t, { volatile: true, peers: [dead] });
  await it.evaluate(join(ticket));
  await until(it, "board.$.status.value.state === 'in-sync'");
  const [refused, connected] = await it.evaluate("db.dialled.value");
  assert.ok(refused.address === dead && !refused.connected && connected.connected && connected.error === undefined, JSON.stringify(refused));
  hub.signal("SIGSTOP");
  const stopped = Date.now();
  await until(it, "board.$.status.value.state === 'alone'");
  t.diagnostic(`a hub that was stopped is noticed after ${Date.now() - stopped} ms`);
  await it.evaluate("board.likes.add(1)");
  await until(it, "db.dialled.value.every((one) => !one.connected && one.failures > 0 && one.error !== undefined)");
  t.diagnostic(`unreachable: ${await it.evaluate("db.dialled.value[0].error")}; stopped: ${await it.evaluate("db.dialled.value[1].error")}`);
  hub.signal("SIGCONT");
  await it.evaluate("board.likes.add(1).confirmed(1, { timeout: 20000 })");
  await equal(hub, it);
});

test("the status of each tab names a full hub, until the hub has a place", async (t) => {
  const { ticket } = await withBoard(t, "--connections", "1");
  const first = await start(t);
  await first.evaluate(join(ticket));
  await until(first, "board.$.status.value.state === 'in-sync'");
  // On a slow machine the devices may take turns, of 30 s each.
  const patiently = (tab, condition) => tab.waitForFunction(condition, { timeout: 90_000, polling: 20 });
  const tabs = [];
  for (const isOwner of [true, false]) {
    const tab = await page(t, first.browser(), first.url());
    tabs.push(tab);
    await tab.evaluate(open({ name: "app" }));
    await tab.evaluate(join(ticket));
    await tab.evaluate("void board.$.status.subscribe((status) => (globalThis.shown = status), { immediate: true })");
    await patiently(tab, "/^no peer is connected; .*that node is full: its limit of connected devices is 1,/.test(shown.text) && shown.text.endsWith(shown.refusal)");
    if (isOwner) await patiently(tab, "db.dialled.value.some((one) => one.full)");
  }
  await first.evaluate("db.close()");
  for (const tab of tabs) await patiently(tab, "shown.state === 'in-sync' && shown.refusal === undefined");
});

test("two browsers and a native node converge after offline writes", async (t) => {
  const { hub, ticket } = await withBoard(t);
  const pages = [await start(t, { name: "a" }), await start(t, { name: "b" })];
  for (const it of pages) await it.evaluate(join(ticket));
  await hub.kill();
  for (const [at, it] of pages.entries()) {
    await it.evaluate(`(async () => { for (let n = 0; n < 200; n += 1) await board.tasks.set("p" + n % 50 + "-${at}", { n }); await board.likes.add(10); })()`);
  }
  await hub.run("counter", "add", "board/likes", "1");
  await hub.serve();
  for (const it of pages) await until(it, "board.likes.value === 21 && board.tasks.value.size === 100");
  const roots = [await equal(hub, pages[0]), await equal(hub, pages[1])];
  assert.equal(roots[0], roots[1]);
});

test("two tabs, another browser and a native node converge, and the next owner takes over dialling", async (t) => {
  const { hub, address, ticket } = await withBoard(t);
  const server = await serve();
  t.after(() => server.close());
  const browser = await launch(t, await profile(t));
  const tabs = [await page(t, browser, server.url), await page(t, browser, server.url)];
  // The second tab is not the owner, so the first one dials its peers and the addresses in its ticket.
  await tabs[0].evaluate(open({ name: "shared" }));
  await tabs[1].evaluate(open({ name: "shared", peers: [address] }));
  await tabs[0].waitForFunction("db.dialled.value.some((one) => one.connected)", { timeout: 20_000 });
  await tabs[1].evaluate(join(ticket));
  await tabs[0].evaluate(`(async () => { globalThis.board = db.space("board", ${SCHEMA}); })()`);
  const apart = await start(t, { name: "apart" });
  await apart.evaluate(join(ticket));
  await hub.kill();
  const all = [...tabs, apart];
  for (const [at, it] of all.entries()) await it.evaluate(`board.$.batch(() => { for (let n = 0; n < 50; n += 1) board.tasks.set("p" + n + "-${at}", { n }); board.likes.add(1); })`);
  await hub.serve();
  for (const it of all) await until(it, "board.likes.value === 3 && board.tasks.value.size === 150");
  await equal(hub, tabs[1]);
  await tabs[1].evaluate("(async (change) => { await change; await change.confirmed(1); })(board.likes.add(1))");
  assert.equal(await tabs[1].evaluate("db.dialled"), undefined);
  await tabs[0].close();
  await until(tabs[1], "db.dialled !== undefined && db.dialled.value.some((one) => one.connected)");
  await tabs[1].evaluate("board.likes.add(1).confirmed(1)");
  await equal(hub, apart);
  assert.equal((await hub.run("counter", "get", "board/likes")).value, 5);
});

test("pause disconnects all tabs, and resume syncs the writes made during it", async (t) => {
  const { hub, ticket } = await withBoard(t);
  const server = await serve();
  t.after(() => server.close());
  const browser = await launch(t, await profile(t));
  const tabs = [await page(t, browser, server.url), await page(t, browser, server.url)];
  for (const tab of tabs) await tab.evaluate(open({ name: "shared" }));
  for (const tab of tabs) await tab.evaluate(join(ticket));
  const [owner, other] = tabs;
  await until(other, "board.$.status.value.state === 'in-sync'");
  // Pause in the tab that does not dial.
  await other.evaluate("db.pause()");
  for (const tab of tabs) await until(tab, "db.isPaused && board.$.status.value.state === 'alone'");
  await other.evaluate("board.likes.add(1)");
  // The pause also applies to a later tab, and to the next owner.
  const third = await page(t, browser, server.url);
  await third.evaluate(open({ name: "shared" }));
  await third.evaluate(join(ticket));
  assert.equal(await third.evaluate("db.isPaused"), true);
  await owner.close();
  await until(other, "db.dialled !== undefined || globalThis.looked === true");
  await other.evaluate("board.likes.add(1)");
  assert.equal((await hub.run("counter", "get", "board/likes")).value, 0);
  await third.evaluate("db.resume()");
  await until(third, "!db.isPaused && board.$.status.value.state === 'in-sync' && board.likes.value === 2");
  await equal(hub, third);
  // After rapid pauses and resumes, the last call wins.
  await third.evaluate("(() => { for (let n = 0; n < 5; n += 1) { db.pause(); db.resume(); } })()");
  await third.evaluate("board.likes.add(1).confirmed(1, { timeout: 20000 })");
});

test("two browsers with wrong clocks sync through a hub without their space, and only devices with storage confirm", async (t) => {
  const hub = await Hub.empty(t);
  const address = await hub.serve();
  // Regression: a reservation at the hub lasted an hour, so a page whose clock was an hour fast never had an address.
  const [one, other] = [await start(t, { name: "one", peers: [address] }, [], 23), await start(t, { volatile: true }, [], -23)];
  await one.evaluate(create);
  await one.evaluate("board.likes.add(1)");
  // The ticket includes the relayed address as soon as the page has one.
  await until(one, "globalThis.db.addresses.some((address) => address.includes('/p2p-circuit'))");
  await other.evaluate(join(await one.evaluate("board.$.ticket()")));
  await until(other, "board.likes.value === 1");
  const id = await one.evaluate("db.id");
  await other.evaluate(`board.likes.add(1).confirmed({ peer: "${id}" })`);
  await until(one, "board.likes.value === 2");
  // The other page is volatile: it shows the change, but cannot confirm it.
  const change = one.evaluate(code("() => board.likes.add(1).confirmed(1, { timeout: 3000 })"));
  await until(other, "board.likes.value === 3");
  assert.equal(await change, "NOT_CONFIRMED");
  assert.equal(await one.evaluate("board.$.root"), await other.evaluate("board.$.root"));
  assert.deepEqual(await hub.run("spaces"), []);
});

test("a page dials over TLS", async (t) => {
  const fixture = (name) => new URL(`../../../tests/fixtures/tls/${name}`, import.meta.url).pathname;
  const hub = await Hub.empty(t);
  await hub.run("new", "board");
  const address = await hub.serve("/ip4/127.0.0.1/tcp/0/tls/ws", "--tls-cert", fixture("cert.pem"), "--tls-key", fixture("key.pem"));
  assert.match(address, /\/tls\/ws\/p2p\//);
  const { ticket } = await hub.run("ticket", "board");
  // The test's certificate is not signed by a trusted authority.
  const it = await start(t, { volatile: true }, ["--ignore-certificate-errors"]);
  await it.evaluate(join(ticket));
  await it.evaluate("board.likes.add(1).confirmed(1)");
  await equal(hub, it);
});

// Tests of tabs that need no browser: Node has BroadcastChannel, and the locks are mocked.
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { counter } from "rejoin";

import { Db } from "../dist/db.js";
import { openStore } from "../dist/home.js";
import { Owner } from "../dist/owner.js";
import { openFolder } from "../dist/storage-node.js";
import { openDatabase } from "../dist/storage-web.js";
import { Tab } from "../dist/tab.js";
import { channel, names } from "../dist/tab-link.js";
import { openNamed } from "../dist/tabs.js";

/** Replaces `navigator.locks` for one test. */
function locks(t, request) {
  const before = Object.getOwnPropertyDescriptor(globalThis, "navigator");
  t.after(() => (before === undefined ? delete globalThis.navigator : Object.defineProperty(globalThis, "navigator", before)));
  const query = async () => ({ held: [], pending: [] });
  Object.defineProperty(globalThis, "navigator", { value: { locks: { request, query } }, configurable: true });
}

test("a page that is denied locks fails at once, with the real reason", async (t) => {
  locks(t, async () => {
    throw new DOMException("planted", "SecurityError");
  });
  // Regression: the page treated the error as a stolen lock, and waited for the new owner.
  await assert.rejects(openNamed("refused"), { code: "STORAGE", message: /keeps nothing for this page.*planted/ });
});

// Regression: the error suggested a private window, and advised to go on without storage.
test("a page that has lost the browser's storage process gets the browser's reason", async (t) => {
  const request = { error: new DOMException("planted", "UnknownError") };
  globalThis.indexedDB = { open: () => (setImmediate(() => request.onerror()), request) };
  t.after(() => delete globalThis.indexedDB);
  await assert.rejects(openDatabase("lost", () => {}), { code: "STORAGE", message: "the database of the browser failed: planted" });
});

test("a request with a huge timeout waits until the tab is closed", async () => {
  const hall = channel(names.owner("patient"));
  const tab = new Tab("patient", hall, undefined);
  const asked = tab.keeping({ id: () => "space" }).readFrom(1, Number.MAX_SAFE_INTEGER);
  const heard = assert.rejects(asked, { code: "CLOSED" });
  // Timers take 32 bits, and a larger delay fires at once.
  await sleep(20);
  await tab.close();
  hall.close();
  await heard;
  // Regression: a later request waited ten seconds, and then blamed the owner.
  await assert.rejects(tab.leave("space"), { code: "CLOSED" });
});

/** Opens a store, lets `prepare` fill it, and returns it with a tab that has joined its owner. */
async function owned(t, name, prepare = () => {}, request = (grant) => grant()) {
  locks(t, (_, ...how) => (how[0].mode === "shared" ? new Promise(() => {}) : request(how.at(-1))));
  const path = await mkdtemp(join(tmpdir(), "rejoin-"));
  const store = await openStore({ storage: await openFolder(path) });
  await prepare(store);
  const halls = [channel(names.owner(name)), channel(names.owner(name))];
  const [tab, owner] = [new Tab(name, halls[0], undefined), new Owner(name, halls[1], store)];
  t.after(async () => {
    await tab.close();
    owner.resign();
    await store.close();
    for (const hall of halls) hall.close();
    await rm(path, { recursive: true });
  });
  halls[0].hear((call) => tab.heard(call));
  halls[1].hear((call) => owner.heard(call));
  owner.announce();
  await tab.joined;
  return { store, tab };
}

// Regression: in WebKit, reloading or leaving such a tab never ended, and kept one core busy.
test("a tab that unloads does not repeat a refused request for its lock", async (t) => {
  let [unload, requests] = [undefined, 0];
  const unloaded = new Promise((_, reject) => (unload = reject));
  const held = (grant) => Promise.race([grant(), unloaded]);
  // The limit ends the loop of a faulty tab.
  const refused = () => (++requests < 100 ? unloaded : new Promise(() => {}));
  let request = held;
  await owned(t, "unloading", undefined, (grant) => request(grant));
  request = refused;
  unload(new DOMException("the page is going away", "AbortError"));
  await new Promise(setImmediate);
  assert.equal(requests, 1);
});

// Regression: the owner read the deleted space, and the tab's `open` failed with "the node is closed".
test("a tab opens although a space is deleted while the owner sends it", async (t) => {
  const { tab } = await owned(t, "deleting", async (store) => {
    const [deleted] = [await store.create("deleted", false), await store.create("kept", false)];
    t.mock.method(Object.getPrototypeOf(deleted), "settled", async function () {
      if (this.id() === deleted.id()) await store.delete(this.id(), true);
    });
  });
  assert.deepEqual(tab.node.spaces().map((space) => space.name()), ["kept"]);
});

test("a tab gets an error if the next owner lacks its space, and can join it again", async (t) => {
  // A shared lock request waits for the end of a tab.
  locks(t, (_, ...how) => (how[0].mode === "shared" ? new Promise(() => {}) : how.at(-1)()));
  const path = await mkdtemp(join(tmpdir(), "rejoin-"));
  t.after(() => rm(path, { recursive: true }));
  const halls = [channel(names.owner("lacking")), channel(names.owner("lacking"))];
  const tab = new Tab("lacking", halls[0], undefined);
  let [owner, store] = [];
  const own = async () => {
    store = await openStore({ storage: await openFolder(path) });
    owner = new Owner("lacking", halls[1], store);
    owner.announce();
  };
  halls[0].hear((call) => tab.heard(call));
  halls[1].hear((call) => owner.heard(call));
  await own();
  await tab.joined;
  const space = await tab.create("board", false);
  const keeping = tab.keeping(space);
  const likes = space.counter("likes");
  await keeping.kept(likes.add(1n));
  const ticket = await keeping.ticket();
  owner.resign();
  await store.close();
  await rm(join(path, `${space.id()}.journal`));
  // Regression: both calls waited for ever.
  const waiting = assert.rejects(keeping.kept(likes.add(10n)), { code: "UNKNOWN_SPACE" });
  await own();
  await waiting;
  await assert.rejects(keeping.saved(), { code: "UNKNOWN_SPACE" });
  await tab.join(ticket);
  await keeping.saved();
  assert.equal(store.node.spaces()[0].counter("likes").value(), 11);
  await tab.close();
  owner.resign();
  await store.close();
  for (const hall of halls) hall.close();
});

/** Delays the sync messages of a store to its tabs, so that the owner's answers overtake them. */
function slowToTabs({ links }) {
  const add = links.add.bind(links);
  links.add = (peer, send, kind) => add(peer, kind.tab ? (message) => setTimeout(send, 10, message.slice()) : send, kind);
}

// Regression: `invitations()` was empty after `await invite()`, if the tab had only just got the space.
test("a tab manages the members, and shows each change when its call resolves", async (t) => {
  const [{ store, tab }, other] = [await owned(t, "members", slowToTabs), await openStore({ counts: true })];
  t.after(() => other.close());
  for (const [from, to] of [[store, other], [other, store]]) {
    from.links.add(to.id, (message) => setImmediate(() => to.links.arrived(from.id, message)), { asks: from === other });
  }
  const schema = { likes: counter() };
  const board = await new Db(tab).create(schema, { closed: true });
  const { members } = board.$;
  await members.invite("read");
  await members.cancel(members.invitations()[0].id);
  assert.deepEqual(members.invitations(), []);
  const theirs = await new Db(other).join(await members.invite("write"), schema);
  await theirs.$.members.letIn();
  await theirs.likes.add(5);
  await board.$.readFrom(1);
  assert.equal(board.likes.value, 5);
  const { device } = members.value.find(({ role }) => role === "write");
  await members.limit(device, 1_000_000);
  assert.deepEqual(members.value.flatMap(({ quota }) => quota ?? []), [1_000_000]);
  await members.remove(device);
  assert.deepEqual(members.value.map(({ role }) => role), ["admin"]);
});

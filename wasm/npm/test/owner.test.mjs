// The owner of a database, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { openStore } from "../dist/home.js";
import { whole } from "../dist/load.js";
import { Owner } from "../dist/owner.js";

// The owner delays status updates to its guests. One that was due while its store closed threw "the node is closed" in the page.
test("an owner that has resigned drops its delayed status update", async (t) => {
  await whole();
  const store = await openStore();
  const space = await store.create("board", false);
  let changed;
  t.mock.method(space, "watch", (told) => (changed = told));
  // A closing node lists a closed space for a moment.
  const closing = { spaces: new Map([[space.id(), space]]), watch: (told) => told.space(space) };
  const owner = new Owner("test", { send: () => {} }, closing);
  owner.heard({ kind: "here", to: owner.id, id: "guest" });
  const delayed = t.mock.method(globalThis, "queueMicrotask", () => {});
  changed();
  delayed.mock.restore();
  owner.resign();
  await store.close();
  assert.throws(() => space.status(), /the node is closed/);
  assert.doesNotThrow(delayed.mock.calls[0].arguments[0]);
});

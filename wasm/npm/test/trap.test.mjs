import assert from "node:assert/strict";
import { test } from "node:test";

import { counter, list, open } from "rejoin";
import { doc, text } from "rejoin/doc";

// Regression: the module read the value as a string and trapped. After that, no document could be used.
test("a value that is no string is refused before it reaches a module", async (t) => {
  const db = await open({ volatile: true });
  t.after(() => db.close());
  const board = await db.create({ steps: list(), plan: doc() }, { closed: true });
  for (const wrong of [0, {}, [], true, null, undefined]) {
    const refusal = { code: "VALUE", message: /must be a string/ };
    assert.throws(() => board.steps.get(wrong), refusal);
    assert.throws(() => board.plan.at(wrong), refusal);
    await assert.rejects(board.$.members.invite(wrong), refusal);
  }
  await board.plan.set("title", "kept");
  assert.deepEqual(board.plan.value, { title: "kept" });
});

test("after the document module traps, documents fail and everything else continues", async (t) => {
  const db = await open({ volatile: true });
  t.after(() => db.close());
  const board = await db.create({ body: text(), other: text(), likes: counter() });
  await board.body.splice(0, 0, "kept");
  const trap = () => {
    throw new WebAssembly.RuntimeError("unreachable");
  };
  assert.throws(() => board.$.batch(() => (board.likes.add(1), board.body.held.read(trap))), { code: "DAMAGED" });
  for (const ended of [() => board.body.splice(0, 0, "x"), () => board.other.value, () => board.body.undo()]) {
    assert.throws(ended, { name: "RejoinError", code: "DAMAGED" });
  }
  await board.likes.add(2);
  assert.equal(board.likes.value, 2, "the batch was taken back");
});

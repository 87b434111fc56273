import assert from "node:assert/strict";
import { test } from "node:test";

import { counter, map } from "rejoin";
import { network } from "rejoin/testing";

const schema = { likes: counter(), tasks: map() };

/** Waits until a value meets a condition. */
async function until(source, holds) {
  for await (const value of source) if (holds(value)) return value;
}

test("a closed space admits invited devices until they are removed", async (t) => {
  const net = await network(3);
  t.after(() => net.close());
  const [ada, bo, cy] = net.dbs;
  const board = await ada.create(schema, { name: "board", closed: true });
  assert.equal(board.$.members.role, "admin");
  await assert.rejects(board.$.ticket(), { code: "MEMBERS", message: /members\.invite/ });
  await board.likes.add();

  const ticket = await board.$.members.invite("write", { within: 60_000 });
  const [bos, readers] = [
    await bo.join(ticket, schema),
    await cy.join(await board.$.members.invite("read"), schema),
  ];
  assert.equal(await bos.$.members.letIn(), "write");
  assert.equal(await readers.$.members.letIn(), "read");
  await net.settle([board, bos, readers]);
  assert.equal(readers.likes.value, 1);
  await bos.likes.add(10);
  await until(board.likes, (likes) => likes === 11);

  const members = await until(readers.$.members, (all) => all.length === 3);
  assert.deepEqual(members.map(({ role }) => role).sort(), ["admin", "read", "write"]);
  const { device, by } = members.find(({ role }) => role === "write");
  assert.equal(by, members.find(({ role }) => role === "admin").device);
  await assert.rejects(readers.$.members.remove(device), { code: "MEMBERS" });

  net.cut(0, 1);
  await board.$.members.limit(device, 1_000_000);
  const limited = await until(readers.$.members, (all) => all.some(({ quota }) => quota !== undefined));
  assert.deepEqual(limited.filter(({ quota }) => quota === 1_000_000).map((member) => member.device), [device]);
  await board.$.members.limit(device, undefined);
  await assert.rejects(board.$.members.limit(device, -1), { code: "VALUE" });
  await board.$.members.remove(device);
  // The reader learns of the removal from Ada, and rejects Bo from then on.
  await until(readers.$.members, (all) => all.length === 2);
  await bos.likes.add(100);
  await bos.tasks.set("late", true);
  net.heal(0, 1);
  await board.likes.add(1000);
  await net.settle([board, readers]);
  assert.deepEqual([board.likes.value, readers.likes.value, readers.tasks.value.size], [1011, 1011, 0]);
  assert.equal(bos.likes.value, 111, "what Bo wrote stays on Bo's device");
});

test("a ticket lets one device in", async (t) => {
  const net = await network(3);
  t.after(() => net.close());
  const board = await net.dbs[0].create(schema, { closed: true });
  const ticket = await board.$.members.invite("write");
  const first = await net.dbs[1].join(ticket, schema);
  await first.$.members.letIn();
  const second = await net.dbs[2].join(ticket, schema);
  await assert.rejects(second.$.members.letIn({ timeout: 500 }), { code: "NOT_LET_IN" });
  assert.equal(second.$.members.role, undefined);
  await assert.rejects(board.$.members.invite("king"), { code: "VALUE" });
});

test("an admin renames a member, cancels an invitation, and revokes deletions", async (t) => {
  const net = await network(2);
  t.after(() => net.close());
  const board = await net.dbs[0].create(schema, { closed: true });
  const { members } = board.$;
  const bos = await net.dbs[1].join(await members.invite("write"), schema);
  await bos.$.members.letIn();
  await members.invite("read");
  assert.deepEqual(members.invitations().map(({ role }) => role), ["read"]);
  await members.cancel(members.invitations()[0].id);
  assert.deepEqual(members.invitations(), []);

  const { device } = members.value.find(({ role }) => role === "write");
  const asOf = new Date(Date.now() - 1);
  await Promise.all([members.rename(device, "Bo"), board.tasks.set("old", 1)]);
  await until(bos.$.members, (all) => all.some(({ name }) => name === "Bo"));
  await net.settle([board, bos]);
  await Promise.all([bos.tasks.delete("old"), bos.tasks.set("new", "x".repeat(1000))]);
  await net.settle([board, bos]);
  assert.ok(members.used(device) > 1000);

  await members.remove(device, { asOf });
  assert.deepEqual([board.tasks.get("old"), board.tasks.get("new")], [1, undefined]);
  assert.deepEqual(members.adoptable(device).map(({ key, isDeletion }) => [key, isDeletion]), [["new", false], ["old", true]]);
  assert.equal(members.adopt(device, { deletions: false }), 1);
  assert.equal(board.tasks.get("old"), 1);
});

// Regression: the code was FAILED, so an app could not tell this from a fault.
test("a write of a reader fails with MEMBERS", async (t) => {
  const net = await network(2);
  t.after(() => net.close());
  const board = await net.dbs[0].create(schema, { closed: true });
  const read = await net.dbs[1].join(await board.$.members.invite("read"), schema);
  await read.$.members.letIn();
  assert.throws(() => read.tasks.set("new", 1), { code: "MEMBERS", message: /role `write`/ });
});

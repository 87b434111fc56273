import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { counter, open, text } from "rejoin";
import * as documents from "rejoin/doc";
import { store } from "rejoin/svelte";
import { network } from "rejoin/testing";

import { History } from "../dist/editors/history.js";
import { apply, inverse } from "../dist/document/steps.js";
import { places, random } from "../scripts/random.mjs";

const schema = { body: text(), likes: counter() };

async function pair(t, fields = schema) {
  const net = await network(2);
  t.after(() => net.close());
  const ada = await net.dbs[0].create(fields);
  const bo = await net.dbs[1].join(await ada.$.ticket(), fields);
  return { net, ada, bo, settle: () => net.settle([ada, bo]) };
}

test("positions count UTF-16 units, unless another unit is named", async (t) => {
  const { body } = (await pair(t)).ada;
  const [chars, bytes] = [body.units("chars"), body.units("bytes")];
  assert.equal(chars.value, "");
  await body.push("é👋b");
  assert.deepEqual([body.length, chars.length, bytes.length], [4, 3, 7]);
  body.insert(3, "1");
  chars.insert(2, "2");
  bytes.replace(0, 2, "e");
  assert.deepEqual([body.value, chars.value, body.slice(1, 3), chars.slice(2)], ["e👋21b", "e👋21b", "👋", "21b"]);
  body.delete(1, 3);
  await body.compact();
  assert.equal(body.value, "e21b");
  body.clear();
  assert.equal(bytes.value, "");
});

test("bad positions and half characters are rejected, and write nothing", async (t) => {
  const { body } = (await pair(t)).ada;
  await body.push("a👋");
  const cases = [
    [() => body.insert(2, "x"), "DATA", /character/],
    [() => body.insert(4, "x"), "DATA", /4/],
    [() => body.insert(0, "\ud83d"), "VALUE", /half of a surrogate pair/],
    [() => body.set("\udc4b"), "VALUE", /half of a surrogate pair/],
    [() => body.insert(0, 7), "VALUE", /a string is needed/],
    ...[-1, 0.5, NaN, Infinity, "1", undefined].map((at) => [() => body.insert(at, "x"), "VALUE", /whole number/]),
    [() => body.delete(3, 1), "VALUE", /ends before it starts/],
    [() => body.position("?"), "VALUE", /no cursor/],
    [() => body.units("words"), "VALUE", /utf16, chars and bytes/],
    [() => body.mark(0, 1, "bold", true, { grow: "up" }), "VALUE", /grow/],
    [() => body.edit((it) => [it.insert(0, "x"), it.insert(9, "y")]), "DATA", /9/],
  ];
  for (const [act, code, message] of cases) assert.throws(act, { code, message }, `${act}`);
  assert.equal(body.value, "a👋");
});

test("a batch covers a text, shows its writes, and rolls them back", async (t) => {
  const { ada, bo, settle } = await pair(t);
  await ada.$.batch(() => {
    ada.body.push("one");
    ada.body.push(" two");
    ada.body.mark(0, 3, "bold");
    ada.likes.add(ada.body.value.length);
  });
  const failing = () => {
    ada.body.insert(0, "lost ");
    assert.equal(ada.body.value, "lost one two");
    throw new Error("stop");
  };
  assert.throws(() => ada.$.batch(failing), /stop/);
  await settle();
  for (const { body, likes } of [ada, bo]) assert.deepEqual([body.value, body.length, likes.value], ["one two", 7, 7]);
  assert.throws(() => ada.$.batch(() => ada.body.cursor(0)), { code: "BATCH" });
});

test("marks, cursors and equal changes merge, and exports escape the text", async (t) => {
  const { net, ada, bo, settle } = await pair(t);
  net.cut(0, 1);
  for (const { body } of [ada, bo]) await body.set("Plan\n<b> day\n");
  const cursor = ada.body.cursor(9);
  ada.body.edit((it) => [it.setBlock(0, { type: "heading", level: 2 }), it.mark(9, 12, "bold")]);
  bo.body.insert(10, "r");
  bo.body.embed(5, { type: "image", src: "a.png", alt: "A" });
  net.heal(0, 1);
  await settle();
  assert.equal(bo.body.value, "Plan\n\ufffc<b> dray\n");
  assert.equal(bo.body.position(cursor), 10);
  assert.deepEqual(bo.body.spans(9, 14), [{ text: " ", marks: {} }, { text: "dray", marks: { bold: true } }]);
  assert.match(bo.body.html(), /<h2>Plan<\/h2>.*<img src="a.png".*&lt;b&gt; <strong>dray<\/strong>/s);
  assert.match(bo.body.markdown(), /^## Plan\n.*\*\*dray\*\*/s);
  await bo.body.unmark(10, 14, "bold");
  assert.deepEqual(bo.body.spans(9, 14), [{ text: " dray", marks: {} }]);
});

test("subscribers get each new text, and onChange also reports marks", async (t) => {
  const { ada, bo, settle } = await pair(t);
  const [values, inChars] = [[], []];
  let changes = 0;
  store(bo.body).subscribe((value) => values.push(value));
  bo.body.units("chars").subscribe((value) => inChars.push(value));
  bo.body.onChange(() => (changes += 1));
  await ada.body.push("Hi");
  await settle();
  const before = changes;
  await ada.body.mark(0, 2, "bold");
  await settle();
  assert.deepEqual([values, inChars, changes > before], [["", "Hi"], ["Hi"], true]);
});

test("an editor keeps its positions until it catches up", async (t) => {
  const { ada, bo, settle } = await pair(t);
  await ada.body.push("a👋c");
  await settle();
  const editor = bo.body.editor();
  await ada.body.insert(0, "Oh ");
  await settle();
  editor.edit((it) => [it.insert(3, "b"), it.mark(3, 4, "bold")]);
  assert.deepEqual([editor.value, bo.body.value], ["a👋bc", "Oh a👋bc"]);
  assert.deepEqual(editor.catchUp().edits, [[0, 0, "Oh "]]);
  assert.deepEqual([editor.value, editor.catchUp().edits], ["Oh a👋bc", []]);
  editor.close();
  assert.throws(() => editor.insert(0, "x"), { code: "CLOSED" });
});

// An editor that was opened right after a write missed deletions of the letters of that write.
test("a new editor follows deletions of the latest letters", async (t) => {
  const { body } = (await pair(t)).ada;
  body.push("abc");
  const editor = body.editor();
  body.delete(1, 2);
  assert.deepEqual(editor.catchUp().edits, [[1, 1, ""]]);
});

test("a paste of two megabytes arrives whole", async (t) => {
  const { ada, bo, settle } = await pair(t);
  const paste = "👋 paste\n".repeat(200_000);
  await ada.body.editor().insert(0, paste);
  await settle();
  assert.ok(bo.body.value === paste);
});

test("the space's undo reverts typing, also after a restart", async (t) => {
  const path = await mkdtemp(join(tmpdir(), "rejoin-text-"));
  t.after(() => rm(path, { recursive: true }));
  let db = await open({ path });
  let board = await db.spaceOrCreate("board", schema);
  await board.$.keepUndo(10);
  board.body.push("one");
  board.$.endUndoStep();
  board.body.push(" two");
  await db.close();
  db = await open({ path });
  board = db.space("board", schema);
  assert.deepEqual([board.$.undo(), board.body.value, board.$.redo(), board.body.value], [true, "one", true, "one two"]);
  await db.close();
});

test("a document's text and a native text convert into each other with their marks", async (t) => {
  const { net, ada, bo, settle } = await pair(t, { old: documents.text(), body: text(), back: documents.text() });
  await ada.old.splice(0, 0, "👋 bold link");
  await ada.old.mark(3, 7, "bold", true);
  await settle();
  net.cut(0, 1);
  for (const board of [ada, bo]) await documents.copyText(board.old, board.body);
  net.heal(0, 1);
  await settle();
  assert.deepEqual(bo.body.spans(), [{ text: "👋 ", marks: {} }, { text: "bold", marks: { bold: true } }, { text: " link", marks: {} }]);
  await documents.copyText(bo.body, bo.back);
  assert.deepEqual([bo.back.value, bo.back.marks()], [bo.old.value, bo.old.marks()]);
});

test("a caret joins the app's presence value, and never displaces it", async (t) => {
  const { ada, bo } = await pair(t);
  const seen = async (wanted) => {
    for (let n = 0; n < 500 && JSON.stringify(bo.$.presence.value[0]?.value) !== JSON.stringify(wanted); n += 1) await setTimeout(20);
    assert.deepEqual(bo.$.presence.value[0]?.value, wanted);
  };
  const widget = {};
  ada.$.presence.caret(widget, { head: "a" });
  ada.$.presence.set({ name: "Ada" });
  await seen({ caret: { head: "a" }, name: "Ada" });
  ada.$.presence.caret(widget, { head: "a".repeat(2000) });
  await seen({ name: "Ada" });
});

test("a widget's history reverts its own letters, and keeps all others", () => {
  const roll = random(3);
  let shown = "";
  const write = (steps) => {
    const back = inverse(shown, steps);
    shown = apply(shown, steps);
    return back;
  };
  const history = new History(write);
  let theirs = 0;
  for (let n = 0; n < 2000; n += 1) {
    const at = places(shown)[roll(shown.length + 1)];
    if (roll(8) === 0) history.edited(write([[at, shown[at] === "m" ? 1 : 0, "mm"]]));
    else if (roll(40) === 0) void (roll(2) === 0 ? history.undo() : history.redo());
    else {
      theirs += 1;
      shown = apply(shown, [[at, 0, "t"]]);
      history.arrived([[at, 0, "t"]]);
    }
  }
  const before = shown;
  let steps = 0;
  while (history.undo()) steps += 1;
  assert.equal(shown, "t".repeat(theirs));
  for (; steps > 0; steps -= 1) history.redo();
  assert.equal(shown, before);
});

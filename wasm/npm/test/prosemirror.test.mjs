// The ProseMirror binding with several schemas. Its view is a mock, because Node has no DOM.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as tick } from "node:timers/promises";

import { joinBackward, lift, setBlockType, splitBlock, toggleMark, wrapIn } from "@tiptap/pm/commands";
import { history, redo, undo } from "@tiptap/pm/history";
import { Schema } from "prosemirror-model";
import { schema as basic } from "prosemirror-schema-basic";
import { addListNodes } from "prosemirror-schema-list";
import { EditorState, Plugin, TextSelection } from "prosemirror-state";
import { open, text } from "rejoin";
import { prosemirror } from "rejoin/prosemirror";

import { flatten, textOf } from "../dist/prosemirror/flat.js";
import { Vocabulary } from "../dist/prosemirror/vocabulary.js";
import { random } from "../scripts/random.mjs";

const marks = basic.spec.marks.addToEnd("comment", { attrs: { id: {} }, excludes: "", inclusive: false });
const schemaOf = (content, item = "paragraph block*") => new Schema({ nodes: addListNodes(basic.spec.nodes, item, "block").update("doc", { content }), marks });

globalThis.reportError = (error) => assert.fail(error);

async function newText(t) {
  const db = await open({ volatile: true });
  t.after(() => db.close());
  return (await db.create({ body: text() })).body;
}

async function viewOf(body, schema, others = []) {
  const plugin = prosemirror(body);
  const view = { dom: new EventTarget(), state: EditorState.create({ schema, plugins: [plugin, ...others] }) };
  const binding = plugin.spec.view(view);
  view.dispatch = (tr) => {
    const before = view.state;
    view.state = before.apply(tr);
    binding.update(view, before);
  };
  await tick();
  return view;
}

// Regression: the editor added a heading that the text lacked, so all edits went to other positions.
test("a schema that requires a title shows the first line as that title", async (t) => {
  const [body, schema] = [await newText(t), schemaOf("heading block+")];
  const view = await viewOf(body, schema);
  view.dispatch(view.state.tr.insertText("Milk", 3));
  view.dispatch(view.state.tr.insertText("Plan", 1));
  assert.equal(body.value, "Plan\nMilk\n");
  assert.equal((await viewOf(body, schema)).state.doc.toString(), 'doc(heading("Plan"), paragraph("Milk"))');
});

test("comments overlap, and do not grow at their end", async (t) => {
  const [body, schema] = [await newText(t), schemaOf("block+")];
  await body.set("abcd\n");
  const view = await viewOf(body, schema);
  view.dispatch(view.state.tr.addMark(1, 3, schema.mark("comment", { id: "x" })).addMark(2, 4, schema.mark("comment", { id: "y" })));
  await body.insert(3, "!");
  const ids = (await viewOf(body, schema)).state.doc.firstChild.children.map((node) => `${node.text} ${node.marks.map((mark) => mark.attrs.id).join("")}`);
  assert.deepEqual(ids, ["a x", "b xy", "c y", "!d "]);
});

test("an object whose URL could run a script shows as a placeholder", async (t) => {
  const body = await newText(t);
  for (const src of ["javascript:alert(1)", 7, "dot.png"]) await body.embed(body.length, { type: "image", src });
  assert.equal((await viewOf(body, basic)).state.doc.toString(), 'doc(paragraph("\ufffc\ufffc", image))');
});

// Regression: the images shared a transaction with all other marks. It failed, and left placeholders in a plain text.
test("a paste keeps its formats and all images that are not too large", async (t) => {
  const reported = t.mock.method(globalThis, "reportError", () => {});
  const body = await newText(t);
  const view = await viewOf(body, basic);
  const images = [300, 201, 202, 203, 400, 204, 205, 206].map((kB) => basic.node("image", { src: "data:image/png;base64,".padEnd(kB * 1000, "A") }));
  view.dispatch(view.state.tr.replaceWith(0, 2, [basic.node("paragraph", null, images), basic.node("heading", null, basic.text("Trip"))]));
  await tick();
  for (const { state } of [view, await viewOf(body, basic)]) {
    assert.equal(state.doc.lastChild.toString(), 'heading("Trip")');
    assert.deepEqual(state.doc.firstChild.children.map(({ attrs }) => attrs.src?.length / 1000), [201, 202, 203, 204, 205, 206]);
  }
  assert.equal(reported.mock.callCount(), 1);
});

/** Moves the block at `index` to the end, as dragging it does. */
function moveDown({ doc, tr }, index) {
  const [from, block] = [doc.resolve(0).posAtIndex(index), doc.child(index)];
  return tr.insert(doc.content.size, block).delete(from, from + block.nodeSize);
}

// Regression: all paragraphs on the way were rewritten, so concurrent edits landed in their neighbours.
test("moving a paragraph keeps concurrent edits of the others", async (t) => {
  const body = await newText(t);
  await body.set("Milk\nBrread\nCofee\n");
  const [ada, bo] = [await viewOf(body, basic), await viewOf(body, basic)];
  ada.dispatch(moveDown(ada.state, 0));
  bo.dispatch(bo.state.tr.insertText("f", 17).delete(8, 9));
  await tick();
  assert.equal(body.value, "Bread\nCoffee\nMilk\n");
  assert.ok(ada.state.doc.eq(bo.state.doc));
});

// Regression: the text between two edits was deleted and inserted again, without the marks that the schema lacks.
test("the text between two edits of one update keeps its comment", async (t) => {
  const addsLine = new Plugin({ appendTransaction: (_, __, { doc, tr }) => (doc.textContent.startsWith("!") ? tr.split(doc.content.size - 1) : null) });
  for (const [old, edit, now] of [
    ["cat and cat\n", ({ tr }) => tr.insertText("dog", 9, 12).insertText("dog", 1, 4), "dog and dog\n"],
    ["😀 and 😀\n", ({ tr }) => tr.insertText("\ude01", 2, 3).insertText("\ude01", 9, 10), "😁 and 😁\n"],
    ["\n\nand\n\n", (state) => moveDown(state, 0), "\nand\n\n\n"],
    ["cat\nand\ndog\n", ({ tr }) => tr.insertText("!", 1), "!cat\nand\ndog\n\n"],
  ]) {
    const body = await newText(t);
    await body.set(old);
    await body.mark(old.indexOf("and"), old.indexOf("and") + 3, "comment:x");
    const view = await viewOf(body, basic, [addsLine]);
    view.dispatch(edit(view.state));
    assert.equal(body.value, now);
    assert.deepEqual(body.spans().filter(({ marks }) => marks["comment:x"]).map(({ text }) => text), ["and"], now);
  }
});

test("a transaction of many steps writes only the letters that they replace", async (t) => {
  const roll = random(Number(process.env.REJOIN_SEED ?? 1));
  for (let round = 0; round < 50; round += 1) {
    const [body, old] = [await newText(t), "abcdefg\nhijklmn\n\nopqrst\nuvwxyz\n"];
    await body.set(old);
    const [view, observer] = [await viewOf(body, basic), body.editor()];
    const { tr } = view.state;
    for (let steps = 2 + roll(6); steps > 0; steps -= 1) {
      const at = roll(tr.doc.content.size + 1);
      const { from, to } = TextSelection.between(tr.doc.resolve(at), tr.doc.resolve(Math.min(tr.doc.content.size, at + roll(5))));
      if (roll(3) === 0) tr.split(from);
      else tr.insertText("123".slice(roll(4)), from, to);
    }
    view.dispatch(tr);
    assert.equal(body.value, textOf(flatten(tr.doc.children, new Vocabulary(basic))));
    for (const [, , insert] of observer.catchUp().edits) assert.doesNotMatch(insert, /[a-z]/);
  }
});

// Regression: all blocks between the first and the last difference were replaced, and the history lost the edits in them.
test("undo works after remote changes above and below the user's edit", async (t) => {
  const lines = Array.from({ length: 300 }, (_, line) => `cat ${line}\n`).join("");
  for (const remote of [
    (body) => [body.mark(0, 3, "bold"), body.push("More\n")],
    (body) => [0, 6, body.length - 1].map((at) => body.setBlock(at, { type: "paragraph", within: ["bullet"] })),
    (body) => body.set(`Title\n${body.value.replaceAll("cat", "dog")}`),
    (body) => body.set(`Title\n${body.value.replaceAll("cat", "dog").replace("End\n", "")}`),
  ]) {
    const body = await newText(t);
    await body.set(`${lines}Mine\ncat\nEnd\n`);
    const view = await viewOf(body, schemaOf("block+"), [history()]);
    view.dispatch(view.state.tr.insertText("!", view.state.doc.content.size - 13));
    remote(body);
    await tick();
    const merged = body.value;
    assert.match(merged, /Mi!ne/);
    undo(view.state, view.dispatch);
    assert.ok(body.value === merged.replace("!", ""), String(remote));
  }
});

// Regression: the history joined the keys into one range, and deleted everything in it.
test("undo of typing keeps what another user has written inside it", async (t) => {
  const body = await newText(t);
  const view = await viewOf(body, basic, [history({ newGroupDelay: Infinity })]);
  for (const letter of "hello world") view.dispatch(view.state.tr.insertText(letter));
  await body.insert(6, "wide\nwild ");
  await tick();
  for (const [command, value] of [[undo, "wide\nwild \n"], [redo, "hello wide\nwild world\n"], [undo, "wide\nwild \n"]]) {
    command(view.state, view.dispatch);
    assert.equal(body.value, value);
  }
});

/** Makes a random edit, in the view or directly in the text. */
function editByChance(roll, view, body) {
  const pick = (all) => all[roll(all.length)];
  const { doc, schema, tr } = view.state;
  if (roll(3) === 0) {
    const from = roll(doc.content.size + 1);
    view.dispatch(tr.setSelection(TextSelection.between(doc.resolve(from), doc.resolve(Math.min(doc.content.size, from + roll(2) * roll(6))))));
    const type = (state, dispatch) => dispatch(state.tr.insertText("x"));
    const { heading, blockquote } = schema.nodes;
    return pick([type, type, splitBlock, joinBackward, lift, toggleMark(schema.marks.strong), setBlockType(heading), wrapIn(blockquote)])(view.state, view.dispatch);
  }
  const at = roll(body.length + 1);
  const to = Math.min(body.length, at + roll(5));
  const within = Array.from({ length: roll(3) }, () => pick(["quote", "bullet", "number"]));
  return pick([
    () => body.insert(at, pick(["a", "bc", "\n", "d\ne"])),
    () => body.replace(at, to, pick(["", "f"])),
    () => body.mark(at, to, pick(["bold", "comment:x"])),
    () => body.embed(at, { type: pick(["rule", "break", "poll"]) }),
    () => body.setBlock(at, { type: pick(["paragraph", "heading", "code"]), within }),
  ])();
}

test("whatever a schema requires, its document is valid and has the letters of the text", async (t) => {
  const limited = ["heading block*", "heading paragraph block+", "heading paragraph", "paragraph"].map((content) => schemaOf(content));
  const roll = random(Number(process.env.REJOIN_SEED ?? 1));
  for (const schema of [basic, schemaOf("block+"), schemaOf("block+", "paragraph"), ...limited]) {
    for (let round = 0; round < 5; round += 1) {
      const body = await newText(t);
      const view = await viewOf(body, schema);
      for (let n = 0; n < 40; n += 1) {
        editByChance(roll, view, body);
        await tick();
        view.state.doc.check();
        const shown = textOf(flatten(view.state.doc.children, new Vocabulary(schema)));
        assert.equal(shown, body.value.padEnd(shown.length, "\n"), schema.topNodeType.spec.content);
      }
    }
  }
});

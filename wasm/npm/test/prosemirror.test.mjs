// The ProseMirror binding with several schemas. Its view is a mock, because Node has no DOM.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as tick } from "node:timers/promises";

import { joinBackward, lift, setBlockType, splitBlock, toggleMark, wrapIn } from "@tiptap/pm/commands";
import { Schema } from "prosemirror-model";
import { schema as basic } from "prosemirror-schema-basic";
import { addListNodes } from "prosemirror-schema-list";
import { EditorState, TextSelection } from "prosemirror-state";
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

async function viewOf(body, schema) {
  const plugin = prosemirror(body);
  const view = { dom: new EventTarget(), state: EditorState.create({ schema, plugins: [plugin] }) };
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

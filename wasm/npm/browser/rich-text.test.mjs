// Editors on a native text, mostly ProseMirror and TipTap. The devices are simulated in one page.
import assert from "node:assert/strict";
import { test } from "node:test";

import { launch, page as open, profile, serve, until } from "./harness.mjs";

async function start(t, ...kinds) {
  const server = await serve();
  t.after(() => server.close());
  const page = await open(t, await launch(t, await profile(t)), `${server.url}widgets`);
  await page.evaluate(async (kinds) => {
    const { network, schema, widgets } = rejoin;
    const net = await network(2);
    const first = await net.dbs[0].create(schema);
    const boards = [first, await net.dbs[1].join(await first.$.ticket(), schema)];
    const settle = () => net.settle(boards).then(() => new Promise((resolve) => setTimeout(resolve)));
    Object.assign(globalThis, { net, boards, settle, all: kinds.map((kind, at) => widgets[kind](boards[at].body)) });
    await settle();
  }, kinds);
  return page;
}

const PIXEL = "data:image/gif;base64,R0lGODlhAQABAAAAACH5BAEKAAEALAAAAAABAAEAAAICTAEAOw==";

test("what TipTap writes follows the conventions, and ProseMirror shows it", async (t) => {
  const page = await start(t, "tiptap", "prosemirror");
  const html = `<h2>Plan</h2><p><b>a<i>b</i></b><br><a href="https://example.org">c</a></p><ul><li><p>d</p><ol><li>e</li></ol><p>f</p></li><li>g</li></ul>
    <blockquote>h</blockquote><pre><code class="language-js">i\nj</code></pre><hr><p>k</p>`;
  const [spans, doc] = await page.evaluate(async (html, src) => {
    all[0].editor.chain().setContent(html).focus("end").setImage({ src, alt: "Dot" }).run();
    await settle();
    return [boards[1].body.spans(), all[1].view.state.doc.toString()];
  }, html, PIXEL);
  const blocks = spans.flatMap(({ marks }) => marks.block ?? []);
  const [bullet, code] = [{ type: "paragraph", within: ["bullet"] }, { type: "code", language: "js" }];
  const nested = { type: "paragraph", within: ["bullet", "number"] };
  assert.deepEqual(blocks, [{ type: "heading", level: 2 }, bullet, nested, { ...bullet, continues: true }, bullet, { type: "paragraph", within: ["quote"] }, code, code]);
  assert.deepEqual(spans.flatMap(({ marks }) => marks.embed ?? []), [{ type: "break" }, { type: "rule" }, { type: "image", src: PIXEL, alt: "Dot" }]);
  assert.deepEqual(spans.slice(2, 6).map(({ marks }) => marks), [{ bold: true }, { bold: true, italic: true }, { embed: { type: "break" } }, { link: "https://example.org" }]);
  const list = 'bullet_list(list_item(paragraph("d"), ordered_list(list_item(paragraph("e"))), paragraph("f")), list_item(paragraph("g")))';
  const rest = 'blockquote(paragraph("h")), code_block("i\\nj"), horizontal_rule, paragraph("k"), paragraph(image)';
  assert.equal(doc, `doc(heading("Plan"), paragraph(strong("a"), em(strong("b")), hard_break, link("c")), ${list}, ${rest})`);
});

test("marks that an editor cannot show stay in the text, and no link runs a script", async (t) => {
  const page = await start(t, "prosemirror");
  const [html, spans] = await page.evaluate(async () => {
    await boards[1].body.edit((it) => {
      it.insert(0, "abcd");
      it.mark(0, 2, "underline");
      it.mark(2, 4, "link", " java\tscript:alert(1)");
      it.embed(4, { type: "poll" });
      it.setBlock(0, { type: "heading", level: "1 onclick", within: [7, "quote"] });
    });
    await settle();
    all[0].select(1);
    all[0].type("x");
    await settle();
    return [all[0].element.innerHTML, boards[1].body.spans()];
  });
  assert.equal(html, "<blockquote><h1>axbcd\ufffc</h1></blockquote>");
  assert.deepEqual(spans.map(({ text, marks }) => [text, ...Object.keys(marks)]), [["axb", "underline"], ["cd", "link"], ["\ufffc", "embed"], ["\n", "block"]]);
});

test("undo in TipTap keeps working after another user has split and formatted the paragraph", async (t) => {
  const page = await start(t, "tiptap", "tiptap");
  const html = await page.evaluate(async () => {
    await boards[1].body.set("ab\n");
    await settle();
    all[0].select(2);
    all[0].type("mine");
    await settle();
    all[1].editor.chain().selectAll().setBold().setTextSelection(2).splitBlock().setTextSelection(1).setHeading({ level: 1 }).run();
    await settle();
    all[0].editor.commands.undo();
    await settle();
    return all.map(({ editor }) => editor.getHTML());
  });
  assert.deepEqual(html, Array(2).fill("<h1><strong>a</strong></h1><p><strong>b</strong></p>"));
});

// Regression: adding a plugin restarts the binding, which dropped the user's edits until it had shown the text again.
test("a plugin that is added, as by a menu, loses no edit and no composition", async (t) => {
  const page = await start(t, "tiptap");
  const add = "all[0].editor.registerPlugin(new rejoin.Plugin({}))";
  await page.evaluate(`all[0].select(0); ${add}; ${add}; all[0].type("a")`);
  const keys = await page.createCDPSession();
  await keys.send("Input.imeSetComposition", { text: "にほ", selectionStart: 2, selectionEnd: 2 });
  await page.evaluate(`void ${add}`);
  await keys.send("Input.insertText", { text: "日本" });
  await until(page, "!all[0].view.composing");
  assert.deepEqual(await page.evaluate("settle().then(() => [all[0].text(), boards[1].body.value])"), ["a日本\n", "a日本\n"]);
});

// Regression: each half was refused by itself, so the emoji was lost.
test("an emoji that is typed as two halves is written, in every editor", async (t) => {
  const page = await start(t);
  // Chromium's remote control cannot send a half, so these are the events that a browser would send.
  const type = async (hasKeys) => {
    for (const data of "🎈x😀".split("")) {
      const init = { bubbles: true, cancelable: true, charCode: data.charCodeAt(0), inputType: "insertText", data };
      const events = [new KeyboardEvent("keypress", init), new InputEvent("beforeinput", init)];
      if (events.slice(hasKeys ? 0 : 1).every((event) => all[0].element.dispatchEvent(event))) document.execCommand("insertText", false, data);
      await new Promise((resolve) => setTimeout(resolve));
    }
  };
  for (const kind of ["textarea", "codemirror", "prosemirror", "tiptap"]) {
    await page.evaluate(`all[0] = rejoin.widgets.${kind}(boards[0].body), 0`);
    for (const hasKeys of [true, false]) {
      await page.evaluate(`boards[0].body.set("ab\\ncd\\n").then(settle).then(() => all[0].select(1, 4))`);
      await page.evaluate(type, hasKeys);
      assert.deepEqual(await page.evaluate("settle().then(() => [all[0].text(), boards[1].body.value])"), Array(2).fill("a🎈x😀d\n"), kind);
    }
    await page.evaluate("all[0].end()");
  }
});

test("opening a text writes nothing, and an edit that cannot be written is removed", async (t) => {
  const page = await start(t);
  const outcome = await page.evaluate(async () => {
    const [{ body }] = boards;
    await body.edit((it) => [it.insert(0, "a\r"), it.setBlock(0, { type: "heading", level: 1 })]);
    const [rich, plain] = [rejoin.widgets.tiptap(body), rejoin.widgets.codemirror(body)];
    await settle();
    const [opened, codes] = [body.value, []];
    addEventListener("error", (event) => (event.preventDefault(), codes.push(event.error.code)));
    for (const widget of [rich, plain]) widget.type("\ud83d");
    await settle();
    return [opened, codes, rich.text().includes("\ud83d"), plain.text().trimEnd()];
  });
  assert.deepEqual(outcome, ["a\r\n", ["VALUE", "VALUE"], false, "a␍"]);
});

/** Runs in the page: random commands in two editors. Returns the first difference between an editor and a new one on its text. */
async function editByChance(seed) {
  const roll = rejoin.random(seed);
  const commands = [
    ...["a", "bc ", "😀", "word "].flatMap((letters) => Array(2).fill((it) => it.insertContent({ type: "text", text: letters }))),
    ...["enter", "enter", "deleteSelection", "joinBackward", "toggleBold", "toggleItalic", "toggleBulletList", "toggleOrderedList"].map((name) => (it) => it[name]()),
    ...["toggleBlockquote", "toggleCodeBlock", "setHorizontalRule", "setHardBreak", "undo"].map((name) => (it) => it[name]()),
    (it) => it.toggleHeading({ level: 2 }),
    (it) => it.sinkListItem("listItem"),
  ];
  for (let n = 0; n < 400; n += 1) {
    const at = roll(2);
    const [widget, { body }] = [all[at], boards[at]];
    const letters = body.units("chars");
    const place = (index) => Math.min(letters.slice(0, Math.min(index, letters.length)).length, Math.max(0, body.length - 1));
    const from = roll(letters.length + 1);
    widget.select(place(from), place(from + (roll(3) === 0 ? roll(5) : 0)));
    try {
      commands[roll(commands.length)](widget.editor.commands);
    } catch (error) {
      // TipTap rejects some commands by throwing.
      if (error.name === "RejoinError") throw error;
    }
    await null;
    if (roll(15) === 0) net.cut(0, 1);
    if (roll(6) > 0) continue;
    net.heal(0, 1);
    await settle();
    await settle();
    for (const it of all) if (it.text().replaceAll("\n", "") !== body.value.replaceAll("\n", "")) return [n, it.text(), body.value];
  }
  net.heal(0, 1);
  await settle();
  // A changed mark makes both editors read the whole text.
  await boards[0].body.mark(0, boards[0].body.length, "other");
  await settle();
  const fresh = rejoin.widgets.tiptap(boards[0].body);
  await settle();
  const html = [...all, fresh].map(({ editor }) => editor.getHTML());
  return new Set(html).size === 1 && html[0].length > 300 ? "equal" : html;
}

test("400 random commands in two editors converge across partitions", async (t) => {
  const page = await start(t, "tiptap", "tiptap");
  assert.equal(await page.evaluate(editByChance, Number(process.env.REJOIN_SEED ?? 1)), "equal");
});

// Regression: each of the steps copied the whole text, which blocked both pages for seconds.
test("indenting 8,000 lines in CodeMirror reaches the other editor, whose caret stays with its letter", async (t) => {
  const page = await start(t, "codemirror", "codemirror");
  const [texts, caret] = await page.evaluate(async () => {
    await boards[0].body.set("let x = 1;\n".repeat(8000));
    await settle();
    all[1].select(11 * 5000 + 4);
    all[0].view.dispatch({ changes: Array.from({ length: 8000 }, (_, line) => ({ from: 11 * line, insert: "  " })) });
    await settle();
    return [all.map((widget) => widget.text()), all[1].caret()];
  });
  for (const text of texts) assert.ok(text === "  let x = 1;\n".repeat(8000));
  assert.equal(caret, 13 * 5000 + 6);
});

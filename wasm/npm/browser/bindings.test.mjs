import assert from "node:assert/strict";
import { test } from "node:test";

import { launch, page as open, profile, serve } from "./harness.mjs";

/** Opens a page with three boards of one text, each bound to its own element or editor. */
async function start(t, path, begin, isNative = false) {
  const server = await serve();
  t.after(() => server.close());
  const browser = await launch(t, await profile(t));
  const page = await open(t, browser, server.url + path);
  await page.evaluate(async (isNative) => {
    const { doc, network } = globalThis.rejoin;
    const text = globalThis.rejoin[isNative ? "nativeText" : "text"];
    const net = await network(3);
    const schema = { body: text(), note: doc() };
    const first = await net.dbs[0].create(schema);
    const ticket = await first.$.ticket();
    const boards = [first, await net.dbs[1].join(ticket, schema), await net.dbs[2].join(ticket, schema)];
    const { random, places } = await import("/scripts/random.mjs");
    Object.assign(globalThis, { net, boards, random, places });
    // The third board writes this, because the tests do not use its undo.
    await boards[2].body.set("begin 👩‍👩‍👧‍👦\r\n<mark>".replace("\r", isNative ? "" : "\r"));
    await net.settle(boards);
  }, isNative);
  await page.evaluate(begin);
  return page;
}

/** Runs in the page: random edits in the first two elements, while the third has a selection. */
async function editByChance(seed, elements) {
  const { net, boards, random, places } = globalThis;
  const roll = random(seed);
  const pieces = ["a", "bc", " ", "é", "\n", "😀", "👩‍👩‍👧‍👦", "🏳️‍🎈", "aa"];
  const third = elements[2];
  third.select(third.text().indexOf("<mark>"), third.text().indexOf("<mark>") + 6);
  for (let n = 0; n < 500; n += 1) {
    const element = elements[roll(2)];
    const text = element.text();
    const mark = text.indexOf("<mark>");
    const all = places(text).filter((at) => at <= mark || at >= mark + 6);
    const first = roll(all.length);
    const from = all[first];
    let to = roll(3) === 0 ? all[Math.min(all.length - 1, first + roll(3))] : from;
    if (from <= mark && to > mark) to = from;
    element.select(from, to);
    if (to > from && roll(2) === 0) element.remove();
    else element.type(pieces[roll(pieces.length)]);
    if (roll(12) === 0) element.undo();
    if (roll(5) === 0) await null;
    if (roll(20) === 0) net.isolate(roll(3));
    if (roll(20) === 0) {
      net.healAll();
      await net.settle(boards);
    }
  }
  net.healAll();
  await net.settle(boards);
  // Elements are notified asynchronously.
  await new Promise((resolve) => setTimeout(resolve, 0));
  return { texts: boards.map((board) => board.body.value), shown: elements.map((it) => it.text()), selected: third.selected() };
}

function check({ texts, shown, selected }) {
  assert.equal(new Set([...texts, ...shown]).size, 1, JSON.stringify([texts, shown]));
  assert.ok(texts[0].isWellFormed() && texts[0].length > 50);
  assert.ok(!texts[0].includes("\r"));
  assert.equal(selected, "<mark>", texts[0]);
}

const textareas = () => {
  const { boards } = globalThis;
  globalThis.ends = [];
  globalThis.elements = boards.map((board) => {
    const area = document.body.appendChild(document.createElement("textarea"));
    globalThis.ends.push(globalThis.rejoin.bindTextarea(board.body, area));
    const command = (name, value) => {
      area.focus();
      document.execCommand(name, false, value);
    };
    return {
      text: () => area.value,
      select: (from, to) => area.setSelectionRange(from, to),
      selected: () => area.value.slice(area.selectionStart, area.selectionEnd),
      remove: () => command("delete"),
      type: (letters) => command("insertText", letters),
      undo: () => area.dispatchEvent(new KeyboardEvent("keydown", { key: "z", ctrlKey: true, cancelable: true })),
    };
  });
};

test("500 edits in two textareas converge across partitions, and a third keeps its selection", async (t) => {
  const page = await start(t, "", textareas);
  check(await page.evaluate(`(${editByChance})(1, globalThis.elements)`));
});

test("remote edits do not disturb an input method, and undo keeps them", async (t) => {
  const page = await start(t, "", textareas);
  const area = (await page.$$("textarea"))[0];
  await area.evaluate((it) => (it.focus(), it.setSelectionRange(6, 6)));
  await page.keyboard.type("typed ");
  const typed = "begin typed 👩‍👩‍👧‍👦\n<mark>";
  assert.deepEqual(await page.evaluate(() => [globalThis.boards[0].body.value, globalThis.elements[0].text()]), [typed, typed]);
  const keys = await page.createCDPSession();
  await keys.send("Input.imeSetComposition", { text: "にほ", selectionStart: 2, selectionEnd: 2 });
  await page.evaluate(async () => {
    await globalThis.boards[1].body.splice(0, 0, "others 🎈 ");
    await globalThis.net.settle(globalThis.boards);
  });
  assert.equal(await area.evaluate((it) => it.value), "begin typed にほ👩‍👩‍👧‍👦\n<mark>", "nothing moves under the input method");
  await keys.send("Input.imeSetComposition", { text: "にほん", selectionStart: 3, selectionEnd: 3 });
  await keys.send("Input.insertText", { text: "日本" });
  const now = "others 🎈 begin typed 日本👩‍👩‍👧‍👦\n<mark>";
  assert.deepEqual(await page.evaluate(() => [globalThis.boards[0].body.value, globalThis.elements[0].text()]), [now, now]);
  assert.equal(await area.evaluate((it) => it.value.slice(0, it.selectionStart)), "others 🎈 begin typed 日本", "the caret is behind it");
  await page.keyboard.down("Control");
  for (let n = 0; n < 20; n += 1) await page.keyboard.press("z");
  await page.keyboard.up("Control");
  const back = "others 🎈 begin 👩‍👩‍👧‍👦\n<mark>";
  assert.deepEqual(await page.evaluate(() => [globalThis.boards[0].body.value, globalThis.elements[0].text()]), [back, back]);
  await page.keyboard.down("Control");
  for (let n = 0; n < 20; n += 1) await page.keyboard.press("y");
  await page.keyboard.up("Control");
  assert.equal(await page.evaluate(() => globalThis.boards[0].body.value), now);
});

test("an ended binding syncs nothing, and a failed write is not shown", async (t) => {
  const page = await start(t, "", textareas);
  const shown = await page.evaluate(async () => {
    const { boards, elements, ends } = globalThis;
    ends[0]();
    const before = elements[0].text();
    await boards[0].body.splice(0, 0, "unseen ");
    await globalThis.net.settle(boards);
    elements[0].type("alone ");
    return [elements[0].text().replace("alone ", "") === before, boards[0].body.value.includes("alone")];
  });
  assert.deepEqual(shown, [true, false]);
  const refused = await page.evaluate(async () => {
    const { elements, net } = globalThis;
    const before = elements[1].text();
    await net.close();
    const said = new Promise((resolve) => addEventListener("error", (event) => (event.preventDefault(), resolve(event.error.code)), { once: true }));
    elements[1].select(2, 4);
    elements[1].type("lost ");
    const { selectionStart, selectionEnd } = document.querySelectorAll("textarea")[1];
    return [await said, elements[1].text() === before, selectionStart, selectionEnd];
  });
  assert.deepEqual(refused, ["STORE", true, 2, 4]);
});

test("the document module loads only on demand, and only once", async (t) => {
  const server = await serve();
  t.after(() => server.close());
  const page = await open(t, await launch(t, await profile(t)), server.url);
  const loaded = await page.evaluate(async () => {
    const { counter, loadDocuments, open, text } = globalThis.rejoin;
    const modules = () => performance.getEntriesByType("resource").filter((it) => it.name.endsWith("document_bg.wasm")).length;
    const db = await open({ volatile: true });
    const plain = await db.create({ likes: counter() });
    const counts = [modules()];
    let code;
    try {
      db.space(plain.$.name, { body: text() });
    } catch (error) {
      code = error.code;
    }
    await Promise.all([loadDocuments(), loadDocuments()]);
    const board = db.space(plain.$.name, { body: text() });
    await board.body.splice(0, 0, "🎈");
    counts.push(modules());
    await db.close();
    return [...counts, code, board.body.length];
  });
  assert.deepEqual(loaded, [0, 1, "NOT_LOADED", 2]);
});

const editors = () => {
  const { boards } = globalThis;
  const { EditorState, EditorView, codemirror } = globalThis.rejoin;
  globalThis.elements = boards.map((board, at) => {
    const doc = at === 0 ? "what the editor held goes" : board.body.value;
    const view = new EditorView({ state: EditorState.create({ doc, extensions: [codemirror(board.body)] }), parent: document.body });
    const range = () => view.state.selection.main;
    return {
      view,
      text: () => view.state.doc.toString(),
      select: (anchor, head) => view.dispatch({ selection: { anchor, head } }),
      selected: () => view.state.sliceDoc(range().from, range().to),
      remove: () => view.dispatch(view.state.replaceSelection("")),
      type: (letters) => view.dispatch(view.state.replaceSelection(letters), { userEvent: "input.type" }),
      undo: () => view.contentDOM.dispatchEvent(new KeyboardEvent("keydown", { key: "z", ctrlKey: true, cancelable: true })),
    };
  });
};

test("500 edits in two editors converge across partitions, and a third keeps its selection", async (t) => {
  const page = await start(t, "editor", editors);
  check(await page.evaluate(`(${editByChance})(2, globalThis.elements)`));
});

test("500 edits of a native text converge across partitions, in textareas and in editors", async (t) => {
  for (const [path, widgets] of [["", textareas], ["editor", editors]]) {
    check(await (await start(t, path, widgets, true)).evaluate(`(${editByChance})(3, globalThis.elements)`));
  }
});

test("an editor handles typing, and changes at several positions at once", async (t) => {
  const page = await start(t, "editor", editors);
  await page.evaluate(() => {
    const { view } = globalThis.elements[0];
    view.focus();
    view.dispatch({ selection: { anchor: 6 } });
  });
  await page.keyboard.type("typed 🎈 ");
  await page.evaluate(async () => {
    const { boards, elements, net } = globalThis;
    const { view } = elements[0];
    const end = view.state.doc.length;
    // A concurrent edit: the editor is notified of it after its own change.
    boards[0].body.splice(0, 0, "0 ");
    view.dispatch({ changes: [{ from: 0, to: 1, insert: "B" }, { from: 5, insert: "!" }, { from: end, insert: " 🏁" }] });
    await net.settle(boards);
  });
  const want = "0 Begin! typed 🎈 👩‍👩‍👧‍👦\n<mark> 🏁";
  assert.deepEqual(await page.evaluate(() => globalThis.elements.map((it) => it.text())), [want, want, want]);
  await page.keyboard.down("Control");
  await page.keyboard.press("z");
  await page.keyboard.up("Control");
  assert.ok(!(await page.evaluate(() => globalThis.elements[0].text())).includes("🏁"));
});

// Regression: Ctrl-Z did nothing in a textarea with a Russian layout, and CodeMirror ignored the undo of a menu.
// Both reverted edits while they were read-only.
test("undo works in any layout and from a menu, unless the editor is read-only", async (t) => {
  for (const [path, widgets] of [["", textareas], ["editor", editors]]) {
    const page = await start(t, path, widgets, true);
    const seen = await page.evaluate(() => {
      const [{ view, select, type }] = globalThis.elements;
      const element = view?.contentDOM ?? document.querySelector("textarea");
      const key = (key, code, keyCode) => element.dispatchEvent(new KeyboardEvent("keydown", { key, code, keyCode, ctrlKey: true, cancelable: true }));
      const menu = (inputType) => element.dispatchEvent(new InputEvent("beforeinput", { inputType, cancelable: true }));
      const lock = () => {
        const { EditorState, StateEffect } = globalThis.rejoin;
        if (view === undefined) element.readOnly = true;
        else view.dispatch({ effects: StateEffect.appendConfig.of(EditorState.readOnly.of(true)) });
      };
      select(0, 0);
      const acts = {
        typed: () => type("!"),
        russianUndo: () => key("я", "KeyZ", 90),
        germanRedo: () => key("y", "KeyZ", 89),
        menuUndo: () => menu("historyUndo"),
        menuRedo: () => menu("historyRedo"),
        lockedUndo: () => (lock(), key("z", "KeyZ", 90)),
      };
      return Object.entries(acts).map(([name, act]) => (act(), `${name} ${globalThis.boards[0].body.value[0]}`));
    });
    assert.deepEqual(seen, ["typed !", "russianUndo b", "germanRedo !", "menuUndo b", "menuRedo !", "lockedUndo !"], path);
  }
});

// Regression: a filter of the app dropped a remote edit, and the user's next letters went to the wrong place.
test("an editor's filters stop the user's edits, and not those of other devices", async (t) => {
  const page = await start(t, "editor", editors, true);
  const texts = await page.evaluate(async () => {
    const { boards, elements, net, rejoin } = globalThis;
    const [{ view, select, text, type }] = elements;
    const protectsStart = rejoin.EditorState.changeFilter.of(({ changes }) => !changes.touchesRange(0));
    view.dispatch({ effects: rejoin.StateEffect.appendConfig.of(protectsStart) });
    await boards[1].body.insert(0, "remote ");
    await net.settle(boards);
    select(0, 0);
    type("refused ");
    select(text().length, text().length);
    type("!");
    return [text(), boards[0].body.value];
  });
  assert.deepEqual(texts, Array(2).fill("remote begin 👩‍👩‍👧‍👦\n<mark>!"));
});

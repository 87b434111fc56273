// Each editor on a native text, in two browsers that sync through a native node.
import assert from "node:assert/strict";
import { test } from "node:test";

import { launch, page as open, profile, serve, until } from "./harness.mjs";
import { withBoard } from "./hub.mjs";

const FAMILY = "👩‍👩‍👧‍👦";
const shown = (page) => page.evaluate("widget.text()");
const shows = (page, text) => until(page, `widget.text() === ${JSON.stringify(text)} && board.body.value === widget.text()`).catch(async () => assert.equal(await shown(page), text));

async function press(page, key, times) {
  await page.keyboard.down("Control");
  for (let n = 0; n < times; n += 1) await page.keyboard.press(key);
  await page.keyboard.up("Control");
}

test("editors in two browsers", async (t) => {
  const [server, { ticket }] = [await serve(), await withBoard(t)];
  t.after(() => server.close());
  const person = async (name) => {
    const page = await open(t, await launch(t, await profile(t)), `${server.url}widgets`);
    await page.evaluate(async (name, ticket) => Object.assign(globalThis, { user: { name }, ticket, db: await rejoin.open({ name: "app" }) }) && 0, name, ticket);
    return page;
  };
  const pages = [await person("Ada"), await person("<i>Bo")];
  const [ada, bo] = pages;

  for (const kind of ["textarea", "codemirror", "prosemirror", "tiptap"]) {
    const first = `one ${FAMILY}\ntwo\n`;
    for (const page of pages) {
      await page.evaluate(async (kind, first) => {
        document.body.replaceChildren();
        const space = await db.join(ticket, { [kind]: rejoin.schema.body });
        globalThis.board = { body: space[kind] };
        await board.body.set(first);
        globalThis.widget = rejoin.widgets[kind](board.body, { user });
      }, kind, first);
      await shows(page, first);
    }
    const [a, b] = ["Ada types 🎈 fast, ", "Bo é too, "];
    const typed = `${a}one ${FAMILY}\n${b}two\n`;

    await t.test(`${kind}: two users type at once, and see each other's carets`, async () => {
      await ada.evaluate("widget.select(0)");
      await bo.evaluate("widget.select(widget.text().indexOf('two'))");
      await Promise.all([ada.keyboard.type(a, { delay: 10 }), bo.keyboard.type(b, { delay: 15 })]);
      for (const [page, name, before] of [[ada, "<i>Bo", b], [bo, "Ada", a]]) {
        await shows(page, typed);
        const isThere = (name, before) => {
          const caret = [...document.querySelectorAll(".rejoin-caret")].find((it) => it.textContent === name);
          if (caret === undefined) return false;
          const range = new Range();
          range.setStart(document.body, 0);
          range.setEndBefore(caret);
          return range.toString().endsWith(before);
        };
        await until(page, `(${isThere})(${JSON.stringify(name)}, ${JSON.stringify(before)})`);
      }
    });

    const composed = `${a}日本one ${FAMILY}\n${b}two\n`;
    await t.test(`${kind}: remote edits in the same line do not end a composition`, async () => {
      const keys = await ada.createCDPSession();
      await ada.evaluate("globalThis.begun = 0; widget.element.addEventListener('compositionstart', () => (begun += 1))");
      await keys.send("Input.imeSetComposition", { text: "にほ", selectionStart: 2, selectionEnd: 2 });
      await bo.evaluate("widget.select(0)");
      await bo.keyboard.type("🎈 ");
      await until(ada, "board.body.value.startsWith('🎈 ')");
      assert.ok((await shown(ada)).startsWith(`${a}にほone`), "nothing moves under the input method");
      await keys.send("Input.imeSetComposition", { text: "にほん", selectionStart: 3, selectionEnd: 3 });
      await keys.send("Input.insertText", { text: "日本" });
      for (const page of pages) await shows(page, `🎈 ${composed}`);
      assert.deepEqual(await ada.evaluate("[begun, widget.caret()]"), [1, `🎈 ${a}日本`.length]);
    });

    await t.test(`${kind}: undo reverts only the user's own edits`, async () => {
      await press(ada, "z", 25);
      for (const page of pages) await shows(page, `🎈 one ${FAMILY}\n${b}two\n`);
      await press(ada, "y", 25);
      for (const page of pages) await shows(page, `🎈 ${composed}`);
    });

    await t.test(`${kind}: a selection shows until its editor ends`, async () => {
      await bo.evaluate("widget.select(3, 6)");
      await until(ada, `[...document.querySelectorAll("span[style*=background-color]")].some((it) => it.textContent === "Ada")`);
      await bo.evaluate("widget.end()");
      await until(ada, `document.querySelector(".rejoin-caret") === null`);
      await ada.keyboard.type("!");
      await until(bo, "board.body.value.includes('!')");
      assert.deepEqual(await bo.evaluate(`[widget.text().includes("!"), document.querySelector(".rejoin-caret")]`), [false, null]);
      await ada.evaluate("widget.end()");
    });
  }
});

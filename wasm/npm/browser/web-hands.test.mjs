// Tests the shared board (examples/web) on a phone, by keyboard, across versions, and with restricted browsers.
import assert from "node:assert/strict";
import { test } from "node:test";

import { build } from "../../../examples/web/build.mjs";
import { Served, add, card, click, equal, grip, middle, person, rename, says, shown, shows, tab, text } from "./board.mjs";
import { Hub } from "./hub.mjs";

const focused = (page) => page.evaluate(() => document.activeElement.getAttribute("aria-label") ?? document.activeElement.id);

test("on a phone nothing is out of reach, and a finger moves cards", async (t) => {
  const served = await Served.start(t);
  const page = await person(t, served.address, { width: 390, height: 844, isPhone: true });
  for (const title of ["Order seeds", `A title ${"that goes on ".repeat(12)}${"x".repeat(80)}`]) await add(page, "todo", title);
  await add(page, "done", "Clear the path");
  await page.type("#new-tag", `${"long".repeat(10)}\n`);
  const far = await page.evaluate(async () => {
    if (document.documentElement.scrollWidth > innerWidth) return [`the page is ${document.documentElement.scrollWidth} wide`];
    const found = [];
    for (const one of document.querySelectorAll("button, input, textarea, label")) {
      if (!one.checkVisibility({ opacityProperty: true }) || one.closest("dialog, .away")) continue;
      one.scrollIntoView({ block: "center", behavior: "instant" });
      const { left, right, top, height } = one.getBoundingClientRect();
      const on = document.elementFromPoint((left + right) / 2, top + height / 2);
      const isReached = left >= 0 && right <= innerWidth && (one.contains(on) || on?.contains(one));
      if (!isReached) found.push(`${one.id || one.ariaLabel}: ${[left, right, top]}, under ${on?.className}`);
    }
    return found;
  });
  assert.deepEqual(far, []);
  await page.evaluate("scrollTo(0, 0)");
  const from = await middle(await grip(page, "Order seeds"));
  const finger = await page.touchscreen.touchStart(from.x, from.y);
  // The cards below shift during the drag, so aim again at each step.
  for (let step = 1; step <= 5; step += 1) {
    const { y } = await middle(await card(page, "Clear the path"));
    await finger.move(from.x, from.y + ((y - 10 - from.y) * step) / 5);
  }
  await finger.end();
  await page.waitForFunction("document.querySelectorAll('[data-column=done] .card').length === 2");
  assert.deepEqual((await shown(page)).cards.done, ["Order seeds", "Clear the path"]);
});

test("the board works by keyboard, and respects reduced motion", async (t) => {
  const served = await Served.start(t);
  const page = await person(t, served.address, { features: [{ name: "prefers-reduced-motion", value: "reduce" }] });
  await add(page, "todo", "One");
  await page.keyboard.type("Two\n");
  await (await grip(page, "Two")).focus();
  await page.keyboard.press("ArrowUp");
  await page.waitForFunction("document.querySelector('.title').textContent === 'Two'");
  assert.match(await focused(page), /^Move Two/);
  assert.equal(await text(page, "#moved"), "Two: To do, 1 of 2");
  await page.keyboard.press("ArrowRight");
  await page.waitForSelector("[data-column=doing] .card");
  assert.match(await focused(page), /^Move Two/);
  assert.equal(await page.evaluate("document.getAnimations().length"), 0);
  await page.keyboard.press("Enter");
  assert.equal(await focused(page), "Rename");
  await page.keyboard.press("Enter");
  await page.keyboard.type("Three\n");
  await card(page, "Three");
  assert.equal(await focused(page), "Three: rename");
  const outline = await page.evaluate("getComputedStyle(document.activeElement).outlineStyle");
  assert.equal(outline, "solid", "the focus is visible");
  await page.keyboard.down("Control");
  await page.keyboard.press("z");
  await card(page, "Two");
  await page.keyboard.press("z");
  await page.waitForSelector("[data-column=doing] .cards:empty");
  await page.keyboard.press("y");
  await page.keyboard.up("Control");
  await page.waitForSelector("[data-column=doing] .card");
  await click(page, "Move Two: arrow keys, or press for a menu");
  await click(page, "Remove");
  await page.waitForFunction("document.querySelectorAll('.card').length === 1");
  await click(page, "Undo");
  await page.waitForFunction("document.querySelectorAll('.card').length === 2");
});

// An open field wrote its old title back, although its user had typed nothing.
test("a title field writes only what its user has typed, also if a peer renames or removes the card", async (t) => {
  const served = await Served.start(t);
  const [ada, bo] = [await person(t, served.address), await person(t, served.address)];
  await says(ada, "Everything on");
  await add(ada, "doing", "Bread");
  await click(ada, "Bread: rename");
  await rename(bo, "Bread", "Butter");
  await grip(ada, "Butter");
  await ada.keyboard.press("Enter");
  await ada.waitForSelector(".draft", { hidden: true });
  assert.deepEqual((await equal(served, ada, bo)).cards.doing, ["Butter"]);

  await click(ada, "Butter: rename");
  await ada.keyboard.type("Salt");
  await (await grip(bo, "Butter")).click();
  await click(bo, "Remove");
  await shows([ada, bo], { doing: ["Salt"] });
});

test("Ctrl-Z works in a Russian layout, and the Undo of a removal never undoes later typing", async (t) => {
  const served = await Served.start(t);
  const page = await person(t, served.address);
  await says(page, "Everything on");
  await add(page, "todo", "Bread");
  await (await grip(page, "Bread")).click();
  await click(page, "Remove");
  await shows([page], {});
  await page.evaluate(() => dispatchEvent(new KeyboardEvent("keydown", { key: "я", code: "KeyZ", ctrlKey: true })));
  await shows([page], { todo: ["Bread"] });
  await (await grip(page, "Bread")).click();
  await click(page, "Remove");
  await page.type("#note", "a");
  assert.equal(await page.$eval("#toast", (toast) => toast.hidden), true);
});

test("a new version is announced, and loads once no tab has the old one", async (t) => {
  const served = await Served.start(t);
  const page = await person(t, served.address);
  await page.evaluate("navigator.serviceWorker.ready");
  const outside = (it) => it.$eval('meta[name="outside"]', (meta) => meta.content);
  await page.reload();
  await page.waitForSelector("html.ready");
  const other = await tab(t, page.browser(), served.url);
  await build(served.page, "http://another.example/");
  await page.evaluate("navigator.serviceWorker.getRegistration().then((it) => it.update())");
  await page.waitForSelector('[data-kind="version"]');
  await page.reload();
  await page.waitForSelector("html.ready");
  assert.equal(await outside(page), "", "the other tab still has the old one");
  await other.close();
  await page.reload();
  await page.waitForSelector('meta[content="http://another.example/"]');
  await page.waitForSelector("html.ready");
  await page.waitForSelector("#board:not([hidden])");
});

test("plain http and a bad ticket are explained, and the page stays usable", async (t) => {
  const served = await Served.start(t);
  // Another host by plain http, as a phone would see this machine.
  const args = ["--host-resolver-rules=MAP board.test 127.0.0.1"];
  const page = await person(t, served.address.replace("127.0.0.1", "board.test"), { args });
  assert.equal(await page.evaluate("isSecureContext"), false);
  assert.match(await text(page, '[data-kind="http"]'), /plain http/);
  await add(page, "todo", "Written over plain http");
  await says(page, "Everything on 2 devices");
  await page.click("#share");
  await page.waitForSelector("#share-dialog[open]");
  assert.equal(await text(page, "#reached"), "");
  assert.match(await page.$eval("#link", (input) => input.value), /^http:\/\/board\.test:\d+\/#t=rejoin:[a-z2-7]+$/);
  await page.click("#copy-link");
  await page.waitForFunction("document.getElementById('toast').textContent.startsWith('The link is')");
  await page.reload();
  await card(page, "Written over plain http");

  const strange = await person(t, `${served.url}#t=rejoin:abc`);
  await strange.waitForFunction("/ticket/.test(document.getElementById('toast').textContent)");
  await strange.waitForSelector("#welcome:not([hidden])");
  await strange.type("#new-name", "Mine\n");
  await strange.waitForFunction("document.getElementById('name').textContent === 'Mine'");
});

test("the page works without storage, and reports a deleted database", async (t) => {
  const served = await Served.start(t);
  // As in private windows of some browsers.
  const prepare = "Object.defineProperty(globalThis, 'indexedDB', { value: undefined })";
  const page = await person(t, served.address, { prepare });
  assert.match(await text(page, '[data-kind="open"]'), /cannot keep anything/);
  await click(page, "Go on without keeping");
  await page.waitForSelector('[data-kind="volatile"]');
  await add(page, "todo", "Kept by others");
  await says(page, "Everything on 2 devices");
  assert.deepEqual((await equal(served, page)).cards.todo, ["Kept by others"]);

  const other = await person(t, served.address);
  await card(other, "Kept by others");
  await other.waitForFunction("localStorage['rejoin board'] !== undefined");
  const session = await other.createCDPSession();
  await other.goto("about:blank");
  await session.send("Storage.clearDataForOrigin", { origin: new URL(served.url).origin, storageTypes: "indexeddb" });
  await other.goto(served.url);
  await other.waitForSelector('[data-kind="lost"]');
  assert.match(await text(other, '[data-kind="lost"]'), /has thrown away what this page kept: board\./);
});

// A long link in the note made the page 1,697 px wide.
test("long words stay on the screen, on a phone and on a desk", async (t) => {
  const served = await Served.start(t);
  const link = `https://example.org/${"a1B2".repeat(60)}`;
  const { ticket } = await served.run("new", "W".repeat(60));
  const page = await person(t, `${served.url}#t=${ticket}`);
  for (const field of ["#note", "#new-tag", "[data-column=todo] input", "[data-column=done] input"]) {
    await page.focus(field);
    await page.keyboard.sendCharacter(link);
    await page.keyboard.press("Enter");
  }
  await served.run("here", "W".repeat(60), "--set", JSON.stringify({ name: "W".repeat(40), at: "note:e" }));
  await page.waitForSelector(".caret");
  await (await grip(page, link)).click();
  await click(page, "Remove");
  await page.click("#boards");
  for (const width of [360, 1280]) {
    await page.setViewport({ width, height: 800 });
    const wide = await page.$$eval("html, .top, .acts, .column, .card, .toast, dialog[open]", (all) =>
      all.filter((one) => one.scrollWidth > one.clientWidth || one.getBoundingClientRect().right > innerWidth).map((one) => one.className || one.tagName),
    );
    assert.deepEqual(wide, [], `at ${width} px`);
    assert.ok(await page.$eval("#note", (note) => note.offsetWidth <= note.parentElement.offsetWidth));
  }
});

const paste = (page, field, text) =>
  page.$eval(field, (input, text) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData("text/plain", text);
    input.dispatchEvent(new ClipboardEvent("paste", { clipboardData, cancelable: true }));
  }, text);

test("pasted lines become cards and tags; name, colour and Offline survive a reload", async (t) => {
  const served = await Served.start(t);
  const prepare = "globalThis.dials = 0; WebSocket = class extends WebSocket { constructor(url) { super(url); dials += 1; } }";
  const page = await person(t, served.address, { prepare });
  await paste(page, "#new-tag", "red\ngreen");
  await paste(page, "[data-column=doing] input", "- Seeds\r\n\r\n- Soil\r\n-5 degrees\r\n");
  await card(page, "Soil");
  const { cards, tags } = await equal(served, page);
  assert.deepEqual([cards.doing, tags], [["Seeds", "Soil", "-5 degrees"], ["green", "red"]]);
  await page.click("#undo");
  await page.waitForSelector("[data-column=doing] .cards:empty");
  const me = () => page.$eval("#me", (button) => button.innerHTML);
  const before = await me();
  for (const [state, hasDialled] of [["Offline, as you chose", false], ["Everything on 2 devices", true]]) {
    await page.click("#offline");
    await page.reload();
    await says(page, state);
    assert.deepEqual([await me(), await page.evaluate("dials > 0")], [before, hasDialled]);
  }
});

test("a ticket without an address is explained, in a second tab and after a reload, until a new one works", async (t) => {
  const [served, hub] = await Promise.all([Served.start(t), Hub.empty(t)]);
  const { ticket } = await hub.run("new", "board");
  const first = await person(t, served.url, { warns: /ticket names no/ });
  const page = await tab(t, first.browser(), `${served.url}#t=${ticket}`);
  assert.match(await text(page, "#wait"), /names no address.*rejoin serve --listen/);
  await page.reload();
  await page.waitForSelector("html.ready");
  assert.match(await text(page, "#wait"), /names no address/);
  await hub.serve();
  await page.goto(`${served.url}#t=${(await hub.run("ticket", "board")).ticket}`);
  await says(page, "Everything on 2 devices");
  assert.equal(await text(page, "#wait"), "");
});

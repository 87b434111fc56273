// Tests the shared board (examples/web) with several users: concurrently, offline, and without its server.
import assert from "node:assert/strict";
import { test } from "node:test";

import { Served, add, card, click, equal, grip, middle, nudge, older, person, rename, says, shown, shows, text } from "./board.mjs";

test("two browsers and a native node converge on one board, also after offline writes", async (t) => {
  const served = await Served.start(t);
  const pages = [await person(t, served.address), await person(t, served.address)];
  const [ada, bo] = pages;
  assert.equal(ada.url(), served.url, "the ticket does not stay in the address");
  await says(ada, "Everything on 3 devices");
  await add(ada, "todo", "Order seeds");
  await add(ada, "todo", "Sharpen the tools");
  await card(bo, "Sharpen the tools");
  // Moving a card does not interrupt the user who edits it.
  await click(bo, "Sharpen the tools: rename");
  await bo.keyboard.type("Sharpen ");
  await (await grip(ada, "Sharpen the tools")).focus();
  await ada.keyboard.press("ArrowUp");
  await bo.waitForSelector(".card:first-child .draft");
  await bo.keyboard.type("all tools\n");
  await card(ada, "Sharpen all tools");
  // All three write offline. One browser moves a card, and the other renames it.
  for (const page of pages) await page.click("#offline");
  await says(ada, "Offline, as you chose");
  await says(bo, "Offline, as you chose");
  const from = await middle(await card(ada, "Order seeds"));
  const to = await middle(await ada.$("[data-column=doing]"));
  await ada.mouse.move(from.x, from.y);
  await ada.mouse.down();
  await ada.mouse.move(to.x, to.y, { steps: 5 });
  await ada.mouse.up();
  await ada.waitForSelector("[data-column=doing] .card");
  await click(bo, "Order seeds: rename");
  await bo.keyboard.type("Order seeds and soil\n");
  await ada.type("#note", "Gloves. ");
  await bo.type("#note", "Cake. ");
  await bo.type("#new-tag", "summer\n");
  for (const page of pages) await page.click("#like");
  await served.run("table", "insert", "board/records", "n1", "title=From the node", "column=todo", "rank=100");
  const { key } = (await served.run("table", "ls", "board/records")).find(({ record }) => record.title === "Order seeds");
  await served.run("table", "patch", "board/records", key, "due=7");
  assert.match(await text(ada, "#state"), /^Offline, as you chose: \d+ changes only on this device$/);
  assert.notDeepEqual(await shown(ada), await shown(bo));
  for (const page of pages) await page.click("#offline");
  const { note, ...rest } = await equal(served, ...pages);
  assert.deepEqual(rest, {
    cards: { todo: ["Sharpen all tools", "From the node"], doing: ["Order seeds and soil"], done: [] },
    tags: ["summer"],
    likes: 2,
  });
  assert.deepEqual(note.match(/\w+/g).toSorted(), ["Cake", "Gloves"]);
  assert.equal((await served.run("table", "get", "board/records", key)).record.due, 7, "a field of another program stays");
  await says(bo, "Everything on 3 devices");
});

const isOffered = (page) => page.$eval("#convert", (button) => button.checkVisibility());

async function convert(page, answer = "Convert for all devices") {
  await click(page, "Convert this board…");
  assert.match(await text(page, "dialog[open]"), /Older versions of this app will no longer see/);
  await click(page, answer);
}

test("an older board keeps its list until a user converts it, and two users may do that at once", async (t) => {
  const served = await Served.start(t);
  const { ticket, ids } = await older(served, "Milk", "Bread", "Salt", "Tea");
  const pages = [await person(t, `${served.url}#t=${ticket}`), await person(t, `${served.url}#t=${ticket}`)];
  const [ada, bo] = pages;
  const listed = async () => (await served.run("list", "ls", "older/cards")).map(({ value }) => value.title);
  await card(ada, "Tea");
  await convert(ada, "Keep it as it is");
  await add(ada, "todo", "Rice");
  await nudge(bo, "Rice", "ArrowRight");
  await shows(pages, { todo: ["Milk", "Bread", "Salt", "Tea"], doing: ["Rice"] });
  assert.deepEqual(await listed(), ["Milk", "Bread", "Salt", "Tea", "Rice"]);

  for (const page of pages) await page.click("#offline");
  await convert(ada);
  await ada.waitForFunction("toast.textContent === 'The board is converted'");
  await ada.click("#undo");
  assert.equal(await text(ada, "#toast"), "There is nothing of yours to take back");
  await rename(ada, "Milk", "Oat milk");
  await nudge(ada, "Salt", "Enter");
  await click(ada, "Remove");
  await nudge(ada, "Bread", "ArrowRight");
  await shows([ada], { todo: ["Oat milk", "Tea"], doing: ["Rice", "Bread"] });
  await convert(bo);
  await bo.waitForFunction("toast.textContent === 'The board is converted'");
  // The node still writes as the release does.
  await served.run("map", "put", "older/column", ids[0], '"done"');
  await served.run("list", "set", "older/cards", ids[1], '{"title":"Rye bread","column":"todo"}');
  await served.run("list", "rm", "older/cards", ids[3]);
  await served.run("list", "push", "older/cards", '{"title":"Late"}');
  for (const page of pages) await page.click("#offline");
  await shows(pages, { todo: ["Late"], doing: ["Rice", "Rye bread"], done: ["Oat milk"] });
  assert.match((await listed())[0], /^Update this app/);
  assert.deepEqual(await Promise.all(pages.map(isOffered)), [false, false]);
  // Both cards without a rank have rank 0, so a card between them needs new numbers.
  await served.run("list", "push", "older/cards", '{"title":"Later"}');
  await add(bo, "todo", "New");
  await shows(pages, { todo: ["Late", "Later", "New"], doing: ["Rice", "Rye bread"], done: ["Oat milk"] });
  await nudge(bo, "New", "ArrowUp");
  await shows(pages, { todo: ["Late", "New", "Later"], doing: ["Rice", "Rye bread"], done: ["Oat milk"] });
  await bo.click("#undo");
  await shows(pages, { todo: ["Late", "Later", "New"], doing: ["Rice", "Rye bread"], done: ["Oat milk"] });
});

test("an older board keeps its document until a user converts it, and two conversions give the note once", async (t) => {
  const served = await Served.start(t);
  const { ticket } = await older(served, "Milk");
  const pages = [await person(t, `${served.url}#t=${ticket}`), await person(t, `${served.url}#t=${ticket}`)];
  const [ada, bo] = pages;
  const notes = (text) => Promise.all(pages.map((page) => page.waitForFunction((text) => note.value === text, { polling: 20 }, text)));
  const paths = async () => (await served.run("export", "older")).map(({ path }) => path).filter((path) => path.startsWith("note"));
  await ada.type("#note", "Gloves 🧤");
  await notes("Gloves 🧤");
  assert.deepEqual(await paths(), ["note"]);
  for (const page of pages) {
    await page.click("#offline");
    await convert(page);
    await page.waitForFunction("toast.textContent === 'The board is converted'");
  }
  await bo.focus("#note");
  await bo.keyboard.press("End");
  await bo.keyboard.type("!");
  for (const page of pages) await page.click("#offline");
  await notes("Gloves 🧤!");
  assert.deepEqual((await paths()).toSorted(), ["note", "note-layout", "note-text"]);
  await bo.click("#undo");
  await notes("Gloves 🧤");
  // An emptied note must not show the document again.
  await ada.$eval("#note", (note) => (note.focus(), note.select()));
  await ada.keyboard.press("Backspace");
  await notes("");
});

test("a card that is written before the board has arrived shows in the table layout", async (t) => {
  const served = await Served.start(t);
  const ada = await person(t, served.address);
  await says(ada, "Everything on 2 devices");
  await add(ada, "todo", "Order seeds");
  const bo = await person(t, served.url);
  await bo.type("#new-name", "Mine\n");
  await bo.waitForSelector("#board:not([hidden])");
  await add(bo, "todo", "On a new board");
  assert.equal(await isOffered(bo), false);
  await bo.click("#offline");
  await bo.goto(served.address);
  await bo.waitForFunction("document.getElementById('name').textContent === 'board'");
  assert.equal(await isOffered(bo), false);
  await add(bo, "doing", "Written early");
  await bo.click("#offline");
  await shows([ada, bo], { todo: ["Order seeds"], doing: ["Written early"] });
  assert.equal(await isOffered(bo), false);
  const listed = (await served.run("list", "ls", "board/cards")).map(({ value }) => value.title.slice(0, 15));
  assert.deepEqual(listed.toSorted(), ["Update this app", "Written early"], "what the release shows");
});

test("a joining user sees the progress, also while no peer answers", async (t) => {
  const [served, gone] = await Promise.all([Served.start(t), Served.start(t)]);
  // Record every message that the page shows before the board appears.
  const look = `() => {
    const wait = document.getElementById("wait");
    const text = wait?.hidden === false ? wait.textContent : "";
    if (text !== (said.at(-1) ?? "")) said.push(text);
  }`;
  const prepare = `globalThis.said = []; new MutationObserver(${look}).observe(document, { subtree: true, childList: true, characterData: true, attributes: true })`;
  await served.run("list", "push", "board/cards", '{"title":"From the node"}');
  const joined = await person(t, served.address, { prepare });
  await card(joined, "From the node");
  await joined.waitForFunction("said.at(-1) === ''");
  assert.deepEqual((await joined.evaluate("said")).slice(0, 3), ["Loading", "Opening", "Joining the board"]);

  await gone.stop();
  const alone = await person(t, served.url + gone.address.replace(/.*#/, "#"), { prepare });
  await alone.waitForFunction("/^Nothing has come of this board yet: looking .* No device has answered after [2-9] tries/.test(said.at(-1))");
  await says(alone, "Looking for others");
  await add(alone, "todo", "Written while waiting");
  await alone.waitForFunction("said.at(-1) === ''");
});

test("people see who is here, at which card, and where in the note", async (t) => {
  const served = await Served.start(t);
  const [ada, bo] = [await person(t, served.address), await person(t, served.address)];
  await ada.click("#me");
  await ada.$eval("#my-name", (input) => (input.value = ""));
  await ada.type("#my-name", "Ada\n");
  await click(ada, "Close");
  await bo.waitForSelector('#people [aria-label="Ada is here"]');
  await add(ada, "todo", "Order seeds");
  await (await ada.waitForSelector('::-p-aria([name="Order seeds: rename"])')).focus();
  await bo.waitForSelector('.card .here[title="Ada"]');
  await bo.type("#note", "Bring gloves");
  await ada.waitForFunction("document.getElementById('note').value === 'Bring gloves'");
  await ada.focus("#note");
  await ada.keyboard.press("Home");
  await bo.waitForFunction("document.querySelector('#under .caret')?.previousSibling === null || document.querySelector('#under').textContent.startsWith('Ada')");
  // The caret stays before its letter through remote edits.
  await bo.focus("#note");
  await bo.keyboard.press("End");
  await bo.type("#note", "!");
  await bo.waitForFunction("document.querySelector('#under').textContent.startsWith('AdaBring gloves!')");
  assert.equal(await text(bo, "#note-here"), "Ada is here");
  // An invalid presence value does no harm.
  await served.run("here", "board", "--set", '{"name":7,"color":"red","at":"note:"}');
  await ada.waitForSelector('#people [aria-label="Guest is in the note: go there"]');
  await bo.type("#note", "!");
  await ada.waitForFunction("document.getElementById('note').value === 'Bring gloves!!'");
  for (const page of [ada, bo]) assert.equal(await text(page, "#toast"), "", "nothing went wrong that is worth a word");
});

/** Waits until a key or a value in the board's IndexedDB contains a text. */
function stored(page, ...wanted) {
  return page.waitForFunction(async (store, method, text) => {
    const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open("rejoin board"));
    const all = await result(database.transaction(store).objectStore(store)[method]());
    database.close();
    return all.flat().some((it) => (it.byteLength === undefined ? String(it) : new TextDecoder().decode(it)).includes(text));
  }, { polling: 100 }, ...wanted);
}

test("the page loads and works without its server and without a network", async (t) => {
  const served = await Served.start(t);
  const page = await person(t, served.address);
  await add(page, "todo", "Order seeds");
  await says(page, "Everything on 2 devices");
  await page.evaluate("navigator.serviceWorker.ready");
  const session = await page.createCDPSession();
  const { installabilityErrors } = await session.send("Page.getInstallabilityErrors");
  assert.deepEqual(installabilityErrors, [], "it can be installed");
  assert.match(await served.beside(), /another board may run there; say another one with --port/);
  // What peers hold is stored half a second later. Until then a reload would report the changes as unsynced.
  await stored(page, "facts", "getAllKeys", "elsewhere");
  assert.equal(await served.stop(), 0, "Ctrl-C ends the page and the node");
  for (const [count, title] of [[1, "Written without a server"], [2, "And once more"]]) {
    await page.reload();
    await page.waitForFunction(`document.querySelectorAll(".card").length === ${count}`);
    if (count === 1) await page.waitForFunction("state.textContent.endsWith('is on another device too')");
    await add(page, "done", title);
    await page.waitForFunction(`document.querySelectorAll(".card").length === ${count + 1}`);
    // A card shows before it is stored, and a reload in between loses it.
    await stored(page, "records", "getAll", title);
  }
  assert.match(await text(page, "#state"), /2 changes only on this device$/, "each card is one");
});

// Helpers to serve examples/web as `cargo xtask web` does, and to drive its page.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";

import { program } from "./hub.mjs";
import { launch, profile } from "./harness.mjs";

const RUN = new URL("../../../examples/web/run.mjs", import.meta.url).pathname;

/** What `cargo xtask web` starts: a server with a node beside it. */
export class Served {
  #folder;
  #child;
  /** The URL that the server prints. */
  address = "";

  static async start(t, ...words) {
    const served = new Served();
    served.#folder = await mkdtemp(join(tmpdir(), "rejoin-web-"));
    t.after(async () => {
      await served.stop();
      await rm(served.#folder, { recursive: true, force: true, maxRetries: 10 });
    });
    await served.again(...words);
    return served;
  }

  /** Starts the server with its existing data. */
  async again(...words) {
    const more = words.length > 0 ? words : ["--port", "0"];
    this.#child = spawn("node", [RUN, program(), join(this.#folder, "page"), ...more], { stdio: ["ignore", "pipe", "inherit"] });
    for await (const line of createInterface(this.#child.stdout)) {
      const found = /http:\S+#t=\S+/.exec(line);
      if (found === null) continue;
      this.address = found[0];
      this.#child.stdout.resume();
      return;
    }
    assert.fail("it has ended without an address");
  }

  /** Starts a second server on the same port, and returns its error output. */
  async beside() {
    const words = [RUN, program(), join(this.#folder, "beside"), "--port", new URL(this.url).port];
    return promisify(execFile)("node", words).then(() => "it runs", (error) => error.stderr);
  }

  /** The URL without the ticket. */
  get url() {
    return this.address.replace(/#.*/, "");
  }

  get page() {
    return join(this.#folder, "page");
  }

  /** Runs a command on the node, and returns its JSON output. */
  async run(...words) {
    const { stdout } = await promisify(execFile)(program(), ["--data", `${this.page}-data`, "--json", ...words]);
    return JSON.parse(stdout);
  }

  /** Stops the server as Ctrl-C does, and returns the exit code. */
  async stop() {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return this.#child.exitCode;
    const gone = once(this.#child, "exit");
    this.#child.kill("SIGINT");
    const [code] = await gone;
    return code;
  }
}

/** Opens the page in a new browser. Any page error or policy violation fails the test. */
export async function person(t, url, { args = [], ...how } = {}) {
  return tab(t, await launch(t, await profile(t), args), url, how);
}

/** Another page of the same browser. `prepare` runs in it before anything else. */
export async function tab(t, browser, url, { width = 1280, height = 800, isPhone = false, features = [], prepare = "", warns } = {}) {
  const page = await browser.newPage();
  await page.evaluateOnNewDocument(prepare);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  // The browser itself logs failed connections.
  const expected = (message) =>
    /^(WebSocket connection to |Failed to load resource: net::)/.test(message.text()) || warns?.test(message.text());
  page.on("console", (message) => ["error", "warn"].includes(message.type()) && !expected(message) && errors.push(message.text()));
  t.after(() => assert.deepEqual(errors, []));
  await page.setViewport({ width, height, isMobile: isPhone, hasTouch: isPhone });
  await page.emulateMediaFeatures(features);
  await page.goto(url);
  await page.waitForSelector("html.ready");
  return page;
}

/** What a page shows of the board. */
export const shown = (page) =>
  page.evaluate(() => {
    const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent);
    const column = (name) => texts(`[data-column=${name}] .title`);
    return {
      cards: { todo: column("todo"), doing: column("doing"), done: column("done") },
      tags: texts("#tags span"),
      likes: Number(document.getElementById("likes").textContent),
      note: document.getElementById("note").value,
    };
  });

/** Reads a new board from the node, in the layout that examples/README.md defines. */
export async function held(served) {
  const objects = await served.run("export", "board");
  const at = (path, other) => objects.find((one) => one.path === path)?.value ?? other;
  // A page writes to the list until the board has arrived.
  const early = (await served.run("list", "ls", "board/cards")).filter(({ value }) => value.notice === undefined);
  const cards = new Map(early.map(({ id, value }) => [id, { ...value, column: at("column", {})[id] ?? value.column, rank: 0 }]));
  for (const { key, record } of at("records", [])) cards.set(key, { ...cards.get(key), ...record });
  const ranked = [...cards.values()].sort((a, b) => a.rank - b.rank);
  const column = (name) => ranked.filter((card) => card.column === name).map(({ title }) => title);
  return {
    cards: { todo: column("todo"), doing: column("doing"), done: column("done") },
    tags: at("tags", []).toSorted((a, b) => a.localeCompare(b)),
    likes: at("likes", 0),
    note: at("note-text", ""),
  };
}

/** Waits until the pages show what the node holds, and returns that. */
export async function equal(served, ...pages) {
  for (const end = Date.now() + 30_000; ; await setTimeout(50)) {
    const all = await Promise.all([held(served), ...pages.map(shown)]);
    const [first, ...others] = all.map((one) => JSON.stringify(one));
    if (others.every((one) => one === first)) return all[0];
    if (Date.now() > end) assert.deepEqual(all.slice(1), pages.map(() => all[0]));
  }
}

/** Waits until each page shows these titles in its columns. */
export async function shows(pages, cards) {
  const all = () => Promise.all(pages.map(async (page) => (await shown(page)).cards));
  const expected = pages.map(() => ({ todo: [], doing: [], done: [], ...cards }));
  for (const end = Date.now() + 30_000; Date.now() < end && !isDeepStrictEqual(await all(), expected); ) await setTimeout(50);
  assert.deepEqual(await all(), expected);
}

/** Creates the board `older` on the node as release 0.1.0 does. Returns its ticket, and the ids of its cards. */
export async function older(served, ...titles) {
  const { ticket } = await served.run("new", "older");
  for (const title of titles) await served.run("list", "push", "older/cards", JSON.stringify({ title, column: "todo" }));
  return { ticket, ids: (await served.run("list", "ls", "older/cards")).map(({ id }) => id) };
}

/** Presses a key on the grip of a card. */
export async function nudge(page, title, key) {
  await (await grip(page, title)).focus();
  await page.keyboard.press(key);
}

export async function rename(page, title, to) {
  await click(page, `${title}: rename`);
  await page.keyboard.type(`${to}\n`);
}

export const says = (page, start) =>
  page.waitForFunction((start) => document.getElementById("state").textContent.startsWith(start), { timeout: 30_000 }, start);
export const add = (page, column, title) => page.type(`[data-column=${column}] form input`, `${title}\n`);
export const card = (page, title) => page.waitForSelector(`::-p-xpath(//li[contains(@class, "card")][.//button[text()="${title}"]])`);
export const grip = (page, title) => page.waitForSelector(`::-p-aria([name="Move ${title}: arrow keys, or press for a menu"])`);
export const click = async (page, name) => (await page.waitForSelector(`::-p-aria([name="${name}"])`)).click();
export const text = (page, selector) => page.$eval(selector, (element) => element.textContent);

/** The centre of an element. */
export async function middle(element) {
  const { x, y, width, height } = await element.boundingBox();
  return { x: x + width / 2, y: y + height / 2 };
}

// Tests the playground (examples/playground) as a user would: cut, edit, heal. With SHOTS=FOLDER it saves screenshots there.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { before, after, test } from "node:test";
import { promisify } from "node:util";

import { transform } from "esbuild";

import { build } from "../../../examples/playground/build.mjs";
import { serve } from "../../../examples/page/serve.mjs";
import { launch, profile } from "./harness.mjs";

const program = promisify(execFile);
const PACKAGE = new URL("../", import.meta.url);
let folder;
let server;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "rejoin-playground-"));
  await build(folder);
  server = await serve(folder);
});

after(async () => {
  server?.close();
  await rm(folder, { recursive: true });
});

const STILL = [{ name: "prefers-reduced-motion", value: "reduce" }];
/** For tests that do not check the layout. Drawing the whole page takes half of the CPU time of a run. */
const SMALL = { width: 390, height: 300, features: STILL };

async function playground(t, hash, { width = 1280, height = 800, features = [] } = {}) {
  const browser = await launch(t, await profile(t));
  const page = await browser.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => ["error", "warn"].includes(message.type()) && errors.push(message.text()));
  page.on("requestfailed", (request) => errors.push(`${request.url()} failed`));
  t.after(() => assert.deepEqual(errors, []));
  await page.setViewport({ width, height });
  await page.emulateMediaFeatures(features);
  await page.goto(server.url + hash);
  await page.waitForFunction("document.getElementById('equal').textContent.startsWith('equal')");
  return page;
}

const equal = (page, what) => page.waitForFunction(`document.getElementById("equal").textContent === "equal: ${what}"`);
const ended = (page) => page.waitForFunction("document.getElementById('run').textContent.startsWith('Run')", { timeout: 60_000 });
const text = (page, selector) => page.$eval(selector, (element) => element.textContent);
const number = (words) => Number(words.replace(",", ""));
const missing = async (page) => (await page.$$eval("#legend output", (all) => all.map((one) => one.textContent))).map(number);
const roots = (page) => page.$$eval(".card .far code", (all) => all.map((one) => one.title));

async function shots(page, name) {
  if (process.env.SHOTS === undefined) return;
  await mkdir(process.env.SHOTS, { recursive: true });
  for (const value of ["light", "dark"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
    for (const [width, height, kind] of [[1280, 800, "desktop"], [390, 844, "phone"]]) {
      await page.setViewport({ width, height });
      // Wait for the page to redraw.
      await page.evaluate("new Promise((resolve) => setTimeout(resolve, 300))");
      await page.screenshot({ path: join(process.env.SHOTS, `${name}-${kind}-${value}.png`), fullPage: true });
    }
  }
  await page.setViewport({ width: 1280, height: 800 });
}

test("cut, a thousand edits, heal: the plot rises and comes back to zero", async (t) => {
  const page = await playground(t, "#seed=7&loss=2&delay=40");
  await equal(page, "yes");
  await page.click("#cut-all");
  await page.click("#run");
  await equal(page, "no");
  await page.waitForFunction("Number(document.getElementById('log-count').textContent) > 500");
  await shots(page, "apart");
  await ended(page);
  assert.ok((await missing(page)).every((count) => count > 100), "each lacks what the others wrote");
  assert.equal(new Set(await roots(page)).size, 3);
  await page.click("#heal-all");
  await equal(page, "yes");
  assert.deepEqual(await missing(page), [0, 0, 0]);
  assert.ok(number(await text(page, "#most")) > 500);
  const root = await text(page, "#root");
  assert.match(root, /^[0-9a-f]{64}$/);
  assert.deepEqual(await roots(page), [root, root, root]);
  const words = await page.$eval("#plot svg", (svg) => svg.getAttribute("aria-label"));
  assert.match(words, /A lacks 0, B lacks 0, C lacks 0; the most so far was [5-9]\d\d/);
  // The last point of each line lies on the axis, and others lie far above it.
  const [axis, ...lines] = await page.$eval("#plot svg", (svg) => [
    Number(svg.querySelector(".axis").getAttribute("y1")),
    ...[...svg.querySelectorAll(".line")].map((line) => line.getAttribute("points").split(" ").map((point) => Number(point.split(",")[1]))),
  ]);
  for (const line of lines) assert.deepEqual([Math.abs(line.at(-1) - axis) < 1, Math.min(...line) < axis - 50], [true, true]);
  const rows = await page.$$eval("#rows tr", (all) => all.map((row) => row.textContent));
  assert.ok(rows.length > 5);
  await shots(page, "together");
});

test("the user's actions are copied as a standalone test that passes", async (t) => {
  const page = await playground(t, "#seed=3&delay=20&cut=ab");
  await equal(page, "yes");
  await page.click('[aria-label="A: one guest more"]');
  await page.click("#link-AC");
  await page.click('[aria-label="C: tea is packed"]');
  await page.type('[aria-label="B: a new step"]', 'say "hi"\n');
  await (await page.waitForSelector('[aria-label^="B: say"][aria-label$="remove"]')).click();
  await page.click("#heal-all");
  await page.click("#run");
  await page.waitForFunction("Number(document.getElementById('log-count').textContent) > 100");
  await page.click("#run");
  await ended(page);
  await equal(page, "yes");
  // If the clipboard is forbidden, the text is shown. Otherwise it is copied.
  const clipboard = (write) =>
    page.evaluate(`Object.defineProperty(navigator, "clipboard", { configurable: true, value: { writeText: async (text) => { ${write} } } })`);
  await clipboard("throw new Error('no')");
  await page.click("#copy-script");
  await page.waitForSelector("#by-hand[open]");
  const script = await text(page, "#copied");
  await page.click("#by-hand button");
  await clipboard("globalThis.copied = text");
  await page.click("#copy-script");
  await page.waitForSelector("#toast:not([hidden])");
  assert.equal(await page.evaluate("copied"), script);
  const edits = ["plans[0].guests.add(1);", 'plans[2].packed.add("tea");', 'plans[1].steps.push("say \\"hi\\"");'];
  for (const line of ["delay: 20", "net.cut(0, 1);", "net.cut(0, 2);", ...edits, "net.healAll();"]) {
    assert.ok(script.includes(line), `${line}\n${script}`);
  }
  assert.match(script, /await run\(\d+\);/);
  const place = await mkdtemp(new URL("scratch-", PACKAGE).pathname);
  t.after(() => rm(place, { recursive: true }));
  await writeFile(`${place}/it.test.ts`, script);
  const strict = ["--ignoreConfig", "--noEmit", "--strict", "--skipLibCheck", "--noUncheckedIndexedAccess", "--module", "nodenext", "--target", "es2022", "--types", "node"];
  await program("node_modules/.bin/tsc", [...strict, `${place}/it.test.ts`], { cwd: PACKAGE });
  await writeFile(`${place}/it.test.mjs`, (await transform(script, { loader: "ts" })).code);
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const { stdout } = await program(process.execPath, ["--test", `${place}/it.test.mjs`], { env });
  assert.match(stdout, /pass 1\n/);
});

test("the URL holds the settings, and a seed repeats its edits", async (t) => {
  const page = await playground(t, "#seed=5&loss=3&delay=60&cut=ab,ac&scale=log&nonsense=1", SMALL);
  assert.equal(await text(page, "#link-AB"), "Heal");
  assert.equal(await text(page, "#link-BC"), "Cut");
  assert.equal(await page.evaluate("location.hash"), "#seed=5&loss=3&delay=60&cut=ab,ac&scale=log");
  assert.equal(await page.$eval("#log-scale", (box) => box.checked), true);
  const run = async () => {
    await page.click("#cut-all");
    await page.click("#run");
    await ended(page);
    const shown = (card) => [...card.querySelectorAll("input, output, .steps span")].map((one) => one.value ?? one.textContent).join();
    return page.evaluate(`[...document.querySelectorAll(".card")].map(${shown})`);
  };
  const first = await run();
  assert.equal(new Set(first).size, 3);
  await page.click("#start [type=submit]");
  await page.waitForFunction("document.getElementById('log-count').textContent === '0'");
  assert.equal(await page.evaluate("location.hash"), "#seed=5&loss=3&delay=60&scale=log");
  assert.deepEqual(await run(), first, "the same seed makes the same edits");
  await page.goto(`${server.url}#seed=6`);
  await page.waitForFunction("location.hash === '#seed=6' && document.getElementById('log-count').textContent === '0'");
  assert.notDeepEqual(await run(), first);
});

test("the page works by keyboard: all controls have names, and a moved step keeps the focus", async (t) => {
  const page = await playground(t, "", { features: STILL });
  const flat = (node) => [node, ...(node.children ?? []).flatMap(flat)];
  const roles = ["button", "textbox", "spinbutton", "slider", "switch", "checkbox"];
  const controls = flat(await page.accessibility.snapshot()).filter(({ role }) => roles.includes(role));
  assert.ok(controls.length > 60, `${controls.length}`);
  const names = controls.map(({ name }) => name);
  assert.ok(names.every((name) => name !== undefined && name.trim() !== ""));
  assert.deepEqual(names.filter((name, at) => names.indexOf(name) !== at), [], "no two have one name");
  const focused = () => page.evaluate("document.activeElement.getAttribute('aria-label') ?? document.activeElement.textContent");
  const until = async (name) => {
    for (let presses = 0; presses < 200; presses += 1) {
      if (await focused() === name) return;
      await page.keyboard.press("Tab");
    }
    assert.fail(`${name} is not reached`);
  };
  await until("Cut the link A–B");
  await page.keyboard.press("Enter");
  assert.equal(await focused(), "Heal the link A–B");
  for (const step of ["one", "two"]) {
    await until("A: a new step");
    await page.keyboard.type(`${step}\n`);
  }
  await (await page.waitForSelector('[aria-label="A: two, earlier"]')).focus();
  await page.keyboard.press("Enter");
  const steps = () => page.$$eval(".card.c .steps span", (all) => all.map((one) => one.textContent));
  await page.waitForFunction("document.querySelector('.card.c .steps span')?.textContent === 'two'");
  assert.deepEqual(await steps(), ["two", "one"]);
  await page.focus('[aria-label="A: one, earlier"]');
  await page.keyboard.press("Enter");
  await page.waitForFunction("document.querySelector('.card.c .steps span')?.textContent === 'one'");
  assert.equal(await focused(), "A: one, earlier");
  await page.focus('[aria-label="A: one, remove"]');
  await page.keyboard.press("Enter");
  await page.waitForFunction("document.querySelectorAll('.card.a .steps li').length === 1");
  assert.equal(await focused(), "A: a new step");
  await page.click("#show");
  assert.equal(await text(page, "#run"), "Stop");
  assert.equal(await page.evaluate("document.getAnimations().length"), 0, "nothing moves that was asked to be still");
  await ended(page);
  await equal(page, "yes");
});

test("replicas converge on a lossy network", async (t) => {
  const page = await playground(t, "#seed=11&loss=10&delay=30", SMALL);
  // A busy page joins many edits into a few messages, so one run may lose too few.
  for (let runs = 0; !/broke \d+ times/.test(await text(page, ".links")); runs += 1) {
    assert.ok(runs < 5, "no link broke twice in five runs");
    await page.click("#run");
    await equal(page, "no");
    await ended(page);
    await equal(page, "yes");
  }
  await shots(page, "lossy");
});

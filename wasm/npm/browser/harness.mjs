// A headless browser, and a server for pages that use the package as it is built, under a strict policy.
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { build } from "esbuild";
import puppeteer from "puppeteer-core";

const TYPES = { js: "text/javascript", mjs: "text/javascript", wasm: "application/wasm" };
/** The strictest policy under which these tests must work. */
const POLICY =
  "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; connect-src 'self' ws://127.0.0.1:* wss:; worker-src 'self'; require-trusted-types-for 'script'";
const PLACES = ["/usr/bin/chromium-headless-shell", "/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];

export function chromium() {
  const found = [process.env.CHROMIUM, ...PLACES].find((path) => path !== undefined && existsSync(path));
  if (found === undefined) {
    throw new Error("no Chromium is here: apt-get install chromium-headless-shell, or say where it is in CHROMIUM");
  }
  return found;
}

const PACKAGE = new URL("../", import.meta.url);
/** The built package. Experiments are built into another folder. */
const DIST = new URL(process.env.REJOIN_DIST ?? "dist/", PACKAGE);
const file = (path) => (path.startsWith("/dist/") ? new URL(path.slice(6), DIST) : new URL(`.${path}`, PACKAGE));
/** Resolves bare module names, as a bundler or an import map would. */
const NAMES = await (async () => {
  const { imports } = JSON.parse(await readFile(new URL("package.json", PACKAGE), "utf8"));
  const names = new Map(Object.entries(imports).map(([name, to]) => [name, to.default.slice(1)]));
  for (const text of ["inline", "inline-soon", "inline-rest", "document/inline", "network/inline"]) names.set(`#text/${text}`, `/dist/${text}.js`);
  const others = { "@codemirror/state": "dist/index.js", "@codemirror/view": "dist/index.js", "@marijn/find-cluster-break": "src/index.js" };
  Object.assign(others, { "style-mod": "src/style-mod.js", "w3c-keyname": "index.js", crelt: "index.js" });
  for (const [name, at] of Object.entries(others)) names.set(name, `/node_modules/${name}/${at}`);
  return names;
})();
const MAIN = ["index", "testing", "document/index", "textarea"];
/** The page for an editor, which needs inline styles. */
const EDITOR = "/editor";
/** The page of widgets.mjs. TipTap assigns HTML as strings, and shows images. */
const WIDGETS = "/widgets";
const WIDGETS_POLICY = `${POLICY.replace(/require-trusted.*/, "")}style-src 'unsafe-inline'; img-src data:`;

function script(path) {
  const names = path === "/main.js" ? MAIN : [...MAIN, "codemirror"];
  const lines = names.map((name, at) => `import * as it${at} from "/dist/${name}.js";`);
  if (path !== "/main.js") lines.push('import * as state from "@codemirror/state"; import * as view from "@codemirror/view";');
  const all = [...names.map((_, at) => `it${at}`), ...(path === "/main.js" ? [] : ["state", "view"])];
  return `${lines.join("\n")}\nglobalThis.rejoin = Object.assign({ nativeText: it0.text }, ${all.join(", ")});`;
}

/** Resolves names as the server does. Each script keeps its own URL, beside which it finds its WebAssembly. */
function served(bundler) {
  bundler.onResolve({ filter: /./ }, ({ path, importer }) => ({
    path: NAMES.get(path) ?? new URL(path, `file://${importer}`).pathname,
    namespace: "served",
    external: path.startsWith("#text/"),
  }));
  bundler.onLoad({ filter: /./ }, ({ path }) => located(path));
}

/** A script for the bundler, which keeps the URL that it is served at. */
async function located(path) {
  return { contents: (await readFile(file(path), "utf8")).replaceAll("import.meta.url", `new URL("${path}", location.href)`) };
}

let bundled;
/** The main page's scripts as one file. Fifty requests would cost more than most tests. The editor's page loads them one by one. */
async function bundle() {
  const how = { bundle: true, format: "esm", write: false, plugins: [{ name: "served", setup: served }] };
  bundled ??= build({ ...how, stdin: { contents: script("/main.js"), sourcefile: "/main.js" } });
  return (await bundled).outputFiles[0].text;
}

let widgets;
/** The script of the page with all editors. */
async function bundleWidgets() {
  const entryPoints = [new URL("widgets.mjs", import.meta.url).pathname];
  const own = { name: "own", setup: (bundler) => bundler.onLoad({ filter: /wasm\/npm\/dist\// }, ({ path }) => located(path.slice(path.lastIndexOf("/dist/")))) };
  widgets ??= build({ entryPoints, bundle: true, format: "esm", write: false, external: ["#text/*"], plugins: [own] });
  return (await widgets).outputFiles[0].text;
}

/** Serves the package, and a page whose only script makes it `globalThis.rejoin`. */
export async function serve() {
  const server = createServer(async (request, answer) => {
    const path = request.url ?? "/";
    answer.setHeader("content-security-policy", { [EDITOR]: `${POLICY}; style-src 'unsafe-inline'`, [WIDGETS]: WIDGETS_POLICY }[path] ?? POLICY);
    try {
      if (["/", EDITOR, WIDGETS].includes(path)) {
        answer.setHeader("content-type", "text/html");
        answer.end(`<!doctype html><title>page</title><script type="module" src="${path === "/" ? "" : path}/main.js"></script>`);
        return;
      }
      if (path === "/main.js" || path === `${WIDGETS}/main.js`) {
        answer.setHeader("content-type", TYPES.js);
        answer.end(await (path === "/main.js" ? bundle() : bundleWidgets()));
        return;
      }
      let body = path.endsWith("/main.js") ? script(path) : await readFile(file(path));
      if (path.endsWith(".js")) body = body.toString().replace(/(from |import\()(["'])([^."'/][^"']*)\2/g, (all, before, _, name) => (NAMES.has(name) ? `${before}"${NAMES.get(name)}"` : all));
      answer.setHeader("content-type", TYPES[path.split(".").at(-1)] ?? "text/plain");
      answer.end(body);
    } catch {
      answer.statusCode = 404;
      answer.end("there is nothing here");
    }
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { url: `http://127.0.0.1:${server.address().port}/`, close: () => server.close() };
}

/** Runs in a page: opens the database and the board. The name contains a digit on purpose, as lease names do. */
export const BOARD = `async () => {
  const { counter, map, open } = rejoin;
  const schema = { likes: counter(), tasks: map() };
  globalThis.db = await open({ name: "test-0" });
  globalThis.lost = db.lost;
  globalThis.board = db.spaces.length > 0 ? db.space("board", schema) : await db.create(schema, { name: "board" });
  return board.likes.value;
}`;

/** Returns a server, and functions that launch browsers with one shared profile. */
export async function set(t) {
  const server = await serve();
  const browsers = [];
  // Close the browsers first: a page may still be loading from the server.
  t.after(async () => {
    for (const browser of browsers) await browser.close().catch(() => {});
    server.close();
  });
  const folder = await profile(t);
  const kept = async (launched) => {
    browsers.push(await launched);
    return launched;
  };
  return { server, folder, launch: (args) => kept(launch(t, folder, args)), launchOnSmallDisk: (size) => kept(launchOnSmallDisk(t, folder, size)) };
}

/** Creates a temporary browser profile. */
export async function profile(t) {
  const path = await mkdtemp(join(tmpdir(), "rejoin-browser-"));
  t.after(() => remove(path));
  return path;
}

const remove = (path) => rm(path, { recursive: true, force: true, maxRetries: 10 });

export function launch(t, userDataDir, args = []) {
  return started(t, { executablePath: chromium(), userDataDir }, args);
}

/** Launches a browser that is closed however the test ends. */
async function started(t, options, args = []) {
  // Without a graphics card, Chromium would emulate one.
  const flags = ["--no-sandbox", "--disable-gpu", "--disable-software-rasterizer", ...args];
  // No test uses the blank first page, which costs a process.
  const browser = await puppeteer.launch({ ...options, args: flags, ignoreDefaultArgs: ["about:blank"], waitForInitialPage: false });
  t.after(async () => {
    await browser.close().catch(() => {});
    // The profile's own hook has run by now, and a closing browser writes the folder again.
    await remove(options.userDataDir);
  });
  return browser;
}

/** Launches a browser on a temporary disk of `size`, such as "30m". The disk disappears with the browser. */
export function launchOnSmallDisk(t, userDataDir, size) {
  const executablePath = new URL("small-disk.sh", import.meta.url).pathname;
  const env = { ...process.env, CHROMIUM_PROGRAM: chromium(), SMALL_DISK: userDataDir, SMALL_DISK_SIZE: size };
  return started(t, { executablePath, userDataDir, env });
}

/** Opens a page with the package. Any page error fails the test. */
export async function page(t, browser, url) {
  const page = await browser.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  // The browser itself logs failed connections.
  const expected = (message) => /favicon/.test(message.location().url ?? "") || message.text().startsWith("WebSocket connection to ");
  page.on("console", (message) => message.type() === "error" && !expected(message) && errors.push(message.text()));
  t.after(() => {
    if (errors.length > 0) throw new Error(errors.join("\n"));
  });
  await page.goto(url);
  await page.waitForFunction("globalThis.rejoin !== undefined");
  return page;
}

/** Waits until something holds in a page. */
export function until(it, what) {
  return it.waitForFunction(what, { timeout: 20_000, polling: 20 });
}

/** Kills the whole browser, as a system without free memory would. */
export async function kill(browser) {
  const child = browser.process();
  const gone = once(child, "close");
  process.kill(-child.pid, "SIGKILL");
  await gone;
}

/** Crashes the process of one page. */
export async function crash(it) {
  const session = await it.createCDPSession();
  const gone = new Promise((resolve) => it.once("error", resolve));
  session.send("Page.crash").catch(() => {});
  await gone;
}

/** Wraps code for a page, so that it returns the code of the error that it throws. */
export const code = (work) => `(async () => { try { await (${work})(); return "fine"; } catch (error) { return error.code ?? String(error); } })()`;

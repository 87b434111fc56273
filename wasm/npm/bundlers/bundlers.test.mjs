import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, readdir, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";

import { launch, profile } from "../browser/harness.mjs";

/** What the app loads one after the other: the three parts of the first module, documents, the network. */
const MODULES = 5;
const run = promisify(execFile);
assert.ok(process.env.APP, "APP must name a copy of this folder with the tarballs installed: `cargo xtask npm-test` makes one");
const folder = pathToFileURL(`${process.env.APP}/`);
const webpack = createRequire(folder)("webpack");
const TYPES = { js: "text/javascript", wasm: "application/wasm", html: "text/html" };
const tool = (name, ...words) => run(new URL(`node_modules/.bin/${name}`, folder).pathname, words, { cwd: folder });
const NEXT_ENV = { ...process.env, NEXT_TELEMETRY_DISABLED: "1" };
const shell = (type) => `<!doctype html><meta charset="utf-8"><title>wait</title><script${type} src="main.js"></script>`;

/** Loads the page in a folder. Returns its final title and the files that it loaded. */
async function shown(t, out) {
  const loaded = [];
  const server = createServer(async (request, answer) => {
    const path = request.url === "/" ? "/index.html" : request.url;
    try {
      const body = await readFile(new URL(`out/${out}${path}`, folder));
      loaded.push(path);
      answer.setHeader("content-type", TYPES[path.split(".").at(-1)] ?? "text/plain");
      answer.end(body);
    } catch {
      answer.statusCode = 404;
      answer.end("there is nothing here");
    }
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close());
  const browser = await launch(t, await profile(t));
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${server.address().port}/`);
  await page.waitForFunction("document.title !== 'wait'");
  return { title: await page.title(), loaded };
}

/** Builds had each module twice: as a file, and as base64 text in a script. */
async function assertNoModuleAsText(out) {
  const built = new URL(`out/${out}/`, folder);
  for (const name of (await readdir(built, { recursive: true })).filter((name) => name.endsWith(".js"))) {
    assert.ok(!(await readFile(new URL(name, built), "utf8")).includes(btoa("\0asm\x01\0")), name);
  }
}

test("vite, without any configuration", async (t) => {
  await tool("vite", "build", "--outDir", "out/vite", "--emptyOutDir");
  await assertNoModuleAsText("vite");
  const { title, loaded } = await shown(t, "vite");
  assert.equal(title, "fine: 3 3 5");
  assert.equal(loaded.filter((path) => path.endsWith(".wasm")).length, MODULES, "the files, not the texts");
});

test("webpack, without any configuration", async (t) => {
  const made = await promisify(webpack)({
    context: folder.pathname,
    mode: "production",
    entry: "./src/main.js",
    output: { path: new URL("out/webpack", folder).pathname, clean: true },
  });
  assert.ok(!made.hasErrors(), made.toString());
  await assertNoModuleAsText("webpack");
  await writeFile(new URL("out/webpack/index.html", folder), shell(""));
  const { title, loaded } = await shown(t, "webpack");
  assert.equal(title, "fine: 3 3 5");
  assert.equal(loaded.filter((path) => path.endsWith(".wasm")).length, MODULES, "the files, not the texts");
});

/** Starts a server that runs until the test ends, and returns the address that it prints. */
async function started(t, folder, ...words) {
  const child = spawn(process.execPath, words, { cwd: folder, env: NEXT_ENV, stdio: ["ignore", "pipe", "inherit"] });
  const gone = once(child, "close");
  t.after(async () => {
    // After SIGTERM it would wait for the browser's spare connections, and the browser closes only after this.
    child.kill("SIGKILL");
    await gone;
  });
  for await (const line of createInterface({ input: child.stdout })) {
    const address = line.match(/http:\/\/localhost:\d+/)?.[0];
    if (address !== undefined) return address;
  }
  throw new Error(`${words.join(" ")} has ended and said no address`);
}

test("Next.js with Turbopack: on the server, and in the browser behind it", async (t) => {
  const app = new URL("next/", folder);
  // The build output contains local paths.
  t.after(() => rm(new URL(".next", app), { recursive: true, force: true }));
  const next = new URL("node_modules/next/dist/bin/next", folder).pathname;
  await run(process.execPath, [next, "build"], { cwd: app, env: NEXT_ENV });
  const address = await started(t, app, next, "start", "--port", "0");
  const sent = await (await fetch(address)).text();
  assert.match(sent, /<p id="server">7<\/p>/);
  assert.match(sent, /<p id="likes">not yet<\/p>/);
  const browser = await launch(t, await profile(t));
  const page = await browser.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => message.type() === "error" && !/favicon/.test(message.location().url ?? "") && errors.push(message.text()));
  const loaded = [];
  page.on("response", (answer) => loaded.push(new URL(answer.url()).pathname));
  const shows = (likes) => page.waitForFunction(`document.querySelector("#likes")?.textContent === "${likes}"`);
  await page.goto(address);
  await shows(0);
  await page.click("#add");
  await page.click("#add");
  await shows(2);
  assert.match(await page.$eval("#status", (status) => status.textContent), /only on this device$/);
  assert.ok(loaded.some((path) => path.endsWith(".wasm")), "the file, not the text");
  await page.reload();
  await shows(2);
  assert.deepEqual(errors, []);
});

test("esbuild, which copies no files", async (t) => {
  await tool("esbuild", "src/main.js", "--bundle", "--format=esm", "--outfile=out/esbuild/main.js", "--log-level=error");
  await writeFile(new URL("out/esbuild/index.html", folder), shell(' type="module"'));
  const { title } = await shown(t, "esbuild");
  assert.equal(title, "fine: 3 3 5");
  assert.deepEqual((await readdir(new URL("out/esbuild", folder))).sort(), ["index.html", "main.js"]);
  await tool("esbuild", "src/main.js", "--bundle", "--platform=node", "--format=esm", "--outfile=out/server/main.mjs", "--log-level=error");
  const { stdout } = await run(process.execPath, ["out/server/main.mjs"], { cwd: folder });
  assert.equal(stdout, "3 3 5\n", "on a server too");
});

test("Node, as a module and by require", async () => {
  const { stdout } = await run(process.execPath, ["src/main.js"], { cwd: folder });
  assert.equal(stdout, "3 3 5\n");
  const required = await run(process.execPath, ["-p", "typeof require('rejoin').open"], { cwd: folder });
  assert.equal(required.stdout, "function\n");
});

test("npx runs the command of this platform", async (t) => {
  const data = await profile(t);
  const words = ["--no", "--", "rejoin", "--data", data, "--json"];
  const { stdout } = await run("npx", [...words, "new", "board"], { cwd: folder });
  assert.match(JSON.parse(stdout).ticket, /^rejoin:/);
  const hub = spawn("npx", [...words, "serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0/ws"], { cwd: folder, detached: true });
  // Signal the whole process group, as a terminal does.
  const tell = (signal) => process.kill(-hub.pid, signal);
  t.after(() => hub.exitCode ?? hub.signalCode ?? tell("SIGKILL"));
  const [line] = await once(hub.stdout, "data");
  assert.equal(JSON.parse(line).event, "listening");
  const gone = once(hub, "exit");
  tell("SIGINT");
  await gone;
  // The folder is unlocked, so the command has ended too.
  await run("npx", [...words, "status"], { cwd: folder });
});

// The modules as text beside the modules, for bundlers that copy no files; and how large everything is.
// With --brotli it also prints the sizes in brotli, which takes longer than all the rest.
import { readFile, readdir, writeFile } from "node:fs/promises";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";

import { build } from "esbuild";

const dist = new URL("../dist/", import.meta.url);
const budget = JSON.parse(await readFile(new URL("../budget.json", import.meta.url), "utf8"));
const kilo = (bytes) => `${(bytes / 1000).toFixed(1)} kB`.padStart(12);
const presses = { raw: (bytes) => bytes, gzip: (bytes) => gzipSync(bytes, { level: 9 }) };
if (process.argv.includes("--brotli")) {
  presses.brotli = (bytes) => brotliCompressSync(bytes, { params: { [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length } });
}

/** What the types beside a script say too. */
const DOCS = /^[ \t]*\/\*\*[\s\S]*?\*\/\n/gm;

/** What is in one part of the package: its size is said, and held to the budget. */
function hold(name, allowed, parts) {
  let gzip = 0;
  for (const [part, bytes] of parts) {
    const sizes = Object.values(presses).map((press) => press(bytes).length);
    gzip += sizes[1];
    console.log(`${part.padEnd(28)}${sizes.map(kilo).join("")}`);
  }
  if (gzip <= budget[allowed]) return;
  console.error(`${name} has ${gzip} bytes in gzip, and budget.json allows ${budget[allowed]}: find out what made it grow`);
  process.exitCode = 1;
}

/** A module, which is put beside itself as text. */
async function module(path, inline) {
  const bytes = await readFile(new URL(path, dist));
  await writeFile(new URL(inline, new URL(path, dist)), `export const text = "${bytes.toString("base64")}";\n`);
  return [path, bytes];
}

/** Takes out of all scripts of a folder what the types beside them say too. */
async function shorten(folder) {
  const here = new URL(folder, dist);
  for (const file of await readdir(here)) {
    if (!file.endsWith(".js") || file.startsWith("inline")) continue;
    const path = new URL(file, here);
    await writeFile(path, (await readFile(path, "utf8")).replace(DOCS, ""));
  }
}

/** Scripts as a bundler makes them of an app that has all of the package: by what a page loads when it loads one of ours. */
async function bundle() {
  const entryPoints = ["index.js", "document/index.js"].map((path) => fileURLToPath(new URL(path, dist)));
  const how = { bundle: true, minify: true, splitting: true, format: "esm", platform: "browser", external: ["#text/*"] };
  const { metafile, outputFiles } = await build({ ...how, entryPoints, outdir: "out", write: false, metafile: true, logLevel: "error" });
  const made = new Map(outputFiles.map((file) => [relative(process.cwd(), file.path), file.contents]));
  const follow = (name, loaded) => {
    if (!made.has(name) || loaded.has(name)) return;
    loaded.add(name);
    for (const { path, kind } of metafile.outputs[name].imports) if (kind === "import-statement") follow(path, loaded);
  };
  const there = new Set();
  return (script) => {
    const loaded = new Set(there);
    follow(Object.keys(metafile.outputs).find((name) => metafile.outputs[name].entryPoint?.endsWith(`dist/${script}`)), loaded);
    const more = [...loaded].filter((name) => !there.has(name));
    if (there.size === 0) for (const name of more) there.add(name);
    return [`scripts of ${script}`, Buffer.concat(more.map((name) => made.get(name)))];
  };
}

/** Adds imports to generated bindings, where they shadow globals. */
async function shadow(file, lines) {
  const path = new URL(file, dist);
  await writeFile(path, lines + (await readFile(path, "utf8")).replace(lines, ""));
}

/** The generated bindings take any value for a string. With a number or an object, they corrupt the module's heap. */
async function checkStrings(folder, root) {
  const path = new URL(`${folder}glue.js`, dist);
  const head = "function passStringToWasm0(arg, malloc, realloc) {\n";
  const [before, after] = (await readFile(path, "utf8")).split(head);
  if (after === undefined) throw new Error(`${folder}glue.js passes strings in another way now: adapt checkStrings`);
  const check = "    checkString(arg);\n";
  await writeFile(path, before + head + check + after.replace(check, ""));
  await shadow(`${folder}glue.js`, `import { checkString } from "${root}/errors.js";\n`);
}

const paced = (folder) => `import { pace as queueMicrotask } from "${folder}/task.js";\n`;
await shadow("glue.js", paced("."));
await shadow("network/glue.js", `${paced("..")}import { WebSocket, Window } from "./globals.js";\n`);
for (const folder of ["./", "document/", "network/"]) {
  await checkStrings(folder, folder === "./" ? "." : "..");
  await shorten(folder);
}
console.log(`${"".padEnd(28)}${Object.keys(presses).map((head) => head.padStart(12)).join("")}`);
// What comes with the first of them, the others need not bring.
const scripts = await bundle();
hold("what a page loads at once", "entryGzip", [await module("rejoin_bg.wasm", "inline.js"), scripts("index.js")]);
hold("what follows", "restGzip", [await module("soon_bg.wasm", "inline-soon.js"), await module("rest_bg.wasm", "inline-rest.js")]);
hold("document", "documentGzip", [await module("document/document_bg.wasm", "inline.js"), scripts("document/index.js")]);
hold("network", "networkGzip", [await module("network/network_bg.wasm", "inline.js"), scripts("network/start.js")]);

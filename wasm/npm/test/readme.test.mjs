import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { test } from "node:test";
import { promisify } from "node:util";

// A sample that waits for ever would otherwise hold the file until its limit.
const run = (file, words, options) => promisify(execFile)(file, words, { timeout: 120_000, ...options });

/** A temporary folder in this package, so that programs find the package by its name. */
async function scratch(t) {
  const folder = await mkdtemp(new URL("../scratch-", import.meta.url).pathname);
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}

test("the README's samples run unchanged", async (t) => {
  const readme = await readFile(new URL("../README.md", import.meta.url), "utf8");
  const [page, ...blocks] = [...readme.matchAll(/```js\n([\s\S]*?)```/g)].map((found) => found[1]);
  const printed = [
    `[ [ 't1', { done: true, title: 'Ship today' } ] ]\n`,
    `1 0\n`,
    `3 3 true\n`,
    `13 15 14 **Good** morning 👋\n`,
    `Hello 👋 8 { notes: 'first', tasks: [ { done: true, title: 'Ship' } ] }\n13 Good morning 👋\n`,
    `{ name: 'Ada' }\n1 true equal\n`,
  ];
  assert.equal(blocks.length, printed.length);
  const folder = await scratch(t);
  // The page runs in Node as its comment says. The first run ends without closing the database.
  await writeFile(`${folder}/page.mjs`, `${page.replace('{ name: "app" }', '{ path: "./data" }')}process.exit();`);
  for (const likes of [3, 6]) {
    const { stdout } = await run(process.execPath, ["page.mjs"], { cwd: folder });
    assert.equal(stdout, `${likes} likes\n[ [ 't1', { title: 'Ship' } ] ]\n`);
  }
  for (const [at, block] of blocks.entries()) {
    await writeFile(`${folder}/${at}.mjs`, block);
    const { stdout } = await run(process.execPath, [`${folder}/${at}.mjs`]);
    assert.equal(stdout, printed[at]);
  }
});

test("the tutorial's program compiles, and counts one purchase for each run", async (t) => {
  const [, program] = /```ts\n([\s\S]*?)```/.exec(await readFile(new URL("../../../docs/tutorial.md", import.meta.url), "utf8"));
  const cwd = await scratch(t);
  await writeFile(`${cwd}/shop.mts`, program);
  const tsc = new URL("../node_modules/typescript/bin/tsc", import.meta.url).pathname;
  await run(process.execPath, [tsc, "--ignoreConfig", "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node", "shop.mts"], { cwd });
  const apples = (bought) => `[ [ 'apples', { amount: 6, bought: ${bought} } ] ]\n`;
  for (const [purchases, before] of [[1, "[]\n"], [2, apples(true)]]) {
    const { stdout } = await run(process.execPath, ["shop.mts", "alone"], { cwd });
    assert.equal(stdout, `${before}${apples(false)}${apples(true)}purchases: ${purchases}\n`);
  }
});

test("the README explains each error code and each incident", async () => {
  const read = (path) => readFile(new URL(path, import.meta.url), "utf8");
  const found = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]).sort();
  const [, errors, incidents] = /\| code \| cause \|(.*?)\| code \| event \|(.*?)\n\n/s.exec(await read("../README.md"));
  const listed = (table) => found(table.replaceAll(/ \| .*/g, ""), /`([A-Z_]+)`/g);
  assert.deepEqual(listed(errors), found(await read("../src/errors.ts"), /^ {2}\| "([A-Z_]+)"/gm));
  const [engine] = /^fn in_words.*?^\}/ms.exec(await read("../../src/space.rs"));
  const network = found(await read("../src/network.ts"), /code: "([A-Z_]+)"/g);
  assert.deepEqual(listed(incidents), [...found(engine, /"([A-Z_]+)"/g), ...network].sort());
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";

import init from "../dist/glue.js";
import { load } from "../dist/load.js";

const [PAGE, LIMIT] = [65_536, 1000];

// Regression: it grew by one page at a time, and each growth cost a garbage collection. That doubled the time of a large sync.
test("the memory grows in few steps, and all of it can be used", async () => {
  setFlagsFromString(`--wasm-max-mem-pages=${LIMIT}`);
  await load();
  const { memory, ...exported } = await init();
  const [, allocate] = Object.entries(exported).find(([name]) => name.startsWith("__wbindgen_malloc"));
  const [blocks, sizes] = [[], []];
  const fill = () => {
    for (;;) {
      const start = allocate(PAGE, 1);
      new Uint8Array(memory.buffer, start, PAGE).fill(blocks.push(start));
      sizes.push(memory.buffer.byteLength / PAGE);
    }
  };
  assert.throws(fill, WebAssembly.RuntimeError);
  assert.ok(blocks.length > LIMIT - 30, `only ${blocks.length} blocks fit`);
  assert.ok(new Set(sizes.slice(0, 700)).size < 20, "it grows too often");
  assert.ok(sizes.every((pages, used) => pages < 1.25 * (used + 30)), "it grows too far");
  blocks.forEach((start, at) => assert.ok(Buffer.from(memory.buffer, start, PAGE).equals(Buffer.alloc(PAGE, at + 1)), `block ${at}`));
});

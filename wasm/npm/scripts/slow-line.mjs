// Measures the start of a page on a slow line, in Chromium without a cache. The times begin when the scripts have loaded.
// node scripts/slow-line.mjs
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { gzipSync } from "node:zlib";

import { BOARD, page, set } from "../browser/harness.mjs";

/** Bytes a second in each direction, and milliseconds for a round trip. */
const LINE = { download: 1_600_000 / 8, upload: 1_600_000 / 8, latency: 150 };
const RUNS = 5;

/** Serves the files of a server with gzip, and returns its own URL. Each file is compressed once. */
async function compressing(t, url) {
  const files = new Map();
  const compress = async (path) => {
    const answer = await fetch(new URL(path, url));
    return { status: answer.status, type: answer.headers.get("content-type") ?? "text/plain", body: gzipSync(await answer.bytes(), { level: 9 }) };
  };
  const server = createServer(async (request, answer) => {
    const { status, type, body } = await files.getOrInsertComputed(request.url, compress);
    answer.writeHead(status, { "content-type": type, "content-encoding": "gzip", "cache-control": "no-store" }).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}/`;
}

/** Runs code in a new page on the slow line. Returns its value and its seconds. */
async function timed(t, browser, url, code) {
  const it = await page(t, browser, url);
  await it.emulateNetworkConditions(LINE);
  const result = await it.evaluate(`(async (start) => ({ value: await (${code})(), seconds: (performance.now() - start) / 1000 }))(performance.now())`);
  await it.close();
  return result;
}

const median = (times) => times.toSorted((a, b) => a - b)[times.length >> 1].toFixed(2);

test("a page starts on a slow line", async (t) => {
  const { server, launch } = await set(t);
  const [url, browser] = [await compressing(t, server.url), await launch()];
  const [writes, reads] = [[], []];
  for (let run = 0; run < RUNS; run += 1) {
    const context = await browser.createBrowserContext();
    const write = await timed(t, context, url, `async () => { await (${BOARD})(); await board.likes.add(1); }`);
    const read = await timed(t, context, url, BOARD);
    assert.equal(read.value, 1);
    writes.push(write.seconds);
    reads.push(read.seconds);
    await context.close();
  }
  console.log(`stored data is shown after ${median(reads)} s; a first change is stored after ${median(writes)} s`);
});

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { page, set } from "./harness.mjs";

const fixture = (name) => readFile(new URL(`../../../tests/fixtures/0.1.0/npm/${name}`, import.meta.url), "utf8");

test("a database of release 0.1.0 reads the same and stores new writes", async (t) => {
  const { server, launch } = await set(t);
  const tab = await page(t, await launch(), server.url);
  const [values, likes] = await tab.evaluate(async (storage) => {
    const { like, loadStorage, read } = await import("/scripts/sample.mjs");
    await loadStorage(storage);
    const db = await rejoin.open({ name: "app" });
    const values = await read(rejoin, db);
    await like(rejoin, db, 10);
    await db.close();
    return [values, await like(rejoin, await rejoin.open({ name: "app" }), 100)];
  }, await fixture("browser-storage.json"));
  assert.deepEqual(JSON.parse(values), JSON.parse(await fixture("browser-values.json")));
  assert.equal(likes, 113);
});

// Records what the built package stores in Node and in Chromium: `node scripts/record.mjs FOLDER`. See tests/fixtures/README.md.
import { readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import * as main from "rejoin";
import * as documents from "rejoin/doc";

import { page, set } from "../browser/harness.mjs";
import { fill, read } from "./sample.mjs";

const at = (...names) => join(process.argv[2], ...names);

test("record a folder of Node", async () => {
  const rejoin = { ...main, ...documents };
  const db = await rejoin.open({ path: at("journal") });
  await fill(rejoin, db);
  await writeFile(at("journal-values.json"), await read(rejoin, db));
  await db.close();
  for (const name of await readdir(at("journal"))) if (name.startsWith("lock")) await rm(at("journal", name));
});

test("record a database of a browser", async (t) => {
  const { server, launch } = await set(t);
  const tab = await page(t, await launch(), server.url);
  const [values, storage] = await tab.evaluate(async () => {
    const { dumpStorage, fill, read } = await import("/scripts/sample.mjs");
    const db = await rejoin.open({ name: "app" });
    await fill(rejoin, db);
    const values = await read(rejoin, db);
    await db.close();
    return [values, await dumpStorage("rejoin app")];
  });
  await writeFile(at("browser-values.json"), values);
  await writeFile(at("browser-storage.json"), storage);
});

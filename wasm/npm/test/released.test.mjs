import assert from "node:assert/strict";
import { cp, mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import * as main from "rejoin";
import * as documents from "rejoin/doc";

import { like, read } from "../scripts/sample.mjs";

const fixture = (name) => new URL(`../../../tests/fixtures/0.1.0/npm/${name}`, import.meta.url);

test("a folder of release 0.1.0 reads the same and stores new writes", async (t) => {
  const rejoin = { ...main, ...documents };
  const path = await mkdtemp(join(tmpdir(), "rejoin-"));
  t.after(() => rm(path, { recursive: true }));
  await cp(fixture("journal"), path, { recursive: true });
  let db = await rejoin.open({ path });
  const values = await read(rejoin, db);
  await like(rejoin, db, 10);
  await db.close();
  db = await rejoin.open({ path });
  const likes = await like(rejoin, db, 100);
  await db.close();
  assert.deepEqual(JSON.parse(values), JSON.parse(await readFile(fixture("journal-values.json"), "utf8")));
  assert.equal(likes, 113);
});

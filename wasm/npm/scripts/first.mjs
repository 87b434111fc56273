// Finds the functions that a page needs first. The first part of the module opens a database and shows it; the second creates a space
// and writes. Takes a module that records which functions run (see wasm/bind/src/split.rs), and an output file.
// Each line of that file has the index of a function and the number of its part.
// A few functions run only on some runs, so the sizes vary by a few hundred bytes. budget.json must leave room for that.
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";

/** Milliseconds that cover the background work of a node without peers. */
const IDLE = 2500;
const PATIENCE = 600_000;
/** Spaces that a page creates in a row. Ids are random, and code that only some ids reach must run too. */
const SPACES = 32;

const quiet = () => {};

/** What handles show, and what a page shows beside them. */
function show(board, schema) {
  const { status, incidents, presence } = board.$;
  for (const shown of [...Object.keys(schema).map((name) => board[name]), status, incidents, presence]) shown.subscribe(quiet);
  const { tasks, tags, items } = board;
  const ranges = [{ prefix: "g" }, { from: 1, limit: 2 }, { below: "z", limit: 2, backwards: true }].map((range) => tasks.range(range));
  for (const part of [...ranges, tasks.key("größe"), tasks.key("1"), tags.element("home"), items.item(items.value[0]?.id ?? ""), board.said.count]) part.subscribe(quiet);
  for (const part of [board.cards.record("größe"), board.cards.count]) part.subscribe(quiet);
  return [board.cards.get("größe"), board.tasks.get("größe"), board.tags.has("home"), status.value, incidents.value];
}

const values = () => [new Date(0), "Größe 👋", -1.5];
const rareValues = () => [2n ** 60n, new Uint8Array(9), Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`${n}`, [n]]))];

/** The second part also answers queries. */
async function writeRecords(cards) {
  const where = { done: false, title: { prefix: "G", not: "" }, due: { from: 1, below: 2.5, oneOf: [1, 2] } };
  const queries = [{ where, sort: ["-due", "title"], limit: 2 }, { sort: ["title"], limit: 1 }].map((it) => cards.query(it));
  const stops = queries.flatMap((query) => [query.changes(quiet), query.count.subscribe(quiet)]);
  for (const key of ["größe", "gone", 1, "2"]) await cards.insert(key, { title: "Größe", done: false, due: 1, tags: { red: true } });
  await cards.patch("größe", { done: true, due: undefined });
  await cards.patch("größe", { blue: true, red: undefined }, { at: ["tags"] });
  await cards.update(1, (card) => ({ ...card, due: 2 }));
  await cards.upsert("new", { title: "A" });
  await cards.insert("gone", { title: "B", due: undefined, tags: { blue: true } });
  await cards.insert("gone", { title: "C", done: true, tags: { red: false } });
  await cards.replace("gone", { title: "D" });
  await cards.delete("gone");
  for (const query of queries) query.page(query.page().next);
  for (const stop of stops) stop();
}

async function write(board) {
  for (const shown of [board.likes, board.$.status]) shown.subscribe(quiet)();
  await board.likes.add(1);
  await board.tasks.set("größe", { done: false, amount: 1.5 });
  await board.tasks.set("größe", { done: true, tags: ["a", null] });
  await board.tasks.set("soon", "over", { ttl: 60_000 });
  await writeRecords(board.cards);
  await board.tags.add("home");
  await board.tags.delete("home");
  await board.tags.add("home");
  await board.title.set("Größe");
  const first = await board.items.push("first").value;
  const second = await board.items.insert(0, "second").value;
  await board.items.move(second, 1);
  await board.items.set(first, "last");
  await board.items.delete(second);
  await board.said.append("hello");
  for (const value of values()) await board.said.append(value);
  // As many as make every table grow.
  for (let n = 0; n < 200; n += 1) board.$.batch(() => [board.likes.add(2), board.tasks.set(`${n}`, { n }), board.items.push(n)]);
  board.items.delete(board.items.push("gone").value);
  void board.said.length;
  board.tasks.conflicts("both 0");
  board.title.conflicts();
  board.tasks.delete("both");
  board.$.presence.clear();
  await board.likes.reset();
  await board.likes.add(3);
  board.$.presence.set({ at: "größe" });
  // Closing waits like this for writes that were not awaited.
  board.likes.add(4);
  await board.$.saved();
}

/** What an editor does with a text. */
async function type(body) {
  body.subscribe(quiet);
  const editor = body.units("utf16").editor();
  await body.set(`${editor.value}${"Größe 👋 und mehr\n".repeat(400)}`);
  editor.catchUp();
  for (let n = 0; n < 300; n += 1) editor.replace(n % 3, n % 5 === 4 ? 3 : n % 3, "ab");
  await body.edit((it) => [it.insert(0, "title\n"), it.mark(0, 3, "bold"), it.unmark(1, 2, "bold"), it.setBlock(0, { type: "heading" }), it.embed(1, { type: "rule" })]);
  await body.delete(4, 5);
  editor.catchUp();
  await editor.mark(0, 3, "link", "a");
  void [editor.spans(), body.slice(0, 2), editor.position(editor.cursor(2)), body.position(body.cursorAfter(2))];
  editor.close();
}

/** Makes a used database: it has synced with `many` devices, and has conflicts and removals. */
async function live(open, schema, path, many) {
  const { connect, network, settled } = await import("../dist/testing.js");
  const db = await open({ path, offline: false });
  // These tickets name no address, because the databases are connected directly.
  console.warn = quiet;
  const others = await network(many);
  const ours = await db.create(schema, { name: "board" });
  const part = connect(db, others.dbs[0]);
  const ticket = await ours.$.ticket();
  const theirs = await Promise.all(others.dbs.map((other) => other.join(ticket, schema)));
  const all = [ours, ...theirs];
  await write(ours);
  if (many > 2) for (const value of rareValues()) await ours.said.append(value);
  await settled(all, PATIENCE);
  part();
  others.cutAll();
  // Some in the same millisecond, and some not.
  const { now } = Date;
  const time = now() + 1000;
  Date.now = () => time;
  for (let key = 0; key < 20; key += 1) {
    if (key === 10) Date.now = () => now() + 2000;
    for (const [n, board] of all.entries()) {
      board.$.batch(() => [board.likes.add(n), board.tasks.set(`both ${key}`, n), board.cards.upsert(`both ${key}`, { [key % 2 ? "n" : `n${n}`]: n }), board.title.set(`${n}`), board.tags.add(key), board.items.move(board.items.value[3].id, n), board.said.append(n)]);
      if (key > 10) await new Promise((resolve) => setTimeout(resolve, 2));
    }
  }
  Date.now = now;
  others.healAll();
  connect(db, others.dbs[0]);
  await settled(all, PATIENCE);
  const joined = await others.dbs[0].create(schema, { name: "theirs" });
  await write(joined);
  await settled([joined, await db.join(await joined.$.ticket(), schema)], PATIENCE);
  if (many > 2) await db.leave(await db.create(schema, { name: "left" }));
  for (const space of db.home.node.spaces()) space.rememberOthers();
  await db.close();
  await others.close();
}

async function comeBack(open, schema, path) {
  const db = await open({ path, offline: false, device: "Zoë" });
  for (const { name } of db.spaces) show(db.space(name, schema), schema);
  for (const space of db.home.node.spaces()) space.rememberOthers();
}

/** What pages do. Each is a page of its own. */
const PAGES = {
  async begins(open, schema, path) {
    for (const isNew of [true, false]) {
      // Not offline, as in a page.
      const db = await open({ path: join(path, "new"), offline: false });
      for (const name of ["board", "other"]) {
        const board = await (isNew && name === "other" ? db.create(schema, { name }) : db.spaceOrCreate(name, schema));
        show(board, schema);
        await write(board);
        show(board, schema);
        void [board.$.root, db.id, db.unusable];
      }
      for (let n = 0; n < SPACES; n += 1) await (await db.spaceOrCreate(`space-${n}`, schema)).likes.add(1);
      for (const space of db.home.node.spaces()) space.rememberOthers();
      await db.close();
    }
  },
  // Texts are in the second part, so that pages without one start as early.
  async types(open, _schema, path) {
    const { text } = await import("../dist/index.js");
    for (let time = 0; time < 2; time += 1) {
      const db = await open({ path: join(path, "typed"), offline: false });
      await type((await db.spaceOrCreate("board", { body: text() })).body);
      await db.close();
    }
  },
  shows: (open, schema, path) => comeBack(open, schema, join(path, "few")),
  // Rarer data may wait for the second part.
  showsMore: (open, schema, path) => comeBack(open, schema, join(path, "many")),
  opens: (open, _schema, path) => open({ path: join(path, "empty"), offline: false }),
  forgets: (open) => open({ volatile: true }),
};

/** The first part alone must be able to report a failed load. */
async function misses() {
  const { part, partsBy } = await import("../dist/glue.js");
  partsBy(() => {
    throw new Error("there is no connection");
  });
  for (const wait of [() => part(1), () => part(2)]) {
    try {
      wait();
    } catch {
      continue;
    }
    throw new Error("what could not be loaded was not missed");
  }
}

/** Lets a page do what it does, and tells which functions ran. */
async function run({ module, page, path }) {
  const { default: init, Node } = await import("../dist/glue.js");
  // What a node does by itself waits until all of the module is there.
  if (page !== "begins" && page !== "lives") Node.prototype.wake = quiet;
  const { counter, list, log, map, open, register, set, table } = await import("../dist/index.js");
  const ran = await init({ module_or_path: await readFile(module) });
  const schema = { likes: counter(), tasks: map(), cards: table(), tags: set(), title: register(""), items: list(), said: log() };
  if (page === "misses") await misses();
  else if (page === "lives") {
    // So many that no table of replicas has them in one node.
    for (const [name, many] of [["few", 2], ["many", 13]]) await live(open, schema, join(path, name), many);
  }
  else await PAGES[page](open, schema, path);
  await new Promise((resolve) => setTimeout(resolve, IDLE));
  // Finalizers free the objects in the module.
  for (let time = 0; time < 3; time += 1) {
    gc();
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  const places = Object.entries(ran).filter(([name, it]) => /^\d+$/.test(name) && it.value === 1);
  parentPort.postMessage(places.map(([name]) => name));
}

/** The places of functions that ran in a page. */
function places(page, module, path) {
  const worker = new Worker(new URL(import.meta.url), { workerData: { module, page, path } });
  return new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(`the page that ${page} does not end`)), PATIENCE).unref();
    worker.on("error", reject);
    worker.on("message", (ran) => {
      resolve(ran);
      void worker.terminate();
    });
    worker.on("exit", () => reject(new Error(`the page that ${page} ended early`)));
  });
}

if (isMainThread) {
  const [module, out] = process.argv.slice(2);
  const path = await mkdtemp(join(tmpdir(), "rejoin-first-"));
  try {
    // This run only prepares the databases, so its functions do not count.
    await places("lives", module, path);
    // Each page has its own database and mostly waits, so all run at once.
    const ranIn = async (pages) => (await Promise.all(pages.map((page) => places(page, module, path)))).flat();
    const [second, first] = await Promise.all([ranIn(["begins", "types", "showsMore"]), ranIn(["shows", "opens", "forgets", "misses"])]);
    const parts = new Map([...second.map((place) => [place, 1]), ...first.map((place) => [place, 0])]);
    await writeFile(out, [...parts].map(([place, part]) => `${place} ${part}\n`).join(""));
  } finally {
    await rm(path, { recursive: true });
  }
} else {
  await run(workerData);
}

// The sample data in the fixtures of released versions. Pages and Node both load this file.

const schema = ({ counter, doc, list, log, map, register, set, text }) => ({
  likes: counter(),
  tasks: map(),
  tags: set(),
  title: register(""),
  steps: list(),
  history: log(),
  body: text(),
  plan: doc(),
});

/** Creates an open and a closed space, each with one object of every type. */
export async function fill(rejoin, db) {
  for (const [name, closed] of [["board", false], ["team", true]]) {
    const space = await db.create(schema(rejoin), { name, closed });
    await space.likes.add(3);
    await space.tasks.set("t1", { title: "Grüße 👋", due: new Date(1e12), photo: Uint8Array.of(0, 255), id: 2n ** 60n });
    await space.tasks.set("gone", 1);
    await space.tasks.delete("gone");
    await space.tags.add("red");
    await space.title.set("Board");
    await space.steps.push("build");
    await space.history.append("begun");
    await space.body.splice(0, 0, "We ship.");
    await space.plan.set("owner/name", "Ada");
  }
}

/** All values, roots and roles, as JSON text. */
export async function read(rejoin, db) {
  await rejoin.loadDocuments();
  const fields = schema(rejoin);
  const spaces = db.spaces.map(({ name }) => name).sort().map((name) => {
    const space = db.space(name, fields);
    const values = Object.keys(fields).map((field) => [field, space[field].value]);
    return { name, root: space.$.root, role: space.$.members.role, ...Object.fromEntries(values) };
  });
  return stringify(spaces);
}

/** Adds likes in the closed space, which needs the stored key and membership. Returns their number. */
export async function like(rejoin, db, count) {
  const { likes } = db.space("team", { likes: rejoin.counter() });
  await likes.add(count);
  return likes.value;
}

/** JSON that names the types which JSON lacks. */
function stringify(all) {
  return JSON.stringify(all, function (key, json) {
    const value = this[key];
    if (value instanceof Uint8Array) return { $bytes: btoa(String.fromCharCode(...value)) };
    if (value instanceof Date) return { $date: json };
    if (typeof value === "bigint") return { $bigint: String(value) };
    return value?.[Symbol.iterator] && typeof value === "object" ? [...value] : json;
  });
}

const done = (request) => new Promise((resolve, reject) => Object.assign(request, { onsuccess: () => resolve(request.result), onerror: reject }));

/** An IndexedDB database and `localStorage`, as JSON text. Unlike a profile folder, it fits every version of a browser. */
export async function dumpStorage(name) {
  const db = await done(indexedDB.open(name));
  const stores = {};
  for (const storeName of db.objectStoreNames) {
    const store = db.transaction(storeName).objectStore(storeName);
    const [keys, values] = await Promise.all([done(store.getAllKeys()), done(store.getAll())]);
    stores[storeName] = keys.map((key, at) => [key, values[at]]);
  }
  db.close();
  return stringify({ name, version: db.version, stores, local: { ...localStorage } });
}

/** Restores what `dumpStorage` returned. */
export async function loadStorage(text) {
  const bytes = (_, value) => (value?.$bytes === undefined ? value : Uint8Array.from(atob(value.$bytes), (byte) => byte.charCodeAt(0)));
  const { name, version, stores, local } = JSON.parse(text, bytes);
  Object.assign(localStorage, local);
  const request = indexedDB.open(name, version);
  request.onupgradeneeded = () => {
    for (const [storeName, entries] of Object.entries(stores)) {
      const store = request.result.createObjectStore(storeName);
      for (const [key, value] of entries) store.put(value, key);
    }
  };
  (await done(request)).close();
}

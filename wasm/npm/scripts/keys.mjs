// Measures what a key costs in a text of 200 kB, in Chromium: `node scripts/keys.mjs`. The database is stored in IndexedDB.
import { launch, page as open, profile, serve } from "../browser/harness.mjs";

const KEYS = 200;
const ends = [];
const t = { after: (end) => ends.unshift(end) };

/** Runs in the page. Returns the milliseconds of each key: in rejoin, and in all with the editor's own work. */
async function measure(kind, keys) {
  const roll = rejoin.random(1);
  const word = () => Array.from({ length: 2 + roll(7) }, () => "etaoinshrdlu"[roll(12)]).join("");
  const lines = Array.from({ length: 1000 }, () => Array.from({ length: 40 }, word).join(" ").slice(0, 199).padEnd(199, "."));
  const db = await rejoin.open({ name: kind });
  const { body } = await db.create(rejoin.schema);
  await body.set(`${lines.join("\n")}\n`);
  const widget = rejoin.widgets[kind]?.(body, { user: { name: "Ada" } });
  await new Promise((resolve) => setTimeout(resolve, 500));
  widget?.select(100_100);
  let spent = 0;
  const timed = (act) => {
    const start = performance.now();
    act();
    spent += performance.now() - start;
  };
  // Neither editor has a public list of its running plugins.
  const plugins = widget?.view?.pluginViews ?? widget?.view?.plugins.map(({ value }) => value);
  const binding = plugins?.find((it) => it?.constructor.name.startsWith("Binding"));
  const update = binding?.update.bind(binding);
  if (plugins !== undefined) binding.update = (...given) => timed(() => update(...given));
  const times = [];
  for (let at = 100_100; at < 100_100 + keys; at += 1) {
    const start = performance.now();
    if (widget === undefined) timed(() => body.insert(at, "x"));
    else if (kind !== "textarea") widget.type("x");
    else {
      widget.element.setRangeText("x", at, at, "end");
      timed(() => widget.element.dispatchEvent(new InputEvent("input")));
    }
    const returned = performance.now();
    await null;
    const end = performance.now();
    times.push([spent + end - returned, end - start]);
    spent = 0;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  if (body.length !== 200_000 + keys) throw new Error("the keys did not reach the text");
  await db.close();
  return times;
}

const server = await serve();
try {
  const browser = await launch(t, await profile(t));
  for (const kind of ["body.insert", "textarea", "codemirror", "prosemirror", "tiptap"]) {
    const page = await open(t, browser, `${server.url}widgets`);
    const times = await page.evaluate(measure, kind, KEYS);
    const [own, all] = [0, 1].map((column) => times.map((it) => it[column]).sort((a, b) => a - b));
    const at = (sorted, share) => `${sorted[Math.floor(KEYS * share)].toFixed(1)} ms`;
    console.log(`${kind}: median ${at(own, 0.5)}, 95 % below ${at(own, 0.95)}; with the editor's own work: median ${at(all, 0.5)}`);
    await page.close();
  }
} finally {
  for (const end of ends) await end();
  server.close();
}

// Measures what a key costs in a text of 200 kB, in Chromium: `node scripts/keys.mjs`. The database is stored in IndexedDB.
import { launch, page as open, profile, serve } from "../browser/harness.mjs";

const KEYS = 300;
const ends = [];
const t = { after: (end) => ends.unshift(end) };

/** Runs in the page. Returns the milliseconds of each key, until its microtasks have run. */
async function measure(kind, isBound, keys) {
  const roll = rejoin.random(1);
  const word = () => Array.from({ length: 2 + roll(7) }, () => "etaoinshrdlu"[roll(12)]).join("");
  const lines = Array.from({ length: 1000 }, () => Array.from({ length: 40 }, word).join(" ").slice(0, 199).padEnd(199, "."));
  const db = await rejoin.open({ name: `${kind} ${isBound}` });
  const { body } = await db.create(rejoin.schema);
  await body.set(`${lines.join("\n")}\n`);
  const widget = rejoin.widgets[kind]?.(isBound ? body : undefined, { user: { name: "Ada" } });
  if (widget !== undefined && !isBound) widget.fill(body.value);
  await new Promise((resolve) => setTimeout(resolve, 500));
  widget?.select(100_100);
  const times = [];
  for (let n = 0; n < keys; n += 1) {
    // The browser's own work on a textarea comes before the event.
    if (kind === "textarea") widget.element.setRangeText("x", 100_100 + n, 100_100 + n, "end");
    const start = performance.now();
    if (kind === "textarea") widget.element.dispatchEvent(new InputEvent("input"));
    else if (widget === undefined) body.insert(100_100 + n, "x");
    else widget.type("x");
    await null;
    times.push(performance.now() - start);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  if (isBound && body.length !== 200_000 + keys) throw new Error("the keys did not reach the text");
  await db.close();
  return times.sort((a, b) => a - b);
}

const server = await serve();
try {
  const browser = await launch(t, await profile(t));
  for (const kind of ["text.insert", "textarea", "codemirror", "prosemirror", "tiptap"]) {
    for (const isBound of kind.startsWith("text") ? [true] : [true, false]) {
      const page = await open(t, browser, `${server.url}widgets`);
      const times = await page.evaluate(measure, kind, isBound, KEYS);
      const [mean, most] = [times.reduce((sum, time) => sum + time) / KEYS, times[Math.floor(KEYS * 0.95)]];
      console.log(`${kind}${isBound ? "" : ", not bound"}: mean ${mean.toFixed(2)} ms, median ${times[KEYS / 2].toFixed(1)} ms, 95 % below ${most.toFixed(1)} ms`);
      await page.close();
    }
  }
} finally {
  for (const end of ends) await end();
  server.close();
}

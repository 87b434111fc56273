/** Resolves in a later task, so that the page can draw and take input. Timers would do, but browsers slow them down in hidden tabs. */
export function nextTask(): Promise<void> {
  return new Promise((resolve) => {
    if (typeof MessageChannel === "undefined") return void setTimeout(resolve);
    // An open port would keep a process in Node alive.
    if (globalThis.setImmediate !== undefined) return void globalThis.setImmediate(resolve);
    channel ??= new MessageChannel();
    channel.port1.onmessage ??= () => waiting.shift()?.();
    waiting.push(resolve);
    channel.port2.postMessage(0);
  });
}

let channel: MessageChannel | undefined;
const waiting: (() => void)[] = [];

/** Milliseconds of background work after which the page gets a turn. */
const BUDGET = 8;
/** A pause of this many milliseconds shows that the page has had its turn. */
const PAUSE = 50;
/** The calls that wait, in order. The first stays here while it runs. */
const polls: (() => void)[] = [];
let spent = 0;
let lastEnd = 0;

/**
 * Runs the ready futures of a module. The build imports it into the generated bindings, where it shadows `queueMicrotask`.
 *
 * Futures wake each other, so with plain microtasks a handshake, its reply and the first frames would share one task.
 */
export function pace(poll: () => void): void {
  // Node draws nothing, and its tests may replace the timers.
  if (typeof MessageChannel === "undefined" || globalThis.setImmediate !== undefined) return queueMicrotask(poll);
  if (polls.push(poll) === 1) schedule();
}

/** The second microtask lets the subscribers of a write run before its commit starts. */
const schedule = (): void => queueMicrotask(() => queueMicrotask(runFirst));

function runFirst(): void {
  const start = performance.now();
  if (start - lastEnd > PAUSE) spent = 0;
  if (spent > BUDGET) {
    spent = 0;
    return void nextTask().then(schedule);
  }
  try {
    polls[0]?.();
  } finally {
    polls.shift();
    lastEnd = performance.now();
    spent += lastEnd - start;
    if (polls.length > 0) schedule();
  }
}

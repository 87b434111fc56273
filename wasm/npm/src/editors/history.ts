/** The undo history of one widget. It reverts the widget's own edits, and keeps those of other writers. */
import { cross, type Step } from "../document/steps.js";

/** What the undo keys of an editor call. A space is one: see `Space.keepUndo`. */
export interface Undoable {
  /** Each returns whether there was a step. */
  undo(): boolean;
  redo(): boolean;
}

interface Entry {
  /** The steps that revert the entry. */
  back: Step[];
  /** The steps of other writers that `back` has not been transformed against yet. */
  later: Step[];
}

/** Edits within this many milliseconds form one undo step. */
const TOGETHER = 500;
/** Maximum numbers: of undo steps, of edits in one, and of steps that wait in `later`. */
const [ENTRIES, EDITS, LATER] = [200, 64, 64];

export class History implements Undoable {
  readonly #undo: Entry[] = [];
  #redo: Entry[] = [];
  #lastEdit = -Infinity;

  /** `write` applies steps, and returns their inverse. */
  constructor(private readonly write: (steps: Step[]) => Step[]) {}

  /** Records an edit of the widget by its inverse. */
  edited(back: Step[]): void {
    const [last, now] = [this.#undo.at(-1), performance.now()];
    if (last !== undefined && now - this.#lastEdit < TOGETHER && last.back.length < EDITS) {
      settle(this.#undo, this.#undo.length - 1);
      last.back.unshift(...back);
    } else if (this.#undo.push({ back, later: [] }) > ENTRIES) this.#undo.shift();
    this.#lastEdit = now;
    this.#redo = [];
  }

  /** Records the steps of other writers. */
  arrived(steps: readonly Step[]): void {
    for (const stack of [this.#undo, this.#redo]) {
      const top = stack.at(-1);
      if (top !== undefined) top.later = top.later.concat(steps);
      for (let at = stack.length - 1; (stack[at]?.later.length ?? 0) > LATER; at -= 1) settle(stack, at);
    }
  }

  undo(): boolean {
    return this.#turn(this.#undo, this.#redo);
  }

  redo(): boolean {
    return this.#turn(this.#redo, this.#undo);
  }

  #turn(from: Entry[], to: Entry[]): boolean {
    this.#lastEdit = -Infinity;
    while (from.length > 0) {
      const back = settle(from, from.length - 1);
      if (back.length > 0) to.push({ back: this.write(back), later: [] });
      from.pop();
      if (back.length > 0) return true;
    }
    return false;
  }
}

/** Transforms an entry against its later steps, and hands those on to the entry below. Returns the steps that revert it. */
function settle(stack: readonly Entry[], at: number): Step[] {
  const [entry, below] = [stack[at] as Entry, stack[at - 1]];
  if (entry.later.length === 0) return entry.back;
  const [back, past] = cross(entry.back, entry.later);
  [entry.back, entry.later] = [back, []];
  if (below !== undefined) below.later = below.later.concat(past);
  return back;
}

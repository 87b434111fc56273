/** A collaborative text, with its undo history. */
import type { Commit } from "../commit.js";
import { Shown, type Held } from "./held.js";
import { SLICE, apply, between, cross, inverse, slices, type Step } from "./steps.js";

/** An annotation on a range of a text, such as bold or a link. */
export interface Mark {
  readonly from: number;
  readonly to: number;
  readonly name: string;
  readonly value: unknown;
}

/** One entry of the undo or redo stack. */
interface Undo {
  /** The version to which `steps` apply. */
  version: string;
  steps: Step[];
  time: number;
  /** What changed between the version of the previous entry and this entry's own change. */
  behind: Step[];
}

/** Edits within this many milliseconds form one undo step. */
const TOGETHER = 500;
/** Maximum number of undo steps. */
const UNDOS = 1000;

/** A text that several people edit at once. Positions count UTF-16 units, as in strings; one inside a surrogate pair is an error. */
export class Text extends Shown<string> {
  readonly #name: string;
  #undo: Undo[] = [];
  #redo: Undo[] = [];

  /** @internal */
  constructor(held: Held, path: string, name: string) {
    super(held, path);
    this.#name = name;
  }

  /** The length in UTF-16 units. */
  get length(): number {
    return this.value.length;
  }

  /** Removes `remove` units at position `at`, and inserts `insert` there. */
  splice(at: number, remove: number, insert = ""): Commit {
    return this.apply([[at, remove, insert]]);
  }

  /** Applies steps in order, as one change. More than 131,072 new units take several changes, and are still one step of undo. */
  apply(steps: readonly Step[]): Commit {
    return this.#wrote(
      () => this.#splice(steps),
      (before) => {
        this.remember(apply(before.text, steps));
        return inverse(before.text, steps);
      },
    );
  }

  /** Lets the next change join the last step of undo, however late it comes. @internal */
  extendUndo(): void {
    const last = this.#undo.at(-1);
    if (last !== undefined) last.time = Infinity;
  }

  /** Applies steps without recording them for undo. @internal */
  mend(steps: Step[]): void {
    void this.held.write((document) => document.splice(this.#name, steps));
  }

  /** Writes a starter text, unless the text exists. Devices that seed the same text while apart get it once. */
  seed(text: string): Commit {
    return this.held.write((document) => document.seedText(this.#name, text));
  }

  /**
   * Replaces the content with `text`. The change is the smallest one if at most 1,024 letters differ.
   *
   * **Two devices that make the same change while apart both insert it.** Write a starter text with `seed`, and run a formatter
   * on one device only.
   */
  set(text: string): Commit {
    if (text?.length - this.length > SLICE) return this.apply(between(this.value, text));
    return this.#wrote(
      () => this.held.write((document) => document.updateText(this.#name, text)),
      (before) => inverse(before.text, this.since(before.version, before.text)),
    );
  }

  /** Creates a cursor before the character at a position, or at the end. The cursor follows that character through edits. */
  cursor(at: number): string {
    return this.held.read((document) => document.cursor(this.#name, at));
  }

  /** Returns the current position of a cursor. */
  position(cursor: string): number {
    return this.held.read((document) => document.position(this.#name, cursor));
  }

  /** Marks a range, or removes the mark if `value` is `null`. `grows` sets the edges at which new text is marked too. */
  mark(from: number, to: number, name: string, value: unknown, grows: "none" | "before" | "after" | "both" = "after"): Commit {
    return this.held.write((document) => document.mark(this.#name, from, to, name, value, grows));
  }

  /** Returns all marks of the text. */
  marks(): readonly Mark[] {
    return this.held.read((document) => document.marks(this.#name) as Mark[]);
  }

  /** The current version of the document that contains this text. */
  get version(): string {
    return this.held.read((document) => document.version());
  }

  /** Returns the steps from an earlier version, whose content was `text`, to the current content. */
  since(version: string, text: string): Step[] {
    const now = this.value;
    const steps = this.#steps(version);
    // The text may have been replaced by another text object.
    return steps !== undefined && apply(text, steps) === now ? steps : between(text, now);
  }

  /** Undoes the last edit made through this handle, and keeps the edits of others. Returns whether there was one. */
  undo(): boolean {
    return this.#back(this.#undo, this.#redo);
  }

  /** Redoes the last undone edit. Returns whether there was one. */
  redo(): boolean {
    return this.#back(this.#redo, this.#undo);
  }

  #back(from: Undo[], to: Undo[]): boolean {
    this.#saveStacks();
    for (let last = from.pop(); last !== undefined; last = from.pop()) {
      const [later, behind] = [this.#since(last), this.#since(to.at(-1))];
      const [steps, past] = cross(last.steps, later);
      const text = this.value;
      if (steps.length > 0) {
        void this.#splice(steps);
        to.push({ version: this.version, steps: inverse(text, steps), time: 0, behind });
      }
      const below = from.at(-1);
      if (below !== undefined) {
        const [moved, before] = cross(below.steps, [...last.behind, ...past]);
        Object.assign(below, { version: this.version, steps: moved, behind: [...below.behind, ...before] });
      }
      if (steps.length > 0) return true;
    }
    return false;
  }

  /** Copies both stacks before a batch first changes them, to restore them if it is rolled back. */
  #saveStacks(): void {
    const rollbacks = this.held.owner.rollbacks();
    if (rollbacks === undefined || rollbacks.has(this)) return;
    // An edit after the rollback starts a new step.
    const copy = (stack: Undo[]): Undo[] => stack.map((entry) => ({ ...entry, time: 0 }));
    const saved = [copy(this.#undo), copy(this.#redo)] as const;
    rollbacks.set(this, () => ([this.#undo, this.#redo] = saved));
  }

  /** The steps since an undo entry. If they cannot be computed, both stacks are cleared. */
  #since(undo: Undo | undefined): Step[] {
    if (undo === undefined) return [];
    const steps = this.#steps(undo.version);
    if (steps === undefined) [this.#undo.length, this.#redo.length, undo.steps] = [0, 0, []];
    return steps ?? [];
  }

  /** The steps from a version to now, if they can be computed. This reads the whole text. */
  #steps(version: string): Step[] | undefined {
    return this.held.read((document) => (document.version() === version ? [] : document.splices(this.#name, version)));
  }

  /** Changes are stored in order, so the last one's commit stands for all. */
  #splice(steps: readonly Step[]): Commit {
    const commits = slices(this.value, steps).map((slice) => this.held.write((document) => document.splice(this.#name, slice)));
    return commits.at(-1) as Commit;
  }

  #wrote(write: () => Commit, back: (before: { text: string; version: string }) => Step[]): Commit {
    this.#saveStacks();
    const before = { text: this.value, version: this.version };
    const last = this.#undo.at(-1);
    const behind = this.#since(last);
    const commit = write();
    const version = this.version;
    if (version === before.version) return commit;
    const [steps, now] = [back(before), Date.now()];
    this.#redo = [];
    if (last?.version === before.version && now - last.time < TOGETHER) {
      Object.assign(last, { version, time: now, steps: [...steps, ...last.steps] });
      return commit;
    }
    this.#undo.push({ version, steps, time: now, behind });
    if (this.#undo.length > UNDOS) this.#undo.shift();
    return commit;
  }

  protected look(): string {
    return this.held.read((document) => document.text(this.#name) ?? "");
  }
}

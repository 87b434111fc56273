/** The native text: letters and marks on the rows of a space. */
import type { Commit } from "../commit.js";
import { RejoinError } from "../errors.js";
import type * as raw from "../glue.js";
import { Handle, type Owner } from "../handle.js";
import type { Presence } from "../presence.js";
import type { Storable, Value } from "../values.js";
import { TextWriter, type Block, type Embed, type Grow } from "./writer.js";

/** What positions count: UTF-16 units as in strings, Unicode characters, or bytes of UTF-8. */
export type Unit = "utf16" | "chars" | "bytes";

/** A run of text with equal marks. */
export interface Span {
  readonly text: string;
  readonly marks: Readonly<Record<string, Value>>;
}

/** Deletes `remove` units at a position, and inserts text there. */
export type TextEdit = [at: number, remove: number, insert: string];

/** What an editor has to apply. */
export interface TextChanges {
  /** The positions of each edit refer to the text after the previous one. */
  readonly edits: TextEdit[];
  /** Whether marks may have changed. */
  readonly marks: boolean;
}

/**
 * A text that several people edit at once.
 *
 * Positions count UTF-16 units, as in strings. A position beyond the end or inside a character is an error. So is a string with
 * half of a surrogate pair.
 */
export class Text extends Handle<raw.Text, string> {
  /** The callbacks of all views of this text: those in other units, and editors. */
  readonly #listeners: Set<() => void>;
  readonly #inUnits = new Map<Unit, Text>();
  readonly #mark = (): void => super.changed();

  /** A view is given the listeners of the text that it shows. @internal */
  constructor(it: raw.Text, owner: Owner, path: string, listeners = new Set<() => void>()) {
    super(it, owner, path, true);
    this.#listeners = listeners;
  }

  /** The length, without reading the text. */
  get length(): number {
    return this.raw.len();
  }

  /** The same text, with all positions in another unit. */
  units(unit: Unit): Text {
    let view = this.#inUnits.get(unit);
    if (view === undefined) {
      view = new Text(this.raw.units(unit), this.owner, this.path, this.#listeners);
      this.#inUnits.set(unit, view);
      this.#listeners.add(view.#mark);
    }
    return view;
  }

  /** Reads the range from `from` up to `to`. */
  slice(from: number, to = this.length): string {
    return this.raw.slice(from, to);
  }

  /** Reads a range as runs of equal marks; by default the whole text. */
  spans(from = 0, to = this.length): Span[] {
    return this.raw.spans(from, to) as Span[];
  }

  /** The text as Markdown. All of the user's text is escaped. */
  markdown(): string {
    return this.raw.markdown();
  }

  /** The text as HTML. All of the user's text is escaped. */
  html(): string {
    return this.raw.html();
  }

  /** Inserts text at a position. */
  insert(at: number, text: string): Commit {
    return this.replace(at, at, text);
  }

  /** Appends text. */
  push(text: string): Commit {
    return this.insert(this.length, text);
  }

  /** Deletes the range from `from` up to `to`. */
  delete(from: number, to: number): Commit {
    return this.replace(from, to, "");
  }

  /** Replaces the range from `from` up to `to`. Outside a batch, a large text is written as several transactions. */
  replace(from: number, to: number, text: string): Commit {
    return this.edit((it) => it.replace(from, to, text));
  }

  /** Replaces the whole text by the smallest change. The same change on two devices counts once, so use it for starter texts. */
  set(text: string): Commit {
    return this.edit((it) => it.set(text));
  }

  /** Deletes all text. What other devices type concurrently stays. */
  clear(): Commit {
    return this.delete(0, this.length);
  }

  /** Stores the same text in fewer rows. */
  compact(): Commit {
    return this.wrote(this.raw.compact(), undefined);
  }

  /** Marks a range. By default a mark grows at its end, unless it is a link or a comment. */
  mark(from: number, to: number, name: string, value: Storable = true, options: { readonly grow?: Grow } = {}): Commit {
    return this.edit((it) => it.mark(from, to, name, value, options));
  }

  /** Removes a mark from a range. */
  unmark(from: number, to: number, name: string): Commit {
    return this.edit((it) => it.unmark(from, to, name));
  }

  /** Sets the kind of the paragraph at a position. `null` makes it a plain paragraph. */
  setBlock(at: number, block: Block | null): Commit {
    return this.edit((it) => it.setBlock(at, block));
  }

  /** Inserts an object, such as an image. */
  embed(at: number, object: Embed): Commit {
    return this.edit((it) => it.embed(at, object));
  }

  /** Writes several edits as one transaction, after `collect` has returned. If one fails, none is written. */
  edit(collect: (writer: TextWriter) => void): Commit {
    const writer = new TextWriter();
    const result: unknown = collect(writer);
    if (result instanceof Promise) throw new RejoinError("BATCH", "an edit is one step: await before it or after it, not in it");
    return this.wrote(this.raw.write(writer.operations), undefined);
  }

  /** Creates a cursor that stays with the letter after a position, or with the end. Other devices can resolve it. */
  cursor(at: number): string {
    return this.raw.cursor(at, false);
  }

  /** Creates a cursor that stays with the letter before a position, or with the start. */
  cursorAfter(at: number): string {
    return this.raw.cursor(at, true);
  }

  /** The position of a cursor, also if its letter was deleted. */
  position(cursor: string): number {
    return this.raw.position(cursor);
  }

  /** Opens the text for one widget. Close the editor when the widget goes. */
  editor(): TextEditor {
    return new TextEditor(this.raw.editor(), this.owner, this.path, this.#listeners);
  }

  /** Calls back soon after each change, also of marks alone, without reading the text. Returns a function that unsubscribes. */
  onChange(told: () => void): () => void {
    let isQueued = false;
    const listener = (): void => {
      if (isQueued) return;
      isQueued = true;
      queueMicrotask(() => {
        isQueued = false;
        if (this.#listeners.has(listener)) told();
      });
    };
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The presence of the text's space. @internal */
  get presence(): Presence {
    return this.owner.presence;
  }

  override changed(): void {
    super.changed();
    for (const listener of this.#listeners) listener();
  }

  override end(): void {
    super.end();
    for (const view of this.#inUnits.values()) view.end();
    this.#listeners.clear();
  }

  /** Marks the value of this view alone as stale. */
  protected stale(): void {
    this.#mark();
  }

  protected read(): string {
    return this.raw.get();
  }
}

/**
 * A text as one widget shows it. All reads and positions refer to that.
 *
 * Changes of other devices and widgets enter only in `catchUp`. So the widget can delay them, for example during a composition.
 */
export class TextEditor extends Text {
  readonly #stops: (() => void)[] = [];

  /** Takes in the changes of other writers and of undo, and returns them. Of the editor's own edits, only a failed one is reversed here. */
  catchUp(): TextChanges {
    const changes = this.raw.catchUp();
    if (changes.edits.length > 0) this.stale();
    return changes;
  }

  /** Calls back when `catchUp` may have something to return. */
  override onChange(told: () => void): () => void {
    const stop = super.onChange(told);
    this.#stops.push(stop);
    return stop;
  }

  /** An editor counts in the unit of the text that opened it. */
  override units(_unit: Unit): never {
    throw new RejoinError("VALUE", "an editor keeps its unit: call text.units(unit).editor()");
  }

  /** Ends its callbacks and frees its memory. Later calls fail with `CLOSED`. */
  close(): void {
    for (const stop of this.#stops) stop();
    this.raw.close();
    this.stale();
  }

  protected override wrote<V>(written: raw.Written, value: V): Commit<V> {
    this.stale();
    return super.wrote(written, value);
  }
}

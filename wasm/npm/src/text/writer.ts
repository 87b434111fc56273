/** The edits of a text, as a list that the module applies in one transaction. */
import { RejoinError } from "../errors.js";
import type { TextOperation } from "../glue.js";
import type { Storable } from "../values.js";

/** The edges of a mark at which new text gets the mark too. */
export type Grow = "none" | "before" | "after" | "both";

/** The kind of a paragraph. Exports and editors share these names. */
export interface Block {
  readonly type: "paragraph" | "heading" | "code" | (string & {});
  /** Of a heading: 1 to 6. */
  readonly level?: number;
  /** Of a line of code. */
  readonly language?: string;
  /** The quotes and lists around the paragraph, outermost first. */
  readonly within?: readonly ("quote" | "bullet" | "number")[];
  /** It is a further paragraph of the previous list item. */
  readonly continues?: true;
}

/** An object within a text. It takes the place of one character, U+FFFC. */
export type Embed =
  | { readonly type: "image"; readonly src: string; readonly alt?: string; readonly title?: string }
  | { readonly type: "break" | "rule" }
  | { readonly [name: string]: Storable | undefined };

/** Collects edits. The positions of each edit refer to the text after the previous one. */
export class TextWriter {
  /** @internal */
  readonly operations: TextOperation[] = [];

  /** Inserts text at a position. */
  insert(at: number, text: string): void {
    this.replace(at, at, text);
  }

  /** Deletes the range from `from` up to `to`. */
  delete(from: number, to: number): void {
    this.replace(from, to, "");
  }

  /** Replaces the range from `from` up to `to`. */
  replace(from: number, to: number, text: string): void {
    this.operations.push(["replace", from, to, letters(text)]);
  }

  /** Replaces the whole text by the smallest change. */
  set(text: string): void {
    this.operations.push(["set", 0, 0, letters(text)]);
  }

  /** Marks a range. By default a mark grows at its end, unless it is a link or a comment. */
  mark(from: number, to: number, name: string, value: Storable = true, { grow }: { readonly grow?: Grow } = {}): void {
    this.operations.push(["mark", from, to, letters(name), value, grow]);
  }

  /** Removes a mark from a range. */
  unmark(from: number, to: number, name: string): void {
    this.operations.push(["unmark", from, to, letters(name)]);
  }

  /** Sets the kind of the paragraph at a position. `null` makes it a plain paragraph. */
  setBlock(at: number, block: Block | null): void {
    this.operations.push(["block", at, at, "", block]);
  }

  /** Inserts an object, such as an image. */
  embed(at: number, object: Embed): void {
    this.operations.push(["embed", at, at, "", object]);
  }
}

function letters(text: string): string {
  if (typeof text !== "string") throw new RejoinError("VALUE", `a string is needed here, and this is of type ${typeof text}`);
  return text;
}

/** The shared data. examples/README.md defines the layout for both programs. */
import { type Board, counter, list, map, register, set, table, text } from "rejoin";
import { text as documentText } from "rejoin/doc";

export const COLUMNS = ["todo", "doing", "done"] as const;
export type Column = (typeof COLUMNS)[number];
export const TITLES: Readonly<Record<Column, string>> = { todo: "To do", doing: "Doing", done: "Done" };

/** The fields of a card in the table. `rank` orders the cards of a column. */
export type Fields = { title?: string; column?: Column; rank?: number };

export const schema = {
  layout: register<"table">(),
  // `copy` is the card as the list had it. The other fields override it, so a late copy never beats an edit.
  records: table<Fields & { copy?: Fields }>(),
  cards: list<{ title: string; column?: Column; notice?: string }>(),
  column: map<Column>(),
  tags: set<string>(),
  likes: counter(),
  "note-layout": register<"text">(),
  "note-text": text(),
  // The note of a board that is not converted.
  note: documentText(),
};

export type Shared = Board<typeof schema>;

/** Whether the note is the native text. A board of which nothing has arrived yet uses the document. */
export const hasNativeNote = (board: Shared): boolean => board["note-layout"].value === "text";

export const noteOf = (board: Shared) => (hasNativeNote(board) ? board["note-text"] : board.note);

export interface Card {
  readonly id: string;
  readonly title: string;
  readonly column: Column;
}

/** Cards that other programs wrote are shown even if their format is unknown. */
export function cardOf(id: string, title: unknown, column: unknown): Card {
  return {
    id,
    title: typeof title === "string" ? title : "(a card of another program)",
    column: COLUMNS.find((one) => one === column) ?? "todo",
  };
}

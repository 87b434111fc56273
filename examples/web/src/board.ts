/** Every change that users can make to the cards, in the layout that the board has. Each is one transaction. */
import * as list from "./list.js";
import { type Card, type Column, COLUMNS, hasNativeNote, type Shared } from "./schema.js";
import * as table from "./table.js";

/** Maximum number of undo steps. */
export const UNDOS = 200;
/** Cards that a conversion copies in one transaction. */
const COPIES = 200;

/** A board of which nothing has arrived yet has the list layout too. */
const layout = (board: Shared): typeof list | typeof table => (board.layout.value === undefined ? list : table);

/** The objects that the cards are read from. */
export const sources = (board: Shared) => [board.layout, board.records, board.cards, board.column] as const;

/** Returns all cards. Each column shows its cards in this order. */
export function cards(board: Shared): readonly Card[] {
  return layout(board).cards(board);
}

/** Adds cards at the end of a column. */
export function add(board: Shared, titles: readonly string[], column: Column): void {
  board.$.batch(() => layout(board).add(board, titles, column));
}

export function rename(board: Shared, id: string, title: string): void {
  layout(board).rename(board, id, title);
}

export function remove(board: Shared, id: string): void {
  board.$.batch(() => layout(board).remove(board, id));
}

/** Moves a card into a column: before another card, or to the end. */
export function move(board: Shared, id: string, column: Column, before?: string): void {
  board.$.batch(() => layout(board).move(board, id, column, before));
}

/** Moves a card one step up, down or into the next column. In another column it keeps its height if possible. */
export function step(board: Shared, id: string, [across, down]: readonly [number, number]): boolean {
  const all = cards(board);
  const card = all.find((one) => one.id === id);
  if (card === undefined) return false;
  const column = COLUMNS[COLUMNS.indexOf(card.column) + across];
  if (column === undefined) return false;
  const at = all.filter((one) => one.column === card.column).indexOf(card) + down;
  const there = all.filter((one) => one.column === column && one.id !== id);
  if (at < 0 || (across === 0 && at > there.length)) return false;
  move(board, id, column, there[at]?.id);
  return true;
}

/** Whether to offer `convert`. An empty board may be a converted one that has not arrived yet. */
export const isConvertible = (board: Shared): boolean =>
  (layout(board) === list && board.cards.value.length > 0) || (!hasNativeNote(board) && board.note.length > 0);

/**
 * Moves the cards to the table and the note to the native text, on all devices. Older versions then miss changes of both.
 *
 * It clears the undo history: undoing it would hide the cards that other devices have added since.
 */
export async function convert(board: Shared): Promise<void> {
  await board.$.keepUndo(0);
  try {
    // Each layout changes last, so an interrupted conversion is offered again.
    if (layout(board) === list) convertCards(board);
    if (!hasNativeNote(board)) {
      board["note-text"].set(board.note.value);
      board["note-layout"].set("text");
    }
    await board.$.saved();
  } finally {
    await board.$.keepUndo(UNDOS);
  }
}

function convertCards(board: Shared): void {
  const all = list.cards(board);
  for (let first = 0; first < all.length; first += COPIES) {
    board.$.batch(() => all.slice(first, first + COPIES).forEach((card, at) => table.copy(board, card, first + at)));
  }
  board.$.batch(() => {
    board.layout.set("table");
    list.addNotice(board);
  });
}

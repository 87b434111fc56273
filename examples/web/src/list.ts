/** The list layout of cards, which release 0.1.0 reads and writes: a list of cards, and a map of their columns. */
import NOTICE from "./notice.json";
import { type Card, cardOf, type Column, type Shared } from "./schema.js";

/** Returns all cards in their shared order. A notice that a user has renamed is an ordinary card. */
export function cards(board: Shared): readonly (Card & { readonly isNotice: boolean })[] {
  const columns = board.column.value;
  return board.cards.value.map(({ id, value }) => {
    const { title, column, notice } = value ?? {};
    return { ...cardOf(id, title, columns.get(id) ?? column), isNotice: notice !== undefined && notice === title };
  });
}

/** Adds the card that tells users of older versions why they see no changes. */
export function addNotice(board: Shared): void {
  board.cards.insert(0, { title: NOTICE, notice: NOTICE });
}

/** Adds cards. The initial column is stored in each card, so that a new card is one row and counts as one change. */
export function add(board: Shared, titles: readonly string[], column: Column): void {
  for (const title of titles) board.cards.push({ title, column });
}

export function rename(board: Shared, id: string, title: string): void {
  // Keep the fields that other programs wrote.
  const value = board.cards.value.find((card) => card.id === id)?.value;
  board.cards.set(id, { ...value, title });
}

export function remove(board: Shared, id: string): void {
  board.cards.delete(id);
  board.column.delete(id);
}

/** Moves a card into a column: before another card, or to the end. */
export function move(board: Shared, id: string, column: Column, before?: string): void {
  const all = cards(board);
  const here = all.findIndex((card) => card.id === id);
  const others = all.filter((card) => card.id !== id);
  const next = others.findIndex((card) => card.id === before);
  const last = others.map((card) => card.column).lastIndexOf(column);
  // A card that moves into an empty column keeps its list position.
  const to = next >= 0 ? next : last >= 0 ? last + 1 : here;
  // Change the list position only if the card passes a card of the target column.
  const passed = others.slice(Math.min(here, to), Math.max(here, to));
  // For a removed card, `move` throws.
  if (here < 0 || passed.some((card) => card.column === column)) board.cards.move(id, Math.max(to, 0));
  if (all[here]?.column !== column) board.column.set(id, column);
}

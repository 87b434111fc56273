/**
 * The table layout of cards: one record for each card, whose fields merge.
 *
 * Cards of the list show too, because older versions keep writing there. examples/README.md gives the rules and their reasons.
 */
import * as list from "./list.js";
import { type Card, cardOf, type Column, type Fields, type Shared } from "./schema.js";

interface Ranked extends Card {
  readonly rank: number;
  /** The current value for the record's `copy`, if the card is in the list. */
  readonly copy: Fields | undefined;
}

function ranked(id: string, record: Fields & { readonly copy?: Fields }, listed?: Card): Ranked {
  const copy = listed && { title: listed.title, column: listed.column, rank: record.copy?.rank ?? 0 };
  const { title, column, rank = 0 } = { ...(copy ?? record.copy), ...record };
  return { ...cardOf(id, title, column), rank: Number.isFinite(rank) ? rank : 0, copy };
}

/** Returns the cards by rank. Equal ranks keep the order of the list, and then that of the keys. */
export function cards(board: Shared): readonly Ranked[] {
  const records = new Map([...board.records.value].map(([key, record]) => [String(key), record]));
  const all: Ranked[] = [];
  for (const listed of list.cards(board).filter(({ isNotice }) => !isNotice)) {
    all.push(ranked(listed.id, records.get(listed.id) ?? {}, listed));
    records.delete(listed.id);
  }
  for (const [id, record] of [...records].sort(([a], [b]) => (a < b ? -1 : 1))) {
    // A copy without an edit is removed together with its list item.
    if (Object.keys(record).join() !== "copy") all.push(ranked(id, record));
  }
  return all.sort((a, b) => a.rank - b.rank);
}

/** Copies a card of the list, which has this index there. */
export function copy(board: Shared, { id, title, column }: Card, index: number): void {
  board.records.upsert(id, { copy: { title, column, rank: index + 1 } });
}

export function add(board: Shared, titles: readonly string[], column: Column): void {
  const there = cards(board).filter((card) => card.column === column);
  const first = rankAt(board, there, there.length);
  titles.forEach((title, at) => board.records.insert(newId(), { title, column, rank: first + at }));
}

/** `crypto.randomUUID` is missing on plain http. */
const newId = (): string => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

export function rename(board: Shared, id: string, title: string): void {
  edit(board, find(cards(board), id), { title });
}

export function remove(board: Shared, id: string): void {
  board.records.delete(id);
  if (board.cards.value.some((card) => card.id === id)) list.remove(board, id);
}

export function move(board: Shared, id: string, column: Column, before?: string): void {
  const all = cards(board).filter((card) => card.column === column || card.id === id);
  const moved = find(all, id);
  const there = all.filter((card) => card !== moved);
  const next = there.findIndex((card) => card.id === before);
  const index = next >= 0 ? next : there.length;
  const stays = moved.column === column;
  if (stays && index === all.indexOf(moved)) return;
  const rank = rankAt(board, there, index);
  edit(board, moved, stays ? { rank } : { rank, column });
}

function find(all: readonly Ranked[], id: string): Ranked {
  const card = all.find((one) => one.id === id);
  if (card === undefined) throw new Error("another person has removed this card");
  return card;
}

/** Returns a rank before the card at `index` of a column. Numbers the column again if no rank is free there. */
function rankAt(board: Shared, column: readonly Ranked[], index: number): number {
  const next = column[index]?.rank;
  const low = column[index - 1]?.rank ?? (next ?? 2) - 2;
  const high = next ?? low + 2;
  // Random, so that two devices which choose the same place leave room between their cards.
  const share = 0.25 + Math.random() / 2;
  const rank = low + (high - low) * share;
  if (low < rank && rank < high) return rank;
  column.forEach((card, at) => edit(board, card, { rank: at + 1 }));
  return index + share;
}

/** Writes a fresh copy too, so that the card is complete if another device removes its list item. */
function edit(board: Shared, { id, copy }: Ranked, changes: Fields): void {
  board.records.upsert(id, copy === undefined ? changes : { ...changes, copy });
}

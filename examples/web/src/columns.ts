/** The three columns. Cards keep their elements when they move, so editing and dragging are not interrupted. */
import { button, flash, framed, mayMove, say, the } from "../../page/dom.js";
import { add, cards, move, remove, rename, sources, step } from "./board.js";
import { type Acts, CardView } from "./card.js";
import { Drag } from "./drag.js";
import { onPastedLines } from "./paste.js";
import { onOthers, others, type People } from "./people.js";
import { attempt, toast } from "./notices.js";
import { type Card, type Column, COLUMNS, type Shared, TITLES } from "./schema.js";

export class Columns {
  readonly #people: People;
  readonly #views = new Map<string, CardView>();
  readonly #menu = the("card-menu", HTMLElement);
  #board: Shared | undefined;
  /** The values that were rendered last, to compare by reference. */
  #shown: readonly unknown[] = [];
  #render: () => void = () => {};

  constructor(people: People) {
    this.#people = people;
    for (const column of COLUMNS) {
      const form = this.#place(column).querySelector("form") as HTMLFormElement;
      form.addEventListener("submit", (event) => {
        event.preventDefault();
        this.#add(form, column);
      });
      onPastedLines(form.querySelector("input") as HTMLInputElement, (titles) => {
        const board = this.#board;
        return attempt(() => board && add(board, titles, column));
      });
    }
    const place = the("columns", HTMLElement);
    place.addEventListener("pointerdown", (event) => this.#press(event));
    place.addEventListener("focusin", ({ target }) => this.#people.goTo(at(target)));
    place.addEventListener("focusout", ({ relatedTarget }) => this.#people.goTo(at(relatedTarget)));
  }

  begin(board: Shared): () => void {
    this.#board = board;
    this.#render = framed(() => this.#board === board && this.#show(board));
    const stops = [...sources(board).map((source) => source.subscribe(this.#render)), onOthers(board, this.#render)];
    this.#show(board);
    return () => {
      this.#board = undefined;
      for (const stop of stops) stop();
      for (const view of this.#views.values()) view.element.remove();
      this.#views.clear();
      this.#shown = [];
    };
  }

  #place(column: Column): HTMLElement {
    return document.querySelector(`[data-column="${column}"]`) as HTMLElement;
  }

  #add(form: HTMLFormElement, column: Column): void {
    const input = form.querySelector("input") as HTMLInputElement;
    const [board, title] = [this.#board, input.value.replace(/\s+/g, " ").trim()];
    if (board === undefined || title === "") return;
    if (attempt(() => add(board, [title], column))) input.value = "";
    input.focus();
  }

  #press(event: PointerEvent): void {
    const card = (event.target as Element).closest<HTMLElement>(".card");
    const isGrip = (event.target as Element).closest(".grip") !== null;
    // A finger drags only at the handle, and scrolls elsewhere. In a text field, dragging selects text.
    if (card === null || event.button !== 0 || (event.pointerType !== "mouse" && !isGrip)) return;
    if ((event.target as Element).matches("textarea")) return;
    new Drag(event, card, ({ column, before }) => {
      const [board, id] = [this.#board, card.dataset["card"] ?? ""];
      if (board === undefined || !attempt(() => move(board, id, column, before))) return;
      this.#tell(id);
    });
  }

  readonly #acts: Acts = {
    rename: (id, title) => void attempt(() => this.#board && rename(this.#board, id, title)),
    rescue: (title, column) => {
      const board = this.#board;
      if (board === undefined || !attempt(() => add(board, [title], column))) return;
      toast("Another person removed the card while you were writing: your text is now a new card");
    },
    step: (view, by) => {
      const board = this.#board;
      if (board !== undefined && attempt(() => step(board, view.card.id, by))) this.#tell(view.card.id);
    },
    menu: (view) => this.#open(view),
  };

  /** Opens the menu of a card. */
  #open(view: CardView): void {
    const menu = this.#menu;
    const act = (text: string, run: () => void): HTMLButtonElement =>
      button(text, text, () => {
        menu.hidePopover();
        run();
      });
    const { id, title, column } = view.card;
    const board = this.#board;
    if (board === undefined) return;
    const there = COLUMNS.filter((one) => one !== column).map((one) =>
      act(`Move to ${TITLES[one]}`, () => attempt(() => move(board, id, one)) && this.#tell(id)),
    );
    const off = act("Remove", () => {
      if (attempt(() => remove(board, id))) toast(`${title} is removed`, ["Undo", () => void board.$.undo()]);
    });
    off.classList.add("danger");
    const [up, down] = [act("Move up", () => this.#acts.step(view, [0, -1])), act("Move down", () => this.#acts.step(view, [0, 1]))];
    menu.replaceChildren(act("Rename", () => view.edit()), ...there, up, down, off);
    menu.showPopover();
    const [grip, own] = [view.grip.getBoundingClientRect(), menu.getBoundingClientRect()];
    const top = grip.bottom + own.height > innerHeight ? grip.top - own.height : grip.bottom;
    menu.style.setProperty("top", `${Math.max(8, top)}px`);
    menu.style.setProperty("left", `${Math.max(8, grip.right - own.width)}px`);
    menu.querySelector("button")?.focus();
  }

  /** Announces a card's new position to screen readers. */
  #tell(id: string): void {
    if (this.#board === undefined) return;
    const all = cards(this.#board);
    const card = all.find((one) => one.id === id);
    if (card === undefined) return;
    const there = all.filter((one) => one.column === card.column);
    say(the("moved", HTMLElement), `${card.title}: ${TITLES[card.column]}, ${there.indexOf(card) + 1} of ${there.length}`);
  }

  /** Renders the board. Presence changes far more often than cards do, so cards are rearranged only if they changed. */
  #show(board: Shared): void {
    const shown = sources(board).map((source) => source.value);
    if (shown.some((value, at) => value !== this.#shown[at])) this.#arrange(cards(board));
    this.#shown = shown;
    const here = others(board);
    for (const [id, view] of this.#views) view.meet(here.filter((one) => one.at === `card:${id}`));
  }

  #arrange(all: readonly Card[]): void {
    const before = mayMove() ? new Map([...this.#views].map(([id, view]) => [id, view.element.getBoundingClientRect()])) : undefined;
    const focused = document.activeElement;
    const ids = new Set(all.map((card) => card.id));
    for (const [id, view] of this.#views) {
      if (ids.has(id)) continue;
      this.#views.delete(id);
      view.gone();
    }
    const known = new Set(this.#views.keys());
    for (const column of COLUMNS) this.#fill(column, all.filter((card) => card.column === column));
    for (const card of all) this.#views.get(card.id)?.show(card);
    if (focused instanceof HTMLElement && focused !== document.activeElement && focused.isConnected) focused.focus();
    if (before !== undefined) this.#glide(before);
    // Highlight new cards, except on a board that was empty.
    if (known.size > 0) for (const [id, view] of this.#views) if (!known.has(id)) flash(view.element);
  }

  #fill(column: Column, own: readonly Card[]): void {
    const place = this.#place(column);
    const list = place.querySelector(".cards") as HTMLElement;
    say(place.querySelector(".count") as HTMLElement, String(own.length));
    let next = list.firstElementChild;
    for (const card of own) {
      // Skip the drop slot of a drag, which must stay where it is.
      while (next?.classList.contains("slot")) next = next.nextElementSibling;
      const view = this.#views.get(card.id) ?? this.#make(card);
      if (next === view.element) next = next.nextElementSibling;
      else list.insertBefore(view.element, next);
    }
  }

  #make(card: Card): CardView {
    const view = new CardView(card, this.#acts);
    this.#views.set(card.id, view);
    return view;
  }

  /** Animates cards to their new positions. */
  #glide(before: ReadonlyMap<string, DOMRect>): void {
    for (const [id, { element }] of this.#views) {
      const [from, to] = [before.get(id), element.getBoundingClientRect()];
      if (from === undefined) continue;
      const [dx, dy] = [from.left - to.left, from.top - to.top];
      if (Math.hypot(dx, dy) < 2) continue;
      element.animate([{ translate: `${dx}px ${dy}px` }, { translate: "0 0" }], { duration: 180, easing: "ease-out" });
    }
  }
}

/** Returns the presence location for an element: its card, or "". */
function at(target: EventTarget | null): string {
  const card = target instanceof Element ? target.closest<HTMLElement>(".card") : null;
  return card === null ? "" : `card:${card.dataset["card"]}`;
}


/** One card: its editable title, the users at it, and its drag handle. */
import { el, flash, say, svg } from "../../page/dom.js";
import type { Card, Column } from "./schema.js";
import { avatar, type Person } from "./people.js";

/** The actions of a card. */
export interface Acts {
  rename(id: string, title: string): void;
  /** A peer removed the card while the user was editing its title. */
  rescue(title: string, column: Column): void;
  /** The handle was clicked without dragging. */
  menu(card: CardView): void;
  /** An arrow key was pressed on the handle. */
  step(card: CardView, by: readonly [across: number, down: number]): void;
}

const ARROWS: Readonly<Record<string, readonly [number, number]>> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

function dots(): SVGSVGElement {
  const picture = svg("svg", { viewBox: "0 0 10 16", "aria-hidden": "true" });
  for (const cy of [3, 8, 13]) for (const cx of [2.5, 7.5]) picture.append(svg("circle", { cx, cy, r: 1.4 }));
  return picture;
}

export class CardView {
  readonly element: HTMLLIElement;
  readonly grip = el("button", { type: "button", class: "grip" }, dots());
  readonly #title = el("button", { type: "button", class: "title" });
  readonly #here = el("span", { class: "here" });
  readonly #acts: Acts;
  #card: Card;
  /** The field that replaces the title during an edit. */
  #draft: HTMLTextAreaElement | undefined;

  constructor(card: Card, acts: Acts) {
    [this.#card, this.#acts] = [card, acts];
    this.element = el("li", { class: "card", "data-card": card.id }, this.#title, this.grip, this.#here);
    this.#title.addEventListener("click", () => this.edit());
    this.grip.addEventListener("click", () => acts.menu(this));
    this.grip.addEventListener("keydown", (event) => {
      const by = ARROWS[event.key];
      if (by === undefined) return;
      event.preventDefault();
      acts.step(this, by);
    });
    this.show(card);
  }

  get card(): Card {
    return this.#card;
  }

  show(card: Card): void {
    const isNew = card.title !== this.#card.title;
    this.#card = card;
    say(this.#title, card.title);
    this.#title.setAttribute("aria-label", `${card.title}: rename`);
    this.grip.setAttribute("aria-label", `Move ${card.title}: arrow keys, or press for a menu`);
    if (isNew) flash(this.element);
  }

  /** Shows the other users at this card. */
  meet(here: readonly Person[]): void {
    const names = here.map((one) => one.name).join(", ");
    if (this.#here.title === names) return;
    this.#here.title = names;
    this.#here.replaceChildren(...here.map(avatar), el("span", { class: "away" }, names === "" ? "" : `${names} at this card`));
    this.element.classList.toggle("held", names !== "");
  }

  /** Edits the title in place, until the field loses the focus. */
  edit(): void {
    if (this.#draft !== undefined) return;
    const draft = el("textarea", { "aria-label": `Title of ${this.#card.title}`, rows: "1", maxlength: "400", enterkeyhint: "done" });
    draft.defaultValue = this.#card.title;
    // The wrapper has the same text, which gives the field its height.
    const around = el("span", { class: "draft" }, draft);
    const grow = (): void => void (around.dataset["text"] = `${draft.value} `);
    draft.addEventListener("input", grow);
    draft.addEventListener("keydown", (event) => {
      if (event.isComposing) return;
      if (event.key === "Escape") draft.value = draft.defaultValue;
      if (event.key !== "Escape" && event.key !== "Enter") return;
      event.preventDefault();
      this.#done();
      this.#title.focus();
    });
    // When a peer moves the card, the field loses the focus and gets it back at once. The edit must continue then.
    draft.addEventListener("blur", () => queueMicrotask(() => this.#draft === draft && document.activeElement !== draft && this.#done()));
    this.#draft = draft;
    grow();
    this.#title.replaceWith(around);
    draft.focus();
    draft.select();
  }

  /** Removes the card's element, and rescues an unfinished edit. */
  gone(): void {
    const written = this.#written();
    this.#draft = undefined;
    this.element.remove();
    if (written !== undefined) this.#acts.rescue(written, this.#card.column);
  }

  #done(): void {
    const written = this.#written();
    const around = this.#draft?.parentElement;
    this.#draft = undefined;
    around?.replaceWith(this.#title);
    if (written !== undefined) this.#acts.rename(this.#card.id, written);
  }

  /** Returns the text, if the user has changed it. An untouched field must not revert the rename of a peer. */
  #written(): string | undefined {
    const [text, first] = [this.#draft?.value, this.#draft?.defaultValue].map((it = "") => it.replace(/\s+/g, " ").trim());
    return text === "" || text === first ? undefined : text;
  }
}

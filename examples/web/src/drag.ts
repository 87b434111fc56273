/**
 * Drag and drop for cards. A mouse can drag anywhere on a card. A finger drags only at the handle, so the page can still scroll.
 *
 * A slot shows where the card would land. The card itself moves when it is dropped.
 */
import { el } from "../../page/dom.js";
import type { Column } from "./schema.js";

/** Where a card lands: before another one, or at the end of a column. */
export interface Place {
  readonly column: Column;
  readonly before: string | undefined;
}

/** Pixels that the pointer must move before a press becomes a drag. */
const FAR = 6;
/** Pixels at the upper and lower edge of the window where it scrolls. */
const EDGE = 70;

export class Drag {
  readonly #card: HTMLElement;
  readonly #drop: (place: Place) => void;
  readonly #ended = new AbortController();
  readonly #slot = el("li", { class: "slot", "aria-hidden": "true" });
  readonly #from: { readonly x: number; readonly y: number };
  #at: { readonly x: number; readonly y: number };
  #ghost: HTMLElement | undefined;

  /** Starts with a press, which may never become a drag. */
  constructor(event: PointerEvent, card: HTMLElement, drop: (place: Place) => void) {
    [this.#card, this.#drop] = [card, drop];
    this.#from = this.#at = { x: event.clientX, y: event.clientY };
    const { pointerId } = event;
    const on = (name: "pointermove" | "pointerup" | "pointercancel", told: (event: PointerEvent) => void): void =>
      addEventListener(name, (next) => next.pointerId === pointerId && told(next), { signal: this.#ended.signal });
    on("pointermove", (next) => this.#move(next));
    on("pointerup", () => this.#end(true));
    on("pointercancel", () => this.#end(false));
    const escape = (next: KeyboardEvent): void => void (next.key === "Escape" && this.#end(false));
    addEventListener("keydown", escape, { signal: this.#ended.signal });
  }

  #move(event: PointerEvent): void {
    this.#at = { x: event.clientX, y: event.clientY };
    const [dx, dy] = [this.#at.x - this.#from.x, this.#at.y - this.#from.y];
    if (this.#ghost === undefined) {
      if (Math.hypot(dx, dy) < FAR) return;
      this.#lift();
    }
    this.#ghost?.style.setProperty("translate", `${dx}px ${dy}px`);
    this.#aim();
  }

  /** Creates the copy of the card that follows the pointer. */
  #lift(): void {
    const { left, top, width, height } = this.#card.getBoundingClientRect();
    const ghost = this.#card.cloneNode(true) as HTMLElement;
    ghost.classList.add("ghost");
    ghost.inert = true;
    for (const [name, value] of Object.entries({ left, top, width, height })) ghost.style.setProperty(name, `${value}px`);
    this.#slot.style.setProperty("height", `${height}px`);
    this.#ghost = ghost;
    this.#card.classList.add("lifted");
    document.body.append(ghost);
    document.documentElement.classList.add("dragging");
    getSelection()?.removeAllRanges();
    this.#scroll();
  }

  /** Moves the slot to where the card would land now. */
  #aim(): void {
    const { x, y } = this.#at;
    const far = (from: number, to: number, at: number): number => Math.max(from - at, at - to, 0);
    const columns = [...document.querySelectorAll<HTMLElement>("[data-column]")];
    const distance = (column: HTMLElement): number => {
      const { left, right, top, bottom } = column.getBoundingClientRect();
      return Math.hypot(far(left, right, x), far(top, bottom, y));
    };
    const list = columns.sort((a, b) => distance(a) - distance(b))[0]?.querySelector(".cards");
    const under = [...(list?.querySelectorAll(".card:not(.lifted)") ?? [])].find((card) => {
      const { top, height } = card.getBoundingClientRect();
      return y < top + height / 2;
    });
    list?.insertBefore(this.#slot, under ?? null);
  }

  /** Scrolls the window while the pointer is near an edge. */
  #scroll(): void {
    if (this.#ghost === undefined) return;
    const { y } = this.#at;
    const by = y < EDGE ? y - EDGE : Math.max(0, y - innerHeight + EDGE);
    if (by !== 0) {
      scrollBy(0, by / 4);
      this.#aim();
    }
    requestAnimationFrame(() => this.#scroll());
  }

  #end(isDrop: boolean): void {
    this.#ended.abort();
    if (this.#ghost === undefined) return;
    this.#ghost.remove();
    this.#ghost = undefined;
    const column = this.#slot.closest<HTMLElement>("[data-column]")?.dataset["column"] as Column | undefined;
    let next = this.#slot.nextElementSibling as HTMLElement | null;
    if (next === this.#card) next = next.nextElementSibling as HTMLElement | null;
    this.#slot.remove();
    this.#card.classList.remove("lifted");
    document.documentElement.classList.remove("dragging");
    // The release must not click the element under the pointer.
    const swallow = (event: Event): void => event.stopPropagation();
    addEventListener("click", swallow, { capture: true, once: true });
    setTimeout(() => removeEventListener("click", swallow, { capture: true }));
    if (isDrop && column !== undefined) this.#drop({ column, before: next?.dataset["card"] });
  }
}

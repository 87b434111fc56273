/** The board's tags and its likes. */
import { button, el, flash, framed, say, the } from "../../page/dom.js";
import type { Shared } from "./schema.js";
import { attempt } from "./notices.js";
import { onPastedLines } from "./paste.js";

export class Tags {
  readonly #list = the("tags", HTMLElement);
  readonly #input = the("new-tag", HTMLInputElement);
  readonly #likes = the("likes", HTMLElement);
  #board: Shared | undefined;

  constructor() {
    the("add-tag", HTMLFormElement).addEventListener("submit", (event) => {
      event.preventDefault();
      const [board, tag] = [this.#board, this.#input.value.replace(/\s+/g, " ").trim()];
      if (board !== undefined && tag !== "" && attempt(() => void board.tags.add(tag))) this.#input.value = "";
    });
    onPastedLines(this.#input, (tags) => {
      const board = this.#board;
      return attempt(() => board?.$.batch(() => tags.forEach((tag) => board.tags.add(tag))));
    });
    the("like", HTMLButtonElement).addEventListener("click", () => attempt(() => void this.#board?.likes.add()));
  }

  begin(board: Shared): () => void {
    this.#board = board;
    const render = framed(() => this.#board === board && this.#show(board));
    const stops = [board.tags.subscribe(render), board.likes.subscribe(render)];
    say(this.#likes, board.likes.value.toLocaleString("en"));
    this.#show(board);
    return () => {
      this.#board = undefined;
      for (const stop of stops) stop();
    };
  }

  #show(board: Shared): void {
    const likes = board.likes.value.toLocaleString("en");
    if (this.#likes.textContent !== likes) flash(this.#likes);
    say(this.#likes, likes);
    const tags = board.tags.value.filter((tag) => typeof tag === "string").sort((a, b) => a.localeCompare(b));
    const shown = [...this.#list.children].map((one) => (one as HTMLElement).dataset["tag"]);
    if (tags.length === shown.length && tags.every((tag, at) => tag === shown[at])) return;
    const hadFocus = this.#list.contains(document.activeElement);
    const off = (tag: string): HTMLButtonElement => button("×", `Remove the tag ${tag}`, () => attempt(() => void board.tags.delete(tag)));
    this.#list.replaceChildren(...tags.map((tag) => el("li", { "data-tag": tag }, el("span", {}, tag), off(tag))));
    if (hadFocus) this.#input.focus();
  }
}

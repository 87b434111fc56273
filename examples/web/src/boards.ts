/** Chooses the board to show: a stored one, a new one, or one joined with a ticket. */
import type { Db } from "rejoin";

import { button, el, say, the } from "../../page/dom.js";
import { convert, UNDOS } from "./board.js";
import { failed, notice } from "./notices.js";
import { schema, type Shared } from "./schema.js";
import { recall, remember } from "./settings.js";
import { ticketIn } from "./share.js";
import { rememberJoin, wait } from "./status.js";

export class Boards {
  readonly #db: Db;
  readonly #show: (board: Shared) => void;
  readonly #dialog = the("boards-dialog", HTMLDialogElement);
  #shown = "";

  constructor(db: Db, show: (board: Shared) => void) {
    [this.#db, this.#show] = [db, show];
    the("boards", HTMLButtonElement).addEventListener("click", () => {
      this.#list();
      this.#dialog.showModal();
    });
    for (const form of document.querySelectorAll<HTMLFormElement>("form.begin, form.join")) {
      form.addEventListener("submit", (event) => {
        event.preventDefault();
        const input = form.querySelector("input") as HTMLInputElement;
        const act = form.matches(".begin") ? this.#create(input.value.trim()) : this.#join(input.value);
        void act.then(() => (input.value = "")).catch(failed);
      });
    }
    addEventListener("hashchange", () => void this.#invited().catch(failed));
  }

  /** Shows the board of the ticket in the URL, or the board that was shown last. */
  async begin(): Promise<void> {
    const last = recall("last");
    const { spaces, unusable } = this.#db;
    for (const { id, why } of unusable) {
      const text = "A board that was kept here cannot be read any more. Nothing of it was changed; others that have it still do.";
      notice(`unusable ${id}`, text, { more: why, isBad: true });
    }
    const space = spaces.find(({ id }) => id === last) ?? spaces[0];
    if (space !== undefined) await this.#open(this.#db.space(space.id, schema));
    await this.#invited().catch(failed);
    if (this.#shown !== "") return;
    wait();
    the("welcome", HTMLElement).hidden = false;
  }

  /** Joins with the ticket in the URL. It is removed from there at once, because URLs are seen, stored in histories and shared. */
  async #invited(): Promise<void> {
    const ticket = ticketIn(location.hash);
    if (ticket === undefined) return;
    history.replaceState(null, "", location.pathname + location.search);
    if (this.#shown === "") wait("Joining the board");
    await this.#join(ticket);
  }

  async #create(name: string): Promise<void> {
    const board = await this.#db.create(schema, name === "" ? {} : { name });
    await convert(board);
    await this.#open(board);
  }

  /** Joins with a ticket, or with a link that contains one. */
  async #join(text: string): Promise<void> {
    const ticket = text.includes("#") ? ticketIn(text.slice(text.indexOf("#"))) : text;
    const board = await this.#db.join(ticket ?? text, schema);
    rememberJoin(board);
    await this.#open(board);
  }

  async #open(board: Shared): Promise<void> {
    this.#dialog.close();
    if (board.$.id === this.#shown) return;
    await board.$.keepUndo(UNDOS);
    this.#shown = board.$.id;
    remember("last", board.$.id);
    say(the("name", HTMLElement), board.$.name);
    document.title = `${board.$.name} · rejoin`;
    the("welcome", HTMLElement).hidden = true;
    the("board", HTMLElement).hidden = false;
    document.documentElement.classList.add("begun");
    this.#show(board);
  }

  #list(): void {
    const boards = this.#db.spaces.map(({ id, name }) => {
      const act = button(name, name, () => void this.#open(this.#db.space(id, schema)).catch(failed));
      if (id === this.#shown) act.setAttribute("aria-current", "true");
      return el("li", {}, act);
    });
    the("boards-here", HTMLElement).replaceChildren(...boards);
  }
}

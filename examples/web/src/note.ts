/** The shared note, with the carets of other users. */
import { bindTextarea } from "rejoin/textarea";

import { el, framed, say, the } from "../../page/dom.js";
import { noteOf, type Shared } from "./schema.js";
import { onOthers, others, type People, type Person } from "./people.js";

export class Note {
  readonly #people: People;
  readonly #area = the("note", HTMLTextAreaElement);
  /** An element under the textarea with the same text. It sets the height, and shows the carets of other users. */
  readonly #under = the("under", HTMLElement);

  constructor(people: People) {
    this.#people = people;
  }

  begin(board: Shared): () => void {
    const ended = new AbortController();
    const { signal } = ended;
    const render = framed(() => {
      if (!signal.aborted) this.#show(board);
    });
    const tell = (): void => this.#tell(board);
    this.#area.addEventListener("input", render, { signal });
    this.#area.addEventListener("focus", tell, { signal });
    this.#area.addEventListener("blur", () => this.#people.goTo(""), { signal });
    document.addEventListener("selectionchange", tell, { signal });
    let unbind = (): void => {};
    const bind = (): void => {
      unbind();
      unbind = bindTextarea(noteOf(board), this.#area, { history: board.$ });
      tell();
      render();
    };
    const texts = [board.note, board["note-text"]].map((text) => text.subscribe(render));
    const stops = [board["note-layout"].subscribe(bind, { immediate: true }), () => unbind(), ...texts, onOthers(board, render)];
    this.#area.disabled = false;
    this.#show(board);
    return () => {
      ended.abort();
      for (const stop of stops) stop();
      this.#area.disabled = true;
    };
  }

  /** Publishes the caret as a cursor, which follows its character through edits. */
  #tell(board: Shared): void {
    if (document.activeElement !== this.#area) return;
    this.#people.goTo(`note:${cursor(board, this.#area.selectionEnd)}`);
  }

  #show(board: Shared): void {
    const text = this.#area.value;
    const there = others(board).flatMap((one) => {
      const at = place(board, one);
      return at === undefined ? [] : [{ one, at: Math.min(at, text.length) }];
    });
    there.sort((a, b) => a.at - b.at);
    const parts: (Node | string)[] = [];
    let done = 0;
    for (const { one, at } of there) {
      parts.push(text.slice(done, at), el("span", { class: `caret p${one.color}` }, el("span", {}, one.name)));
      done = at;
    }
    // An empty last line has no height without a character in it.
    this.#under.replaceChildren(...parts, `${text.slice(done)}\u200b`);
    const names = there.map(({ one }) => one.name).join(", ");
    say(the("note-here", HTMLElement), names === "" ? "" : `${names} ${there.length === 1 ? "is" : "are"} here`);
  }
}

/** Returns the cursor for a position, or the end cursor if the note was never written. */
function cursor(board: Shared, at: number): string {
  try {
    return noteOf(board).cursor(Math.min(at, noteOf(board).length));
  } catch {
    return "e";
  }
}

/** Returns a user's position in the note; `undefined` if this device cannot resolve the cursor yet. */
function place(board: Shared, { at }: Person): number | undefined {
  if (!at.startsWith("note:")) return undefined;
  try {
    return noteOf(board).position(at.slice("note:".length));
  } catch {
    return undefined;
  }
}

/** Offers to convert a board of an older version, and warns the user first. */
import { the } from "../../page/dom.js";
import { convert, isConvertible, sources } from "./board.js";
import { failed, toast } from "./notices.js";
import type { Shared } from "./schema.js";

export class Conversion {
  readonly #dialog = the("convert-dialog", HTMLDialogElement);
  #board: Shared | undefined;

  constructor() {
    the("convert", HTMLButtonElement).addEventListener("click", () => this.#dialog.showModal());
    the("convert-all", HTMLButtonElement).addEventListener("click", () => {
      this.#dialog.close();
      if (this.#board !== undefined) convert(this.#board).then(() => toast("The board is converted"), failed);
    });
  }

  begin(board: Shared): () => void {
    this.#board = board;
    const show = (): void => void (the("older", HTMLElement).hidden = !isConvertible(board));
    const stops = [...sources(board), board["note-layout"], board.note].map((source) => source.subscribe(show));
    show();
    return () => {
      // The user was asked about this board, not about the next one.
      this.#dialog.close();
      for (const stop of stops) stop();
    };
  }
}

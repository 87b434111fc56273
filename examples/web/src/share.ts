/** Invitations: a link to this page, and its QR code. The ticket is in the URL fragment, which is never sent to a server. */
import { generate } from "lean-qr";
import type { Db } from "rejoin";

import { say, the } from "../../page/dom.js";
import type { Shared } from "./schema.js";
import { failed, toast } from "./notices.js";

/** The quiet zone around the QR code, in modules. With less, phones cannot find the code. */
const QUIET = 4;

/** Returns the URL at which other devices reach this page. A local server that is open to them puts it in a meta tag. */
function place(): { readonly url: string; readonly isOnlyHere: boolean } {
  const outside = document.querySelector<HTMLMetaElement>('meta[name="outside"]')?.content ?? "";
  const isHere = /^(localhost|127\..*|\[::1\])$/.test(location.hostname);
  if (isHere && outside !== "") return { url: outside, isOnlyHere: false };
  return { url: `${location.origin}${location.pathname}`, isOnlyHere: isHere };
}

/** Returns the ticket in a URL fragment. It may be in upper case, which gives a smaller QR code. */
export function ticketIn(hash: string): string | undefined {
  return new URLSearchParams(hash.replace(/^#/, "")).get("t")?.trim() || undefined;
}

async function copy(field: HTMLInputElement, what: string): Promise<void> {
  field.select();
  try {
    if (navigator.clipboard === undefined) {
      // Plain http has no Clipboard API.
      if (!document.execCommand("copy")) throw new Error("it is not allowed");
    } else await navigator.clipboard.writeText(field.value);
    toast(`${what} is copied`);
  } catch {
    toast(`${what} is selected: copy it with your keyboard or by a long press`);
  }
}

export class Share {
  readonly #db: Db;
  readonly #dialog = the("share-dialog", HTMLDialogElement);
  #board: Shared | undefined;

  constructor(db: Db) {
    this.#db = db;
    const [link, ticket] = [the("link", HTMLInputElement), the("ticket", HTMLInputElement)];
    the("share", HTMLButtonElement).addEventListener("click", () => void this.#open().catch(failed));
    the("copy-link", HTMLButtonElement).addEventListener("click", () => void copy(link, "The link"));
    the("copy-ticket", HTMLButtonElement).addEventListener("click", () => void copy(ticket, "The ticket"));
  }

  begin(board: Shared): () => void {
    this.#board = board;
    return () => {
      this.#board = undefined;
    };
  }

  async #open(): Promise<void> {
    if (this.#board === undefined) return;
    const ticket = await this.#board.$.ticket();
    the("ticket", HTMLInputElement).value = ticket;
    const { url, isOnlyHere } = place();
    the("link", HTMLInputElement).value = `${url}#t=${ticket}`;
    const code = generate(`${url}#t=${ticket.toUpperCase()}`);
    // Dark on light in both themes: phones fail to read an inverted code.
    code.toCanvas(the("code", HTMLCanvasElement), { on: [0, 0, 0], off: [255, 255, 255], pad: QUIET });
    const isReached = this.#db.addresses.length > 0 || (this.#db.dialled?.value.some((one) => one.connected) ?? true);
    const alone = "Other devices cannot reach this one now. They get the board once both have connected to a node that is always on.";
    const here = "This link leads others nowhere: the page is served on this machine alone. “cargo xtask web --host” serves it for them too.";
    say(the("reached", HTMLElement), isOnlyHere ? here : isReached ? "" : alone);
    this.#dialog.showModal();
  }
}

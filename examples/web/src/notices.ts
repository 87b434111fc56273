/** Errors and notices for the user, with the actions that they offer. */
import { RejoinError, type Incident, type Space } from "rejoin";

import { button, el, the } from "../../page/dom.js";

/** An action that a notice offers. */
export type Way = readonly [text: string, act: () => void];

/** Milliseconds that a toast stays. */
const STAYS = 6000;

let last: ReturnType<typeof setTimeout> | undefined;

/** Shows a short-lived message. */
export function toast(text: string, way?: Way): void {
  const place = the("toast", HTMLElement);
  clearTimeout(last);
  place.replaceChildren(text);
  if (way !== undefined) place.append(button(way[0], way[0], () => (hideToast(), way[1]())));
  place.hidden = false;
  last = setTimeout(hideToast, STAYS);
}

/** Call this before each edit: the Undo button of a toast would undo that edit instead. */
export function hideToast(): void {
  the("toast", HTMLElement).hidden = true;
}

/** Shows a notice until `over` is called or the user closes it. It replaces an earlier notice of the same kind. */
export function notice(kind: string, text: string, { ways = [], more, isBad = false }: { ways?: readonly Way[]; more?: string; isBad?: boolean } = {}): void {
  over(kind);
  const close = button("×", "Close this notice", () => over(kind));
  close.className = "close";
  // With several actions, the user must choose one.
  close.hidden = ways.length > 1;
  const acts = ways.map(([name, act]) => button(name, name, () => (over(kind), act())));
  const details = more === undefined ? [] : [el("details", {}, el("summary", {}, "What was said"), more)];
  const said = el("div", {}, el("p", {}, text), ...details);
  const made = el("div", { class: isBad ? "notice bad" : "notice", "data-kind": kind }, said, ...acts, close);
  the("notices", HTMLElement).append(made);
}

export function over(kind: string): void {
  document.querySelector(`[data-kind="${CSS.escape(kind)}"]`)?.remove();
}

const reload: Way = ["Load again", () => location.reload()];

/** The user's message and actions for each error code of the package. */
const WORDS: Readonly<Record<string, readonly [text: string, ...ways: Way[]]>> = {
  QUOTA: ["This device has no room left for this page. All that was kept can be read; free some room, and writing goes on."],
  LOST: ["A change could not be kept on this device, and was taken back. What shows now is kept: look whether something is missing."],
  DAMAGED: ["Something in the note cannot be read, so it is closed until the page is loaded again. Everything else goes on.", reload],
  VERSION: ["Another tab shows another version of this page. Load that one again or close it, and then this one.", reload],
  STORAGE: ["The browser does not keep what is written in this page now.", reload],
  STORE: ["The browser does not keep what is written in this page now.", reload],
};

/** Shows an error in the user's terms, with the package's message as a detail. */
export function failed(error: unknown): void {
  const { code = "FAILED", message } = error instanceof RejoinError ? error : { message: String(error) };
  const known = WORDS[code];
  if (known === undefined) return toast(message);
  const [text, ...ways] = known;
  notice(code, text, { ways, more: message, isBad: true });
}

/** Runs an action and shows its error, if any. Returns whether it succeeded. */
export function attempt(act: () => unknown): boolean {
  hideToast();
  try {
    return act() !== false;
  } catch (error) {
    failed(error);
    return false;
  }
}

/** Shows a board's incidents: errors that no call was waiting for. */
export function watch({ incidents }: Space): () => void {
  let known = new Set<Incident>();
  const show = (all: readonly Incident[]): void => {
    const added = all.filter((incident) => !known.has(incident));
    known = new Set(all);
    for (const { code, text } of added) if (code in WORDS) failed(new RejoinError(code as RejoinError["code"], text));
  };
  return incidents.subscribe(show, { immediate: true });
}

/** Warns that browsers restrict pages served over plain http, except from localhost. */
export function insecure(): void {
  if (isSecureContext) return;
  const text =
    "This page came by plain http, where browsers allow less: it needs the network to load, only one tab can write, and it cannot be " +
    "installed. For all of that serve it by https, and its node with “rejoin serve --tls-cert”.";
  notice("http", text);
}

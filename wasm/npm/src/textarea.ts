/** Binds a text to a textarea, and keeps the caret in place during remote edits. */
import type { Text as DocumentText } from "./document/index.js";
import { between, place, type Step } from "./document/steps.js";
import { Carets } from "./editors/carets.js";
import { joinHalves } from "./editors/halves.js";
import { Overlay } from "./editors/overlay.js";
import { plainText, type BindOptions, type PlainText } from "./editors/plain.js";
import type { Text } from "./text/text.js";

export type { BindOptions };

class Binding {
  readonly #mirror: PlainText;
  readonly #carets: Carets | undefined;
  readonly #overlay: Overlay | undefined;
  #isComposing = false;

  constructor(
    text: Text | DocumentText,
    private readonly element: HTMLTextAreaElement,
    { user, history }: BindOptions,
  ) {
    this.#mirror = plainText(text, () => this.#told(), history);
    const { editor, shown } = this.#mirror;
    if (element.value !== shown) element.value = shown;
    if (editor === undefined || user === undefined) return;
    this.#overlay = new Overlay(element, () => (this.#isComposing ? undefined : this.#carets?.others()));
    this.#carets = new Carets(editor, user, () => this.#selection(), () => this.#overlay?.draw());
  }

  /** Starts the binding, and returns a function that ends it. */
  begin(): () => void {
    const ended = new AbortController();
    const on = <K extends keyof HTMLElementEventMap>(name: K, told: (event: HTMLElementEventMap[K]) => void): void =>
      this.element.addEventListener(name, told, { signal: ended.signal });
    ended.signal.addEventListener("abort", joinHalves(this.element));
    on("input", () => this.#typed());
    on("compositionstart", () => {
      this.#isComposing = true;
    });
    on("compositionend", () => {
      this.#isComposing = false;
      this.#typed();
      this.#told();
    });
    on("beforeinput", (event) => {
      const { inputType } = event as InputEvent;
      if (inputType === "historyUndo" || inputType === "historyRedo") this.#back(event, inputType === "historyUndo");
    });
    on("keydown", (event) => {
      if (!(event.ctrlKey || event.metaKey) || event.altKey) return;
      // In a layout without Latin letters, such as the Russian one, the position of the key counts.
      const key = (/^(?!\p{sc=Latin})[\p{L}\p{M}]$/u.test(event.key) ? event.code.replace("Key", "") : event.key).toLowerCase();
      if (key === "z") this.#back(event, !event.shiftKey);
      else if (key === "y") this.#back(event, false);
    });
    on("scroll", () => this.#overlay?.scroll());
    // Browsers report a moved caret at the element or at the document.
    const moved = (): void => void (this.#isComposing || this.#carets?.moved());
    for (const name of ["focus", "blur", "input", "compositionend", "selectionchange"] as const) on(name, moved);
    this.element.ownerDocument.addEventListener("selectionchange", moved, { signal: ended.signal });
    return () => {
      if (ended.signal.aborted) return;
      ended.abort();
      this.#isComposing = false;
      try {
        this.#typed();
      } finally {
        for (const part of [this.#carets, this.#overlay, this.#mirror]) part?.end();
      }
    };
  }

  /** The anchor and the head of the selection, while the element has the focus. */
  #selection(): [number, number] | undefined {
    const { selectionStart: start, selectionEnd: end, selectionDirection } = this.element;
    if (!this.element.matches(":focus")) return undefined;
    return selectionDirection === "backward" ? [end, start] : [start, end];
  }

  /** Writes the user's input to the text. */
  #typed(): void {
    // Do not touch the element while an input method is composing.
    if (this.#isComposing) return;
    const { value, selectionEnd } = this.element;
    const [typed] = between(this.#mirror.shown, value, selectionEnd);
    if (typed === undefined) return;
    try {
      this.#show(this.#mirror.give([typed], value));
    } catch (error) {
      // The write failed: revert the element, and report the error to the page.
      this.element.value = this.#mirror.shown;
      this.element.setSelectionRange(typed[0], typed[0] + typed[1]);
      throw error;
    }
  }

  /** Shows the changes of the shared text in the element. */
  #told(): void {
    if (this.#isComposing) return;
    this.#typed();
    this.#show(this.#mirror.take());
    this.#overlay?.draw();
  }

  #show(steps: readonly Step[]): void {
    const { element } = this;
    if (steps.length === 0) return;
    const { selectionStart, selectionEnd, selectionDirection, scrollTop } = element;
    element.value = this.#mirror.shown;
    // Text that is inserted at an edge of the selection stays outside it.
    const end = place(selectionEnd, steps);
    const start = selectionStart === selectionEnd ? end : Math.min(end, place(selectionStart, steps, true));
    element.setSelectionRange(start, end, selectionDirection);
    element.scrollTop = scrollTop;
  }

  /** Runs undo or redo on the text. The element's own history does not know about remote edits. */
  #back(event: Event, isUndo: boolean): void {
    event.preventDefault();
    if (this.#isComposing || this.element.readOnly) return;
    this.#told();
    if (!(isUndo ? this.#mirror.undo() : this.#mirror.redo())) return;
    const steps = this.#mirror.take();
    this.#show(steps);
    const last = steps.at(-1);
    if (last !== undefined) this.element.setSelectionRange(last[0] + last[2].length, last[0] + last[2].length);
  }
}

/**
 * Binds a textarea to a text, in both directions. Returns a function that ends the binding.
 *
 * The caret and the selection stay in place during remote edits, and input methods are not disturbed. Undo reverts only local
 * edits.
 */
export function bindTextarea(text: Text | DocumentText, element: HTMLTextAreaElement, options: BindOptions = {}): () => void {
  return new Binding(text, element, options).begin();
}

/** What a widget without formatting needs of a text: of a native one, or of one in a document. */
import type { Text as DocumentText } from "../document/index.js";
import { Mirror } from "../document/mirror.js";
import { apply, between, inverse, type Step } from "../document/steps.js";
import { Text, type TextEditor } from "../text/text.js";
import type { User } from "./carets.js";
import { History, type Undoable } from "./history.js";

/** Options of an editor binding. They apply to a native text only. */
export interface BindOptions {
  /** With a user, the editor publishes its caret and shows those of other users. */
  readonly user?: User;
  /** What the undo keys call. By default they revert this widget's edits. With `board.$` they revert the space's. */
  readonly history?: Undoable;
}

export interface PlainText extends Undoable {
  /** The widget's content, once it has applied the steps that were returned to it. */
  readonly shown: string;
  /** Set for a native text. */
  readonly editor?: TextEditor;
  /** Returns the steps that other writers, or an undo, have made since the last call. */
  take(): Step[];
  /** Writes steps that the user made on `shown`. Returns steps to be applied after them. `result` saves a copy of the text. */
  give(typed: readonly Step[], result?: string): Step[];
  /** Writes what is still pending, and stops the callbacks. */
  end(): void;
}

/** Opens a text for one widget. `told` runs when `take` may have something to return. */
export function plainText(text: Text | DocumentText, told: () => void, history?: Undoable): PlainText {
  return text instanceof Text ? new Native(text, told, history) : new InDocument(text, told);
}

/** Widgets turn carriage returns into line feeds, or drop them. A symbol of the same length keeps all positions right. */
const visible = (text: string): string => text.replaceAll("\r", "\u240d");

class Native implements PlainText {
  shown: string;
  readonly editor: TextEditor;
  readonly #own: History | undefined;
  readonly #history: Undoable;
  /** Steps that the editor has and the widget lacks, such as those of an undo. */
  #unshown: Step[] = [];

  constructor(
    text: Text,
    private readonly told: () => void,
    history: Undoable | undefined,
  ) {
    this.editor = text.units("utf16").editor();
    this.shown = visible(this.editor.value);
    this.#history = history ?? (this.#own = new History((steps) => this.#revert(steps)));
    this.editor.onChange(told);
  }

  take(): Step[] {
    const { edits } = this.editor.catchUp();
    this.#own?.arrived(edits);
    const steps = [...this.#unshown.splice(0), ...edits].map(([at, remove, insert]): Step => [at, remove, visible(insert)]);
    this.shown = apply(this.shown, steps);
    return steps;
  }

  give(typed: readonly Step[], result = apply(this.shown, typed)): Step[] {
    const back = this.#write(typed);
    this.shown = result;
    this.#own?.edited(back);
    return [];
  }

  undo(): boolean {
    return this.#history.undo();
  }

  redo(): boolean {
    return this.#history.redo();
  }

  end(): void {
    this.editor.close();
  }

  #revert(steps: Step[]): Step[] {
    const back = this.#write(steps);
    this.#unshown = steps;
    return back;
  }

  /** Returns the inverse of the steps. */
  #write(steps: readonly Step[]): Step[] {
    // An undo must restore carriage returns, and not their symbols.
    const hasSymbols = steps.some(([, remove]) => remove > 0) && this.shown.includes("\u240d");
    const back = inverse(hasSymbols ? this.editor.value : this.shown, steps);
    try {
      this.editor.edit((writer) => steps.forEach(([at, remove, insert]) => writer.replace(at, at + remove, insert)));
    } catch (error) {
      this.#recover();
      throw error;
    }
    return back;
  }

  /** After a failed write the editor may hold a part of it, until it catches up. */
  #recover(): void {
    this.editor.catchUp();
    this.#unshown = between(this.shown, visible(this.editor.value));
    this.#own?.arrived(this.#unshown);
    if (this.#unshown.length > 0) queueMicrotask(this.told);
  }
}

class InDocument extends Mirror implements PlainText {
  readonly #stop: () => void;
  #isEnded = false;

  constructor(
    private readonly text: DocumentText,
    told: () => void,
  ) {
    super(text, () => (this.#isEnded ? this.take() : told()));
    this.#stop = text.subscribe(told);
  }

  undo(): boolean {
    this.flush();
    return this.text.undo();
  }

  redo(): boolean {
    this.flush();
    return this.text.redo();
  }

  end(): void {
    this.#isEnded = true;
    this.#stop();
    this.flush();
  }
}

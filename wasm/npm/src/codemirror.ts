/** Binds a text to a CodeMirror 6 editor. */
import { Annotation, ChangeSet, Prec, Transaction, type Extension } from "@codemirror/state";
import { Decoration, EditorView, keymap, ViewPlugin, WidgetType, type DecorationSet, type PluginValue, type ViewUpdate } from "@codemirror/view";

import type { Text as DocumentText } from "./document/index.js";
import { between, cross, type Step } from "./document/steps.js";
import { caretElement, Carets, selectionStyle, type Caret } from "./editors/carets.js";
import { joinHalves } from "./editors/halves.js";
import { Pause } from "./editors/pause.js";
import { plainText, type BindOptions, type PlainText } from "./editors/plain.js";
import type { Text } from "./text/text.js";

export type { BindOptions };

/** Marks transactions that come from the shared text, not from the user. */
const ofText = Annotation.define<boolean>();

class CaretWidget extends WidgetType {
  constructor(private readonly caret: Caret) {
    super();
  }

  override eq({ caret }: CaretWidget): boolean {
    return caret.name === this.caret.name && caret.color === this.caret.color;
  }

  toDOM(): HTMLElement {
    return caretElement(this.caret);
  }
}

function decorate(carets: readonly Caret[]): DecorationSet {
  const ranges = carets.flatMap((caret) => {
    const [from, to] = [Math.min(caret.anchor, caret.head), Math.max(caret.anchor, caret.head)];
    const bar = Decoration.widget({ widget: new CaretWidget(caret), side: 1 }).range(caret.head);
    return from === to ? [bar] : [bar, Decoration.mark({ attributes: { style: selectionStyle(caret) } }).range(from, to)];
  });
  return Decoration.set(ranges, true);
}

/** Joins steps into one change set. It joins halves, because adding one step at a time takes quadratic time. */
function compose(steps: readonly Step[], length: number): ChangeSet {
  if (steps.length <= 1) return ChangeSet.of(steps.map(([from, remove, insert]) => ({ from, to: from + remove, insert })), length);
  const half = steps.length >> 1;
  const first = compose(steps.slice(0, half), length);
  return first.compose(compose(steps.slice(half), first.newLength));
}

class Binding implements PluginValue {
  decorations = Decoration.none;
  readonly #text: PlainText;
  readonly #carets: Carets | undefined;
  readonly #stopJoining: () => void;
  /** Steps that the text has and the editor lacks. CodeMirror accepts no dispatch during an update. */
  #late: Step[];
  #haveCaretsMoved = true;
  readonly #pause = new Pause(() => this.view.composing, () => this.#told());

  constructor(
    private readonly view: EditorView,
    text: Text | DocumentText,
    { user, history }: BindOptions,
  ) {
    this.#text = plainText(text, () => this.#told(), history);
    this.#stopJoining = joinHalves(view.contentDOM);
    const { editor, shown } = this.#text;
    if (editor !== undefined && user !== undefined) {
      const selection = () => (view.hasFocus ? ([view.state.selection.main.anchor, view.state.selection.main.head] as const) : undefined);
      this.#carets = new Carets(editor, user, selection, () => {
        this.#haveCaretsMoved = true;
        this.#told();
      });
    }
    this.#late = between(view.state.doc.toString(), shown);
    queueMicrotask(() => this.#told());
  }

  update({ docChanged, selectionSet, focusChanged, transactions, changes, state }: ViewUpdate): void {
    if (docChanged || selectionSet || focusChanged) this.#carets?.moved();
    if (transactions.some((transaction) => transaction.annotation(ofText))) {
      this.decorations = decorate(this.#carets?.others() ?? []);
      return;
    }
    if (!docChanged) return;
    this.decorations = this.decorations.map(changes);
    const typed: Step[] = [];
    changes.iterChanges((from, to, at, _, inserted) => typed.push([at, to - from, inserted.toString()]));
    const [ours, late] = this.#late.length === 0 ? [typed, []] : cross(typed, this.#late);
    try {
      this.#late = [...late, ...this.#text.give(ours)];
    } catch (error) {
      // The write failed: revert the editor, and report the error to the page.
      this.#late = between(state.doc.toString(), this.#text.shown);
      queueMicrotask(() => {
        throw error;
      });
    }
    if (this.#late.length > 0) queueMicrotask(() => this.#told());
  }

  destroy(): void {
    this.#pause.end();
    this.#stopJoining();
    this.#carets?.end();
    this.#text.end();
  }

  /** Runs undo or redo on the text, and puts the caret at the change. */
  back(isUndo: boolean): void {
    if (this.view.composing || this.view.state.readOnly) return;
    this.#told();
    if (isUndo ? this.#text.undo() : this.#text.redo()) this.#told(true);
  }

  /** Shows the changes of the shared text in the editor. They wait while an input method is composing. */
  #told(movesCaret = false): void {
    if (this.#pause.holds()) return;
    const steps = [...this.#late, ...this.#text.take()];
    const last = steps.at(-1);
    if (last === undefined && !(this.#haveCaretsMoved && this.#carets !== undefined)) return;
    [this.#late, this.#haveCaretsMoved] = [[], false];
    const changes = compose(steps, this.view.state.doc.length);
    // The text keeps the undo history, not the editor.
    const annotations = [ofText.of(true), Transaction.addToHistory.of(false), Transaction.remote.of(true)];
    const caret = movesCaret && last !== undefined ? { selection: { anchor: last[0] + last[2].length }, scrollIntoView: true } : {};
    // The app's filters are for the user's edits. If they dropped these changes, all later positions would be wrong.
    this.view.dispatch({ changes, annotations, filter: false, ...caret });
  }
}

/**
 * Returns an extension that binds a CodeMirror editor to a text, in both directions. It replaces the editor's content.
 *
 * Undo reverts only local edits. Leave out CodeMirror's `history()`.
 */
export function codemirror(text: Text | DocumentText, options: BindOptions = {}): Extension {
  const plugin = ViewPlugin.define((view) => new Binding(view, text, options), { decorations: (it) => it.decorations });
  const back = (isUndo: boolean) => (view: EditorView) => {
    view.plugin(plugin)?.back(isUndo);
    return true;
  };
  const keys = [
    { key: "Mod-z", run: back(true), shift: back(false) },
    { key: "Mod-y", run: back(false) },
  ];
  // A browser's menu and the gestures of a phone send no keys.
  const menu = EditorView.domEventHandlers({
    beforeinput: ({ inputType }, view) => inputType.startsWith("history") && back(inputType === "historyUndo")(view),
  });
  return [plugin, Prec.high([keymap.of(keys), menu])];
}

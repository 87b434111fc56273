/** Binds a native text to a ProseMirror editor, which may be that of TipTap. */
import type { Node } from "prosemirror-model";
import { Plugin, PluginKey, TextSelection, type EditorState, type PluginView, type Transaction } from "prosemirror-state";
import { Decoration, DecorationSet, type EditorView } from "prosemirror-view";

import { place } from "../document/steps.js";
import { caretElement, Carets, selectionStyle, type Caret, type User } from "../editors/carets.js";
import { joinHalves } from "../editors/halves.js";
import { Pause } from "../editors/pause.js";
import type { Text, TextEdit, TextEditor } from "../text/text.js";
import { lengthOf, offsetAt, positionAt } from "./flat.js";
import { takeReplaced, trackReplaced } from "./replaced.js";
import { show } from "./show.js";
import { Vocabulary } from "./vocabulary.js";
import { write } from "./write.js";

/** The position for a place in the text. The place after the last line feed counts as the end of the last paragraph. */
const within = (doc: Node, offset: number): number => positionAt(doc, Math.min(offset, lengthOf(doc) - 1));

function decorate(doc: Node, carets: readonly Caret[]): DecorationSet {
  const decorations = carets.flatMap((caret) => {
    const [anchor, head] = [within(doc, caret.anchor), within(doc, caret.head)];
    const bar = Decoration.widget(head, () => caretElement(caret), { key: `${caret.device} ${caret.color} ${caret.name}`, side: 1 });
    return anchor === head ? [bar] : [bar, Decoration.inline(Math.min(anchor, head), Math.max(anchor, head), { style: selectionStyle(caret) })];
  });
  return DecorationSet.create(doc, decorations);
}

/** Keeps a text selection with its letters, also where blocks were replaced. */
function keepSelection(tr: Transaction, { doc, selection }: EditorState, edits: readonly TextEdit[]): void {
  if (!(selection instanceof TextSelection)) return;
  // Text that is inserted at an edge of the selection stays outside it.
  const to = place(offsetAt(doc, selection.to), edits);
  const from = selection.empty ? to : Math.min(to, place(offsetAt(doc, selection.from), edits, true));
  const resolve = (offset: number) => tr.doc.resolve(within(tr.doc, offset));
  const [anchor, head] = selection.anchor <= selection.head ? [from, to] : [to, from];
  const kept = TextSelection.between(resolve(anchor), resolve(head));
  if (!kept.eq(tr.selection)) tr.setSelection(kept);
}

/**
 * The editors of bindings that have just ended, by the document that each matches. ProseMirror ends all bindings and starts new ones
 * when a plugin is added, such as a menu. A new editor would drop the user's edits until it has shown the text.
 */
type Left = Map<Node, TextEditor>;

class Binding implements PluginView {
  readonly #editor: TextEditor;
  readonly #vocabulary: Vocabulary;
  readonly #carets: Carets | undefined;
  readonly #stops: (() => void)[];
  /** The document that matches the editor's text. Without one, the next look builds the whole document. */
  #doc: Node | undefined;
  #haveCaretsMoved = false;
  #isDispatching = false;
  readonly #pause = new Pause(() => this.view.composing, () => this.#told());

  constructor(
    private readonly view: EditorView,
    private readonly key: PluginKey,
    private readonly left: Left,
    text: Text,
    user: User | undefined,
  ) {
    this.#vocabulary = new Vocabulary(view.state.schema);
    this.#editor = left.get(view.state.doc) ?? text.units("utf16").editor();
    if (left.delete(view.state.doc)) this.#doc = view.state.doc;
    this.#stops = [this.#editor.onChange(() => this.#told()), joinHalves(view.dom)];
    if (user !== undefined) {
      const selection = () => {
        const { doc, selection } = view.state;
        return view.hasFocus() ? ([offsetAt(doc, selection.anchor), offsetAt(doc, selection.head)] as const) : undefined;
      };
      this.#carets = new Carets(this.#editor, user, selection, () => {
        this.#haveCaretsMoved = true;
        this.#told();
      });
      for (const name of ["focus", "blur"]) view.dom.addEventListener(name, this.#moved);
      this.#moved();
    }
    // A view accepts no dispatch while it is being created.
    queueMicrotask(() => this.#told());
  }

  update({ state: { doc, selection } }: EditorView, before: EditorState): void {
    this.#moved();
    const old = this.#doc;
    const replaced = takeReplaced(old, doc);
    if (doc === before.doc || doc === old) return;
    this.#doc = undefined;
    try {
      if (old !== undefined) write(this.#editor, this.#vocabulary, old, doc, selection.head, replaced);
      this.#doc = old && doc;
    } catch (error) {
      reportError(error);
    }
    // Revert what was not written. A plugin that adds to each change would make that repeat for ever.
    if (this.#doc === undefined && !this.#isDispatching) queueMicrotask(() => this.#told());
  }

  destroy(): void {
    this.#pause.end();
    for (const name of ["focus", "blur"]) this.view.dom.removeEventListener(name, this.#moved);
    this.#carets?.end();
    for (const stop of this.#stops) stop();
    const [doc, editor] = [this.#doc, this.#editor];
    if (doc === undefined) return editor.close();
    this.left.set(doc, editor);
    queueMicrotask(() => this.left.get(doc) === editor && this.left.delete(doc) && editor.close());
  }

  readonly #moved = (): void => this.#carets?.moved();

  /** Shows the changes of the shared text in the editor. They wait while an input method is composing. */
  #told(): void {
    if (this.#pause.holds()) return;
    const { state } = this.view;
    const { tr } = state;
    const changes = this.#editor.catchUp();
    const isKnown = this.#doc === state.doc;
    if (!isKnown || changes.marks || changes.edits.length > 0) {
      show(tr, this.#editor, this.#vocabulary, isKnown ? changes : { edits: [], marks: true });
      if (tr.docChanged) keepSelection(tr, state, isKnown ? changes.edits : []);
    }
    this.#doc = tr.doc;
    if (!tr.docChanged && !this.#haveCaretsMoved && isKnown) return;
    this.#haveCaretsMoved = false;
    // The marks that the user has chosen for the next letter stay.
    if (state.storedMarks !== null) tr.setStoredMarks(state.storedMarks);
    // Without the last flag, TipTap would add an empty paragraph on each device.
    tr.setMeta(this.key, decorate(tr.doc, this.#carets?.others() ?? [])).setMeta("addToHistory", false).setMeta("skipTrailingNode", true);
    this.#isDispatching = true;
    try {
      this.view.dispatch(tr);
    } finally {
      this.#isDispatching = false;
    }
    // Another plugin has rejected the transaction. The old document must not be written as the user's change.
    if (tr.docChanged && this.view.state.doc === state.doc) this.#doc = undefined;
  }
}

/**
 * Returns a plugin that binds a ProseMirror editor to a text, in both directions. It replaces the editor's content.
 *
 * With a user, the editor publishes its caret and shows those of other users. ProseMirror's `history()` records only local edits.
 */
export function prosemirror(text: Text, { user }: { readonly user?: User } = {}): Plugin {
  const key = new PluginKey<DecorationSet>("rejoin");
  const left: Left = new Map();
  return new Plugin<DecorationSet>({
    key,
    // Otherwise the history joins typed letters into one range. An undo would also delete what others have written inside it.
    historyPreserveItems: true,
    state: {
      init: () => DecorationSet.empty,
      apply: (tr, carets) => {
        const shown = tr.getMeta(key) as DecorationSet | undefined;
        if (shown === undefined && tr.docChanged) trackReplaced(tr);
        return shown ?? carets.map(tr.mapping, tr.doc);
      },
    },
    props: { decorations: (state) => key.getState(state) },
    view: (view) => new Binding(view, key, left, text, user),
  });
}

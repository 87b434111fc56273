// Runs in a page: puts each kind of editor on a text, behind one interface.
import { EditorView as CodeView } from "@codemirror/view";
import { Editor } from "@tiptap/core";
import Image from "@tiptap/extension-image";
import StarterKit from "@tiptap/starter-kit";
import { baseKeymap } from "@tiptap/pm/commands";
import { history, redo, undo } from "@tiptap/pm/history";
import { keymap } from "@tiptap/pm/keymap";
import { Schema } from "prosemirror-model";
import { schema as basic } from "prosemirror-schema-basic";
import { addListNodes } from "prosemirror-schema-list";
import { EditorState, Plugin, TextSelection } from "prosemirror-state";
import { EditorView } from "prosemirror-view";

import { codemirror } from "../dist/codemirror.js";
import { open, text } from "../dist/index.js";
import { offsetAt, positionAt } from "../dist/prosemirror/flat.js";
import { prosemirror } from "../dist/prosemirror/index.js";
import { network } from "../dist/testing.js";
import { bindTextarea } from "../dist/textarea.js";
import { tiptap } from "../dist/tiptap.js";
import { random } from "../scripts/random.mjs";

const rich = (view) => ({
  view,
  element: view.dom,
  end: () => view.destroy(),
  text: () => `${view.state.doc.textBetween(0, view.state.doc.content.size, "\n", "\ufffc")}\n`,
  caret: () => offsetAt(view.state.doc, view.state.selection.head),
  select(from, to = from) {
    view.focus();
    const { doc, tr } = view.state;
    view.dispatch(tr.setSelection(TextSelection.between(doc.resolve(positionAt(doc, from)), doc.resolve(positionAt(doc, to)))));
  },
  type: (letters) => view.dispatch(view.state.tr.insertText(letters)),
});

const widgets = {
  textarea(body, options) {
    const element = document.body.appendChild(document.createElement("textarea"));
    element.style.cssText = "width: 500px; height: 200px; padding: 20px";
    return {
      end: bindTextarea(body, element, options),
      element,
      text: () => element.value,
      caret: () => element.selectionEnd,
      select: (from, to = from) => (element.focus(), element.setSelectionRange(from, to)),
    };
  },
  codemirror(body, options) {
    const view = new CodeView({ extensions: [codemirror(body, options)], parent: document.body });
    return {
      view,
      element: view.contentDOM,
      end: () => view.destroy(),
      text: () => view.state.doc.toString(),
      caret: () => view.state.selection.main.head,
      select: (anchor, head) => (view.focus(), view.dispatch({ selection: { anchor, head } })),
      type: (letters) => view.dispatch(view.state.replaceSelection(letters)),
    };
  },
  prosemirror(body, options) {
    const schema = new Schema({ nodes: addListNodes(basic.spec.nodes, "paragraph block*", "block"), marks: basic.spec.marks });
    const plugins = [history(), keymap({ ...baseKeymap, "Mod-z": undo, "Mod-y": redo }), prosemirror(body, options)];
    const view = new EditorView(document.body, { state: EditorState.create({ schema, plugins }), attributes: { style: "white-space: pre-wrap" } });
    return rich(view);
  },
  tiptap(body, options) {
    const element = document.body.appendChild(document.createElement("div"));
    const editor = new Editor({ element, extensions: [StarterKit, Image, tiptap(body, options)] });
    return { ...rich(editor.view), editor, end: () => editor.destroy() };
  },
};

globalThis.rejoin = { Plugin, network, open, random, schema: { body: text() }, widgets };

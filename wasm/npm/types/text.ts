// How an app uses a native text and its editors. It is only compiled.
import { Editor } from "@tiptap/core";
import type { Plugin } from "prosemirror-state";
import { text, type Db, type Span } from "rejoin";
import { codemirror } from "rejoin/codemirror";
import { prosemirror } from "rejoin/prosemirror";
import { useValue } from "rejoin/react";
import { bindTextarea } from "rejoin/textarea";
import { tiptap } from "rejoin/tiptap";

export async function editors(db: Db, area: HTMLTextAreaElement): Promise<[string, Span[], Plugin]> {
  const { body, $ } = await db.spaceOrCreate("notes", { body: text() });
  const user = { name: "Ada" };
  bindTextarea(body, area, { user, history: $ });
  codemirror(body, { user });
  new Editor({ extensions: [tiptap(body, { user })] });
  await body.edit((it) => it.setBlock(0, { type: "heading", level: 1, within: ["quote"] }));
  // @ts-expect-error there is no such unit
  body.units("words");
  return [useValue(body), body.spans(), prosemirror(body)];
}

/**
 * Brings the changes of a text into a ProseMirror document.
 *
 * The steps are as small as possible, because ProseMirror's history drops the user's own steps within a replaced range.
 */
import type { Node } from "prosemirror-model";
import type { Transaction } from "prosemirror-state";

import type { TextChanges, TextEdit, TextEditor } from "../text/text.js";
import { build, fit } from "./build.js";
import { lengthOf, positionAt } from "./flat.js";
import type { Vocabulary } from "./vocabulary.js";
import { sameEnds } from "./write.js";

/** More edits than this are not replayed one by one. */
const REPLAYED = 200;

const size = (nodes: readonly Node[]): number => nodes.reduce((all, node) => all + node.nodeSize, 0);

/** The document of `tr` shows the text before the changes, and `editor` has caught up with them. */
export function show(tr: Transaction, editor: TextEditor, vocabulary: Vocabulary, { edits, marks }: TextChanges): void {
  const length = edits.reduce((all, [, remove, insert]) => all - remove + insert.length, lengthOf(tr.doc));
  // Blocks that only the schema requires are not in the text.
  const [head, tail] = marks || length > editor.length + 1 ? [[], []] : untouched(tr.doc, edits);
  const sum = (nodes: readonly Node[]): number => nodes.reduce((all, node) => all + lengthOf(node), 0);
  const wanted = build(editor.spans(sum(head), tail.length === 0 ? editor.length : length - sum(tail)), vocabulary);
  const doc = tr.doc.copy(fit([...head, ...wanted, ...tail], vocabulary));
  try {
    if (edits.length <= REPLAYED) edits.every((edit) => replay(tr, edit));
    reconcile(tr, 0, tr.doc, doc);
  } catch {
    // The schema forbids a state on the way.
  }
  if (tr.doc.eq(doc)) return;
  const [before, after] = sameEnds(tr.doc.children, doc.children);
  const kept = tr.doc.children;
  tr.replaceWith(size(kept.slice(0, before)), size(kept.slice(0, kept.length - after)), doc.children.slice(before, doc.childCount - after));
}

/** The blocks at both ends that the edits cannot change. A neighbour of an edited block may merge with it, so it is not among them. */
function untouched(doc: Node, edits: readonly TextEdit[]): [head: Node[], tail: Node[]] {
  let [length, before, after] = [lengthOf(doc), Infinity, Infinity];
  for (const [at, remove, insert] of edits) {
    [before, after] = [Math.min(before, at), Math.min(after, length - at - remove - 1)];
    length += insert.length - remove;
  }
  const count = (blocks: readonly Node[], room: number): number => Math.max(0, blocks.findIndex((block) => (room -= lengthOf(block)) < 0) - 1);
  const blocks = doc.children;
  return [blocks.slice(0, count(blocks, before)), blocks.slice(blocks.length - count([...blocks].reverse(), after))];
}

/** Makes an edit as a user would. Returns whether positions still match the text. */
function replay(tr: Transaction, [at, remove, insert]: TextEdit): boolean {
  const length = lengthOf(tr.doc);
  const [from, lines] = [positionAt(tr.doc, at), insert.split("\n")];
  if (at + remove >= length || lines.length > REPLAYED || !tr.doc.resolve(from).parent.isTextblock) return false;
  if (remove > 0) tr.delete(from, positionAt(tr.doc, at + remove));
  let position = from;
  for (const [index, line] of (tr.doc.resolve(from).parent.type.spec.code ? [insert] : lines).entries()) {
    if (index > 0) {
      tr.split(position);
      position += 2;
    }
    if (line !== "") tr.insert(position, tr.doc.type.schema.text(line, tr.doc.resolve(position).marks()));
    position += line.length;
  }
  return lengthOf(tr.doc) === length - remove + insert.length;
}

/** The indexes of a block whose text occurs once in each list. It is the middle one, because a block at an end may have moved. */
function commonBlock(old: readonly Node[], now: readonly Node[]): [inOld: number, inNow: number] | undefined {
  const byText = (blocks: readonly Node[]): Map<string, number> =>
    blocks.reduce((all, { textContent }, index) => all.set(textContent, all.has(textContent) ? -1 : index), new Map<string, number>());
  const others = byText(now);
  const pairs = Array.from(byText(old), ([text, index]): [number, number] => [index, others.get(text) ?? -1]).filter((pair) => !pair.includes(-1));
  return pairs[pairs.length >> 1];
}

/** Changes the content of `old`, which begins at `start`, to that of `now`. It goes backwards, so earlier positions stay valid. */
function reconcile(tr: Transaction, start: number, old: Node, now: Node): void {
  if (old.isTextblock) reconcileInline(tr, start, old, now);
  else reconcileBlocks(tr, start, old.children, now.children);
}

function reconcileBlocks(tr: Transaction, start: number, old: readonly Node[], now: readonly Node[]): void {
  const [before, after] = sameEnds(old, now);
  const [ours, theirs] = [old, now].map((blocks) => blocks.slice(before, blocks.length - after)) as [Node[], Node[]];
  const from = start + size(old.slice(0, before));
  const common = ours.length + theirs.length > 2 ? commonBlock(ours, theirs) : undefined;
  if (common !== undefined) {
    const [own, other] = common;
    reconcileBlocks(tr, from + size(ours.slice(0, own + 1)), ours.slice(own + 1), theirs.slice(other + 1));
    reconcileBlocks(tr, from + size(ours.slice(0, own)), ours.slice(own, own + 1), theirs.slice(other, other + 1));
    return reconcileBlocks(tr, from, ours.slice(0, own), theirs.slice(0, other));
  }
  let end = from + size(ours);
  if (ours.length !== theirs.length) return void tr.replaceWith(from, end, theirs);
  for (let index = ours.length - 1; index >= 0; index -= 1) {
    const [child, wanted] = [ours[index] as Node, theirs[index] as Node];
    end -= child.nodeSize;
    if (child.eq(wanted)) continue;
    const isRetyped = child.isTextblock && wanted.isTextblock && !child.sameMarkup(wanted) && wanted.type.validContent(child.content);
    if (isRetyped) tr.setNodeMarkup(end, wanted.type, wanted.attrs);
    if (isRetyped || child.sameMarkup(wanted)) reconcile(tr, end + 1, child, wanted);
    else tr.replaceWith(end, end + child.nodeSize, wanted);
  }
}

function reconcileInline(tr: Transaction, start: number, old: Node, now: Node): void {
  if (old.content.size === now.content.size && old.textContent === now.textContent) {
    now.forEach((child, offset) => {
      const [from, to] = [start + offset, start + offset + child.nodeSize];
      old.nodesBetween(offset, offset + child.nodeSize, ({ marks }) => {
        for (const mark of marks) if (!mark.isInSet(child.marks)) tr.removeMark(from, to, mark);
      });
      for (const mark of child.marks) tr.addMark(from, to, mark);
    });
  }
  const { content } = tr.doc.resolve(start).parent;
  const [from, ends] = [content.findDiffStart(now.content), content.findDiffEnd(now.content)];
  if (from === null || ends === null) return;
  const overlap = Math.max(0, from - Math.min(ends.a, ends.b));
  tr.replaceWith(start + from, start + ends.a + overlap, now.content.cut(from, ends.b + overlap));
}

/** A ProseMirror document as a flat text: each paragraph ends in a line feed, which carries its kind. */
import type { Node } from "prosemirror-model";

import type { Block } from "../text/writer.js";
import type { Container, Marks, Vocabulary } from "./vocabulary.js";

/** The character in the place of an embedded object. */
export const OBJECT = "\ufffc";

export interface Run {
  readonly text: string;
  readonly marks: Marks;
}

export const textOf = (runs: readonly Run[]): string => runs.map(({ text }) => text).join("");

const lengths = new WeakMap<Node, number>();

/** The length of a node in the flat text. A block without text, such as a rule, is an object on its own line. */
export function lengthOf(node: Node): number {
  if (node.isInline) return node.isText ? node.nodeSize : 1;
  if (node.isLeaf) return 2;
  let length = lengths.get(node);
  if (length === undefined) {
    length = node.isTextblock ? 1 : 0;
    for (let index = 0; index < node.childCount; index += 1) length += lengthOf(node.child(index));
    lengths.set(node, length);
  }
  return length;
}

/** The position in the flat text for a position in a node's content. */
export function offsetAt(parent: Node, position: number): number {
  let offset = 0;
  for (let index = 0; index < parent.childCount && position > 0; index += 1) {
    const child = parent.child(index);
    if (position < child.nodeSize) return offset + (child.isText ? position : child.isInline ? 0 : offsetAt(child, position - 1));
    position -= child.nodeSize;
    offset += lengthOf(child);
  }
  return offset;
}

/** The position in a node's content for a position in the flat text. */
export function positionAt(parent: Node, offset: number): number {
  let position = 0;
  for (let index = 0; index < parent.childCount; index += 1) {
    const child = parent.child(index);
    const length = lengthOf(child);
    if (offset < length) return position + (child.isInline || child.isLeaf ? offset : 1 + positionAt(child, offset));
    offset -= length;
    position += child.nodeSize;
  }
  return position;
}

/** Flattens blocks of the top level. */
export function flatten(blocks: readonly Node[], vocabulary: Vocabulary): Run[] {
  const runs: Run[] = [];
  /** `item.isBegun`: the innermost list item has a line already. */
  const visit = (node: Node, within: readonly Container[], item?: { isBegun: boolean }): void => {
    const endLine = (kind: Block): void => {
      const block = { ...kind, ...(within.length > 0 && { within }), ...(item?.isBegun && { continues: true }) };
      if (item !== undefined) item.isBegun = true;
      runs.push({ text: "\n", marks: block.type === "paragraph" && Object.keys(block).length === 1 ? {} : { block } });
    };
    if (node.isLeaf) {
      runs.push({ text: OBJECT, marks: vocabulary.marksOf(node) });
      return endLine({ type: "paragraph" });
    }
    if (node.isTextblock) {
      const kind = vocabulary.blockOf(node);
      node.forEach((child) => {
        const marks = vocabulary.marksOf(child);
        for (const [index, text] of (child.text ?? OBJECT).split("\n").entries()) {
          if (index > 0) endLine(kind);
          runs.push({ text, marks });
        }
      });
      return endLine(kind);
    }
    const name = vocabulary.nameOf(node);
    const isList = name === "bullet" || name === "number";
    node.forEach((child) => visit(child, isList || name === "quote" ? [...within, name] : within, isList ? { isBegun: false } : item));
  };
  for (const block of blocks) visit(block, []);
  return runs;
}

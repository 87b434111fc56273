/**
 * Builds ProseMirror blocks from the runs of a text.
 *
 * Each character of the text stands for one of the flat document, whatever the schema lacks. Positions rely on that.
 */
import { Fragment, type Node, type NodeType } from "prosemirror-model";

import { flatten, OBJECT, textOf, type Run } from "./flat.js";
import { containersOf, fields, type Container, type Vocabulary } from "./vocabulary.js";

interface Line {
  readonly runs: readonly Run[];
  readonly block: unknown;
  readonly within: readonly Container[];
}

function linesOf(runs: readonly Run[]): Line[] {
  const lines: Line[] = [];
  let open: Run[] = [];
  for (const { text, marks } of runs) {
    for (const [index, part] of text.split("\n").entries()) {
      if (index > 0) {
        lines.push({ runs: open, block: marks["block"], within: containersOf(marks["block"]) });
        open = [];
      }
      if (part !== "") open.push({ text: part, marks });
    }
  }
  return open.length > 0 || lines.length === 0 ? [...lines, { runs: open, block: undefined, within: [] }] : lines;
}

/** Splits a list into groups of neighbours. */
function groups<T>(all: readonly T[], belongs: (next: T, first: T) => boolean): [T, ...T[]][] {
  const found: [T, ...T[]][] = [];
  for (const next of all) {
    const last = found.at(-1);
    if (last !== undefined && belongs(next, last[0])) last.push(next);
    else found.push([next]);
  }
  return found;
}

const holds = (type: NodeType, content: readonly Node[]): boolean => type.validContent(Fragment.from(content));

export function build(runs: readonly Run[], vocabulary: Vocabulary): Node[] {
  const { schema, paragraph } = vocabulary;

  const inline = ({ text, marks }: Run, parent: NodeType): Node[] => {
    const set = vocabulary.marksFrom(marks, parent);
    const object = vocabulary.embedFrom(marks["embed"]);
    if (object === undefined || !holds(parent, [object])) return [schema.text(text, set)];
    return [...text].map((letter) => (letter === OBJECT ? object.mark(set) : schema.text(letter, set)));
  };

  /** The block for a line that has only a rule or the like. */
  const alone = ({ runs: [run, more] }: Line): Node | undefined => {
    const object = run?.text === OBJECT && more === undefined ? vocabulary.embedFrom(run.marks["embed"]) : undefined;
    return object?.isBlock ? object : undefined;
  };

  const textblock = (lines: readonly Line[], empty: Node): Node => {
    const content = lines.flatMap((line, index) => [...(index > 0 ? [schema.text("\n")] : []), ...line.runs.flatMap((run) => inline(run, empty.type))]);
    return empty.copy(Fragment.from(content));
  };

  /** Neighbouring lines of code form one block. */
  const leaves = (lines: readonly Line[]): Node[] => {
    const kinds = lines.map((line) => ({ line, empty: vocabulary.textblockFrom(line.block) }));
    return groups(kinds, (next, first) => first.empty.type.spec.code === true && next.empty.sameMarkup(first.empty)).map((group) => {
      const [{ line, empty }] = group;
      return (empty.type === paragraph ? alone(line) : undefined) ?? textblock(group.map((it) => it.line), empty);
    });
  };

  /** A list item. Most schemas want a paragraph first. */
  const item = (type: NodeType, lines: [Line, ...Line[]], depth: number): Node | undefined => {
    let content = blocks(lines, depth);
    if (!holds(type, content)) content = [textblock([lines[0]], paragraph.create()), ...blocks(lines.slice(1), depth)];
    return holds(type, content) ? type.create(null, content) : undefined;
  };

  const container = (name: Container, lines: readonly Line[], depth: number): Node[] => {
    const [type, itemType] = [vocabulary.type(name), vocabulary.type("item")];
    if (type === undefined || itemType === undefined || name === "quote") {
      const content = blocks(lines, depth);
      return type !== undefined && holds(type, content) ? [type.create(null, content)] : content;
    }
    const continues = ({ block, within }: Line): boolean => fields(block)["continues"] === true || within.slice(depth).some((it) => it !== "quote");
    const items = groups(lines, continues).map((group) => item(itemType, group, depth));
    return items.every((it) => it !== undefined) && holds(type, items) ? [type.create(null, items)] : leaves(lines);
  };

  const blocks = (lines: readonly Line[], depth: number): Node[] =>
    groups(lines, (next, first) => next.within[depth] === first.within[depth]).flatMap((group) => {
      const name = group[0].within[depth];
      return name === undefined ? leaves(group) : container(name, group, depth + 1);
    });

  return blocks(linesOf(runs), 0);
}

/** Adapts blocks to a schema that limits its top level, for example to one that begins with a heading, or has one paragraph. */
export function fit(blocks: readonly Node[], vocabulary: Vocabulary): Fragment {
  const { schema } = vocabulary;
  const inside = (block: Node, type: NodeType): readonly Node[] => {
    if (block.isTextblock && holds(type, block.children)) return block.children;
    const text = textOf(flatten([block], vocabulary)).slice(0, -1);
    return text === "" ? [] : [schema.text(text)];
  };
  const fitted: Node[] = [];
  let match = schema.topNodeType.contentMatch;
  for (let block of blocks) {
    const [type, last] = [match.matchType(block.type) === null ? match.defaultType : block.type, fitted.at(-1)];
    if (type === null && last?.isTextblock) {
      fitted[fitted.length - 1] = last.copy(last.content.append(Fragment.from([schema.text("\n"), ...inside(block, last.type)])));
      continue;
    }
    if (type !== block.type && type?.isTextblock) block = type.create(null, inside(block, type));
    fitted.push(block);
    match = match.matchType(block.type) ?? match;
  }
  return Fragment.from(fitted).append(match.fillBefore(Fragment.empty, true) ?? Fragment.empty);
}

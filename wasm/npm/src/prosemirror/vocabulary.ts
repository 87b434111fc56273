/** Translates between the nodes and marks of a ProseMirror schema and the marks of a text. */
import type { Mark, MarkType, Node, NodeType, Schema } from "prosemirror-model";

import type { Block } from "../text/writer.js";
import { isPlain } from "../values.js";

/** The marks of one character, by name. */
export type Marks = Readonly<Record<string, unknown>>;
export type Container = NonNullable<Block["within"]>[number];

/** Each name of the text, with those that ProseMirror's basic schema and TipTap use for it. */
const NODES = {
  code: ["code_block", "codeBlock"],
  quote: ["blockquote"],
  bullet: ["bullet_list", "bulletList"],
  number: ["ordered_list", "orderedList"],
  item: ["list_item", "listItem"],
  break: ["hard_break", "hardBreak"],
  rule: ["horizontal_rule", "horizontalRule"],
};
const MARKS = { bold: ["strong"], italic: ["em"], strike: ["strikethrough"] };
/** Maximum depth of quotes and lists. */
const DEPTH = 16;

const shared = (names: Record<string, string[]>, own: string): string => Object.keys(names).find((name) => names[name]?.includes(own)) ?? own;
const byName = <T extends { name: string }>(names: Record<string, string[]>, types: Record<string, T>): Map<string, T> =>
  new Map(Object.values(types).map((type) => [shared(names, type.name), type]));

/** The fields of a value that another device wrote. */
export const fields = (value: unknown): Marks => (typeof value === "object" && value !== null && isPlain(value) ? (value as Marks) : {});

/** The attributes that differ from their defaults. */
function chosen({ type, attrs }: Node | Mark): Marks {
  return Object.fromEntries(Object.entries(attrs).filter(([name, value]) => value !== null && value !== type.spec.attrs?.[name]?.default));
}

/** Whether a URL cannot run a script. Browsers ignore spaces and control characters in its scheme. */
function isSafe(url: unknown, isImage = false): boolean {
  if (typeof url !== "string") return false;
  const bare = url.replace(/[\0- ]/g, "");
  return !/^[^/?#]*:/.test(bare) || /^(https?|mailto|tel):/i.test(bare) || (isImage && /^(data:image\/|blob:)/i.test(bare));
}

/** Keeps the attributes that are no objects. A schema's `toDOM` could take an array for a description of elements. */
const simple = (attrs: Marks): Marks => Object.fromEntries(Object.entries(attrs).filter(([, value]) => typeof value !== "object"));

/** Returns `undefined` if the schema rejects what another device wrote. */
function attempt<T>(make: () => T): T | undefined {
  try {
    return make();
  } catch {
    return undefined;
  }
}

export class Vocabulary {
  readonly #nodes: Map<string, NodeType>;
  readonly #marks: Map<string, MarkType>;
  readonly paragraph: NodeType;

  constructor(readonly schema: Schema) {
    this.#nodes = byName(NODES, schema.nodes);
    this.#marks = byName(MARKS, schema.marks);
    const paragraph = this.#nodes.get("paragraph") ?? schema.topNodeType.contentMatch.defaultType;
    if (!paragraph?.isTextblock) throw new TypeError("the editor's schema needs a node called paragraph");
    this.paragraph = paragraph;
  }

  nameOf(node: Node): string {
    return shared(NODES, node.type.name);
  }

  type(name: Container | "item"): NodeType | undefined {
    return this.#nodes.get(name);
  }

  /** The type of the schema that shows a mark of the text. */
  markType(name: string): MarkType | undefined {
    return this.#marks.get(name.startsWith("comment:") ? "comment" : name);
  }

  /** The marks of an inline node, as the text names them. */
  marksOf(node: Node): Marks {
    const entries = node.marks.map((mark): [string, unknown] => {
      const [name, attrs] = [shared(MARKS, mark.type.name), chosen(mark)];
      if (name === "link") return [name, mark.attrs["href"] ?? ""];
      if (name === "comment" && "id" in attrs) return [`comment:${attrs["id"]}`, attrs];
      return [name, Object.keys(attrs).length === 0 ? true : attrs];
    });
    return Object.fromEntries(node.isText ? entries : [...entries, ["embed", { ...chosen(node), type: this.nameOf(node) }]]);
  }

  /** The marks that the schema has and that `parent` allows. */
  marksFrom(marks: Marks, parent: NodeType): readonly Mark[] {
    let set: readonly Mark[] = [];
    for (const [name, value] of Object.entries(marks)) {
      const type = this.markType(name);
      if (type === undefined || value === false || !parent.allowsMarkType(type) || (name === "link" && !isSafe(value))) continue;
      const id = name.startsWith("comment:") ? { id: name.slice("comment:".length) } : {};
      set = attempt(() => type.create(name === "link" ? { href: value } : { ...simple(fields(value)), ...id }).addToSet(set)) ?? set;
    }
    return set;
  }

  /** The node for an embedded object, if the schema has one. */
  embedFrom(value: unknown): Node | undefined {
    const { type: name, ...attrs } = fields(value);
    const type = this.#nodes.get(name as string);
    if (type === undefined || type.isText || !type.isLeaf || ("src" in attrs && !isSafe(attrs["src"], name === "image"))) return undefined;
    return attempt(() => type.create(simple(attrs)));
  }

  /** The block value of a textblock, without its containers. */
  blockOf(node: Node): Block {
    const level = node.attrs["level"] === undefined ? {} : { level: node.attrs["level"] as number };
    return { ...chosen(node), ...level, type: node.type === this.paragraph ? "paragraph" : this.nameOf(node) };
  }

  /** An empty textblock for a block value. It is a paragraph if the schema has nothing closer. */
  textblockFrom(value: unknown): Node {
    const { type: name, ...attrs } = simple(fields(value));
    const type = this.#nodes.get(name as string);
    // Schemas put the level into the name of an element.
    const level = Math.min(6, Math.max(1, Math.trunc(Number(attrs["level"])) || 1));
    const language = typeof attrs["language"] === "string" ? attrs["language"] : undefined;
    return (type?.isTextblock ? attempt(() => type.create({ ...attrs, level, language })) : undefined) ?? this.paragraph.create();
  }
}

/** The containers of a block value. */
export function containersOf(value: unknown): Container[] {
  const { within } = fields(value);
  return Array.isArray(within) ? within.filter((name) => ["quote", "bullet", "number"].includes(name)).slice(0, DEPTH) : [];
}

/** Queries on a table, and their live results. */
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import type { Readable } from "./readable.js";
import type { Entry } from "./rows/large-map.js";
import { limitOf } from "./rows/range.js";
import { View, type Views } from "./rows/views.js";
import { copy, isPlain, type Value } from "./values.js";

/** A field of a record. Nested fields are joined by `/`. */
export type FieldName<T> = object extends T ? string : `${keyof T & string}${"" | `/${string}`}`;

/** A field to sort by. With `-`, large values come first. */
export type SortField<T> = FieldName<T> | `-${FieldName<T>}`;

/** Tests of one field, which must all hold. A range matches only values of its own type, so never a missing field. */
export interface Tests<V> {
  /** `null` finds records without the field. */
  readonly equal?: V | null | undefined;
  readonly not?: V | null | undefined;
  readonly oneOf?: readonly (V | null)[] | undefined;
  /** At least this. */
  readonly from?: V | undefined;
  /** More than this. */
  readonly above?: V | undefined;
  /** At most this. */
  readonly to?: V | undefined;
  /** Less than this. */
  readonly below?: V | undefined;
  /** Text that begins with this. */
  readonly prefix?: string | undefined;
}

/** A value that the field must equal, or tests. A plain object is always tests. `undefined` is no condition. */
type Condition<V> = Extract<V, string | number | bigint | boolean | Date | Uint8Array | readonly unknown[]> | null | undefined | Tests<V>;

/** What a query asks for. */
export interface Selection<T> {
  /** Conditions by field. A record must meet all. */
  readonly where?: ({ readonly [Name in keyof T]?: Condition<T[Name]> } & { readonly [nested: `${string}/${string}`]: Condition<Value> }) | undefined;
  /** The order. Ties follow the key. */
  readonly sort?: readonly SortField<T>[] | undefined;
  /** The maximum number of results, or of the records on a page. */
  readonly limit?: number | undefined;
}

/** A change of the results. Each index refers to the list as the earlier changes left it. */
export type ResultChange<K, T> =
  | { readonly type: "reset"; readonly entries: readonly Entry<K, T>[] }
  | { readonly type: "added"; readonly index: number; readonly key: K; readonly record: T }
  /** The record is removed at `from`, and then inserted at `index`. */
  | { readonly type: "changed"; readonly from: number; readonly index: number; readonly key: K; readonly record: T }
  | { readonly type: "removed"; readonly index: number; readonly key: K };

/** How a query finds its records. */
export interface QueryPlan {
  /** The fields of the index that it reads. Undefined if it scans the table. */
  readonly index: readonly string[] | undefined;
  /** Whether a limit ends the reading. */
  readonly isOrdered: boolean;
  /** Whether it reads only records that match. */
  readonly isExact: boolean;
}

/** Checks a list of field names, which plain JavaScript may give as one text. @internal */
export function names(list: unknown, what: string): string[] {
  if (Array.isArray(list) && list.every((name) => typeof name === "string")) return list;
  throw new RejoinError("VALUE", `\`${what}\` must be a list of field names, such as ["owner", "due"]`);
}

/** The results as a list, which is replaced and never changed. */
class Results<K, T> {
  #live: raw.Results | undefined;
  #list: readonly Entry<K, T>[] = [];
  /** The changes that each listener has not received yet. */
  readonly pending = new Set<ResultChange<K, T>[]>();

  constructor(private readonly selection: raw.Selection) {}

  read(): readonly Entry<K, T>[] {
    const moves = (this.#live ??= this.selection.follow(false)).take() as [number | undefined, number | undefined, K, T][];
    if (moves.length === 0) return this.#list;
    let list = this.#list.slice();
    for (const [from, index, key, record] of moves) {
      let change: ResultChange<K, T>;
      if (from !== undefined && from !== index) list.splice(from, 1);
      if (index !== undefined) {
        list.splice(index, from === index ? 1 : 0, [key, record]);
        change = from === undefined ? { type: "added", index, key, record } : { type: "changed", from, index, key, record };
      } else {
        change = from === undefined ? { type: "reset", entries: (list = key as Entry<K, T>[]) } : { type: "removed", index: from, key };
      }
      for (const changes of this.pending) changes.push(change);
    }
    return (this.#list = list);
  }
}

/** The results of a query: `[key, record]` pairs to read or subscribe to. They cannot be read in a batch. */
export class TableQuery<K, T> extends View<readonly Entry<K, T>[]> {
  /** The number of all matching records, whatever the limit. */
  readonly count: Readable<number>;
  readonly #selection: raw.Selection;
  readonly #results: Results<K, T>;

  private constructor(views: Views, name: unknown, selection: raw.Selection) {
    const results = new Results<K, T>(selection);
    super(views, { name, isStable: true, read: () => results.read() });
    let all: raw.Results | undefined;
    this.count = views.open({ name: { count: name }, read: () => (all ??= selection.follow(true)).size() });
    this.#selection = selection;
    this.#results = results;
  }

  /** @internal */
  static open<K, T>(views: Views, table: raw.Table, selection: Selection<T>): TableQuery<K, T> {
    const { where = {}, sort = [], limit, ...unknown } = selection;
    const [[wrong], name] = [Object.keys(unknown), copy({ where, sort, limit })];
    if (wrong !== undefined) throw new RejoinError("VALUE", `a query has no \`${wrong}\`: use where, sort or limit`);
    if (typeof where !== "object" || where === null) throw new RejoinError("VALUE", '`where` has conditions by field, such as { owner: "ada", due: { to: 20 } }');
    const known = views.find(name);
    if (known !== undefined) return known as TableQuery<K, T>;
    const query = table.select(names(sort, "sort"), limitOf({ limit }));
    for (const [field, condition] of Object.entries(where as Record<string, unknown>)) {
      const tests = typeof condition === "object" && condition !== null && isPlain(condition) ? condition : { equal: condition };
      for (const [test, operand] of Object.entries(tests)) if (operand !== undefined) query.require(field, test, operand);
    }
    return new TableQuery(views, name, query);
  }

  /** Calls back at once with a `reset`, and then with the changes of the results. Returns a function that unsubscribes. */
  changes(apply: (changes: readonly ResultChange<K, T>[]) => void): () => void {
    const pending: ResultChange<K, T>[] = [{ type: "reset", entries: this.value }];
    const flush = (): void => void (pending.length > 0 && apply(pending.splice(0)));
    const unsubscribe = this.subscribe(flush);
    const stop = (): void => {
      unsubscribe();
      this.#results.pending.delete(pending);
    };
    this.#results.pending.add(pending);
    try {
      flush();
    } catch (error) {
      stop();
      throw error;
    }
    return stop;
  }

  /** The first page, or the page at a cursor. A cursor is text, and stays valid when records change. `next` is undefined on the last page. */
  page(cursor?: string): { readonly records: readonly Entry<K, T>[]; readonly next: string | undefined } {
    const [records, next] = this.#selection.page(cursor);
    return { records: records as Entry<K, T>[], next };
  }

  /** Says whether the query uses an index on this device. */
  plan(): QueryPlan {
    const [index, isOrdered, isExact] = this.#selection.plan();
    return { index, isOrdered, isExact };
  }
}

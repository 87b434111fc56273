import { RejoinError } from "./errors.js";
import { Counter, List, Log, LwwMap, OrSet, Register } from "./handles.js";
import type { Owner } from "./handle.js";
import * as raw from "./glue.js";
import { writing } from "./load.js";
import type { Presence } from "./presence.js";
import { Table, type Step } from "./table.js";
import { Text } from "./text/text.js";
import type { Storable, Unstorable } from "./values.js";

/** The arguments for opening a field. @internal */
export type Place = [space: raw.Space, owner: Owner, path: string];

/** One field of a schema. Equal fields share one handle, so all fields of a kind must use the same `open` function. */
export interface Field<H> {
  /** Loads the modules that the field needs. @internal */
  readonly load?: () => Promise<void>;
  /** The value of a register before the first write, or the steps of a table. @internal */
  readonly initial?: unknown;
  /** @internal */
  readonly open: (...place: [...Place, initial?: unknown]) => H;
}

/** Fields by name; the name is the path. */
export type Schema = Record<string, Field<unknown>>;

/** The handles of a schema. */
export type Handles<S extends Schema> = { readonly [K in keyof S]: S[K] extends Field<infer H> ? H : never };

/** The fields of a schema, by name. Throws if the argument is not a schema. @internal */
export function fieldsOf(schema: Schema): [string, Field<unknown>][] {
  const advice = "a schema is like { likes: counter() }";
  if (!schema) throw new RejoinError("VALUE", advice);
  const fields = Object.entries(schema);
  for (const [path, field] of fields) {
    if (path === "$") throw new RejoinError("NAME", "a field cannot be called $: the space itself is there");
    if (typeof field?.open !== "function") throw new RejoinError("VALUE", `${advice}: check ${path}`);
    if (field.open !== openPresence) raw.checkPath(path);
  }
  return fields;
}

const openCounter = (...[space, owner, path]: Place): Counter => new Counter(space.counter(path), owner, path);
const openSet = <T>(...[space, owner, path]: Place): OrSet<T> => new OrSet(space.set(path), owner, path);
const openMap = <T, K extends string | number>(...[space, owner, path]: Place): LwwMap<T, K> => new LwwMap(space.map(path), owner, path);
const openTable = <T>(...[space, owner, path, steps]: [...Place, steps?: unknown]): Table<T> =>
  new Table(space.table(path), owner, path, steps as Step<T>[] | undefined);
const openRegister = <T>(...[space, owner, path, initial]: [...Place, initial?: unknown]): Register<T> =>
  new Register(space.register(path), owner, path, initial as T);
const openList = <T>(...[space, owner, path]: Place): List<T> => new List(space.list(path), owner, path);
const openLog = <T>(...[space, owner, path]: Place): Log<T> => new Log(space.log(path), owner, path);
const openText = (...[space, owner, path]: Place): Text => new Text(space.text(path), owner, path);
const loadText = async (): Promise<void> => void (await writing());
const openPresence = <T>(...[, owner]: Place): Presence<T> => owner.presence as Presence<T>;

/** Takes the place of a field whose type cannot be stored, so that the schema does not compile. Use arrays and plain objects. */
export interface CannotStore<Part> {
  readonly cannotStore: Part;
}

/** Selects an overload only for a type that is known to be unstorable. Generic code gets the next overload. */
type IfUnstorable<T> = [Unstorable<T>] extends [never] ? never : unknown;

/** Declares a counter: the sum of what all devices have added. */
export const counter = (): Field<Counter> => ({ open: openCounter });

export function set<T extends Storable>(this: IfUnstorable<T>): CannotStore<Unstorable<T>>;
/** Declares a set. An insertion wins over a concurrent removal. */
export function set<T extends Storable>(): Field<OrSet<T>>;
export function set(): unknown {
  return { open: openSet };
}

export function map<T extends Storable, _K extends string | number = string>(this: IfUnstorable<T>): CannotStore<Unstorable<T>>;
/** Declares a map. Of two concurrent writes to a key, the later one wins. */
export function map<T extends Storable, K extends string | number = string>(): Field<LwwMap<T, K>>;
export function map(): unknown {
  return { open: openMap };
}

/** Options of a table. */
export interface TableOptions<T> {
  /** Conversions from the fields that older versions of the app write, oldest first. */
  readonly steps?: readonly Step<T>[];
}

export function table<T extends object, _K extends string | number = string>(this: IfUnstorable<T>, options?: TableOptions<T>): CannotStore<Unstorable<T>>;
/** Declares a table of records. Concurrent edits of different fields all stay. */
export function table<T extends object, K extends string | number = string>(options?: TableOptions<T>): Field<Table<T, K>>;
export function table({ steps }: { readonly steps?: unknown } = {}): unknown {
  return { open: openTable, initial: steps };
}

// Not `extends Storable`: `register("Untitled")` would then infer the literal type.
export function register<T>(this: IfUnstorable<T>, initial?: T): CannotStore<Unstorable<T>>;
/** Declares a register: a single value, which is `initial` until the first write. */
export function register<T>(initial: T): Field<Register<T>>;
/** Declares a register: a single value, which is `undefined` until the first write. */
export function register<T>(): Field<Register<T, T | undefined>>;
export function register(initial?: unknown): unknown {
  return { open: openRegister, initial };
}

export function list<T extends Storable>(this: IfUnstorable<T>): CannotStore<Unstorable<T>>;
/** Declares an ordered list whose items can be moved. */
export function list<T extends Storable>(): Field<List<T>>;
export function list(): unknown {
  return { open: openList };
}

export function log<T extends Storable>(this: IfUnstorable<T>): CannotStore<Unstorable<T>>;
/** Declares an append-only log. */
export function log<T extends Storable>(): Field<Log<T>>;
export function log(): unknown {
  return { open: openLog };
}

/** Declares a text that several people edit at once, with marks for rich text. */
export const text = (): Field<Text> => ({ load: loadText, open: openText });

export function presence<T extends Storable>(this: IfUnstorable<T>): CannotStore<Unstorable<T>>;
/** Declares the presence of the space, with a type for what devices publish. The type is not checked at run time. */
export function presence<T extends Storable>(): Field<Presence<T>>;
export function presence(): unknown {
  return { open: openPresence };
}

/** A storable value: JSON, bytes, dates, and `bigint` for whole numbers beyond 2^53. */
export type Value =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | Date
  | readonly Value[]
  | { readonly [name: string]: Value | undefined };

/** The types that a schema accepts, including interfaces. The module rejects other objects, such as class instances, at run time. */
export type Storable = Value | object;

/** The parts of a type that cannot be stored, eight levels deep: a `Set`, a `Map`, a function, an object with methods. */
export type Unstorable<T, Depth extends unknown[] = []> = unknown extends T
  ? never
  : Depth["length"] extends 8
    ? never
    : T extends Value | undefined
      ? never
      : T extends symbol | ReadonlySet<unknown> | ReadonlyMap<unknown, unknown> | ((...values: never[]) => unknown)
        ? T
        : Unstorable<T extends readonly (infer Item)[] ? Item : T[keyof T], [...Depth, unknown]>;

/** The lifetime of a value. */
export interface Lives {
  /** Milliseconds until the value expires. By default a stored value never expires. */
  ttl?: number;
}

/** Compares two values deeply. Anything that is not a storable value, a `Map` or a `Set` is compared by identity. */
export function equal(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (a instanceof Date || b instanceof Date) {
    return a instanceof Date && b instanceof Date && a.getTime() === b.getTime();
  }
  if (a instanceof Uint8Array || b instanceof Uint8Array) {
    if (!(a instanceof Uint8Array) || !(b instanceof Uint8Array)) return false;
    return a.length === b.length && a.every((byte, at) => byte === b[at]);
  }
  for (const Many of [Map, Set]) {
    if (a instanceof Many || b instanceof Many) return a instanceof Many && b instanceof Many && equal([...a], [...b]);
  }
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b)) return false;
    return a.length === b.length && a.every((item, at) => equal(item, b[at]));
  }
  if (!isPlain(a) || !isPlain(b)) return false;
  const [ours, theirs] = [Object.entries(a), Object.entries(b)];
  return ours.length === theirs.length && ours.every(([name, value], at) => name === theirs[at]?.[0] && equal(value, theirs[at][1]));
}

/** Whether an object is a plain object, from any frame. An iterator, for example, is not. */
export function isPlain(it: object): boolean {
  const kind: unknown = Object.getPrototypeOf(it);
  return kind === null || Object.getPrototypeOf(kind) === null;
}

/** A deep copy of all that {@link equal} looks into. Other objects are shared. */
export function copy<T>(value: T): T {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copy) as T;
  if (value instanceof Date) return new Date(value) as T;
  if (value instanceof Uint8Array) return new Uint8Array(value) as T;
  if (value instanceof Map) return new Map(copy([...value])) as T;
  if (value instanceof Set) return new Set(copy([...value])) as T;
  if (!isPlain(value)) return value;
  const fields = { ...value } as Record<string, unknown>;
  for (const name of Object.keys(fields)) fields[name] = copy(fields[name]);
  return fields as T;
}

/** A value that was given to the app. The app may change it in place, so a private copy records what it was. */
export class Given<T> {
  readonly #original: T;

  constructor(readonly value: T) {
    this.#original = copy(value);
  }

  /** Whether it can stand for a value that was just read. */
  matches(value: T): boolean {
    return equal(this.#original, value) && equal(this.value, value);
  }
}

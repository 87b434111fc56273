/** What can be stored: what JSON has, bytes, moments, and whole numbers beyond 2^53 as `bigint`. */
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

/** Types of values, interfaces included; what only the module can tell, such as an instance of a class, it refuses. */
export type Storable = Value | object;

/** Whether two values are the same. Of what is neither a value nor a `Map` or `Set`, each is only the same as itself. */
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

/** Whether all of an object is in its fields, in whichever frame it was made: not so with an iterator. */
export function isPlain(it: object): boolean {
  const kind: unknown = Object.getPrototypeOf(it);
  return kind === null || Object.getPrototypeOf(kind) === null;
}

/** Keeps the fields that an older version of an app does not know, when that version updates a record. */
import { RejoinError } from "./errors.js";
import { isPlain } from "./values.js";

type Fields = Record<string, unknown>;

const isRecord = (it: unknown): it is Fields => typeof it === "object" && it !== null && isPlain(it);

/**
 * What `change` makes of a value, plus the fields that it neither read nor returned. A field that it read and left out is removed.
 * `value` must be a fresh copy, because its fields become getters that note each read.
 */
export function updated<Old, New>(value: Old, change: (value: Old) => New): New {
  const reads = new Map<Fields, Set<string>>();
  const watch = (record: unknown): void => {
    if (!isRecord(record)) return;
    const read = new Set<string>();
    reads.set(record, read);
    for (let [name, field] of Object.entries(record)) {
      watch(field);
      const get = (): unknown => {
        read.add(name);
        return field;
      };
      const set = (next: unknown): void => {
        field = next;
      };
      Object.defineProperty(record, name, { get, set });
    }
  };
  const carry = (old: unknown, next: unknown): unknown => {
    if (old === next || !isRecord(old) || !isRecord(next)) return next;
    const read = new Set(reads.get(old));
    // If `change` replaced an inner record without reading it, the old fields are dropped.
    if (old !== value && read.size === 0) return next;
    const unknown = Object.entries(old).filter(([name]) => !read.has(name));
    return Object.fromEntries([...unknown, ...Object.entries(next).map(([name, field]) => [name, carry(old[name], field)])]);
  };
  watch(value);
  const next = change(value);
  if (next instanceof Promise || (next === undefined && value !== undefined)) {
    throw new RejoinError("VALUE", "the function must return the new value, and cannot be async");
  }
  return carry(value, next) as New;
}

/** React hooks that render a component again when a handle changes. */
import { useMemo, useSyncExternalStore } from "react";

import { Source, type Readable } from "./readable.js";
import type { Space } from "./space.js";
import type { Status } from "./status.js";
import { Given } from "./values.js";

/**
 * Returns the value of a handle, or `select` of it. `select` should return an array, not an iterator, which can be read only
 * once.
 */
export function useValue<T>(of: Readable<T>): T;
export function useValue<T, S>(of: Readable<T>, select: (value: T) => S): S;
export function useValue<T>(of: Readable<T>, select?: (value: T) => unknown): unknown {
  // React compares by reference, so return the same object as long as the value is equal.
  const last = useMemo(() => ({ from: {} as unknown, select, given: new Given<unknown>(undefined) }), [of]);
  const get = (): unknown => {
    const from = of instanceof Source ? (of.shown as T) : of.value;
    if (select === undefined) return from;
    if (from === last.from && select === last.select) return last.given.value;
    const value = select(from);
    if (value !== last.given.value && !last.given.matches(value)) last.given = new Given(value);
    [last.from, last.select] = [from, select];
    return last.given.value;
  };
  return useSyncExternalStore(of.subscribe, get, get);
}

/** Returns the sync status of a board's space. */
export function useStatus(board: { readonly $: Space }): Status {
  return useValue(board.$.status);
}

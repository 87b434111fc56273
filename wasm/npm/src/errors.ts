/** The error codes of {@link RejoinError}. */
export type Code =
  | "ADDRESS"
  | "AWAITED"
  | "BATCH"
  | "CLOSED"
  | "DAMAGED"
  | "DATA"
  | "FAILED"
  | "ITEM"
  | "LEFT"
  | "LOST"
  | "MEMBERS"
  | "NAME"
  | "NETWORK"
  | "NO_VOTERS"
  | "NOT_CONFIRMED"
  | "NOT_LET_IN"
  | "NOT_LOADED"
  | "NOT_READ"
  | "NOT_SEEN"
  | "ONLY_HERE"
  | "OTHER_SPACE"
  | "PEER"
  | "PRESENCE_TOO_LONG"
  | "QUOTA"
  | "STORAGE"
  | "STORE"
  | "TICKET"
  | "TOO_LARGE"
  | "UNDO_OFF"
  | "UNKNOWN_SPACE"
  | "VALUE"
  | "VERSION"
  | "WRONG_KIND";

/**
 * The error of a failed call. Its message says what to do.
 *
 * Nothing was changed, except in these cases:
 * * `confirmed` fails after the change was stored, as with `NOT_CONFIRMED`: the change continues to sync.
 * * The code is `LOST`.
 * * The change is about members, or was awaited in a tab that does not own the database: it stays in memory, and is stored as
 *   soon as possible.
 */
export class RejoinError extends Error {
  override readonly name = "RejoinError";

  constructor(
    readonly code: Code,
    message: string,
  ) {
    super(message);
  }

  /** Errors from the WebAssembly module are not instances of this class, so `instanceof` checks the fields. */
  static override [Symbol.hasInstance](error: unknown): boolean {
    const it = error as { name?: unknown; code?: unknown } | null;
    return typeof it === "object" && it?.name === "RejoinError" && typeof it.code === "string";
  }
}

/** Refuses an argument that is no string. The generated bindings call it. @internal */
export function checkString(value: unknown): void {
  if (typeof value !== "string") throw new RejoinError("VALUE", `an argument must be a string, not ${value === null ? "null" : typeof value}`);
}

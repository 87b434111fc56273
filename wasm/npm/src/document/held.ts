/** A document in memory, shared by all its handles. */
import { Commit } from "../commit.js";
import { RejoinError } from "../errors.js";
import type * as core from "../glue.js";
import type { Owner } from "../handle.js";
import type * as raw from "./glue.js";
import { Source } from "../readable.js";
import { documents } from "./load.js";

export class Held {
  readonly #rows: core.Rows;
  readonly #document: raw.Document;
  readonly owner: Owner;
  readonly #path: string;

  constructor(space: core.Space, owner: Owner, path: string) {
    const { Document } = documents();
    this.#rows = space.documentRows(path);
    this.#document = new Document(this.#rows, path);
    this.owner = owner;
    this.#path = path;
  }

  /** A number that stays the same until a row changes; `undefined` in a batch that has written. */
  state(): number | undefined {
    try {
      return this.#rows.state();
    } catch {
      // The space is closed, so it does not change any more.
      return Number.NEGATIVE_INFINITY;
    }
  }

  /** Runs a read on the current document. */
  read<T>(look: (document: raw.Document) => T): T {
    if (ended !== undefined) throw ended;
    try {
      return look(this.#document);
    } catch (error) {
      throw failure(error);
    }
  }

  /** Runs a write in the open batch, or in its own transaction. */
  write<T>(act: (document: raw.Document) => T): Commit<T> {
    let value: T | undefined;
    const written = this.#rows.transact(() => {
      value = this.read(act);
    });
    this.read((document) => document.written());
    this.owner.touched(this.#path);
    return new Commit(written, value as T, this.owner.keeping);
  }
}

/**
 * A value read from a document. It is never older than the state that the next write sees. Otherwise positions in a text would be
 * wrong after a remote edit.
 */
export abstract class Shown<T> extends Source<T> {
  #state: number | undefined;
  #last: { revision: number; value: T } | undefined;

  /** @internal */
  constructor(
    protected readonly held: Held,
    /** The path of the document in its space. */
    readonly path: string,
  ) {
    super();
  }

  override get value(): T {
    const state = this.held.state();
    if (state === undefined || state !== this.#state) {
      this.#state = state;
      this.changed();
    }
    return super.value;
  }

  /** Reads the value from the document. */
  protected abstract look(): T;

  protected read(): T {
    const revision = this.held.read((document) => document.revision());
    if (this.#last?.revision !== revision) this.#last = { revision, value: this.look() };
    return this.#last.value;
  }

  /** Caches the result of a local write, which saves a read. */
  protected remember(value: T): void {
    this.#last = { revision: this.held.read((document) => document.revision()), value };
  }
}

/** Set after Automerge has panicked, as it does on some invalid input. That stops the document module only. */
let ended: RejoinError | undefined;

function failure(error: unknown): unknown {
  if (!(error instanceof WebAssembly.RuntimeError)) return error;
  ended ??= new RejoinError("DAMAGED", "documents cannot be used any more: one of them has what cannot be read; load the page again");
  ended.cause ??= error;
  return ended;
}

import type { Written } from "./glue.js";
import type { Keeping } from "./home.js";

/**
 * Which devices must store a change: a number of them, more than half of the space's voters, or one device by its id.
 *
 * Only directly connected devices count. A hub counts as one device, however many devices sync with it.
 */
export type Quorum = number | "majority" | { readonly peer: string };

/** Formats a quorum for the WebAssembly module. @internal */
export const said = (quorum: Quorum): string => `${(quorum as { peer?: string } | null)?.peer ?? quorum}`;

/** The result of a write, which reads already show. Await it to wait until it is stored on this device, or call `confirmed`. */
export class Commit<T = void> implements PromiseLike<T> {
  readonly #written: Written;
  /** The call's result, such as the id of a new item. It is available at once, also in a batch, where you cannot await. */
  readonly value: T;
  readonly #keeping: Keeping;
  #kept: Promise<string | undefined> | undefined;

  /** @internal */
  constructor(written: Written, value: T, keeping: Keeping) {
    this.#written = written;
    this.value = value;
    this.#keeping = keeping;
  }

  // oxlint-disable-next-line unicorn/no-thenable -- apps await a commit
  then<A = T, B = never>(
    done?: ((value: T) => A | PromiseLike<A>) | null,
    failed?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.#keep().then(() => this.value).then(done, failed);
  }

  /** Waits until the change is stored, like `Promise.catch`. */
  catch<B = never>(failed?: ((reason: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    return this.then<T, B>(null, failed);
  }

  /** Waits until the change is stored, like `Promise.finally`. */
  finally(ended?: (() => void) | null): Promise<T> {
    return this.then<T>().finally(ended);
  }

  /** The module lets only one caller wait for a write. */
  #keep(): Promise<string | undefined> {
    return (this.#kept ??= this.#keeping.kept(this.#written));
  }

  /**
   * Waits until the change is stored here and other devices have confirmed that they store it.
   *
   * `quorum` is a number of devices, a `"majority"` of the {@link Space.voters}, or one `{ peer }`. Only directly connected
   * devices count. A hub counts as one device, and so do all tabs of a browser.
   *
   * After `timeout` milliseconds it fails with `NOT_CONFIRMED`, which gives the number of confirmations. The change continues to
   * sync. You can call this again, and also await the change before or after.
   */
  async confirmed(quorum: Quorum, { timeout = 10_000 }: { timeout?: number } = {}): Promise<T> {
    await this.#keeping.confirmed(this.#written, said(quorum), timeout, await this.#keep());
    return this.value;
  }
}

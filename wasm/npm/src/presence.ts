import type * as raw from "./glue.js";
import type { Keeping, Said } from "./home.js";
import { Source } from "./readable.js";
import { copy, equal, isPlain, type Lives, type Storable } from "./values.js";

/** Another device that is present now. */
export interface Here<T = unknown> {
  readonly device: string;
  /** The presence value that it published. */
  readonly value: T;
}

/**
 * The devices that are present now, each with a value that it publishes, such as a name, a colour or a cursor.
 *
 * Presence is not stored, and is not part of the data.
 */
export class Presence<T = unknown> extends Source<readonly Here<T>[]> {
  /** Whether any presence has arrived since the space was opened. */
  #heard = false;
  /** What the app has set in this tab. */
  #own: Said;
  /** The caret of the editor that has the focus, and that editor. */
  #caret: { readonly of: object; readonly value: object } | undefined;

  /** @internal */
  constructor(
    private readonly raw: raw.Space,
    private readonly keeping: Keeping,
  ) {
    super();
  }

  /**
   * Publishes this device's presence value, of at most 1,024 bytes. Peers that connect later get it too.
   *
   * It stays until any tab sets another value. Peers show it for `ttl` milliseconds after they last received it: 15 seconds by
   * default, five minutes at most.
   */
  set(value: T & Storable, { ttl }: Lives = {}): void {
    this.#say([value, ttl]);
    this.#own = [copy(value), ttl];
  }

  /** Clears this tab's presence value. If another tab of this device has one, peers see that value. */
  clear(): void {
    this.#say(undefined);
    this.#own = undefined;
  }

  /** Publishes or withdraws an editor's caret, as the field `caret` of the app's value. @internal */
  caret(of: object, value: object | undefined): void {
    if (value === undefined ? this.#caret?.of !== of : this.#caret?.of === of && equal(this.#caret.value, value)) return;
    this.#caret = value && { of, value };
    try {
      this.#say(this.#own);
    } catch {
      // The database is closed.
    }
  }

  #say(own: Said): void {
    const [value, ttl] = own ?? [{}, undefined];
    if (this.#caret !== undefined && typeof value === "object" && value !== null && isPlain(value)) {
      try {
        return this.keeping.say([{ ...value, caret: this.#caret.value }, ttl]);
      } catch {
        // The app's value alone may still fit.
      }
    }
    this.keeping.say(own);
  }

  override changed(): void {
    this.#heard = true;
    super.changed();
  }

  protected read(): readonly Here<T>[] {
    // The module part that reads presence may not be loaded yet.
    if (!this.#heard) return [];
    return this.raw.present().map(([device, value]) => ({ device, value: value as T }));
  }
}

/** Holds remote changes back while an input method is composing, because they would end the composition. */

/** Milliseconds between two looks. Browsers do not always report the end of a composition. */
const AGAIN = 30;

export class Pause {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isEnded = false;

  constructor(
    private readonly isComposing: () => boolean,
    private readonly retry: () => void,
  ) {}

  /** Whether changes have to wait. If so, `retry` runs later. */
  holds(): boolean {
    clearTimeout(this.#timer);
    if (this.#isEnded) return true;
    if (!this.isComposing()) return false;
    this.#timer = setTimeout(this.retry, AGAIN);
    return true;
  }

  /** Holds all further changes back. */
  end(): void {
    this.#isEnded = true;
    clearTimeout(this.#timer);
  }
}

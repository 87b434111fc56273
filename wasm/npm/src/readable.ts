import { RejoinError } from "./errors.js";
import { nextTask } from "./task.js";
import { Given } from "./values.js";

/** Options of `subscribe`. */
export interface SubscribeOptions {
  /** Also calls back with the current value, before `subscribe` returns. */
  readonly immediate?: boolean;
}

/** A value that changes: read it, subscribe to it, or iterate over it. */
export interface Readable<T> extends AsyncIterable<T> {
  /** The current value. It is the same object until it changes. */
  readonly value: T;
  /** Calls back after each change, at most once per microtask. Returns a function that unsubscribes. */
  readonly subscribe: (told: (value: T) => void, options?: SubscribeOptions) => () => void;
}

/** The state of one `for await` loop. */
interface Reader {
  isGone: boolean;
  /** Ends the wait for the next value. */
  wake: () => void;
}

/** A cached value that is read again when it may have changed. */
export abstract class Source<T> implements Readable<T> {
  #cached: { value: T; matches?(value: T): boolean } | undefined;
  #fresh = false;
  /** A large change is being read in slices. */
  #isCatchingUp = false;
  readonly #isStable: boolean;
  /** The last value that the subscribers received. */
  #known: { value: T } | undefined;
  #told = new Set<(value: T) => void>();
  #waiting = false;
  #ended = false;
  #enders = new Set<() => void>();

  /** With `isStable`, `read` returns the same object until the value changes, and values are not compared. */
  constructor(isStable = false) {
    this.#isStable = isStable;
  }

  /** Reads the value. */
  protected abstract read(): T;

  /** Calls `changed` for changes that have arrived and were not reported yet. */
  protected refresh(): void {}

  /** Does a slice of the work of the next `read`. Returns whether none is left. `isBusy`: this task has just applied the change. */
  protected prepare(_isBusy: boolean): boolean {
    return true;
  }

  /** The first subscriber has come, or the last one has gone. */
  protected watched(_isWatched: boolean): void {}

  get value(): T {
    if (!this.#ended) this.refresh();
    if (!this.#ended && !this.#fresh) {
      const [old, value] = [this.#cached, this.read()];
      const isSame = old !== undefined && (old.value === value || old.matches?.(value));
      if (!isSame) this.#cached = this.#isStable ? { value } : new Given(value);
      this.#fresh = true;
    }
    if (this.#cached === undefined) return this.read();
    return this.#cached.value;
  }

  /** The value, or the previous one while a large change is being read in slices. @internal */
  get shown(): T {
    return this.#isCatchingUp && this.#cached !== undefined ? this.#cached.value : this.value;
  }

  readonly subscribe = (told: (value: T) => void, options?: SubscribeOptions): (() => void) => {
    if (typeof told !== "function") throw new RejoinError("VALUE", "subscribe takes a function, as in subscribe(console.log)");
    if (this.#told.size === 0 && !this.#ended) {
      void this.value;
      this.#known = this.#cached;
      this.watched(true);
    }
    // The wrapper makes two subscriptions with the same function independent.
    const own = (value: T): void => told(value);
    const stop = (): void => {
      if (this.#told.delete(own) && this.#told.size === 0) this.watched(false);
    };
    this.#told.add(own);
    try {
      if (options?.immediate) told(this.shown);
    } catch (error) {
      stop();
      throw error;
    }
    return stop;
  };

  [Symbol.asyncIterator](): AsyncIterator<T> {
    const reader: Reader = { isGone: false, wake: () => {} };
    const values = this.#read(reader);
    const leave = values.return.bind(values);
    // A generator's own `return` would wait for the next value first.
    values.return = (value) => {
      reader.isGone = true;
      reader.wake();
      return leave(value);
    };
    return values;
  }

  async *#read(reader: Reader): AsyncGenerator<T, void> {
    const end = (): void => reader.wake();
    const stop = this.subscribe(end);
    this.#enders.add(end);
    try {
      let last = this.value;
      yield last;
      while (!this.#ended && !reader.isGone) {
        if (Object.is(this.value, last)) {
          await new Promise<void>((resolve) => {
            reader.wake = resolve;
          });
          continue;
        }
        last = this.value;
        yield last;
      }
    } finally {
      stop();
      this.#enders.delete(end);
    }
  }

  /** Marks the value as stale, and schedules a notification. */
  changed(): void {
    this.#fresh = false;
    if (this.#waiting || this.#told.size === 0) return;
    this.#waiting = true;
    queueMicrotask(() => this.#notify(true));
  }

  #notify(isBusy: boolean): void {
    this.#waiting = this.#isCatchingUp = false;
    if (this.#ended || this.#told.size === 0) return;
    let value: T;
    try {
      this.refresh();
      // More has arrived, and another call is queued.
      if (this.#waiting) return;
      this.#waiting = this.#isCatchingUp = !this.prepare(isBusy);
      if (this.#waiting) return void nextTask().then(() => this.#notify(false));
      value = this.value;
    } catch (error) {
      // The database is closing, and `end` follows.
      if ((error as { code?: unknown }).code === "STORE") return;
      throw error;
    }
    // The app may have read the new value already. The subscribers have not.
    if (this.#known === this.#cached) return;
    this.#known = this.#cached;
    for (const told of [...this.#told]) {
      try {
        if (this.#told.has(told)) told(value);
      } catch (error) {
        // A failing subscriber must not stop the others. The page reports the error as uncaught.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }

  /** Freezes the last value that was read, and ends all iterations. */
  end(): void {
    this.#ended = true;
    for (const ender of this.#enders) ender();
  }
}

// The wait of a request for a connection. `src/rules/turn.rs` says what it means for the message.
import type { RawTransaction } from "../wasm/raw.js";

/** In milliseconds. A shorter wait is not stored, and a stored one checks its message at most this often. */
const NOTICEABLE = 100;

export class TurnWait {
  readonly #raw: () => RawTransaction;
  readonly #isMarked: boolean;
  readonly #receivedAt = performance.now();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isStored = false;
  #ended: Promise<void> | undefined;

  /** `raw` throws once the transaction is over. `isMarked`: whether the disk had room to mark its messages as in flight. */
  constructor(raw: () => RawTransaction, isMarked: boolean) {
    this.#raw = raw;
    this.#isMarked = isMarked;
  }

  begin(): void {
    if (!this.#isMarked) return;
    this.#soon((): Promise<void> => {
      this.#isStored = true;
      return this.#raw().setWaiting(true);
    });
  }

  /** The queue has changed. If the message has gone, its transaction ends, so that the key's next message can run. */
  check(): void {
    if (this.#isStored && this.#ended === undefined) this.#soon(() => this.#raw().checkReceived());
  }

  /** If this returns a promise, the request may be sent only after it has resolved. */
  end(): Promise<void> | undefined {
    // Without a mark, the message may have been cancelled since the receive. The disk may also have room by now.
    if (!this.#isMarked && performance.now() - this.#receivedAt >= NOTICEABLE) return this.#raw().setWaiting(false);
    clearTimeout(this.#timer);
    if (this.#isStored) this.#ended ??= this.#raw().setWaiting(false);
    return this.#ended;
  }

  #soon(call: () => Promise<void>): void {
    this.#timer ??= setTimeout(async (): Promise<void> => {
      this.#timer = undefined;
      try {
        await call();
      } catch {
        // `end` checks the message again.
      }
    }, NOTICEABLE);
  }
}

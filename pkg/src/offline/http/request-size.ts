// How many bytes the envelope protocol puts into one request.
// A page sees neither how far an upload has got nor why it failed, so the size follows from how earlier requests ended.

const FIRST = 128_000;
/** More would save few round trips, and be lost if the link slows down. It is also below the usual limit of a proxy, 1 MiB. */
const LARGEST = 1_000_000;
/** A request should take about so many milliseconds: long beside a round trip, and short enough to repeat. */
const DURATION = 5_000;
/** After a failure, this many times its bytes must be answered before requests grow. That bounds what a hidden limit wastes. */
const HOLD = 8;

export class RequestSize {
  #bytes = FIRST;
  #largest = LARGEST;
  /** The bytes that have yet to be answered before requests grow. */
  #hold = 0;
  readonly #duration: number;

  constructor(timeout: number) {
    this.#duration = Math.min(DURATION, timeout / 3);
  }

  /** The limit for a request with several envelopes. A single envelope is sent whatever its size. */
  get bytes(): number {
    return Math.min(this.#bytes, this.#largest);
  }

  answered(bytes: number, ms: number): void {
    const inTime = (bytes * this.#duration) / Math.max(1, ms);
    this.#hold -= bytes;
    // The time may be the server's own, which smaller requests would only multiply.
    if (ms > this.#duration) this.#bytes = Math.min(this.#bytes, Math.max(FIRST, inTime));
    else if (this.#hold <= 0) this.#bytes = Math.max(this.#bytes, Math.min(2 * bytes, inTime));
  }

  /** A request with several envelopes has failed, perhaps because of its size. */
  failed(bytes: number): void {
    this.#bytes = Math.min(this.#bytes, bytes / 2);
    this.#hold = HOLD * bytes;
  }

  /** The server has answered 413. */
  refused(bytes: number): void {
    this.#largest = Math.min(this.#largest, bytes - 1);
  }
}

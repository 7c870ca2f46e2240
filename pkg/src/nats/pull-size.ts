// How much a reader asks for in one pull.
import { SMALLEST, Window } from "./window.js";

/** A pull asks for about so many milliseconds of downloads. The link is idle for a round trip after each. */
const PERIOD = 2_000;
/**
 * Up to so many large messages are asked for by their number. A limit on bytes would be safer, but nats-server 2.9 holds
 * a redelivery back for another 30 s if it does not fit.
 */
const FEW = 8;
/** After so many pulls that brought nothing, no large message is expected any more. */
const EMPTY_PULLS = 3;

/** The client takes only one of the two. */
export type Limit = { readonly max_messages: number } | { readonly max_bytes: number };

export class PullSize {
  readonly #window = new Window(PERIOD);
  /** The likely size of the next message. */
  #expected: number;
  /** The size of the largest message of the current pull. */
  #largest: number | undefined;
  #emptyPulls = 0;

  /** `hasUnfinished`: the server will deliver some messages again, of unknown size. */
  constructor(hasUnfinished: boolean) {
    this.#expected = hasUnfinished ? Infinity : 0;
  }

  get expectsLarge(): boolean {
    return this.#expected > SMALLEST;
  }

  next(): Limit {
    const bytes = this.#window.size();
    const count = Math.max(1, Math.round(bytes / this.#expected));
    return this.expectsLarge && count <= FEW ? { max_messages: count } : { max_bytes: bytes };
  }

  received(bytes: number): void {
    this.#window.add(bytes);
    this.#largest = Math.max(this.#largest ?? 0, bytes);
  }

  /** `isFull`: the server has a next message that did not fit. */
  ended(isFull: boolean): void {
    this.#emptyPulls = this.#largest === undefined && !isFull ? this.#emptyPulls + 1 : 0;
    if (this.#largest !== undefined) this.#expected = this.#largest;
    else if (isFull) this.#expected = Infinity;
    else if (this.#emptyPulls >= EMPTY_PULLS) this.#expected = 0;
    this.#largest = undefined;
  }
}

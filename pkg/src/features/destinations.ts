// Which destination's back-off holds a waiting message. The option `request` of `replay` may change the URL, so only an attempt can tell.
import type { Attempt } from "../client/attempt.js";
import type { Message } from "../types/messages.js";
import { destinationOf, EVERYWHERE, NOWHERE } from "../util/attempts.js";
import { isOffline } from "../util/retry-later.js";

/** If `request` has kept the origin of so many requests and changed it for none, it is expected to keep it for the rest. */
const SAMPLE = 5;
/** Another tab may finish a message, which leaves its entry behind. */
const MOST_KNOWN = 100_000;

export class Destinations {
  /** What the last failure of a message counted against, by its id. */
  readonly #failed = new Map<string, string>();
  /** By stored origin: how many requests went there, and the last other origin that one went to. */
  readonly #rewrites = new Map<string, { kept: number; other?: string }>();

  /** `isAllDown`: the handler is postponing messages. That does not hold one which has failed for another reason. */
  of(message: Message, isAllDown: boolean): string {
    const known = this.#failed.get(message.messageId);
    if (isAllDown) return known ?? EVERYWHERE;
    return known === undefined || known === EVERYWHERE ? this.#expected(destinationOf(message)) : known;
  }

  /** Learns from an attempt. `failedAt` is undefined if the message is done. Returns whether `of` has changed for other messages. */
  note(attempt: Attempt, message: Message, failedAt: string | undefined): boolean {
    if (this.#failed.size >= MOST_KNOWN) this.#failed.clear();
    if (failedAt === undefined) this.#failed.delete(message.messageId);
    else this.#failed.set(message.messageId, failedAt);
    const sent = attempt.destinations.get(message.messageId);
    if (!attempt.mayRewrite || sent === undefined) return false;
    const stored = destinationOf(message);
    const before = this.#expected(stored);
    const seen = this.#rewrites.get(stored) ?? { kept: 0 };
    this.#rewrites.set(stored, sent === stored ? { ...seen, kept: seen.kept + 1 } : { ...seen, other: sent });
    return this.#expected(stored) !== before;
  }

  #expected(stored: string): string {
    const { kept = SAMPLE, other } = this.#rewrites.get(stored) ?? {};
    // Offline, a wrong guess holds up nothing.
    if (isOffline()) return other ?? stored;
    return other === undefined && kept >= SAMPLE ? stored : NOWHERE;
  }
}

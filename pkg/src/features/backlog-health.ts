// What the end of an attempt says about its destination's health, and what is therefore stored with a failure.
import type { Attempt } from "../client/attempt.js";
import { jitter, LONGEST_WAIT, type Backoffs } from "../client/backoff.js";
import { openRaw, type Core } from "../client/core.js";
import { outageText } from "../client/wait-reasons.js";
import type { Message } from "../types/messages.js";
import { EVERYWHERE, NOWHERE } from "../util/attempts.js";
import { safely } from "../util/errors.js";
import { isOffline } from "../util/retry-later.js";
import type { RawAssessment, RawFailure } from "../wasm/raw.js";

interface Circumstances {
  readonly destination: string;
  /** The activation will be there to end long waits when a probe succeeds. */
  readonly isLasting: boolean;
  /** The group of the oldest message for the destination, if the queue is listed. */
  readonly oldest: string | undefined;
}

export class BacklogHealth {
  readonly #core: Core;
  readonly #queue: string;
  readonly #backoffs: Backoffs;
  /** One for the whole activation: messages that failed together are then woken by one storage transaction. */
  readonly jitter: number = jitter();

  constructor(core: Core, queue: string, backoffs: Backoffs) {
    this.#core = core;
    this.#queue = queue;
    this.#backoffs = backoffs;
  }

  /** The handler has dealt with a message, so neither it nor a server that has answered is down. */
  noteUp(attempt: Attempt, { messageId }: Message): void {
    this.#backoffs.succeed(EVERYWHERE, messageId);
    for (const destination of attempt.outages) {
      const isUp =
        destination === EVERYWHERE ||
        (destination === attempt.destinations.get(messageId) && attempt.results.get(messageId)?.health === "up");
      if (!isUp) continue;
      this.#backoffs.announceUp(destination);
      // If this fails, the next attempt tries again.
      safely(() =>
        openRaw(this.#core)
          .endOutage(this.#queue, destination)
          .catch(() => {}),
      );
    }
  }

  /** The handler has failed. Returns the destination that the failure is about. */
  noteFailure(attempt: Attempt, message: Message, failure: RawFailure): string {
    // A handler that names a time means this message, unless the device is offline.
    if (attempt.results.size === 0 && failure.kind === "later" && (failure.after === undefined || isOffline())) {
      attempt.fail(EVERYWHERE, message.messageId, { isDeferral: true });
      return EVERYWHERE;
    }
    this.noteUp(attempt, message);
    return (
      attempt.destinations.get(message.messageId) ?? (attempt.batchResult?.kind === "retry" ? EVERYWHERE : NOWHERE)
    );
  }

  /** Returns the failure to store. */
  assess(
    attempt: Attempt,
    message: Message,
    failure: RawFailure,
    { destination, isLasting, oldest }: Circumstances,
  ): RawFailure & RawAssessment {
    const backoff = this.#backoffs.all.get(destination);
    const isOutage = backoff?.isDown && attempt.results.get(message.messageId)?.health !== "unknown";
    const cause = failure.kind === "later" ? ` One of them reports: ${failure.message}` : "";
    const isOldest = backoff?.mayAwaitEarlier && oldest === message.conversationGroupId;
    // The back-off decides when a probe's message is tried again. A short wait of its own would only cost storage transactions.
    const waitsLong = isLasting && !isOldest && (backoff?.probes ?? 0) > 0;
    return {
      ...(waitsLong && { after: Math.round(LONGEST_WAIT * (1 - this.jitter)) }),
      ...failure,
      ...(isOutage && { outage: { destination, reason: outageText(destination) + cause } }),
      jitter: this.jitter,
    };
  }
}

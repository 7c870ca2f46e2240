// How `replay` supersedes the failed requests of its queue. The mark is in the body, so it holds in every tab and after every retry.
import type { StoredRequest } from "../../shared/types/request.js";
import type { Message } from "../../broker/index.js";
import type { AttemptContext } from "../../broker/add-on.js";
import { methodOf, supersedes } from "./superseded.js";

/** So many successes are remembered. */
const REMEMBERED = 100;
/** The longest body that is remembered with one, in characters. Without its body, a PATCH may have set any field. */
const LONGEST_BODY = 8_192;

type Queued = Message<StoredRequest>;

export interface Superseding {
  /** For a request without a mark: the newer one was a POST, or it was retried while that one was being sent. */
  isSuperseded(message: Queued): boolean;
  /** A write has succeeded. */
  onReplace(message: Queued, context: AttemptContext): Promise<void>;
}

const hasFailedBefore = ({ headers }: Queued): boolean => "HttpStatus" in headers;

/** Of two requests from the same millisecond, one that has never failed is behind one that has. */
const isOlder = (one: Queued, newer: Queued): boolean =>
  hasFailedBefore(newer)
    ? one.messageEnqueueTime < newer.messageEnqueueTime
    : one.messageEnqueueTime <= newer.messageEnqueueTime;

/** With `mayRewrite`, one stored URL such as /notes/:id can stand for another resource in each key. */
export function supersedingInQueue(mayRewrite: boolean): Superseding {
  const successes: Queued[] = [];
  const wouldUndo = (one: Queued, newer: Queued): boolean =>
    isOlder(one, newer) && (!mayRewrite || one.key === newer.key) && supersedes(newer.body, one.body);
  return {
    isSuperseded(message): boolean {
      return hasFailedBefore(message) && successes.some((newer) => wouldUndo(message, newer));
    },
    async onReplace(message, { failures }): Promise<void> {
      const { body } = message.body;
      const kept = typeof body === "string" && body.length <= LONGEST_BODY ? body : "";
      if (successes.push({ ...message, body: { ...message.body, body: kept } }) > REMEMBERED) successes.shift();
      // Most requests are POSTs, and each would pay for a read of all failed ones.
      if (methodOf(message.body) === "POST") return;
      // The handler fails a marked request again, without sending it.
      for (const failed of ((await failures?.list()) ?? []) as Queued[])
        if (wouldUndo(failed, message))
          await failures?.retryWith(failed.messageId, { ...failed.body, superseded: true });
    },
  };
}

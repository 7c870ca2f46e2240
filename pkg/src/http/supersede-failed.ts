// How `replay` supersedes the failed requests of its queue. The mark is in the body, so it holds in every tab and after every retry.
import type { StoredRequest } from "../types/http.js";
import type { Message } from "../types/messages.js";
import type { AttemptContext } from "../util/attempts.js";
import { resourceOf, supersedes } from "./superseded.js";

/** So many successes are remembered. */
const REMEMBERED = 100;

type Queued = Message<StoredRequest>;

export interface Superseding {
  /** For a request that was retried while the newer one was being sent, and so had no failure to mark. */
  isSuperseded(message: Queued): boolean;
  /** A PUT or DELETE has succeeded. */
  onReplace(message: Queued, context: AttemptContext): Promise<void>;
}

const hasFailedBefore = ({ headers }: Queued): boolean => "HttpStatus" in headers;

/** Of two requests from the same millisecond, one that has never failed is behind one that has. */
const isOlder = (one: Queued, newer: Queued): boolean =>
  hasFailedBefore(newer)
    ? one.messageEnqueueTime < newer.messageEnqueueTime
    : one.messageEnqueueTime <= newer.messageEnqueueTime;

export function supersedingInQueue(): Superseding {
  /** By resource, oldest first, and without their requests' bodies. */
  const successes = new Map<string, Queued>();
  return {
    isSuperseded(message): boolean {
      const newer = hasFailedBefore(message) && successes.get(resourceOf(message.body));
      return Boolean(newer && isOlder(message, newer) && supersedes(newer.body, message.body));
    },
    async onReplace(message, { failures }): Promise<void> {
      const resource = resourceOf(message.body);
      successes.delete(resource);
      successes.set(resource, { ...message, body: { ...message.body, body: "" } });
      for (const oldest of [...successes.keys()].slice(0, -REMEMBERED)) successes.delete(oldest);
      // The handler fails a marked request again, without sending it.
      for (const failed of ((await failures?.list()) ?? []) as Queued[])
        if (isOlder(failed, message) && supersedes(message.body, failed.body))
          await failures?.retryWith(failed.messageId, { ...failed.body, superseded: true });
    },
  };
}

// Which destination's back-off holds a waiting message. The option `request` of `replay` may change the URL, so only an attempt can tell.
import type { Attempt } from "../client/attempt.js";
import type { StoredRequest } from "../types/http.js";
import type { Message } from "../types/messages.js";
import { destinationOf, EVERYWHERE, NOWHERE } from "../util/attempts.js";
import { safely } from "../util/errors.js";
import { isOffline } from "../util/retry-later.js";

/** If `request` has kept the origin of so many similar requests and changed it for none, it is expected to keep it for the rest of them. */
const SAMPLE = 5;
/** Another tab may finish a message, which leaves its entry behind. */
const MOST_KNOWN = 100_000;

export class Destinations {
  /** What the last failure of a message counted against, by its id. */
  readonly #failed = new Map<string, string>();
  /** By kind of request: how many have gone to their stored origin. */
  readonly #kept = new Map<string | undefined, number>();
  /** By stored origin: the last other origin that a request has gone to. */
  readonly #rewritten = new Map<string, string>();

  /** `isAllDown`: the handler is postponing messages. That does not hold one which has failed for another reason. */
  of(message: Message, isAllDown: boolean): string {
    const known = this.#failed.get(message.messageId);
    if (isAllDown) return known ?? EVERYWHERE;
    return known === undefined || known === EVERYWHERE ? this.#expected(message) : known;
  }

  /** Learns from an attempt. `failedAt` is undefined if the message is done. Returns whether `of` has changed for other messages. */
  note(attempt: Attempt, message: Message, failedAt: string | undefined): boolean {
    if (this.#failed.size >= MOST_KNOWN) this.#failed.clear();
    if (failedAt === undefined) this.#failed.delete(message.messageId);
    else this.#failed.set(message.messageId, failedAt);
    const sent = attempt.destinations.get(message.messageId);
    if (!attempt.mayRewrite || sent === undefined) return false;
    const stored = destinationOf(message);
    const before = this.#expected(message);
    const isFirst = !this.#mayRewrite || (sent !== stored && !this.#rewritten.has(stored));
    const kind = kindOf(message);
    if (this.#kept.size >= MOST_KNOWN) this.#kept.clear();
    if (sent === stored) this.#kept.set(kind, (this.#kept.get(kind) ?? 0) + 1);
    else this.#rewritten.set(stored, sent);
    return isFirst || this.#expected(message) !== before;
  }

  get #mayRewrite(): boolean {
    return this.#kept.size + this.#rewritten.size > 0;
  }

  #expected(message: Message): string {
    const stored = destinationOf(message);
    // Offline, a wrong guess holds up nothing.
    if (!this.#mayRewrite || isOffline()) return this.#rewritten.get(stored) ?? stored;
    return !this.#rewritten.has(stored) && (this.#kept.get(kindOf(message)) ?? 0) >= SAMPLE ? stored : NOWHERE;
  }
}

/** Requests are similar if they have the same method, media type and URL, apart from the query and from segments with digits, which are probably ids. */
const kindOf = ({ body }: Message): string | undefined =>
  safely((): string => {
    const { method, url, headers } = body as StoredRequest;
    const { origin, pathname } = new URL(url);
    return [
      method,
      headers?.["content-type"]?.split(";")[0],
      origin,
      ...pathname.split("/").filter((segment) => !/\d/.test(segment)),
    ].join(" ");
  });

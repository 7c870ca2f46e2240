// Where a waiting message will probably be sent. The option `request` of `replay` may change the URL, so only an attempt can tell.
import type { Attempt } from "../client/attempt.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Message } from "../types/messages.js";
import { destinationOf, NOWHERE } from "../hooks/attempts.js";
import { safely } from "../../shared/errors.js";
import { isOffline } from "../../shared/retry-later.js";

/** If `request` has kept the origin of so many similar requests and changed it for none, it is expected to keep it for the rest of them. */
const SAMPLE = 5;
const MOST_KNOWN = 100_000;

export class Destinations {
  /** By kind of request: how many have gone to their stored origin. */
  readonly #kept = new Map<string | undefined, number>();
  /** By stored origin: the last other origin that a request has gone to. */
  readonly #rewritten = new Map<string, string>();

  /** Learns from an attempt. Returns whether `of` has changed for other messages. */
  note(attempt: Attempt, message: Message): boolean {
    const sent = attempt.destinations.get(message.messageId);
    if (!attempt.mayRewrite || sent === undefined) return false;
    const stored = destinationOf(message);
    const before = this.of(message);
    const isFirst = !this.#mayRewrite || (sent !== stored && !this.#rewritten.has(stored));
    const kind = kindOf(message);
    if (this.#kept.size >= MOST_KNOWN) this.#kept.clear();
    if (sent === stored) this.#kept.set(kind, (this.#kept.get(kind) ?? 0) + 1);
    else this.#rewritten.set(stored, sent);
    return isFirst || this.of(message) !== before;
  }

  get #mayRewrite(): boolean {
    return this.#kept.size + this.#rewritten.size > 0;
  }

  of(message: Message): string {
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

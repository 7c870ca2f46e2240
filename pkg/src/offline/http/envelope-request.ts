// One request of the envelope protocol: what fits into it, and what its answer means.
import type { Envelope } from "../../broker/index.js";
import type { AttemptContext, AttemptResult, Past } from "../../broker/add-on.js";
import { safely } from "../../shared/errors.js";
import { aged } from "../../shared/lifetime.js";
import { parseEnvelopes } from "../../shared/parse-json.js";
import { isOffline } from "../../shared/retry-later.js";
import { type Arrived, drain, isForbidden, named, pauseOf, readUpTo, retryAfter, text } from "./answer.js";
import { askedIn, deferral } from "./attempt.js";
import { fetchWithin, limited, textOf, tookLonger, uploadOf } from "./call.js";
import { conclude } from "./conclusion.js";
import type { TransportSettings } from "./options.js";
import { RequestSize } from "./request-size.js";
import { neverLeft } from "./send.js";
import { timeLimit } from "./settings.js";
import type { Call } from "./target.js";
import { inTurn, type Upload } from "./uploads.js";
import { type Decision, decide } from "./verdict.js";

/** A server with more to say says it in parts: what is longer is not read. */
const LONGEST_ANSWER = 16 * 1024 * 1024;
/** A request that can be split gets time for at most so many bytes, so that a dead connection is noticed within a minute. */
const LONGEST_WAITED_FOR = 200_000;

export interface Answer {
  readonly envelopes: unknown[];
  /** Its `Retry-After`. */
  readonly after: number | undefined;
  /** When it began to arrive, by `performance.now()`. */
  readonly since: number;
}

export interface Post {
  readonly envelopes: readonly Envelope[];
  /** The message under which the context records the result. */
  readonly messageId: string;
  /** When the envelopes' `lifetime` was right, by the context's clock. */
  readonly since: number;
  readonly context: Pick<AttemptContext, "now" | "run" | "pause">;
  readonly signal: AbortSignal;
}

/** A request whose turn has come. */
interface Turn extends Post {
  readonly call: Call;
  readonly upload: Upload;
  readonly past: Past;
}

/** Sends the requests of one transport, and learns how large they may be. */
export class EnvelopeRequests {
  readonly #settings: TransportSettings;
  readonly #size: RequestSize;
  readonly #measured = new WeakMap<Envelope, number>();

  constructor(settings: TransportSettings) {
    this.#settings = settings;
    this.#size = new RequestSize(settings.timeout);
  }

  /** How many of these, from the first, fit into a request. The first always does: only the server may refuse it for good. */
  fitting(envelopes: readonly Envelope[]): number {
    let bytes = 0;
    for (const [index, envelope] of envelopes.entries()) {
      bytes += this.#bytesOf(envelope);
      if (index > 0 && bytes > this.#size.bytes) return index;
    }
    return envelopes.length;
  }

  /** Never rejects. */
  async post(post: Post): Promise<AttemptResult<Answer>> {
    const { envelopes, messageId, context, signal } = post;
    const settings = this.#settings;
    const { url, timeout } = settings;
    const size = envelopes.reduce((sum, envelope) => sum + this.#bytesOf(envelope), 0);
    const whole = await uploadOf({ input: url, init: {}, size }, settings);
    const upload =
      envelopes.length > 1 ? { ...whole, limit: timeLimit(settings, Math.min(size, LONGEST_WAITED_FOR)) } : whole;
    let headers: Headers;
    try {
      headers = await limited(timeout, signal, tookLonger("Asking for the headers", timeout), () =>
        settings.headers(url, { method: "POST" }),
      );
    } catch (error) {
      return context.run<Answer>(messageId, upload.origin, () => deferral(error, context));
    }
    headers.set("content-type", "application/json");
    const send = (past: Past): Promise<AttemptResult<Answer>> => {
      const waited = context.now() - post.since;
      const body = JSON.stringify(envelopes.map((envelope) => aged(envelope, waited)));
      const call: Call = { input: url, init: { method: "POST", redirect: "manual", headers, body } };
      return this.#send({ ...post, call, upload, past });
    };
    return inTurn(upload, signal, () => context.run(messageId, upload.origin, send)).catch((error: unknown) =>
      deferral(error, context),
    );
  }

  async #send(turn: Turn): Promise<AttemptResult<Answer>> {
    const { call, upload, signal, envelopes, past } = turn;
    const began = performance.now();
    const wasOffline = isOffline();
    const shrink = (): void => {
      if (envelopes.length > 1) this.#size.failed(upload.size);
    };
    try {
      return await fetchWithin(call, this.#settings, upload, signal, async (arrived) => {
        const { ok, status } = arrived.response;
        if (ok) this.#size.answered(upload.size, performance.now() - began);
        if (status === 413) this.#size.refused(upload.size);
        if (mayBeTooLarge(status)) shrink();
        return ok ? readAnswer(arrived) : concludeFailure(turn, arrived, this.#settings, wasOffline);
      });
    } catch (cause) {
      signal.throwIfAborted();
      const effect = neverLeft(cause, wasOffline) ? "unsent" : "possible";
      // A 413 without CORS headers, a reset connection and a slow link all look like an outage.
      if (effect === "possible") shrink();
      return { kind: "retry", reason: textOf(cause), refusedSince: past.refusedSince, effect, health: "down" };
    }
  }

  /** With its share of the array's commas and brackets. */
  #bytesOf(envelope: Envelope): number {
    const bytes = this.#measured.get(envelope) ?? new TextEncoder().encode(JSON.stringify(envelope)).length + 2;
    this.#measured.set(envelope, bytes);
    return bytes;
  }
}

/** Proxies answer 408 or 5xx when an upload, or the server's work on it, takes too long. */
const mayBeTooLarge = (status: number): boolean =>
  status === 408 || status === 413 || (status >= 500 && status !== 503);

async function readAnswer(arrived: Arrived): Promise<AttemptResult<Answer>> {
  const since = performance.now();
  const { status, headers } = arrived.response;
  const retry = (reason: string): AttemptResult<Answer> => ({
    kind: "retry",
    reason,
    effect: "possible",
    health: "down",
  });
  const content = await readUpTo(arrived, LONGEST_ANSWER, false, arrived.restart);
  if (!content.isWhole)
    return retry(`The answer has more than ${LONGEST_ANSWER} bytes: let the server say it in parts.`);
  const envelopes = safely(() => parseEnvelopes(text(content)));
  if (!Array.isArray(envelopes))
    return retry(
      `The server answered ${status}, but with no JSON array of envelopes: does it speak the wire protocol?`,
    );
  return { kind: "done", value: { envelopes, after: retryAfter(headers), since }, effect: "possible", health: "up" };
}

/** An answer other than 2xx. The table of the plain protocol decides, except where `alwaysRetried` does. */
async function concludeFailure(
  turn: Turn,
  arrived: Arrived,
  settings: TransportSettings,
  wasOffline: boolean,
): Promise<AttemptResult<Answer>> {
  const { upload, context, past } = turn;
  const pause = pauseOf(arrived);
  if (pause !== undefined) context.pause?.(upload.origin, pause);
  const asked = await askedIn(turn, arrived, settings);
  const decision = alwaysRetried(arrived.response) ?? (await decide(arrived, asked));
  // The table has no other success for a POST than 2xx.
  const failure = decision as Exclude<Decision, { verdict: "done" }>;
  const result = await conclude({ past, context, keyHeaders: () => ({}) }, arrived, asked, failure, wasOffline);
  if (result.kind === "retry") drain(arrived);
  return result;
}

/** A repeated envelope does no harm, and a failure ends its conversation. So these are retried without a limit. */
function alwaysRetried(response: Response): Decision | undefined {
  const { status, type } = response;
  const retry = (reason: string): Decision => ({ verdict: "retry", reason });
  if (type === "opaque")
    return retry(
      'The answer can\'t be read, since the request has the mode "no-cors". Let the server allow this page (CORS).',
    );
  if (status < 400)
    return retry(
      "The server redirected the request, and redirects are not followed. Give the address that it leads to.",
    );
  if (status === 401 || isForbidden(status))
    return retry(`The server answered ${named(response)}: it is sent again, with the headers that are given then.`);
  return undefined;
}

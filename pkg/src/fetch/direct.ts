// The direct attempt: the one request that the calling tab sends without the engine. `http/` builds it and judges its answer.
import { forBridge, goesNative } from "../http/capacitor.js";
import { announced, fetchAsOwn } from "../http/own-attempts.js";
import { addHeaders, type Init, initOf, mayForbidKey, neverLeft, send, Unanswered } from "../http/send.js";
import { timeLimit } from "../http/settings.js";
import type { Call } from "../http/target.js";
import { judgeDirect } from "../http/verdict.js";
import type { StoredRequest } from "../types/http.js";
import { unlessAborted } from "../util/abort.js";
import { shown } from "../util/errors.js";
import { isOffline } from "../util/retry-later.js";
import { report } from "../util/unheard.js";
import { within } from "../util/waiting.js";
import type { Answer } from "./host.js";
import { type RequestRecord, sizeOf } from "./record.js";
import { failureText, type Settings } from "./settings.js";

/** One call of `fetch` that matches. */
export interface Write {
  readonly id: string;
  readonly key: string | null;
  readonly request: Request;
  /** A copy of the caller's. A replacement for `fetch` may have fields of its own. */
  readonly init: RequestInit;
  readonly settings: Settings;
  /** Aborts when the page is left. */
  readonly left: AbortSignal;
  /** Ends the direct attempt. */
  readonly abort: AbortController;
  storedIn?: "database" | "journal";
  /** The direct attempt, once it has begun. */
  running?: Promise<Attempted>;
}

export interface Attempted {
  answer?: Answer;
  /** The answer is for the caller. */
  isFinal?: boolean;
  /** What plain `fetch` would have rejected with. */
  error?: unknown;
  /** What to store if the request is queued. */
  changes: Partial<RequestRecord>;
}

export const UNSENT: Attempted = { changes: { mayBeApplied: false } };

/** The result of plain `fetch`. */
export function responseOf({ answer, error }: Attempted): Response {
  if (error !== undefined || answer === undefined) throw error;
  return answer.response;
}

/**
 * Builds the call as `replay` would, and passes it to `work`. It awaits only what it must, because the page may be closing.
 * The stored body lets a server which compares the attempts of a key find the same bytes. Without one, the Request itself goes.
 */
async function withCall<T>(
  write: Write,
  stored: StoredRequest | undefined,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const { id, request, settings } = write;
  const { url, keepalive, referrer, referrerPolicy, mode } = request;
  const init: Init = {
    ...(stored ? { ...write.init, body: null, ...initOf(stored) } : { referrer, referrerPolicy }),
    // The browser follows the redirects of a navigation itself, and refuses a response that has followed one.
    ...(mode === "navigate" && { redirect: "manual" }),
    keepalive,
    headers: new Headers(request.headers),
  };
  const given = settings.fixedHeaders ? new Headers([...settings.fixedHeaders]) : await settings.headers(url, request);
  if (init.headers.has("authorization")) {
    if (!given.has("authorization"))
      report("`headers` has no Authorization header", url, "If this request is queued, it is sent without one.");
    given.delete("authorization");
  }
  addHeaders(init, given, settings, id);
  let call: Call = { input: stored ? url : request, init };
  if (stored?.body && goesNative(call, settings)) call = await forBridge(call, new Blob([stored.body]), init.headers);
  return write.left.aborted ? work(call) : announced(call, () => work(call));
}

/** For a request that could not be stored: it has no time limit, and the caller gets whatever `fetch` gives. */
export function sendOnce(write: Write, stored: StoredRequest | undefined, closed: AbortSignal): Promise<Response> {
  const { signal } = write.request;
  const sending = withCall(write, stored, ({ input, init }) => {
    closed.throwIfAborted();
    signal.throwIfAborted();
    return fetchAsOwn({ input, init: { ...init, signal } }, write.settings);
  });
  return unlessAborted(sending, signal);
}

/** Never rejects. `maySend` is asked at the last moment, because the page may have been frozen since the request was stored. */
export async function attempt(
  write: Write,
  stored: StoredRequest | undefined,
  maySend: () => boolean,
): Promise<Attempted> {
  const { settings, abort } = write;
  const limit = timeLimit(settings, stored ? sizeOf(stored) : 0);
  let isSent = false;
  const exchange = async (call: Call): Promise<Attempted> => {
    if (abort.signal.aborted || !maySend()) return UNSENT;
    isSent = true;
    const wasOffline = isOffline();
    try {
      return await answered(await send(call, settings, abort.signal), call);
    } catch (error) {
      abort.signal.throwIfAborted();
      const [lastError, cause] = [shown(error).message, error instanceof Unanswered ? error.cause : error];
      if (mayForbidKey(call)) report("A request to another origin was queued", cause, lastError);
      return { error: cause, changes: { mayBeApplied: !neverLeft(error, wasOffline), lastError } };
    }
  };
  try {
    return await within(limit, unlessAborted(withCall(write, stored, exchange), abort.signal));
  } catch (error) {
    abort.abort(error);
    const lastError = isSent
      ? `The answer took longer than \`timeout\`, ${limit} ms.`
      : `Its headers could not be made (${failureText(error)}).`;
    return { error, changes: { mayBeApplied: isSent, lastError } };
  }
}

async function answered(response: Response, call: Call): Promise<Attempted> {
  const { status, headers } = response;
  const { isFinal, effect, rejection } = await judgeDirect(response, call);
  const value = headers.get("retry-after");
  // Any refusal may ask for a pause, because the request is queued if the answer is late. Another tab may then send it.
  const retryAfter =
    value === null || status < 400 ? undefined : { value, date: headers.get("date") ?? "", at: Date.now() };
  const lastError = isFinal && !retryAfter ? null : `The server answered ${status}.`;
  return {
    answer: { response, sent: new Headers(call.init.headers) },
    isFinal,
    error: rejection && new TypeError(rejection),
    changes: { mayBeApplied: effect === "possible", lastError, retryAfter },
  };
}

// One attempt without the engine, direct or early. `http/` builds it and judges its answer.
import { authorize, checkPresumed } from "../http/authorize.js";
import { type Exchange, mayBeBlocked, unlessBlocked } from "../http/blocked.js";
import { forBridge, goesNative } from "../http/capacitor.js";
import { credentialsIn } from "../../shared/request/credentials.js";
import { announced, fetchAsOwn } from "../http/own-attempts.js";
import { addHeaders, type Init, initOf, mayForbidKey, neverLeft, send, Unanswered } from "../http/send.js";
import { headersToSend, timeLimit } from "../http/settings.js";
import { type Call, targetOf } from "../http/target.js";
import { withoutBody } from "../../shared/request/to-stored-request.js";
import { judgeDirect } from "../http/verdict.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { unlessAborted } from "../../shared/abort.js";
import { shown } from "../../shared/errors.js";
import type { FormCall } from "../util/forms-hook.js";
import { isUnsure, thrownReason } from "../util/failures.js";
import { errorKind, isOffline } from "../../shared/retry-later.js";
import { report } from "../../shared/unheard.js";
import { within } from "../../shared/waiting.js";
import { type RequestRecord, sizeOf } from "./record.js";
import { failureText, type Settings } from "./settings.js";

/** A request that this page sends. */
export interface Outgoing {
  readonly id: string;
  readonly request: Request;
  /** A copy of the caller's. A replacement for `fetch` may have fields of its own. */
  readonly init: RequestInit;
  readonly settings: Settings;
  /** Aborts when the page is left. */
  readonly left: AbortSignal;
  /** The idempotency key after a refusal. */
  readonly retryKey?: string | undefined;
  /** What is known of its user beyond the request itself. */
  readonly owner?: Pick<StoredRequest, "subject" | "user">;
  /** Ends the attempt. */
  readonly abort: AbortController;
  form?: FormCall | undefined;
  /** What the option `headers` gives at the call, while an attempt may use that. */
  asked?: Promise<Headers> | undefined;
}

export interface Attempted {
  /** `hint`: what to say if the server asks for a credential. */
  answer?: { response: Response; call: Call; hint?: string | undefined };
  /** The answer is one that a waiting caller gets. */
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
  write: Outgoing,
  stored: StoredRequest | undefined,
  work: (call: Call, hint?: string) => Promise<T>,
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
  const fixed = !settings.checkUser && settings.fixedHeaders;
  const given = fixed ? new Headers([...fixed]) : await (write.asked ?? headersToSend(settings, url, request));
  const own = credentialsIn(init.headers).filter((name) => !stored?.headers[name]);
  const known = { ...(stored ?? withoutBody(request)), ...write.owner };
  // A token from the moment of the call is the caller's own.
  if (!fixed && !write.asked && own.length === 0) await checkPresumed(given, known, id, settings.presume);
  const hint = authorize(given, known, settings, own);
  addHeaders(init, given, settings, id, write.retryKey);
  let call: Call = { input: stored ? url : request, init };
  if (stored && write.form?.renew) call = await write.form.renew(stored, init);
  if (stored?.body && goesNative(call, settings)) call = await forBridge(call, new Blob([stored.body]), init.headers);
  return write.left.aborted ? work(call, hint) : announced(call, () => work(call, hint));
}

/** For a request that could not be stored: it has no time limit, and the caller gets whatever `fetch` gives. */
export function sendOnce(write: Outgoing, stored: StoredRequest | undefined, closed: AbortSignal): Promise<Response> {
  const { signal } = write.request;
  const sending = withCall(write, stored, ({ input, init }) => {
    closed.throwIfAborted();
    signal.throwIfAborted();
    return fetchAsOwn({ input, init: { ...init, signal } }, write.settings);
  });
  return unlessAborted(sending, signal);
}

/**
 * Never rejects. `maySend` is asked at the last moment, because the page may have been frozen since the lease began.
 * `past` is the record from before an early attempt.
 */
export async function attempt(
  write: Outgoing,
  stored: StoredRequest | undefined,
  maySend: () => boolean,
  past?: RequestRecord,
): Promise<Attempted> {
  const { settings, abort } = write;
  const limit = timeLimit(settings, stored ? sizeOf(stored) : 0);
  let isSent = false;
  let hint: string | undefined;
  const exchange: Exchange<Attempted> = async (call, check) => {
    if (abort.signal.aborted || !maySend()) return UNSENT;
    isSent = true;
    const response = await send(call, settings, abort.signal);
    check?.(response);
    return answered(response, call, hint);
  };
  const run = async (call: Call, ofCall?: string): Promise<Attempted> => {
    hint = ofCall;
    const wasOffline = isOffline();
    try {
      // The `lastError` of an older record has no reason, and may be of an answer.
      const isSuspect = past && (past.reason || !past.lastError) && mayBeBlocked(past.mayBeApplied, past.reason);
      return await (isSuspect ? unlessBlocked(call, settings, exchange) : exchange(call));
    } catch (error) {
      abort.signal.throwIfAborted();
      const lastError = shown(error).message;
      const cause = error instanceof Unanswered ? error.cause : error;
      if (isUnsure(error))
        return {
          changes: {
            mayBeApplied: true,
            lastError,
            answer: { error: lastError, isBlocked: true },
          },
        };
      if (mayForbidKey(call)) report("A request to another origin was queued", cause, lastError);
      return {
        error: cause,
        changes: { mayBeApplied: !neverLeft(error, wasOffline), lastError, reason: { kind: "unanswered" } },
      };
    }
  };
  try {
    return await within(limit, unlessAborted(withCall(write, stored, run), abort.signal));
  } catch (error) {
    if (abort.signal.aborted) return { error, changes: { mayBeApplied: isSent } };
    abort.abort(error);
    const lastError = isSent ? `The answer took longer than \`timeout\`, ${limit} ms.` : whyUnsent(error);
    return {
      error,
      changes: { mayBeApplied: isSent, lastError, reason: isSent ? { kind: "unanswered" } : thrownReason(error) },
    };
  }
}

/** The package's own reasons are whole sentences. */
const whyUnsent = (error: unknown): string =>
  errorKind(error) === "later"
    ? shown(error).message
    : `Not sent yet, because its headers could not be made. ${failureText(error)}`;

async function answered(response: Response, call: Call, hint: string | undefined): Promise<Attempted> {
  const { status, headers } = response;
  const lacksToken = status === 401 && hint;
  if (hint && (lacksToken || status === 403)) report("A request lacks a credential", targetOf(call).url, hint);
  const { isFinal, mayBeApplied, rejection } = await judgeDirect(response, call);
  const value = headers.get("retry-after");
  // Any refusal may ask for a pause, because the request is queued if the answer is late. Another tab may then send it.
  const retryAfter =
    value === null || status < 400 ? undefined : { value, date: headers.get("date") ?? "", at: Date.now() };
  const lastError = `The server answered ${status}.${retryAfter ? " It has asked for a pause." : ""}${lacksToken ? ` ${hint}` : ""}`;
  return {
    answer: { response, call, hint },
    isFinal: isFinal && !lacksToken,
    error: rejection && new TypeError(rejection),
    changes: { mayBeApplied, lastError, reason: { kind: "answered", status }, retryAfter },
  };
}

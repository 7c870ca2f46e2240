// An outbox without services: the handler that sends stored requests.
import { AUTOMATIC_END } from "../util/automatic-end.js";
import { contextOf, destinationOf, SENDER, wasAttempted, type AttemptContext, type AttemptResult, type HandlerResult, type Sender } from "../util/attempts.js";
import { describe } from "../util/check.js";
import { isUnsure, thrownReason } from "../util/reasons.js";
import { errorKind, isOffline } from "../util/retry-later.js";
import { report } from "../util/unheard.js";
import { copyOf } from "./answer.js";
import { attempt, deferral, standaloneContext, type Job } from "./attempt.js";
import { limited, textOf, TimedOut, tookLonger } from "./call.js";
import { blocked } from "./conclusion.js";
import { addHeaders, initOf } from "./send.js";
import { forCapacitor } from "./capacitor-limits.js";
import { hintAtForms } from "./form-hint.js";
import { keyForRetry } from "./key.js";
import { replayOptions } from "./options.js";
import { headersToSend, type ReplaySettings } from "./settings.js";
import { requestFor } from "./request-for.js";
import { trackHeaders } from "./request-headers.js";
import { callInstead } from "./request-option.js";
import { readResult, withoutBody } from "./result.js";
import { fromStoredRequest, sendable } from "./stored-request.js";
import type { Call } from "./target.js";
import { fitsXhr } from "./xhr.js";
import { RetryLater, SystemMessage, UnrecoverableError } from "../index.js";
import type { Handler } from "../types/activation.js";
import type { Transaction } from "../types/broker.js";
import type { ReplayOptions, ReplayResult, StoredRequest } from "../types/http.js";
import type { Message } from "../types/messages.js";

/** For the body of a Request from `request`, in milliseconds. Firefox copies it to a temporary file, which can take longer than `timeout`. */
const TIME_TO_READ = 600_000;

/** What is kept of the response to a request that is done: a copy for `onResponse`, and the result for its outcome. @internal */
export interface Kept { readonly copy: Response | undefined; readonly result?: ReplayResult }

/**
 * A handler for `activate` and `drain` that sends stored requests. Each gets the message's id as `Idempotency-Key`, the same at each attempt, unless it has one.
 * A request is removed when the answer shows that the server applied it, retried while that can help, and otherwise moved to the error queue; docs/responses.md has the table.
 * Each request commits by itself, whatever `top` is. A conversation that the far side has ended is ended here, too.
 * With `keepOutcomes`, the result of each request is a {@link ReplayResult}. A handler that wraps this one must return what it resolves with.
 *
 * Errors: InvalidArgument.
 */
export function replay(options?: ReplayOptions): Handler<StoredRequest> {
  const settings = replayOptions(options);
  return replayWith(() => settings);
}

/** What attempts without the engine have left. @internal */
type Early = Pick<Job<Kept>, "earlier" | "earlierFailures">;

/** Runs before each attempt. If it rejects, the message waits. If it gives an answer, that is judged and nothing is sent. @internal */
export type BeforeAttempt = (message: Message<StoredRequest>) => Promise<Early>;

/** `replay`, with settings that may change. @internal */
export function replayWith(settingsNow: () => ReplaySettings, before?: BeforeAttempt): Handler<StoredRequest> {
  const standalone = standaloneContext();
  const sender: Sender = async (message, tx, context) => {
    const { messageTypeName: type, messageId } = message;
    if (type === SystemMessage.EndDialog || type === SystemMessage.Error) {
      await tx.endConversation(message, AUTOMATIC_END);
      return { kind: "done" };
    }
    const sent = await send(settingsNow(), message, tx, context, before);
    if (sent.kind === "done") context.replayed?.set(messageId, sent.value?.result);
    return resultOf(sent);
  };
  // An activation calls the sender. This is for an application's handler that wraps it, which expects an exception.
  const handler = async (messages: Message<StoredRequest>[], tx: Transaction): Promise<unknown> => {
    if (typeof tx !== "object" || tx === null) throw new TypeError("The handler from `replay` needs the transaction as its second argument: call it with `(messages, tx)`.");
    const context = contextOf(tx) ?? standalone;
    let last: unknown;
    for (const message of messages) {
      const result = await sender(message, tx, context);
      if (result.kind !== "done") throw result.error;
      last = context.replayed?.get(message.messageId) ?? last;
    }
    return last;
  };
  return Object.defineProperty(handler, SENDER, { value: sender });
}

function resultOf(result: AttemptResult): HandlerResult {
  if (result.kind === "done") return result;
  const { reason, cause } = result;
  if (result.kind === "fail") return { kind: "unrecoverable", error: cause ?? new UnrecoverableError(reason) };
  // A postponed message is not logged, so a mistake in a callback would be retried in silence. Offline, callbacks are expected to fail.
  const isMistake = result.isThrown && errorKind(cause) !== "later" && result.why?.kind !== "signIn" && !(result.effect === "unsent" && isOffline());
  if (isMistake && cause instanceof TimedOut) report("A callback of replay has not ended, and the request will be retried", new Error(reason), "Check what `headers` and `request` await.");
  else if (isMistake) report("A callback of replay threw, and the request will be retried", cause, "If that is intended, throw RetryLater.");
  return { kind: "later", after: result.after, error: new RetryLater(result.after, reason, cause === undefined ? undefined : { cause }) };
}

async function send(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, context: AttemptContext, before: BeforeAttempt | undefined): Promise<AttemptResult<Kept>> {
  const { messageId } = message;
  const { onResponse, maxServerFailures } = settings;
  const destination = destinationOf(message);
  const unsent = { effect: "unsent", health: "unknown" } as const;
  let call: Call | "done";
  let early: Early | undefined;
  let isInRequest = false;
  const request: typeof settings.request = settings.request && ((...given) => {
    isInRequest = true;
    return settings.request?.(...given);
  });
  context.mayRewrite = request !== undefined;
  try {
    const earlier = context.recall?.(messageId) as AttemptResult<Kept> | undefined;
    // What `onResponse` did on the earlier transaction was rolled back.
    if (earlier?.kind === "done" && earlier.value?.copy !== undefined) await onResponse?.(earlier.value.copy.clone(), message, tx);
    if (earlier !== undefined) return earlier;
    early = before && await before(message);
    call = early?.earlier ? { input: message.body.url, init: { ...initOf(message.body), body: null } } : await callFor({ ...settings, request }, message, tx);
    if (call !== "done") call = await forCapacitor(call, settings);
  } catch (cause) {
    tx.signal.throwIfAborted();
    if (isUnsure(cause)) return context.run(messageId, destination, () => unsureOf(cause as Error, message));
    const isFinal = errorKind(cause) === "unrecoverable";
    // `request` decides for one message, while `headers` usually lacks a token for all.
    const isOwn = isInRequest && errorKind(cause) === "later" && !isOffline();
    return context.run(messageId, destination, () => (isFinal ? { kind: "fail", reason: textOf(cause), why: { kind: thrownReason(cause).kind === "refused" ? "refused" : "thrown" }, cause, headers: {}, ...unsent } : { ...deferral(cause), isOwn }));
  }
  if (call === "done") return context.run(messageId, destination, () => ({ kind: "done", ...unsent }));
  if (settings.progress && !settings.isFetchGiven && fitsXhr(call.init)) call = { ...call, onProgress: (progress) => tx.progress(progress) };
  return await attempt<Kept>({
    messageId, call, maxServerFailures,
    ...early,
    wasAttempted: wasAttempted(message.headers),
    lastReason: message.reason,
    wantsNoAnswer: message.body.mode === "no-cors",
    onResponse: onResponse && ((response) => onResponse(response, message, tx)),
    async read(arrived, orElse, { hasKey }, isPrivate) {
      const { response } = arrived;
      const copy = onResponse && copyOf(response);
      if (context.replayed === undefined) return { copy };
      if (isPrivate) return { copy, result: withoutBody(response) };
      // Without a key, asking again for the body would apply the request twice.
      if (!response.ok || !hasKey) orElse({ copy, result: withoutBody(response) });
      const result = await readResult(arrived);
      if (!onResponse && typeof result.body === "string") void hintAtForms(message.body, result.body);
      return { copy, result };
    },
    keyHeaders: (keepsKey) => keyForRetry(keepsKey, message.headers),
  }, settings, context, tx.signal) as AttemptResult<Kept>;
}

/** `forms` has learnt that an earlier attempt was answered, and what the server `said`. */
function unsureOf({ message, said = "" }: Error & { said?: string }, { headers }: Message): AttemptResult<Kept> {
  return blocked({ keyHeaders: () => ({ ...keyForRetry(true, headers), HttpBody: said }) }, message);
}

/** Reads the Request that the option `request` has returned. */
type Unread = (signal: AbortSignal) => Promise<Call>;

async function callFor(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction): Promise<Call | "done"> {
  const { timeout } = settings;
  const made = await limited(timeout, tx.signal, tookLonger("Making the request", timeout), ({ signal }) => make(settings, message, tx, signal));
  if (typeof made !== "function") return made;
  const limit = Math.max(timeout, TIME_TO_READ);
  return limited(limit, tx.signal, `Reading the body of the Request from \`request\` took longer than ${limit} ms.`, ({ signal }) => made(signal));
}

async function make(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, signal: AbortSignal): Promise<Call | Unread | "done"> {
  const { url, init } = fromStoredRequest(message.body);
  if (init.body) init.body = await sendable(init.body);
  const given = await headersToSend(settings, url, init);
  addHeaders(init, given, settings, message.messageId, message.headers["HttpRetryKey"]);
  if (settings.request === undefined) return { input: url, init };

  const request = requestFor(url, { ...init, signal });
  const headersOf = trackHeaders(request, given, settings);
  const other: unknown = await settings.request(request, message, tx) ?? request;
  if (other === "done") return other;
  if (other === request) return { input: url, init: { ...init, headers: new Headers(request.headers) } };
  if (Object.prototype.toString.call(other) !== "[object Request]") throw new TypeError(`\`request\` must return a Request or nothing, not ${typeof other === "string" ? JSON.stringify(other) : describe(other)}. To remove the message unsent, return "done"; to fail it, throw UnrecoverableError.`);
  const sent = await headersOf(other as Request);
  return (reading) => callInstead(other as Request, init, sent, message.messageId, reading);
}

// An outbox without services: the handler that sends stored requests.
import { type AskUser, type AttemptContext, type AttemptResult, AUTOMATIC_END, destinationOf, type HandlerResult, hooksOf, NOWHERE, type Sender, wasAttempted, withPrivateHooks } from "../../broker/add-on.js";
import { describe } from "../../shared/check.js";
import { isUnsure, thrownReason } from "../util/failures.js";
import { errorKind, isOffline } from "../../shared/retry-later.js";
import { report } from "../../shared/unheard.js";
import { copyOf } from "./answer.js";
import { authorize, checkPresumed } from "./authorize.js";
import { attempt, deferral, standaloneContext, type Job } from "./attempt.js";
import { limited, textOf, TimedOut, tookLonger } from "./call.js";
import { blocked } from "./conclusion.js";
import { subjectOf } from "../../shared/request/credentials.js";
import { addHeaders, initOf } from "./send.js";
import { forCapacitor } from "./capacitor-limits.js";
import { keyForRetry } from "./key.js";
import { replayOptions } from "./options.js";
import { headersToSend, type ReplaySettings } from "./settings.js";
import { requestFor } from "./request-for.js";
import { trackHeaders } from "./request-headers.js";
import { callInstead } from "./request-option.js";
import { readResult, withoutBody } from "./result.js";
import { fromStoredRequest, sendable } from "./stored-request.js";
import { supersedingInQueue, type Superseding } from "./supersede-failed.js";
import { isWrite, SUPERSEDED } from "./superseded.js";
import type { Call } from "./target.js";
import { fitsXhr } from "./xhr.js";
import { type Handler, type Message, RetryLater, SystemMessage, type Transaction, UnrecoverableError } from "../../broker/index.js";
import type { ReplayOptions, ReplayResult } from "../types/http.js";
import type { StoredRequest } from "../../shared/types/request.js";

/** For the body of a Request from `request`, in milliseconds. Firefox copies it to a temporary file, which can take longer than `timeout`. */
const TIME_TO_READ = 600_000;

/** What is kept of the response to a request that is done: a copy for `onResponse`, and the result for its outcome. @internal */
export interface Kept { readonly copy: Response | undefined; readonly result?: ReplayResult }

/**
 * A handler for `activate` and `drain` that sends stored requests. Each gets the message's id as `Idempotency-Key`, the same at each attempt, unless it has one.
 * A request is removed when the answer shows that the server applied it, retried while that can help, and otherwise fails; docs/responses.md has the table.
 * By default, a failed request with a `key` goes on hold, and one without moves to the error queue.
 * Its headers `HttpStatus` and `HttpBody` have the status and the first 4 KiB of the answer.
 * If your own code has already tried a request, enqueue it with `{ headers: { HttpAttempted: "true" } }`, so that it counts as possibly applied.
 * A page sends at most four requests at a time to one origin, or four uploads and a small request. After an upload of 10 kB or more has timed out, uploads go one at a time.
 * Each request commits by itself, whatever `top` is. A conversation that the far side has ended is ended here, too.
 * With `keepOutcomes`, the result of each request is a {@link ReplayResult}. A handler that wraps this one must return what it resolves with.
 *
 * Errors: InvalidArgument.
 */
export function replay(options?: ReplayOptions): Handler<StoredRequest> {
  const settings = replayOptions(options);
  const { isSuperseded, onReplace } = supersedingInQueue(settings.request !== undefined);
  const askUser: AskUser = async ({ url, method, headers }) => settings.hasHeaders ? subjectOf(await settings.headers(url, { method, headers })) : undefined;
  return replayWith(() => settings, async (message) => isSuperseded(message) ? { known: { superseded: true } } : {}, onReplace, askUser);
}

/** What attempts without the engine have left. @internal */
interface Early extends Pick<Job<Kept>, "earlier" | "earlierFailures"> {
  /** What has become known about the request since its message was stored. */
  readonly known?: Partial<StoredRequest> | undefined;
}

/** Runs before each attempt. If it rejects, the message waits. If it gives an answer, that is judged and nothing is sent. @internal */
export type BeforeAttempt = (message: Message<StoredRequest>) => Promise<Early>;

/** `replay`, with settings that may change. @internal */
export function replayWith(settingsNow: () => ReplaySettings, before: BeforeAttempt, onReplace?: Superseding["onReplace"], askUser?: AskUser): Handler<StoredRequest> {
  const standalone = standaloneContext();
  const sender: Sender = async (message, tx, context) => {
    const { messageTypeName: type, messageId } = message;
    if (type === SystemMessage.EndDialog || type === SystemMessage.Error) {
      await tx.endConversation(message, AUTOMATIC_END);
      return { kind: "done" };
    }
    const sent = await send(settingsNow(), message, tx, context, before);
    if (sent.kind === "done") context.replayed?.set(messageId, sent.value?.result);
    // This comes before the commit, so that a tab which dies in between repeats both.
    if (sent.kind === "done" && sent.effect !== "unsent" && isWrite(message.body)) {
      await onReplace?.(message, context).catch((error: unknown) => report("An older request could not be marked as superseded", error, "Discard it, because a retry would undo a newer write."));
    }
    return resultOf(sent);
  };
  // An activation calls the sender. This is for an application's handler that wraps it, which expects an exception.
  const handler = async (messages: Message<StoredRequest>[], tx: Transaction): Promise<unknown> => {
    if (typeof tx !== "object" || tx === null) throw new TypeError("The handler from `replay` needs the transaction as its second argument: call it with `(messages, tx)`.");
    const context = hooksOf(tx).attempt ?? standalone;
    let last: unknown;
    for (const message of messages) {
      const result = await sender(message, tx, context);
      if (result.kind !== "done") throw result.error;
      last = context.replayed?.get(message.messageId) ?? last;
    }
    return last;
  };
  return withPrivateHooks(handler, { replay: { send: sender, askUser } });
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

async function send(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, context: AttemptContext, before: BeforeAttempt): Promise<AttemptResult<Kept>> {
  const { messageId } = message;
  const { onResponse, maxServerFailures } = settings;
  const destination = destinationOf(message);
  const unsent = { effect: "unsent", health: "unknown" } as const;
  let call: Call | "done";
  let early: Early | undefined;
  let isInRequest = false;
  const noted: Noted = {};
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
    early = await before(message);
    if (message.body?.superseded ?? early.known?.superseded) return await context.run(messageId, NOWHERE, () => ({ kind: "fail", reason: SUPERSEDED, why: { kind: "superseded" }, headers: {}, ...unsent }));
    noted.known = early.known;
    call = early.earlier ? { input: message.body.url, init: { ...initOf(message.body), body: null } } : await callFor({ ...settings, request }, message, tx, noted);
    if (call !== "done") call = await forCapacitor(call, settings);
  } catch (cause) {
    tx.signal.throwIfAborted();
    if (isUnsure(cause)) return context.run(messageId, destination, () => unsureOf(cause as Error, message));
    const isFinal = errorKind(cause) === "unrecoverable";
    // `request` decides for one message, while `headers` usually lacks a token for all.
    const isOwn = isInRequest && errorKind(cause) === "later" && !isOffline();
    return context.run(messageId, destination, () => (isFinal ? { kind: "fail", reason: textOf(cause), why: { kind: thrownReason(cause).kind === "refused" ? "refused" : "thrown" }, cause, headers: {}, ...unsent } : { ...deferral(cause, context), isOwn }));
  }
  if (call === "done") return context.run(messageId, destination, () => ({ kind: "done", ...unsent }));
  if (settings.progress && !settings.isFetchGiven && fitsXhr(call.init)) call = { ...call, onProgress: (progress) => tx.progress(progress) };
  return await attempt<Kept>({
    messageId, call, maxServerFailures,
    ...early,
    hint: noted.hint,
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
      return { copy, result: await readResult(arrived) };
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

/** What goes into the making of a request, and comes out of it, beside the call. */
type Noted = { known?: Early["known"]; hint?: string | undefined };

async function callFor(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, noted: Noted): Promise<Call | "done"> {
  const { timeout } = settings;
  const made = await limited(timeout, tx.signal, tookLonger("Making the request", timeout), ({ signal }) => make(settings, message, tx, signal, noted));
  if (typeof made !== "function") return made;
  const limit = Math.max(timeout, TIME_TO_READ);
  return limited(limit, tx.signal, `Reading the body of the Request from \`request\` took longer than ${limit} ms.`, ({ signal }) => made(signal));
}

async function make(settings: ReplaySettings, message: Message<StoredRequest>, tx: Transaction, signal: AbortSignal, noted: Noted): Promise<Call | Unread | "done"> {
  const { url, init } = fromStoredRequest(message.body);
  if (init.body) init.body = await sendable(init.body);
  const given = await headersToSend(settings, url, init);
  const stored = { ...message.body, ...noted.known };
  await checkPresumed(given, stored, message.messageId, settings.presume ?? hooksOf(tx).attempt?.presume);
  noted.hint = authorize(given, stored, settings);
  addHeaders(init, given, settings, message.messageId, message.headers["HttpRetryKey"]);
  if (settings.request === undefined) return { input: url, init };

  const request = requestFor(url, { ...init, signal });
  const headersOf = trackHeaders(request, given, settings);
  const other: unknown = await settings.request(request, message, tx) ?? request;
  if (other === "done") return other;
  if (other === request) return { input: url, init: { ...init, headers: new Headers(request.headers) } };
  if (Object.prototype.toString.call(other) !== "[object Request]") throw new TypeError(`\`request\` must return a Request or nothing, not ${typeof other === "string" ? JSON.stringify(other) : describe(other)}. To remove the message unsent, return "done"; to fail it, throw UnrecoverableError.`);
  const [sent, hint] = await headersOf(other as Request);
  noted.hint = hint ?? noted.hint;
  return (reading) => callInstead(other as Request, init, sent, message.messageId, reading);
}

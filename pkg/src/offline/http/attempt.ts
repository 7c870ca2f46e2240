// One attempt to send one message, for `replay` and for the plain transport.
//
// A callback that throws postpones its request:
// - `headers` usually lacks a token for every request, so `RetryLater` for five different requests in a row backs off their origin.
// - `request` usually means one request, so that takes 100 different requests in a row, or five while the browser is offline.
// - After `onResponse` throws, the retry still obeys `Retry-After` and `maxServerFailures`. A status that is retried for an hour still
//   fails the request after that hour, unless the error is a `RetryLater`.
//
// An origin backs off once five different requests in a row must be retried, not counting 403, 409, 413, 419 and 423. One request at a
// time then tests it. A 429 or 503 with `Retry-After` pauses its origin in every tab, even after a reload. A `Retry-After` below 1 s is ignored.
//
// While `Retry-After` pauses one origin, requests to other origins are sent in queue order, regardless of priority. The option `request`
// may still be called during the pause, because it can change a request's origin.
import type { Reason } from "../../broker/index.js";
import type { AttemptContext, AttemptResult, Evidence, Past, Retry } from "../../broker/add-on.js";
import { describe } from "../../shared/check.js";
import { safely } from "../../shared/errors.js";
import { isUnsure, thrownReason } from "../util/failures.js";
import { copyOf, drain, named, pauseOf, retryAfter, type Arrived } from "./answer.js";
import { type Exchange, mayBeBlocked, unlessBlocked, watchLeaving } from "./blocked.js";
import { fetchWithin, limited, textOf, TimedOut, tookLonger, uploadOf } from "./call.js";
import { blocked, conclude, hasServerFailed, lastUnanswered, type Policy, type Sent, statusOf } from "./conclusion.js";
import { neverLeft } from "./send.js";
import type { RequestSettings } from "./settings.js";
import { type EarlierAnswer, restore } from "./stored-answer.js";
import { targetOf, type Call } from "./target.js";
import { inTurn, mayHaveSharedLink, uploadTimedOutBefore, type Upload } from "./uploads.js";
import { askedBy, decide, decideForeign, effectOf, headerRedirectOf, type Asked, type Ruling } from "./verdict.js";
import { errorKind, isOffline, waitOf } from "../../shared/retry-later.js";
import { offlineHooksOf } from "../hooks.js";

/** An upload that is about to get the link to itself waits so many milliseconds, however long its back-off has become. */
const RETRY_ALONE = 1_000;

/** One message, and what differs between `replay` and the transport. */
export interface Job<T> extends Policy {
  readonly messageId: string;
  readonly call: Call;
  /** A stored answer, which is judged instead of sending the request. */
  readonly earlier?: EarlierAnswer | undefined;
  readonly onResponse: ((response: Response) => unknown) | undefined;
  /** An attempt that the broker's history lacks may have taken effect. */
  readonly wasAttempted: boolean;
  /** The request was made with the mode "no-cors". */
  readonly wantsNoAnswer?: boolean;
  readonly lastReason?: Reason | undefined;
  /** What to say if the server asks for a credential. */
  readonly hint?: string | undefined;
  /** The server failures that the broker's history lacks. */
  readonly earlierFailures?: number | undefined;
  /** Reads the response to a request that is done. If that fails or times out, the request is retried, unless it has called `orElse` with a value. */
  readonly read: (arrived: Arrived, orElse: (value: T) => void, asked: Asked, isPrivate?: boolean) => Promise<T>;
  /** Asked when a connection is free: whether it is too late to begin. */
  readonly isLate?: () => boolean;
}

/** Never rejects, except with the signal's reason. Gives undefined if it was too late to begin. */
export async function attempt<T>(
  job: Job<T>,
  settings: RequestSettings,
  context: AttemptContext,
  signal: AbortSignal,
): Promise<AttemptResult<T> | undefined> {
  const hasTimedOut = context.hasTimedOut(job.messageId);
  const upload = await uploadOf(job.call, settings, hasTimedOut);
  if (hasTimedOut) uploadTimedOutBefore(upload);
  context.awaitTurn?.(job.messageId);
  // The context has the result before the connection is free, so that the next request in line sees a pause.
  return inTurn(upload, signal, async () =>
    job.isLate?.()
      ? undefined
      : context.run(job.messageId, upload.origin, async (past) => {
          const known = {
            ...past,
            mayBeApplied: past.mayBeApplied || job.wasAttempted,
            serverFailures: past.serverFailures + (job.earlierFailures ?? 0),
          };
          const result = await send({ ...job, upload, past: known, context }, settings, signal);
          if (result.kind !== "done") job.earlier?.discard();
          return result;
        }),
  );
}

/** A function of the application's has thrown. If it names a wait, it means this message alone. */
export function deferral(cause: unknown, context: Pick<AttemptContext, "now">): Retry {
  const after = requestedWait(cause, context);
  return {
    kind: "retry",
    after,
    reason: textOf(cause),
    why: cause instanceof TimedOut ? { kind: "unanswered" } : thrownReason(cause),
    cause,
    isThrown: true,
    isDeferral: true,
    effect: "unsent",
    health: after === undefined ? "down" : "unknown",
  };
}

/** A job whose turn has come. */
interface Turn<T> extends Job<T> {
  readonly upload: Upload;
  readonly past: Past;
  readonly context: AttemptContext;
}

async function send<T>(turn: Turn<T>, settings: RequestSettings, signal: AbortSignal): Promise<AttemptResult<T>> {
  const began = performance.now();
  const { refusedSince, mayBeApplied } = turn.past;
  const wasOffline = isOffline();
  let response: Response | undefined;
  let effect: Evidence["effect"] = "possible";
  let unread: AttemptResult<T> | undefined;
  // A request that the browser has ended is not the server's failure.
  const leaving = turn.maxServerFailures === undefined ? undefined : watchLeaving();
  const judge = async (arrived: Arrived, stored?: Asked): Promise<AttemptResult<T>> => {
    response = arrived.response;
    // The pause begins before `onResponse`, which may be slow, throw, or be cut off by a cancel or a reload.
    const pause = pauseOf(arrived);
    if (pause !== undefined) turn.context.pause?.(turn.upload.origin, pause);
    const asked = stored ?? (await askedIn(turn, arrived, settings));
    effect = effectOf(arrived, asked, true);
    const orElse = (partial: T): void => {
      unread = done(partial);
    };
    const conclusion = async (own: Ruling | undefined): Promise<AttemptResult<T>> => {
      const decision = own?.verdict ? own : { ...own, ...(await decide(arrived, asked)) };
      if (decision.verdict !== "done") return conclude(turn, arrived, asked, decision, wasOffline);
      const value = await turn.read(
        arrived,
        orElse,
        decision.isFinal ? { ...asked, hasKey: false } : asked,
        decision.isPrivate,
      );
      return done(value);
    };
    const result = await ask(turn, arrived, asked).then(conclusion, (error: unknown) =>
      concludeThrown(turn, arrived, asked, error, wasOffline),
    );
    if (result.kind !== "fail") drain(arrived);
    return result;
  };
  const { call, earlier, upload, lastReason } = turn;
  const exchange: Exchange<AttemptResult<T>> = (form, check) => {
    if (Number.isFinite(upload.limit)) turn.context.extend?.(upload.limit);
    return fetchWithin(form, settings, upload, signal, (arrived) => {
      check?.(arrived.response);
      return judge(arrived);
    });
  };
  try {
    if (earlier !== undefined)
      return await limited(upload.limit, signal, tookLonger("`onResponse`", upload.limit), async () =>
        judge(...(await restore(earlier.answer, call, settings))),
      );
    return await (mayBeBlocked(mayBeApplied, lastReason) ? unlessBlocked(call, settings, exchange) : exchange(call));
  } catch (cause) {
    signal.throwIfAborted();
    if (unread !== undefined) return unread;
    if (isUnsure(cause)) return blocked(turn, textOf(cause));
    const evidence = { effect: neverLeft(cause, wasOffline) ? "unsent" : effect, health: "down" } as const;
    const isServerFailure = !leaving?.signal.aborted && hasServerFailed(response, wasOffline);
    const failure = isServerFailure && lastUnanswered(turn, textOf(cause));
    if (failure) return { ...failure, ...evidence };
    const firm = response && retryAfter(response.headers);
    const after =
      firm ??
      (cause instanceof TimedOut && mayHaveSharedLink(turn.upload, began)
        ? RETRY_ALONE
        : requestedWait(cause, turn.context));
    return {
      kind: "retry",
      after,
      isFirm: firm !== undefined,
      reason: textOf(cause),
      why: { kind: "unanswered", ...statusOf(response) },
      cause,
      refusedSince,
      isServerFailure,
      isTimeout: cause instanceof TimedOut,
      ...evidence,
    };
  } finally {
    leaving?.abort();
  }
}

const done = <T>(value: T): AttemptResult<T> => ({ kind: "done", value, effect: "possible", health: "up" });

/** `onResponse` has thrown. That means a retry, but the answer's waits and limits still hold. */
async function concludeThrown<T>(
  turn: Turn<T>,
  arrived: Arrived,
  asked: Asked,
  error: unknown,
  wasOffline: boolean,
): Promise<AttemptResult<T>> {
  const own = deferral(error, turn.context);
  // `RetryLater` is deliberate, like the verdict "retry".
  const table = arrived.response.ok || errorKind(error) === "later" ? undefined : await decide(arrived, asked);
  const decision =
    table?.verdict !== "done" && table?.isRefusal ? table : ({ verdict: "retry", reason: own.reason } as const);
  const result = await conclude(turn, arrived, asked, decision, wasOffline);
  if (result.kind !== "retry") return result;
  const wait = own.after === undefined ? {} : { after: Math.max(own.after, result.after ?? 0), health: own.health };
  return {
    ...own,
    ...result,
    ...wait,
    reason: own.reason,
    why: { ...result.why, kind: "thrown" },
    isDeferral: !result.isFirm && !result.isServerFailure,
  };
}

/** The application's verdict, if it gives one. It gets a copy, so that the body can still be read here. */
async function ask<T>({ onResponse, call }: Job<T>, arrived: Arrived, asked: Asked): Promise<Ruling | undefined> {
  const foreign = decideForeign(arrived, asked);
  if (foreign !== undefined || onResponse === undefined) return foreign;
  const { response } = arrived;
  const place = headerRedirectOf(response, targetOf(call).url);
  const copy = copyOf(response, asked.isRedirected || place !== undefined, place);
  const verdict = await onResponse(copy);
  const detailed = offlineHooksOf(copy).ruling;
  if (detailed?.verdict === verdict) return detailed;
  if (verdict === undefined || verdict === null) return undefined;
  if (verdict === "done") return { verdict };
  if (verdict === "fail") return { verdict, note: '`onResponse` returned "fail".' };
  if (verdict === "retry")
    return { verdict, reason: `The server answered ${named(response)}, and \`onResponse\` asked for a retry.` };
  throw new TypeError(
    `\`onResponse\` must return "done", "retry", "fail" or nothing, not ${typeof verdict === "string" ? JSON.stringify(verdict) : describe(verdict)}.`,
  );
}

export function askedIn(
  {
    call,
    past,
    context,
    wantsNoAnswer = false,
    hint,
  }: Omit<Sent, keyof Policy> & Pick<Job<unknown>, "call" | "wantsNoAnswer" | "hint">,
  arrived: Arrived,
  { isFetchGiven }: RequestSettings,
): Promise<Asked> {
  const refusedFor = past.refusedSince === undefined ? 0 : context.now() - past.refusedSince;
  return askedBy(call, arrived.response, isFetchGiven, {
    wantsNoAnswer,
    isRepeated: past.mayBeApplied,
    refusedFor,
    hint,
  });
}

/** The wait of a `RetryLater` that a function of the application's has thrown. */
function requestedWait(error: unknown, context: Pick<AttemptContext, "now">): number | undefined {
  return errorKind(error) === "later"
    ? safely(() => waitOf((error as { after?: unknown }).after, context.now()))
    : undefined;
}

/** For a handler or transport that is called directly, not by an activation or a route. It remembers in memory, and backs nothing off. */
export function standaloneContext(): AttemptContext {
  const pasts = new Map<string, Past & { hasTimedOut: boolean }>();
  return {
    now: () => Date.now(),
    hasTimedOut: (messageId) => pasts.get(messageId)?.hasTimedOut === true,
    async run(messageId, _destination, sendNow) {
      const past = pasts.get(messageId) ?? { mayBeApplied: false, refusedSince: undefined, serverFailures: 0 };
      const result = await sendNow(past);
      if (result.kind !== "retry") {
        pasts.delete(messageId);
      } else if (result.effect !== "unsent") {
        const serverFailures = past.serverFailures + (result.isServerFailure ? 1 : 0);
        pasts.set(messageId, {
          mayBeApplied: past.mayBeApplied || result.effect === "possible",
          refusedSince: result.refusedSince,
          serverFailures,
          hasTimedOut: result.isTimeout === true,
        });
      }
      return result;
    },
  };
}

// One attempt to send one message, for `replay` and for the plain transport.
import type { AttemptHook, AttemptResult, Past } from "../util/attempt-hook.js";
import { describe } from "../util/check.js";
import { safely } from "../util/errors.js";
import { drain, named, readRefusal, retryAfter, type Arrived } from "./answer.js";
import { fetchWithin, inTurn, limitOf, originOf, textOf, type Call } from "./call.js";
import type { RequestSettings } from "./options.js";
import { decide, type Asked, type Decision } from "./verdict.js";
import { errorKind, isOffline, waitOf } from "../util/retry-later.js";

export type Outcome<T> =
  | { readonly kind: "done"; readonly value: T | undefined }
  | { readonly kind: "retry"; readonly after: number | undefined; readonly reason: string; readonly cause?: unknown; readonly isCallbackError?: boolean }
  | { readonly kind: "fail"; readonly status: number; readonly description: string; readonly body: string };

/** One message, and what differs between `replay` and the transport. */
export interface Job<T> {
  readonly messageId: string;
  readonly call: Call;
  /** The origin whose back-off applies. */
  readonly destination: string;
  readonly onResponse: ((response: Response) => unknown) | undefined;
  /** The application has tried the request before it stored it. */
  readonly wasAttempted?: boolean;
  /** Reads the response to a request that is done. */
  readonly read?: (arrived: Arrived) => Promise<T>;
  /** The key to send if the message comes back from the error queue; undefined if the default is right. */
  readonly retryKey: (mayBeApplied: boolean) => string | undefined;
  /** Asked when a connection is free: whether it is too late to begin. */
  readonly isLate?: () => boolean;
}

type Ended<T> = [outcome: Outcome<T>, result: Omit<AttemptResult, "destination" | "isRetried">];

/** Never rejects, except with the signal's reason. Gives undefined if it was too late to begin. */
export function attempt<T>(job: Job<T>, settings: RequestSettings, hook: AttemptHook, signal: AbortSignal): Promise<Outcome<T> | undefined> {
  // The result is reported before the connection is free, so that the next request in line sees a pause.
  return inTurn(originOf(job.call), signal, async () => {
    if (job.isLate?.()) return undefined;
    const [outcome, result] = withhold<T>(job, hook) ?? await send(job, settings, hook, signal);
    hook.finish(job.messageId, { ...result, destination: job.destination, isRetried: outcome.kind === "retry" });
    return outcome;
  });
}

/** The request could not be made: a function of the application's has thrown. */
export function unprepared(hook: AttemptHook, messageId: string, destination: string, error: unknown): Outcome<never> {
  const after = requestedWait(error);
  hook.finish(messageId, { ...hook.past(messageId), destination, isRetried: true, health: after === undefined ? "down" : "unknown" });
  return { kind: "retry", after, reason: textOf(error), cause: error, isCallbackError: !isOffline() };
}

function withhold<T>({ messageId, destination }: Job<T>, hook: AttemptHook): Ended<T> | undefined {
  const hold = hook.hold(destination);
  if (hold === undefined) return undefined;
  const reason = `Not sent yet: ${hold.pause === undefined ? `other requests to ${destination} are failing` : `${destination} has asked for a pause (Retry-After)`}.`;
  return [{ kind: "retry", after: hold.pause, reason }, { ...hook.past(messageId), health: "unknown", isFirm: hold.pause !== undefined }];
}

async function send<T>(job: Job<T>, settings: RequestSettings, hook: AttemptHook, signal: AbortSignal): Promise<Ended<T>> {
  const past = { ...hook.past(job.messageId), ...(job.wasAttempted && { isRepeated: true }) };
  const wasOffline = isOffline();
  let isAnswered = false;
  let isCallbackError = false;
  try {
    const limit = await limitOf(job.call, settings);
    if (Number.isFinite(limit)) hook.extend?.(limit);
    return await fetchWithin(job.call, settings, limit, signal, async (arrived) => {
      isAnswered = true;
      const now = hook.now();
      const own = await ask(job, arrived).catch((error: unknown): never => {
        isCallbackError = true;
        throw error;
      });
      return conclude(job, arrived, own, past, now);
    });
  } catch (error) {
    signal.throwIfAborted();
    const neverLeft = !isAnswered && wasOffline && isOffline();
    return [
      { kind: "retry", after: requestedWait(error), reason: textOf(error), cause: error, isCallbackError },
      { isRepeated: past.isRepeated || !neverLeft, refusedSince: past.refusedSince, health: "down" },
    ];
  }
}

/** `own`: the application's decision, if it has made one. */
async function conclude<T>(job: Job<T>, arrived: Arrived, own: Decision | undefined, past: Past, now: number): Promise<Ended<T>> {
  const { response } = arrived;
  const { status } = response;
  // A refusal that began in the future begins now: the clock was set back.
  const refusedSince = Math.min(past.refusedSince ?? now, now);
  const decision = own ?? await decide(arrived, askedBy(job.call, past.isRepeated, now - refusedSince));
  const answered = { isRepeated: true, refusedSince: undefined, health: "up" } as const;
  if (decision.verdict === "done") {
    const value = await job.read?.(arrived);
    drain(arrived);
    return [{ kind: "done", value }, answered];
  }
  if (decision.verdict === "retry") {
    drain(arrived);
    const after = retryAfter(response.headers);
    const pause = status === 429 || status === 503 ? after : undefined;
    return [{ kind: "retry", after, reason: decision.reason }, {
      ...answered,
      // 403 and 409 are about one request, and each has to be tried to reach the end of its hour.
      health: pause !== undefined || status === 403 || status === 409 ? "up" : "down",
      isFirm: after !== undefined,
      ...(pause !== undefined && { pause }),
      ...(decision.isRefusal && { refusedSince }),
    }];
  }
  const { description: quoted, body } = await readRefusal(arrived);
  const description = decision.description ?? (decision.note === undefined ? quoted : `${quoted}${/[.!?]$/.test(quoted) ? "" : "."} ${decision.note}`);
  const retryKey = job.retryKey(decision.isAmbiguous === true);
  const headers = { HttpStatus: String(status), HttpBody: body, ...(retryKey !== undefined && { HttpRetryKey: retryKey }) };
  return [{ kind: "fail", status, description, body }, { ...answered, headers }];
}

/** The application's verdict, if it gives one. It gets a copy, so that the body can still be read here. */
async function ask<T>({ onResponse }: Job<T>, arrived: Arrived): Promise<Decision | undefined> {
  if (onResponse === undefined) return undefined;
  const { response } = arrived;
  try {
    const verdict = await onResponse(response.clone());
    if (verdict === undefined || verdict === null) return undefined;
    if (verdict === "done") return { verdict };
    if (verdict === "fail") return { verdict, note: `\`onResponse\` returned "fail"${response.redirected ? ` after a redirect to ${response.url}` : ""}.` };
    if (verdict === "retry") return { verdict, reason: `The server answered ${named(response)}${response.redirected ? ` from ${response.url}` : ""}, and \`onResponse\` asked for a retry.` };
    throw new TypeError(`\`onResponse\` must return "done", "retry", "fail" or nothing, not ${typeof verdict === "string" ? JSON.stringify(verdict) : describe(verdict)}.`);
  } catch (error) {
    drain(arrived);
    throw error;
  }
}

function askedBy({ input, init }: Call, isRepeated: boolean, refusedFor: number): Asked {
  const method = init.method ?? (typeof input === "string" ? "GET" : input.method);
  return { method: method.toUpperCase(), accept: new Headers(init.headers).get("accept") ?? "", isRepeated, refusedFor };
}

/** The wait of a `RetryLater` that a function of the application's has thrown. */
function requestedWait(error: unknown): number | undefined {
  return errorKind(error) === "later" ? safely(() => waitOf((error as { after?: unknown }).after)) : undefined;
}

/** For a handler or transport that is called directly, not by an activation or a route. It remembers in memory, and backs nothing off. */
export function standaloneHook(): AttemptHook {
  const pasts = new Map<string, Past>();
  return {
    now: () => Date.now(),
    past: (messageId) => ({ isRepeated: pasts.get(messageId)?.isRepeated === true, refusedSince: pasts.get(messageId)?.refusedSince }),
    hold: () => undefined,
    finish(messageId, result) {
      if (result.isRetried) pasts.set(messageId, result);
      else pasts.delete(messageId);
    },
  };
}

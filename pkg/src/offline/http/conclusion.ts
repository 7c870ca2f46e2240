// What becomes of a request that is not done. `pocket-broker/fetch` imports this, so it must not import the main entry.
import type { Reason } from "../../broker/index.js";
import {
  type AttemptContext,
  type Evidence,
  type Fail,
  type FailureHeaders,
  failureKind,
  type Past,
  type Retry,
} from "../../broker/add-on.js";
import { isOffline } from "../../shared/retry-later.js";
import { type Arrived, isForbidden, pauseOf, readRefusal, retryAfter } from "./answer.js";
import { type Asked, type Decision, effectOf, redirectNote } from "./verdict.js";

const OF_ONE_REQUEST = [403, 409, 413, 419, 423];

/** When a sender gives a request up, and what it then stores. */
export interface Policy {
  readonly maxServerFailures?: number | undefined;
  /** The headers that decide its idempotency key if it fails and is sent again. */
  readonly keyHeaders: (keepsKey: boolean, mayBeApplied: boolean) => FailureHeaders;
}

/** A request whose attempt has ended. */
export interface Sent extends Policy {
  readonly past: Past;
  readonly context: Pick<AttemptContext, "now">;
}

/** A retry, without what only the engine's scheduling reads. */
export type Postponed = Omit<Retry, "after" | "isFirm" | "health">;

/** Reads the response's body only for a failure. */
export async function failOrPostpone(
  sent: Sent,
  arrived: Arrived,
  asked: Asked,
  decision: Exclude<Decision, { verdict: "done" }>,
  wasOffline: boolean,
): Promise<Postponed | Fail> {
  const { status } = arrived.response;
  const effect = decision.isUnapplied ? "refused" : effectOf(arrived, asked, decision.verdict === "retry");
  const hint = status === 401 || isForbidden(status) ? asked.hint : undefined;
  const fail = async (
    health: Evidence["health"],
    { kind, description, note, body: reasons }: Partial<Extract<Decision, { verdict: "fail" }>>,
  ): Promise<Fail> => {
    const { description: quoted, body, isPage } = await readRefusal(arrived);
    const reason = description ?? sentences(quoted, redirectNote(arrived, asked), note, hint);
    const mayBeApplied = sent.past.mayBeApplied || effect === "possible";
    // A 409 may answer a repeat that the browser has made by itself.
    const isInDoubt = !mayBeApplied && (status === 409 || asked.mayHideRedirect);
    const keyHeaders = {
      ...sent.keyHeaders(mayBeApplied || isInDoubt, mayBeApplied),
      ...(isInDoubt && { HttpKeepKey: "true" }),
    };
    return {
      kind: "fail",
      reason,
      why: {
        kind: kind ?? failureKind(status, asked.isRedirected),
        ...statusOf(arrived.response),
        ...(isPage && reasons === undefined && { isPage }),
      },
      effect,
      health,
      headers: { HttpStatus: String(status), HttpBody: reasons ?? body, ...keyHeaders },
    };
  };
  if (decision.verdict === "fail") return fail("up", decision);
  const isServerFailure = hasServerFailed(arrived.response, wasOffline);
  const note = isServerFailure ? givingUp(sent) : undefined;
  if (note !== undefined) return fail("down", { ...decision, verdict: "fail", note });
  const now = sent.context.now();
  return {
    kind: "retry",
    reason: sentences(decision.reason, decision.isUnapplied ? undefined : redirectNote(arrived, asked), hint),
    why: { kind: decision.kind ?? "answered", ...statusOf(arrived.response) },
    effect,
    isServerFailure,
    // A refusal that began in the future begins now: the clock was set back.
    refusedSince: decision.isRefusal ? Math.min(sent.past.refusedSince ?? now, now) : undefined,
  };
}

/** The same for the engine, which also needs a retry's wait and the health of its destination. */
export async function conclude(...given: Parameters<typeof failOrPostpone>): Promise<Retry | Fail> {
  const result = await failOrPostpone(...given);
  if (result.kind === "fail") return result;
  const [, arrived] = given;
  const { status, headers } = arrived.response;
  const after = retryAfter(headers);
  return {
    ...result,
    after,
    // These answers are about one request, and each has to be tried to reach the end of its hour.
    health: pauseOf(arrived) !== undefined || OF_ONE_REQUEST.includes(status) ? "up" : "down",
    isFirm: after !== undefined,
  };
}

/** There is no answer to judge, and each retry might apply the request again. */
export function blocked({ keyHeaders }: Policy, reason: string): Fail {
  const headers = { HttpStatus: "0", ...keyHeaders(true, true) };
  return { kind: "fail", reason, why: { kind: "unsure" }, headers, effect: "possible", health: "up" };
}

/** The failure of a request without an answer, if that reaches `maxServerFailures`. */
export function lastUnanswered(sent: Sent, text: string): Fail | undefined {
  const note = givingUp(sent);
  if (note === undefined) return undefined;
  const [reason, headers] = [sentences(text, note), sent.keyHeaders(true, true)];
  return { kind: "fail", reason, why: { kind: "unsure" }, headers, effect: "possible", health: "down" };
}

/** An opaque response has the status 0, which says nothing. */
export const statusOf = (response: Response | undefined): Pick<Reason, "status"> =>
  response?.status ? { status: response.status } : {};

/** Whether an answer, or the lack of one, counts toward `maxServerFailures`. */
export function hasServerFailed(response: Response | undefined, wasOffline: boolean): boolean {
  return (
    !wasOffline &&
    !isOffline() &&
    (response === undefined || (response.status >= 500 && !response.headers.has("retry-after")))
  );
}

/** What to say if one more server failure reaches the limit. */
function givingUp({ past, maxServerFailures = Infinity }: Sent): string | undefined {
  return past.serverFailures + 1 >= maxServerFailures
    ? `The request has reached \`maxServerFailures\` (${maxServerFailures}), and may have been applied.`
    : undefined;
}

function sentences(first: string, ...more: (string | undefined)[]): string {
  return more.reduce<string>(
    (text, next) => (next === undefined ? text : `${text}${/[.!?]$/.test(text) ? "" : "."} ${next}`),
    first,
  );
}

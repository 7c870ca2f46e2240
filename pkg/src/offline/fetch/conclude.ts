// What is stored after an attempt whose answer no caller gets.
import type { Content } from "../http/answer.js";
import { hasCapacitorHttp } from "../http/capacitor.js";
import {
  blocked,
  failOrPostpone,
  hasServerFailed,
  lastUnanswered,
  type Postponed,
  type Sent,
} from "../http/conclusion.js";
import { keyForRetry } from "../http/key.js";
import { peek } from "../http/peek.js";
import { MAX_BODY_BYTES } from "../http/result.js";
import { fromStoredResponse, toStoredResponse } from "../http/stored-answer.js";
import { askedBy, decide, decideForeign } from "../http/verdict.js";
import type { Fail } from "../../broker/add-on.js";
import { within } from "../../shared/waiting.js";
import type { Attempted } from "./attempt.js";
import { GRACE, timeLeft } from "./leases.js";
import type { RequestRecord } from "./record.js";
import type { Settings } from "./settings.js";

type Changes = Partial<RequestRecord>;

/**
 * Whether only the engine may retry and judge. `request` and `onResponse` need its transaction. With CapacitorHttp, only
 * the engine checks the limits of native requests, and it needs no download.
 */
export const isForEngine = ({ request, onResponse }: Settings): boolean =>
  Boolean(request || onResponse) || hasCapacitorHttp();

/** Never rejects, and leaves the response unread. `isRepeated`: an earlier attempt may have been applied. */
export async function conclude(
  settings: Settings,
  record: RequestRecord,
  attempted: Attempted,
  isRepeated = false,
): Promise<Changes> {
  const { lease, tries, request, refusedSince } = record;
  const { answer } = attempted;
  const { lastError, mayBeApplied, retryAfter } = attempted.changes;
  const changes = { ...attempted.changes, lease: undefined, mayBeApplied: mayBeApplied || isRepeated };
  if (!lease || !lastError) return changes;
  changes.triedAt = lease.since;
  const mayJudge = !isForEngine(settings);
  const isCounted = settings.maxServerFailures !== undefined;
  const sent = sentOf(settings, { ...record, ...changes });
  if (!answer) {
    if (changes.answer) return failed(record, changes, blocked(sent, lastError));
    if (!(isCounted && tries && mayBeApplied && hasServerFailed(undefined, false))) return changes;
    const failure = lastUnanswered(sent, lastError);
    return failure ? failed(record, changes, failure) : { ...changes, serverFailures: sent.past.serverFailures + 1 };
  }
  // A stored `Retry-After` holds for every tab. `replay` would begin that pause a second time.
  if (retryAfter && !mayJudge) return changes;

  const inTime = <T>(reading: Promise<T>): Promise<T | undefined> =>
    within(Math.max(timeLeft(lease), GRACE) - GRACE / 2, reading).catch(() => undefined);
  const { response, call, hint } = answer;
  const refusedFor = refusedSince === undefined ? 0 : Date.now() - refusedSince;
  const known = { isRepeated, wantsNoAnswer: request.mode === "no-cors", refusedFor, hint };
  const asked = await inTime(askedBy(call, response, settings.isFetchGiven, known));
  if (!asked) return changes;
  const read = (): Promise<Content | undefined> =>
    inTime(
      peek(response, settings.forms?.bytesToRead(response) ?? (settings.onResponse ? Infinity : MAX_BODY_BYTES + 1)),
    );
  if (!mayJudge) return { ...changes, answer: toStoredResponse(response, (await read())?.bytes, asked) };

  const arrived = { response, cut(): void {} };
  const decision = decideForeign(arrived, asked) ?? (await inTime(decide(arrived, asked)));
  if (!decision) return changes;
  const content = decision.verdict !== "retry" || isCounted ? await read() : undefined;
  const stored = toStoredResponse(response, content?.bytes, asked);
  if (decision.verdict !== "done") {
    const result = await failOrPostpone(sent, fromStoredResponse(stored), asked, decision, false);
    return result.kind === "fail"
      ? failed(record, { ...changes, answer: stored }, result)
      : postponed(sent, changes, result);
  }
  // As in `replay`, a key makes it safe to ask again for a body that has broken off.
  if (!content && asked.hasKey && response.ok) return changes;
  return { ...changes, answer: stored, isDone: true };
}

function sentOf({ maxServerFailures }: Settings, record: RequestRecord): Sent {
  const { mayBeApplied, refusedSince, serverFailures = 0, failure } = record;
  return {
    maxServerFailures,
    past: { mayBeApplied, refusedSince, serverFailures },
    context: Date,
    keyHeaders: (keepsKey) => keyForRetry(keepsKey, failure),
  };
}

function postponed({ past, maxServerFailures }: Sent, changes: Changes, result: Postponed): Changes {
  const { reason, why, refusedSince, isServerFailure } = result;
  return {
    ...changes,
    // The attempt's own text names the pause.
    ...(!changes.retryAfter && { lastError: reason }),
    reason: why,
    refusedSince,
    ...(isServerFailure && maxServerFailures !== undefined && { serverFailures: past.serverFailures + 1 }),
  };
}

/** The record keeps an `answer` that fails it again, so that no early attempt sends it. */
export function failed({ failure }: RequestRecord, changes: Changes, { reason, why, headers, health }: Fail): Changes {
  return {
    ...changes,
    ...(health === "down" && { answer: { error: reason, isBlocked: true } }),
    lane: undefined,
    // `engine/sender` tells by `HttpStatus` that the answer is judged.
    failure: { HttpStatus: "0", ...failure, ...headers },
    lastError: reason,
    reason: why,
    retryAfter: undefined,
    refusedSince: undefined,
    serverFailures: 0,
  };
}

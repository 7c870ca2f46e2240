// What is stored after an attempt whose answer no caller gets.
import { text } from "../http/answer.js";
import { hintAtForms } from "../http/form-hint.js";
import { hasCapacitorHttp } from "../http/capacitor.js";
import { MAX_BODY_BYTES } from "../http/result.js";
import { toStoredResponse } from "../http/stored-answer.js";
import { askedBy, isDone, peek } from "../http/verdict.js";
import { within } from "../util/waiting.js";
import type { Attempted } from "./attempt.js";
import { GRACE, timeLeft } from "./leases.js";
import type { RequestRecord } from "./record.js";
import type { Settings } from "./settings.js";

/**
 * Whether only the engine may retry and judge. `request` and `onResponse` need its transaction. With CapacitorHttp, only
 * the engine checks the limits of native requests, and it needs no download.
 */
export const isForEngine = ({ request, onResponse }: Settings): boolean =>
  Boolean(request || onResponse) || hasCapacitorHttp();

/** Never rejects, and leaves the response unread. `isRepeated`: an earlier attempt may have been applied. */
export async function conclude(
  settings: Settings,
  { lease, tries, request }: RequestRecord,
  attempted: Attempted,
  isRepeated = false,
): Promise<Partial<RequestRecord>> {
  const { answer, isFinal } = attempted;
  const { lastError, mayBeApplied, retryAfter } = attempted.changes;
  const changes = { ...attempted.changes, lease: undefined, mayBeApplied: mayBeApplied || isRepeated };
  if (!lease || !lastError) return changes;
  changes.triedAt = lease.since;
  // Only the engine counts failures.
  const isCounted = settings.maxServerFailures !== undefined;
  if (!answer && isCounted && tries && mayBeApplied) changes.answer ??= { error: lastError };
  // A stored `Retry-After` holds for every tab. `replay` would begin that pause a second time.
  if (!answer || retryAfter || !(isFinal || isCounted || isForEngine(settings))) return changes;

  const inTime = <T>(reading: Promise<T>): Promise<T | undefined> =>
    within(Math.max(timeLeft(lease), GRACE) - GRACE / 2, reading).catch(() => undefined);
  const { response, call } = answer;
  const known = { isRepeated, wantsNoAnswer: request.mode === "no-cors", refusedFor: 0 };
  const asked = await inTime(askedBy(call, response, settings.isFetchGiven, known));
  if (!asked) return changes;
  const [content, isAccepted] = await Promise.all([
    inTime(peek(response, settings.onResponse ? Infinity : MAX_BODY_BYTES + 1)),
    !isForEngine(settings) && inTime(isDone(response, asked)),
  ]);
  // As in `replay`, a key makes it safe to ask again for a body that has broken off.
  if (isAccepted && !content && asked.hasKey && response.ok) return changes;
  if (isAccepted && content) void hintAtForms(request, text(content));
  return { ...changes, answer: toStoredResponse(response, content?.bytes, asked), isDone: isAccepted === true };
}

// What must hold whenever a request is sent. The server itself reports a request that it applies twice, or out of order.
import { checkVerdicts } from "../../checks/verdicts.mjs";
import { describe, isSuccess, mayBeCancelled, mayHaveFailed } from "../../ledger.mjs";
import {
  BRIEFLY,
  hadBadStorage,
  hasJumped,
  hasLease,
  isBefore,
  isDirect,
  isOwed,
  leasedAt,
  mayLackLock,
  mayLackMark,
  noteStored,
  timeoutOf,
  was,
  wasBlocked,
  wasFree,
} from "../ledger.mjs";

/** @import { Attempt } from "../../ledger.mjs" */
/** @import { Write } from "../ledger.mjs" */
/** @import { FetchWorld } from "../world.mjs" */

/** @type {(world: FetchWorld, attempt: Attempt) => boolean} Whether it runs, and no other tab may have taken it over. */
const isExclusive = (world, attempt) => {
  const { end, tab, beganAt, change } = attempt;
  if (end !== undefined || change.isUnstored) return false;
  const since = hasLease(attempt) ? leasedAt(world, attempt) : beganAt - BRIEFLY;
  return (
    !hasJumped(world, since) &&
    (wasFree(world, tab, since) || (hasLease(attempt) && world.clock.now < since + timeoutOf(world)))
  );
};

/** @type {(world: FetchWorld, running: Attempt, next: Attempt) => boolean} Whether the same request was cancelled for lack of a mark, or taken for lack of a lock. */
const isDoubled = (world, running, next) =>
  (mayLackMark(world, running) && mayBeCancelled(running.change)) ||
  (mayLackLock(world, running) &&
    [...running.change.attempts, next].some(({ change, tab }) => change === running.change && tab !== running.tab));

/** @type {(world: FetchWorld, write: Write, other: Write) => boolean} Whether the tab of an unstored request could not read another. */
const isUnknown = (world, { tab, madeAt }, other) =>
  other.tab !== tab &&
  !other.listedIn.has(tab) &&
  (other.storedAt >= madeAt ||
    wasBlocked(world, was(world, "frozen", madeAt, tab) ? madeAt : world.clock.now - BRIEFLY));

/** @type {(world: FetchWorld, attempt: Attempt) => boolean} Whether its lease may have ended before its answer came. */
const mayBeTakenOver = (world, attempt) =>
  hasLease(attempt) &&
  (hasJumped(world, leasedAt(world, attempt)) ||
    (!wasFree(world, attempt.tab, leasedAt(world, attempt)) &&
      attempt.endedAt > leasedAt(world, attempt) + timeoutOf(world)));

/** @type {(world: FetchWorld, attempt: Attempt, sender: Attempt["tab"]) => boolean} Whether no fault has kept its answer from the sender. */
const isKnown = (world, attempt, sender) => {
  const { endedAt, tab } = attempt;
  const isStored = tab.closedAt > endedAt + BRIEFLY && !hadBadStorage(world, endedAt);
  return (sender === tab || isStored) && !mayBeTakenOver(world, attempt) && wasFree(world, tab, endedAt);
};

/** @type {(world: FetchWorld, since: number) => boolean} A `flush` that times out behind a tab that hangs commits when its own tab is free again. */
const wasHurried = (world, since) => {
  const isBlockedAt = (at) =>
    world.spans.some(({ kind, beganAt, endedAt }) => kind === "blocking" && beganAt <= at && at < endedAt);
  const isLate = ({ kind, tab, endedAt }) => kind === "hurrying" && isBlockedAt(endedAt) && !wasFree(world, tab, since);
  return was(world, "hurrying", since) || world.spans.some(isLate);
};

/** @type {(world: FetchWorld, attempt: Attempt, sender: Attempt["tab"]) => boolean} Whether its `Retry-After` binds the sender now. */
const isPausing = (world, attempt, sender) => {
  const { answer, endedAt } = attempt;
  if (![429, 503].includes(answer?.status) || !(world.clock.now < endedAt + 1_000 * answer.retryAfter - 1))
    return false;
  return isKnown(world, attempt, sender) && !wasHurried(world, endedAt) && !hasJumped(world, endedAt);
};

/** @type {(world: FetchWorld, attempt: Attempt) => void} */
export const checkSending = (world, attempt) => {
  const { change: write, tab, init } = attempt;
  const { attempts, result, isUnstored } = write;
  const violate = (rule, other) =>
    world.violate(rule, `${tab.name} sends ${describe(write)}${other ? `, with ${describe(other)}` : ""}`);
  if (!isUnstored) noteStored(world, write);
  else if (!hadBadStorage(world, write.madeAt) && wasFree(world, tab, write.madeAt)) violate("call: not stored");
  if (isUnstored) write.unknown = world.changes.filter((other) => isUnknown(world, write, other));

  if (init.body !== write.body) violate("once: another body");
  if (result === "answered" || result === "rejected") violate(`once: sent though ${result}`);
  if (write.isFlushed) violate("flush: sent after 0");
  if (isDirect(attempt) && attempts.length > 0) violate("direct: not the first attempt");
  if (attempts.some((earlier) => hasLease(earlier) && isSuccess(earlier) && isKnown(world, earlier, tab)))
    violate("once: sent though done");
  const isEarly = !isDirect(attempt) && (hasLease(attempt) || !world.apps.find((app) => app.tab === tab).hasEngine);
  if (isEarly && world.settings.throwsOnFailure) violate("early: despite onResponse");
  checkVerdicts(world, attempt);
  if (attempts.some((earlier) => isPausing(world, earlier, tab))) violate("Retry-After: sent early");

  for (const other of world.changes.filter(({ options }) => options.key === write.options.key)) {
    if (write.unknown.includes(other)) continue;
    const running = other.attempts.find((each) => isExclusive(world, each) && !isDoubled(world, each, attempt));
    if (running)
      violate(other === write && hasLease(running) ? "lease: another sender" : "order: two at a time", other);
    if (isBefore(world, other, write) && isOwed(other) && !mayHaveFailed(world, other))
      violate("order: too early", other);
    if (isBefore(world, write, other) && other.attempts.length > 0 && !mayHaveFailed(world, write))
      violate("order: too late", other);
  }
};

/** @type {(world: FetchWorld, attempt: Attempt) => void} */
export const checkTimeLimit = (world, { end, tab, change, beganAt, endedAt }) => {
  const [took, since] = [endedAt - beganAt, beganAt - BRIEFLY];
  if (end === "timeout" && took < timeoutOf(world) - BRIEFLY && wasFree(world, tab, since) && !hasJumped(world, since))
    world.violate("timeout: too soon", `${tab.name} gives up ${describe(change)} after ${Math.round(took)} ms`);
};

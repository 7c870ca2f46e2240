// What must hold whenever a request is sent. The server itself reports a request that it applies twice.
import {
  describe,
  isServerFailure,
  isSuccess,
  keepsItsPlace,
  mayBeGone,
  mayBeStopped,
  NOTICE,
  precedes,
  stoppedAt,
} from "../ledger.mjs";
import { checkVerdicts } from "./verdicts.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */

/** Milliseconds in which a tab stores the result of an attempt. */
const STORING = 2_000;

/** @type {(world: World, attempt: Attempt) => void} */
export const checkSending = (world, attempt) => {
  const { change, tab, init } = attempt;
  const { changes, clock, settings } = world;
  const { attempts, retries } = change;
  const violate = (rule, text) => world.violate(rule, `${describe(change)} ${text}`);
  // A jump of the clock can end a lease. As after any takeover, the attempt is then repeated with the same key.
  const keptItsLock = ({ beganAt, endedAt }) =>
    !world.jumps.some((at) => at > beganAt - STORING && at < Math.max(endedAt, world.fullUntil) + STORING);

  // The handler that has the message may send it once before it hears of the cancel.
  const stopped = stoppedAt(change);
  const isUnaware =
    stopped < Infinity &&
    mayBeStopped(change) &&
    clock.now <= stopped + NOTICE &&
    attempts.every(({ beganAt }) => beganAt <= stopped);
  const isCancelled = (change.isCancelled || stopped < Infinity) && !isUnaware;
  if (change.isRefused || isCancelled)
    violate("once: sent though withdrawn", `was ${change.isRefused ? "not stored" : "cancelled"}`);
  if (attempts.some((earlier) => earlier.tab === tab && isSuccess(earlier) && keptItsLock(earlier)))
    violate("once: sent after its success", `is sent again by ${tab.name}`);
  checkVerdicts(world, attempt);
  if (new Headers(init.headers).has("authorization"))
    violate("headers: added again", "has the token that `request` removed");

  for (const other of changes) {
    if (precedes(other, change) && keepsItsPlace(world, other) && !mayBeGone(world, other))
      violate("order", `is sent before ${describe(other)}`);
    if (precedes(change, other) && keepsItsPlace(world, change) && other.attempts.length > 0)
      violate("order", `is sent after ${describe(other)}`);
  }

  const countedSince = Math.max(world.fullUntil, ...retries.map(({ endedAt }) => endedAt));
  const isCounted = (one) =>
    isServerFailure(one) &&
    !one.onLine.includes(false) &&
    one.beganAt > countedSince &&
    one.tab.closedAt > one.endedAt + STORING;
  if (attempts.filter(isCounted).filter(keptItsLock).length >= settings.maxServerFailures)
    violate("soon: not given up", `is sent again, with maxServerFailures ${settings.maxServerFailures}`);
};

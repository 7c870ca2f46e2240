// What must hold whenever a request is sent. The server itself reports a request that it applies twice.
import { describe, isAmbiguous, isDirect4xx, isServerFailure, isSuccess, mayBeGone, mayHaveFailed, precedes } from "../ledger.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */

/** Milliseconds in which a tab stores the result of an attempt. */
const STORING = 2_000;

/** @type {(world: World, attempt: Attempt) => void} */
export const checkSending = (world, { change, tab, key }) => {
  const { changes, settings } = world;
  const { attempts, retries } = change;
  const violate = (rule, text) => world.violate(rule, `${describe(change)} ${text}`);
  // A jump of the clock can end a lease. As after any takeover, the attempt is then repeated with the same key.
  const keptItsLock = ({ beganAt, endedAt }) => !world.jumps.some((at) => at > beganAt - STORING && at < Math.max(endedAt, world.fullUntil) + STORING);

  if (change.isRefused || change.isCancelled) violate("once: sent though withdrawn", `was ${change.isRefused ? "not stored" : "cancelled"}`);
  if (attempts.some((earlier) => earlier.tab === tab && isSuccess(earlier) && keptItsLock(earlier))) violate("once: sent after its success", `is sent again by ${tab.name}`);
  const last = attempts.at(-1);
  if (last && last.key !== key && (!isDirect4xx(last) || attempts.some(isAmbiguous))) violate("once: new key", "gets a new idempotency key");

  const keepsItsPlace = (one) => !one.options.delay && (settings.policy === "hold" || !mayHaveFailed(world, one));
  for (const other of changes) {
    if (precedes(other, change) && keepsItsPlace(other) && !mayBeGone(world, other)) violate("order", `is sent before ${describe(other)}`);
    if (precedes(change, other) && keepsItsPlace(change) && other.attempts.length > 0) violate("order", `is sent after ${describe(other)}`);
  }

  const countedSince = Math.max(world.fullUntil, ...retries.map(({ endedAt }) => endedAt));
  const isCounted = (one) => isServerFailure(one) && !one.onLine.includes(false) && one.beganAt > countedSince && one.tab.closedAt > one.endedAt + STORING;
  if (attempts.filter(isCounted).filter(keptItsLock).length >= settings.maxServerFailures) violate("soon: not given up", `is sent again, with maxServerFailures ${settings.maxServerFailures}`);
};

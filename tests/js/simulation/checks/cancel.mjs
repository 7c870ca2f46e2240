// A running message either commits or is cancelled, and the count of `cancel` says which.
import { describe, mayBeGone, mayBeStopped, mustBeHeld, NOTICE, stoppedAt } from "../ledger.mjs";

/** @import { World } from "../world.mjs" */

/** @type {(world: World) => void} For the end of a run, when every call has settled. */
export const checkCancels = (world) => {
  const { changes, cancels, outcomes, violate } = world;
  for (const change of changes) {
    for (const attempt of change.attempts) {
      const { beganAt, endedAt = Infinity, end } = attempt;
      const mayBeHit = mustBeHeld(world, attempt)
        ? mayBeStopped(change) && change.outcome?.state === "cancelled"
        : mayBeGone(world, change);
      if (end === "cancel" && !mayBeHit)
        violate("cancel: wrongly aborted", `${describe(change)} is ${change.outcome?.state}`);
      // A call that counts nothing tells no other tab.
      const toldAt = stoppedAt(change, ({ count }) => count > 0);
      if (endedAt > Math.max(beganAt, toldAt + NOTICE))
        violate("cancel: not aborted", `${describe(change)} went on for ${Math.round(endedAt - toldAt)} ms`);
    }
  }
  if (!world.settings.keepOutcomes) return;
  const counted = cancels.reduce((sum, { count = 0 }) => sum + count, 0);
  const cancelled = outcomes.countOf("cancelled");
  // A tab that closes takes the count of its call with it.
  const isExact = cancels.every(({ count }) => count !== undefined);
  // One that was running is cancelled when its attempt has failed, and no call counts it.
  const mayBeUncounted = ({ outcome, isCancelled, attempts, hasLackedToken, cancels: own }) =>
    outcome?.state === "cancelled" &&
    !isCancelled &&
    own.some(
      ({ running, count }) =>
        !running && (count === 0 || attempts.length > 0 || hasLackedToken || outcome.mayBeApplied),
    );
  // A full disk leaves a staged one to its relay, which drops it after the call.
  const mayBeLeft = ({ outcome, isCancelled, isStaged, attempts, cancels: own }) =>
    outcome?.state === "cancelled" &&
    !isCancelled &&
    isStaged &&
    attempts.length === 0 &&
    own.some(({ hasResolved, beganAt }) => hasResolved && beganAt <= world.fullUntil);
  const uncounted = changes.filter((change) => mayBeUncounted(change) || mayBeLeft(change));
  if (counted > cancelled || (isExact && counted + uncounted.length < cancelled))
    violate("cancel: wrong count", `the calls count ${counted}, and the outcomes ${cancelled}`);
};

// What the last answer means for the next attempt, in both kinds of run.
import { hasLease } from "../fetch/ledger.mjs";
import { describe, isAmbiguous, isConflict, isDirect4xx } from "../ledger.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */

/** @type {(world: World, attempt: Attempt) => void} */
export const checkVerdicts = (world, { change, key }) => {
  const { attempts, retries } = change;
  const last = attempts.at(-1);
  if (last === undefined) return;
  const violate = (rule) => world.violate(rule, `${describe(change)} is sent again`);
  if (last.key !== key && (!isDirect4xx(last) || attempts.some((one) => isAmbiguous(one) || isConflict(one))))
    violate("once: new key");

  // After any of these, the result of an attempt may be unknown, or the user may have asked for another.
  const isDisturbed =
    retries.length > 0 ||
    world.jumps.length > 0 ||
    world.fullUntil > 0 ||
    world.spans?.length > 0 ||
    world.apps.some(({ tab }) => tab.isClosed);
  if (isDisturbed) return;
  if (hasLease(last) && [400, 422].includes(last.answer?.status)) violate("verdict: refusal retried");
  if (isConflict(last) && !attempts.some(isAmbiguous)) violate("verdict: conflict retried");
  if (world.clock.now < last.endedAt + 1_000 * last.answer?.retryAfter - 1) violate("verdict: Retry-After ignored");
};

// What the last answer means for the next attempt, in both kinds of run.
import { isDirect } from "../fetch/ledger.mjs";
import { describe, isAmbiguous, isConflict, isDirect4xx, isSuccess, seemsUnsent } from "../ledger.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */

/** @type {(world: World, attempt: Attempt) => void} */
export const checkVerdicts = (world, { change, key, tab }) => {
  const { attempts, retries } = change;
  const last = attempts.at(-1);
  if (last === undefined) return;
  const violate = (rule) => world.violate(rule, `${describe(change)} is sent again`);
  // The late answer to a direct attempt may be judged after another tab has tried the request offline.
  const judged = attempts.findLast((one) => one.key === last.key && !seemsUnsent(one)) ?? last;
  if (last.key !== key && (!isDirect4xx(judged) || attempts.some((one) => isAmbiguous(one) || isConflict(one))))
    violate("once: new key");

  // After any of these, the result of an attempt may be unknown, or the user may have asked for another.
  const isDisturbed =
    retries.length > 0 ||
    world.jumps.length > 0 ||
    world.fullUntil > 0 ||
    world.spans?.length > 0 ||
    world.apps.some(({ tab }) => tab.isClosed);
  if (isDisturbed) return;
  // Only its own tab has the late answer to a direct attempt. Any other repeats the request.
  const isAnswerKnown = !isDirect(last) || last.tab === tab;
  const mayBeApplied = attempts.some((one) => isAmbiguous(one) || (isSuccess(one) && isDirect(one) && one.tab !== tab));
  if (isConflict(last) && isAnswerKnown && !mayBeApplied) violate("verdict: conflict retried");
  if (world.clock.now < last.endedAt + 1_000 * last.answer?.retryAfter - 1) violate("verdict: Retry-After ignored");
};

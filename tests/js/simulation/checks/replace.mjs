// No request is sent after the one that replaces it.
import { describe, mustBeHeld, precedes } from "../ledger.mjs";

/** @import { World } from "../world.mjs" */

/** @type {(world: World) => void} */
export const checkReplacements = (world) => {
  const { changes, violate } = world;
  // A replacement that would close a cycle replaces nothing.
  const mayCloseCycle = ({ options: { key } }) =>
    changes.some(({ options, after }) => options.key === key && after.length > 0) &&
    changes.some(({ after }) => after.includes(key));
  for (const newer of changes.filter(
    (change) => change.options.replace && change.attempts.length > 0 && !mayCloseCycle(change),
  )) {
    // `enqueue` does not see staged messages.
    for (const older of changes.filter(
      (other) => precedes(other, newer) && (newer.isStaged || other.enteredAt < newer.madeAt),
    )) {
      const isLate = (attempt) => attempt.beganAt > newer.attempts[0].beganAt && mustBeHeld(world, attempt);
      if (older.attempts.some(isLate))
        violate("replace: overwritten", `${describe(older)} was sent after ${describe(newer)}`);
    }
  }
};

// No request is sent before what it waits for is done.
import { awaits, describe, isSuccess, mayHaveCancelled } from "../ledger.mjs";

/** @import { Transaction } from "../../../../pkg/src/broker/types/broker.js" */
/** @import { Change } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */

/** @type {(world: World, change: Change) => Change[]} What it certainly waited for, itself or as a replacement. */
const parentsOf = (world, change) =>
  world.changes.flatMap((other) => [
    ...(awaits(change, other) ? [other] : []),
    ...(other.outcome?.state === "replaced" && other.outcome.by === change.messageId ? parentsOf(world, other) : []),
  ]);

/** @type {(world: World, change?: Change) => Change[]} A change and its successive replacements, as far as their ids are known. */
const versionsOf = (world, change) => {
  if (change === undefined) return [];
  return [
    change,
    ...(change.outcome?.state === "replaced" ? versionsOf(world, world.changeWith(change.outcome.by)) : []),
  ];
};

/** @type {(world: World) => void} For the end of a run, because only the outcomes say which change has replaced which. */
export const checkDependencies = (world) => {
  for (const change of world.changes.filter(({ attempts }) => attempts.length > 0)) {
    const sentAt = change.attempts[0].beganAt;
    const isInTime = ({ beganAt, count }) => count !== 0 && beganAt <= sentAt;
    for (const versions of parentsOf(world, change).map((first) => versionsOf(world, first))) {
      const parent = versions.at(-1);
      if (versions.includes(change) || parent.outcome?.state === "replaced") continue;
      const isDone =
        parent.outcome?.state === "done" &&
        parent.attempts.some((attempt) => isSuccess(attempt) && attempt.endedAt <= sentAt);
      if (isDone) continue;
      const cancel =
        parent.outcome?.state === "cancelled" &&
        parent.cancels.find((call) => mayHaveCancelled(call) && call.beganAt <= sentAt);
      if (!cancel) {
        world.violate("after: sent early", `${describe(change)} was sent before ${describe(parent)} was done`);
      } else if (
        cancel.beganAt > change.enteredAt &&
        !change.retries.some((retry) => isInTime(retry) && retry.endedAt >= cancel.beganAt)
      ) {
        world.violate(
          "after: not held",
          `${describe(change)} was sent without Retry, although ${describe(parent)} was cancelled`,
        );
      }
    }
  }
};

/** @type {(world: World, change: Change, tx: Transaction) => Promise<void>} Reads what a `request` callback needs for the server's ids. */
export const readParents = async (world, change, tx) => {
  for (const parent of world.changes.filter((other) => awaits(change, other))) {
    const outcomes = await tx.outcomes(parent.queue, { key: parent.options.key }).toArray();
    const outcome = outcomes.find(({ messageId, state }) => messageId === parent.messageId && state !== "failed");
    if (outcome) world.outcomes.note(outcome);
    else
      world.violate(
        "after: no outcome to read",
        `${describe(change)} is prepared, but ${describe(parent)} has no final outcome`,
      );
  }
};

// What must hold while no tab has ever had the engine.
import { describe, isSuccess } from "../../ledger.mjs";
import { isBefore, isOwed, transferTime } from "../ledger.mjs";

/** @import { Attempt } from "../../ledger.mjs" */
/** @import { FetchWorld } from "../world.mjs" */

/** @type {(attempt: Attempt) => boolean} Whether its answer waits for the engine. */
const isForEngine = (attempt) => {
  const { answer } = attempt;
  if (answer === undefined || isSuccess(attempt)) return false;
  return !answer.retryAfter && ![423, 429, 503, 504].includes(answer.status);
};

/** @type {(world: FetchWorld, start: number) => Promise<void>} From `start` on, the backlog may take only its transfer time. */
export const checkDrains = async (world, start) => {
  const { clock, changes, settings, violate } = world;
  if (settings.throwsOnFailure) return;
  const mayWait = (write) =>
    changes.some(
      (other) =>
        other.options.key === write.options.key && !isBefore(world, write, other) && other.attempts.some(isForEngine),
    );
  const isListed = ({ url }) => world.activeApps().some(({ rows }) => rows?.some(({ body }) => body.url === url));
  const left = () => changes.filter((write) => (isOwed(write) || isListed(write)) && !mayWait(write));
  const deadline = start + transferTime(world, left()) + left().length * 100 * settings.storageStep;
  while (left().length > 0) {
    if (clock.now > deadline) return violate("early: backlog stays", `${left().map(describe)}`);
    await clock.sleep(250);
  }
};

// What must hold while no tab has ever had the engine.
import { describe } from "../../ledger.mjs";
import { isOwed, transferTime } from "../ledger.mjs";

/** @import { FetchWorld } from "../world.mjs" */

/** @type {(world: FetchWorld, start: number) => Promise<void>} From `start` on, the backlog may take only its transfer time. */
export const checkDrains = async (world, start) => {
  const { clock, changes, settings, violate } = world;
  if (settings.throwsOnFailure) return;
  const rowsOf = ({ url }) =>
    world.activeApps().flatMap(({ rows = [] }) => rows.filter(({ body }) => body.url === url));
  const isLeft = (write) =>
    rowsOf(write).length > 0 ? rowsOf(write).some(({ state }) => state !== "failed") : isOwed(write);
  const left = () => changes.filter(isLeft);
  const deadline = start + transferTime(world, left()) + left().length * 100 * settings.storageStep;
  while (left().length > 0) {
    if (clock.now > deadline) return violate("early: backlog stays", `${left().map(describe)}`);
    await clock.sleep(250);
  }
};

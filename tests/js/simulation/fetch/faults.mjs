// What goes wrong on the device. Each fault has ended when its function resolves.
import { aWhile, FAULTS as SHARED } from "../faults.mjs";
import { DATABASES } from "./app.mjs";
import { during } from "./ledger.mjs";
import { atSomeStep } from "./steps.mjs";
import { save } from "./user.mjs";

/** @import { App } from "./app.mjs" */
/** @import { FetchWorld } from "./world.mjs" */

/** @type {(world: FetchWorld, app: App) => Promise<void>} */
const freeze = async (world, app) => {
  const { chance, clock, storage, spans, log } = world;
  const { tab } = app;
  const isAnnounced = chance.odds(0.6);
  log(`${tab.name} ${isAnnounced ? "freezes" : "hangs"}`);
  const beganAt = clock.now;
  tab.freeze(isAnnounced);
  await during(world, "frozen", tab, clock.sleep(chance.pick([500, 7_000, 7_000, 40_000, 70_000])));
  const open = [...storage.blockers.keys()].filter((transaction) => storage.blockers.get(transaction) === tab);
  if (isAnnounced && open.some(({ db }) => db.name === DATABASES.entry))
    world.violate("soon: a frozen tab blocks", `${tab.name} has kept a transaction open`);
  if (open.length > 0) spans.push({ kind: "blocking", tab, beganAt, endedAt: clock.now });
  if (chance.odds(0.2)) return app.reload(100);
  log(`${tab.name} wakes`);
  tab.thaw();
};

/** @type {(strike: (world: FetchWorld, app: App) => unknown) => (world: FetchWorld) => Promise<void>} */
const duringSaves = (strike) => async (world) => {
  for (let left = world.chance.between(1, 2); left > 0; left -= 1) {
    const app = await world.someApp();
    await Promise.all([atSomeStep(world, (victim) => strike(world, victim)), save(world, app)]);
  }
};

/** @type {Record<string, (world: FetchWorld) => Promise<void>>} */
export const FAULTS = {
  ...Object.fromEntries(
    ["offline", "wrongly online", "wrongly offline", "clock forward", "clock back"].map((name) => [name, SHARED[name]]),
  ),
  "a tab dies": duringSaves(({ chance }, app) => app.reload(chance.pick([100, 10_000]))),
  "a tab freezes": duringSaves(freeze),
  // Tabs then disagree on whether a lease has ended.
  "a tab freezes, and the clock jumps": duringSaves((world, app) =>
    Promise.all([freeze(world, app), SHARED[world.chance.pick(["clock back", "clock forward"])](world)]),
  ),
  "full storage": duringSaves(SHARED["full storage"]),

  async "no engine"(world) {
    world.isEngineMissing = true;
    await aWhile(world);
    world.isEngineMissing = false;
  },
};

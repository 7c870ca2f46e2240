// Aims a fault or an action at one step of a tab. A random time would rarely hit a commit.
import { DATABASES } from "./app.mjs";

/** @import { App } from "./app.mjs" */
/** @import { FetchWorld } from "./world.mjs" */

const MOMENTS = ["begins", "commits", "has committed"];
/** Writes are listed twice, to make them likelier. */
const TRANSACTIONS = Object.values(DATABASES).flatMap((name) =>
  ["readonly", "readwrite", "readwrite"].map((mode) => `${name} ${mode}`),
);
const STEPS = [
  "lock",
  "unlock",
  "send",
  "send",
  "answer",
  "answer",
  ...TRANSACTIONS.flatMap((each) => MOMENTS.map((moment) => `${each} ${moment}`)),
];
/** Milliseconds to wait for the step. */
const PATIENCE = 8_000;

/** @type {(world: FetchWorld, act: (app: App) => unknown) => Promise<unknown>} Does nothing if no tab gets that far. */
export const atSomeStep = ({ chance, clock, steps, apps, log }, act) =>
  new Promise((resolve) => {
    const step = chance.pick(STEPS);
    let skipped = chance.between(0, chance.pick([0, 2, 6]));
    const listener = (tab) => {
      if (tab.isClosed || tab.isFrozen || skipped-- > 0) return;
      steps.off(step, listener);
      log(`${tab.name} is at the step "${step}"`);
      resolve(act(apps.find((app) => app.tab === tab)));
    };
    steps.on(step, listener);
    clock.after(PATIENCE, () => resolve(steps.off(step, listener)));
  });

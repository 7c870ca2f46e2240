// Runs SEEDS seeds of the simulation, starting at FROM, in JOBS threads. SEED=17 runs that seed alone and prints its traces.
// PACKAGE names the folder of another build, with dist/ and wasm/ in it. ONLY=broker, fetch, staging, batches, verdicts or independence makes one kind of run.
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { BatchesWorld } from "./batches-world.mjs";
import { FetchWorld } from "./fetch/world.mjs";
import { IndependenceWorld } from "./independence.mjs";
import { PINNED } from "./pinned.mjs";
import { StagingWorld } from "./staging-world.mjs";
import { World } from "./world.mjs";

/** @typedef {{seed: number, rule: string, text: string}} Violation */
/** @typedef {{seed: number, only?: string}} Seed `only` names one kind of run. */

/** One seed in so many runs twice, and must give the same trace. */
const REPEATED = 25;
/** One seed in so many also has a plain run, without `after` and `keepOutcomes`. Another one has a run of independence.mjs. */
const PLAIN = 5;
/** One seed in so many also has a run of the relay alone, another one a run of `acrossKeys`, and a third one of `tx.fail`. */
const STAGING = 4;
/** How many seeds are shown for each rule. */
const SHOWN = 5;
/** A thread ends after so many seeds, because the heap keeps some of each run, which slows the later ones. */
const PER_THREAD = 25;

/** @type {(name: string, fallback: number) => number} */
const setting = (name, fallback) => {
  const value = Number(process.env[name] || fallback);
  if (!Number.isSafeInteger(value) || value < 1)
    throw new Error(`${name} must be a whole number from 1 on, not "${process.env[name]}".`);
  return value;
};

/** @type {(seed: Seed) => [seed: number, create: () => World | FetchWorld | StagingWorld | IndependenceWorld | BatchesWorld][]} */
const runsOf = ({ seed, only }) => {
  const broker = [() => new World(seed, false)];
  if (seed % PLAIN === 0 || PINNED.broker.includes(seed)) broker.push(() => new World(seed, true));
  const independence = seed % PLAIN === 1 ? [() => new IndependenceWorld(seed)] : [];
  const batches = seed % STAGING === 2 ? [() => new BatchesWorld(seed)] : [];
  const kinds = {
    broker,
    independence,
    batches,
    verdicts: seed % STAGING === 3 ? [() => new BatchesWorld(seed, true)] : [],
    fetch: [() => new FetchWorld(seed)],
    staging: seed % STAGING === 1 ? [() => new StagingWorld(seed)] : [],
  };
  return (kinds[only] ?? Object.values(kinds).flat()).map((create) => [seed, create]);
};

/** @type {(seeds: Seed[]) => Promise<Violation[]>} */
const runSeeds = async (seeds) => {
  const found = [];
  for (const [seed, create] of seeds.flatMap(runsOf)) {
    const { label = "", trace, violations, violate } = await create().run();
    if (seed % REPEATED === 1) {
      const again = await create().run();
      if (again.trace.join() !== trace.join())
        violate(
          "error: not repeatable",
          `a second run has: ${again.trace.find((line, index) => line !== trace[index])}`,
        );
    }
    if (process.env.SEED) console.log(trace.join("\n"));
    for (const [rule, text] of violations) found.push({ seed, rule: label + rule, text });
  }
  return found;
};

/** @type {(seeds: Seed[], jobs: number) => Promise<Violation[]>} */
const runInThreads = async (seeds, jobs) => {
  const size = Math.min(PER_THREAD, Math.ceil(seeds.length / jobs));
  const [left, found] = [[...seeds], []];
  await Promise.all(
    Array.from({ length: jobs }, async () => {
      while (left.length > 0) {
        const [violations] = await once(
          new Worker(new URL(import.meta.url), { workerData: left.splice(0, size) }),
          "message",
        );
        found.push(...violations);
      }
    }),
  );
  return found.sort((one, other) => one.seed - other.seed);
};

/** @type {() => Seed[]} */
const chosenSeeds = () => {
  const only = process.env.ONLY;
  if (process.env.SEED) return [{ seed: setting("SEED", 1), only }];
  const [from, length] = [setting("FROM", 1), setting("SEEDS", 200)];
  const range = Array.from({ length }, (_, index) => ({ seed: from + index, only }));
  const pinned = Object.entries(PINNED)
    .filter(([kind]) => from === 1 && kind === (only || kind))
    .flatMap(([kind, seeds]) => seeds.map((seed) => ({ seed, only: kind })));
  return [...range, ...pinned.filter(({ seed }) => seed > length)];
};

if (isMainThread) {
  const seeds = chosenSeeds();
  const jobs = Math.min(setting("JOBS", availableParallelism()), seeds.length);
  const found = await (seeds.length > 1 ? runInThreads(seeds, jobs) : runSeeds(seeds));
  for (const rule of new Set(found.map((each) => each.rule).sort())) {
    const cases = found.filter((each) => each.rule === rule);
    console.log(`✖ ${rule} (${new Set(cases.map(({ seed }) => seed)).size} of ${seeds.length} seeds)`);
    for (const { seed, text } of cases.slice(0, SHOWN)) console.log(`    SEED=${seed}: ${text}`);
  }
  const failed = new Set(found.map(({ seed }) => seed)).size;
  if (failed > 0 && seeds.length > 1) console.log(`For a trace: make simulate-js SEED=${found[0].seed}`);
  console.log(`js simulation: ${seeds.length - failed} passed, ${failed} failed`);
  process.exitCode = failed > 0 ? 1 : 0;
} else {
  parentPort.postMessage(await runSeeds(workerData));
}

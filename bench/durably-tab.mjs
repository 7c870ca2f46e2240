/** Runs in a tab that is cross-origin isolated, which SQLite's files need: the same runs as a saga and as durably's jobs. */
import { saga } from "pocket-broker";
import { body, withBroker } from "./lines.mjs";
import { check, OURS, race } from "./measure.mjs";
import { createDurably, defineJob, SQLocalKysely, z } from "./peers/durably.js";

const RUNS = 20;
const STEPS = ["parts", "charge", "ship", "report"];
/** Each commit is still flushed, as a saga's is. The exclusive lock is much faster, but keeps other tabs from the database. */
const PRAGMAS = {
  "durably, WAL": ["locking_mode = EXCLUSIVE", "journal_mode = WAL", "synchronous = FULL"],
  "durably, truncate": ["locking_mode = EXCLUSIVE", "journal_mode = TRUNCATE", "synchronous = FULL"],
  "durably, default": [],
};

const inputs = () => Array.from({ length: RUNS }, (_, n) => body(n));

/** A side that counts the calls of its `step`. */
function counting() {
  let calls = 0;
  return {
    step: () => ({ receipt: ++calls }),
    after: (round) => check(calls, (round + 1) * RUNS * STEPS.length, "calls of steps"),
  };
}

async function ourSide(broker) {
  const { step, after } = counting();
  const steps = Object.fromEntries(STEPS.map((name) => [name, { run: step }]));
  const closing = await saga(broker, "closing", { steps, maxReaders: 1 });
  return {
    after,
    async work(round) {
      await Promise.all(inputs().map((input) => closing.start(`${round}-${input.n}`, input)));
      await closing.result(`${round}-${RUNS - 1}`);
    },
  };
}

/** Its worker starts after the runs are stored, so it never waits for a poll. */
async function durablySide(pragmas) {
  const { step, after } = counting();
  const database = new SQLocalKysely(`bench-${crypto.randomUUID()}.sqlite3`);
  for (const pragma of pragmas) await database.sql(`PRAGMA ${pragma}`);
  check((await database.getDatabaseInfo()).storageType, "opfs", "the storage of SQLite");
  const closing = defineJob({
    name: "closing",
    input: z.any(),
    async run(steps) {
      for (const name of STEPS) await steps.run(name, step);
    },
  });
  // Like a saga, it keeps the results, which saves it their deletion.
  const durably = createDurably({ dialect: database.dialect, preserveSteps: true, jobs: { closing } });
  await durably.migrate();
  return {
    async work() {
      const { promise, resolve } = Promise.withResolvers();
      let left = RUNS;
      const unsubscribe = durably.on("run:complete", () => --left === 0 && resolve());
      await durably.jobs.closing.batchTrigger(inputs());
      durably.start();
      await promise;
      unsubscribe();
    },
    async after(round) {
      await durably.stop();
      after(round);
    },
    remove: () => database.deleteDatabaseFile(undefined, true),
  };
}

export const measure = (rounds) =>
  withBroker(async (broker) => {
    const peers = {};
    for (const [name, pragmas] of Object.entries(PRAGMAS)) peers[name] = await durablySide(pragmas);
    const sides = { [OURS]: await ourSide(broker), ...peers };
    try {
      return await race({ rounds, warmUp: 1, operations: RUNS, sides, rivals: Object.keys(peers), apart: true });
    } finally {
      for (const { remove } of Object.values(peers)) await remove();
    }
  }, {});

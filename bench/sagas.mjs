/** Runs of a saga with four steps, of which every fourth is refused at its last step, against the same on Dexie. */
import { saga, UnrecoverableError } from "pocket-broker";
import { withDurability } from "./libraries.mjs";
import { body, withBroker } from "./lines.mjs";
import { check, interleave, OURS, PROBE, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";
import { withProbe } from "./probe.mjs";
import { openTabs } from "./tabs.mjs";

const RUNS = 200;
const STEPS = ["parts", "charge", "ship", "report"];
/** A refused run makes four calls and three undos. */
const callsOf = (runs) => runs * STEPS.length + (runs / 4) * (STEPS.length - 1);

/** Steps that count their calls. */
function counted(request) {
  const counter = { calls: 0 };
  const call = async (key) => {
    counter.calls += 1;
    await request(key);
  };
  const step = (name) => ({
    async run(job, { idempotencyKey }) {
      await call(idempotencyKey);
      if (name === STEPS.at(-1) && job.n % 4 === 0) throw new UnrecoverableError("Refused.");
      return { receipt: idempotencyKey };
    },
    undo: (_, { idempotencyKey }) => call(idempotencyKey),
  });
  return Object.assign(counter, { steps: Object.fromEntries(STEPS.map((name) => [name, step(name)])) });
}

/** One row for each run, and one commit for each step. It keeps no history, and would undo the step in hand after a crash. */
async function dexieRun(table, steps, run) {
  while (run.state === "running" || run.state === "compensating") {
    const isUndo = run.state === "compensating";
    const name = STEPS[isUndo ? run.at - 1 : run.at];
    const step = { idempotencyKey: `${run.id}:${name}:${run.state}`, results: run.results };
    try {
      const result = await steps[name][isUndo ? "undo" : "run"](run.input, step);
      if (!isUndo) run.results[name] = result;
      run.at += isUndo ? -1 : 1;
    } catch {
      run.state = "compensating";
    }
    if (run.at === STEPS.length) run.state = "done";
    if (run.at === 0) run.state = "undone";
    await table.put(run);
  }
}

/** One tab holds the lock, and works on `readers` runs at once. */
const dexieLoop = (table, steps, readers) =>
  navigator.locks.request(table.db.name, async () => {
    const runs = await table.where("state").anyOf("running", "compensating").toArray();
    const read = async () => {
      while (runs.length > 0) await dexieRun(table, steps, runs.shift());
    };
    await Promise.all(Array.from({ length: readers }, read));
  });

const jobs = (round, count) => Array.from({ length: count }, (_, n) => [`${round}-${n}`, body(n)]);

function checking(counter, count) {
  return {
    before() {
      counter.calls = 0;
    },
    after: () => check(counter.calls, callsOf(count), "calls of steps"),
  };
}

function dexieSide(table, request, readers) {
  const counter = counted(request);
  const start = ([id, input]) => table.add({ id, input, state: "running", at: 0, results: {} });
  return {
    ...checking(counter, RUNS),
    async work(round) {
      await Promise.all(jobs(`${readers}-${round}`, RUNS).map(start));
      await dexieLoop(table, counter.steps, readers);
    },
  };
}

/** Runs end nearly in the order of their starts, so few are left when the last one has. */
async function untilEnded(closing, started) {
  await closing.result(started.at(-1)[0]);
  for (const state of ["running", "compensating"]) {
    for (const { id } of await closing.list({ state }).toArray()) await closing.result(id);
  }
}

async function ourSide(broker, request, maxReaders, count = RUNS) {
  const counter = counted(request);
  const closing = await saga(broker, "closing", { steps: counter.steps, maxReaders });
  return {
    ...checking(counter, count),
    async work(round) {
      const started = jobs(round, count);
      await Promise.all(started.map(([id, input]) => closing.start(id, input)));
      await untilEnded(closing, started);
    },
  };
}

/** Each call adds a message to a lane. That leaves out the work at the end of a run. */
const probeSide = (probe) => ({
  async work() {
    await probe.addKeys(RUNS);
    for (let call = 0; call < callsOf(RUNS); call += 1) await probe.changeLane(true);
  },
});

const nothing = () => {};
const slowServer = async (key) => {
  const response = await fetch("/bench-slow", { method: "POST", headers: { "Idempotency-Key": key } });
  check(response.status, 200, "the status of an answer");
};

/** `dexie` has the number of readers of each Dexie side, by its name. The ratio is that to the first. */
const against = (dexie, request, maxReaders, settings) => (given, tell) =>
  withDurability("strict", () =>
    withBroker(
      (broker) =>
        withProbe(async (probe) => {
          const db = new Dexie(`${broker.name}-dexie`);
          db.version(1).stores({ runs: "id, state" });
          const sides = { [OURS]: await ourSide(broker, request, maxReaders) };
          for (const [name, readers] of Object.entries(dexie)) sides[name] = dexieSide(db.runs, request, readers);
          if (maxReaders === 1) sides[PROBE] = probeSide(probe);
          const rivals = Object.keys(dexie).slice(0, 1);
          return race({ ...given, ...settings, operations: RUNS, sides, rivals }, tell).finally(() => db.delete());
        }),
      {},
    ),
  );

export const LINES = [
  {
    id: "saga",
    title: "200 runs of four steps, one at a time, a quarter of them compensating",
    against: "a Dexie loop that stores a run after each step",
    goal: 1,
    floor: 0.25,
    run: against({ Dexie: 1 }, nothing, 1, { rounds: 5, warmUp: 1 }),
  },
  {
    id: "saga-slow",
    title: "the same with the default readers, to a server that takes 20 ms",
    against: "that Dexie loop",
    goal: 2,
    floor: 3,
    run: against({ Dexie: 1, "Dexie, 16 at once": 16 }, slowServer, undefined, { rounds: 3, warmUp: 0 }),
  },
  {
    id: "saga-durably",
    title: "20 runs of four steps, one at a time",
    against: "durably on SQLocal, with the fastest of three settings",
    goal: 2,
    async run({ quick }) {
      const tab = await openTabs(1, new URL("./durably-tab.mjs", import.meta.url));
      const [measured] = await tab.call("measure", quick ? 1 : 3).finally(tab.close);
      return measured;
    },
  },
];

export const GROWTH_LINES = [
  {
    id: "saga-many",
    title: "40 runs, one at a time, beside 10 000 ended ones",
    against: "beside none",
    goal: 0.9,
    floor: 0.67,
    run: ({ rounds }, tell) =>
      withBroker(
        (none) =>
          withBroker(async (many) => {
            const filling = await saga(many, "closing", { steps: counted(nothing).steps, maxReaders: 64 });
            const ended = jobs("ended", 10_000);
            await Promise.all(ended.map(([id, input]) => filling.start(id, input)));
            await untilEnded(filling, ended);
            await filling.stop();
            const bare = await ourSide(none, nothing, 1, 40);
            const ours = await ourSide(many, nothing, 1, 40);
            return interleave({ rounds, operations: 40, bare, ours }, tell);
          }, {}),
        {},
      ),
  },
];

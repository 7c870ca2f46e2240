/** Waits, signals and series: 1 000 at once against ten times 100, so a ratio of 1 means that each costs the same. */
import { deleteBroker, openBroker, saga, waitFor } from "pocket-broker";
import { body } from "./lines.mjs";
import { check, interleave } from "./measure.mjs";

const FEW = 100;
const MANY = 1_000;
const HOUR = 3_600_000;

const all = (ids, call) => Promise.all(ids.map(call));

/** Runs that take a step, wait for a signal or an hour, and take another. */
async function runs(broker, time) {
  let reached = () => {};
  let left = 0;
  const step = { run: () => void (--left === 0 && reached()) };
  const steps = { hold: step, tip: waitFor({ timeout: HOUR, otherwise: 0 }), charge: step };
  const checkout = await saga(broker, "checkout", { steps });
  const results = async (ids) => {
    for (const { state } of await all(ids, (id) => checkout.result(id))) check(state, "done", "the state of a run");
  };
  return {
    async start(ids) {
      left = ids.length;
      const stepped = new Promise((resolve) => (reached = resolve));
      await all(ids, (id, n) => checkout.start(id, body(n)));
      await stepped;
      // The last steps have yet to commit.
      while ((await checkout.get(ids.at(-1))).waitingFor === null);
    },
    signal: (ids) => Promise.all([all(ids, (id) => checkout.signal(id, "tip", 200)), results(ids)]),
    async timeOut(ids) {
      time.now += HOUR;
      await Promise.all([broker.poll(), results(ids)]);
    },
  };
}

async function series(broker, time) {
  await broker.define({ queues: { jobs: {} } });
  return {
    repeat: (keys) => all(keys, (key, n) => broker.enqueue("jobs", body(n), { key, repeat: { every: HOUR } })),
    async dispatch(keys) {
      time.now += HOUR;
      check(await broker.poll(), keys.length, "occurrences that were due");
    },
  };
}

/** Times the last of `calls`. Each batch has a new broker, whose clock only the calls move. */
function side(open, calls, size) {
  const ids = Array.from({ length: size }, (_, n) => `item-${n}`);
  let batches;
  return {
    async before() {
      batches = [];
      while (batches.length < MANY / size) {
        const time = { now: 1_800_000_000_000 };
        const clock = { now: () => time.now, sleep: () => new Promise(() => {}) };
        const broker = await openBroker(`bench-${crypto.randomUUID()}`, { clock });
        const subject = await open(broker, time);
        for (const call of calls.slice(0, -1)) await subject[call](ids);
        batches.push({ broker, subject });
      }
    },
    async work() {
      for (const { subject } of batches) await subject[calls.at(-1)](ids);
    },
    async after() {
      for (const { broker } of batches) {
        await broker.close();
        await deleteBroker(broker.name);
      }
    },
  };
}

const line = (id, title, open, calls) => ({
  id,
  title,
  against: "ten times 100",
  goal: 0.9,
  floor: 0.5,
  run: ({ quick }, tell) => {
    const [bare, ours] = [FEW, MANY].map((size) => side(open, calls, size));
    return interleave({ rounds: quick ? 1 : 3, warmUp: 1, operations: MANY, apart: true, bare, ours }, tell);
  },
});

export const LINES = [
  line("saga-waits", "1 000 runs take a step and begin to wait", runs, ["start"]),
  line("saga-signals", "1 000 waiting runs get a signal and end", runs, ["start", "signal"]),
  line("saga-timeouts", "1 000 waiting runs time out and end", runs, ["start", "timeOut"]),
  line("series-begin", "1 000 series begin", series, ["repeat"]),
  line("series-again", "1 000 series are enqueued again, as at the start of an app", series, ["repeat", "repeat"]),
  line("series-due", "1 000 series are due", series, ["repeat", "dispatch"]),
];

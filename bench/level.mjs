/** Waits, signals, series and staged calls: 1 000 at once against ten times 100, so a ratio of 1 means that each costs the same. */
import { deleteBroker, openBroker, saga, waitFor } from "pocket-broker";
import { stage, stageCancel, stageSend } from "../pkg/dist/outbox.js";
import { completed, promised } from "./bare.mjs";
import { body } from "./lines.mjs";
import { check, interleave } from "./measure.mjs";
import { loadRust } from "./rust.mjs";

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

/** Each call stages a record for each key in one transaction, and waits for their relay. */
async function staged(broker) {
  await broker.define({ queues: { jobs: {} } });
  const request = indexedDB.open(`${broker.name}-app`);
  request.onupgradeneeded = () => request.result.createObjectStore("outbox", { autoIncrement: true });
  const database = await promised(request);
  database.onversionchange = () => database.close();
  const relay = broker.relay({ database: database.name, store: "outbox" });
  const each = async (keys, add) => {
    const store = database.transaction("outbox", "readwrite").objectStore("outbox");
    await Promise.all([all(keys, (key, n) => add(store, key, body(n))), completed(store.transaction)]);
    await relay.idle();
  };
  return {
    stage: (keys) => each(keys, (store, key, order) => stage(store, "jobs", order, { key })),
    async stageSend(keys) {
      const dialog = await broker.beginDialog({ from: "jobs", to: "jobs" });
      await each(keys, (store, _, order) => stageSend(store, dialog, "DEFAULT", order));
    },
    stageCancel: (keys) => each(keys, (store, key) => stageCancel(store, "jobs", { key })),
  };
}

/** The broker's clock moves only by the calls. */
const inJavaScript = (open) => async (name) => {
  const time = { now: 1_800_000_000_000 };
  const broker = await openBroker(name, { clock: { now: () => time.now, sleep: () => new Promise(() => {}) } });
  return { ...(await open(broker, time)), count: () => broker.pending("jobs").count(), close: () => broker.close() };
};

const inRust = async (name) => (await loadRust()).Level.open(name);

/** Times the last of `calls`, each batch on a new broker. `left`: the messages that they leave for each id. */
function side(open, { calls, left }, size) {
  const ids = Array.from({ length: size }, (_, n) => `item-${n}`);
  let batches;
  return {
    async before() {
      batches = [];
      while (batches.length < MANY / size) {
        const name = `bench-${crypto.randomUUID()}`;
        const subject = await open(name);
        for (const call of calls.slice(0, -1)) await subject[call](ids);
        batches.push({ name, subject });
      }
    },
    async work() {
      for (const { subject } of batches) await subject[calls.at(-1)](ids);
    },
    async after() {
      for (const { name, subject } of batches) {
        if (left !== undefined) check(await subject.count(), left * size, "the number of messages");
        await subject.close();
        await deleteBroker(name);
        await promised(indexedDB.deleteDatabase(`${name}-app`));
      }
    },
  };
}

const line = (id, title, open, job) => ({
  id,
  title,
  against: "ten times 100",
  goal: 0.9,
  floor: 0.5,
  run: ({ quick }, tell) => {
    const [bare, ours] = [FEW, MANY].map((size) => side(open, job, size));
    return interleave({ rounds: quick ? 1 : 3, warmUp: 1, operations: MANY, apart: true, bare, ours }, tell);
  },
});

/** Its id, title, subject, calls and `left`. Rust has those that do not move the clock. */
const JOBS = [
  ["saga-waits", "1 000 runs take a step and begin to wait", runs, ["start"]],
  ["saga-signals", "1 000 waiting runs get a signal and end", runs, ["start", "signal"]],
  ["saga-timeouts", "1 000 waiting runs time out and end", runs, ["start", "timeOut"]],
  ["series-begin", "1 000 series begin", series, ["repeat"], 1],
  ["series-again", "1 000 series are enqueued again, as at the start of an app", series, ["repeat", "repeat"], 1],
  ["series-due", "1 000 series are due", series, ["repeat", "dispatch"]],
  ["staged-keys", "stage and relay 1 000 messages with a key each", staged, ["stage"], 1],
  ["staged-sends", "stage and relay 1 000 messages of a dialog", staged, ["stageSend"], 1],
  ["staged-cancels", "stage and relay the cancels of 1 000 keys", staged, ["stage", "stageCancel"], 0],
];

export const LINES = JOBS.flatMap(([id, title, open, calls, left]) => {
  const ours = line(id, title, inJavaScript(open), { calls, left });
  const movesClock = calls.includes("timeOut") || calls.includes("dispatch");
  return movesClock ? [ours] : [ours, line(`rust-${id}`, `${title}, in Rust`, inRust, { calls, left })];
});

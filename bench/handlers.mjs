/** What an application runs all day: one message per handler call, against the loop that it would write with Dexie instead. */
import { deleteBroker, openBroker } from "pocket-broker";
import { perBuild, withBrokers } from "./builds.mjs";
import { withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { askWorker, check, once, OURS, PROBE, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";
import { withProbe } from "./probe.mjs";

const definitions = { queues: { rows: {} } };
export const ownKey = (n) => ({ key: `row-${n}` });

/** Reads the oldest rows, and deletes each after its handler, so that a crash loses none. */
async function dexieLoop(table, readers, handler) {
  for (;;) {
    const rows = await table.limit(readers).toArray();
    if (rows.length === 0) return;
    await Promise.all(
      rows.map(async (row) => {
        await handler(row);
        await table.delete(row.id);
      }),
    );
  }
}

export async function fill(broker, count, options, { isSingly = false, bodyOf = body } = {}) {
  const calls = [];
  for (let n = 0; n < count; n += 1) {
    calls.push(broker.enqueue("rows", bodyOf(n), options(n)));
    if (isSingly) await calls[n];
  }
  await Promise.all(calls);
}

export function draining(broker, operations, [handler, maxReaders], fill) {
  let handled;
  return {
    before: fill,
    work: async () => {
      ({ handled } = await broker.drain("rows", handler, { maxReaders }));
    },
    after: async () => {
      check(handled, operations, "messages handled");
      check(await broker.count("rows"), 0, "messages left");
    },
  };
}

export const NOTHING = { bodyOf: body, byHand: () => {}, handlerOf: () => () => {} };
/** Stored requests for a server that takes 20 ms. */
export const REQUESTS = {
  bodyOf: (n) => ({
    url: new URL("/bench-slow", location.href).href,
    method: "POST",
    headers: [["content-type", "application/json"]],
    body: JSON.stringify(body(n)),
  }),
  byHand: async ({ url, method, headers, body: sent }) =>
    check((await fetch(url, { method, headers, body: sent })).status, 200, "the status of an answer"),
  handlerOf: ({ replay }) => replay(),
};

/** Each reader handles a message and commits. `step(probe)` makes the requests of that commit. */
const probing = (probe, step, { readers, operations, job }) => ({
  before: () => probe.fill(operations),
  work: () =>
    Promise.all(
      Array.from({ length: readers }, async () => {
        for (let n = 0; n < operations; n += readers) {
          await job.byHand(job.bodyOf(n));
          await step(probe);
        }
      }),
    ),
  after: () => probe.cancel(),
});

/** `isSingly`: each message has a commit of its own, and so a record that its handler's commit must delete. */
function line({ readers, options, operations, isSingly = false, job = NOTHING, step, ...shown }) {
  const run = ({ rounds }, tell) =>
    withDurability("strict", () =>
      withProbe((probe) =>
        withBrokers(
          async (brokers) => {
            const db = new Dexie(`${brokers[OURS].name}-dexie`);
            db.version(1).stores({ rows: "++id" });
            const numbers = Array.from({ length: operations }, (_, n) => n);
            const sides = {
              Dexie: {
                before: () => db.rows.bulkAdd(numbers.map(job.bodyOf)),
                work: () => dexieLoop(db.rows, readers, job.byHand),
                after: async () => check(await db.rows.count(), 0, "rows left"),
              },
              ...perBuild((build, name) =>
                draining(brokers[name], operations, [job.handlerOf(build), readers], () =>
                  fill(brokers[name], operations, options, { isSingly, bodyOf: job.bodyOf }),
                ),
              ),
              ...(step && { [PROBE]: probing(probe, step, { readers, operations, job }) }),
            };
            return race({ rounds, operations, sides, rivals: ["Dexie"] }, tell).finally(() => db.delete());
          },
          { definitions },
        ),
      ),
    );
  return { ...shown, against: "a Dexie loop that deletes each row after its handler", run };
}

/** Drains 1 000 keys to warm up, 1 000, 10 000 and 1 000 again in a new worker. Its memory does not include that of filling the queues. */
async function drainBacklogs() {
  const [sizes, names] = [[1_000, 1_000, 10_000, 1_000], []];
  try {
    for (const size of sizes) {
      const broker = await openBroker(`bench-${crypto.randomUUID()}`, { definitions });
      names.push(broker.name);
      await fill(broker, size, ownKey).finally(() => broker.close());
    }
    const results = await askWorker("./drain-worker.mjs", names);
    check(results.map(({ handled }) => handled).join(), sizes.join(), "messages handled");
    const [, before, large, after] = results;
    return { time: once((before.ms + after.ms) / 2, large.ms), memory: once(before.mib, large.mib) };
  } finally {
    for (const name of names) await deleteBroker(name);
  }
}

/** One run serves the lines for time and memory. */
const backlogs = {
  results: undefined,
  release() {
    this.results = undefined;
  },
};

const backlogLine = (figure, shown) => ({
  ...shown,
  against: "1 000 keys",
  shared: backlogs,
  async run() {
    // A line that is run again needs a new figure.
    if (backlogs.results?.[figure] === undefined) backlogs.results = await drainBacklogs();
    const result = backlogs.results[figure];
    backlogs.results[figure] = undefined;
    return result;
  },
});

export const BACKLOG_LINES = [
  backlogLine("time", {
    id: "backlog",
    title: "handle 10 000 keys with 8 readers, per message",
    goal: 0.8,
    floor: 0.64,
  }),
  backlogLine("memory", {
    id: "backlog-memory",
    title: "WebAssembly memory after handling 10 000 keys, in MiB",
    goal: 0.9,
    floor: 0.72,
  }),
];

export const LINES = [
  line({
    id: "handle-one-key",
    title: "handle one key with one reader",
    readers: 1,
    options: () => ({ key: "row" }),
    operations: 200,
    step: (probe) => probe.changeLane(false),
    goal: 1,
    floor: 0.45,
  }),
  line({
    id: "handle-singly",
    title: "the same, if each message was enqueued by itself",
    readers: 1,
    options: () => ({ key: "row" }),
    operations: 100,
    isSingly: true,
  }),
  line({
    id: "handle-keys",
    title: "handle a key per message with one reader",
    readers: 1,
    options: ownKey,
    operations: 100,
    goal: 1.5,
    floor: 0.9,
  }),
  line({
    id: "handle-keys-8",
    title: "handle a key per message with 8 readers",
    readers: 8,
    options: ownKey,
    operations: 200,
    goal: 1,
    floor: 0.6,
  }),
  line({
    id: "handle-unordered-8",
    title: "handle unordered messages with 8 readers",
    readers: 8,
    options: () => ({ ordered: false }),
    operations: 200,
    goal: { chromium: 0.8, firefox: 1 },
    floor: { chromium: 0.64, firefox: 0.8 },
  }),
  line({
    id: "replay",
    title: "replay 200 requests with 4 readers, to a server that takes 20 ms",
    readers: 4,
    options: ownKey,
    operations: 200,
    job: REQUESTS,
    step: (probe) => probe.handleKey(),
    goal: 1,
    floor: 0.6,
  }),
];

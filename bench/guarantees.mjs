/** Delays, outcomes, safe handling and retention, against what an application would write with Dexie to have them. */
import { perBuild, withBrokers } from "./builds.mjs";
import { draining, fill, ownKey } from "./handlers.mjs";
import { withDurability } from "./libraries.mjs";
import { body, definitions, dialog } from "./lines.mjs";
import { check, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";
import { safeDexieLoop } from "./safe-dexie-loop.mjs";

/** @typedef {Partial<Record<"before" | "work" | "after", (round: number) => unknown>>} Side */
/**
 * @typedef {object} Job
 * @property {number} [operations] in one round
 * @property {Record<string, string>} stores Dexie's schema
 * @property {(db: import("dexie").Dexie) => Side} dexie
 * @property {Parameters<typeof withBrokers>[1]} [options] for `openBroker`
 * @property {(broker: import("pocket-broker").Broker) => Side} ours
 */

const HOUR = 3_600_000;
const OPERATIONS = 100;
const DUE = 1_000;
const ONE_QUEUE = { definitions: { queues: { rows: {} } } };

/** @param {number} [count] @returns {ReturnType<typeof body>[]} */
const bodies = (count = OPERATIONS) => Array.from({ length: count }, (_, n) => body(n));

/** @param {number} count @param {number} round @param {string} what @returns {void} */
const checkTotal = (count, round, what) => check(count, (round + 1) * OPERATIONS, what);

/** @param {Job} job @returns {import("./fetch-backlog.mjs").Run} */
function againstDexie({ operations = OPERATIONS, stores, dexie, options = ONE_QUEUE, ours }) {
  return ({ rounds }, tell) =>
    withDurability("strict", () =>
      withBrokers((brokers) => {
        const db = new Dexie(`bench-${crypto.randomUUID()}`);
        db.version(1).stores(stores);
        const sides = { Dexie: dexie(db), ...perBuild((_, name) => ours(brokers[name])) };
        return race({ rounds, operations, sides, rivals: ["Dexie"] }, tell).finally(() => db.delete());
      }, options),
    );
}

/** @type {Job} */
const enqueueDelayed = {
  stores: { rows: "++id" },
  dexie: (db) => ({
    async work() {
      for (const value of bodies()) await db.rows.add({ ...value, at: Date.now() + HOUR });
    },
    after: async (round) => checkTotal(await db.rows.count(), round, "the number of rows"),
  }),
  ours: (broker) => ({
    async work() {
      for (const value of bodies()) await broker.enqueue("rows", value, { delay: HOUR });
    },
    after: async (round) => checkTotal(await broker.delayed.count(), round, "the number of delayed messages"),
  }),
};

/** @param {{ n: number }} value @returns {{ saved: number }} */
const resultOf = ({ n }) => ({ saved: n });

/** @param {{ result?: { saved: number } }[]} outcomes @param {number} round @returns {void} */
const checkResults = (outcomes, round) =>
  checkTotal(outcomes.filter(({ result }) => result?.saved >= 0).length, round, "the number of results");

/** @type {Job} */
const handleOutcomes = {
  stores: { rows: "++id", outcomes: "id" },
  dexie: (db) => ({
    before: () => db.rows.bulkAdd(bodies()),
    async work() {
      for (;;) {
        const [row] = await db.rows.limit(1).toArray();
        if (!row) return;
        const result = await resultOf(row);
        await db.transaction("rw", db.rows, db.outcomes, () => {
          db.outcomes.put({ id: row.id, at: Date.now(), result });
          db.rows.delete(row.id);
        });
      }
    },
    after: async (round) => checkResults(await db.outcomes.toArray(), round),
  }),
  options: { definitions: { queues: { rows: { keepOutcomes: HOUR } } } },
  ours: (broker) => ({
    before: () => fill(broker, OPERATIONS, () => ({ key: "row" })),
    work: () => broker.drain("rows", ([message]) => resultOf(message.body), { maxReaders: 1 }),
    async after(round) {
      check(await broker.count("rows"), 0, "messages left");
      checkResults(await broker.outcomes("rows").toArray(), round);
    },
  }),
};

/** @type {Job} */
const handleSafely = {
  stores: { rows: "++id" },
  dexie(db) {
    let handled = 0;
    return {
      before: () => db.rows.bulkAdd(bodies().map((value) => ({ ...value, ...ownKey(value.n) }))),
      work: () => safeDexieLoop(db.rows, () => handled++),
      async after(round) {
        check(await db.rows.count(), 0, "rows left");
        checkTotal(handled, round, "rows handled");
      },
    };
  },
  ours: (broker) => draining(broker, OPERATIONS, [() => {}, 1], () => fill(broker, OPERATIONS, ownKey)),
};

/** @type {Job} */
const retained = {
  // A received row has no `unread`, and so no entry in the index.
  stores: { rows: "++id, unread" },
  dexie: (db) => ({
    async work() {
      for (const value of bodies()) {
        await db.rows.add({ body: value, unread: 1 });
        const received = await db.transaction("rw", db.rows, async () => {
          const row = await db.rows.where("unread").equals(1).first();
          db.rows.put({ id: row.id, body: row.body });
          return row;
        });
        check(received.body.n, value.n, "the row received");
      }
    },
    after: async (round) => checkTotal(await db.rows.count(), round, "the number of retained rows"),
  }),
  options: { definitions },
  ours(broker) {
    let conversation;
    return {
      async before() {
        conversation ??= await dialog(broker, "kept");
      },
      async work() {
        for (const value of bodies()) {
          await conversation.send("DEFAULT", value);
          const [received] = await broker.receive("kept-queue", { top: 1 });
          check(received.body.n, value.n, "the message received");
        }
      },
      after: async (round) =>
        checkTotal(await broker.count("kept-queue", { status: 0 }), round, "the number of retained messages"),
    };
  },
};

/** The time of a clock that never wakes the broker, so that only `poll` delivers. */
let now = 1_800_000_000_000;

/** @type {Job} */
const deliverDelayed = {
  operations: DUE,
  // With time in the primary key, one request deletes all due rows. A secondary index would need one for each.
  stores: { delayed: "[at+value.n]", rows: "++id" },
  dexie: (db) => ({
    before: () => db.delayed.bulkAdd(bodies(DUE).map((value) => ({ value, at: now + 1 + value.n }))),
    work() {
      now += DUE;
      return db.transaction("rw", db.delayed, db.rows, async () => {
        const due = db.delayed.where(":id").below([now + 1]);
        db.rows.bulkAdd((await due.toArray()).map(({ value }) => value));
        await due.delete();
      });
    },
    async after(round) {
      check(await db.delayed.count(), 0, "rows that wait");
      check(await db.rows.count(), (round + 1) * DUE, "rows delivered");
    },
  }),
  options: { ...ONE_QUEUE, clock: { now: () => now, sleep: () => new Promise(() => {}) } },
  ours: (broker) => ({
    before: () => fill(broker, DUE, (n) => ({ delay: 1 + n })),
    async work() {
      now += DUE;
      check(await broker.poll(), DUE, "messages that were due");
    },
    async after(round) {
      check(await broker.delayed.count(), 0, "messages that wait");
      check(await broker.count("rows"), (round + 1) * DUE, "messages delivered");
    },
  }),
};

export const LINES = [
  {
    id: "handle-keys-safe",
    title: "handle a key per message with one reader, safe from other tabs and crashes",
    against: "a Dexie loop with a Web Lock per key and a stored attempt count",
    floor: 0.9,
    run: againstDexie(handleSafely),
  },
  {
    id: "handle-outcomes",
    title: "handle one key with one reader, and keep each result",
    against: "a Dexie loop that stores the result and deletes the row in one transaction",
    goal: 0.8,
    floor: 0.35,
    run: againstDexie(handleOutcomes),
  },
  {
    id: "enqueue-delayed",
    title: "enqueue one at a time, with a delay",
    against: "Dexie's add",
    goal: { chromium: 0.65, firefox: 0.5 },
    floor: { chromium: 0.55, firefox: 0.45 },
    run: againstDexie(enqueueDelayed),
  },
  {
    id: "deliver-delayed",
    title: "deliver 1 000 delayed messages, each with a due time of its own",
    against: "a Dexie transaction that moves them from a table keyed by time",
    floor: { chromium: 0.9, firefox: 0.55 },
    run: againstDexie(deliverDelayed),
  },
  {
    id: "retained",
    title: "a send and a receive, with retention",
    against: "Dexie's add, and marking the oldest unread row as received",
    floor: 0.28,
    run: againstDexie(retained),
  },
];

/** What an application runs all day: one message per handler call, against the loop that it would write with Dexie instead. */
import { deleteBroker, openBroker } from "pocket-broker";
import { withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { check, OURS, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";

const definitions = { queues: { rows: {} } };
const ownKey = (n) => ({ key: `row-${n}` });

/** Reads the oldest rows, and deletes each after its handler, so that a crash loses none. */
async function dexieLoop(table, readers, handler) {
  for (;;) {
    const rows = await table.limit(readers).toArray();
    if (rows.length === 0) return;
    await Promise.all(rows.map(async (row) => {
      await handler(row);
      await table.delete(row.id);
    }));
  }
}

async function fill(broker, count, options, isSingly = false) {
  const calls = [];
  for (let n = 0; n < count; n += 1) {
    calls.push(broker.enqueue("rows", body(n), options(n)));
    if (isSingly) await calls[n];
  }
  await Promise.all(calls);
}

function draining(broker, operations, maxReaders, fill) {
  let handled;
  return {
    before: fill,
    work: async () => { ({ handled } = await broker.drain("rows", () => {}, { maxReaders })); },
    after: async () => {
      check(handled, operations, "messages handled");
      check(await broker.count("rows"), 0, "messages left");
    },
  };
}

async function withBroker(work) {
  const name = `bench-${crypto.randomUUID()}`;
  const broker = await openBroker(name, { definitions, durability: "strict" });
  try {
    return await work(broker);
  } finally {
    await broker.close();
    await deleteBroker(name);
  }
}

/** `isSingly`: each message has a commit of its own, and so a record that its handler's commit must delete. */
function line({ readers, options, operations, isSingly = false, ...shown }) {
  const run = ({ rounds }, tell) => withDurability("strict", () => withBroker(async (broker) => {
    const db = new Dexie(`${broker.name}-dexie`);
    db.version(1).stores({ rows: "++id" });
    const numbers = Array.from({ length: operations }, (_, n) => n);
    const sides = {
      Dexie: {
        before: () => db.rows.bulkAdd(numbers.map(body)),
        work: () => dexieLoop(db.rows, readers, () => {}),
        after: async () => check(await db.rows.count(), 0, "rows left"),
      },
      [OURS]: draining(broker, operations, readers, () => fill(broker, operations, options, isSingly)),
    };
    return race({ rounds, operations, sides, rivals: ["Dexie"] }, tell).finally(() => db.delete());
  }));
  return { ...shown, against: "a Dexie loop that deletes each row after its handler", run };
}

export const LINES = [
  line({ id: "handle-one-key", title: "handle one key with one reader", readers: 1, options: () => ({ key: "row" }), operations: 100, target: { chromium: 0.7, firefox: 0.9 } }),
  line({ id: "handle-keys", title: "handle a key per message with one reader", readers: 1, options: ownKey, operations: 100, target: { chromium: 0.33, firefox: 0.6 } }),
  line({ id: "handle-keys-8", title: "handle a key per message with 8 readers", readers: 8, options: ownKey, operations: 200, target: { chromium: 0.4, firefox: 0.9 } }),
  line({ id: "handle-unordered-8", title: "handle unordered messages with 8 readers", readers: 8, options: () => ({ ordered: false }), operations: 200, target: { chromium: 0.8, firefox: 1 } }),
];

/** A backlog that goes to a bulk endpoint, against the loop that an application would write with Dexie instead. */
import { fill, ownKey } from "./handlers.mjs";
import { perBuild, withBrokers } from "./builds.mjs";
import { withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { check, OURS, PROBE, race } from "./measure.mjs";
import { Dexie } from "./peers/dexie.js";
import { withProbe } from "./probe.mjs";

const KEYS = 2_000;
const TOP = 100;
/** A round takes about ten seconds, and varies little. */
const ROUNDS = 3;

const post = async (items) =>
  check(
    (await fetch("/bench-bulk", { method: "POST", body: JSON.stringify(items) })).status,
    200,
    "the status of an answer",
  );

async function dexieLoop(table) {
  for (;;) {
    const rows = await table.limit(TOP).toArray();
    if (rows.length === 0) return;
    await post(rows);
    await table.bulkDelete(rows.map(({ id }) => id));
  }
}

const runWith = (maxReaders) => (_, tell) =>
  withDurability("strict", () =>
    withProbe((probe) =>
      withBrokers(
        async (brokers) => {
          const db = new Dexie(`${brokers[OURS].name}-dexie`);
          db.version(1).stores({ rows: "++id" });
          const send = (messages) => post(messages.map(({ messageId, body: item }) => ({ id: messageId, ...item })));
          const sides = {
            Dexie: {
              before: () => db.rows.bulkAdd(Array.from({ length: KEYS }, (_, n) => body(n))),
              work: () => dexieLoop(db.rows),
              after: async () => check(await db.rows.count(), 0, "rows left"),
            },
            ...perBuild((_, name) => ({
              before: () => fill(brokers[name], KEYS, ownKey),
              work: () => brokers[name].drain("rows", send, { acrossKeys: true, top: TOP, maxReaders }),
              after: async () => check(await brokers[name].count("rows"), 0, "messages left"),
            })),
            ...(maxReaders === 1 && {
              [PROBE]: {
                before: () => probe.fill(KEYS),
                async work() {
                  for (let left = KEYS; left > 0; left -= TOP)
                    await probe.handleBatch(TOP, (runs) => post(runs.map(({ b }) => b)));
                },
              },
            }),
          };
          return race({ rounds: ROUNDS, warmUp: 1, operations: KEYS, sides, rivals: ["Dexie"] }, tell).finally(() =>
            db.delete(),
          );
        },
        { definitions: { queues: { rows: {} } } },
      ),
    ),
  );

const against = "a Dexie loop of limit, fetch and bulkDelete";

export const LINES = [
  {
    id: "batches",
    title: "send 2 000 keys in batches of 100, to a server that takes 100 ms",
    against,
    goal: 1,
    floor: 0.45,
    run: runWith(1),
  },
  {
    id: "batches-4",
    title: "the same with 4 readers",
    against,
    goal: 1,
    floor: { chromium: 0.6, firefox: 0.75 },
    run: runWith(4),
  },
];

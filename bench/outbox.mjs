/** Lines of the transactional outbox: staging one message, and relaying a backlog. */
import { deleteBroker, openBroker } from "pocket-broker";
import { openOutbox } from "../pkg/dist/outbox.js";
import { BARE, LIBRARIES, withDurability } from "./libraries.mjs";
import { body } from "./lines.mjs";
import { askWorker, check, once, OURS, race } from "./measure.mjs";
import { coldStart } from "./rivals.mjs";
import { Staging } from "./staging.mjs";

const unique = () => `bench-${crypto.randomUUID()}`;

function enqueueLine(id, rival, marks) {
  const run = async (rounds, tell) => {
    const [operations, name, peerName] = [100, unique(), unique()];
    const [outbox, peer] = [await openOutbox(name), await LIBRARIES[rival](peerName)];
    const side = (add, count) => ({
      work: async (round) => {
        for (let n = 0; n < operations; n += 1) await add(body(round * operations + n));
      },
      after: async (round) => check(await count(), (round + 1) * operations, "the number of records"),
    });
    try {
      const sides = {
        [OURS]: side((value) => outbox.enqueue("rows", value), outbox.count),
        [rival]: side(peer.add, peer.count),
      };
      return await race({ rounds, operations, sides, rivals: [rival] }, tell);
    } finally {
      await peer.close();
      indexedDB.deleteDatabase(peerName);
      await deleteBroker(name);
    }
  };
  return {
    id,
    title: "one awaited outbox.enqueue",
    against: rival,
    ...marks,
    run: ({ rounds }, tell) => withDurability("strict", () => run(rounds, tell)),
  };
}

function relayLine({ operations, ...shown }) {
  const side = (work, after) => {
    let staging;
    let broker;
    return {
      before: async () => {
        staging = await Staging.filled(operations, body);
        broker = await openBroker(unique(), { definitions: { queues: { rows: {} } } });
      },
      work: () => work(staging, broker),
      after: async () => {
        check(await staging.count(), 0, "the number of staged records");
        await after?.(broker);
        await Promise.all([staging.delete(), deleteBroker(broker.name)]);
      },
    };
  };
  const relay = async (staging, broker) => {
    const running = broker.relay(staging.source);
    await running.idle();
    await running.stop();
  };
  const sides = () => ({
    [BARE]: side(async (staging) => check(await staging.takeAll(1_000), operations, "the number of records read")),
    [OURS]: side(relay, async (broker) => check(await broker.count("rows"), operations, "the number of messages")),
  });
  return {
    ...shown,
    against: "getAll(1 000) + delete range until empty",
    run: (_, tell) => race({ rounds: 5, warmUp: 1, operations, sides: sides(), rivals: [BARE] }, tell),
  };
}

/** The MiB of WebAssembly memory in a new worker after it has relayed a backlog. That memory never shrinks, so this is its peak. */
const memoryFor = async (records) => (await askWorker("./relay-memory.mjs", records)) / 2 ** 20;

export const LINES = [
  enqueueLine("outbox", BARE, { goal: 0.9, floor: 0.5 }),
  enqueueLine("outbox-dexie", "Dexie", { goal: 1, floor: 0.8 }),
  {
    id: "outbox-cold-start",
    title: "import, open, first outbox.enqueue",
    against: "Dexie",
    goal: 1,
    floor: 0.8,
    run: ({ rounds }, tell) =>
      race(
        { rounds, operations: 1, rivals: ["Dexie"], sides: { [OURS]: coldStart("outbox"), Dexie: coldStart("Dexie") } },
        tell,
      ),
  },
  relayLine({ id: "relay", title: "relay 10 000 records", operations: 10_000, goal: 0.5, floor: 0.4 }),
  {
    id: "relay-memory",
    title: "WebAssembly memory after relaying a large backlog, in MiB",
    against: "a backlog of 10 000",
    goal: 0.9,
    floor: 0.72,
    run: async ({ largest }) => once(await memoryFor(10_000), await memoryFor(largest)),
  },
];

/** Lines about the main thread: the longest time for which a large call keeps timers from running. */
import { deleteBroker, openBroker } from "pocket-broker";
import { body } from "./lines.mjs";
import { check, median } from "./measure.mjs";

/** From so many milliseconds on, browsers call a task long. */
const LONG_TASK = 50;
const ROUNDS = 3;

export async function longestPause(work) {
  let [last, longest] = [performance.now(), 0];
  const tick = () => {
    longest = Math.max(longest, performance.now() - last);
    last = performance.now();
  };
  const timer = setInterval(tick);
  await work().finally(() => clearInterval(timer));
  tick();
  return longest;
}

/** Random, since browsers compress what they store. */
function noise(length) {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
  return bytes;
}

/** `around(measure)` sets the work up, and calls `measure` with a function that resolves with the longest pause of one round. */
export const pauseLine = (shown, around) => ({
  ...shown,
  against: `a long task, ${LONG_TASK} ms`,
  run: (_, tell) => around(async (once) => {
    const pauses = [];
    for (let round = 1; round <= ROUNDS; round += 1) {
      pauses.push(await once());
      tell(round, ROUNDS);
    }
    const ratios = pauses.map((ms) => LONG_TASK / ms);
    return { ratio: median(ratios), lowest: Math.min(...ratios), highest: Math.max(...ratios), rounds: ROUNDS, bareMs: LONG_TASK, oursMs: median(pauses) };
  }),
});

const line = (id, what, count, make) => pauseLine({ id, title: `the longest pause of the page while it receives ${what} at once` }, async (measure) => {
  const broker = await openBroker(`bench-${crypto.randomUUID()}`, { maxMessageBytes: 2 ** 27, definitions: { queues: { rows: {} } } });
  try {
    const value = make();
    return await measure(async () => {
      await Promise.all(Array.from({ length: count }, () => broker.enqueue("rows", value)));
      let rows;
      const pause = await longestPause(async () => { rows = await broker.receive("rows", { top: count }); });
      check(rows.filter((row) => row.body.length === value.length).length, count, "whole messages");
      return pause;
    });
  } finally {
    await deleteBroker(broker.name);
  }
});

const DIALOG = { from: "Shop", to: "Depot", contract: "Orders" };
const RETAINING = {
  messageTypes: { Order: "none" },
  contracts: { Orders: { Order: "initiator" } },
  queues: { shop: { retention: true }, depot: {} },
  services: { Shop: { queue: "shop" }, Depot: { queue: "depot", contracts: ["Orders"] } },
};
const HISTORY = 10_000;

/** `work` gets a conversation that retains so many messages, and resolves with their number. */
const historyLine = (id, what, work) => pauseLine({ id, title: `the longest pause of the page while it ${what}` }, async (measure) => {
  const broker = await openBroker(`bench-${crypto.randomUUID()}`, { durability: "relaxed", definitions: RETAINING });
  try {
    const conversations = await Promise.all(Array.from({ length: ROUNDS }, () => broker.beginDialog(DIALOG)));
    // They take turns, so each message gets a record of its own, as if it had its own commit.
    for (let from = 0; from < HISTORY; from += 100) {
      const sends = (_, index) => conversations.map((conversation) => conversation.send("Order", body(from + index)));
      await Promise.all(Array.from({ length: 100 }, sends).flat());
    }
    return await measure(async () => {
      const conversation = conversations.pop();
      let count;
      const pause = await longestPause(async () => { count = await work(broker, conversation); });
      check(count, HISTORY, "messages");
      return pause;
    });
  } finally {
    await deleteBroker(broker.name);
  }
});

export const LINES = [
  line("pause-many", "10 000 messages", 10_000, () => body(0)),
  line("pause-large", "200 messages of 2 MB", 200, () => noise(2e6)),
  line("pause-huge", "a body of 100 MB", 1, () => noise(1e8)),
  historyLine("pause-archive", "archives a conversation of 10 000 messages", async (_, conversation) => (await conversation.end({ archive: true })).archived),
  historyLine("pause-retained", "reads 10 000 retained messages in a transaction", (broker, conversation) =>
    broker.transaction(async (tx) => (await tx.retained({ conversation }).toArray()).length)),
];

/** Lines of growth: a send and a receive cost the same, however much the database holds. */
import { deleteBroker, openBroker } from "pocket-broker";
import { body, definitions, dialog, messages } from "./lines.mjs";
import { check, race } from "./measure.mjs";

const PIECE = 5_000;
const NEVER = 4e12;

/** How to add so many of a kind, and how to count them. */
const KINDS = {
  messages: {
    add: (_, conversation, count) => conversation.sendMany(messages(count)),
    count: (broker) => broker.count("kept-queue", { status: 1 }),
  },
  "delayed messages": {
    add: (_, conversation, count) => conversation.sendMany(messages(count), { deliverAt: NEVER }),
    count: (broker) => broker.delayed.count(),
  },
  "retained rows": {
    add: (broker, conversation, count) => conversation.sendMany(messages(count)).then(() => broker.receive("kept-queue", { top: count })),
    count: (broker) => broker.count("kept-queue", { status: 0 }),
  },
  conversations: {
    add: (broker, _, count) => Promise.all(Array.from({ length: count }, () => dialog(broker, "kept"))),
    // Without the one that the work is done on.
    count: async (broker) => (await broker.stats()).openConversations.SO - 1,
  },
};

const label = (size) => `with ${size.toLocaleString("en")}`;

export const LINES = Object.entries(KINDS).map(([kind, { add, count }]) => ({
  id: `growth-${kind.split(" ")[0]}`,
  title: `a send and a receive beside many ${kind}`,
  against: "beside 10",
  goal: 0.67,
  floor: 0.54,
  async run({ rounds, largest }, tell) {
    const operations = 20;
    const [brokers, sides] = [[], {}];
    try {
      for (const size of new Set([10, 1_000, 100_000, largest].filter((each) => each <= largest))) {
        const broker = await openBroker(`bench-${crypto.randomUUID()}`, { definitions });
        brokers.push(broker);
        const conversation = await dialog(broker, "kept");
        for (let done = 0; done < size; done += PIECE) await add(broker, conversation, Math.min(PIECE, size - done));
        check(await count(broker), size, kind);
        sides[label(size)] = {
          async work() {
            for (let n = 0; n < operations; n += 1) {
              await conversation.send("DEFAULT", body(n));
              check((await broker.receive("kept-queue", { top: 1 })).length, 1, "messages received");
            }
          },
        };
      }
      return await race({ rounds, operations, sides, ours: label(largest), rivals: [label(10)] }, tell);
    } finally {
      for (const { name } of brokers) await deleteBroker(name);
    }
  },
}));

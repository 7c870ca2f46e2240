/** What the lines share, and lines against the package with less to carry. Each opens databases of its own, works in rounds, checks that the work was done, and deletes them. */
import { deleteBroker, openBroker } from "pocket-broker";
import { check, interleave } from "./measure.mjs";

/** About 200 bytes as structured clone writes them. */
export const body = (n) => ({ n, dish: "a bowl of soup with bread", price: 12.5, when: 1_700_000_000_000 + n, note: "no onions, extra pepper, and the bread on a plate of its own, please".padEnd(90, ".") });
const bodies = (count, from = 0) => Array.from({ length: count }, (_, index) => body(from + index));
export const messages = (count, from = 0) => bodies(count, from).map((each) => ({ messageType: "DEFAULT", body: each }));

const QUEUES = ["plain", "kept", "small", "large"];
export const definitions = {
  queues: Object.fromEntries(QUEUES.map((name) => [`${name}-queue`, { retention: name === "kept" }])),
  services: { Sender: { queue: "sender-queue" }, ...Object.fromEntries(QUEUES.map((name) => [name, { queue: `${name}-queue`, contracts: ["DEFAULT"] }])) },
};
definitions.queues["sender-queue"] = {};

/** Runs `work` on a broker of its own, and deletes it. */
export async function withBroker(work, options = { definitions }) {
  const broker = await openBroker(`bench-${crypto.randomUUID()}`, options);
  try {
    return await work(broker);
  } finally {
    await broker.close();
    await deleteBroker(broker.name);
  }
}

export const dialog = (broker, to) => broker.beginDialog({ from: "Sender", to });

/** Ends both sides, so that the next round begins with an empty queue. */
async function finish(broker, conversation) {
  const far = (await broker.conversations({ conversationId: conversation.conversationId }).toArray()).find((row) => !row.isInitiator);
  await conversation.end();
  if (far) await broker.endConversation(far.conversationHandle);
}

async function takeAll(broker, queue, top) {
  let taken = 0;
  for (let batch = await broker.receive(queue, { top }); batch.length > 0; batch = await broker.receive(queue, { top })) {
    check(batch[0].body.n, taken, "the next message");
    taken += batch.length;
  }
  return taken;
}

export const LINES = [
  {
    id: "retention",
    title: "receive top 100 with retention on",
    against: "the same with retention off",
    goal: 0.95,
    floor: 0.76,
    run: ({ rounds, quick }, tell) => withBroker(async (broker) => {
      const total = quick ? 1_000 : 3_000;
      const side = (name, left) => {
        let conversation;
        let taken = 0;
        return {
          before: async () => { conversation = await dialog(broker, name); await conversation.sendMany(messages(total)); },
          work: async () => { taken = await takeAll(broker, `${name}-queue`, 100); },
          after: async () => {
            check(taken, total, `messages received from ${name}`);
            check(await broker.count(`${name}-queue`, { status: 0 }), left, `retained rows of ${name}`);
            await finish(broker, conversation);
          },
        };
      };
      return interleave({ rounds, operations: total / 100, bare: side("plain", 0), ours: side("kept", total) }, tell);
    }),
  },
  {
    id: "depth",
    title: "one receive from a queue holding 100 000 messages",
    against: "from a queue holding 100",
    goal: 0.8,
    floor: 0.64,
    run: ({ rounds }, tell) => withBroker(async (broker) => {
      const operations = 40;
      const side = async (name, count, each) => {
        const dialogs = [];
        for (let made = 0; made < count; made += 1) {
          dialogs.push(await dialog(broker, name));
          await dialogs[made].sendMany(messages(each));
        }
        const queue = `${name}-queue`;
        check(await broker.count(queue, { status: 1 }), count * each, `messages in ${name}`);
        let taken = 0;
        return {
          work: async () => {
            taken = 0;
            for (let n = 0; n < operations; n += 1) taken += (await broker.receive(queue, { top: 1 })).length;
          },
          after: async (round) => {
            check(taken, operations, `messages received from ${name}`);
            await dialogs[round % count].sendMany(messages(operations));
            check(await broker.count(queue, { status: 1 }), count * each, `messages in ${name} after the refill`);
          },
        };
      };
      const small = await side("small", 1, 100);
      const large = await side("large", 100, 1_000);
      return interleave({ rounds, operations, bare: small, ours: large }, tell);
    }),
  },
];

/** Several tabs against one. */
import { openBroker } from "pocket-broker";
import { dialog, messages, withBroker } from "./lines.mjs";
import { check, interleave } from "./measure.mjs";
import { openTabs } from "./tabs.mjs";

const begin = (broker, to, count) => Promise.all(Array.from({ length: count }, () => dialog(broker, to)));

// These run in the tabs.
let own;
export const open = async (name) => { own = await openBroker(name); };
export const drain = async (queue) => (await own.drain(queue, () => {}, { top: 10 })).handled;

export const LINES = [
  {
    id: "tabs",
    title: "4 tabs empty one queue together",
    against: "one tab does it",
    goal: 0.9,
    floor: 0.4,
    run: ({ rounds }, tell) => withBroker(async (broker) => {
      const [conversations, each, tabs] = [40, 25, 4];
      const total = conversations * each;
      const others = await openTabs(tabs, import.meta.url);
      const side = async (service, taking) => {
        const [queue, dialogs] = [`${service}-queue`, await begin(broker, service, conversations)];
        let handled;
        return {
          before: () => Promise.all(dialogs.map((conversation) => conversation.sendMany(messages(each)))),
          work: async () => { handled = await others.call("drain", queue, taking); },
          after: async () => {
            check(handled.reduce((sum, count) => sum + count), total, `messages handled from ${queue}`);
            check(handled.filter((count) => count > 0).length, taking, "tabs that took part");
            check(await broker.count(queue), 0, `messages left in ${queue}`);
          },
        };
      };
      try {
        await others.call("open", broker.name);
        return await interleave({ rounds, operations: total, bare: await side("small", 1), ours: await side("large", tabs) }, tell);
      } finally {
        others.close();
      }
    }),
  },
];

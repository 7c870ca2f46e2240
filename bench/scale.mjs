/** Several tabs against one. */
import { dialog, messages, withBroker } from "./lines.mjs";
import { check, interleave } from "./measure.mjs";
import { openTabs } from "./tabs.mjs";

const begin = (broker, to, count) => Promise.all(Array.from({ length: count }, () => dialog(broker, to)));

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
      const others = await openTabs(tabs, broker.name);
      const side = async (service, taking) => {
        const [queue, dialogs] = [`${service}-queue`, await begin(broker, service, conversations)];
        let handled;
        return {
          before: () => Promise.all(dialogs.map((conversation) => conversation.sendMany(messages(each)))),
          work: async () => { handled = await others.drain(taking, queue); },
          after: async () => {
            check(handled.reduce((sum, own) => sum + own), total, `messages handled from ${queue}`);
            check(handled.filter((own) => own > 0).length, taking, "tabs that took part");
            check(await broker.count(queue), 0, `messages left in ${queue}`);
          },
        };
      };
      try {
        return await interleave({ rounds, operations: total, bare: await side("small", 1), ours: await side("large", tabs) }, tell);
      } finally {
        others.close();
      }
    }),
  },
];

import type { TemplateResult } from "lit-html";
import { openBroker, watch } from "pocket-broker";
import { stayConnected } from "./connect";
import { basketsOf, contracts, messageTypes, type Order } from "./ordering";
import { basketSection, button, label, orderItem, showBaskets, showConnection, showProblem, signIn } from "./page";

async function main(): Promise<void> {
  const account = signIn();
  const broker = await openBroker(account, {
    definitions: {
      messageTypes,
      contracts,
      queues: { kitchen: { retention: true } },
      services: { Kitchen: { queue: "kitchen", contracts: ["Ordering"] } },
    },
  });
  // The page shows the retained orders. When the customer ends a conversation, the broker ends this side too.
  broker.activate("kitchen", { Order() {} });

  function itemOf(order: Order): TemplateResult {
    if (order.isReady) return orderItem(order, "ready", label("Ready"));
    const answer = () => broker.send(order, "Ready", { order: order.messageSequenceNumber });
    return orderItem(order, "kitchen", button("Mark as ready", answer));
  }

  watch(broker, (views) => views.select("kitchen").toArray()).subscribe((rows) => {
    if (rows) showBaskets(basketsOf(rows), (basket) => basketSection(basket, basket.orders.map(itemOf)));
  });

  await stayConnected(broker, { token: account, onState: showConnection });
}

main().catch(showProblem);

import { openBroker, SystemMessage, type Transport, watch } from "pocket-broker";
import { stayConnected } from "./connect";
import { type Basket, basketsOf, contracts, messageTypes, type Order } from "./ordering";
import {
  attempt,
  basketSection,
  button,
  find,
  label,
  orderItem,
  showBaskets,
  showConnection,
  showProblem,
  signIn,
} from "./page";

const STATES = {
  device: "Saved on this device",
  server: "Handed to the server",
  kitchen: "In the kitchen",
  ready: "Ready",
  failed: "Failed",
};

const receipt = (messageId: string): string => `at-server/${messageId}`;

/**
 * Notes each order that the server has stored. The transmission queue cannot tell: it lists an order until the kitchen
 * has it, and its status says "handed over" as soon as an attempt begins.
 */
function withReceipts(transport: Transport, onReceipt: () => void): Transport {
  return {
    ...transport,
    async send(envelopes, context) {
      const results = await transport.send(envelopes, context);
      for (const [index, { messageId, messageType }] of envelopes.entries()) {
        if (messageType === "Order" && results[index]?.status === "accepted") localStorage[receipt(messageId)] = "yes";
      }
      onReceipt();
      return results;
    },
  };
}

function stateOf(order: Order, { messages }: Basket, unacknowledged: Set<string>): keyof typeof STATES {
  if (order.isReady) return "ready";
  if (messages.some((message) => message.messageTypeName === SystemMessage.Error)) return "failed";
  if (!unacknowledged.has(order.messageId)) return "kitchen";
  return receipt(order.messageId) in localStorage ? "server" : "device";
}

async function main(): Promise<void> {
  const account = signIn();
  // An instance id belongs to one account, so each account has its own broker.
  const broker = await openBroker(account, {
    definitions: {
      messageTypes,
      contracts,
      queues: { counter: { retention: true } },
      services: { Counter: { queue: "counter" } },
    },
  });
  // The page shows the retained messages. Without a function for Error, a failed basket would end and disappear.
  broker.activate("counter", { Ready() {}, [SystemMessage.Error]() {} });

  function sendBasket(dishes: string[]): Promise<void> {
    return broker.transaction(async (tx) => {
      const dialog = await tx.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" });
      for (const dish of dishes) await dialog.send("Order", { dish });
    });
  }

  async function clear({ handle, orders }: Basket): Promise<void> {
    await broker.endConversation(handle);
    for (const { messageId } of orders) localStorage.removeItem(receipt(messageId));
  }

  const live = watch(broker, async (views) => ({
    baskets: basketsOf(await views.select("counter").toArray()).reverse(),
    unacknowledged: new Set((await views.transmissionQueue().toArray()).map((row) => row.messageId)),
  }));

  function draw(): void {
    const snapshot = live.getSnapshot();
    if (!snapshot) return;
    const { baskets, unacknowledged } = snapshot;
    showBaskets(baskets, (basket) => {
      const states = basket.orders.map((order) => stateOf(order, basket, unacknowledged));
      const items = basket.orders.map((order, index) => orderItem(order, states[index], label(STATES[states[index]])));
      const isOver = states.every((state) => state === "ready" || state === "failed");
      return basketSection(basket, items, isOver ? button("Clear", () => clear(basket)) : undefined);
    });
  }
  live.subscribe(draw);
  // Another tab may be the one that transmits.
  addEventListener("storage", draw);

  const form = find<HTMLFormElement>("form");
  const input = find<HTMLInputElement>("input");
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (input.readOnly) return;
    const dishes = input.value
      .split(",")
      .map((dish) => dish.trim())
      .filter(Boolean);
    // Disabling the button would take its focus.
    input.readOnly = true;
    await attempt(() => sendBasket(dishes).then(() => form.reset()));
    input.readOnly = false;
  });
  find<HTMLButtonElement>("form button").disabled = false;

  await stayConnected(broker, {
    token: account,
    onState: showConnection,
    wrap: (transport) => withReceipts(transport, draw),
  });
}

main().catch(showProblem);

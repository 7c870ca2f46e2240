import { openBroker } from "pocket-broker";

/** Opens the kitchen's broker, which answers the orders that come through `port`. */
export async function openKitchen(port) {
  const broker = await openBroker("kitchen", {
    definitions: { queues: { orders: {} }, services: { Kitchen: { queue: "orders", contracts: ["DEFAULT"] } } },
  });

  const transport = {
    async send(envelopes) {
      port.postMessage(JSON.stringify(envelopes));
      return envelopes.map(() => ({ status: "accepted" }));
    },
    listen(deliver) {
      port.onmessage = async ({ data }) => {
        const deliveries = await deliver(JSON.parse(data));
        const answers = deliveries.flatMap(({ acknowledgement, reply }) => acknowledgement ?? reply ?? []);
        if (answers.length > 0) port.postMessage(JSON.stringify(answers));
      };
    },
  };
  await broker.route({ service: "Counter", transport });

  broker.activate("orders", async ([{ conversationHandle, messageTypeName, body }], tx) => {
    if (messageTypeName === "DEFAULT")
      await tx.send(conversationHandle, "DEFAULT", { id: body.id, text: `Your ${body.dish} is ready` });
    else await tx.endConversation(conversationHandle);
  });
  return broker;
}

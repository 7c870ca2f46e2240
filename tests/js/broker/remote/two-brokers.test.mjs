/** Conversations between two brokers, over transports that lose, repeat, delay and reorder. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("a conversation between two brokers: order, retention on both sides, replies, and a clean end", async (h, pb) => {
  const definitions = (queue, service) => ({
    messageTypes: { Order: "none", Confirm: "none" }, contracts: { Sale: { Order: "initiator", Confirm: "target" } },
    queues: { [queue]: { retention: true } }, services: { [service]: { queue, contracts: ["Sale"] } },
  });
  const shop = await h.open({ definitions: definitions("till", "Shop") });
  const bank = await h.open({ definitions: definitions("vault", "Bank") });
  const wire = h.pair();
  const routes = [await shop.route({ service: "Bank", transport: wire.left }), await bank.route({ service: "*", transport: wire.right })];
  const conversation = await shop.beginDialog({ from: "Shop", to: "Bank", contract: "Sale" });
  await conversation.sendMany([0, 1, 2].map((body) => ({ messageType: "Order", body: { n: body, at: new Date(body) } })));
  const orders = [];
  const bankSide = bank.activate("vault", {
    Order: async (message, tx) => { orders.push(message.body.n); await tx.send(message, "Confirm", { of: message.body.n }); },
  });
  const confirmed = [];
  const shopSide = shop.activate("till", {
    Confirm: async (message, tx) => { confirmed.push(message.body.of); if (confirmed.length === 3) await tx.endConversation(message); },
  });
  await h.until(() => confirmed.length === 3);
  h.equal([orders, confirmed], [[0, 1, 2], [0, 1, 2]]);
  // The EndDialog without a handler is answered with END: the initiator goes, the target is shown as CD for half an hour.
  await h.until(async () => (await bank.conversations().toArray())[0]?.state === "CD");
  await h.until(async () => (await shop.conversations().toArray()).length === 0);
  h.equal([await shop.count("till"), await bank.count("vault")], [0, 0], "retained rows go with the ends");
  const [end] = await bank.conversations().toArray();
  h.equal([end.conversationId, end.isInitiator, end.farBrokerInstance], [conversation.conversationId, false, shop.instanceId]);
  for (const broker of [shop, bank]) h.equal((await broker.stats()).transmissionQueued, 0);
  await Promise.all([bankSide.stop(), shopSide.stop(), ...routes.map((route) => route.remove())]);
});

inPage("exactly once and in order over a wire that loses, repeats, delays and reorders", async (h, pb) => {
  const definitions = (queue, service) => ({ queues: { [queue]: {} }, services: { [service]: { queue, contracts: ["DEFAULT"] } } });
  const shop = await h.open({ definitions: definitions("till", "Shop") });
  const bank = await h.open({ definitions: definitions("vault", "Bank") });
  const wire = h.pair({ bad: 0.3 });
  await shop.route({ service: "Bank", transport: wire.left, batch: 7 });
  await bank.route({ service: "Shop", transport: wire.right, batch: 5 });
  const conversations = await Promise.all([1, 2, 3, 4].map(() => shop.beginDialog({ from: "Shop", to: "Bank" })));
  const got = new Map();
  const back = new Map();
  const keep = (map, message) => { map.set(message.conversationId, [...map.get(message.conversationId) ?? [], message.body]); };
  bank.activate("vault", { DEFAULT: async (message, tx) => { keep(got, message); await tx.send(message, "DEFAULT", message.body); } }, { maxReaders: 4 });
  shop.activate("till", { DEFAULT: (message) => { keep(back, message); } }, { maxReaders: 4 });
  const numbers = Array.from({ length: 40 }, (_, index) => index);
  for (const number of numbers) await shop.send(conversations, "DEFAULT", number);
  await h.until(() => conversations.every(({ conversationId }) => back.get(conversationId)?.length === numbers.length), "all replies", 60_000);
  for (const { conversationId } of conversations) h.equal([got.get(conversationId), back.get(conversationId)], [numbers, numbers]);
  h.ok(wire.lost > 0 && wire.repeated > 0 && wire.reordered > 0, JSON.stringify(wire));
});

inPage("a body that is too large for the far broker fails the conversation on both sides", async (h, pb) => {
  const definitions = (service) => ({ queues: { inbox: {} }, services: { [service]: { queue: "inbox", contracts: ["DEFAULT"] } } });
  const [shop, bank] = [await h.open({ definitions: definitions("Shop") }), await h.open({ definitions: definitions("Bank") })];
  const wire = h.pair();
  await shop.route({ service: "*", transport: wire.left });
  await bank.route({ service: "*", transport: wire.right });
  const conversation = await shop.beginDialog({ from: "Shop", to: "Bank" });
  await conversation.send("DEFAULT", "small");
  const [first] = await bank.receive("inbox", { timeout: 20_000 });
  await bank.send(first, "DEFAULT", "x".repeat(4_200_000));
  for (const broker of [bank, shop]) {
    const [error] = await broker.receive("inbox", { timeout: 20_000 });
    h.equal([error?.messageTypeName, error?.body.code], [pb.SystemMessage.Error, -9615]);
    h.match(error.body.description, /too large/);
  }
  await h.until(async () => (await bank.stats()).transmissionQueued === 0);
});

/** Conversations over NATS whose two sides are not online together. */
import { after, before } from "node:test";
import { allowErrors, inPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(
  async () => {
    scripts.set("/nats-client.js", await natsClient());
    server = await startNats();
    scripts.set("/nats-url.js", `export default ${JSON.stringify(server.url)};`);
  },
  { timeout: 120_000 },
);

after(() => server?.close());

inPage("a kitchen that opens later lists the orders of two customers in the server's order", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names } = await n.server();
  const customers = await Promise.all([1, 2].map(() => n.device(h, "Counter", url, names)));
  // Turns of one order each, then runs of several.
  const turns = [0, 1, 0, 1, 0, 1, 1, 1, 0, 0, 1, 0];
  for (const [order, turn] of turns.entries()) {
    const { broker } = customers[turn];
    await (await broker.beginDialog({ from: "Counter", to: "Kitchen" })).send("DEFAULT", order);
    await broker.transmit();
  }
  const kitchen = await n.device(h, "Kitchen", url, names);
  await h.until(async () => (await kitchen.inbox()).length === turns.length, "all orders");
  h.equal(h.bodies(await kitchen.inbox()), [...turns.keys()]);
});

inPage("the orders of baskets that take turns are listed in the server's order", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names } = await n.server();
  const customers = await Promise.all([1, 2].map(() => n.device(h, "Counter", url, names)));
  const baskets = [];
  for (const { broker } of [...customers, customers[1]])
    baskets.push({ broker, dialog: await broker.beginDialog({ from: "Counter", to: "Kitchen" }) });
  const turns = [0, 1, 0, 1, 2, 1, 2, 0, 2, 1];
  for (const [order, turn] of turns.entries()) {
    await baskets[turn].dialog.send("DEFAULT", order);
    await baskets[turn].broker.transmit();
  }
  const kitchen = await n.device(h, "Kitchen", url, names);
  await h.until(async () => (await kitchen.inbox()).length === turns.length, "all orders");
  h.equal(h.bodies(await kitchen.inbox()), [...turns.keys()]);
});

inPage("one of two kitchens gets three orders and the end, in order, after the customer has left", async (h, pb) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  const customer = await n.device(h, "Counter", url, names);
  for (let count = 0; count < 10; count += 1) {
    const dialog = await customer.broker.beginDialog({ from: "Counter", to: "Kitchen" });
    for (const dish of ["soup", "fish", "cake"]) await dialog.send("DEFAULT", dish);
    await dialog.end();
  }
  await customer.broker.transmit();
  await customer.close();

  const kitchens = await Promise.all([1, 2].map(() => n.device(h, "Kitchen", url, names)));
  const rows = async () => (await Promise.all(kitchens.map(({ inbox }) => inbox()))).flat();
  await h.until(async () => (await rows()).filter(({ status }) => status === 1).length === 40, "all messages");
  const byEndpoint = new Map();
  for (const { conversationHandle, messageTypeName, body } of await rows())
    byEndpoint.set(conversationHandle, [...(byEndpoint.get(conversationHandle) ?? []), body ?? messageTypeName]);
  h.equal([...byEndpoint.values()], Array(10).fill(["soup", "fish", "cake", pb.SystemMessage.EndDialog]));

  const returned = await n.device(h, "Counter", url, names, customer.broker.name);
  await h.until(returned.isDrained, "the acknowledgements");
  await n.empty(connection, names.stream);
  h.equal(
    [...kitchens, returned].map(({ errors }) => errors),
    [[], [], []],
  );
});

inPage("so does a kitchen that the customer has named", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names } = await n.server();
  const away = await n.device(h, "Kitchen", url, names);
  const { instanceId, name } = away.broker;
  await away.close();
  const customer = await n.device(h, "Counter", url, names);
  const dialog = await customer.broker.beginDialog({ from: "Counter", to: "Kitchen", toBroker: instanceId });
  for (const dish of ["soup", "fish"]) await dialog.send("DEFAULT", dish);
  await customer.broker.transmit();
  await customer.close();
  const kitchen = await n.device(h, "Kitchen", url, names, name);
  await h.until(async () => (await kitchen.inbox()).length === 2, "both orders", 40_000);
  h.equal(
    (await kitchen.inbox()).map(({ body }) => body),
    ["soup", "fish"],
  );
});

inPage(
  "an early message whose first never comes leaves the stream unacknowledged, unless the queue is off",
  async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    const kitchen = await h.open({ definitions: n.serving("Kitchen") });
    await kitchen.alterQueue("inbox", { status: "off" });
    // Each redelivery comes at once.
    let naks = 0;
    h.patch(
      connection.protocol,
      "publish",
      (original) =>
        function (subject, data, options) {
          const isNak = subject.startsWith("$JS.ACK.") && new TextDecoder().decode(data).startsWith("-NAK");
          naks += Number(isNak);
          return original.call(this, subject, isNak ? '-NAK {"delay":10000000}' : data, options);
        },
    );
    const errors = [];
    const onError = (error) => errors.push(error.message);
    await kitchen.route({ service: "*", transport: n.natsTransport({ connection, ...names, onError }) });
    const customer = new n.Peer(connection, names).listen();
    await customer.send(
      customer.first("Kitchen", { contract: "DEFAULT", messageType: "DEFAULT", sequence: 1, early: true }),
    );
    await h.until(() => naks > 20, "many deliveries");
    h.equal(errors, []);
    await kitchen.alterQueue("inbox", { status: "on" });
    const whileOff = naks;
    await n.empty(connection, names.stream);
    h.equal([errors.length, customer.got], [1, []]);
    h.ok(naks - whileOff > 5, "the first message still had time to come");
  },
);

inPage("the time in the stream counts towards a lifetime, whatever the device's clock says", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names } = await n.server();
  const customer = await n.device(h, "Counter", url, names);
  const order = async (lifetime, dish) =>
    (await customer.broker.beginDialog({ from: "Counter", to: "Kitchen", lifetime })).send("DEFAULT", dish);
  await order(3_600_000, "cake");
  await customer.broker.transmit();
  await order(1_000, "soup");
  await customer.broker.transmit();
  // It ends a little later, so that the order's time on the link is over too.
  await (await customer.broker.beginDialog({ from: "Counter", to: "Nowhere", lifetime: 1_300 })).send("DEFAULT", "");
  await h.until(async () => (await customer.inbox()).length === 2, "the customer's Errors");
  await customer.close();

  const skew = -86_400_000;
  h.patch(Date, "now", (now) => () => now() + skew);
  const kitchen = await n.device(h, "Kitchen", url, names);
  const received = [];
  kitchen.broker.activate("inbox", (messages) => void received.push(messages.map(({ body }) => body.code ?? body)));
  await h.until(() => received.flat().includes("cake") && received.flat().includes(-8489), "the orders");
  h.equal(received.flat().filter((body) => body !== "cake")[0], -8489, "the Error comes before the order");
  const open = (await kitchen.broker.conversations().toArray()).find(({ state }) => state === "CO");
  const left = open.lifetime - Date.now();
  h.ok(left > 3_500_000 && left < 3_599_000, `${left} ms are left of an hour`);
});

inPage("a forwarded message keeps the time that it has spent in the stream", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const [customer, owner] = [new n.Peer(connection, names), new n.Peer(connection, names).listen()];
  const order = customer.first("Kitchen", { lifetime: 3_600_000 });
  await customer.send(order);
  await n.claim(connection, names, order.conversationId, owner.id);
  const request = async (subject, ...more) => {
    const answer = await connection.request(subject, ...more);
    if (!subject.includes("CONSUMER.INFO") || answer.json().error) return answer;
    const ts = new Date(Date.now() + 600_000).toISOString();
    return { data: new TextEncoder().encode(JSON.stringify({ ...answer.json(), ts })) };
  };
  new n.Peer(Object.create(connection, { request: { value: request } }), names).listen("Kitchen");
  const { lifetime } = await h.until(() => owner.messages[0], "the forwarded message");
  h.ok(lifetime <= 3_000_000 && lifetime > 2_900_000, `${lifetime} ms are left`);
});

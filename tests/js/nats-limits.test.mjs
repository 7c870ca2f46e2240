/** The NATS transport and the server's limits on the size of a message and the number of consumers. */
import { after, before } from "node:test";
import { allowErrors, inPage, scripts } from "./fixtures/harness.mjs";
import { natsClient, startNats, WEBSOCKET_ERRORS } from "./support/nats.mjs";

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(async () => {
  scripts.set("/nats-client.js", await natsClient());
  server = await startNats();
  scripts.set("/nats-url.js", `export default ${JSON.stringify(server.url)};`);
}, { timeout: 120_000 });

after(() => server?.close());

inPage("a message over the stream's max_msg_size ends its conversation on both sides with error 413", async (h, pb) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, { max_msg_size: 2_000 });
  const brokers = [await h.open({ definitions: n.serving("Counter") }), await h.open({ definitions: n.serving("Kitchen") })];
  for (const broker of brokers) await broker.route({ service: "*", transport: n.natsTransport({ connection, ...names }) });
  const dialog = await brokers[0].beginDialog({ from: "Counter", to: "Kitchen" });
  await dialog.send("DEFAULT", "small");
  await dialog.send("DEFAULT", "x".repeat(2_000));
  for (const broker of brokers) {
    const { body } = await h.until(async () => (await broker.select("inbox").toArray()).find(({ messageTypeName }) => messageTypeName === pb.SystemMessage.Error), "the Error");
    h.equal(body.code, 413);
    h.match(body.description, /max_msg_size/);
  }
});

inPage("a message that just fits max_msg_size can be forwarded", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, { max_msg_size: 2_000 });
  const [customer, owner] = [new n.Peer(connection, names), new n.Peer(connection, names).listen()];
  const order = customer.first("Kitchen", { body: "" });
  order.body = "x".repeat(2_000 - JSON.stringify(order).length);
  while ((await customer.send(order))[0].status === "refused") order.body = order.body.slice(1);
  await n.claim(connection, names, order.conversationId, owner.id);
  const other = new n.Peer(connection, names).listen("Kitchen");
  await h.until(() => owner.messages.length > 0, "the forwarded message");
  h.equal([owner.messages, other.errors], [[order], []]);
});

inPage("an Error reply over max_msg_size is reported and not retried", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, { max_msg_size: 2_000 });
  const customer = new n.Peer(connection, names);
  await customer.send(customer.first("Kitchen"));
  const shop = new n.Peer(connection, names, {
    answer: (order) => ({ status: "refused", reason: "contract", reply: { ...order, fromInitiator: false, body: "x".repeat(2_000) } }),
  }).listen("Kitchen");
  await n.empty(connection, names.stream);
  h.equal(shop.errors.length, 1);
  h.match(shop.errors[0], /was dropped.*max_msg_size/);
});

/** The NATS transport and the server's limits on the size of a message and the number of consumers. */
import { after, before } from "node:test";
import { allowErrors, inPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";

const ACCOUNTS = `
  accounts {
    ample { jetstream: enabled, users: [{ user: ample, password: secret }] }
    small { jetstream: { max_consumers: 10 }, users: [{ user: small, password: secret }] }
  }
  no_auth_user: ample`;

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(
  async () => {
    scripts.set("/nats-client.js", await natsClient());
    server = await startNats(ACCOUNTS);
    scripts.set("/nats-url.js", `export default ${JSON.stringify(server.url)};`);
  },
  { timeout: 120_000 },
);

after(() => server?.close());

inPage("a message over the stream's max_msg_size ends its conversation on both sides with error 413", async (h, pb) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, { max_msg_size: 2_000 });
  const brokers = [
    await h.open({ definitions: n.serving("Counter") }),
    await h.open({ definitions: n.serving("Kitchen") }),
  ];
  for (const broker of brokers)
    await broker.route({ service: "*", transport: n.natsTransport({ connection, ...names }) });
  const dialog = await brokers[0].beginDialog({ from: "Counter", to: "Kitchen" });
  await dialog.send("DEFAULT", "small");
  await dialog.send("DEFAULT", "x".repeat(2_000));
  for (const broker of brokers) {
    const { body } = await h.until(
      async () =>
        (await broker.select("inbox").toArray()).find(
          ({ messageTypeName }) => messageTypeName === pb.SystemMessage.Error,
        ),
      "the Error",
    );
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
    answer: (order) => ({
      status: "refused",
      reason: "contract",
      reply: { ...order, fromInitiator: false, body: "x".repeat(2_000) },
    }),
  }).listen("Kitchen");
  await n.empty(connection, names.stream);
  h.equal(shop.errors.length, 1);
  h.match(shop.errors[0], /was dropped.*max_msg_size/);
});

inPage("a broker that gets no consumer reports max_consumers, and listens as soon as one is free", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, { max_consumers: 1 });
  const { consumers } = await n.manager(connection);
  await consumers.add(names.stream, {
    durable_name: "other",
    filter_subject: `${names.subjectPrefix}.to.other.>`,
    ack_policy: "explicit",
  });
  const [customer, shop] = [new n.Peer(connection, names), new n.Peer(connection, names).listen()];
  await customer.send(customer.first("Kitchen", { toBroker: shop.id }));
  await h.until(() => shop.errors.length > 0, "a report");
  h.match(shop.errors[0], /limit on consumers.*max_consumers/);
  await consumers.delete(names.stream, "other");
  await h.until(() => shop.messages.length === 1, "the message", 40_000);
});

inPage("pulls past max_waiting back off, and the waits are short again once a message has come", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  await n.limitedStream(connection, names, {});
  const shop = new n.Peer(await n.connect(url), names);
  const queue = `to-${shop.id}`;
  const { consumers } = await n.manager(connection);
  await consumers.add(names.stream, {
    durable_name: queue,
    filter_subject: `${names.subjectPrefix}.to.${shop.id}.>`,
    ack_policy: "explicit",
    max_waiting: 1,
  });
  const rival = connection.subscribe(`_INBOX.${shop.id}`);
  connection.publish(`$JS.API.CONSUMER.MSG.NEXT.${names.stream}.${queue}`, "1", { reply: rival.getSubject() });
  const waiting = async () => (await consumers.info(names.stream, queue)).num_waiting;
  await h.until(waiting, "the rival's pull");

  // Newer servers send no refusal to a pull that asks for heartbeats. It times out instead.
  const { publish } = shop.connection;
  shop.connection.publish = (subject, data, options) => {
    const isPull = subject.includes("MSG.NEXT");
    const payload = isPull ? JSON.stringify({ ...JSON.parse(data), idle_heartbeat: 0 }) : data;
    publish.call(shop.connection, subject, payload, options);
  };
  const timers = h.stopTimers();
  const asksAgainAfter = async (ms) => {
    const sent = () => shop.connection.stats().outMsgs;
    const before = sent();
    await timers.advance(ms - 1);
    h.equal(sent(), before, `nothing is sent for ${ms} ms`);
    await timers.advance(1);
    h.ok(sent() > before, `it asks after ${ms} ms`);
  };
  shop.listen();
  for (const [index, wait] of [1_000, 2_000, 4_000, 8_000, 16_000, 30_000].entries()) {
    await h.until(() => shop.errors.length > index, "a refusal");
    await asksAgainAfter(wait);
  }
  await h.until(() => shop.errors.length === 7, "the last refusal");
  h.match(shop.errors[0], /refuses the pull.*maxwaiting.*max_waiting/);

  rival.unsubscribe();
  await h.until(async () => (await waiting()) === 0, "room for a pull");
  await asksAgainAfter(30_000);
  const customer = new n.Peer(connection, names).listen();
  await customer.send(customer.first("Kitchen", { toBroker: shop.id }));
  await h.until(() => customer.acknowledgements.length === 1, "the acknowledgement");
  await n.empty(connection, names.stream);
  await consumers.delete(names.stream, queue);
  await h.until(() => shop.errors.length === 8, "the next failure");
  await asksAgainAfter(1_000);
});

inPage("the transport sets max_consumers on its stream, unless the account has a lower limit", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  for (const [user, expected] of [
    ["ample", 1_000_000],
    ["small", -1],
  ]) {
    const { url, names } = await n.server();
    const connection = await n.connect(url, { user, pass: "secret" });
    const customer = new n.Peer(connection, names);
    h.equal((await customer.send(customer.first("Kitchen")))[0].status, "accepted", user);
    const { streams } = await n.manager(connection);
    h.equal((await streams.info(names.stream)).config.max_consumers, expected, user);
  }
});

inPage("a new reader gets a large message at once that is due for redelivery", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names);
  const busy = new n.Peer(connection, names, {
    answer: () => {
      busy.stop();
      return { status: "later", after: 100, reason: "busy" };
    },
  }).listen();
  await customer.send(customer.first("Kitchen", { toBroker: busy.id, body: "x".repeat(200_000) }));
  await h.until(() => busy.ends.length === 1, "the first reader's end");
  const next = new n.Peer(connection, names, { id: busy.id }).listen();
  await h.until(() => next.messages.length === 1, "the redelivery");
  h.equal(next.errors, []);
});

/** The NATS transport when the server has no room for another message. */
import { after, before } from "node:test";
import { allowErrors, inPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, olderThan, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";

const ACCOUNTS = `
  accounts {
    ample { jetstream: enabled, users: [{ user: ample, password: secret }] }
    small { jetstream: { max_file: 20000 }, users: [{ user: small, password: secret }] }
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

// Before 2.10.5, a stream that is close to max_bytes may accept a message and drop its oldest one.
for (const [limits, skip] of [
  [{ max_msgs: 20 }, false],
  [{ max_bytes: 12_000 }, olderThan("2.10.5")],
]) {
  inPage(
    `a full stream drains in both directions, exactly once and in order (${Object.keys(limits)})`,
    async (h, _, limits) => {
      const n = await import("/fixtures/nats.mjs");
      const { url, names, connection } = await n.server();
      await n.limitedStream(connection, names, limits);
      const [counter, kitchen] = [
        await h.open({ definitions: n.serving("Counter") }),
        await h.open({ definitions: n.serving("Kitchen") }),
      ];
      const route = async (broker) =>
        broker.route({ service: "*", transport: n.natsTransport({ connection: await n.connect(url), ...names }) });
      const isRejected = async (broker) =>
        (await broker.transmissionQueue().toArray()).some(({ transmissionStatus }) =>
          /maximum (messages|bytes)/.test(transmissionStatus),
        );
      const three = [0, 1, 2].map((body) => ({ messageType: "DEFAULT", body }));
      /** Waits until the sender has all acknowledgements, and checks what the receiver holds. Returns the receiver's handles. */
      const drained = async (sender, receiver) => {
        await h.until(
          async () => {
            await sender.transmit(); // Skips the sender's backoff.
            return (await sender.stats()).transmissionQueued === 0;
          },
          "an empty transmission queue",
          40_000,
        );
        await n.empty(connection, names.stream);
        const bodies = new Map();
        for (const { conversationHandle, body } of await receiver.select("inbox").toArray())
          bodies.set(conversationHandle, [...(bodies.get(conversationHandle) ?? []), body]);
        h.equal(
          [...bodies.values()],
          Array.from({ length: 30 }, () => [0, 1, 2]),
        );
        return [...bodies.keys()];
      };

      const removal = await route(counter);
      for (let count = 0; count < 30; count += 1)
        await (await counter.beginDialog({ from: "Counter", to: "Kitchen" })).sendMany(three);
      await h.until(() => isRejected(counter), "a stream full of orders");
      await route(kitchen);
      const handles = await drained(counter, kitchen);

      await removal.remove();
      for (const handle of handles) await kitchen.conversation(handle).sendMany(three);
      await h.until(() => isRejected(kitchen), "a stream full of replies");
      await route(counter);
      await drained(kitchen, counter);
    },
    { argument: limits, skip },
  );
}

inPage("a message that takes all of max_bytes makes room for its acknowledgement", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, {});
  const { streams } = await n.manager(connection);
  const customer = new n.Peer(connection, names).listen();
  const order = customer.first("Kitchen");
  await customer.send(order);
  await streams.update(names.stream, { max_bytes: (await streams.info(names.stream)).state.bytes });
  const shop = new n.Peer(connection, names).listen("Kitchen");
  await h.until(() => customer.acknowledgements.length > 0, "the acknowledgement");
  await n.empty(connection, names.stream);
  h.equal(shop.messages, [order]);
});

inPage("Error replies and forwarded messages get through a full stream", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  for (const purpose of ["reply", "forward"]) {
    const { names, connection } = await n.server();
    await n.limitedStream(connection, names, { max_msgs: 1 });
    const [customer, owner] = [new n.Peer(connection, names), new n.Peer(connection, names)];
    const order = customer.first("Kitchen");
    const reply = owner.first("Counter", {
      conversationId: order.conversationId,
      fromInitiator: false,
      toBroker: customer.id,
      messageType: "Error",
    });
    await customer.send(order);
    if (purpose === "forward") await n.claim(connection, names, order.conversationId, owner.id);
    new n.Peer(connection, names, { answer: () => ({ status: "refused", reason: "contract", reply }) }).listen(
      "Kitchen",
    );
    const [receiver, expected] = purpose === "reply" ? [customer, reply] : [owner, order];
    customer.listen();
    owner.listen();
    await h.until(() => receiver.messages.length > 0, purpose);
    h.equal(receiver.messages, [expected]);
    await n.empty(connection, names.stream);
  }
});

inPage(
  "an acknowledgement that finds no room is reported and sent later, also after the services change",
  async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { names, connection } = await n.server();
    await n.limitedStream(connection, names, { max_bytes: 2_000 });
    const { streams } = await n.manager(connection);
    const customer = new n.Peer(connection, names);
    const order = customer.first("Kitchen");
    await customer.send(order);
    const shop = new n.Peer(connection, names, {
      deliver: async (envelopes) => {
        // From here on, not even the empty stream has room for an acknowledgement.
        await streams.update(names.stream, { max_bytes: 100 });
        return envelopes.map((envelope) => n.stored(envelope, shop.id));
      },
    }).listen("Kitchen");
    await h.until(() => shop.errors.length > 0, "a report");
    h.match(shop.errors[0], /waiting for room in the stream: the NATS server says: maximum bytes exceeded/);
    shop.listen("Kitchen", "Bar");
    await h.until(() => shop.ends.length === 1, "the end of the first listening");
    await streams.update(names.stream, { max_bytes: 2_000 });
    customer.listen();
    await h.until(() => customer.acknowledgements.length > 0, "the acknowledgement");
    h.equal(customer.acknowledgements[0].envelope, n.acknowledgementOf(order, shop.id));
  },
);

inPage(
  "streams without limits drain when the account's storage is full, although claims need storage too",
  async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { url, names } = await n.server();
    const connection = await n.connect(url, { user: "small", pass: "secret" });
    const [customer, shop] = [new n.Peer(connection, names).listen(), new n.Peer(connection, names)];
    const accepted = [];
    for (;;) {
      const order = customer.first("Kitchen");
      const [result] = await customer.send(order);
      if (result.status === "accepted") accepted.push(order.conversationId);
      else if (/resource limits exceeded/.test(result.reason)) break;
      else throw new Error(result.reason);
    }
    // Takes the rest of the storage, which could be enough for a claim.
    const js = n.jetstream(connection);
    while (
      await js.publish(`${names.subjectPrefix}.to.x`, "").then(
        () => true,
        () => false,
      )
    );
    shop.listen("Kitchen");
    // The transport delivers at least once, and a Peer, unlike a broker, does not drop duplicates.
    const conversations = (envelopes) => [...new Set(envelopes.map(({ conversationId }) => conversationId))].sort();
    const acknowledged = () => conversations(customer.acknowledgements.map(({ envelope }) => envelope));
    await h.until(() => acknowledged().length >= accepted.length, "all acknowledgements", 30_000);
    h.equal([conversations(shop.messages), acknowledged()], [accepted.sort(), accepted]);
  },
);

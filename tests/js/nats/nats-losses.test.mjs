/** What the NATS server had accepted is sent again when the server may have lost it, and only then. */
import { after, before, test } from "node:test";
import { allowErrors, inPage, newPage, scripts } from "../fixtures/harness.mjs";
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

for (const [when, reopens] of [
  ["while it listens", false],
  ["while it is closed", true],
]) {
  inPage(
    `a broker resends what was in a stream that is lost ${when}`,
    async (h, _, reopens) => {
      const n = await import("/fixtures/nats.mjs");
      const { url, names, connection } = await n.server();
      const database = h.name();
      h.forget(database);
      const customer = await n.device(h, "Counter", url, names, database);
      const { streams, consumers } = await n.manager(connection);
      const queue = () => consumers.info(names.stream, `to-${customer.broker.instanceId}`).catch(() => null);
      await h.until(async () => (await queue())?.num_waiting > 0, "a customer that listens");
      const dialog = await customer.broker.beginDialog({ from: "Counter", to: "Kitchen" });
      for (const dish of ["soup", "tea"]) await dialog.send("DEFAULT", dish);
      await customer.broker.transmit();
      h.equal((await streams.info(names.stream)).state.messages, 2);

      if (reopens) await customer.close();
      await streams.delete(names.stream);
      const kitchen = await n.device(h, "Kitchen", url, names);
      if (reopens) await n.device(h, "Counter", url, names, database);
      await h.until(async () => (await kitchen.inbox()).length === 2, "the orders");
      h.equal(
        (await kitchen.inbox()).map(({ body }) => body),
        ["soup", "tea"],
      );
    },
    { argument: reopens },
  );
}

inPage("a new broker uploads its first messages once, although it has no queue yet", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  await n.limitedStream(connection, names, {});
  const broker = await h.open({ definitions: n.serving("Counter") });
  const dialog = await broker.beginDialog({ from: "Counter", to: "Kitchen" });
  for (const dish of ["soup", "tea"]) await dialog.send("DEFAULT", dish);
  let uploads = 0;
  let isSent = false;
  const request = async (subject, ...more) => {
    if (subject.startsWith(`${names.subjectPrefix}.any.`)) uploads += 1;
    if (subject.includes("CONSUMER.CREATE")) await h.until(() => isSent, "the uploads");
    return connection.request(subject, ...more);
  };
  const transport = n.natsTransport({
    connection: Object.create(connection, { request: { value: request } }),
    ...names,
  });
  await broker.route({ service: "*", transport });
  await broker.transmit();
  isSent = true;
  const { consumers } = await n.manager(connection);
  const queue = () => consumers.info(names.stream, `to-${broker.instanceId}`).catch(() => null);
  await h.until(async () => (await queue())?.num_waiting > 0, "a broker that listens");
  await dialog.send("DEFAULT", "cake");
  await broker.transmit();
  h.equal(uploads, 3);
});

test("a broker's next transport resends only if the server has restarted", { timeout: 90_000 }, async (context) => {
  const page = await newPage();
  context.after(() => page.close());
  await page.step(async (h) => {
    const n = await import("/fixtures/nats.mjs");
    const { url, names, connection: first } = await n.server();
    await first.close();
    const id = crypto.randomUUID();
    h.state.offersOfNextTransport = async () => {
      const connection = await n.connect(url);
      const peer = new n.Peer(connection, names, { id }).listen();
      await peer.send(peer.first("Kitchen", { toBroker: id }));
      await h.until(() => peer.acknowledgements.length > 0, "a transport that listens");
      await n.empty(connection, names.stream);
      peer.stop();
      await h.until(() => peer.ends.length === 1, "its end");
      await connection.close();
      return peer.offers;
    };
    await h.state.offersOfNextTransport();
    h.equal(await h.state.offersOfNextTransport(), 0);
  });
  await server.kill();
  await server.start();
  await page.step(async (h) => {
    h.equal(await h.state.offersOfNextTransport(), 1);
    h.equal(await h.state.offersOfNextTransport(), 0);
  });
  await page.cleanUp();
});

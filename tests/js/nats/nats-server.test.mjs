/** The NATS transport and what the server does to it: it is killed and comes back, and it lets nobody speak for another. */
import { test, before } from "node:test";
import assert from "node:assert/strict";
import { permissions } from "../../../examples/nats/server/permissions.js";
import { allowErrors, newPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, olderThan, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";

allowErrors(...WEBSOCKET_ERRORS);

before(async () => { scripts.set("/nats-client.js", await natsClient()); }, { timeout: 120_000 });

/** A test with a server and a page of its own. */
function withServer(title, body, config = async () => "", skip = false) {
  test(title, { timeout: 90_000, skip }, async () => {
    const server = await startNats(await config());
    try {
      const page = await newPage();
      try {
        await body(page, server);
        await page.cleanUp();
      } finally {
        await page.close();
      }
    } finally {
      await server.close();
    }
  });
}

withServer("a server that is killed and started again loses nothing and delivers the rest; what was handed over is offered again", async (page, server) => {
  await page.step(async (h, pb, url) => {
    const n = await import("/fixtures/nats.mjs");
    const names = n.freshNames();
    const shop = new n.Peer(await n.connect(url), names).listen("Kitchen");
    const customer = new n.Peer(await n.connect(url), names).listen();
    const reasons = [];
    const sent = [];
    const go = { on: true };
    /** As a broker would: one after the other, each until the server has it. */
    const sending = (async () => {
      for (let sequence = 0; go.on; sequence += 1) {
        const envelope = customer.first("Kitchen", { toBroker: shop.id, sequence });
        for (;;) {
          const [result] = await customer.send(envelope);
          if (result.status === "accepted") break;
          reasons.push(result.reason);
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
        sent.push(sequence);
      }
    })();
    Object.assign(h.state, { n, shop, customer, reasons, sent, go, sending });
    await h.until(() => shop.messages.length > 50, "a beginning");
    await h.until(() => customer.acknowledgements.length > 0, "a customer that listens");
    // Each has offered once already, when it made its queue.
    for (const peer of [shop, customer]) peer.offers = 0;
  }, server.url);
  await server.kill();
  await page.step(async (h) => {
    const { reasons } = h.state;
    await h.until(() => reasons.some((reason) => /there is no connection to the NATS server/.test(reason)), "the reason");
    h.ok(reasons.every((reason) => /no connection|broke before it answered/.test(reason)), `nobody waits for what won't come: ${[...new Set(reasons)]}`);
  });
  await server.start();
  await page.step(async (h) => {
    const { n, shop, customer, sent, go, sending } = h.state;
    const before = sent.length;
    await h.until(() => sent.length > before + 50, "more that is sent", 20_000);
    go.on = false;
    await sending;
    await h.until(() => customer.acknowledgements.some(({ envelope }) => envelope.sequence === sent.length - 1), "the last acknowledgement", 60_000);
    // What was under way at the kill is handed over again after 30 s.
    await h.until(() => new Set(shop.messages.map(({ sequence }) => sequence)).size >= sent.length, "every message", 60_000);
    h.equal([...new Set(shop.messages.map(({ sequence }) => sequence))].sort((one, other) => one - other), sent);
    h.ok(shop.offers > 0 && customer.offers > 0, "both were told to offer again");
    // With the signal everything goes: no subscription but that for answers, and nobody who listens to the connection.
    shop.stop();
    customer.stop();
    await h.until(() => [shop, customer].every(({ connection: { protocol } }) => protocol.listeners.length === 0 && protocol.subscriptions.size() <= 1), "an end");
  });
});

/** The lists of examples/nats, and somebody who may do everything. */
async function documentedUsers() {
  const user = (name, id, services) => JSON.stringify({ user: name, password: "secret", permissions: permissions(id, services) }, null, 2);
  const lists = [user("customer", "11111111-1111-4111-8111-111111111111", []), user("kitchen", "22222222-2222-4222-8222-222222222222", ["Kitchen"])];
  return `authorization { users: [ { user: admin, password: secret }\n${lists.join("\n")} ] }`;
}

withServer("the documented permissions are enough, and nobody speaks, listens or passes on for another", async (page, { url }) => {
  await page.step(async (h, pb, url) => {
    const n = await import("/fixtures/nats.mjs");
    const names = { stream: "POCKET" };
    const as = (user, id) => n.connect(url, { user, pass: "secret", ...(id ? { inboxPrefix: `_INBOX_${id}` } : {}) });
    const [customerId, kitchenId] = ["11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"];
    const [customers, kitchens, admins] = [await as("customer", customerId), await as("kitchen", kitchenId), await as("admin")];
    const customer = new n.Peer(customers, names, { id: customerId });
    const [early] = await customer.send(customer.first("Kitchen"));
    h.equal(early.status, "retry", "there is no stream, and it may not make one");
    h.ok(early.reason.length > 20, early.reason);
    await new n.Peer(admins, names).send(customer.first("Nowhere", { fromBroker: customerId }));

    const kitchen = new n.Peer(kitchens, names, { id: kitchenId }).listen("Kitchen");
    customer.listen();
    const envelope = customer.first("Kitchen");
    h.equal((await customer.send(envelope))[0].status, "accepted");
    await h.until(() => customer.acknowledgements.length === 1, "the acknowledgement");
    h.equal([kitchen.messages, customer.acknowledgements[0].from], [[envelope], kitchenId]);
    // Another broker had claimed it: it is passed on, which takes a permission as well.
    const other = crypto.randomUUID();
    const moved = customer.first("Kitchen");
    await n.jetstream(admins).publish(`pocket-broker.claim.${moved.conversationId}`, other);
    await customer.send(moved);
    const elsewhere = new n.Peer(admins, names, { id: other }).listen();
    await h.until(() => elsewhere.messages.length === 1, "what was passed on");
    h.equal([elsewhere.messages, elsewhere.got[0].from], [[moved], customerId]);
    h.equal([customer.errors, kitchen.errors], [[], []]);

    // Nobody else's name.
    const [forged] = await customer.send(customer.first("Kitchen", { fromBroker: kitchenId }));
    h.equal(forged.status, "retry");
    h.match(forged.reason, /Permissions Violation for Publish/);
    const publish = (connection, subject) => n.jetstream(connection).publish(subject, JSON.stringify(envelope)).then(() => "stored", (error) => String(error.message));
    for (const subject of [`pocket-broker.to.${kitchenId}.S2l0Y2hlbg.${customerId}`, `pocket-broker.to.${kitchenId}.S2l0Y2hlbg.${kitchenId}`, `pocket-broker.claim.${envelope.conversationId}`, `pocket-broker.to.${customerId}.${kitchenId}`]) {
      h.match(await publish(customers, subject), /Permissions Violation/, subject);
    }
    h.match(await publish(kitchens, `pocket-broker.to.${kitchenId}.${n.token("Bar")}.${customerId}`), /Permissions Violation/, "it serves no bar");
    // Nobody else's messages, and it is told why there is silence.
    const curious = new n.Peer(customers, names, { id: kitchenId }).listen("Kitchen");
    await h.until(() => curious.errors.length >= 2, "both queues");
    h.ok(curious.errors.every((text) => /can't be read.*Permissions Violation/.test(text)), curious.errors.join("\n"));
    const { consumers } = await n.manager(customers);
    for (const filter of [">", `pocket-broker.to.${kitchenId}.>`]) {
      h.ok(await consumers.add("POCKET", { durable_name: `to-${customerId}`, filter_subject: filter, ack_policy: "explicit" }).then(() => false, () => true), `its queue with the filter ${filter}`);
    }
    h.equal(curious.got, []);
  }, url);
}, documentedUsers);

/** A message and its acknowledgement pass between the two documented users, and both leave the stream. */
const removesWhatItTakes = (page, { url }) => page.step(async (h, pb, url) => {
  const n = await import("/fixtures/nats.mjs");
  const names = { stream: "POCKET", subjectPrefix: "pocket-broker" };
  const admin = await n.connect(url, { user: "admin", pass: "secret" });
  await n.limitedStream(admin, names, {});
  await n.claim(admin, names, crypto.randomUUID(), crypto.randomUUID());
  const peer = async (user, id) => new n.Peer(await n.connect(url, { user, pass: "secret", inboxPrefix: `_INBOX_${id}` }), names, { id });
  const customer = (await peer("customer", "11111111-1111-4111-8111-111111111111")).listen();
  const kitchen = (await peer("kitchen", "22222222-2222-4222-8222-222222222222")).listen("Kitchen");
  await customer.send(customer.first("Kitchen"), customer.first("Kitchen", { toBroker: kitchen.id }));
  await h.until(() => customer.acknowledgements.length === 2, "the acknowledgements");
  await n.empty(admin, names.stream);
  h.equal([customer.errors, kitchen.errors], [[], []]);
}, url);

withServer("the documented permissions let brokers remove messages", removesWhatItTakes, documentedUsers);
withServer("they do so with js_ack_fc_v2 too", removesWhatItTakes, async () => `feature_flags { js_ack_fc_v2: true }\n${await documentedUsers()}`, olderThan("2.14.0"));

withServer("the documented permissions cover the ack subjects of js_ack_fc_v2, for the user's own consumers only", async (page, { url }) => {
  await page.step(async (h, pb, url) => {
    const n = await import("/fixtures/nats.mjs");
    const [customerId, kitchenId] = ["11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"];
    for (const [user, id, own, foreign] of [["customer", customerId, [`to-${customerId}`], `to-${kitchenId}`], ["kitchen", kitchenId, [`to-${kitchenId}`, "svc-S2l0Y2hlbg"], `to-${customerId}`]]) {
      const connection = await n.connect(url, { user, pass: "secret", inboxPrefix: `_INBOX_${id}` });
      // No consumer exists, so a permitted request fails for lack of a responder.
      const isDenied = (subject) => connection.request(subject).then(() => false, (error) => /Permissions Violation/.test(error.message));
      h.equal(await isDenied(`$JS.ACK._.hash.POCKET.${foreign}.1.2.3.4.5`), true);
      for (const durable of own) {
        h.equal(await isDenied(`$JS.ACK._.hash.POCKET.${durable}.1.2.3.4.5`), false, durable);
        h.equal(await isDenied(`$JS.ACK.POCKET.${foreign}.POCKET.${durable}.3.4.5`), true, "the short subject of another consumer");
      }
    }
  }, url);
}, documentedUsers);

const USERS_WITH_A_DENIAL = `authorization { users: [
  { user: admin, password: secret }
  { user: ack, password: secret, permissions: { publish: { deny: ["$JS.ACK.>"] } } }
  { user: pull, password: secret, permissions: { publish: { deny: ["$JS.API.CONSUMER.MSG.NEXT.>"] } } }
] }`;

withServer("onError reports denied acks and pull requests, once for many, and not the application's own", async (page, { url }) => {
  await page.step(async (h, pb, url) => {
    const n = await import("/fixtures/nats.mjs");
    const names = n.freshNames();
    const peer = async (user) => new n.Peer(await n.connect(url, { user, pass: "secret" }), names);
    const [customer, shop, deaf] = [await peer("admin"), await peer("ack"), await peer("pull")];
    h.stopClock();
    await customer.send(...Array.from({ length: 5 }, () => customer.first("Kitchen", { toBroker: shop.id })));
    customer.listen();
    shop.listen();
    await h.until(() => customer.acknowledgements.length === 5 && shop.errors.length > 0, "five messages taken, and a report");
    shop.connection.publish("$JS.ACK.OTHER.worker.1.2.3.4.5");
    await shop.connection.flush();
    deaf.listen();
    await h.until(() => deaf.errors.length > 0, "a report of the pull request");
    h.match(deaf.errors[0], /denied a pull request for the queue to-.*\$JS\.API\.CONSUMER\.MSG\.NEXT/);
    h.equal(shop.errors.length, 1);
    h.match(shop.errors[0], new RegExp(`denied an ack for the queue to-${shop.id}.*\\$JS\\.ACK\\.`));
  }, url);
}, async () => USERS_WITH_A_DENIAL);

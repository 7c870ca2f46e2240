/** The NATS transport alone, with peers that stand in for brokers: streams, claims, redelivery, refusals, permissions. */
import { after, before } from "node:test";
import { allowErrors, inPage, scripts } from "../fixtures/harness.mjs";
import { natsClient, startNats, WEBSOCKET_ERRORS } from "../support/nats.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

let server;

allowErrors(...WEBSOCKET_ERRORS);

before(async () => {
  scripts.set("/nats-client.js", await natsClient());
  server = await startNats();
  scripts.set("/nats-url.js", `export default ${JSON.stringify(server.url)};`);
}, { timeout: 120_000 });

after(() => server?.close());

inPage("a message waits at the server for a broker that serves its service, and its acknowledgement for the sender", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names);
  const envelope = customer.first("Küche/1");
  // Nobody has listened here yet: there is no stream and no queue.
  h.equal(await customer.send(envelope), [{ status: "accepted", retryAfter: 6 * 3_600_000 }]);
  const { streams, consumers } = await n.manager(connection);
  const held = await streams.getMessage(names.stream, { last_by_subj: `${names.subjectPrefix}.any.${n.token("Küche/1")}.${customer.id}` });
  h.equal([held.json(), held.header.get("Nats-Msg-Id")], [envelope, `${envelope.conversationId}.i.0`]);

  const shop = new n.Peer(connection, names).listen("Küche/1", "Other");
  await h.until(() => shop.got.length === 1, "the message");
  h.equal(shop.got[0], { envelope, from: customer.id, status: "stored" });
  await h.until(async () => (await streams.info(names.stream)).state.messages === 1, "the acknowledgement alone at the server");
  customer.listen();
  await h.until(() => customer.got.length === 1, "the acknowledgement");
  h.equal(customer.got[0], { envelope: n.acknowledgementOf(envelope, shop.id), from: shop.id, status: "stored" });
  // Now they know each other.
  const second = customer.first("Küche/1", { conversationId: envelope.conversationId, sequence: 1, toBroker: shop.id });
  const answer = shop.first("Counter", { conversationId: envelope.conversationId, fromInitiator: false, toBroker: customer.id });
  h.equal((await Promise.all([customer.send(second), shop.send(answer)])).flat().map(({ status }) => status), ["accepted", "accepted"]);
  await h.until(() => shop.messages.length === 2 && customer.messages.length === 1, "both messages");
  h.equal([shop.messages[1], customer.messages[0]], [second, answer]);
  await n.empty(connection, names.stream);
  h.equal([customer.errors, shop.errors], [[], []]);

  const days = 30 * 86_400_000 * 1_000_000;
  const { config } = await streams.info(names.stream);
  h.equal([config.retention, config.storage, config.discard, config.max_age, config.subjects], ["workqueue", "file", "new", days, [`${names.subjectPrefix}.any.*.*`, `${names.subjectPrefix}.to.>`]]);
  const claims = await streams.info(`${names.stream}-claims`, { subjects_filter: ">" });
  h.equal([claims.config.retention, claims.config.max_age, claims.config.max_msgs_per_subject, claims.state.subjects], ["limits", days, 1, { [`${names.subjectPrefix}.claim.${envelope.conversationId}`]: 1 }]);
  for (const [durable, filter, threshold] of [[`svc-${n.token("Other")}`, `any.${n.token("Other")}.*`, undefined], [`to-${shop.id}`, `to.${shop.id}.>`, days], [`to-${customer.id}`, `to.${customer.id}.>`, days]]) {
    const { config } = await consumers.info(names.stream, durable);
    h.equal([config.filter_subject, config.ack_policy, config.max_deliver, config.max_ack_pending, config.deliver_subject, config.inactive_threshold], [`${names.subjectPrefix}.${filter}`, "explicit", -1, -1, undefined, threshold], durable);
  }
});

inPage("of three brokers that serve one service exactly one gets a conversation, however often its first message is there", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  const customer = new n.Peer(connection, names);
  const first = Array.from({ length: 100 }, () => customer.first("Kitchen"));
  await customer.send(first[0]);
  // The server has forgotten their ids, say: each is there six times.
  const js = n.jetstream(connection);
  const publish = (envelope) => js.publish(`${names.subjectPrefix}.any.${n.token("Kitchen")}.${customer.id}`, JSON.stringify(envelope));
  const shops = await Promise.all([1, 2, 3].map(async () => new n.Peer(await n.connect(url), names).listen("Kitchen")));
  const { consumers } = await n.manager(connection);
  await h.until(async () => (await consumers.info(names.stream, `svc-${n.token("Kitchen")}`).catch(() => null))?.num_waiting >= 3, "three readers");
  for (let copy = 0; copy < 6; copy += 1) await Promise.all(first.map(publish));
  customer.listen();
  await n.empty(connection, names.stream);
  const owners = new Map();
  for (const shop of shops) for (const { conversationId } of shop.messages) owners.set(conversationId, (owners.get(conversationId) ?? new Set()).add(shop.id));
  h.equal([owners.size, [...owners.values()].filter(({ size }) => size !== 1).length], [100, 0]);
  h.ok(shops.every((shop) => shop.messages.length > 0), "each got some of it, or nothing was put to the test");
  h.ok(shops.some((shop) => shop.got.some(({ from }) => from === customer.id)), "who sent it is known after it was passed on");
  h.equal([...new Set(shops.flatMap((shop) => shop.got.map(({ from }) => from)))], [customer.id]);
  const acknowledged = new Map(customer.acknowledgements.map(({ envelope, from }) => [envelope.conversationId, from]));
  h.equal([acknowledged.size, [...acknowledged].every(([conversationId, from]) => owners.get(conversationId).has(from))], [100, true]);
  h.equal(shops.flatMap(({ errors }) => errors), []);
});

inPage("the claim decides: who lost it passes the message on, and the rest of the conversation goes where the first message went", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  const [customer, one] = [new n.Peer(connection, names), new n.Peer(connection, names)];
  const two = new n.Peer(await n.connect(url), names).listen("Kitchen");
  const js = n.jetstream(connection);
  const [envelope, other] = [customer.first("Kitchen"), customer.first("Kitchen")];
  // Its rest comes first: an Error, say, that overtook it. It is put off until the conversation is somewhere.
  const rest = customer.first("Kitchen", { conversationId: envelope.conversationId, sequence: 1 });
  await customer.send(rest);
  const { consumers } = await n.manager(connection);
  await h.until(async () => (await consumers.info(names.stream, `svc-${n.token("Kitchen")}`).catch(() => null))?.delivered.consumer_seq >= 1, "a first look at the rest");
  await customer.send(other);
  await h.until(() => two.messages.length === 1, "the other conversation");
  h.equal(two.messages, [other]);
  await js.publish(`${names.subjectPrefix}.claim.${envelope.conversationId}`, one.id, { expect: { lastSubjectSequence: 0 } });
  await customer.send(envelope);
  one.listen();
  await h.until(() => one.messages.length === 2, "both messages at the broker that has the conversation");
  h.equal(one.messages.map(({ sequence }) => sequence).sort(), [0, 1]);
  customer.listen();
  await n.empty(connection, names.stream);
  h.equal(two.messages, [other]);
  h.equal((await customer.send(envelope, rest)).map(({ status }) => status), ["accepted", "accepted"], "their ids are known: nothing comes again");
});

inPage("a claim that a cluster refuses because another is in flight goes to that one's broker, without an error", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const [customer, owner] = [new n.Peer(connection, names), new n.Peer(connection, names).listen()];
  const envelope = customer.first("Kitchen");
  await customer.send(envelope);
  let claims = 0;
  const request = async (subject, ...more) => {
    if (!subject.startsWith(`${names.subjectPrefix}.claim.`)) return connection.request(subject, ...more);
    claims += 1;
    if (claims === 2) await n.claim(connection, names, envelope.conversationId, owner.id);
    return { data: new TextEncoder().encode(JSON.stringify({ error: { code: 400, err_code: 10164, description: "wrong last sequence" } })) };
  };
  const loser = new n.Peer(Object.create(connection, { request: { value: request } }), names).listen("Kitchen");
  await h.until(() => owner.messages.length + loser.errors.length > 0, "the forwarded message");
  h.equal([loser.errors, loser.messages, owner.messages], [[], [], [envelope]]);
});

inPage("an answer of the server that is lost makes no second message and no second claim", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const lost = [];
  /** The same connection, which loses the first answer about each subject of a kind. */
  const losing = (kind) => Object.create(connection, {
    request: { value: async (subject, ...more) => {
      const answer = await connection.request(subject, ...more);
      if (!subject.startsWith(`${names.subjectPrefix}.${kind}.`) || lost.includes(subject)) return answer;
      lost.push(subject);
      throw Object.assign(new Error("timeout"), { name: "TimeoutError" });
    } },
  });
  const customer = new n.Peer(losing("any"), names).listen();
  const envelope = customer.first("Kitchen");
  const [refused] = await customer.send(customer.first("Nowhere"));
  h.equal(refused.status, "retry");
  h.match(refused.reason, /did not answer within 10 s/);
  h.equal((await customer.send(envelope))[0].status, "retry");
  h.equal(await customer.send(envelope), [{ status: "accepted", retryAfter: 150_000 }], "whether what the server had before was taken is asked again soon");
  const shop = new n.Peer(losing("claim"), names).listen("Kitchen");
  await h.until(() => customer.acknowledgements.length === 1, "the acknowledgement");
  h.equal([shop.messages, lost.length], [[envelope], 3]);
  h.equal(shop.errors.length, 1, "the lost answer about the claim is told");
  // An acknowledgement whose answer was lost: the message stays, is delivered again, and acknowledged again.
  const careful = new n.Peer(losing("to"), names).listen("Bar");
  const again = customer.first("Bar");
  await customer.send(again);
  await customer.send(again);
  await h.until(() => customer.acknowledgements.length === 3, "two more acknowledgements");
  h.equal([careful.messages, careful.errors.length], [[again, again], 1]);
  const { streams } = await n.manager(connection);
  await h.until(async () => (await streams.info(names.stream)).state.messages === 1, "only what is for nowhere is left");
});

inPage("what has to wait comes again after its time and holds up nobody, however much of it there is", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names).listen();
  const shop = new n.Peer(connection, names, {
    answer: ({ messageType }, from, times) => (messageType === "Poison" ? { status: "later", after: 30, reason: "for ever" } : messageType === "Slow" ? { status: "later", after: 3_600_000, reason: "in an hour" } : messageType === "Shy" && times < 4 ? { status: "later", reason: "not yet", after: 20 } : undefined),
  }).listen("Kitchen");
  const to = (messageType) => customer.first("Kitchen", { messageType, toBroker: shop.id });
  await customer.send(...Array.from({ length: 1_200 }, () => to("Slow")), to("Poison"));
  const shy = to("Shy");
  const orders = Array.from({ length: 300 }, () => to("Order"));
  await customer.send(shy, ...orders);
  await h.until(() => customer.acknowledgements.length === 301, "everything that could be taken", 30_000);
  await h.until(() => shop.messages.filter(({ messageType }) => messageType === "Poison").length > 5, "poison again and again");
  h.equal(shop.messages.filter(({ messageType }) => messageType === "Slow").length, 1_200, "each once, until its time has come");
  h.equal(shop.messages.filter(({ messageType }) => messageType === "Shy").length, 4);
  h.equal(shop.messages.filter(({ messageType }) => messageType === "Order").map(({ messageId }) => messageId), orders.map(({ messageId }) => messageId), "each once, in order");
  shop.stop();
}, { skip: onlyInTestAll });

inPage("what is refused never comes again, and its reply goes to the sender", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names).listen();
  const shop = new n.Peer(connection, names, {
    answer: (envelope) => (envelope?.messageType !== "Order" ? { status: "refused", reason: "malformed" } : { status: "refused", reason: "contract", reply: { ...envelope, kind: "message", fromInitiator: false, sequence: 0, fromBroker: shop.id, toBroker: customer.id, messageType: "Error" } }),
  }).listen("Kitchen");
  const envelope = customer.first("Kitchen");
  await customer.send(envelope);
  await h.until(() => customer.messages.length === 1, "the reply");
  h.equal([customer.got[0].from, customer.messages[0].messageType, customer.messages[0].conversationId], [shop.id, "Error", envelope.conversationId]);
  // No envelope at all: each is handed over as what it is, for the broker to refuse and to tell.
  const js = n.jetstream(connection);
  const door = `${names.subjectPrefix}.any.${n.token("Kitchen")}.${customer.id}`;
  const junk = ["", "{", "no json", "[[]]", "null", "5", '{"__proto__":null}', '{"kind":"message","conversationId":"a.>","fromInitiator":true,"sequence":0,"toService":"Kitchen"}', "[".repeat(100_000), "\u0000", JSON.stringify([customer.first("Kitchen")])];
  for (const text of junk) await js.publish(door, text);
  await js.publish(door, Uint8Array.of(0xff, 0xfe, 0x7b));
  await js.publish(`${names.subjectPrefix}.to.${shop.id}.${customer.id}`, "still no json");
  // Beside it comes the acknowledgement of the reply.
  const seen = () => shop.got.filter(({ envelope }) => envelope?.kind !== "acknowledgement");
  await h.until(() => seen().length === junk.length + 3, "all of it");
  h.equal([...new Set(shop.got.map(({ from }) => from))], [customer.id]);
  h.equal(seen().slice(1).map(({ status }) => status), Array.from({ length: junk.length + 2 }, () => "refused"));
  await n.empty(connection, names.stream);
  h.equal(shop.errors, []);
  // A service's door leads to this service alone; and what was passed on through it must be the service's as well.
  const elsewhere = customer.first("Bar");
  await js.publish(door, JSON.stringify(elsewhere));
  await js.publish(`${names.subjectPrefix}.to.${shop.id}.${n.token("Kitchen")}.${customer.id}`, JSON.stringify(elsewhere));
  await h.until(() => shop.errors.length === 2, "both refusals");
  h.ok(shop.errors.every((text) => text.includes("was refused: it is addressed to the service \"Bar\"")), shop.errors.join("\n"));
  // Under another's name nothing comes but first messages: no acknowledgement, no answer of a target, and by no longer way.
  const passing = `${names.subjectPrefix}.to.${shop.id}.${n.token("Kitchen")}`;
  await js.publish(`${passing}.${customer.id}`, JSON.stringify(n.acknowledgementOf(envelope, customer.id)));
  await js.publish(`${passing}.${customer.id}`, JSON.stringify(customer.first("Kitchen", { fromInitiator: false })));
  await js.publish(`${passing}.${n.token("Kitchen")}.${customer.id}`, JSON.stringify(customer.first("Kitchen")));
  await h.until(() => shop.errors.length === 5, "three more refusals");
  h.equal(seen().length, junk.length + 3);
  await n.empty(connection, names.stream);
  h.equal(shop.got.filter(({ envelope }) => envelope?.toService === "Bar").length, 0);
});

inPage("a broker that fails gets everything again, what came before alone", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names).listen();
  const calls = [];
  const shop = new n.Peer(connection, names, {
    deliver: async (envelopes) => {
      calls.push(envelopes.length);
      if (calls.length === 1 || envelopes.some(({ messageType }) => messageType === "Bomb")) throw new Error("the storage is gone");
      return envelopes.map((envelope) => n.stored(envelope, shop.id));
    },
  });
  await customer.send(...Array.from({ length: 20 }, (_, at) => customer.first("Kitchen", { toBroker: shop.id, messageType: at === 7 ? "Bomb" : "Order" })));
  shop.listen("Kitchen");
  await h.until(() => customer.acknowledgements.length === 19, "all that does not explode", 20_000);
  h.ok(shop.errors.length > 1 && shop.errors.every((text) => text === "What arrived could not be delivered, which is tried again: the storage is gone"), shop.errors.join("\n"));
  shop.stop();
});

inPage("nothing comes after the signal, what was fetched goes to another reader at once, and services may change", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  const customer = new n.Peer(connection, names).listen();
  let release;
  const id = crypto.randomUUID();
  const tab = new n.Peer(connection, names, { id, deliver: async (envelopes) => { await new Promise((resolve) => { release = resolve; }); return envelopes.map((envelope) => n.stored(envelope, id)); } });
  const first = Array.from({ length: 150 }, () => customer.first("Kitchen", { toBroker: id }));
  await customer.send(...first);
  tab.listen();
  await h.until(() => release !== undefined, "a first call");
  tab.stop();
  const other = new n.Peer(await n.connect(url), names, { id }).listen();
  release();
  const taken = () => new Set(customer.acknowledgements.map(({ envelope }) => envelope.conversationId)).size;
  await h.until(() => taken() > 120, "what the first tab had in hand and what it had fetched");
  // All of it would be too much to ask: nats-server 2.9.10 now and then loses sight of one that is handed back, until it takes the reader for dead.
  h.ok(other.messages.length >= 50, `${other.messages.length} came to the other tab`);
  // Services: one that is not served waits; then it is.
  const [bar, garden] = [customer.first("Bar"), customer.first("Garden")];
  await customer.send(bar);
  await customer.send(garden);
  other.listen("Bar");
  await h.until(() => other.messages.some(({ messageId }) => messageId === bar.messageId), "the message to the bar");
  other.listen("Garden");
  await h.until(() => other.messages.some(({ messageId }) => messageId === garden.messageId), "the message to the garden");
  const later = customer.first("Bar");
  await customer.send(later);
  const { streams } = await n.manager(connection);
  await n.until(async () => (await streams.info(names.stream, { subjects_filter: `${names.subjectPrefix}.any.>` })).state.subjects?.[`${names.subjectPrefix}.any.${n.token("Bar")}.${customer.id}`] === 1, "one message for a service that is not served any more");
  h.equal([other.errors, other.messages.filter(({ messageId }) => messageId === later.messageId)], [[], []]);
  h.equal([tab.ends, other.ends], [["resolved"], ["resolved", "resolved"]], "with its signal each has ended");
  // And a send that nobody waits for ends.
  const controller = new AbortController();
  const sending = customer.transport.send([customer.first("Bar")], { signal: controller.signal });
  controller.abort(new DOMException("put away", "AbortError"));
  h.equal(await sending.catch((reason) => reason.message), "put away");
});

inPage("a queue that is deleted at the server is made again, and so is a stream", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { names, connection } = await n.server();
  const customer = new n.Peer(connection, names).listen();
  const shop = new n.Peer(connection, names).listen("Kitchen");
  await customer.send(customer.first("Kitchen"));
  await h.until(() => customer.acknowledgements.length === 1, "the first");
  await n.empty(connection, names.stream);
  const { streams, consumers } = await n.manager(connection);
  await consumers.delete(names.stream, `svc-${n.token("Kitchen")}`);
  await customer.send(customer.first("Kitchen"));
  // Who misses the server's word about it asks when signs of life have been missing for long enough.
  await h.until(() => customer.acknowledgements.length === 2, "the second", 60_000);
  await n.empty(connection, names.stream);
  h.ok(shop.errors.some((text) => text.includes("tried again")), "it is told");
  await streams.delete(names.stream);
  await h.until(async () => (await customer.send(customer.first("Kitchen")))[0].status === "accepted", "a stream that takes it");
  await h.until(() => customer.acknowledgements.length === 3, "the third", 60_000);
}, { timeout: 180_000 });

inPage("what can't be sent says why", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { url, names, connection } = await n.server();
  const customer = new n.Peer(connection, names);
  const [large] = await customer.send(customer.first("Kitchen", { body: "x".repeat(connection.info.max_payload) }));
  h.equal([large.status, large.code, large.then], ["refused", 413, "end"]);
  h.match(large.description, /max_payload/);
  const [fits] = await customer.send(customer.first("Kitchen", { body: "x".repeat(connection.info.max_payload - 2_000) }));
  h.equal(fits.status, "accepted");
  h.equal((await customer.send(customer.first("Kitchen", { toBroker: "a.>" })))[0].status, "refused");
  const closed = await n.connect(url);
  await closed.close();
  const late = new n.Peer(closed, names).listen("Kitchen");
  const [result] = await late.send(late.first("Kitchen"));
  h.equal(result.status, "retry");
  h.match(result.reason, /connection is closed.*maxReconnectAttempts: -1/);
  await h.until(() => late.ends.length === 1, "an end of listening, too");
  h.equal([late.ends[0], late.errors], [result.reason, []]);
  // A connection that is still being made, and one that will not be.
  const promised = new n.Peer(n.connect(url), names);
  h.equal((await promised.send(promised.first("Kitchen")))[0].status, "accepted");
  const failing = Promise.reject(new Error("no such host"));
  failing.catch(() => {});
  const hopeless = new n.Peer(failing, names).listen();
  h.match((await hopeless.send(hopeless.first("Kitchen")))[0].reason, /no such host/);
  await h.until(() => hopeless.ends.length === 1, "it says so");
  h.equal([hopeless.ends, hopeless.errors], [["no such host"], []]);
  const leaving = await n.connect(url);
  const open = new n.Peer(leaving, names).listen("Kitchen");
  const { consumers } = await n.manager(connection);
  await h.until(async () => (await consumers.info(names.stream, `to-${open.id}`).catch(() => null))?.num_waiting > 0, "somebody who listens");
  h.equal(open.ends, []);
  await leaving.close();
  await h.until(() => open.ends.length === 1, "an end by the close");
  h.equal(open.ends, [result.reason]);
});

inPage("options are checked by name", async (h) => {
  const n = await import("/fixtures/nats.mjs");
  const { connection } = await n.server();
  const good = { connection, stream: "s" };
  for (const [argument, options] of [
    ["options", undefined], ["options", null], ["connection", { stream: "s" }], ["connection", { connection: {}, stream: "s" }], ["stream", { connection }], ["stream", { connection, stream: "a.b" }],
    ["stream", { connection, stream: "" }], ["subjectPrefix", { ...good, subjectPrefix: "a..b" }], ["subjectPrefix", { ...good, subjectPrefix: "a.*" }], ["subjectPrefix", { ...good, subjectPrefix: "" }],
    ["onError", { ...good, onError: 5 }], ["streem", { ...good, streem: "s" }],
  ]) await h.rejects((async () => n.natsTransport(options))(), { code: "InvalidArgument", details: { argument } }, argument);
  h.equal(Object.keys(n.natsTransport({ ...good, subjectPrefix: "a.b-c.d_e" })), ["send", "listen"]);
});

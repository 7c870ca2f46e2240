/** The `codec` option, with the codec of docs/security.md (fixtures/aes-gcm.js). */
import { inPage } from "../../fixtures/harness.mjs";

/** A test whose body gets a new codec and some fixtures as its third argument. */
const withCodec = (title, body, argument = {}) => inPage(title, `async (h, pb, argument) => {
  const modules = ["/fixtures/codec.mjs", "/fixtures/envelopes.mjs", "/indexed-db-store.js", "/pkg/dist/testing.js"];
  const tools = Object.assign({}, ...await Promise.all(modules.map((path) => import(path))));
  return (${body})(h, pb, { ...tools, codec: await tools.newCodec(), ...argument });
}`, { argument });

/** Runs again without a codec, where the same search must find every secret. */
function withAndWithout(title, body) {
  withCodec(title, body);
  withCodec(`control, without a codec: ${title}`, body, { isControl: true });
}

withAndWithout("no object store holds a body in clear, and every body reads back", async (h, pb, { codec, isControl, secretsIn, conversation, testClock }) => {
  const clock = testClock();
  const options = { clock, ...(!isControl && { codec }) };
  let broker = await h.openShop({ counter: { retention: true }, kitchen: { retention: true }, queues: { jobs: {}, doomed: {} } }, options);
  const large = (name) => `secret-${name} `.padEnd(100_000, ".");
  const all = async (rows) => h.bodies(await rows.toArray());

  const ended = await h.dialog(broker);
  await ended.sendMany([{ messageType: "Order", body: "secret-archived" }, { messageType: "Order", body: large("largearchived") }]);
  await ended.end({ archive: true });
  await broker.endConversation((await broker.receive("kitchen"))[0]);
  const dialog = await h.dialog(broker);
  await dialog.send("Order", "secret-retained");
  await broker.receive("kitchen", { top: Infinity });
  await broker.transaction((tx) => tx.send(dialog, "Order", "secret-transaction"));
  await dialog.beginTimer(1_000, { name: "t", body: "secret-timer" });
  await broker.setGroupState(dialog, new Map([["secret-state", 1n]]));
  const jobs = [{ "secret-key": new Date(5) }, undefined, null, new TextEncoder().encode("secret-bytes"), large("large")];
  await broker.enqueueMany("jobs", [...jobs, new File(["secret-file"], "secret-filename")]);
  await broker.enqueueMany("jobs", ["secret-delayed", large("largedelayed")], { delay: 1_000 });
  await broker.enqueue("doomed", "secret-failed");
  await broker.drain("doomed", () => { throw new pb.UnrecoverableError("no"); });
  await (await h.dialog(broker, { to: "Nowhere" })).send("Order", "secret-waiting");

  const asking = await h.dialog(broker, { to: "Far" });
  await asking.send("Order", "secret-sent");
  const sent = [];
  const transmitted = h.next(broker, "message-transmitted");
  await broker.route({ service: "Far", transport: { send: async ([{ body }]) => {
    sent.push(body);
    return [{ status: "acknowledged", reply: { messageType: "Confirm", body: "secret-reply" } }];
  } } });
  await transmitted;
  h.equal(sent, ["secret-sent"], "a transport gets the plain body");
  const far = conversation();
  await broker.deliver([await far.message("secret-incoming"), await far.message("secret-parked", { sequence: 2 })]);

  const secrets = "archived bytes delayed failed file filename incoming key large largearchived largedelayed parked reply retained sent state timer transaction waiting";
  const expected = isControl ? secrets.split(" ") : [];
  h.equal(await secretsIn(broker.name), expected);

  broker = await h.reopen(broker, options);
  h.equal((await all(broker.archive())).slice(0, 2), ["secret-archived", large("largearchived")]);
  h.equal(await all(broker.select("kitchen", { reverse: true })), ["secret-parked", "secret-incoming", "secret-transaction", "secret-retained"]);
  h.equal(await all(broker.failed()), ["secret-failed"]);
  h.equal(await all(broker.transmissionQueue()), ["secret-waiting"]);
  h.equal(await all(broker.delayed.select()), ["secret-delayed", large("largedelayed")]);
  h.equal(await broker.getGroupState(dialog), new Map([["secret-state", 1n]]));
  await clock.advance(1_000);
  await broker.returnToSource();
  h.equal(await secretsIn(broker.name), expected, "after they have moved");

  h.equal(h.bodies(await broker.conversation(dialog).receive()), [{ name: "t", body: "secret-timer" }]);
  h.equal(h.bodies(await broker.conversation(asking).receive()), ["secret-reply"]);
  h.equal(h.bodies(await broker.transaction((tx) => tx.receive("doomed", { top: Infinity }))), ["secret-failed"]);
  const handled = [];
  await broker.drain("jobs", (messages) => { handled.push(...h.bodies(messages)); }, { top: 2 });
  const [file] = handled.splice(jobs.length, 1);
  h.equal([file.name, await file.text(), ...handled], ["secret-filename", "secret-file", ...jobs, "secret-delayed", large("largedelayed")]);
});

withAndWithout("a custom delayed store holds no body in clear, nor does the broker keep one that it gives", async (h, _, { codec, isControl, secretsIn, indexedDbStore, testClock }) => {
  const [clock, database, { signal }] = [testClock(), h.name(), new AbortController()];
  h.forget(database);
  const store = indexedDbStore(database);
  const broker = await h.openShop({}, { clock, delayedDelivery: { store }, ...(!isControl && { codec }) });
  await broker.enqueue("kitchen", "secret-own", { delay: 1_000 });
  await h.until(() => store.count(signal), "the store has it");
  h.equal(await secretsIn(broker.name, database), isControl ? ["own"] : []);
  h.equal(h.bodies(await broker.delayed.select().toArray()), ["secret-own"]);

  const [own] = await store.select({}, signal);
  const { codec: id, ...properties } = own.properties;
  h.equal(id, isControl ? undefined : codec.id);
  const bytes = new TextEncoder().encode("secret-foreign");
  for (const more of [{ body: bytes }, { body: "secret-malformed", headers: 5 }, { body: new Uint8Array(1), properties: { ...properties, codec: "other" } }]) {
    await store.store({ ...own, messageId: crypto.randomUUID(), properties, ...more }, signal);
  }
  await clock.advance(1_000);
  await h.until(async () => await store.count(signal) === 0, "the store is empty");
  h.equal(await secretsIn(broker.name), isControl ? ["foreign", "malformed", "own"] : []);
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["secret-own", bytes]);
  h.equal((await broker.failed().toArray()).map(({ body }) => body.body), ["secret-malformed", new Uint8Array(1)]);
});

withCodec("plaintext in the buffer behind the encoded bytes is not stored", async (h, _, { codec, secretsIn }) => {
  const scratch = new TextEncoder().encode("secret-scratch".padEnd(1_000));
  const broker = await h.openShop({}, { codec: { ...codec, async encode(body) {
    const bytes = await codec.encode(body);
    scratch.set(bytes, 100);
    return scratch.subarray(100, 100 + bytes.length);
  } } });
  await broker.enqueue("kitchen", 1);
  h.equal([await secretsIn(broker.name), h.bodies(await broker.receive("kitchen", { top: Infinity }))], [[], [1]]);
});

withCodec("a wrong key, another codec or none is refused at opening, and nothing is lost", async (h, pb, { codec, newCodec }) => {
  const refused = async (name, given, text) => h.match((await h.rejects(pb.openBroker(name, { codec: given }), { code: "InvalidArgument", details: { argument: "codec" } })).message, text);
  const [broker, plain] = [await h.openShop({}, { codec }), await h.openShop()];
  await broker.enqueue("kitchen", "kept");
  for (const close of [false, true]) {
    if (close) await Promise.all([broker.close(), plain.close()]);
    await refused(broker.name, await newCodec(), /can't decode this database.*key/);
    await refused(broker.name, { ...codec, id: "other" }, /"aes-gcm-1"/);
    await refused(broker.name, undefined, /"aes-gcm-1"/);
    await refused(plain.name, codec, /created without one/);
  }
  h.equal(h.bodies(await (await h.open({ codec }, broker.name)).receive("kitchen", { top: Infinity })), ["kept"]);

  const unborn = h.name();
  for (const given of [false, {}, "aes"]) await refused(unborn, given, /encode\(\) and decode\(\)/);
  await refused(unborn, { ...codec, encode: async (body) => body }, /can't encode/);
  await refused(unborn, { ...codec, decode: async () => 1 }, /can't decode what it has encoded/);
  h.equal(await h.versionOf(unborn), undefined);
});

withCodec("calls keep their order, however long each takes to encode and whichever fails", async (h, _, { codec, holdSlow }) => {
  const broker = await h.openShop({}, { codec });
  const dialog = await broker.transaction((tx) => h.dialog(tx));
  const release = holdSlow(codec);
  const changing = { n: 1 };
  const calls = [dialog.send("Order", "slow")];
  const failing = broker.send(dialog, "Order", new ImageData(1, 1));
  calls.push(broker.send(dialog, "Order", changing), dialog.send("Order"), broker.transaction((tx) => tx.send(dialog, "Order", "last")));
  changing.n = 2;
  await h.rejects(failing, { code: "NotCloneable", details: { codec: codec.id, path: "body" } });
  // Another broker's commits give the later calls time to overtake.
  const other = await h.open({ codec }, broker.name);
  for (const n of [1, 2, 3]) await other.enqueue("counter", n);
  release();
  await Promise.all(calls);
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["slow", { n: 1 }, undefined, "last"]);

  const [, , first, second] = await Promise.all([
    dialog.send("Order", 1), dialog.send("Order", 2), broker.receive("kitchen", { top: 1 }), broker.receive("kitchen"), dialog.send("Order", 3), dialog.end(),
    broker.enqueue("counter", 4), broker.alterQueue("counter", { status: "off" }),
  ]);
  h.equal([h.bodies(first), h.bodies(second), await broker.count("counter")], [[1], [2], 4]);
  h.equal(h.types(await broker.receive("kitchen", { top: Infinity })), ["Order", "EndDialog"]);
});

withCodec("close and commit wait for bodies that are being encoded; an abort meanwhile stores nothing", async (h, _, { codec, holdSlow }) => {
  const broker = await h.openShop({}, { codec });
  await broker.transaction((tx) => { void tx.enqueue("kitchen", "not awaited"); });
  const [release, controller] = [holdSlow(codec), new AbortController()];
  const failing = broker.enqueue("kitchen", new ImageData(1, 1));
  const aborted = broker.enqueue("kitchen", "slow", { signal: controller.signal }).catch((reason) => reason);
  const calls = [broker.enqueue("kitchen", "slow"), broker.close()];
  await h.rejects(failing, { code: "NotCloneable" });
  controller.abort("stop");
  const other = await h.open({ codec }, broker.name);
  release();
  await Promise.all(calls);
  h.equal([await aborted, h.bodies(await other.receive("kitchen", { top: Infinity }))], ["stop", ["not awaited", "slow"]]);
});

withCodec("a receive that waits holds up no call, and ends by a message, its timeout, its signal or close", async (h, _, { codec }) => {
  const broker = await h.openShop({}, { codec });
  const wait = (signal) => broker.receive("kitchen", { timeout: Infinity, signal });
  const [received] = await Promise.all([wait(), broker.enqueue("kitchen", 1)]);
  h.equal([h.bodies(received), await broker.receive("kitchen", { timeout: 1 })], [[1], []]);
  const controller = new AbortController();
  codec.onDecode = () => controller.abort("stop");
  const [reason] = await Promise.all([wait(controller.signal).catch((reason) => reason), broker.enqueue("kitchen", 2)]);
  h.equal([reason, h.bodies(await wait())], ["stop", [2]]);
  await Promise.all([h.rejects(wait(), { code: "Closed" }), broker.close()]);
});

withCodec("validators and limits see the plain body, and what they refuse leaves no trace", async (h, pb, { codec, conversation, secretsIn }) => {
  const Order = { "~standard": { version: 1, vendor: "test", validate: (value) => (typeof value === "number" ? { value } : { issues: [{ message: `${value} is no number` }] }) } };
  const broker = await h.openShop({ messageTypes: { Order, Cancel: "empty", Note: "json" } }, { codec, maxMessageBytes: 1_000 });
  const dialog = await h.dialog(broker);
  for (const [type, body] of [["Order", "one"], ["Cancel", 1], ["Note", new ImageData(1, 1)]]) await h.rejects(dialog.send(type, body), { code: "ValidationFailed" });
  await h.rejects(broker.enqueue("counter", new Uint8Array(1_001)), { code: "MessageTooLarge" });
  await broker.enqueue("counter", new Uint8Array(900));
  await Promise.all([dialog.send("Order", 1), dialog.send("Cancel"), dialog.send("Note", { a: 1 })]);
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), [1, undefined, { a: 1 }]);
  await Promise.all([broker.define({ queues: { late: { body: "json" } } }), broker.enqueue("late", 1), h.rejects(broker.enqueue("late", 1n), { code: "ValidationFailed" })]);

  const [failing, invalid] = [conversation(), conversation()];
  await broker.deliver([await failing.message(1), await failing.message({ code: 7, description: "why", more: "secret-extra" }, { messageType: pb.SystemMessage.Error })]);
  h.equal((await broker.select("kitchen", { messageType: pb.SystemMessage.Error }).first()).body, { code: 7, description: "why" });
  await broker.deliver([await invalid.message(1), await invalid.message("secret-invalid")]);
  h.equal([(await broker.transmissionQueue().first()).body.code, await secretsIn(broker.name)], [-9615, []]);
});

withCodec("a codec that has lost its key loses no message, and poisons no queue", async (h, _, { codec }) => {
  const broker = await h.openShop({}, { codec });
  const dialog = await h.dialog(broker);
  const messageId = await dialog.send("Order", "kept");
  await broker.setGroupState(dialog, 1);
  codec.isLocked = true;
  const expected = { code: "StorageUnavailable", details: { codec: codec.id, messageId } };
  const waiting = { timeout: Infinity };
  const error = await h.rejects(broker.receive("kitchen"), expected);
  h.equal([error.retryable, error.cause.message], [true, "locked"]);
  for (let round = 0; round < 6; round += 1) await h.rejects(broker.transaction((tx) => tx.receive("kitchen", waiting)), expected);
  await h.rejects(broker.transaction((tx) => tx.receive("kitchen", waiting).catch(() => {})), expected, "caught:");
  await h.rejects(broker.transaction((tx) => { tx.receive("kitchen", waiting).catch(() => {}); }), expected, "not awaited:");
  await h.rejects(broker.select("kitchen").toArray(), expected);
  await h.rejects(broker.getGroupState(dialog), { code: "StorageUnavailable" });

  const [told, handled] = [h.next(broker, "critical-error"), Promise.withResolvers()];
  broker.activate("kitchen", ([message]) => handled.resolve(message));
  h.match((await told).error.message, /codec "aes-gcm-1" can't decode/);
  codec.isLocked = false;
  const { body, attempts } = await handled.promise;
  h.equal([body, attempts], ["kept", 0]);
});

withCodec("a damaged body moves to the error queue intact, and the others are handled", async (h, _, { codec, secretsIn }) => {
  const broker = await h.openShop({}, { codec });
  const [, messageId] = await broker.enqueueMany("kitchen", [1, "secret-damaged", 3]);
  codec.onDecode = (body) => { if (body === "secret-damaged") throw new SyntaxError(`can't parse ${body}`); };
  await h.rejects(broker.receive("kitchen", { top: Infinity }), { code: "StorageCorrupt", details: { codec: codec.id, messageId } });
  await h.rejects(broker.select("kitchen").toArray(), { code: "StorageCorrupt" });
  const handled = [];
  const activation = broker.activate("kitchen", (messages) => { handled.push(...h.bodies(messages)); }, { top: 10, recoverability: { immediateRetries: 0, delayedRetries: 0 } });
  await h.until(async () => await broker.count("kitchen") === 0, "the queue is empty");
  await activation.stop();
  const [failed] = await broker.failed().toArray();
  h.equal([handled, failed.messageId, failed.body instanceof Uint8Array, await secretsIn(broker.name)], [[1, 3], messageId, true, []]);
  h.match(failed.exceptionMessage, /damaged/);
  codec.onDecode = undefined;
  await broker.returnToSource();
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["secret-damaged"]);
});

withCodec("an answer to `request` that can't be decoded stays in its queue", async (h, _, { codec }) => {
  const broker = await h.openShop({}, { codec });
  broker.activate("kitchen", { Order: (order, tx) => tx.send(order, "Confirm", "answer") });
  codec.onDecode = (body) => { if (body === "answer") throw new Error("no"); };
  const { details } = await h.rejects(broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Order", 1), { code: "StorageCorrupt" });
  codec.onDecode = undefined;
  h.equal(h.bodies(await broker.conversation(details.conversationHandle).receive({ timeout: 10_000 })), ["answer"]);
});

withCodec("while the codec fails, transmissions, replies and deliveries are put off, not dropped", async (h, _, { codec, conversation }) => {
  const broker = await h.openShop({}, { codec });
  const dialog = await h.order(broker, 1, { to: "Far" });
  const envelope = await conversation().message("incoming");
  codec.isLocked = true;
  h.equal((await broker.deliver(envelope))[0].status, "later");
  const failures = h.collect(broker, "transmission-failed");
  const failsWith = (text) => h.until(() => failures.some(({ status }) => status.includes(text)), text, 30_000);
  await broker.route({ service: "Far", transport: { send: async () => [{ status: "acknowledged", reply: { messageType: "Confirm", body: "reply" } }] } });
  await failsWith("can't decode");
  Object.assign(codec, { isLocked: false, onEncode() { throw new Error("no"); } });
  await broker.transmit();
  await failsWith("can't encode");
  codec.onEncode = undefined;
  await broker.transmit();
  await broker.deliver(envelope);
  h.equal([h.bodies(await dialog.receive({ timeout: 30_000 })), h.bodies(await broker.receive("kitchen", { top: Infinity })), await broker.count("error")], [["reply"], ["incoming"], 0]);
});

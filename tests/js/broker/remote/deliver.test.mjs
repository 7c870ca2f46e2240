/** What arrives from outside, as a page hands it over: validators, hostile objects, and what becomes of each envelope. */
import { inPage } from "../../fixtures/harness.mjs";

/** Another broker's envelopes: part of each test's text, since a body closes over nothing. */
const far = `
  const FAR = "6ba7b810-9dad-41d1-80b4-00c04fd430c8";
  const END_DIALOG = "http://schemas.microsoft.com/SQL/ServiceBroker/EndDialog";
  const ERROR = "http://schemas.microsoft.com/SQL/ServiceBroker/Error";
  const conversationId = crypto.randomUUID();
  const envelope = (sequence, more = {}) => ({
    v: 1, kind: "message", messageId: crypto.randomUUID(), conversationId, fromInitiator: true, sequence, fromService: "Desk", fromBroker: FAR, toService: "Kitchen", toBroker: null,
    contract: "Ordering", messageType: "Order", lifetime: null, headers: {}, bodyEncoding: "json", body: { n: sequence }, ...more,
  });
  const acknowledgement = (sequence) => ({ v: 1, kind: "acknowledgement", conversationId, fromInitiator: true, sequence, fromBroker: broker.instanceId, toBroker: FAR });
  const one = async (given, context) => { const [delivery, ...others] = await broker.deliver(given, context); h.equal(others, [], "one for one"); return delivery; };
`;
const withFar = (body) => new Function("return " + body.toString().replace("/* far */", far))();

inPage("headers count toward maxMessageBytes, and large ones need no body", withFar(async (h) => {
  const broker = await h.openShop({}, { maxMessageBytes: 300_000 });
  /* far */
  const bare = (sequence, length) => envelope(sequence, { bodyEncoding: "none", body: undefined, headers: { h: "h".repeat(length) } });
  h.equal((await one(bare(0, 100_000))).status, "stored");
  h.equal((await broker.receive("kitchen", { top: Infinity })).map(({ body, headers }) => [body, headers.h.length]), [[undefined, 100_000]]);
  h.equal((await one(bare(1, 200_000))).status, "refused");
}));

inPage("b88, b89: an envelope that comes twice is one row, one that overtakes waits; bodies are what was encoded", withFar(async (h, pb) => {
  const broker = await h.openShop();
  /* far */
  const body = { table: 4, at: new Date(5), tags: new Set(["a"]), bytes: new Uint8Array([1, 2]) };
  const first = envelope(0, { ...await pb.encodeBody(body), headers: { trace: "t1" } });
  h.equal(await broker.deliver(first), [{ status: "stored", acknowledgement: acknowledgement(0) }]);
  h.equal(await broker.deliver([JSON.parse(JSON.stringify(first))]), [{ status: "repeated", acknowledgement: acknowledgement(0) }]);
  h.equal(await one(envelope(2)), { status: "stored", acknowledgement: acknowledgement(0) });
  h.equal(await h.rows(broker, "kitchen"), ["1 Order 0", "2 Order 2"]);
  const [message] = await broker.receive("kitchen");
  h.equal([message.body, message.headers, message.messageId, message.conversationId], [body, { trace: "t1" }, first.messageId, conversationId]);
  h.equal(await broker.receive("kitchen"), []);
  h.equal(await one(envelope(1)), { status: "stored", acknowledgement: acknowledgement(2) });
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), [{ n: 1 }, { n: 2 }]);
  const info = await broker.conversation(message).info();
  h.equal([info.isInitiator, info.farService, info.farBrokerInstance, info.state, info.receiveSequence], [false, "Desk", FAR, "CO", 3]);
  h.equal(await one(envelope(3, { messageType: END_DIALOG, bodyEncoding: "none", body: undefined })), { status: "stored", acknowledgement: acknowledgement(3) });
  await broker.endConversation(message);
  h.equal([await h.stateOf(broker, message), await broker.deliver([])], ["CD", []]);
}));

inPage("whatever is handed in is refused by name: nothing is thrown, nothing stays, and every page hears of it", withFar(async (h, pb) => {
  const broker = await h.openShop();
  /* far */
  const dropped = h.collect(broker, "message-dropped");
  const thrower = new Proxy({}, { get() { throw new Error("no entry"); }, has() { throw new Error("no entry"); }, getOwnPropertyDescriptor() { throw new Error("no entry"); }, ownKeys() { throw new Error("no entry"); } });
  const { proxy: revoked, revoke } = Proxy.revocable({}, {});
  revoke();
  const knot = { a: 1 };
  knot.self = knot;
  const odd = { get message() { throw new Error("not even that"); } };
  Object.setPrototypeOf(odd, Error.prototype);
  const cases = [
    [undefined, "malformed"], [null, "malformed"], ["{}", "malformed"], [7n, "malformed"], [Symbol("x"), "malformed"], [() => {}, "malformed"], [new Map([["v", 1]]), "malformed"], [{}, "malformed"],
    [thrower, "malformed: no entry"], [revoked, "malformed"], [[[]], "malformed"],
    [{ ...envelope(0), get sequence() { throw new Error("no number"); } }, "malformed"],
    [Object.defineProperty(envelope(0), "contract", { get() { throw odd; } }), "malformed: reading it threw something that can't be shown"],
    [Object.defineProperty(envelope(0), "contract", { get() { throw undefined; } }), "malformed: reading it threw undefined"],
    [envelope(0, { v: 2 }), "unknown version"], [envelope(0, { kind: "letter" }), "unknown kind"], [envelope(0, { sequence: "0" }), "malformed: `sequence`"], [envelope(0, { sequence: 2 ** 53 }), "malformed: `sequence`"],
    ...[[-1.5, "-1.5"], [2.5e21, "2500000000000000000000"], [1.25e-7, "0.000000125"], [Infinity, "inf"]].map(([v, shown]) => [envelope(0, { v }), `unknown version: \`v\` is ${shown},`]),
    [envelope(0, { sequence: { valueOf: () => 0 } }), "malformed: `sequence`"], [envelope(0, { toService: "Kitchen\uD800" }), "malformed: `toService` holds a lone surrogate"],
    [envelope(0, { fromService: "x".repeat(129) }), "malformed: `fromService`"], [envelope(0, { messageType: "" }), "malformed: `messageType`"], [envelope(0, { conversationId: "constructor" }), "malformed: `conversationId`"],
    [envelope(0, { headers: null }), "malformed: `headers`"], [envelope(0, { headers: [] }), "malformed: `headers`"], [envelope(0, { headers: { a: 1 } }), "malformed: `headers`"], [envelope(0, { headers: new Map() }), "malformed: `headers`"],
    [envelope(0, { headers: { a: "\uDC00" } }), "malformed: `headers`"], [envelope(0, { headers: { FailedQ: "x" } }), "reserved header"], [envelope(0, { headers: { "ExceptionInfo.Message": "x" } }), "reserved header"],
    [envelope(0, { headers: JSON.parse(`{"__proto__":7}`) }), "malformed: `headers`"], [envelope(0, { headers: { get a() { throw new Error("no header"); } } }), "malformed: no header"],
    [envelope(0, { bodyEncoding: "xml" }), "malformed: `bodyEncoding`"], [envelope(0, { bodyEncoding: "none" }), "malformed: `body`"], [envelope(0, { body: undefined }), "malformed: `body`"],
    [envelope(0, { body: knot }), "malformed: `body`"], [envelope(0, { body: { a: () => {} } }), "malformed: `body`"], [envelope(0, { bodyEncoding: "base64", bodyType: "Uint8Array", body: "?" }), "malformed: `body`"],
    [envelope(0, { bodyEncoding: "base64", bodyType: "HTMLElement", body: "" }), "malformed: `bodyType`"], [envelope(0, { bodyEncoding: "devalue", body: "[" }), "malformed: `body`"],
    [envelope(0, { bodyEncoding: "base64", bodyType: "Uint8Array", body: btoa("x".repeat(4_194_305)) }), "too large"], [envelope(0, { bodyEncoding: "devalue", body: "x".repeat(17_000_000) }), "too large"],
    [envelope(0, { messageType: "http://schemas.microsoft.com/SQL/ServiceBroker/DialogTimer", bodyEncoding: "none", body: undefined }), "dialog timer"],
    [envelope(0, { messageType: ERROR, body: { code: 0.5, description: "x" } }), "malformed: `body` of an Error"], [envelope(0, { messageType: END_DIALOG }), "malformed: `body`"],
    [{ ...acknowledgement(0), fromBroker: FAR, toBroker: broker.instanceId }, "no such conversation"], [{ ...acknowledgement(0), toBroker: null }, "malformed: `toBroker`"],
  ];
  for (const [given, reason] of cases) {
    const delivery = await one(given);
    h.ok(delivery.status === "refused" && delivery.reason.startsWith(reason) && delivery.reply?.body.code === (reason === "too large" ? -9615 : undefined), `${reason}: ${JSON.stringify(delivery)}`);
  }
  await h.until(() => dropped.length === cases.length, "each is told");
  h.ok(dropped.every(({ reason, envelope: shown }) => typeof reason === "string" && typeof shown === "object"), "with what can be shown of it");
  h.equal(dropped.find(({ reason }) => reason.startsWith("unknown version")).envelope, (({ body, headers, ...shown }) => shown)(envelope(0, { v: 2, messageId: dropped.find(({ reason }) => reason.startsWith("unknown version")).envelope.messageId })));
  h.equal([await h.rows(broker, "kitchen"), await broker.conversations().toArray(), (await broker.stats()).dropped], [[], [], cases.length]);
  // What is right among them is taken.
  const [bad, good, worse] = await broker.deliver([thrower, envelope(0), , ]);
  h.equal([bad.status, good.status, worse?.status], ["refused", "stored", "refused"]);
  h.equal(await broker.deliver(new Proxy([envelope(1)], {})), [{ status: "stored", acknowledgement: acknowledgement(1) }]);
  h.equal(await broker.deliver(Object.create(envelope(2))).then(([{ status }]) => status), "refused", "only own fields count");
}));

inPage("d10: a body from outside is validated; who can't tell asks for it again", withFar(async (h, pb) => {
  const checked = [];
  const validator = { "~standard": { version: 1, vendor: "test", validate: (value) => { checked.push(value); if (typeof value === "object") value.seen = true; return value?.n === 7 ? { issues: [{ message: "too salty" }] } : { value: "another" }; } } };
  const later = { "~standard": { version: 1, vendor: "test", validate: async () => ({ value: 1 }) } };
  const types = { Order: validator, Cancel: later, Note: "json", Empty: "empty" };
  const definitions = h.shop({ messageTypes: types, contracts: { Ordering: { Order: "initiator", Cancel: "initiator", Confirm: "target", Note: "any", Empty: "any" } } });
  const broker = await h.open({ definitions });
  /* far */
  const refused = await one(envelope(0, { body: { n: 7 } }));
  h.equal([refused.status, refused.reason.includes("too salty")], ["refused", true]);
  const { messageId, body: { description, ...code }, ...reply } = refused.reply;
  h.equal(reply, { v: 1, kind: "message", conversationId, fromInitiator: false, sequence: 0, fromService: "Kitchen", fromBroker: broker.instanceId, toService: "Desk", toBroker: FAR, contract: "Ordering", messageType: ERROR, lifetime: null, headers: {}, bodyEncoding: "json" });
  h.equal([code, description.includes("too salty"), typeof messageId], [{ code: -9615 }, true, "string"]);
  h.equal((await one(envelope(0))).status, "stored");
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), [{ n: 0 }], "as it came: what a validator does to it is not kept");
  const postponed = await one(envelope(1, { messageType: "Cancel" }));
  h.equal([postponed.status, postponed.reason.includes("promise")], ["later", true]);
  h.equal((await one(envelope(1, { messageType: "Note", bodyEncoding: "devalue", body: "[[\"Set\"]]" }))).status, "stored", "its number is used up");
  const [error] = await broker.receive("kitchen");
  h.equal([error.messageTypeName, error.body.code], [ERROR, -9615]);
  h.equal((await broker.transmissionQueue().toArray()).map((row) => [row.isConversationError, row.body.code, row.toBroker]), [[true, -9615, FAR]]);
  await broker.endConversation(error);
  h.equal(await h.stateOf(broker, error), "DO");
  // Without the validators.
  await broker.close();
  const bare = await h.open({}, broker.name);
  const [missing] = await bare.deliver(envelope(0, { conversationId: crypto.randomUUID() }));
  h.equal([missing.status, missing.reason.includes("was not given here")], ["later", true]);
  h.equal((await bare.deliver(envelope(0, { conversationId: crypto.randomUUID(), messageType: "Empty", bodyEncoding: "none", body: undefined })))[0].status, "stored");
}));

inPage("the peer is who the transport says; a broker that is closed takes nothing", withFar(async (h) => {
  const broker = await h.openShop();
  /* far */
  const other = crypto.randomUUID();
  h.equal((await one(envelope(0), { from: other })).status, "refused");
  h.equal((await one(envelope(0), { from: FAR.toUpperCase() })).status, "stored");
  for (const context of [5, { from: 7 }, { form: FAR }]) await h.rejects(broker.deliver(envelope(1), context), { code: "InvalidArgument" });
  h.equal((await one(envelope(1, { fromBroker: other }))).reason, "wrong sender: the conversation is another broker's");
  await broker.close();
  await h.rejects(broker.deliver(envelope(1)), { code: "Closed" });
  await h.rejects(broker.deliver([]), { code: "Closed" });
}));

inPage("one call takes 10 000 envelopes; the rest is not read, and is to be delivered again", async (h) => {
  const broker = await h.open();
  let isRead = false;
  const deliveries = await broker.deliver([...Array(10_000).fill(null), { get v() { isRead = true; return 1; } }]);
  h.equal([deliveries.length, deliveries[9_999].status, deliveries[10_000].status, isRead], [10_001, "refused", "later", false]);
});

inPage("fuzz: arbitrary JSON in any field is decoded and delivered without an exception, and only what is stored is queued", withFar(async (h) => {
  const broker = await h.openShop();
  /* far */
  let seed = 1;
  const pick = (list) => list[(seed = (seed * 48_271) % 2_147_483_647) % list.length];
  const words = ["", "__proto__", "constructor", "toString", "length", "Map", "Set", "Date", "BigInt", "RegExp", "Object", "null", "Uint8Array", "ArrayBuffer", "Blob", "AAAA", "\ud800"];
  const leaves = [...words, null, true, 0, 1, 2, -1, -7, 0.5, 2 ** 32 - 1, 2 ** 52, 1e308, FAR];
  const some = (make) => Array.from({ length: pick([0, 1, 2, 3]) }, make);
  const json = (depth) => (depth === 0 ? pick(leaves) : pick([
    () => pick(leaves),
    () => some(() => json(depth - 1)),
    () => Object.fromEntries(some(() => [pick(words), json(depth - 1)])),
  ])());
  const changes = [
    () => ({ [pick(Object.keys(envelope(0)))]: json(2) }),
    () => ({ bodyEncoding: "devalue", body: JSON.stringify([[pick(leaves), ...some(() => json(0))], ...some(() => json(1))]) }),
    () => ({ bodyEncoding: pick(["base64", "json", "none"]), bodyType: json(1), body: json(2) }),
  ];
  const given = Array.from({ length: 1_000 }, () => envelope(0, { conversationId: crypto.randomUUID(), ...pick(changes)() }));
  const deliveries = await broker.deliver(JSON.parse(JSON.stringify(given)));
  const [stored, refused] = ["stored", "refused"].map((wanted) => deliveries.filter(({ status }) => status === wanted));
  h.ok(stored.length > 20 && refused.length > 20, "both outcomes occur");
  for (const { reason } of refused) h.match(reason, /^[a-z ]+: ./);
  h.equal([deliveries.length, await broker.count("kitchen", { messageType: "Order" }), Object.keys(Object.prototype)], [given.length, stored.length, []]);
  h.equal((await broker.conversations().toArray()).length, stored.length);
}));

inPage("a small text that describes a huge body is refused before it is expanded", withFar(async (h) => {
  const broker = await h.openShop();
  /* far */
  const numbers = (count, from) => Array.from({ length: count }, (_, at) => from + at);
  const describing = (...parts) => envelope(0, { conversationId: crypto.randomUUID(), bodyEncoding: "devalue", body: JSON.stringify(parts) });
  const bombs = [
    [describing(numbers(60, 1), ...Array(60).fill([-7, 30_000_000])), /bytes/],
    [describing(Array(6_000).fill(1), "x".repeat(1e5)), /bytes/],
    [describing(Array(6_000).fill(1), ["BigInt", "9".repeat(1e4)]), /bytes/],
    [describing(numbers(6_000, 4), { type: 2, bytes: 3 }, "", ["ArrayBuffer", "A".repeat(1e5)], ...Array(6_000).fill(["Blob", 1])), /larger than its text/],
  ];
  const restore = h.patch(globalThis, "structuredClone", () => () => { throw new Error("it was cloned"); });
  for (const [bomb, why] of bombs) {
    const { status, reason } = await one(bomb);
    h.equal(status, "refused");
    h.match(reason, why);
  }
  restore();
  h.equal(await broker.count("kitchen"), 0);
  const deliveries = await broker.deliver(numbers(40, 0).map(() => describing([-7, 500_000])));
  h.equal(deliveries.map(({ status }) => status), [...Array(17).fill("stored"), ...Array(23).fill("later")], "many that are each just small enough");
}));

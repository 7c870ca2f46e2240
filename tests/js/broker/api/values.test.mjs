/** Values as people type them (docs/guarantees.md). tests/packaging/unit-tests.test.mjs has the proxies of real libraries. */
import { inFreshPage, inPage } from "../../fixtures/harness.mjs";
import { inStagingPage } from "../../fixtures/staging-tests.mjs";

inStagingPage(
  "enqueue and the outbox take numbers as text, null as absent, and each spelling of an instant",
  async (h, pb, t) => {
    const broker = await t.openWith();
    const outbox = await t.openOutbox(broker.name, null);
    h.afterwards(() => pb.deleteBroker(broker.name));
    const relay = broker.relay(null);
    const at = Date.UTC(2099, 0, 31, 9);
    for (const sender of [broker, outbox]) {
      const stored = async (...options) => {
        for (const each of options) await sender.enqueue("mail", null, each);
        await relay.idle();
        const rows = await broker.pending("mail", null).toArray();
        await broker.cancel("mail", {});
        return rows;
      };
      const id = sender === broker ? 1 : 2;
      const numbers = await stored({ key: 7, dedupeId: id, headers: { n: -1.5 } }, { dedupeId: String(id) });
      h.equal(
        numbers.map(({ key, headers }) => [key, headers]),
        [["7", { n: "-1.5" }]],
      );

      const names = [
        "key",
        "replace",
        "ordered",
        "delay",
        "deliverAt",
        "timeToLive",
        "dedupeId",
        "dedupeWindow",
        "priority",
        "headers",
        "signal",
      ];
      const nulls = await stored(null, Object.fromEntries(names.map((name) => [name, null])));
      h.equal(
        nulls.map(({ key, body, state }) => [key, body, state]),
        [
          [null, null, "ready"],
          [null, null, "ready"],
        ],
      );

      for (const deliverAt of [
        at,
        new Date(at),
        { epochMilliseconds: at },
        "2099-01-31T09:00Z",
        "2099-01-31t09:00:00.000000001z",
        "2099-01-31T10:00:00+01:00",
        "2099-01-31T03:30-0530",
        "2099-01-31 10:00:00+01",
        "2099-01-31T10:00:00+01:00[Europe/Paris]",
      ]) {
        h.equal(Number((await stored({ deliverAt }))[0].dueAt), at, JSON.stringify(deliverAt));
      }

      const refused = async (options, text) => {
        const error = await sender.enqueue("mail", 1, options).then(
          () => ({ message: "accepted" }),
          (thrown) => thrown,
        );
        h.ok(
          error.code === "InvalidArgument" && text.test(error.message),
          `${JSON.stringify(options)}: ${error.message}`,
        );
      };
      for (const deliverAt of [
        "2099-01-31",
        "2099-01-31T09:00",
        "Jan 31 2099 09:00 GMT",
        "2099-02-30T09:00Z",
        "2099-01-31T25:00Z",
        String(at),
        "",
      ])
        await refused({ deliverAt }, /offset/);
      for (const name of ["delay", "timeToLive", "dedupeWindow"])
        for (const value of ["5s", { seconds: 5 }, new Date()]) await refused({ [name]: value }, /milliseconds/);
      for (const value of [Number.NaN, null, true]) await refused({ headers: { n: value } }, /^`headers.* must be /);
    }
  },
);

inPage(
  "every other duration that is no number, or is an instant, is refused with the word milliseconds",
  async (h, pb) => {
    const broker = await h.openShop();
    const conversation = await h.dialog(broker);
    const { httpTransport, replay } = await import("/pkg/dist/http.js");
    const { testClock } = await import("/pkg/dist/testing.js");
    const callsWith = (ms) => [
      () => conversation.send("Order", 1, { delay: ms }),
      () => conversation.beginTimer(ms),
      () => h.dialog(broker, { lifetime: ms }),
      () => broker.receive("kitchen", { timeout: ms }),
      () => broker.transaction((tx) => tx.getConversationGroup("kitchen", { timeout: ms })),
      () => broker.request({ from: "A", to: "B", timeout: ms }, "Order"),
      () => broker.drain("kitchen", () => {}, { handlerTimeout: ms }),
      () => broker.drain("kitchen", () => {}, { recoverability: { timeIncrease: ms } }),
      () => broker.alterQueue("kitchen", { timeToLive: ms }),
      () => broker.alterQueue("kitchen", { retention: { maxAge: ms } }),
      () => pb.openBroker("never", { lockTimeout: ms }),
      () => pb.openBroker("never", { delayedDelivery: { timeToTriggerStoreCircuitBreaker: ms } }),
      async () => replay({ timeout: ms }),
      async () => httpTransport({ url: "/", timeout: ms }),
    ];
    const ofClock = [() => testClock().advance("5"), () => testClock().sleep("5")];
    for (const call of [...callsWith("5"), ...callsWith(Date.now() + 600_000), ...ofClock])
      h.match(
        (await h.rejects(call(), { code: "InvalidArgument" }, String(call))).message,
        /milliseconds/,
        String(call),
      );
  },
);

inPage("seconds are refused as the instant of a filter, and RetryLater takes epoch milliseconds", async (h, pb) => {
  const broker = await h.openShop();
  const seconds = Date.now() / 1_000;
  await h.rejects(broker.conversations({ createdBefore: seconds }).toArray(), { code: "InvalidArgument" });
  await h.rejects(broker.delayed.select({ before: seconds }).toArray(), { code: "InvalidArgument" });
  await broker.enqueue("kitchen", 1);
  const at = Date.now() + 600_000;
  await broker.drain("kitchen", () => Promise.reject(new pb.RetryLater(at)));
  h.ok(Math.abs((await broker.pending("kitchen").first()).dueAt - at) < 60_000);
});

inStagingPage("the outbox refuses options that are getters of a class, as the broker does", async (h, pb, t) => {
  const broker = await t.openWith();
  const outbox = await t.openOutbox(broker.name);
  h.afterwards(() => pb.deleteBroker(broker.name));
  const options = new (class {
    get key() {
      return "k";
    }
  })();
  for (const sender of [broker, outbox])
    h.equal(await sender.enqueue("mail", 1, options).catch(({ code }) => code), "InvalidArgument");
});

inPage("Infinity is no limit for retention and for a handler, and a handler's limit may be a fraction", async (h) => {
  const broker = await h.openShop();
  await broker.alterQueue("kitchen", { retention: { maxRows: Infinity, maxAge: Infinity } });
  const conversation = await h.dialog(broker);
  for (const handlerTimeout of [Infinity, 100_000 / 3]) {
    await conversation.send("Order", 1);
    // A timer of Infinity would fire at once, and so before this one.
    h.equal(
      (await broker.drain("kitchen", () => new Promise((resolve) => setTimeout(resolve)), { handlerTimeout })).handled,
      1,
    );
  }
  h.equal(await broker.count("kitchen", { status: 0 }), 2);
});

inPage("an error says which rule the value breaks", async (h) => {
  const broker = await h.openShop();
  for (const [call, text] of [
    [() => broker.select("kitchen", { limit: 2 ** 53 }).toArray(), /from 0 to 9007199254740991, not 9007199254740992/],
    [() => broker.count("kitchen", { status: [1, "2"] }), /but item 1 is a string/],
    [() => broker.drain("kitchen", () => {}, { handlerTimeout: 2 ** 31 }), /at most 2147483647 milliseconds/],
    [() => broker.discardFailed(), /or \{\} to discard every/],
  ])
    h.match((await h.rejects((async () => call())(), { code: "InvalidArgument" }, String(call))).message, text);
});

inPage(
  "null is absent in the other calls, but stays a body, and does not make a filter select every message",
  async (h, pb) => {
    await pb.init(null);
    const broker = await h.openShop({}, { clock: null, durability: null, delayedDelivery: null, wasm: null });
    const conversation = await h.dialog(broker, { lifetime: null, reuse: null });
    await conversation.sendMany([{ messageType: "Order", body: null, headers: null }], null);
    await h.rejects(conversation.sendMany([null]), { code: "InvalidArgument" });
    h.equal(await broker.count("kitchen", { status: null }), 1);
    h.equal(h.bodies(await broker.transaction((tx) => tx.receive("kitchen", { top: null }), null)), [null]);
    await broker.enqueue("kitchen", 1);
    broker.addEventListener("message-failed", () => {});
    await broker.drain(
      "kitchen",
      () => {
        throw new pb.UnrecoverableError("no");
      },
      null,
    );
    for (const filter of [null, { messageId: null }, { failedQueue: null }, { failedBefore: null }])
      await h.rejects(broker.discardFailed(filter), { code: "InvalidArgument" });
    h.equal((await broker.failed({ failedBefore: "2099-01-31T09:00Z" }).toArray()).length, 1);
    h.equal(await broker.returnToSource(null), 1);
  },
);

// Reports: dexie/Dexie.js#1237, vuejs/core#1970
inPage("a body in a proxy is stored as plain data, with its cycles, holes and a key named __proto__", async (h, pb) => {
  const broker = await h.openShop();
  const data = JSON.parse('{ "__proto__": 1, "list": [] }');
  data.list[2] = new Blob(["x"]);
  const body = new Proxy(data, {});
  data.self = body;
  await broker.enqueue("kitchen", body);
  for (const copy of [
    (await broker.receive("kitchen"))[0].body,
    pb.decodeBody(await pb.encodeBody(new Proxy({ list: data.list }, {}))),
  ]) {
    h.equal(
      [Object.getPrototypeOf(copy) === Object.prototype, Object.keys(copy.list), await copy.list[2].text()],
      [true, ["2"], "x"],
    );
    if (copy.self) h.equal([copy.self === copy, Object.keys(copy)], [true, ["__proto__", "list", "self"]]);
  }
  await h.rejects(broker.enqueue("kitchen", new Proxy({ a: { run() {} } }, {})), {
    code: "NotCloneable",
    details: { path: "body.a.run" },
  });
});

inPage("a broker and what it returns work through a proxy", async (h, pb) => {
  const held = (object) => new Proxy(object, {});
  const broker = held(await h.openShop());
  const changed = new Promise((resolve) => broker.addEventListener("changed", resolve));
  const conversation = held(await h.dialog(broker));
  await conversation.send("Order", 1);
  await changed;
  h.equal(
    [
      (await conversation.info()).state,
      await held(broker.delayed).count(),
      h.bodies(await held(broker.select("kitchen")).toArray()),
    ],
    ["CO", 0, [1]],
  );
  const waiting = held(pb.watch(broker, (views) => views.count("kitchen")));
  const isEmpty = new Promise((resolve) =>
    h.afterwards(waiting.subscribe(() => waiting.getSnapshot() === 0 && resolve())),
  );
  const [activation, relay] = [held(broker.activate("kitchen", () => {})), held(broker.relay())];
  await Promise.all([activation.idle(), relay.idle(), isEmpty]);
  await Promise.all([activation.stop(), relay.stop(), activation.done, relay.done]);
  h.equal([activation.readers, waiting.error], [0, undefined]);
  await broker.close();
});

inFreshPage("values of an iframe count as those of the page", async (h, pb) => {
  const other = document.body.appendChild(document.createElement("iframe")).contentWindow;
  const broker = await h.openShop();
  const body = other.Object.assign(new other.Object(), {
    bytes: new other.Uint8Array([1]),
    blob: new other.Blob(["x"]),
    at: new other.Date(5),
  });
  await broker.enqueue("kitchen", body, other.JSON.parse('{ "headers": { "a": "b" } }'));
  await broker.enqueue("kitchen", 2, { deliverAt: new other.Date(4e12) });
  const [message] = await broker.receive("kitchen");
  for (const { bytes, blob, at } of [message.body, pb.decodeBody(await pb.encodeBody(body))])
    h.equal([bytes instanceof Uint8Array, await blob.text(), at.getTime()], [true, "x", 5]);
  h.equal([message.headers, Number(await broker.delayed.next())], [{ a: "b" }, 4e12]);

  broker.addEventListener("message-failed", () => {});
  await broker.enqueue("kitchen", 3, { key: "later" });
  await broker.drain("kitchen", () => {
    throw new pb.RetryLater(new other.Date(Date.now() + 600_000));
  });
  h.ok(
    (await broker.pending("kitchen", { key: "later" }).first()).dueAt > Date.now() + 500_000,
    "the Date of RetryLater",
  );
  h.equal(
    [new pb.RetryLater("2099-01-31T09:00Z"), new pb.RetryLater({ epochMilliseconds: 5 })].map(({ after }) =>
      Number(after),
    ),
    [Date.UTC(2099, 0, 31, 9), 5],
  );
  await broker.enqueue("kitchen", 4, { key: "failed" });
  await broker.drain(
    "kitchen",
    () => {
      throw new other.TypeError("no");
    },
    { recoverability: { immediateRetries: 0, delayedRetries: 0 } },
  );
  h.equal((await broker.failed().first()).exceptionType, "TypeError");
});

inStagingPage("headers count toward maxMessageBytes", async (h, pb, t) => {
  const broker = await h.open({
    definitions: { queues: { mail: {} }, services: { A: { queue: "mail", contracts: ["DEFAULT"] } } },
    maxMessageBytes: 1_000,
  });
  const outbox = await t.openOutbox(broker.name);
  h.afterwards(() => pb.deleteBroker(broker.name));
  const conversation = await broker.beginDialog({ from: "A", to: "A" });
  const [body, headers] = ["b".repeat(300), { h: "h".repeat(300) }];
  for (const call of [
    () => broker.enqueue("mail", body, { headers }),
    () => broker.enqueueMany("mail", [1, body], { headers }),
    () => conversation.send("DEFAULT", body, { headers }),
    () => conversation.sendMany([{ body }, { body, headers }]),
    () => broker.enqueue("mail", undefined, { headers: { [body]: body } }),
  ])
    h.match(
      (await h.rejects(call(), { code: "MessageTooLarge" }, String(call))).message,
      /and its headers take about 120[02] bytes/,
    );
  h.equal(await broker.count("mail"), 0);
  await outbox.enqueue("mail", body, { headers });
  await outbox.enqueue("mail", 1, { headers });
  await t.relayOnce(broker);
  h.equal(
    [await broker.count("mail"), (await broker.failed().toArray()).map((row) => [row.body, row.headers.h])],
    [1, [[body, headers.h]]],
  );
});

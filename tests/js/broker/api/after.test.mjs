/** `after` in the package: its spellings, the relay, and what readers do with blocked messages. The conformance suite has its rules. */
import { inStagingPage } from "../../fixtures/staging-tests.mjs";

inStagingPage(
  "every way to enqueue takes each spelling of after at the call, and refuses a bad one",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith({ mail: {}, other: {} }, { storage: "memory" }), new t.App()];
    const outbox = await t.openOutbox(broker.name);
    h.forget(`pocket-broker:outbox:${broker.name}`);
    const [here, there] = [await broker.enqueue("mail", 0, { key: 0 }), await broker.enqueue("other", 0, { key: "" })];
    const ways = [
      (call) => call(broker.enqueue),
      (call) => call((queue, body, options) => broker.enqueueMany(queue, [body], options)),
      (call) => broker.transaction((tx) => call(tx.enqueue.bind(tx))),
      (call) =>
        app
          .write((store) => call((...message) => t.stage(store, ...message)))
          .then(() => t.relayOnce(broker, app.source)),
      (call) => call(outbox.enqueue).then(() => t.relayOnce(broker)),
    ];
    const bad = [
      [true, /`after` must be a key or \{ queue, key \}/],
      [new Set(["a"]), /`after` must be a key or/],
      [NaN, /`after` must be .*finite number/],
      ["k".repeat(1_025), /`after` .*1 ?024/],
      [[0, null], /`after\[1\]` must be a key or/],
      [new Array(1), /`after\[0\]` must be a key or/],
      [[["a"]], /`after\[0\]` must be a key or/],
      [Array(65).fill(0), /`after` .*at most 64/],
      [{ key: "a" }, /`after` must be a key or/],
      [[{ queue: "mail" }], /`after\[0\]\.key` must be/],
      [{ queue: "mail", key: "a", id: 1 }, /`after/],
    ];
    for (const way of ways) {
      for (const [after, blockedBy] of [
        [0, here],
        [Array(64).fill("0"), here],
        [{ queue: "other", key: "" }, there],
        [[], null],
        [null, null],
      ]) {
        const key = h.name();
        await way((enqueue) => {
          const enqueued = enqueue("mail", 1, { key, after });
          if (after) Object.assign(after, { length: 0, key: "changed" });
          return enqueued;
        });
        h.equal((await broker.pending("mail", { key }).first()).blockedBy, blockedBy, `${way}`);
      }
      for (const [after, text] of bad)
        h.match(
          await way((enqueue) => enqueue("mail", 1, { after })).catch(
            ({ code, message }) => code === "InvalidArgument" && message,
          ),
          text,
          `${way}`,
        );
    }
    await h.rejects(broker.enqueue("mail", 1, { after: { queue: "missing", key: 1 } }), { code: "QueueNotFound" });
    await h.rejects((await broker.beginDialog({ from: "other", to: "mail" })).send("DEFAULT", 1, { after: 0 }), {
      code: "InvalidArgument",
    });
    h.equal([await broker.count("mail"), await app.keys(), await outbox.count()], [26, [], 0]);
  },
);

inStagingPage("only a record with a dependency has staged format 2 and the option after", async (h, _, t) => {
  const app = new t.App();
  for (const after of [undefined, [], 0]) await app.stage([1], "mail", { after });
  const records = await app.write((store) => h.done(store.getAll()));
  h.equal(
    records.map(({ pocketBroker: { format, options } }) => [format, options]),
    [
      [1, {}],
      [1, {}],
      [2, { after: [{ queue: "mail", key: "0" }] }],
    ],
  );
});

inStagingPage(
  "a record stays staged behind a queue that lacks its validator, in the same batch or a later one",
  async (h, _, t) => {
    const body = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
    for (const between of [0, 20]) {
      const [broker, app] = [
        await h.reopen(await t.openWith({ parents: { body }, children: {}, photos: {}, mail: {} })),
        new t.App(),
      ];
      await app.stage(["earlier"], "children", { after: { queue: "parents", key: 1 } });
      const [parent] = await app.stage(["parent"], "parents", { key: 1 });
      await app.stage(Array(between).fill("filler"));
      const [child] = await app.stage(["child"], "children", { key: 2, after: { queue: "parents", key: 1 } });
      await app.stage(["later"], "children", { key: 3 });
      await app.stage(["photo"], "photos", { after: { queue: "children", key: 2 } });
      await app.stage(["last"]);
      const relay = broker.relay(app.source);
      await h.until(async () => (await broker.count("mail")) > between);
      await relay.stop();
      h.equal([await t.bodiesIn(broker, "children"), (await app.keys()).length], [["earlier"], 4]);
      await broker.alterQueue("parents", { body });
      await t.relayOnce(broker, app.source);
      const rows = [...(await broker.pending("children").toArray()), await broker.pending("photos").first()];
      h.equal(
        rows.map(({ blockedBy }) => blockedBy),
        [null, parent, null, child],
      );
    }
  },
);

inStagingPage(
  "drain and idle end while a message is blocked, and its activation reads nothing until the release",
  async (h, _, t) => {
    const { steppedClock } = await import("/fixtures/http-senders.mjs");
    const broker = await t.openWith({ mail: {}, other: {} }, { clock: steppedClock() });
    await broker.enqueue("other", "parent", { key: 1 });
    await broker.enqueueMany("mail", Array(2_000).fill("child"), { after: { queue: "other", key: 1 } });
    const handled = Promise.withResolvers();
    h.equal(await broker.drain("mail", handled.resolve), { handled: 0, failed: 0, remaining: 2_000 });
    await broker.activate("mail", handled.resolve, { top: 2_000 }).idle();
    // The look of its waiting receive is over after these reads.
    for (let reads = 0; reads < 3; reads += 1) h.equal((await broker.pending("mail").first()).lastError, null);
    const { transactions } = h.spy();
    for (let reads = 0; reads < 20; reads += 1) await broker.count("other");
    h.equal(transactions.length, 20);
    await broker.receive("other");
    h.equal((await handled.promise).length, 2_000);
  },
);

inStagingPage(
  "a sync event finishes a chain across queues in either order, and succeeds if the rest waits for a failed message",
  async (h, pb, t) => {
    const { handleSync } = await import("pocket-broker/service-worker");
    for (const queues of [
      ["a", "b"],
      ["b", "a"],
    ]) {
      const broker = await t.openWith({ a: {}, b: {} });
      for (let key = 0; key < 7; key += 1)
        await broker.enqueue(queues[key % 2], key, { key, after: { queue: queues[1 - (key % 2)], key: key - 1 } });
      const seen = [];
      const handle = ([{ body }]) => {
        if (seen.push(body) === 5) throw new pb.UnrecoverableError("refused");
      };
      const end = handleSync(async () => broker, { queues: { a: handle, b: handle } });
      await new Promise((waitUntil) =>
        dispatchEvent(Object.assign(new Event("sync"), { tag: "pocket-broker", waitUntil })),
      ).finally(end);
      h.equal(seen, [0, 1, 2, 3, 4]);
    }
  },
);

/** `pending`, `cancel`, `retryNow`, `replace` and expiry as one page sees them. The conformance suite tests the rules themselves. */
import { inPage as inPageOf } from "../../fixtures/harness.mjs";

/** The body gets `t`, the exports of fixtures/notes.mjs. */
const inPage = (title, body) =>
  inPageOf(title, `async (h, pb) => (${body})(h, pb, await import("/fixtures/notes.mjs"))`);

inPage("bad arguments are refused by name, and change nothing", async (h, _, t) => {
  const { dump } = await import("/fixtures/database.mjs");
  const broker = await t.open();
  await t.fillKey(broker, "a");
  const before = await dump(broker.name);
  const refused = async (promise, argument, text = /./) =>
    h.match((await h.rejects(promise, { code: "InvalidArgument", details: { argument } }, argument)).message, text);

  const calls = [
    (...given) => broker.pending(...given).toArray(),
    (...given) => broker.cancel(...given),
    (...given) => broker.retryNow(...given),
  ];
  for (const call of [...calls, (...given) => broker.pending(...given).count()]) {
    for (const filter of [{}, { key: "a" }, { messageId: crypto.randomUUID() }])
      await h.rejects(call("nowhere", filter), { code: "QueueNotFound" });
    await refused(call(undefined, {}), "queue");
    await refused(call("notes", "a"), "filter");
    await refused(call("notes", { id: "a" }), "filter.id", /key, messageId/);
    await refused(call("notes", { messageId: 5 }), "filter.messageId");
    await refused(call("notes", { messageId: "" }), "messageId", /UUID/);
    for (const key of [NaN, Infinity, true, {}, ["a"]])
      await refused(call("notes", { key }), "filter.key", /a string or a finite number/);
  }
  for (const filter of [undefined, null])
    await refused(broker.cancel("notes", filter), "filter", /\{\} to cancel every message/);
  for (const call of calls.slice(1)) {
    for (const key of [undefined, null]) await refused(call("notes", { key }), "filter.key", /pass \{\}/);
    await refused(call("notes", { messageId: undefined }), "filter.messageId");
  }
  for (const value of [undefined, null]) {
    for (const call of ["returnToSource", "discardFailed"])
      for (const field of ["key", "messageId", "failedQueue", "failedBefore", "limit"])
        await refused(broker[call]({ [field]: value }), `filter.${field}`);
    await refused(broker.discardFailed({ failedQueue: "notes", failedBefore: value }), "filter.failedBefore");
    for (const field of ["conversation", "group"]) await refused(broker.receive("notes", { [field]: value }), field);
  }
  await refused(broker.cancel("notes", []), "filter", /not an array/);
  await refused(broker.cancel("notes", new Event("click")), "filter", /not an Event\.$/);
  await refused(broker.cancel("notes", Promise.resolve({ key: "b" })), "filter", /await it first/);
  await refused(broker.cancel("notes", { __proto__: { key: "b" } }), "filter", /__proto__/);
  await refused(broker.drain("notes", t.refuse, { finally: "hold" }), "finally", /belongs in `recoverability`/);

  await refused(broker.enqueue("notes", 1, { replace: true }), "replace", /needs `key`/);
  await refused(broker.enqueueMany("notes", [1], { replace: true, ordered: false }), "replace");
  await refused(broker.enqueue("notes", 1, { key: "a", replace: "yes" }), "replace");
  for (const timeToLive of [-1, NaN, "5s"]) {
    await refused(broker.enqueue("notes", 1, { key: "a", replace: true, timeToLive }), "timeToLive", /milliseconds/);
    await refused(broker.alterQueue("notes", { timeToLive }), "timeToLive", /milliseconds/);
  }
  for (const maxLength of [-1, 1.5, "5"]) await refused(broker.alterQueue("notes", { maxLength }), "maxLength");
  await h.rejects(
    broker.enqueue("notes", () => {}, { key: "a", replace: true }),
    { code: "NotCloneable" },
  );
  h.equal(await dump(broker.name), before);
});

inPage("a number is the same key as its decimal text, in every call that takes a key", async (h, _, t) => {
  const broker = await t.open();
  for (const [number, text] of [
    [7, "7"],
    [0, "0"],
    [-0, "0"],
    [-1.5, "-1.5"],
  ]) {
    await broker.enqueue("notes", "old", { key: text });
    await broker.enqueue("notes", "new", { key: number, replace: true });
    h.equal(
      (await broker.pending("notes", { key: number }).toArray()).map(({ key, body }) => [key, body]),
      [[text, "new"]],
    );
    h.equal(
      [await broker.count("notes", { key: number }), (await broker.select("notes", { key: number }).first()).key],
      [1, text],
    );
    await broker.drain("notes", t.refuse);
    h.equal(
      (await broker.failed({ key: number }).toArray()).map(({ key }) => key),
      [text],
    );
    h.equal(
      [
        await broker.discardFailed({ key: 8 }),
        await broker.returnToSource({ key: 8 }),
        await broker.failed({ key: 8 }).toArray(),
      ],
      [0, 0, []],
    );
    h.equal([await broker.retryNow("notes", { key: number }), await broker.cancel("notes", { key: number })], [1, 1]);
  }
});

inPage("returnToSource, discardFailed and archive take only the messages of the given key", async (h, _, t) => {
  const broker = await t.open();
  await broker.alterQueue("notes", { retention: true });
  for (const key of ["a", "b", "c"]) await broker.enqueue("notes", key, { key });
  await broker.drain("notes", t.refuse, t.ERROR_QUEUE);
  h.equal([await broker.returnToSource({ key: "a" }), await broker.discardFailed({ key: "b" })], [1, 1]);
  h.equal((await t.states(broker)).sort(), ["a ready", "c failed"]);
  for (const key of ["b", "c"])
    await broker.endConversation(await broker.select("notes", { key }).first(), { archive: true });
  h.equal(h.bodies(await broker.archive({ key: "c" }).toArray()), ["c"]);
});

inPage("a pending message has exactly its documented fields, in every state", async (h, _, t) => {
  const broker = await t.open();
  const now = t.START;
  const ids = await t.fillKey(broker, "a");
  const plain = await broker.enqueue("notes", new Map([[1n, new Date(5)]]), { headers: { trace: "t1" } });
  const common = {
    conversationHandle: null,
    messageTypeName: "DEFAULT",
    key: "a",
    headers: {},
    attempts: 0,
    lastError: null,
    dueAt: null,
    running: false,
    progress: null,
    blockedBy: null,
    mayBeApplied: false,
    after: [],
    priority: 5,
    ordered: true,
    onHold: false,
    returned: false,
    expiresAt: null,
    timeToLive: null,
    repeat: null,
  };
  const rows = await broker.pending("notes").toArray();
  const { dueAt } = rows[1];
  h.ok(dueAt instanceof Date && dueAt > now, `the retry is due at ${dueAt}`);
  h.equal(rows, [
    {
      ...common,
      messageId: ids.failed,
      body: "failed",
      state: "failed",
      attempts: 1,
      lastError: "refused",
      mayBeApplied: true,
    },
    {
      ...common,
      messageId: ids.retrying,
      body: "retrying",
      state: "retrying",
      attempts: 1,
      lastError: "broken",
      dueAt,
      mayBeApplied: true,
    },
    { ...common, messageId: ids.ready, body: "ready", state: "ready", blockedBy: ids.retrying },
    {
      ...common,
      messageId: plain,
      body: new Map([[1n, new Date(5)]]),
      state: "ready",
      key: null,
      headers: { trace: "t1" },
    },
    { ...common, messageId: ids.delayed, body: "delayed", state: "delayed", dueAt: new Date(now + t.HOUR) },
  ]);
  h.equal(await broker.transaction((tx) => tx.pending("notes").toArray()), rows);
  for (const row of rows)
    h.equal(await broker.pending("notes", { key: row.key, messageId: row.messageId }).toArray(), [row]);
  for (const { key, messageId } of rows) h.equal(await broker.cancel("notes", { key, messageId }), 1);
});

inPage("a watch of `pending` follows a message through every state", async (_h, _pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  const shows = t.follow(broker);
  const steps = [
    [() => broker.enqueue("notes", 1, { key: "a", delay: t.HOUR }), ["1 delayed"]],
    [() => broker.enqueue("notes", 2, { key: "a", delay: t.HOUR, replace: true }), ["2 delayed"]],
    [() => clock.advance(t.HOUR), ["2 ready"]],
    [() => broker.drain("notes", t.fail, t.RETRY), ["2 retrying"]],
    [() => broker.retryNow("notes"), ["2 ready"]],
    [() => broker.drain("notes", t.refuse, t.HOLD), ["2 failed"]],
    [() => broker.retryNow("notes", { key: "a" }), ["2 ready"]],
    [() => broker.drain("notes", t.fail, t.RETRY), ["2 retrying"]],
    [() => clock.advance(3 * t.HOUR), ["2 ready"]],
    [() => broker.drain("notes", t.refuse, t.ERROR_QUEUE), ["2 failed"]],
    [() => broker.returnToSource(), ["2 ready"]],
    [() => broker.drain("notes", t.refuse), ["2 failed"]],
    [() => broker.returnToSource(), ["2 ready"]],
    [() => broker.drain("notes", t.refuse), ["2 failed"]],
    [() => broker.discardFailed({ key: "a" }), []],
    [() => broker.enqueue("notes", 3, { key: "a", timeToLive: 1 }), ["3 ready"]],
    [() => clock.advance(1), ["3 failed"]],
    [() => broker.cancel("notes", { key: "a" }), []],
    [() => broker.enqueue("notes", 4, { key: "a", delay: t.HOUR }), ["4 delayed"]],
    [() => broker.cancel("notes", {}), []],
    [() => broker.enqueue("notes", 5), ["5 ready"]],
    [() => broker.drain("notes", () => {}), []],
    [() => broker.enqueue("notes", 6).then(() => broker.drain("notes", t.refuse)), ["6 failed"]],
    [() => broker.drain("error", () => {}), []],
  ];
  await shows([]);
  for (const [step, expected] of steps) {
    await step();
    await shows(expected, String(step));
  }
});

inPage("`count` takes the list's filter, and works in a transaction and a watch", async (h, { watch }, t) => {
  const broker = await t.open();
  const live = watch(broker, (views) => views.pending("notes").count());
  h.afterwards(live.subscribe(() => {}));
  await h.until(() => live.getSnapshot() === 0);
  await t.fillKey(broker, "a");
  await broker.enqueue("notes", "later", { delay: t.HOUR });
  await h.until(() => live.getSnapshot() === 5);
  h.equal(await broker.pending("notes", { state: "delayed" }).count(), 2);
  h.equal(await broker.transaction((tx) => tx.pending("notes", { key: "a" }).count()), 4);
  await broker.cancel("notes", { state: "delayed" });
  await h.until(() => live.getSnapshot() === 3);
});

inPage("a watch of `pending` does not read again for another queue", async (h, { watch }, t) => {
  const broker = await t.open();
  let reads = 0;
  const live = watch(broker, (views) => {
    reads += 1;
    return views.pending("notes").toArray();
  });
  live.subscribe(() => {});
  await h.until(() => live.getSnapshot());
  await broker.enqueueMany("other", [1, 2], { key: "a" });
  await broker.drain("other", t.refuse);
  await broker.retryNow("other");
  await broker.cancel("other", { key: "a" });
  await broker.enqueue("notes", 3);
  await h.until(() => live.getSnapshot().length === 1);
  h.equal(reads, 2);
});

inPage(
  "iteration reads page by page, gives what `toArray` gives, and misses nothing when messages are cancelled on the way",
  async (h, _, t) => {
    const broker = await t.open();
    const range = (from, length) => Array.from({ length }, (_, n) => from + n);
    // A page has 256 rows. The other queue's messages fill pages that have no match.
    for (const [queue, from] of [
      ["other", -300],
      ["notes", 0],
    ]) {
      await broker.enqueueMany(queue, range(from, 300), { key: "a", timeToLive: 0 });
      await h.until(async () => (await broker.poll()) === 0 && (await broker.count(queue)) === 0, "the expiry");
    }
    await broker.enqueueMany("notes", range(300, 300), { key: "a" });
    await broker.enqueueMany("other", range(-300, 300), { key: "a", delay: 1 });
    await broker.enqueueMany("notes", range(600, 300), { key: "a", delay: t.HOUR });
    for (const filter of [undefined, { key: "a" }]) {
      const rows = [];
      for await (const row of broker.pending("notes", filter)) rows.push(row);
      h.equal(h.bodies(rows), range(0, 900));
      h.equal(
        [await broker.pending("notes", filter).toArray(), await broker.pending("notes", filter).first()],
        [rows, rows[0]],
      );
    }
    const seen = [];
    for await (const { body, key, messageId } of broker.pending("notes")) {
      seen.push(body);
      if (body % 300 === 255) h.equal(await broker.cancel("notes", { key, messageId }), 1);
      if (body === 0) await broker.enqueue("notes", 900, { delay: 2 * t.HOUR });
    }
    h.equal(seen, range(0, 901), "a later page has what was enqueued meanwhile");
  },
);

inPage("with a codec, bodies are decoded in every state, and cancelling works while it is locked", async (h, _, t) => {
  const { newCodec } = await import("/fixtures/codec.mjs");
  const codec = await newCodec();
  const broker = await t.open({ codec });
  const ids = await t.fillKey(broker, "a");
  for (const filter of [{}, { key: "a" }]) h.equal(await t.states(broker, filter), t.FILLED);
  codec.isLocked = true;
  h.equal(
    await broker
      .pending("notes")
      .toArray()
      .then(
        () => "listed",
        (error) => error.retryable,
      ),
    true,
  );
  h.equal(
    [await broker.retryNow("notes", { messageId: ids.failed }), await broker.cancel("notes", { messageId: ids.ready })],
    [1, 1],
  );
  codec.isLocked = false;
  await broker.enqueue("notes", "new", { key: "a", replace: true });
  h.equal(await t.states(broker), ["new ready"]);
});

inPage(
  "`cancel` and `replace` keep their place among calls that are not awaited, even behind a slow codec",
  async (h, _, t) => {
    const { holdSlow, newCodec } = await import("/fixtures/codec.mjs");
    const codec = await newCodec();
    const broker = await t.open({ codec });
    const release = holdSlow(codec);
    const replace = (body, key) => broker.enqueue("notes", body, { key, replace: true });
    const calls = [
      replace("slow", "a"),
      replace("last", "a"),
      replace("slow", "b"),
      broker.cancel("notes", { key: "b" }),
      replace("after", "b"),
    ];
    release();
    h.equal([(await Promise.all(calls))[3], await t.states(broker)], [1, ["last ready", "after ready"]]);
  },
);

inPage("a failed message whose body is damaged is listed as it is stored, and can be cancelled", async (h, _, t) => {
  const { newCodec } = await import("/fixtures/codec.mjs");
  for (const options of [{}, t.HOLD]) {
    const codec = await newCodec();
    const broker = await t.open({ codec });
    const messageId = await broker.enqueue("notes", "damaged", { key: "a" });
    codec.onDecode = (body) => {
      if (body === "damaged") throw new SyntaxError("can't parse it");
    };
    await broker.drain("notes", () => {}, {
      recoverability: { immediateRetries: 0, delayedRetries: 0, ...options.recoverability },
    });
    await broker.enqueue("notes", "intact", { key: "a" });
    const [damaged, intact] = await broker.pending("notes", { key: "a" }).toArray();
    h.equal(
      [damaged.messageId, damaged.state, damaged.body instanceof Uint8Array, intact.body],
      [messageId, "failed", true, "intact"],
    );
    h.match(damaged.lastError, /damaged/);
    // A backlog and `handleSync` read the queue with `select`.
    h.equal((await broker.select("notes", { status: 1 }).toArray()).at(-1).body, "intact");
    h.equal(
      [await broker.cancel("notes", { messageId }), h.bodies(await broker.pending("notes").toArray())],
      [1, ["intact"]],
    );
  }
});

inPage(
  "Blob bodies are listed in every state, also where the store refuses Blobs, and cancelling deletes them",
  async (h, _, t) => {
    const { secretsIn } = await import("/fixtures/codec.mjs");
    for (const isRefused of [false, true]) {
      if (isRefused) h.refuseBlobs();
      for (const size of [0, 70_000]) {
        const broker = await t.open();
        await t.fillKey(broker, "a", (state) => ({
          file: new Blob([`secret-${state}`.padEnd(size)], { type: "text/plain" }),
        }));
        for (const filter of [{}, { key: "a" }]) {
          const rows = await broker.pending("notes", filter).toArray();
          const found = await Promise.all(
            rows.map(async ({ body: { file } }) => [file.type, (await file.text()).trim()]),
          );
          h.equal(
            found,
            ["failed", "retrying", "ready", "delayed"].map((state) => ["text/plain", `secret-${state}`]),
          );
        }
        h.equal([await broker.cancel("notes", { key: "a" }), await secretsIn(broker.name)], [4, []]);
      }
    }
  },
);

inPage(
  "a custom delayed store with `select`: its messages are listed, replaced and cancelled, and never arrive afterwards",
  async (h, _, t) => {
    const { MemoryStore, makeWorld } = await import("/fixtures/broken-stores.mjs");
    const [store, clock] = [new MemoryStore(makeWorld()), t.newClock()];
    const broker = await t.open({ clock, delayedDelivery: { store } });
    const shows = t.follow(broker);
    const later = (body, key, more) => broker.enqueue("notes", body, { key, delay: t.HOUR + body, ...more });
    const ids = [
      await later(1, "a"),
      await later(2, "b"),
      await later(3, 3),
      await later(4, "d", { headers: { trace: "t1" } }),
    ];
    await broker.enqueue("other", 0, { key: "a", delay: t.HOUR });
    await h.until(() => store.rows.size === 5, "the handoff");
    await shows(["1 delayed", "2 delayed", "3 delayed", "4 delayed"]);
    h.equal(await broker.pending("notes", { key: "d" }).toArray(), [
      {
        messageId: ids[3],
        conversationHandle: null,
        messageTypeName: "DEFAULT",
        key: "d",
        body: 4,
        headers: { trace: "t1" },
        state: "delayed",
        attempts: 0,
        lastError: null,
        dueAt: new Date(t.START + t.HOUR + 4),
        running: false,
        progress: null,
        blockedBy: null,
        mayBeApplied: false,
        after: [],
        priority: 5,
        ordered: true,
        onHold: false,
        returned: false,
        expiresAt: null,
        timeToLive: null,
        repeat: null,
      },
    ]);

    // The first replacement is replaced before it can have reached the store.
    await Promise.all([later(5, "a", { replace: true }), later(6, "a", { replace: true })]);
    h.equal(
      [
        await broker.cancel("notes", { messageId: ids[1] }),
        await broker.cancel("notes", { key: 3 }),
        await broker.retryNow("notes"),
      ],
      [1, 1, 0],
    );
    h.equal([await broker.cancel("notes", { messageId: ids[1] }), await broker.cancel("notes", { key: 3 })], [0, 0]);
    await shows(["4 delayed", "6 delayed"]);
    await clock.advance(2 * t.HOUR);
    await shows(["4 ready", "6 ready"]);
    await later(7, "a");
    h.equal([await broker.cancel("notes", {}), await broker.count("other")], [3, 1]);
    await clock.advance(2 * t.HOUR);
    h.equal([await t.states(broker), store.rows.size], [[], 0]);
  },
);

inPage("a custom delayed store without `select`: NotSupported, and nothing changes", async (h, _, t) => {
  const { bareStore, makeWorld } = await import("/fixtures/broken-stores.mjs");
  const clock = t.newClock();
  const broker = await t.open({ clock, delayedDelivery: { store: bareStore(makeWorld()) } });
  const ids = await t.fillKey(broker, "a");
  const replace = (on) => on.enqueue("notes", "new", { key: "a", replace: true });
  const calls = [() => replace(broker), () => broker.transaction(replace)];
  for (const filter of [{}, { key: "a" }, { messageId: ids.ready }])
    calls.push(
      () => broker.pending("notes", filter).toArray(),
      () => broker.cancel("notes", filter),
    );
  for (const call of calls)
    h.match((await h.rejects(call(), { code: "NotSupported" }, String(call))).message, /select/);
  h.equal(
    [await broker.retryNow("notes", { messageId: ids.retrying }), await broker.retryNow("notes")],
    [1, 1],
    "retryNow needs no delayed store",
  );
  await clock.advance(t.HOUR);
  h.equal(await t.handleAll(broker), ["failed", "retrying", "ready", "delayed"]);
});

inPage("a custom delayed store whose `select` fails: a cancel that rejects has changed nothing", async (h, _, t) => {
  const { MemoryStore, makeWorld } = await import("/fixtures/broken-stores.mjs");
  const store = new MemoryStore(makeWorld());
  let isDown = false;
  h.patch(
    store,
    "select",
    (original) =>
      (...given) =>
        isDown ? Promise.reject(new Error("unreachable")) : original.apply(store, given),
  );
  const broker = await t.open({ delayedDelivery: { store } });
  await t.fillKey(broker, "a");
  await h.until(() => store.rows.size === 1, "the handoff");
  isDown = true;
  await h.rejects(broker.pending("notes").toArray(), { code: "DelayedStoreFailed" });
  const outcome = await broker.cancel("notes", { key: "a" }).catch((error) => error.code);
  isDown = false;
  h.equal([outcome, await t.states(broker)], outcome === 4 ? [4, []] : ["DelayedStoreFailed", t.FILLED]);
});

inPage(
  "on the test clock, a message expires at its time, with an event, and an activation goes on with its key",
  async (h, pb, t) => {
    const clock = t.newClock();
    const broker = await t.open({ clock });
    await broker.alterQueue("notes", { timeToLive: t.HOUR });
    const events = h.collect(broker, "message-failed");
    const messageId = await broker.enqueue("notes", "postponed", { key: "a" });
    await broker.enqueue("notes", "lasting", { key: "a", timeToLive: Infinity });
    await broker.enqueue("notes", "delayed", { key: "b", delay: 2 * t.HOUR });
    const handled = [];
    broker.activate("notes", ([{ body }]) => {
      if (body === "postponed") throw new pb.RetryLater(5 * t.HOUR, "offline");
      handled.push(body);
    });
    await clock.advance(t.HOUR - 1);
    h.equal([handled, await t.states(broker)], [[], ["postponed retrying", "lasting ready", "delayed delayed"]]);
    await clock.advance(1);
    h.equal(handled, ["lasting"]);
    const [failed] = await broker.failed().toArray();
    h.equal(
      [failed.messageId, failed.key, failed.exceptionType, failed.timeOfFailure],
      [messageId, "a", "Expired", new Date(t.START + t.HOUR)],
    );
    h.match(failed.exceptionMessage, /time to live.*offline/);
    const event = events.at(-1);
    h.equal(
      [event.messageId, event.queue, event.next, event.error.name],
      [messageId, "notes", "error-queue", "Expired"],
    );
    await clock.advance(t.HOUR);
    h.equal(handled, ["lasting", "delayed"], "the time to live begins when the delay ends");
  },
);

inPage(
  "QueueFull is a BrokerError, also from a transaction, and `replace` still works in a full queue",
  async (h, _, t) => {
    const broker = await t.open();
    await broker.alterQueue("notes", { maxLength: 2 });
    await broker.enqueue("notes", 1, { key: "a" });
    await h.rejects(broker.enqueueMany("notes", [2, 3]), { code: "QueueFull" });
    await broker.enqueue("notes", 2, { key: "b" });
    h.match((await h.rejects(broker.enqueue("notes", 3), { code: "QueueFull" })).message, /"notes".*maxLength/);
    await h.rejects(
      broker.transaction((tx) => tx.enqueue("notes", 3)),
      { code: "QueueFull" },
    );
    await broker.enqueue("notes", 4, { key: "a", replace: true });
    await broker.alterQueue("notes", { maxLength: Infinity });
    await broker.enqueue("notes", 5);
    h.equal(await t.states(broker), ["2 ready", "4 ready", "5 ready"]);
  },
);

inPage(
  "cancel and retryNow refuse an unknown state, and a key or id without a value beside a state",
  async (h, _, t) => {
    const broker = await t.open();
    await t.fillKey(broker, "a");
    for (const filter of [
      { state: "held" },
      { state: undefined },
      { state: "failed", messageId: undefined },
      { state: "failed", key: null },
    ]) {
      for (const method of ["cancel", "retryNow"])
        await h.rejects(broker[method]("notes", filter), { code: "InvalidArgument" });
    }
    h.equal(await broker.cancel("notes", { state: "failed" }), 1);
  },
);

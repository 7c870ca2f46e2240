/** `tx.progress`, and cancelling a running message, as pages see them. The conformance suite tests the rules of the cancel. */
import assert from "node:assert/strict";
import { inPage as inPageOf, withPages } from "../../fixtures/harness.mjs";

/** The body gets `t`, the exports of fixtures/running.mjs. */
const withRunning = (body) =>
  `async (h, pb, argument) => (${body})(h, pb, await import("/fixtures/running.mjs"), argument)`;
const inPage = (title, body) => inPageOf(title, withRunning(body));

inPage(
  "of any number of reports, listeners hear the first, one per interval and the last, without a storage transaction",
  async (h, _, t) => {
    const { broker, tx, messageId, finish } = await t.running();
    const [timers, events, { transactions }] = [h.stopTimers(), h.collect(broker, "progress"), h.spy()];
    for (let loaded = 1; loaded <= 1_000; loaded += 1) tx.progress({ loaded, total: 2_000 });
    const interval = await timers.advanceUntil(() => events.length > 1, "two events");
    h.ok(interval >= 100, `at most ten a second, but the second came after ${interval} ms`);
    for (const loaded of [1_500, 2_000]) tx.progress({ loaded, total: 2_000 });
    await timers.advance(0);
    h.equal(events.length, 2, "the next interval is not over");
    h.equal(transactions, []);
    await finish();
    h.equal(
      events,
      [1, 1_000, 2_000].map((loaded) => ({ queue: "q", messageId, key: "a", loaded, total: 2_000 })),
    );
    tx.progress({ loaded: 0, total: 1 });
    await broker.stats();
    h.equal(events.length, 3, "a late report is ignored");
  },
);

inPage("pending shows the progress of the running attempt only", async (h, _, t) => {
  const { broker, tx, fail, attempts } = await t.running();
  await broker.enqueue("q", "next", { key: "a" });
  const shown = async () => (await broker.pending("q").toArray()).map(({ running, progress }) => [running, progress]);
  h.equal(await shown(), [
    [true, null],
    [false, null],
  ]);
  tx.progress({ loaded: 5, total: null });
  h.equal(await shown(), [
    [true, { loaded: 5, total: null }],
    [false, null],
  ]);
  fail();
  await h.until(() => attempts.length === 2, "the retry");
  h.equal(await shown(), [
    [true, null],
    [false, null],
  ]);
});

inPage("progress takes a ProgressEvent or no total, needs no `this`, and names a bad argument", async (h, _, t) => {
  const broker = await t.open();
  const events = h.collect(broker, "progress");
  for (const given of [
    new ProgressEvent("progress", { loaded: 3 }),
    new ProgressEvent("progress", { lengthComputable: true, loaded: 3, total: 4 }),
    { loaded: 3 },
  ]) {
    await broker.enqueueMany("q", [1, 2]);
    await broker.transaction(async (tx) => {
      const { progress } = tx;
      await tx.receive("q", { top: 2 });
      progress(given);
    });
  }
  h.equal(
    events.map(({ key, total }) => [key, total]),
    [null, null, 4, 4, null, null].map((total) => [null, total]),
    "one event for each received message",
  );
  for (const [given, argument] of [
    [0.5, "progress"],
    [{}, "progress.loaded"],
    [{ loaded: -1 }, "progress.loaded"],
    [{ loaded: 1, total: NaN }, "progress.total"],
    [{ loaded: 1, total: "2" }, "progress.total"],
  ]) {
    await h.rejects(
      broker.transaction((tx) => tx.progress(given)),
      { code: "InvalidArgument", details: { argument } },
    );
  }
  await h.rejects(broker.cancel("q", {}, { running: "yes" }), {
    code: "InvalidArgument",
    details: { argument: "running" },
  });
});

inPage("a watch follows progress without a storage transaction, also if it changes what it reads", async (h, pb, t) => {
  const { broker, tx } = await t.running();
  await broker.enqueue("q", "next", { key: "a" });
  // The check for a dead tab reads by itself.
  const timers = h.stopTimers();
  const live = pb.watch(broker, async (views) => {
    const rows = (await views.pending("q").toArray()).reverse();
    for await (const row of views.pending("q", { key: "a" })) rows.push(row);
    return [
      await views.count("q"),
      (await views.pending("q").first()).progress?.loaded,
      ...rows.map(({ progress }) => progress?.loaded),
    ];
  });
  h.afterwards(live.subscribe(() => {}));
  await h.until(live.getSnapshot, "the first value");
  const { transactions } = h.spy();
  for (const loaded of [1, 2]) {
    tx.progress({ loaded, total: 2 });
    await timers.advanceUntil(() => live.getSnapshot()[1] === loaded, "the report");
    h.equal(live.getSnapshot(), [2, loaded, undefined, loaded, loaded, undefined]);
  }
  h.equal(transactions, []);
});

inPage("a progress report copies no large body of a live list, however many wait", async (h, pb, t) => {
  const { broker, tx } = await t.running();
  const timers = h.stopTimers();
  const live = pb.watch(broker, (views) => views.pending("q").toArray());
  h.afterwards(live.subscribe(() => {}));
  let bytes = 0;
  const counted = (original) =>
    function (...call) {
      const copy = original.apply(this, call);
      bytes += copy?.byteLength ?? 0;
      return copy;
    };
  h.patch(globalThis, "structuredClone", counted);
  h.patch(ArrayBuffer.prototype, "slice", counted);
  const SIZE = 9_000;
  const photo = (_, n) => (n % 2 ? new Uint8Array(SIZE) : { name: "photo", bytes: new ArrayBuffer(SIZE) });
  for (const count of [20, 200]) {
    await broker.cancel("q", { key: "a" });
    await broker.enqueueMany("q", Array.from({ length: count }, photo), { key: "a" });
    await timers.advanceUntil(() => live.getSnapshot()?.length === count + 1, "the photos");
    bytes = 0;
    tx.progress({ loaded: count });
    await timers.advanceUntil(() => live.getSnapshot()[0].progress?.loaded === count, "the report");
    const [, first, second] = live.getSnapshot();
    h.equal([first.body.name, bytes], ["photo", 0], `${count} photos`);
    h.equal(
      [first.body.bytes.byteLength, second.body.length, second.body.at(0), bytes],
      [SIZE, SIZE, 0, 2 * SIZE],
      "each is copied once",
    );
  }
});

inPage(
  "cancel with running stops a handler that never returns, without a failure, and its key goes on",
  async (h, _, t) => {
    const { broker, tx, messageId, attempts } = await t.running();
    const failures = h.collect(broker, "message-failed");
    await broker.enqueue("q", "next", { key: "a" });
    await tx.enqueue("other", "never stored");
    h.equal(
      [await broker.cancel("q", { messageId }), await broker.cancel("q", { messageId }, { running: true })],
      [0, 1],
    );
    await h.until(() => attempts.length === 2, "the next message");
    h.equal(
      [tx.signal.reason.code, tx.signal.reason.details.reason, attempts[1].message.body],
      ["TransactionClosed", "cancelled", "next"],
    );
    const { state, mayBeApplied } = await broker.outcome("q", messageId);
    h.equal([state, mayBeApplied, await broker.count("other"), failures], ["cancelled", true, 0, []]);
  },
);

inPage("cancel with running leaves the handlers of other messages alone", async (h, _, t) => {
  const { broker, tx, attempts, finish, messageId } = await t.running({ maxReaders: 2 });
  await broker.enqueue("q", "other", { key: "b" });
  await h.until(() => attempts.length === 2, "both handlers");
  h.equal(await broker.cancel("q", { key: "b" }, { running: true }), 1);
  await h.until(() => attempts[1].tx.signal.aborted, "the abort");
  await finish();
  h.equal([tx.signal.aborted, (await broker.outcome("q", messageId)).state], [false, "done"]);
});

inPage("if the news of a cancel is lost, the commit is refused and no failure is counted", async (h, _, t) => {
  const [broker, started, cancelled] = [await t.open(), Promise.withResolvers(), Promise.withResolvers()];
  const other = await t.open(broker.name);
  h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
  await broker.enqueue("q", 1, { key: "a" });
  const drained = broker.drain("q", async (_messages, tx) => {
    await tx.enqueue("other", "never stored");
    started.resolve();
    await cancelled.promise;
  });
  await started.promise;
  h.equal(await other.cancel("q", {}, { running: true }), 1);
  cancelled.resolve();
  h.equal([await drained, await broker.count("other")], [{ handled: 0, failed: 0, remaining: 0 }, 0]);
});

withPages(
  "a tab that opens later sees the progress, hears more, and cancels the handler",
  2,
  async ([sending, showing]) => {
    const name = await sending.step(
      withRunning(async (h, _, t) => {
        Object.assign(h.state, await t.running());
        h.state.tx.progress({ loaded: 1, total: 9 });
        return h.state.broker.name;
      }),
    );
    await showing.step(
      withRunning(async (h, pb, t, name) => {
        h.state.broker = await t.open(name);
        h.state.live = pb.watch(h.state.broker, async (views) => (await views.pending("q").first())?.progress?.loaded);
        h.afterwards(h.state.live.subscribe(() => {}));
        await h.until(() => h.state.live.getSnapshot() === 1, "the earlier report");
      }),
      name,
    );
    await sending.step((h) => h.state.tx.progress({ loaded: 2, total: 9 }));
    assert.equal(
      await showing.step(async (h) => {
        await h.until(() => h.state.live.getSnapshot() === 2, "the next report");
        return h.state.broker.cancel("q", { key: "a" }, { running: true });
      }),
      1,
    );
    await sending.step(async (h) => {
      await h.until(() => h.state.tx.signal.aborted, "the abort");
      await h.state.broker.close();
    });
    await showing.step((h) => h.state.broker.close());
  },
);

withPages(
  "the progress of a tab that has gone is not shown for the next attempt",
  2,
  async ([first, second]) => {
    const name = await second.step(
      withRunning(async (h, _, t) => {
        h.state.broker = await t.open();
        h.state.events = h.collect(h.state.broker, "progress");
        return h.state.broker.name;
      }),
    );
    await first.step(
      withRunning(async (_h, _pb, t, name) => (await t.running({}, name)).tx.progress({ loaded: 8, total: 9 })),
      name,
    );
    await second.step((h) => h.until(() => h.state.events.length === 1, "the report"));
    await first.reload();
    assert.deepEqual(
      await second.step(async (h) => {
        await new Promise((started) => h.state.broker.activate("q", () => new Promise(started)));
        const { running, progress } = await h.state.broker.pending("q").first();
        return { running, progress };
      }),
      { running: true, progress: null },
    );
  },
  { locks: true },
);

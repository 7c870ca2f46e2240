/** Outcomes in the package: their shape, the results of handlers, and waiting. The conformance suite has their rules. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

/** The body gets `t`: the exports of notes.mjs, `open` for a broker whose "notes" keeps outcomes, and `results`. */
const withOutcomes = (body) => `async (h, pb, argument) => {
  const notes = await import("/fixtures/notes.mjs");
  const open = (options, name) => notes.open({ definitions: { queues: { notes: { keepOutcomes: notes.HOUR }, other: {} } }, ...options }, name);
  const results = async (views) => (await views.outcomes("notes").toArray()).map(({ result }) => result);
  return (${body})(h, pb, { ...notes, open, results }, argument);
}`;
const test = (title, body) => inPage(title, withOutcomes(body));

test("each state has its own field, on the broker, in a transaction and in a watch", async (h, pb, t) => {
  const broker = await t.open();
  const live = pb.watch(broker, (views) => views.outcomes("notes", { key: 7 }).toArray());
  h.afterwards(live.subscribe(() => {}));
  const add = (replace) => broker.enqueue("notes", 1, { key: 7, replace });
  const ids = [await add(), await add(true)];
  await broker.cancel("notes", {});
  for (const handler of [() => new Set([1]), t.refuse]) {
    ids.push(await add());
    await broker.drain("notes", handler);
  }
  const expected = [
    { state: "replaced", by: ids[1] },
    { state: "cancelled", mayBeApplied: false },
    { state: "done", result: new Set([1]) },
    { state: "failed", error: "refused" },
  ].map((own, index) => ({ messageId: ids[index], key: "7", at: new Date(t.START), ...own }));
  h.equal(await Promise.all(ids.map((id) => broker.outcome("notes", id, { timeout: 0 }))), expected);
  h.equal(await broker.transaction((tx) => tx.outcomes("notes").toArray()), expected);
  await h.until(() => live.getSnapshot()?.length === 4);
});

test("a queue without keepOutcomes refuses both calls, and never inspects a result", async (h, _, t) => {
  const broker = await t.open();
  const id = await broker.enqueue("other", 1);
  let reads = 0;
  await broker.drain("other", () => ({
    get field() {
      return ++reads;
    },
  }));
  h.equal(reads, 0);
  h.match((await h.rejects(broker.outcome("other", id), { code: "InvalidArgument" })).message, /keepOutcomes/);
  await h.rejects(broker.outcomes("other").first(), { code: "InvalidArgument" });
  await h.rejects(broker.outcome("missing", id), { code: "QueueNotFound" });
  h.match(
    (await h.rejects(broker.outcome(id), { code: "InvalidArgument" })).message,
    /call outcome\(queue, messageId\)/,
  );
});

test("a batch shares its result, each function of an object has its own, and readers get copies", async (h, _, t) => {
  for (const storage of ["indexeddb", "memory"]) {
    const broker = await t.open({ storage });
    const reused = [];
    for (const handler of [h.bodies, { DEFAULT: ({ body }) => Object.assign(reused, [body]) }]) {
      await broker.enqueueMany("notes", [1, 2]);
      await broker.drain("notes", handler, { top: 2 });
    }
    await (await broker.beginDialog({ from: "other", to: "notes" })).send("DEFAULT");
    h.equal((await broker.drain("notes", () => "of a dialog")).handled, 1);
    (await t.results(broker))[0].push("changed");
    h.equal(await t.results(broker), [[1, 2], [1, 2], [1], [2]], storage);
  }
});

test("a result that is uncloneable or over 1 MiB is logged and undefined, whatever maxMessageBytes is", async (h, _, t) => {
  const logged = [];
  h.patch(console, "error", () => (text) => logged.push(text));
  const broker = await t.open({ maxMessageBytes: 100 });
  const values = [() => {}, new Uint8Array(2 ** 20 + 1), new Blob([new Uint8Array(1_000_000)])];
  await broker.enqueueMany("notes", [0, 1, 2]);
  h.equal(await broker.drain("notes", ([{ body }]) => values[body]), { handled: 3, failed: 0, remaining: 0 });
  h.equal(
    (await t.results(broker)).map((result) => result?.size),
    [undefined, undefined, 1_000_000],
  );
  h.equal(
    logged.map((text) => text.includes('"notes" was stored as undefined')),
    [true, true],
  );
});

test("a result goes through the codec: a locked one counts no attempt, and a refusal gives undefined", async (h, _, t) => {
  const { newCodec, secretsIn } = await import("/fixtures/codec.mjs");
  const codec = await newCodec();
  const broker = await t.open({ codec });
  await broker.enqueueMany("notes", ["kept", "refused"]);
  for (let round = 0; round < 6; round += 1) {
    h.equal(
      await broker.drain("notes", () => {
        codec.isLocked = true;
        return 1;
      }),
      { handled: 0, failed: 0, remaining: 2 },
    );
    codec.isLocked = false;
  }
  const { attempts, mayBeApplied, lastError } = await broker.pending("notes").first();
  h.equal([attempts, mayBeApplied, /codec/.test(lastError)], [0, true, true]);
  h.patch(console, "error", () => () => {});
  codec.onEncode = (value) => value === "secret-refused" && t.fail();
  await broker.drain("notes", ([{ body }]) => `secret-${body}`);
  h.equal([await t.results(broker), await secretsIn(broker.name)], [["secret-kept", undefined], []]);
});

test("a wait for an unknown id ends with its timeout, its signal, the end of keepOutcomes or close", async (h, _, t) => {
  const [clock, controller] = [t.newClock(), new AbortController()];
  const broker = await t.open({ clock });
  const wait = (options) => broker.outcome("notes", crypto.randomUUID(), options).catch((error) => error.code ?? error);
  const [timed, aborted, altered] = [wait({ timeout: t.HOUR }), wait({ signal: controller.signal }), wait()];
  await clock.advance(t.HOUR);
  controller.abort("enough");
  h.equal(
    [await timed, await wait({ timeout: 0 }), await aborted, await wait({ signal: controller.signal })],
    ["Timeout", "Timeout", "enough", "enough"],
  );
  h.stopTimers();
  await broker.alterQueue("notes", { keepOutcomes: 0 });
  h.equal(await h.within(10_000, altered), "InvalidArgument");
  await broker.alterQueue("notes", { keepOutcomes: 1 });
  const closed = wait();
  await t.results(broker);
  await broker.close();
  h.equal(await closed, "Closed");
});

test("a waiting call reads nothing for the commits of other messages", async (h, _, t) => {
  const broker = await t.open();
  const ids = await broker.enqueueMany("notes", Array(30).fill(0));
  h.stopTimers();
  const { transactions } = h.spy();
  const last = broker.outcome("notes", ids.at(-1));
  for (const _id of ids) await broker.receive("notes", { top: 1 });
  await last;
  const reads = transactions.filter(({ mode }) => mode === "readonly").length;
  h.ok(reads <= 4, `${reads} reads`);
});

test("100 waiting calls cost a few reads each, not one for every commit", async (h, _, t) => {
  const broker = await t.open();
  const bodies = Array.from({ length: 100 }, (_, index) => index);
  const ids = await broker.enqueueMany("notes", bodies);
  const timers = h.stopTimers();
  const { transactions } = h.spy();
  const waits = ids.map((id) => broker.outcome("notes", id));
  for (let commits = 0; commits < 20; commits += 1) {
    await broker.receive("notes", { top: 5 });
    await timers.advance(100);
  }
  await timers.advanceUntil(Promise.all(waits));
  h.equal(
    (await Promise.all(waits)).map(({ messageId }) => messageId),
    ids,
  );
  h.ok(transactions.length < 4 * 100, `${transactions.length} storage transactions`);
});

withPages(
  "a chain runs across two tabs, and outcome resolves even if the notification is lost",
  2,
  async ([first, second]) => {
    const name = await first.step(
      withOutcomes(async (h, _, t) => {
        const timers = h.stopTimers();
        const broker = await t.open();
        await broker.enqueue("other", "parent", { key: 1 });
        Object.assign(h.state, {
          timers,
          broker,
          child: await broker.enqueue("notes", "child", { after: { queue: "other", key: 1 } }),
        });
        return broker.name;
      }),
    );
    await second.step(
      withOutcomes(async (h, _, t, name) => {
        h.state.broker = await t.open({}, name);
        await h.state.broker.activate("notes", h.bodies).idle();
      }),
      name,
    );
    await first.step(async (h) => {
      const { broker, child, timers } = h.state;
      // A moment passes, in which the notification goes out. After that only the other tab's can end the wait.
      const [{ result }] = await Promise.all([
        broker.outcome("notes", child),
        broker.receive("other").then(() => timers.advance(1_000)),
      ]);
      h.equal(result, ["child"]);
      h.state.waiting = broker.outcome("notes", await broker.enqueue("notes", "late", { delay: 1 }));
      await timers.advance(0);
    });
    // A step, because the end of a run would mend the channel and close the broker, which posts what it has held back.
    await second.step(async (h) => {
      h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
      h.equal(await h.state.broker.cancel("notes", {}), 1);
    });
    await first.step(async (h) => {
      await h.state.timers.advanceUntil(h.state.waiting, "the outcome");
      h.equal((await h.state.waiting).state, "cancelled");
    });
  },
);

test("a watch reads the same few records for one more outcome however many are kept, and drops those that go", async (h, pb, t) => {
  const broker = await t.open();
  const seen = (await import("/fixtures/live-list-cost.mjs")).countReads();
  const live = pb.watch(broker, (views) => views.outcomes("notes").toArray());
  h.afterwards(live.subscribe(() => {}));
  const shows = (length) => h.until(() => live.getSnapshot()?.length === length, `${length} outcomes`);
  for (const count of [100, 1_000]) {
    await broker.enqueueMany("notes", Array(count - (await broker.outcomes("notes").toArray()).length).fill(1));
    await broker.cancel("notes", {});
    await broker.enqueue("notes", 1, { key: count });
    await shows(count);
    seen.records = 0;
    await broker.cancel("notes", { key: count });
    await shows(count + 1);
    h.ok(seen.records > 0 && seen.records < 20, `${seen.records} records among ${count} outcomes`);
  }
  await broker.enqueue("notes", 1, { key: "refused" });
  await broker.drain("notes", t.refuse);
  await shows(1_002);
  live.getSnapshot()[0].at.setTime(0);
  await broker.retryNow("notes", {});
  await shows(1_001);
  h.equal(live.getSnapshot(), await broker.outcomes("notes").toArray());
});

/** Sagas in the package: what a step gets and gives, views, waiting, and bad input. tests/client has the rules. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

const withSagas = (body) =>
  `async (h, pb, argument) => (${body})(h, pb, await import("/fixtures/sagas.mjs"), argument)`;
const test = (title, body) => inPage(title, withSagas(body));

test("a step gets the input, the earlier results and a key, and a run has them all", async (h, pb, t) => {
  const broker = await t.open();
  const seen = [];
  const note =
    (result) =>
    (input, { id, results, idempotencyKey }) => {
      seen.push([id, structuredClone(input), { ...results }, idempotencyKey]);
      input.parts.push("changed");
      return result;
    };
  const steps = { parts: { run: note(new Set([1])) }, charge: { run: note(undefined) }, report: { run: note(3) } };
  const closing = await pb.saga(broker, "closing", { steps });
  const input = { parts: ["valve"] };
  const deadline = new Date(t.START + t.HOUR);
  h.equal(await Promise.all([closing.start(7, input, { deadline }), closing.start("7", input)]), [true, false]);
  const { conversationHandle, ...run } = await closing.result(7);
  const at = new Date(t.START);
  h.equal(run, {
    id: "7",
    input,
    state: "done",
    steps: ["parts", "charge", "report"],
    step: null,
    waitingFor: null,
    results: { parts: new Set([1]), charge: undefined, report: 3 },
    lastError: null,
    cause: null,
    retryAt: null,
    startedAt: at,
    endedAt: at,
    deadline,
    history: Object.keys(steps).map((step) => ({ outcome: "done", step, at, error: null })),
  });
  h.equal(
    seen.map((call) => call.slice(0, 3)),
    [{}, { parts: new Set([1]) }, { parts: new Set([1]), charge: undefined }].map((results) => ["7", input, results]),
  );
  h.equal(new Set(seen.map((call) => call[3])).size, 3);
  h.equal(await broker.count("closing", { conversation: conversationHandle, messageType: "Done" }), 3);
});

test("an undo gets its step's result and key, and a refused step's transaction is dropped", async (h, pb, t) => {
  const broker = await t.open();
  const calls = [];
  const steps = {
    parts: {
      async run(_, { tx, idempotencyKey }) {
        calls.push(idempotencyKey);
        await tx.enqueue("notes", "reserved");
        return "receipt";
      },
      undo: (_, { runKey, result, idempotencyKey }) => calls.push(runKey, result, idempotencyKey === runKey),
    },
    charge: {
      async run(_, { tx }) {
        await tx.enqueue("notes", "awaited");
        void tx.enqueue("notes", "not awaited");
        t.refuse();
      },
    },
  };
  const closing = await pb.saga(broker, "closing", { steps });
  await closing.start(1, null);
  const run = await closing.result(1);
  h.equal([run.state, run.cause, run.lastError], ["undone", "refused", "refused"]);
  h.equal(t.story(run), ["parts done", "charge refused", "parts undone"]);
  h.equal(calls, [calls[0], calls[0], "receipt", false]);
  h.equal(h.bodies(await broker.select("notes").toArray()), ["reserved"]);
});

test("a step or an undo that resolves with a Response is repeated until that is ok", async (h, pb, t) => {
  const clock = t.newClock();
  const statuses = [500, 200, 200, 200, 503, 200];
  const post = () => new Response(null, { status: statuses.shift() });
  const steps = { charge: { run: post, undo: post }, ship: { run: (isRefused) => (isRefused ? t.refuse() : post()) } };
  const saga = await pb.saga(await t.open({ clock }), "closing", { steps });
  for (const [isRefused, status, state] of [
    [false, /500/, "done"],
    [true, /503/, "undone"],
  ]) {
    await saga.start(state, isRefused);
    await clock.advance(0);
    h.match((await saga.get(state)).lastError, status);
    await clock.advance(1000);
    h.equal((await saga.get(state)).state, state);
  }
  h.equal([statuses, (await saga.get("done")).results], [[], { charge: undefined, ship: undefined }]);
});

test("a result that can't be stored is logged, and undoes its step unless that is the last", async (h, pb, t) => {
  const { unheard } = await import("/fixtures/console.mjs");
  const { broker, logged } = await unheard(h, pb, {}, { maxMessageBytes: 1000 });
  const charge = (result) => ({ run: () => result, undo() {} });
  const last = await pb.saga(broker, "last", { steps: { charge: charge({ json() {} }) } });
  const first = await pb.saga(broker, "first", { steps: { charge: charge("x".repeat(2000)), ship: { run() {} } } });
  await last.start(1, null);
  h.equal(t.story(await last.result(1)), ["charge done"]);
  await first.start(1, null);
  const run = await first.result(1);
  h.equal(t.story(run), ["charge unanswered", "charge refused", "charge undone"]);
  h.match(run.lastError, /"charge".*`result`/);
  await h.until(() => logged.length === 2);
  h.match(logged[0].error, /"charge".*"last" is done/);
  h.match(logged[1].error, /"charge".*"first" is undone/);
});

test("a test clock goes on to a step's timeout, which aborts its signal, and to the deadline", async (h, pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  const [signals, undone] = [[], []];
  const run = (_, { signal }) => new Promise(() => signals.push(signal));
  const undo = (_, { result }) => undone.push(result);
  const saga = await pb.saga(broker, "closing", { steps: { charge: { run, undo, timeout: 30_000 } } });
  await saga.start(1, null, { deadline: t.START + 30_100 });
  await clock.advance(30_000);
  const waiting = await saga.get(1);
  h.equal([waiting.state, waiting.step, waiting.retryAt], ["running", "charge", new Date(t.START + 30_100)]);
  h.match(waiting.lastError, /30000 ms/);
  h.equal(signals[0].reason.code, "Timeout");
  await clock.advance(100);
  h.equal(t.story(await saga.get(1)), ["charge unanswered", "expired", "charge undone"]);
  h.equal([signals.length, undone], [1, [undefined]]);
});

test("a step without a timeout has five minutes from its last progress", async (h, pb, t) => {
  const clock = t.newClock();
  const run = async (_, { tx }) => {
    await clock.sleep(200_000);
    tx.progress({ loaded: 1 });
    await new Promise(() => {});
  };
  const saga = await pb.saga(await t.open({ clock }), "closing", { steps: { a: { run } } });
  await saga.start(1, null);
  await clock.advance(499_000);
  h.equal((await saga.get(1)).lastError, null);
  await clock.advance(1000);
  h.match((await saga.get(1)).lastError, /300000 ms/);
});

test("a test clock goes on to abort a step 30 s after its deadline or a cancel", async (h, pb, t) => {
  const clock = t.newClock();
  const signals = [];
  const run = (_, { signal }) => new Promise(() => signals.push(signal));
  const steps = { a: { run, undo() {}, timeout: Infinity } };
  const saga = await pb.saga(await t.open({ clock }), "closing", { steps });
  await saga.start(1, null, { deadline: t.START + t.HOUR });
  await saga.start(2, null);
  await h.until(() => signals.length === 2);
  await saga.cancel(2);
  await clock.advance(t.HOUR + 30_000);
  h.equal(t.story(await saga.get(1)), ["a unanswered", "expired", "a undone"]);
  h.equal(t.story(await saga.get(2)), ["cancelled", "a unanswered", "a undone"]);
  h.equal([signals[0].aborted, signals[1].aborted], [true, true]);
});

test("a test clock does not pass the limits of a step that takes some real time", async (h, pb, t) => {
  const clock = t.newClock();
  const run = () => new Promise((resolve) => setTimeout(resolve, 300));
  const broker = await t.open({ clock, storage: "memory" });
  const saga = await pb.saga(broker, "closing", { steps: { a: { run, timeout: 30_000 } } });
  await saga.start(1, null, { deadline: t.START + 60_000 });
  await clock.advance(t.HOUR);
  h.equal(t.story(await saga.get(1)), ["a done"]);
});

test("get and list are live with the views of a watch, and without them", async (h, pb, t) => {
  const broker = await t.open();
  const saga = await pb.saga(broker, "closing", { steps: { a: { run() {}, undo: t.refuse }, b: { run: t.refuse } } });
  const lives = [
    pb.watch(broker, async (views) => (await saga.get(1, views))?.state),
    pb.watch(broker, async () => (await saga.get(1))?.state),
    pb.watch(broker, async (views) => (await saga.list({ state: "stuck" }, views).first())?.state ?? "abandoned"),
  ];
  for (const live of lives) h.afterwards(live.subscribe(() => {}));
  const failure = h.collect(broker, "message-failed");
  await saga.start(1, null);
  h.equal((await saga.result(1)).state, "stuck");
  await h.until(() => lives.every((live) => live.getSnapshot() === "stuck"));
  h.equal(
    failure.map(({ queue, next }) => [queue, next]),
    [["closing", "hold"]],
  );
  h.equal([await saga.cancel(1), await saga.abandon(1), await saga.retry(1)], [false, true, false]);
  await h.until(() => lives.every((live) => live.getSnapshot() === "abandoned"));
});

test("a watched list is read again for a run that enters it, and not for a healthy one", async (h, pb, t) => {
  const steps = { a: { run: (isRefused) => isRefused && t.refuse() } };
  const broker = await t.open();
  const saga = await pb.saga(broker, "closing", { steps });
  let reads = 0;
  const lives = ["stuck", "compensating", "undone", "abandoned"].map((state) =>
    pb.watch(broker, (views) => {
      reads += 1;
      return saga.list({ state }, views).toArray();
    }),
  );
  for (const live of lives) h.afterwards(live.subscribe(() => {}));
  await h.until(() => lives.every((live) => live.getSnapshot() !== undefined));
  await saga.start(1, false);
  await saga.result(1);
  h.equal(reads, lives.length);
  await saga.start(2, true);
  await h.until(() => lives[2].getSnapshot().length === 1);
});

test("a list has all runs, oldest first, over several pages", async (h, pb, t) => {
  const saga = await pb.saga(await t.open({ storage: "memory" }), "closing", { steps: { a: { run() {} } } });
  const ids = Array.from({ length: 600 }, (_, index) => String(600 - index));
  await Promise.all(ids.map((id) => saga.start(id, null)));
  await Promise.all(ids.map((id) => saga.result(id)));
  const walked = [];
  for await (const { id } of saga.list({ state: "done" })) walked.push(id);
  h.equal([walked, (await saga.list().toArray()).map(({ id }) => id)], [ids, ids]);
});

test("abandon aborts the attempt, and result has a timeout, a signal and an end at close", async (h, pb, t) => {
  const broker = await t.open({ clock: undefined });
  const signals = [];
  const run = (_, { signal }) => new Promise(() => signals.push(signal));
  const saga = await pb.saga(broker, "closing", { steps: { a: { run } } });
  await h.rejects(saga.result(1), { code: "ConversationNotFound" });
  await Promise.all([saga.start(1, null), saga.start(2, null)]);
  await h.rejects(saga.result(1, { timeout: 1 }), { code: "Timeout" });
  h.equal(await saga.result(1, { signal: AbortSignal.abort("why") }).catch((reason) => reason), "why");
  await h.until(() => signals.length === 2);
  const results = [saga.result(1), h.rejects(saga.result(2), { code: "Closed" })];
  await saga.abandon(1);
  h.equal((await results[0]).state, "abandoned");
  await h.until(() => signals[0].aborted);
  h.equal(signals[1].aborted, false);
  await broker.close();
  await results[1];
});

test("a start is part of its transaction, and of two at once only one starts the run", async (h, pb, t) => {
  const broker = await t.open();
  const saga = await pb.saga(broker, "closing", { steps: { a: { run() {} } } });
  const order = (id) =>
    broker.transaction(async (tx) => {
      if (await saga.start(id, null, { tx })) await tx.enqueue("notes", id);
      h.equal(await saga.start(id, null, { tx }), false);
      h.equal([(await saga.get(id, tx)).id, await saga.get("lost")], [id, undefined]);
      if (id === "lost") t.fail();
    });
  await Promise.all([order("twice"), order("twice"), order("lost").catch(() => {})]);
  h.equal(h.bodies(await broker.select("notes").toArray()), ["twice"]);
  h.equal([(await saga.result("twice")).state, await saga.get("lost")], ["done", undefined]);
});

test("other input under a used id is refused, however it is stored", async (h, pb, t) => {
  let salt = 0;
  const codec = {
    id: "salted",
    encode: (body) => new TextEncoder().encode(JSON.stringify([salt++, body])),
    decode: (bytes) => JSON.parse(new TextDecoder().decode(bytes))[1],
  };
  const cases = [
    [{ codec }, (cents) => ({ cents })],
    [{}, (cents) => ({ cents, note: "x".repeat(100_000) })],
    [{}, (cents) => new Set(salt++ % 2 ? [cents, 0] : [0, cents])],
    [{}, (cents) => ({ cents: Uint16Array.of(cents).buffer })],
    [{}, (cents) => ({ cents: new Blob([Uint16Array.of(cents)]) })],
  ];
  const refusal = { code: "InvalidArgument", message: /`input`.*"cart"/ };
  for (const [options, input] of cases) {
    const broker = await t.open(options);
    const saga = await pb.saga(broker, "closing", { steps: { a: { run() {} } } });
    const check = async (options) => {
      h.equal(await saga.start("cart", input(100), options), false);
      await h.rejects(saga.start("cart", input(4900), options), refusal);
    };
    await broker.transaction(async (tx) => {
      await saga.start("cart", input(100), { tx });
      await check({ tx });
    });
    await check();
  }
});

test("a codec encodes the input and the results, and a step waits uncalled while it is locked", async (h, pb, t) => {
  const { dump } = await import("/fixtures/database.mjs");
  let isLocked = false;
  const flip = (bytes) => (isLocked ? t.fail() : bytes.map((byte) => 255 - byte));
  const codec = {
    id: "flip",
    encode: (body) => flip(new TextEncoder().encode(JSON.stringify(body))),
    decode: (bytes) => JSON.parse(new TextDecoder().decode(flip(bytes))),
  };
  const broker = await t.open({ codec });
  const calls = [];
  const lock = () => {
    isLocked = true;
  };
  const steps = {
    a: { run: (input) => `${input} receipt`, undo: (input, { result }) => calls.push(input, result) },
    lock: { run: lock },
    b: { run: () => calls.push("run b"), undo: () => calls.push("undo b") },
  };
  const saga = await pb.saga(broker, "closing", { steps });
  const failed = h.next(broker, "message-failed");
  await saga.start(1, "secret");
  await failed;
  isLocked = false;
  await saga.cancel(1);
  h.equal((await saga.result(1)).results, { a: "secret receipt", lock: undefined });
  h.equal(calls, ["secret", "secret receipt"]);
  h.equal(JSON.stringify(await dump(broker.name)).includes("secret"), false);
});

test("bad input is refused by name, and stores nothing", async (h, pb, t) => {
  const broker = await t.open();
  const run = () => {};
  const refused = (call, argument) => h.rejects(call, { code: "InvalidArgument", details: { argument } });
  for (const [options, argument] of [
    [undefined, "steps"],
    [{ steps: {} }, "steps"],
    [{ steps: [{ run }] }, "steps"],
    [{ steps: { a: run } }, "steps.a"],
    [{ steps: { a: {} } }, "steps.a.run"],
    [{ steps: { a: { run, compensate: run } } }, "steps.a.compensate"],
    [{ steps: { a: { run, timeout: 0 } } }, "steps.a.timeout"],
    [{ steps: { a: { run, pivot: "yes" } } }, "steps.a.pivot"],
    [{ steps: { a: { run, was: [1] } } }, "steps.a.was[0]"],
    [{ steps: { a: pb.waitFor } }, "steps.a"],
    [{ steps: { a: pb.waitFor(5_000) } }, "steps.a"],
    [{ steps: { a: pb.waitFor("approval") } }, "steps.a"],
    [{ steps: { a: pb.waitFor({ timeout: -1 }) } }, "steps.a.timeout"],
    [{ steps: { a: pb.waitFor({ timeout: Date.now() }) } }, "steps.a.timeout"],
    [{ steps: { a: pb.waitFor({ timeout: 1, otherwise: run }) } }, "steps.a.otherwise"],
    [{ steps: { a: { ...pb.waitFor(), undo: run } } }, "steps.a.undo"],
    [{ steps: { a: { run } }, onEnd: "closed" }, "onEnd"],
    [{ steps: { b: { run }, 1: { run } } }, 'steps["1"]'],
    [{ steps: { "": { run } } }, "step"],
    [{ steps: { a: { run } }, keep: Date.now() }, "keep"],
    [{ steps: { a: { run } }, maxreaders: 2 }, "maxreaders"],
  ]) {
    await refused(pb.saga(broker, "closing", options), argument);
  }
  const steps = { a: { run } };
  await refused(pb.saga(Promise.resolve(broker), "closing", { steps }), "broker");
  await refused(pb.saga(broker, { steps }), "name");
  await h.rejects(pb.saga(broker, "notes", { steps }), { code: "DefinitionConflict" });
  h.equal(
    (await broker.queues()).filter(({ isSaga }) => isSaga),
    [],
  );

  const saga = await pb.saga(broker, "closing", { steps });
  for (const id of [undefined, null, NaN, {}, ""]) await refused(saga.start(id, null), "id");
  await refused(saga.start(1, null, { deadline: t.START / 1000 }), "deadline");
  await refused(saga.start(1, null, { deadline: 60_000 }), "deadline");
  await refused(saga.start(1, null, { timeout: 1 }), "timeout");
  await refused(saga.start(1, null, { tx: {} }), "tx");
  await (await t.open()).transaction((tx) => refused(saga.start(1, null, { tx }), "tx"));
  await h.rejects(saga.start(1, run), { code: "NotCloneable" });
  await refused(saga.signal(1), "step");
  await refused(saga.signal(1, "a", 0, { tx: {} }), "tx");
  await refused(saga.list({ waitingFor: true }).first(), "filter.waitingFor");
  await refused(saga.list({ state: "failed" }).first(), "filter.state");
  h.equal(await broker.count("closing"), 0);
});

withPages(
  "a step whose page has gone is undone by another tab, once the run is cancelled",
  2,
  async ([first, second]) => {
    const name = await second.step(async (h) => {
      h.state.broker = await h.open();
      return h.state.broker.name;
    });
    await first.step(async (_, pb, name) => {
      const called = Promise.withResolvers();
      const run = () => new Promise(called.resolve);
      const saga = await pb.saga(await pb.openBroker(name), "closing", { steps: { charge: { run, undo() {} } } });
      await saga.start(1, null);
      await called.promise;
    }, name);
    await second.step(async (h, pb) => {
      h.state.calls = [];
      const [run, undo] = ["run", "undo"].map((call) => () => h.state.calls.push(call));
      h.state.saga = await pb.saga(h.state.broker, "closing", { steps: { charge: { run, undo } } });
      h.ok(await h.state.saga.cancel(1));
    });
    await first.reload();
    await second.run(async (h) => h.equal([(await h.state.saga.result(1)).state, h.state.calls], ["undone", ["undo"]]));
  },
);

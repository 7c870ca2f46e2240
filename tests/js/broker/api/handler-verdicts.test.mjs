/** What the broker makes of the ways in which a function of the application's ends. */
import { inPage } from "../../fixtures/harness.mjs";

const test = (title, body) => inPage(title, `async (h, pb) => (${body})(h, pb, await import("/fixtures/notes.mjs"))`);

test("a handler that resolves with a Response has failed unless it is ok", async (h, _, t) => {
  const refused = () => new Response(null, { status: 500 });
  const handlers = [
    refused,
    { DEFAULT: async () => refused() },
    () => Promise.all([new Response(), refused()]),
    (messages) => messages.map(async () => refused()),
    () => Promise.allSettled([refused()]),
    () => Promise.allSettled([Promise.reject(new Error("500"))]),
  ];
  for (const handler of handlers) {
    const broker = await t.open();
    await broker.enqueue("notes", "note");
    await broker.drain("notes", handler, t.RETRY);
    const { state, attempts, lastError } = await broker.pending("notes").first();
    h.equal([state, attempts], ["retrying", 1]);
    h.match(lastError, /500/);
  }
});

test("a handler that returns RetryLater, or is a generator, does not finish its message", async (h, pb, t) => {
  for (const handler of [() => new pb.RetryLater(t.HOUR), async function* () {}]) {
    const broker = await t.open();
    await broker.enqueue("notes", "note");
    await broker.drain("notes", handler, t.RETRY);
    h.equal(await t.states(broker), ["note retrying"]);
  }
});

test("a Response that is ok finishes its message, and is no result to complain about", async (h, pb) => {
  const { unheard } = await import("/fixtures/console.mjs");
  const { broker, logged } = await unheard(h, pb, { queues: { jobs: { keepOutcomes: 60_000 } } });
  const id = await broker.enqueue("jobs");
  await broker.drain("jobs", () => new Response("thanks"));
  const { state, result } = await broker.outcome("jobs", id);
  h.equal([state, result, logged], ["done", undefined, []]);
});

test("a delayed store that resolves with a refusal has not stored the message", async (h, _, t) => {
  const nothing = () => null;
  const store = { initialize() {}, remove: nothing, incrementFailureCount: nothing, next: nothing };
  const tried = Promise.withResolvers();
  store.fetchNextDueTimeout = nothing;
  store.select = () => [];
  store.store = () => {
    tried.resolve();
    return new Response(null, { status: 503 });
  };
  const refusing = { ...store, initialize: () => new Response(null, { status: 401 }) };
  h.match(await t.open({ delayedDelivery: { store: refusing } }).catch(String), /401/);

  const broker = await t.open({ delayedDelivery: { store } });
  await broker.enqueue("notes", "note", { delay: t.HOUR });
  await tried.promise;
  h.equal(await t.states(broker), ["note delayed"]);
});

test("taking the array for a message is an error, even if it is caught, and the message stays", async (h, _, t) => {
  const sent = [];
  const send = (message) => sent.push(message.body);
  const catching = async (message) => (async () => send(message))().catch(() => {});
  for (const handler of [send, ({ messageId }) => sent.push(messageId), catching]) {
    const broker = await t.open();
    await broker.enqueue("notes", "note");
    await broker.drain("notes", handler, t.RETRY);
    h.match((await broker.pending("notes").first()).lastError, /array of messages.*\(\[message\]\)/);
  }
  const broker = await t.open();
  await broker.enqueue("notes", "note");
  h.match(await broker.transaction(async (tx) => send(await tx.receive("notes"))).catch(String), /array of messages/);
  await broker.drain("notes", (messages, tx) => tx.enqueue("other", messages));
  h.equal([sent, h.bodies((await broker.pending("other").first()).body)], [[], ["note"]]);
});

test("no failure counts while the browser is offline, except a refusal", async (h, _, t) => {
  for (const options of [{}, { acrossKeys: true }, { recoverability: { finally: "rollback" } }]) {
    const clock = t.newClock();
    const broker = await t.open({ clock });
    const goOnline = h.patch(navigator, "onLine", () => false);
    const sent = [];
    const send = ({ body }) => (navigator.onLine || body === "local" ? sent.push(body) : t.fail());
    for (const body of ["remote", "local"]) await broker.enqueue("notes", body, { key: body });
    await broker.enqueue("other", "refused");
    const handler = (messages) => messages.toSorted((one, other) => other.body.localeCompare(one.body)).map(send);
    const activation = broker.activate("notes", handler, options);
    await broker.drain("other", t.refuse);
    await clock.advance(600_000);
    const { state, attempts } = await broker.pending("notes").first();
    h.equal([state, attempts, sent], ["retrying", 0, ["local"]]);
    h.equal((await broker.pending("other").first()).state, "failed");
    goOnline();
    dispatchEvent(new Event("online"));
    await h.until(() => sent.includes("remote"));
    await activation.stop();
  }
});

test("a failure keeps its causes in the run, the event and the log, and names its run and step", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const cause = new TypeError("card declined", { cause: { code: 51 } });
  const run = () => Promise.reject(new Error("Payment failed", { cause }));
  const saga = await pb.saga(broker, "closing", { steps: { charge: { run } } });
  await saga.start("job-7", null);
  await h.until(() => logged.length > 0);
  const causes = ' (cause: card declined) (cause: {"code":51})';
  h.ok(logged[0].text.includes(causes), logged[0].text);
  h.equal((await saga.get("job-7")).lastError, `Payment failed${causes}`);

  const events = h.collect(broker, "message-failed");
  await saga.retry("job-7");
  await h.until(() => events.length > 0);
  const [{ run: id, step, isUndo, error }] = events;
  h.equal([id, step, isUndo, error.message], ["job-7", "charge", false, `Payment failed${causes}`]);
});

test("a thrown Response or plain object says what it holds", async (h, _, t) => {
  for (const [thrown, text] of [
    [new Response(null, { status: 502 }), /502/],
    [{ status: 409 }, /"status":409/],
  ]) {
    const broker = await t.open();
    await broker.enqueue("notes");
    await broker.drain("notes", () => Promise.reject(thrown), t.RETRY);
    h.match((await broker.pending("notes").first()).lastError, text);
  }
});

test("RetryLater measures an instant by the broker's clock", async (h, pb, t) => {
  const { replay } = await import("pocket-broker/http");
  const { testClock } = await import("pocket-broker/testing");
  const clock = testClock(Date.now() + 24 * t.HOUR);
  const at = new Date(clock.now() + t.HOUR);
  const later = () => Promise.reject(new pb.RetryLater(at));
  for (const handler of [later, replay({ headers: later })]) {
    const broker = await t.open({ clock });
    await broker.enqueue("notes", { url: `${location.origin}/notes`, method: "POST", headers: [] });
    await broker.drain("notes", handler);
    h.equal((await broker.pending("notes").first()).dueAt, at);
  }
});

/** Sagas at `sync` events of the test's own. service-worker.test.mjs has a real one. */
import { inPage, withPages } from "../../fixtures/harness.mjs";

const given = (body) =>
  `async (h, pb, argument) => (${body})(h, pb, await import("/fixtures/saga-sync.mjs"), argument)`;

inPage(
  "an event lasts until the runs have ended or are stuck, and drains what their steps enqueue",
  given(async (h, _, t) => {
    const page = await t.pageWithRuns("done", "undone", "stuck");
    const answer = Promise.withResolvers();
    const [called, notes] = [[], []];
    const a = { run: (id) => called.push(id) && answer.promise, undo: (id) => id === "stuck" && t.refuse() };
    const b = { run: (id, { tx }) => (id === "done" ? tx.enqueue("notes", id) : t.refuse()) };
    t.handle(page.broker.name, { a, b }, { queues: { notes: ([{ body }]) => notes.push(body) } });
    const event = t.sync();
    await h.until(() => called.length === 3);
    answer.resolve();
    h.equal([await event, await page.states(), notes], ["sent", ["done", "undone", "stuck"], ["done"]]);
    h.equal([await t.sync(), await page.states()], ["sent", ["done", "undone", "stuck"]]);
  }),
);

inPage(
  "an event fails while a run waits for a retry, and the next one tries it at once",
  given(async (h, _, t) => {
    const page = await t.pageWithRuns("waiting");
    let attempts = 0;
    let answer = t.fail;
    const run = () => {
      attempts += 1;
      return answer();
    };
    t.handle(page.broker.name, { a: { run() {} }, b: { run } });
    h.match(await t.sync(), /1 in the queue "trips"/);
    // `saga` starts working before the event ends the waits.
    h.ok(attempts <= 2, `${attempts} attempts`);
    attempts = 0;
    h.match(await t.sync(), /1 in the queue "trips"/);
    h.equal(attempts, 1);
    answer = () => {};
    h.equal([await t.sync(), await page.states()], ["sent", ["done"]]);
  }),
);

withPages("an event takes over from a page that closes in a step", 2, async ([worker, page]) => {
  const name = await worker.step(
    given(async (h, _, t) => {
      h.state.runs = await t.pageWithRuns("trip");
      return h.state.runs.broker.name;
    }),
  );
  const key = await page.step(
    given(async (_, pb, t, name) => {
      const called = Promise.withResolvers();
      const run = (_, { idempotencyKey }) => new Promise(() => called.resolve(idempotencyKey));
      await pb.saga(await t.open(name), "trips", { steps: { a: { run() {} }, b: { run } } });
      return called.promise;
    }),
    name,
  );
  await worker.step(
    given(async (h, _, t, name) => {
      h.state.keys = [];
      const run = (_, { idempotencyKey }) => h.state.keys.push(idempotencyKey);
      t.handle(name, { a: { run }, b: { run } });
      const timers = h.stopTimers();
      h.state.event = t.sync();
      h.equal(await Promise.race([h.state.event, timers.advance(1_000).then(() => "waiting")]), "waiting");
      h.state.timers = timers;
    }),
    name,
  );
  await page.reload();
  await worker.run(async (h, _, key) => {
    const { event, timers, runs, keys } = h.state;
    await timers.advanceUntil(event, "the end of the event");
    h.equal([await event, await runs.states(), keys], ["sent", ["done"], [key]]);
  }, key);
});

inPage(
  "an event is asked for when a run is left, although this page does not work on it",
  given(async (h, pb, t) => {
    const broker = await t.open();
    const ask = () => {
      const tags = [];
      const sync = { register: async (tag) => tags.push(tag), getTags: async () => tags };
      h.afterwards(t.registerBackgroundSync({ sync }, broker));
      return tags;
    };
    const early = ask();
    const trips = await pb.saga(broker, "trips", { steps: { a: { run() {} } } });
    await trips.stop();
    await broker.enqueue("notes", "not for the worker");
    h.equal(early, []);
    await trips.start(1, null);
    await h.until(() => early.length === 1, "a request after the start", 2_000);
    const late = ask();
    await h.until(() => late.length === 1, "a request for the run that waits already");
  }),
);

inPage(
  "a run that waits for a signal does not fail an event",
  given(async (h, pb, t) => {
    const page = await t.pageWithRuns("waiting");
    t.handle(page.broker.name, { a: { run() {} }, b: pb.waitFor({ timeout: 3_600_000 }) });
    h.equal([await t.sync(), await page.states()], ["sent", ["running"]]);
  }),
);

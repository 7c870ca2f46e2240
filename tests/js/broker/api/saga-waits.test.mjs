/** Waits, `onEnd` and deploys in the package. tests/client has the rules. */
import { inPage, withPages } from "../../fixtures/harness.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const withSagas = (body) =>
  `async (h, pb, argument) => (${body})(h, pb, await import("/fixtures/sagas.mjs"), argument)`;
const test = (title, body) => inPage(title, withSagas(body));

test("a signal and `otherwise` pass through a codec, and a watch lists the runs that wait", async (h, pb, t) => {
  const { dump } = await import("/fixtures/database.mjs");
  const flip = (bytes) => bytes.map((byte) => 255 - byte);
  const codec = {
    id: "flip",
    encode: (body) => flip(new TextEncoder().encode(JSON.stringify(body))),
    decode: (bytes) => JSON.parse(new TextDecoder().decode(flip(bytes))),
  };
  const clock = t.newClock();
  const broker = await t.open({ codec, clock });
  const steps = {
    tip: pb.waitFor({ timeout: t.HOUR, otherwise: "secret default" }),
    pause: pb.waitFor({ timeout: 0, otherwise: undefined }),
    capture: { run: (_, { results, attempt }) => [results.tip, attempt] },
  };
  const checkout = await pb.saga(broker, "checkout", { steps });
  const prompts = pb.watch(broker, (views) => checkout.list({ waitingFor: "tip" }, views).toArray());
  h.afterwards(prompts.subscribe(() => {}));
  const shows = (ids) =>
    h.until(
      () =>
        prompts
          .getSnapshot()
          ?.map(({ id }) => id)
          .join() === ids,
      ids,
    );
  await Promise.all([checkout.start(1, null), checkout.start(2, null)]);
  await shows("1,2");
  h.equal(await broker.transaction((tx) => checkout.signal(1, "tip", "secret tip", { tx })), true);
  await shows("2");
  await clock.advance(t.HOUR + 100);
  await shows("");
  const [signalled, timedOut] = [await checkout.result(1), await checkout.result(2)];
  h.equal(signalled.results, { tip: "secret tip", pause: undefined, capture: ["secret tip", 1] });
  h.equal(timedOut.results.capture, ["secret default", 1]);
  h.equal(t.story(signalled), ["tip signalled", "tip done", "pause timedout", "pause done", "capture done"]);
  h.equal(JSON.stringify(await dump(broker.name)).includes("secret"), false);
});

test("a step that awaits or returns a wait fails, so the run does not pass it", async (h, pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  const mistakes = { returns: () => pb.waitFor(), awaits: async () => void (await pb.waitFor()) };
  for (const [name, run] of Object.entries(mistakes)) {
    const loans = await pb.saga(broker, name, { steps: { approval: { run }, pay: { run() {} } } });
    await loans.start(1, null);
    await clock.advance(100);
    const { state, results, lastError } = await loans.get(1);
    h.equal([state, results], ["running", {}]);
    h.match(lastError, /waitFor/);
  }
});

test("onEnd gets the ended run, is retried, and commits before `result` resolves", async (h, pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  const seen = [];
  const onEnd = async ({ state, endedAt, lastError, results }, tx) => {
    await tx.enqueue("notes", state);
    if (seen.push({ state, endedAt, lastError, results }) === 1) throw new pb.RetryLater("later");
  };
  const checkout = await pb.saga(broker, "checkout", { steps: { a: { run: () => 1 } }, onEnd });
  await checkout.start(1, null);
  await clock.advance(2_000);
  h.equal((await checkout.result(1)).state, "done");
  h.equal(await t.states(broker), ["done ready"]);
  h.equal(seen, Array(2).fill({ state: "done", endedAt: new Date(t.START), lastError: null, results: { a: 1 } }));
});

test("a step that reads a result which its run lacks makes it stuck, even if it catches the error", async (h, pb, t) => {
  const broker = await t.open();
  const release = async (steps) => {
    const saga = await pb.saga(broker, "checkout", { steps });
    const run = await saga.result(1);
    await saga.stop();
    return [saga, run];
  };
  const old = await pb.saga(broker, "checkout", { steps: { hold: { run: () => 1 }, capture: { run() {} } } });
  await old.stop();
  await old.start(1, null, { deadline: t.START + t.HOUR });

  const failed = h.next(broker, "message-failed");
  const careless = (_, { results }) => Promise.try(() => results.tip).catch(() => 0);
  const earlier = { reserve: { run: () => 1, was: "hold" }, tip: pb.waitFor() };
  const [saga, stuck] = await release({ ...earlier, capture: { run: careless } });
  h.equal([stuck.state, stuck.retryAt, stuck.results, (await failed).next], ["stuck", null, { reserve: 1 }, "hold"]);
  h.match(stuck.lastError, /"capture".*"tip"/);

  h.equal(await saga.retry(1), true);
  const careful = (_, { results }) => [Object.hasOwn(results, "tip"), structuredClone(results)];
  const [, done] = await release({ ...earlier, capture: { run: careful } });
  h.equal(done.results.capture, [false, { reserve: 1 }]);
});

test("an onEnd that reads a result which a done run lacks makes it stuck", async (h, pb, t) => {
  const broker = await t.open();
  const a = { run: () => 1 };
  const old = await pb.saga(broker, "checkout", { steps: { a } });
  await old.stop();
  await old.start(1, null);
  const onEnd = ({ results }, tx) => tx.enqueue("notes", results.a + results.fee);
  const failed = h.next(broker, "message-failed");
  const { state, lastError } = await (await pb.saga(broker, "checkout", { steps: { a, fee: a }, onEnd })).result(1);
  h.equal([state, (await failed).step, await t.states(broker)], ["stuck", "onEnd", []]);
  h.match(lastError, /"fee"/);
});

withPages(
  "a run is left to an old tab with its step, and is stuck once that has gone",
  2,
  async ([older, newer]) => {
    const name = await newer.step(async (h, pb) => {
      h.state.broker = await h.open();
      h.state.failed = h.collect(h.state.broker, "message-failed");
      h.state.saga = await pb.saga(h.state.broker, "checkout", { steps: { other: { run() {} } } });
      return h.state.broker.name;
    });
    const openOld = async (h, pb, { name, ids }) => {
      const run = (_, { id }) => (ids.includes(id) ? new Promise(() => {}) : undefined);
      h.state.saga = await pb.saga(await pb.openBroker(name), "checkout", { steps: { old: { run } }, maxReaders: 1 });
      for (const id of ids) await h.state.saga.start(id, null);
    };
    await older.step(openOld, { name, ids: ["busy", "left"] });
    await newer.step(async (h) => {
      const run = await h.until(async () => {
        const run = await h.state.saga.get("left");
        return run.lastError && run;
      }, "the skip");
      h.equal([run.state, h.state.failed], ["running", []]);
    });
    await older.reload();
    await newer.step(async (h) => {
      h.equal((await h.state.saga.result("busy")).state, "stuck");
      h.match((await h.state.saga.result("left")).lastError, /"old"/);
    });
    await older.step(openOld, { name, ids: [] });
    await older.run(async (h) => h.equal((await h.state.saga.result("left")).state, "done"));
  },
  { skip: onlyInTestAll },
);

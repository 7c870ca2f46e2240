// A request goes soon, or `pending` says why not.
import assert from "node:assert/strict";
import { allowErrors, withPages } from "../../fixtures/harness.mjs";
import { forReplay } from "../../fixtures/http-tests.mjs";

allowErrors("A callback of replay");

forReplay(
  "an untouched request says that its origin is down or paused, also after reopening, until the origin answers",
  async (h, _, t) => {
    for (const [answer, text] of [
      [503, /requests to https:\/\/down\.example are failing.*503/],
      [[429, { "Retry-After": "60" }], /down\.example has asked for a pause/],
    ]) {
      const server = t.fakeServer(() => answer);
      const first = await t.open({ url: "https://down.example/" });
      for (let key = 0; key < 10; key += 1) await first.add(`${key}`);
      await first.broker.drain("requests", t.replay({ fetch: server.fetch }));
      await first.broker.close();
      const { broker, add, advance } = await t.open({ clock: first.clock, name: first.broker.name });
      await add("elsewhere");
      const reason = async (key) => (await broker.pending("requests", { key }).first()).lastError;
      h.match(await reason(7), text);
      h.equal(await reason("elsewhere"), null);
      await advance(t.MINUTE);
      const once = new AbortController();
      server.answer = () => once.abort() ?? 200;
      await broker.drain("requests", t.replay({ fetch: server.fetch }), { signal: once.signal });
      await h.until(async () => (await reason(7)) === null, "the reason to go");
    }
  },
);

forReplay("a message says that its queue or its activation is off", async (h, _, t) => {
  const { broker, add } = await t.open();
  await add("a");
  for (const option of ["status", "activation"]) {
    await broker.alterQueue("requests", { [option]: "off" });
    h.match((await broker.pending("requests").first()).lastError, new RegExp(`is off.*${option}: "on"`));
    await broker.alterQueue("requests", { [option]: "on" });
    h.equal((await broker.pending("requests").first()).lastError, null);
  }
});

forReplay("without any timer, an activation that is off stops, and notices that it is switched on", async (h, _, t) => {
  const { broker, add } = await t.open();
  await add("a");
  await broker.alterQueue("requests", { activation: "off" });
  h.stopTimers();
  await broker.activate("requests", () => {}).stop();
  const [message] = await new Promise((handled) => {
    broker.activate("requests", handled);
    broker.alterQueue("requests", { activation: "on" });
  });
  h.equal(message.key, "a");
});

forReplay("a clock that is set back does not postpone the next probe", async (h, _, t) => {
  const time = t.steppedClock();
  const server = t.fakeServer(() => "drop");
  const { broker, add } = await t.open({ clock: time });
  for (let key = 0; key < 10; key += 1) await add(`${key}`);
  const activation = broker.activate("requests", t.replay({ fetch: server.fetch }));
  await activation.idle();
  server.answer = () => 200;
  for (const ms of [-30_000, 2_000]) {
    time.step(ms);
    await activation.idle();
  }
  h.equal(await broker.count("requests"), 0);
});

forReplay("a clock that is set back neither ends nor lengthens the pause of an origin", async (h, _, t) => {
  const time = t.steppedClock();
  const server = t.scriptedServer([503, { "Retry-After": "20" }], 200);
  const { broker, add } = await t.open({ clock: time });
  for (const key of "abc") await add(key);
  const activation = broker.activate("requests", t.replay({ fetch: server.fetch }));
  for (const [ms, isPaused] of [
    [0, true],
    [5_000, true],
    [-3_600_000, true],
    [14_999, true],
    [1, false],
  ]) {
    time.step(ms);
    await activation.idle();
    h.equal(
      /asked for a pause/.test((await broker.pending("requests", { key: "c" }).first())?.lastError),
      isPaused,
      `after ${ms} ms`,
    );
  }
  h.ok(server.requests.some(({ body }) => body === "c"));
});

forReplay(
  "a pause is stored even if the request that got it is cancelled before its failure is stored",
  async (h, _, t) => {
    const server = t.scriptedServer([429, { "Retry-After": "20" }], 200);
    const { broker, add } = await t.open();
    for (const key of "abc") await add(key);
    const send = t.replay({ fetch: server.fetch });
    const sendAndCancel = (messages, tx) =>
      send(messages, tx).finally(() => broker.cancel("requests", { key: "a" }, { running: true }));
    await broker.activate("requests", sendAndCancel).idle();
    h.equal(
      (await broker.pending("requests").toArray()).map(({ lastError }) => /asked for a pause/.test(lastError)),
      [true, true],
    );
    h.equal(server.requests.length, 1);
  },
);

forReplay("a pause is stored while onResponse runs, and outlasts a cancel and a reload", async (h, _, t) => {
  const server = t.scriptedServer([429, { "Retry-After": "20" }], 200);
  const first = await t.open();
  for (const key of "ab") await first.add(key);
  const onResponse = (_response, _message, tx) =>
    new Promise((end) => tx.signal.addEventListener("abort", () => end()));
  first.broker.activate("requests", t.replay({ fetch: server.fetch, onResponse }));
  await h.until(
    async () => /asked for a pause/.test((await first.broker.pending("requests", { key: "b" }).first()).lastError),
    "the pause",
  );
  await first.broker.cancel("requests", { key: "a" }, { running: true });
  await first.broker.close();
  const { broker, advance } = await t.open({ clock: first.clock, name: first.broker.name });
  for (const [ms, sent] of [
    [19_999, 1],
    [1, 2],
  ]) {
    await advance(ms);
    await broker.drain("requests", t.replay({ fetch: server.fetch }));
    h.equal(server.requests.length, sent, `after ${ms} ms`);
  }
});

forReplay("a pause holds whatever onResponse makes of its answer", async (h, _, t) => {
  for (const onResponse of [() => "fail", () => "done", () => Promise.reject(new Error("no verdict"))]) {
    const server = t.scriptedServer([429, { "Retry-After": "20" }], 200);
    const { broker, add } = await t.open();
    for (const key of "ab") await add(key);
    await broker.activate("requests", t.replay({ fetch: server.fetch, onResponse })).idle();
    h.equal(server.requests.length, 1, String(onResponse));
  }
});

forReplay("when one origin's pause ends during another's, all of its requests go", async (h, _, t) => {
  const server = t.scriptedServer(500, [429, { "Retry-After": "5" }], [429, { "Retry-After": "600" }], 200);
  const sender = await t.open({ fetch: server.fetch });
  for (const key of "ab") await sender.add(key);
  await sender.broker.enqueue("requests", await t.toStoredRequest(new Request("https://paused.example/")));
  await sender.start();
  await sender.broker.cancel("requests", { key: "b" });
  await sender.advance(5_000);
  h.equal((await sender.waiting()).length, 1);
});

forReplay("a request that was not sent does not show another one's final failure", async (h, _, t) => {
  const sender = await t.open({ fetch: t.scriptedServer(500).fetch, maxServerFailures: 1 });
  for (let key = 0; key < 10; key += 1) await sender.add(`${key}`);
  await sender.start();
  h.match(
    (await sender.broker.pending("requests", { state: "ready" }).first()).lastError,
    /^Not sent yet: .* are failing\.$/,
  );
});

forReplay(
  "after the waits that a callback has asked for, the first failure waits a second at most",
  async (h, pb, t) => {
    for (const [after, keys] of [
      [10_000, 1],
      [undefined, 1],
      [undefined, 6],
    ]) {
      let isReady = false;
      const sender = await t.open({
        fetch: t.scriptedServer(500).fetch,
        request() {
          if (!isReady) throw new pb.RetryLater(after);
        },
      });
      const waits = [];
      sender.broker.addEventListener(
        "message-failed",
        ({ detail }) => isReady && waits.push(detail.retryAt - sender.clock.now()),
      );
      for (let key = 0; key < keys; key += 1) await sender.add(`${key}`);
      await sender.start();
      await sender.advance(t.MINUTE);
      isReady = true;
      while (waits.length === 0) await sender.advance(5_000);
      h.ok(waits[0] <= 1_000, `${waits[0]} ms`);
    }
  },
);

forReplay("when request outlasts the timeout, the signal of its argument aborts", async (h, _, t) => {
  const { broker, add } = await t.open();
  await add("a");
  let given;
  await broker.drain(
    "requests",
    t.replay({
      timeout: 1,
      request: (request) =>
        new Promise(() => {
          given = request;
        }),
    }),
  );
  h.match(given.signal.reason.message, /took longer than `timeout`/);
});

forReplay("when headers returns no headers, lastError names the option", async (h, _, t) => {
  const sender = await t.open({ headers: () => "Bearer x" });
  await sender.add("a");
  await sender.start();
  h.match((await sender.waiting())[0].reason, /`headers` must return an object/);
});

forReplay(
  "after a timeout, uploads go one at a time until one succeeds, and small requests pass them",
  async (h, _, t) => {
    const timeout = 777_000;
    const timers = h.stopTimers();
    const answers = [];
    const server = t.fakeServer(({ body }) => (body === "small" ? 200 : new Promise((answer) => answers.push(answer))));
    const { broker, add } = await t.open();
    for (const key of "abc") await add(key, "x".repeat(200_000));
    const activation = broker.activate("requests", t.replay({ fetch: server.fetch, timeout }), { maxReaders: 4 });
    await h.until(() => answers.length === 3, "three uploads");
    await timers.advance(timeout);
    timers.restore();
    await activation.idle();
    await broker.retryNow("requests");
    await add("small");
    await h.until(async () => answers.length > 3 && (await broker.count("requests")) === 3, "the small request");
    h.equal(answers.length, 4);
    answers[3](200);
    await h.until(() => answers.length === 6, "the other two together");
  },
);

withPages(
  "a live list in another tab shows when a message begins and ceases to run",
  2,
  async ([sending, showing]) => {
    const name = await showing.step(async (h, pb) => {
      const broker = await h.open({ definitions: { queues: { jobs: {} } } });
      await broker.enqueue("jobs", 1);
      h.state.live = pb.watch(broker, async (views) => (await views.pending("jobs").first()).running);
      h.afterwards(h.state.live.subscribe(() => {}));
      return broker.name;
    });
    const shows = (running) =>
      showing.step(
        (h, _, running) => h.until(() => h.state.live.getSnapshot() === running, `running: ${running}`),
        running,
      );
    await shows(false);
    await sending.step(async (h, _, name) => {
      (await h.open({}, name)).activate("jobs", () => new Promise(() => {}));
    }, name);
    await shows(true);
    await sending.reload();
    await shows(false);
  },
  { locks: true },
);

withPages(
  "twenty reloads fail the message of an own handler, but no request and no job that advances, and switch a queue off only with rollback",
  1,
  async ([page]) => {
    const name = `reloads-${crypto.randomUUID()}`;
    const load = async (h, _, { name, round }) => {
      const { replay } = await import("pocket-broker/http");
      const queues = {
        requests: {},
        own: {},
        rollback: {},
        unguarded: { poisonMessageHandling: false },
        advancing: {},
      };
      const broker = await h.open({ definitions: { queues } }, name);
      return Promise.all(
        Object.keys(queues).map(async (queue) => {
          if (round === 0) await broker.enqueue(queue, { url: location.href, method: "GET", headers: {} });
          await new Promise((settled) => {
            const hang = (_, tx) => {
              if (queue !== "requests") tx.progress({ loaded: queue === "advancing" ? round : 0 });
              return new Promise(() => settled());
            };
            const recoverability = { finally: queue === "rollback" ? queue : "hold" };
            broker
              .activate(queue, queue === "requests" ? replay({ fetch: hang }) : hang, { recoverability })
              .idle()
              .then(settled, settled);
          });
          // Commits keep their order, so the progress is stored after this.
          await broker.poll();
          const { running, state, lastError } = await broker.pending(queue).first();
          return running ? "running" : `${state}: ${lastError.slice(0, 16)}`;
        }),
      );
    };
    for (let round = 0; round < 20; round += 1) {
      assert.deepEqual(await page.step(load, { name, round }), Array(5).fill("running"));
      await page.reload();
      await page.step((h) =>
        h.until(async () => (await navigator.locks.query()).held.length === 0, "the locks of the last page"),
      );
    }
    assert.deepEqual(await page.step(load, { name, round: 20 }), [
      "running",
      "failed: Twenty attempts ",
      "ready: The queue is off",
      "running",
      "running",
    ]);
  },
  { locks: true, timeout: 120_000 },
);

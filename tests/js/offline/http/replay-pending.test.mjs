// `replay` with hold and `retryNow`: idempotency keys, pauses and the back-off of a backlog.
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";
import { forReplay } from "../../fixtures/http-tests.mjs";

for (const last of ["hold", "error-queue"]) {
  forReplay(
    `a refused request shows the answer, and retryNow sends a new key until an attempt may have been applied (${last})`,
    async (h, _, t) => {
      const server = t.scriptedServer([422, {}, "no title"], 503, "drop", [400, {}, "too long"], 503, 200);
      const options = { recoverability: { finally: t.data.last } };
      const first = await t.open();
      const messageId = await first.add("a");
      await first.broker.activate("requests", t.replay({ fetch: server.fetch }), options).idle();
      await first.broker.close();

      const { broker, clock } = await t.open({ clock: first.clock, name: first.broker.name });
      broker.activate("requests", t.replay({ fetch: server.fetch }), options);
      const shown = async () =>
        (await broker.pending("requests").toArray()).map(({ state, headers }) => [
          state,
          headers.HttpStatus,
          headers.HttpBody,
        ]);
      const retry = async (filter) => {
        h.equal(await broker.retryNow("requests", filter), 1);
        await clock.advance(0);
      };
      await clock.advance(10 * t.MINUTE);
      h.equal([await shown(), server.requests.length], [[["failed", "422", "no title"]], 1]);
      await retry({ key: "a" });
      h.equal((await shown())[0][0], "retrying");
      // This request may have been applied, so ending its wait must not change its key.
      await retry();
      await clock.advance(10 * t.MINUTE);
      h.equal(await shown(), [["failed", "400", "too long"]]);
      await retry({ messageId });
      await clock.advance(10 * t.MINUTE);
      const keys = server.requests.map(({ key }) => key);
      h.equal([keys[0], keys.map((key) => keys.indexOf(key)), await shown()], [messageId, [0, 1, 1, 1, 1, 1], []]);
    },
    { last },
  );

  forReplay(
    `a corrected request gets a new key, even if it has its own and the old one may have been applied (${last})`,
    async (h, _, t) => {
      for (const headers of [{}, { "Idempotency-Key": "own" }]) {
        const server = t.scriptedServer("drop", 422, 503, 200);
        const { broker, clock } = await t.open();
        const stored = (body) => t.toStoredRequest(new Request("/api/notes", { method: "POST", headers, body }));
        const id = await broker.enqueue("requests", await stored("old"), { key: "a" });
        broker.activate("requests", t.replay({ fetch: server.fetch }), { recoverability: { finally: t.data.last } });
        await clock.advance(10 * t.MINUTE);
        h.equal(await broker.retryWith("requests", id, await stored("new")), true);
        await clock.advance(10 * t.MINUTE);
        const keys = server.requests.map(({ key }) => key);
        const sent = server.requests.map(({ key, body }) => `${body} ${keys.indexOf(key)}`);
        h.equal(sent, ["old 0", "old 0", "new 2", "new 2"]);
      }
    },
    { last },
  );
}

forReplay(
  "with hold, a later edit waits behind a refused one, and inherits neither its key nor its answer",
  async (h, _, t) => {
    for (const top of [1, 10]) {
      const server = t.fakeServer(({ body }) => (body === "2" ? [422, {}, "no title"] : 200));
      const { broker, add, settle } = await t.open();
      const ids = [await add("a", "1"), await add("a", "2"), await add("a", "3"), await add("b", "4")];
      broker.activate("requests", t.replay({ fetch: server.fetch }), { top, recoverability: { finally: "hold" } });
      await settle();
      const shown = (await broker.pending("requests").toArray()).map(({ messageId, state, headers }) => [
        messageId,
        state,
        headers.HttpStatus,
      ]);
      h.equal(shown, [
        [ids[1], "failed", "422"],
        [ids[2], "ready", undefined],
      ]);
      h.equal(await broker.cancel("requests", { messageId: ids[1] }), 1);
      await settle();
      h.equal(server.requests.map(({ key }) => ids.indexOf(key)).sort(), [0, 1, 2, 3], `top ${top}`);
    }
  },
);

for (const [wait, answer] of [
  ["a Retry-After pause", [429, { "Retry-After": "600" }]],
  ["a backlog's back-off", "drop"],
]) {
  withPages(`retryNow in one page ends ${wait} in another`, 2, async ([sending, other]) => {
    const { name, now, attempts } = await sending.step(async (h, _, answer) => {
      const { fakeServer, openSender } = await import("/fixtures/http-senders.mjs");
      const server = fakeServer(() => answer);
      const sender = await openSender(h, "replay", { fetch: server.fetch });
      await Promise.all(Array.from({ length: 30 }, (_, n) => sender.add(`${n}`)));
      await sender.start();
      server.answer = () => 200;
      Object.assign(h.state, { server, sender });
      return { name: sender.broker.name, now: sender.clock.now(), attempts: server.requests.length };
    }, answer);
    assert.ok(attempts < 10, `${attempts} attempts`);
    // Both clocks stand still, so no wait ends by itself.
    const retried = await other.step(
      async (h, _, { name, now }) => {
        const { testClock } = await import("pocket-broker/testing");
        return (await h.open({ clock: testClock(now) }, name)).retryNow("requests");
      },
      { name, now },
    );
    assert.equal(retried, attempts);
    assert.equal(
      await sending.step(async (h) => {
        await h.until(async () => (await h.state.sender.waiting()).length === 0, "all to be sent");
        return h.state.server.requests.length;
      }),
      attempts + 30,
    );
  });
}

forReplay(
  "retryNow ends a stored pause for the next page too, and leaves the pauses of other queues",
  async (h, _, t) => {
    const server = t.scriptedServer([429, { "Retry-After": "600" }], 200);
    const first = await t.open({ fetch: server.fetch });
    await first.broker.define({ queues: { other: {} } });
    for (const key of "abc") await first.add(key);
    await first.start();
    await first.broker.retryNow("other");
    await first.settle();
    h.equal(server.requests.length, 1);
    await first.broker.close();
    const second = await t.open({ fetch: server.fetch, clock: first.clock, name: first.broker.name });
    h.equal(await second.broker.retryNow("requests"), 1);
    await second.start();
    h.equal([server.requests.length, await second.waiting()], [4, []]);
  },
);

forReplay(
  "many keys on hold do not keep a backlog from probing, and stay on hold when it recovers",
  async (h, _, t) => {
    const server = t.fakeServer(() => 422);
    const { broker, add, advance, settle } = await t.open();
    const addAll = (name, length) => Promise.all(Array.from({ length }, (_, n) => add(`${name} ${n}`)));
    broker.activate("requests", t.replay({ fetch: server.fetch }), { recoverability: { finally: "hold" } });
    await addAll("held", 100);
    await settle();
    server.answer = () => "drop";
    await addAll("waiting", 10);
    // The newest messages are behind held ones, so they can't probe either.
    await addAll("held", 100);
    await advance(5 * t.MINUTE);
    const before = server.requests.length;
    await advance(5 * t.MINUTE);
    const probes = server.requests.length - before;
    h.ok(probes >= 4 && probes <= 8, `${probes} probes in five minutes`);
    server.answer = () => 200;
    await advance(t.MINUTE);
    const left = await broker.pending("requests").toArray();
    h.equal([left.length, left.filter(({ state }) => state === "failed").length], [200, 100]);
    h.equal(server.requests.filter(({ body }) => body.startsWith("held")).length, 100);
  },
);

forReplay("a backlog goes on when its messages are replaced or cancelled during an outage", async (h, _, t) => {
  const server = t.fakeServer(() => "drop");
  const sender = await t.open({ fetch: server.fetch });
  const keys = Array.from({ length: 20 }, (_, n) => n);
  await Promise.all(keys.map((key) => sender.add(key, "old")));
  await sender.start();
  await sender.advance(t.MINUTE);
  const stored = await t.toStoredRequest(new Request("/api/x", { method: "POST", body: "new" }));
  await Promise.all(
    keys.map((key) =>
      key % 2
        ? sender.broker.cancel("requests", { key })
        : sender.broker.enqueue("requests", stored, { key, replace: true }),
    ),
  );
  await sender.settle();
  server.answer = () => 200;
  server.requests.length = 0;
  await sender.advance(t.MINUTE);
  h.equal([server.requests.map(({ body }) => body), await sender.waiting()], [Array(10).fill("new"), []]);
});

forReplay(
  "while one origin is down, a request to another goes as soon as the one before it in its key is removed",
  async (h, _, t) => {
    const cancel = (broker, messageId) => broker.cancel("requests", { messageId });
    const cases = [
      { how: "cancelled", first: "https://down.example/", remove: cancel },
      { how: "cancelled on hold", first: "https://up.example/refused", remove: cancel },
      { how: "expired", first: "https://down.example/", timeToLive: 5_000 },
      { how: "replaced", first: "https://down.example/", replace: true },
    ];
    // From 17 such keys on, the backlog reads the queue again instead of asking for each.
    for (const [{ how, first, remove, timeToLive, replace }, count] of [
      ...cases.map((each) => [each, 1]),
      [cases[0], 17],
    ]) {
      const server = t.fakeServer(({ url }) => (url.includes("down") ? "drop" : url.includes("refused") ? 422 : 200));
      const { broker, add, advance } = await t.open({ url: "https://down.example/" });
      const enqueue = async (url, options) =>
        broker.enqueue("requests", await t.toStoredRequest(new Request(url)), options);
      const backlog = (name) => Promise.all(Array.from({ length: 10 }, (_, n) => add(`${name} ${n}`)));
      await backlog("before");
      const ids = await Promise.all(Array.from({ length: count }, (_, key) => enqueue(first, { key, timeToLive })));
      if (!replace) await Promise.all(ids.map((_, key) => enqueue("https://up.example/next", { key })));
      await backlog("after");
      broker.activate("requests", t.replay({ fetch: server.fetch }), { recoverability: { finally: "hold" } });
      const sent = () => server.requests.filter(({ url }) => url.endsWith("/next")).length;
      await advance(4_999);
      h.equal(sent(), 0, how);
      await (replace ? enqueue("https://up.example/next", { key: 0, replace }) : remove?.(broker, ids[0]));
      await advance(1);
      h.equal(sent(), 1, how);
      await broker.close();
    }
  },
);

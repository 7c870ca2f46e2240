// A backlog backs off as a whole: counts of requests and storage transactions on a test clock.
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";
import { forBothSenders, forReplay, forTransport } from "../../fixtures/http-tests.mjs";

forBothSenders(
  "after a 429 or 503 with Retry-After no key is sent until then, whatever happens meanwhile",
  async (h, _, t) => {
    for (const status of [429, 503]) {
      const server = t.fakeServer(() => [status, { "Retry-After": "600" }]);
      const first = await t.open({ fetch: server.fetch, readers: 8 });
      await Promise.all(Array.from({ length: 50 }, (_, n) => first.add(`${n}`)));
      await first.start();
      const { length } = server.requests;
      h.ok(length <= 4, `${length} requests were under way together`);
      server.answer = () => 200;
      dispatchEvent(new Event("online"));
      await first.broker.transmit();
      await first.advance(t.MINUTE);
      await first.broker.close();

      const second = await t.open({ fetch: server.fetch, clock: first.clock, name: first.broker.name });
      await second.add("new");
      await second.start();
      dispatchEvent(new Event("online"));
      await second.advance(9 * t.MINUTE - 1);
      h.equal([server.requests.length, (await second.waiting()).length], [length, 51]);
      await second.advance(1);
      h.equal([server.requests.length, await second.waiting()], [length + 51, []]);
    }
  },
);

forReplay(
  "1 000 keys that can't be sent for a minute cost at most 20 attempts and 60 storage transactions",
  async (h, pb, t) => {
    const own = (server) => async () => {
      await server.fetch("/api/x").catch(() => {
        throw new pb.RetryLater();
      });
    };
    const cases = [
      ["drop", 1],
      ["drop", 4],
      [401, 4],
      ["drop", 1, own],
    ];
    for (const [answer, maxReaders, handler = (server) => t.replay({ fetch: server.fetch })] of cases) {
      // Time moves in steps of 100 ms without a call of the broker, so every storage transaction is the backlog's own.
      const time = t.steppedClock();
      const { broker, add } = await t.open({ clock: time });
      await Promise.all(Array.from({ length: 1_000 }, (_, n) => add(`${n}`)));
      const server = t.fakeServer(() => answer);
      const spy = h.spy();
      const activation = broker.activate("requests", handler(server), { maxReaders });
      await activation.idleHere();
      for (let step = 0; step < 600; step += 1) {
        time.step(100);
        await activation.idleHere();
      }
      const counts = `${server.requests.length} attempts, ${spy.transactions.length} storage transactions`;
      h.ok(server.requests.length >= 8 && server.requests.length <= 20 && spy.transactions.length <= 60, counts);
      await broker.close();
    }
  },
);

forTransport("300 conversations that can't be sent for a minute cost at most 20 attempts", async (h, _, t) => {
  const server = t.fakeServer(() => "drop");
  const sender = await t.open({ fetch: server.fetch });
  await Promise.all(Array.from({ length: 300 }, (_, n) => sender.add(`${n}`)));
  await sender.start();
  await sender.advance(t.MINUTE);
  h.ok(server.requests.length >= 8 && server.requests.length <= 20, `${server.requests.length} attempts`);
});

forReplay("no second probe begins while one is under way", async (h, _, t) => {
  const time = t.steppedClock();
  const server = t.fakeServer(({ url }) => (url.includes("healthy") ? 200 : "drop"));
  const { broker, add } = await t.open({ clock: time });
  await Promise.all(Array.from({ length: 30 }, (_, n) => add(`${n}`)));
  await broker.activate("requests", t.replay({ fetch: server.fetch }), { maxReaders: 4 }).idle();
  const { length } = server.requests;
  server.answer = ({ url }) => (url.includes("healthy") ? 200 : new Promise(() => {}));
  // Probes go before other requests, so each of these shows that the activation has looked for one.
  for (let round = 1; round <= 3; round += 1) {
    time.step(t.MINUTE);
    await broker.enqueue("requests", await t.toStoredRequest(new Request("https://healthy.example/")));
    await h.until(
      () => server.requests.filter(({ url }) => url.includes("healthy")).length === round,
      "the healthy request",
    );
  }
  h.equal(server.requests.length, length + 3 + 1);
});

forBothSenders("everything goes when a probe succeeds or the device is online again", async (h, _, t) => {
  for (const trigger of ["probe", "online"]) {
    const server = t.fakeServer(() => "drop");
    const sender = await t.open({ fetch: server.fetch });
    await Promise.all(Array.from({ length: 30 }, (_, n) => sender.add(`${n}`)));
    await sender.start();
    await sender.advance(5 * t.MINUTE);
    server.answer = () => 200;
    const { length } = server.requests;
    if (trigger === "online") dispatchEvent(new Event("online"));
    for (let second = 0; trigger === "probe" && server.requests.length === length && second < 60; second += 1)
      await sender.advance(1_000);
    await h.until(async () => (await sender.waiting()).length === 0, `all to be sent after ${trigger}`);
    h.equal(server.requests.length, length + 30);
  }
});

forBothSenders("requests that always fail do not keep the others of their origin waiting for ever", async (h, _, t) => {
  const server = t.fakeServer(({ body }) => (body.startsWith("bad") ? "drop" : 200));
  const sender = await t.open({ fetch: server.fetch });
  for (const [name, count] of [
    ["bad", 12],
    ["good", 20],
    ["bad last", 1],
  ]) {
    for (let n = 0; n < count; n += 1) await sender.add(`${name} ${n}`);
  }
  await sender.start();
  await sender.advance(10 * t.MINUTE);
  h.equal((await sender.waiting()).length, 13);
});

forReplay("requests to a healthy origin go at once, wherever they stand and whenever they come", async (h, _, t) => {
  for (const answer of ["drop", [429, { "Retry-After": "600" }]]) {
    const server = t.fakeServer(({ url }) => (url.includes("healthy") ? 200 : answer));
    const sender = await t.open({ fetch: server.fetch, url: "https://down.example/" });
    const healthy = async (key, body) =>
      sender.broker.enqueue(
        "requests",
        await t.toStoredRequest(new Request("https://healthy.example/", { method: "POST", body })),
        { key },
      );
    const backlog = (name) => Promise.all(Array.from({ length: 300 }, (_, n) => sender.add(`${name} ${n}`)));
    await backlog("before");
    for (const body of "abc") await healthy("one", body);
    await healthy("other", "d");
    await backlog("after");
    await sender.start();
    await healthy("one", "e");
    await sender.settle();
    const bodies = server.requests.filter(({ url }) => url.includes("healthy")).map(({ body }) => body);
    h.equal([bodies.filter((body) => body !== "d").join(""), bodies.length], ["abce", 5]);
    h.ok(server.requests.length <= 5 + 7, `${server.requests.length} requests`);
  }
});

forReplay("with ordered: false, requests to a healthy origin pass those to one that is down", async (h, _, t) => {
  for (const [answer, readers] of [
    [503, 4],
    ["drop", 1],
    [[429, { "Retry-After": "600" }], 1],
  ]) {
    const server = t.fakeServer(({ url }) => (url.includes("healthy") ? 200 : answer));
    const sender = await t.open({ fetch: server.fetch, readers });
    for (const [host, count] of [
      ["down", 40],
      ["healthy", 20],
      ["down", 5],
    ]) {
      const stored = await t.toStoredRequest(new Request(`https://${host}.example/`));
      await Promise.all(
        Array.from({ length: count }, () => sender.broker.enqueue("requests", stored, { ordered: false })),
      );
    }
    await sender.start();
    h.equal((await sender.waiting()).length, 45);
    h.ok(server.requests.length <= 20 + 10, `${server.requests.length} requests`);
    server.answer = () => 200;
    await sender.advance(10 * t.MINUTE);
    h.equal(await sender.waiting(), []);
  }
});

forReplay(
  "a handler that postpones some messages still gets the others, and new ones, without a wait",
  async (h, pb, t) => {
    for (const after of [undefined, 3_600_000]) {
      const { broker, clock } = await t.open();
      const handled = [];
      const add = async (name, count) => {
        for (let n = 0; n < count; n += 1) await broker.enqueue("requests", name, { key: `${name} ${n}` });
      };
      await add("later", 20);
      await add("now", 10);
      const activation = broker.activate("requests", ([{ body }]) => {
        if (body === "later") throw new pb.RetryLater(after);
        handled.push(body);
      });
      await activation.idle();
      h.equal(handled.length, 10);
      await clock.advance(5 * t.MINUTE);
      await add("new", 3);
      await activation.idle();
      h.equal(handled.length, 13);
    }
  },
);

forReplay("a drain stops after a few attempts, and the next one tries again at once", async (h, _, t) => {
  const server = t.fakeServer(() => "drop");
  const { broker, add, clock } = await t.open();
  await Promise.all(Array.from({ length: 100 }, (_, n) => add(`${n}`)));
  const send = t.replay({ fetch: server.fetch });
  h.equal(await broker.drain("requests", send), { handled: 0, failed: 6, remaining: 100 });
  server.answer = () => 200;
  await clock.advance(1_000);
  h.equal(await broker.drain("requests", send), { handled: 100, failed: 0, remaining: 0 });
});

forReplay(
  "online events that come faster than a hidden page's timers do not put off a retry that is due",
  async (h, _, t) => {
    let now = Date.now();
    const server = t.scriptedServer([429, { "Retry-After": "5" }], 200);
    const { broker, add } = await t.open({ clock: { now: () => now, sleep: () => new Promise(() => {}) } });
    await add("a");
    await broker.activate("requests", t.replay({ fetch: server.fetch })).idle();
    await h.until(async () => {
      now += 1_000;
      dispatchEvent(new Event("online"));
      return (await broker.count("requests")) === 0;
    }, "the retry");
    h.equal(server.requests.length, 2);
  },
);

withPages("the online event of one page ends the back-off of another", 2, async ([sending, other]) => {
  const name = await sending.step(async (h) => {
    const { fakeServer, openSender } = await import("/fixtures/http-senders.mjs");
    h.state.server = fakeServer(() => "drop");
    h.state.sender = await openSender(h, "replay", { fetch: h.state.server.fetch });
    await Promise.all(Array.from({ length: 30 }, (_, n) => h.state.sender.add(`${n}`)));
    await h.state.sender.start();
    h.state.server.answer = () => 200;
    return h.state.sender.broker.name;
  });
  await other.step(async (h, _, name) => {
    h.state.broker = await h.open({}, name);
    dispatchEvent(new Event("online"));
  }, name);
  // The sender's clock stands still, so no probe is ever due.
  assert.equal(
    await sending.step(async (h) => {
      await h.until(async () => (await h.state.sender.waiting()).length === 0, "all to be sent");
      return h.state.server.requests.length;
    }),
    36,
  );
});

forReplay("after an outage, the probe finds the few parents among many blocked requests", async (h, _, t) => {
  const server = t.fakeServer(() => 503);
  const { broker, add, start, advance } = await t.open({ fetch: server.fetch });
  const request = await t.toStoredRequest(new Request("/api/x", { method: "POST" }));
  await broker.define({ queues: { other: {} } });
  await broker.enqueue("other", 0, { key: 0 });
  const addBlocked = () =>
    Promise.all(
      Array.from({ length: 50 }, () =>
        broker.enqueue("requests", request, { key: h.name(), after: { queue: "other", key: 0 } }),
      ),
    );
  await addBlocked();
  for (const key of "abcde") await add(key);
  await addBlocked();
  await start();
  await advance(5_000);
  server.answer = () => 200;
  await advance(2 * t.MINUTE);
  h.equal(await broker.count("requests"), 100);
});

forReplay("while another origin is down, releasing 40 children does not read the queue for each", async (h, _, t) => {
  const { broker, add, start } = await t.open({
    fetch: t.fakeServer(({ url }) => (url.includes("down") ? 503 : 200)).fetch,
    url: "https://down.example/",
  });
  const request = await t.toStoredRequest(new Request("/api/x", { method: "POST" }));
  for (const key of "abcde") await add(key);
  await Promise.all(
    Array.from({ length: 80 }, (_, key) => broker.enqueue("requests", request, { key, after: key - 40 })),
  );
  let reads = 0;
  h.patch(broker, "select", (select) => (...given) => {
    reads += 1;
    return select(...given);
  });
  await start();
  h.equal([await broker.count("requests"), reads < 10], [5, true], `${reads} reads`);
});

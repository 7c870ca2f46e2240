// A request is applied once: redirects, idempotency keys, giving up, and results that can't be stored.
import assert from "node:assert/strict";
import { allowErrors, withPages } from "../../fixtures/harness.mjs";
import { forBothSenders, forReplay } from "../../fixtures/http-tests.mjs";

allowErrors("A critical error (recovery)", "A callback of replay threw");

forBothSenders(
  "a 404 after a redirect fails even a repeated DELETE, names the final URL and keeps the key",
  async (h, _, t) => {
    for (const [method, ...before] of [["DELETE", 503], ["POST"]]) {
      const server = t.scriptedServer(
        ...before,
        [404, {}, null, { redirected: true, url: "https://app.example/login" }],
        200,
      );
      const sender = await t.open({ fetch: server.fetch, init: { method } });
      await sender.add("a");
      await sender.start();
      await sender.advance(5_000);
      h.match((await sender.failed())[0].exceptionMessage, /404\..*redirect to https:\/\/app\.example\/login/);
      await sender.broker.returnToSource();
      await sender.settle();
      h.equal([server.requests.length, new Set(server.requests.map(({ key }) => key)).size], [before.length + 2, 1]);
    }
  },
);

forReplay(
  "a web page from a fetch that does not report redirects is not done, whether that is the global one or the option",
  async (h, _, t) => {
    const page = (path, type = "text/html") => [
      200,
      { "Content-Type": type },
      "<h1>Sign in</h1>",
      { url: location.origin + path },
    ];
    const cases = [
      [page("/login"), false, 1],
      [page("/login"), true, 1],
      [page("/api/x?login"), false, 1],
      [page("/login", "text/plain"), false, 0],
    ];
    for (const [answer, isGiven, failed] of cases) {
      const { fetch } = t.scriptedServer(answer);
      const sender = await t.open(isGiven ? { fetch } : {});
      const restore = h.patch(globalThis, "fetch", () => fetch);
      await sender.add("a");
      await sender.start();
      restore();
      h.equal([(await sender.failed()).length, await sender.waiting()], [failed, []]);
    }
  },
);

forReplay("after a refusal, the key is new only if no attempt may have been applied", async (h, _, t) => {
  let isOnline = true;
  Object.defineProperty(navigator, "onLine", { configurable: true, get: () => isOnline });
  h.afterwards(() => {
    delete navigator.onLine;
  });
  const cases = [
    [401, false],
    [429, false],
    ["drop", false, false],
    ["drop", true],
    [500, true],
    [423, true],
    [[409, { "Retry-After": "1" }], true],
  ];
  for (const [first, mayBeApplied, online = true] of cases) {
    isOnline = online;
    const server = t.scriptedServer(first, 422, 200);
    const sender = await t.open({ fetch: server.fetch });
    const id = await sender.add("a");
    await sender.start();
    await sender.advance(5_000);
    const row = await sender.broker.pending("requests", { state: "failed" }).first();
    await sender.broker.retryNow("requests", { state: "failed" });
    await sender.settle();
    h.equal([row.mayBeApplied, server.requests[2].key === id], [mayBeApplied, mayBeApplied], `${first}`);
  }
});

forReplay(
  "a first 409 keeps the key, and may have been applied if Retry-After or its body says that the key is in use",
  async (h, _, t) => {
    const inUse = [
      "A request is outstanding for this Idempotency-Key",
      "A previous request is still in progress for this key.",
      '{"code":"REQUEST_IN_PROGRESS"}',
      "Wait.",
    ];
    for (const body of [...inUse, "The inspection is in progress."]) {
      for (const verdict of [undefined, "fail"]) {
        const server = t.scriptedServer([409, body === "Wait." ? { "Retry-After": "5" } : {}, body], 200);
        const sender = await t.open({ fetch: server.fetch, onResponse: () => verdict });
        const id = await sender.add("a");
        await sender.start();
        const { state, mayBeApplied } = await sender.broker.pending("requests").first();
        await sender.broker.retryNow("requests");
        await sender.settle();
        h.equal(
          [state, mayBeApplied, server.requests[1].key === id],
          [inUse.includes(body) && !verdict ? "retrying" : "failed", inUse.includes(body), true],
          body,
        );
      }
    }
  },
);

forReplay("a handler that returns replay() without calling it fails the request", async (h, _, t) => {
  for (const handler of [() => t.replay(), { DEFAULT: () => t.replay() }]) {
    const { broker, add } = await t.open();
    await add("a");
    await broker.drain("requests", handler);
    h.match((await broker.pending("requests", { state: "failed" }).first()).lastError, /Pass `replay\(\)` itself/);
  }
});

forReplay("maxServerFailures does not count a request that fails while its page unloads", async (h, _, t) => {
  const server = t.fakeServer(() => dispatchEvent(new Event("beforeunload")) && "drop");
  const sender = await t.open({ fetch: server.fetch, maxServerFailures: 1 });
  await sender.add("a");
  await sender.start();
  h.equal((await sender.broker.pending("requests").first()).state, "retrying");
  server.answer = () => "drop";
  await sender.advance(5_000);
  h.equal((await sender.broker.pending("requests").first()).state, "failed");
});

forReplay(
  "in the batch of a handler around replay, a refused request and those behind it are not marked as applied",
  async (h, _, t) => {
    const { broker, add } = await t.open();
    for (const body of "123") await add("a", body);
    const send = t.replay({ fetch: t.scriptedServer(200, 422).fetch });
    await broker.drain("requests", (messages, tx) => send(messages, tx), {
      top: 3,
      recoverability: { finally: "hold" },
    });
    h.equal(
      (await broker.pending("requests").toArray()).map(({ state, mayBeApplied }) => [state, mayBeApplied]),
      [
        ["failed", false],
        ["ready", false],
      ],
    );
  },
);

forReplay(
  "maxServerFailures counts 5xx and lost answers, fails the request with its key, and starts again after retryNow",
  async (h, _, t) => {
    const server = t.scriptedServer(500, [503, { "Retry-After": "1" }], 401, "drop", 502, "drop");
    const sender = await t.open({ fetch: server.fetch, maxServerFailures: 3 });
    await sender.add("a");
    await sender.start();
    for (const [requests, text] of [
      [5, /502\. .*`maxServerFailures` \(3\)/],
      [8, /can't be reached.*`maxServerFailures`/],
    ]) {
      await sender.advance(t.MINUTE);
      const { state, lastError } = await sender.broker.pending("requests").first();
      h.equal([state, server.requests.length], ["failed", requests]);
      h.match(lastError, text);
      await sender.broker.retryNow("requests");
    }
    h.equal(new Set(server.requests.map(({ key }) => key)).size, 1);
    await h.rejects((async () => t.replay({ maxServerFailures: 0 }))(), {
      code: "InvalidArgument",
      details: { argument: "maxServerFailures" },
    });
  },
);

forReplay(
  "request removes a message without sending it by returning done, and sends it by returning null",
  async (h, _, t) => {
    const server = t.scriptedServer(200);
    const sender = await t.open({
      fetch: server.fetch,
      request: (_request, { key }) => (key === "old" ? "done" : null),
    });
    for (const key of ["old", "new"]) await sender.add(key);
    await sender.start();
    h.equal(
      [server.requests.map(({ body }) => body), await sender.broker.pending("requests").toArray()],
      [["new"], []],
    );
  },
);

forReplay(
  "drains on a full disk send a request once, and the work of onResponse commits when there is room",
  async (h, _, t) => {
    const server = t.scriptedServer([201, {}, "7"]);
    const { broker, add } = await t.open();
    await broker.define({ queues: { ids: {} } });
    await add("a");
    const drain = () =>
      broker.drain(
        "requests",
        t.replay({
          fetch: server.fetch,
          onResponse: async (response, _message, tx) => {
            await tx.enqueue("ids", await response.text());
          },
        }),
      );
    const free = t.fillDisk(h);
    h.equal([(await drain()).remaining, (await drain()).remaining], [1, 1]);
    h.match((await broker.pending("requests").first()).lastError, /can't be stored.*QuotaExceeded/);
    free();
    h.equal(
      [(await drain()).handled, server.requests.length, h.bodies(await broker.receive("ids", { top: Infinity }))],
      [1, 1, ["7"]],
    );
  },
);

forReplay(
  "a retry that a full disk keeps from starting says so in a live list, until there is room",
  async (h, pb, t) => {
    const timers = h.stopTimers({ now: Date.now() });
    const broker = await h.open({ definitions: { queues: { requests: {} } } });
    h.collect(broker, "critical-error");
    await broker.enqueue("requests", "now");
    await broker.enqueue("requests", "tomorrow", { delay: 86_400_000 });
    await broker.drain("requests", () => Promise.reject(new pb.RetryLater(5_000)));
    let rows = [];
    const list = pb.watch(broker, (views) => views.pending("requests").toArray());
    h.afterwards(list.subscribe((all) => (rows = all ?? [])));
    const stalled = () => rows.filter(({ lastError }) => /storage is full/.test(lastError)).map(({ state }) => state);
    const free = t.fillDisk(h);
    await timers.advanceUntil(() => stalled().length > 0);
    h.equal(stalled().sort(), ["delayed", "retrying"]);
    free();
    await timers.advanceUntil(() => rows.some(({ state }) => state === "ready"));
    h.equal(stalled(), []);
  },
);

forReplay("a request that was cut off while the disk was full keeps its key after a refusal", async (h, _, t) => {
  const server = t.scriptedServer(new Promise(() => {}), 400, 200);
  const first = await t.open({ fetch: server.fetch });
  const id = await first.add("a");
  const free = t.fillDisk(h);
  first.start();
  await h.until(() => server.requests.length === 1, "the request");
  await first.broker.close();
  free();
  const second = await t.open({ fetch: server.fetch, name: first.broker.name });
  h.ok((await second.broker.pending("requests").first()).mayBeApplied);
  await second.start();
  await second.broker.retryNow("requests");
  await second.settle();
  h.equal(
    [server.requests.map(({ key }) => key), Object.keys(localStorage).filter((key) => key.includes(id))],
    [[id, id, id], []],
  );
});

withPages(
  "while its result can't be stored, no tab sends a request again and each says why",
  2,
  async (pages) => {
    const name = `full-${crypto.randomUUID()}`;
    const onEach = (step) => Promise.all(pages.map((page) => page.step(step, name)));
    await onEach(async (h, _, name) => {
      const t = await import("/fixtures/http-senders.mjs");
      const server = t.fakeServer(({ body }) => Number(body));
      Object.assign(h.state, { t, server }, await t.openSender(h, "replay", { fetch: server.fetch, name, readers: 2 }));
    });
    await pages[0].step((h) => Promise.all(["200", "422"].map((status) => h.state.add(status))));
    await onEach(async (h) => {
      h.state.free = h.state.t.fillDisk(h);
      h.state.start();
      const isExplained = ({ lastError }) => /result can't be stored/.test(lastError);
      await h.until(async () => (await h.state.broker.pending("requests").toArray()).every(isExplained), "the reasons");
    });
    const sent = await onEach(async (h) => {
      h.state.free();
      await h.until(async () => (await h.state.broker.count("requests")) === 0, "the commits");
      h.equal(
        (await h.state.broker.pending("requests").toArray()).map(({ lastError }) => lastError),
        ["The server answered 422."],
      );
      return h.state.server.requests.map(({ body }) => body);
    });
    assert.deepEqual(sent.flat().sort(), ["200", "422"]);
  },
  { locks: true },
);

forReplay(
  "where a Request has no property duplex, as in Chrome 105 to 130, one from request keeps the body",
  async (h, _, t) => {
    const property = Object.getOwnPropertyDescriptor(Request.prototype, "duplex");
    h.afterwards(() => property && Object.defineProperty(Request.prototype, "duplex", property));
    delete Request.prototype.duplex;
    for (const request of [(given) => new Request("/api/7", given), (given) => new Request("/api/7", given.clone())]) {
      const server = t.scriptedServer(200);
      const sender = await t.open({ fetch: server.fetch, request });
      await sender.add("a", "milk");
      await sender.start();
      h.equal(server.requests[0]?.body ?? (await sender.broker.pending("requests").first()).lastError, "milk");
    }
  },
);

forReplay("a no-cors request is stored without its mode, and is sent with its idempotency key", async (h, _, t) => {
  const server = t.scriptedServer(200);
  const sender = await t.open({ fetch: server.fetch, init: { mode: "no-cors" } });
  const id = await sender.add("a", "milk");
  h.equal("mode" in (await sender.broker.pending("requests").first()).body, false);
  await sender.start();
  h.equal(
    server.requests.map(({ key }) => key),
    [id],
  );
});

forReplay(
  "where a Request has no property body, as in Firefox, one from request keeps the body or is not sent",
  async (h, _, t) => {
    const property = Object.getOwnPropertyDescriptor(Request.prototype, "body");
    h.afterwards(() => property && Object.defineProperty(Request.prototype, "body", property));
    delete Request.prototype.body;
    const send = async (request, init) => {
      const server = t.scriptedServer(200);
      const sender = await t.open({ fetch: server.fetch, request, init });
      await sender.add("a", "milk");
      await sender.start();
      return server.requests[0]?.body ?? (await sender.broker.pending("requests").first()).lastError;
    };
    h.equal(await send((request) => new Request("/api/7", request)), "milk");
    h.equal(await send((request) => new Request("/api/7", request.clone().clone())), "milk");
    for (const init of [undefined, { headers: {}, body: new Blob(["JPEG"]) }]) {
      h.match(
        await send((request) => new Request("/api/7", new Request(request, { cache: "no-store" })), init),
        /has no body, so it was not sent/,
      );
    }
    h.equal(await send(({ method, headers }) => new Request("/api/7", { method, headers, body: "" })), "");
    h.equal(await send(({ headers }) => new Request("/api/7", { method: "DELETE", headers })), "");
    h.equal(await send(({ method }) => new Request("/api/7", { method })), "");
  },
);

// One request does not hold up unrelated ones.
import { forBothSenders, forReplay } from "../../fixtures/http-tests.mjs";

forReplay(
  "small requests pass four slow uploads, and a fifth upload waits unsent until it is its turn or it is removed",
  async (h, pb, t) => {
    const answers = [];
    const server = t.fakeServer(({ body }) =>
      body.length < 500_000 ? 200 : new Promise((answer) => answers.push(answer)),
    );
    const { broker, add } = await t.open();
    const live = pb.watch(broker, (views) => views.pending("requests").toArray());
    h.afterwards(live.subscribe(() => {}));
    const row = (key) => live.getSnapshot()?.find((message) => message.key === key);
    const upload = (key) => add(key, key.padEnd(500_000));
    const activation = broker.activate("requests", t.replay({ fetch: server.fetch }), { maxReaders: 8 });
    for (const key of "abcd") await upload(key);
    await h.until(() => answers.length === 4, "four uploads");
    for (const key of ["cancelled", "replaced", "last"]) {
      await upload(key);
      await h.until(() => /waits for its turn/.test(row(key)?.lastError), "the reason");
      h.equal([row(key).state, row(key).running, row(key).mayBeApplied], ["ready", false, false]);
    }
    await add("note", "note".padEnd(20_000));
    await h.until(() => server.requests.length === 5, "the note");
    await broker.enqueue(
      "requests",
      await t.toStoredRequest(new Request("/api/x", { method: "POST", body: "newer" })),
      { key: "replaced", replace: true },
    );
    await h.until(() => server.requests.length === 6, "the replacement");
    h.equal(await broker.cancel("requests", { key: "cancelled" }), 1);
    answers[0](200);
    await h.until(() => answers.length === 5 && row("last").running, "the last upload");
    h.equal(
      [row("last").lastError, row("last").mayBeApplied, await broker.cancel("requests", { key: "last" })],
      [null, true, 0],
    );
    for (const answer of answers) answer(200);
    await activation.idle();
    h.equal(
      [server.requests.slice(4).map(({ body }) => body.trim()), await broker.pending("requests").toArray()],
      [["note", "newer", "last"], []],
    );
  },
);

forReplay("a request whose broker closes while it waits for its turn has not been applied", async (h, _, t) => {
  const first = await t.open();
  for (const key of "abcde") await first.add(key);
  first.broker
    .activate("requests", t.replay({ fetch: () => new Promise(() => {}) }), { maxReaders: 5 })
    .done.catch(() => {});
  await h.until(async () => (await first.broker.pending("requests", { key: "e" }).first()).lastError, "the reason");
  await first.broker.close();
  const { broker } = await t.open({ name: first.broker.name });
  const { mayBeApplied, lastError } = await broker.pending("requests", { key: "e" }).first();
  h.equal([mayBeApplied, lastError], [false, null]);
});

forReplay("children that throw RetryLater until their parent is done do not hold up its retry", async (h, pb, t) => {
  const handlers = {
    request: (fetch, check) => t.replay({ fetch, request: (_, message) => check(message) }),
    headers: (fetch, check) => (messages, tx) =>
      t.replay({ fetch, headers: () => check(messages[0]) ?? {} })(messages, tx),
    wrapper: (fetch, check) => (messages, tx) => check(messages[0]) ?? t.replay({ fetch })(messages, tx),
    own:
      (fetch, check) =>
      async ([message]) => {
        check(message);
        if (!(await fetch("/api/x")).ok) throw new pb.RetryLater();
      },
  };
  // Where the parent's failure looks like the children's, the second probe finds it.
  for (const [kind, children, ms] of [
    ["request", 30, 1_000],
    ["wrapper", 30, 1_000],
    ["own", 30, 2_000],
    ["headers", 30, 2_000],
    ["request", 120, 2_000],
  ]) {
    const server = t.scriptedServer(503, 200);
    const { broker, add, advance } = await t.open();
    await add("parent");
    await Promise.all(Array.from({ length: children }, (_, n) => add(`${n}`)));
    await broker
      .activate(
        "requests",
        handlers[kind](server.fetch, ({ key }) => {
          if (key !== "parent" && server.requests.length < 2) throw new pb.RetryLater();
        }),
      )
      .idle();
    await advance(ms);
    h.equal(await broker.count("requests"), 0, `${kind} with ${children} children`);
  }
});

forReplay("a request goes at once although `request` postpones those before and after it", async (h, pb, t) => {
  const server = t.scriptedServer(200);
  const sender = await t.open({
    fetch: server.fetch,
    request(_, { key }) {
      if (key !== "15") throw new pb.RetryLater();
    },
  });
  await Promise.all(Array.from({ length: 30 }, (_, n) => sender.add(`${n}`)));
  await sender.start();
  h.equal(
    server.requests.map(({ body }) => body),
    ["15"],
  );
});

forReplay("a pause or an outage holds the origin that the request was sent to, not the stored one", async (h, _, t) => {
  const pause = [429, { "Retry-After": "60" }];
  for (const [troubled, other, answer, most] of [
    ["bucket", "api", pause, 1],
    ["bucket", "api", 503, 10],
    ["api", "bucket", pause, 1],
    ["api", "bucket", 503, 10],
  ]) {
    const server = t.fakeServer(({ url }) => (url.includes(troubled) ? answer : 200));
    const request = (given, { key }) =>
      key.startsWith("bucket") ? new Request("https://bucket.example/", given) : undefined;
    const sender = await t.open({ fetch: server.fetch, url: "https://api.example/", request });
    for (let n = 0; n < 24; n += 1) await sender.add(`${n % 8 === 2 ? other : troubled} ${n}`);
    await sender.start();
    h.equal((await sender.waiting()).length, 21, `${troubled} answers ${answer}`);
    await sender.advance(10_000);
    h.ok(server.requests.length <= 3 + most, `${server.requests.length} requests`);
    server.answer = () => 200;
    await sender.advance(t.MINUTE);
    h.equal(await sender.waiting(), []);
  }
});

forReplay(
  "an upload that `request` sends elsewhere passes a backlog for its stored origin, most of which stays untouched",
  async (h, _, t) => {
    for (const answer of [503, [429, { "Retry-After": "60" }]]) {
      const server = t.fakeServer(({ url }) => (url.includes("bucket") ? 200 : answer));
      let calls = 0;
      const request = (given) =>
        ++calls && given.url.includes("photos") ? new Request("https://bucket.example/", given) : undefined;
      const { broker, add, start, settle } = await t.open({ fetch: server.fetch, request });
      await Promise.all(Array.from({ length: 30 }, (_, n) => add(`${n}`)));
      await start();
      h.ok(calls <= 7, `${calls} calls`);
      await broker.enqueue(
        "requests",
        await t.toStoredRequest(new Request("/api/photos/1", { method: "POST", body: "photo" })),
        { key: "photo" },
      );
      await settle();
      h.equal(await broker.count("requests"), 30);
    }
  },
);

forBothSenders("a page that becomes visible ends the back-off", async (h, _, t) => {
  // WebKit's test pages are hidden.
  Object.defineProperty(document, "visibilityState", { value: "visible", configurable: true });
  h.afterwards(() => delete document.visibilityState);
  for (const length of [1, 10]) {
    const server = t.fakeServer(() => 503);
    const sender = await t.open({ fetch: server.fetch });
    await Promise.all(Array.from({ length }, (_, n) => sender.add(`${n}`)));
    await sender.start();
    await sender.advance(t.MINUTE);
    server.answer = () => 200;
    const before = server.requests.length;
    document.dispatchEvent(new Event("visibilitychange"));
    await h.until(async () => (await sender.waiting()).length === 0, "all to be sent");
    h.equal(server.requests.length, before + length);
  }
});

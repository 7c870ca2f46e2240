// An attempt is judged by what it has shown, and values arrive as they were given.
import { allowErrors } from "../../fixtures/harness.mjs";
import { forBothSenders, forReplay, forTransport } from "../../fixtures/http-tests.mjs";

allowErrors("A callback of replay threw");

forBothSenders("after refusals only, a 409, or a 404 to a DELETE, fails at once", async (h, _, t) => {
  for (const [method, status] of [
    ["POST", 409],
    ["DELETE", 404],
  ]) {
    const server = t.scriptedServer(401, 403, 419, 429, status);
    const sender = await t.open({ fetch: server.fetch, init: { method } });
    await sender.add("a");
    await sender.start();
    await sender.advance(t.MINUTE);
    h.equal(
      [
        server.requests.length,
        (await sender.failed()).map(({ headers }) => [headers.HttpStatus, headers.HttpAttempted]),
      ],
      [5, [[`${status}`, undefined]]],
    );
    if (t.kind === "replay") h.equal((await sender.broker.pending("requests").first()).mayBeApplied, false);
  }
});

forBothSenders("after a 409 the key stays, also if another refusal follows", async (h, _, t) => {
  const server = t.scriptedServer(422, 409, 409, 400, 200);
  const sender = await t.open({ fetch: server.fetch });
  await sender.add("a");
  await sender.start();
  for (let round = 0; round < 4; round += 1) {
    h.equal(await sender.broker.returnToSource(), 1);
    await sender.settle();
  }
  const keys = server.requests.map(({ key }) => key);
  h.equal(
    [keys.map((key) => keys.indexOf(key)), server.requests[4].headers.has("HttpKeepKey")],
    [[0, 1, 1, 1, 1], false],
  );
});

forReplay("maxServerFailures counts a 500 whose onResponse throws or hangs", async (h, pb, t) => {
  const timers = h.stopTimers();
  for (const onResponse of [
    (response) => response.json(),
    () => {
      throw new pb.RetryLater(1_000);
    },
    () => new Promise(() => {}),
  ]) {
    const { broker, add, clock } = await t.open();
    const handler = t.replay({
      fetch: async () => new Response("<h1>Oops", { status: 500 }),
      onResponse,
      maxServerFailures: 2,
      timeout: 1_000,
    });
    await add("a");
    for (const state of ["retrying", "failed"]) {
      await timers.advanceUntil(broker.drain("requests", handler));
      h.equal((await broker.pending("requests").first()).state, state, `${onResponse}`);
      await clock.advance(t.MINUTE);
    }
  }
});

forBothSenders("Retry-After and the hour of a 419 hold although onResponse throws", async (h, _, t) => {
  const server = t.scriptedServer([419, { "Retry-After": "1800" }, "Page Expired"]);
  const sender = await t.open({ fetch: server.fetch, onResponse: (response) => response.json() });
  await sender.add("a");
  await sender.start();
  const [{ retryAt, reason }] = await sender.waiting();
  h.equal(retryAt - sender.clock.now(), 30 * t.MINUTE);
  h.match(reason, /SyntaxError/);
  await sender.advance(61 * t.MINUTE);
  h.equal([server.requests.length, (await sender.failed())[0].headers.HttpBody], [3, "Page Expired"]);
});

forBothSenders(
  "with a fetch that sets url but not redirected, a web page is not done, and onResponse sees the url",
  async (h, _, t) => {
    for (const [path, status, type, failed] of [
      ["/login", 200, "html", 1],
      ["/api/x", 200, "html", 1],
      ["/api/x", 201, "html", 0],
      ["/v2/x", 200, "plain", 0],
    ]) {
      const [url, seen] = [location.origin + path, []];
      const { fetch } = t.scriptedServer([
        status,
        { "Content-Type": `text/${type}` },
        `${"\n".repeat(2_000)}<form>`,
        { url },
      ]);
      const sender = await t.open({
        fetch,
        onResponse: (response) => void seen.push(response.url, response.redirected),
      });
      await sender.add("a");
      await sender.start();
      h.equal([(await sender.failed()).length, await sender.waiting(), seen], [failed, [], [url, path === "/login"]]);
    }
  },
);

forBothSenders(
  "a fetch that rewrites the URL and returns the browser's Response may get a web page",
  async (h, _, t) => {
    const page = URL.createObjectURL(new Blob(["<p>Saved"], { type: "text/html" }));
    const sender = await t.open({ fetch: () => fetch(page) });
    await sender.add("a");
    await sender.start();
    h.equal([await sender.failed(), await sender.waiting()], [[], []]);
  },
);

forReplay("Retry-After is read when it is repeated, has another zone, or is ISO text", async (h, _, t) => {
  const [now, then] = ["Sun, 06 Nov 1994 08:40:00 GMT", "Sun, 06 Nov 1994 08:50:00"];
  const message = { messageId: "1", headers: {}, body: { url: location.href, method: "POST", headers: {} } };
  const waitFor = (value) => {
    const { fetch } = t.scriptedServer([503, { "Retry-After": value, Date: `${now}, ${now}` }]);
    return t
      .replay({ fetch })([message], new AbortController())
      .catch(({ after }) => after);
  };
  for (const value of [
    "600, 600",
    "60,600",
    `${then} UTC`,
    `${then} +0000`,
    `${then} GMT+00:00`,
    `${then} GMT, ${then} GMT`,
    `5, ${then} GMT`,
    "6 Nov 1994 03:50:00 -0500",
    "1994-11-06T08:50:00Z",
    "1994-11-06T14:20:00.000000+05:30",
    "1994-11-06 08:50:00 UTC",
    "1994-11-06T08:50:00",
  ])
    h.equal(await waitFor(value), 600_000, value);
  for (const value of ["Nov 6, 1994", "1994-13-06T08:50:00Z", `${then} soon`])
    h.equal(await waitFor(value), undefined, value);
});

forReplay("in an outcome, an id that a number can't hold stays text", async (h, _, t) => {
  const broker = await h.open({ definitions: { queues: { q: { keepOutcomes: t.MINUTE } } } });
  const id = "1234567890123456789";
  for (const [type, text, expected = text] of [
    [
      "application/json",
      `{"a\\"${id}\\\\":[${id},-${id},9007199254740991,0.30000000000000004,6.02e23,"${id}"]}`,
      { [`a"${id}\\`]: [id, `-${id}`, 2 ** 53 - 1, 0.1 + 0.2, 6.02e23, id] },
    ],
    ["application/json", id],
    ["application/json", "1.0", 1],
    ["application/json", `{${id}:1}`],
    ["text/plain", "5312e874"],
    ["text/plain", "531287e4"],
    ["text/plain", "1.10"],
    ["text/plain", "42\n", 42],
  ]) {
    const messageId = await broker.enqueue("q", { url: location.href, method: "POST", headers: {} });
    await broker.drain("q", t.replay({ fetch: t.scriptedServer([201, { "Content-Type": type }, text]).fetch }));
    h.equal((await broker.outcome("q", messageId)).result.body, expected);
  }
});

forTransport(
  "a large id stays text in a reply and in an envelope, where a number that JavaScript wrote stays one",
  async (h, _, t) => {
    const { signal } = new AbortController();
    const envelope = {
      messageId: "1",
      conversationId: "c",
      sequence: 0,
      messageType: "DEFAULT",
      headers: {},
      bodyEncoding: "json",
      body: 1,
    };
    const answering = (protocol, json) =>
      t.httpTransport({
        url: "/api/x",
        protocol,
        fetch: t.scriptedServer([200, { "Content-Type": "application/json" }, json]).fetch,
      });
    const [{ reply }] = await answering("plain", '{"messageType":"Id","body":1234567890123456789}').send([envelope], {
      signal,
    });
    const link = answering("envelope", `[{"kind":"message","body":[1234567890123456789,${1e20}]}]`);
    const delivered = new Promise((resolve) => link.listen(async (envelopes) => resolve(envelopes) ?? [], { signal }));
    await link.send([envelope], { signal });
    h.equal([reply.body, (await delivered)[0].body], ["1234567890123456789", ["1234567890123456789", 1e20]]);
  },
);

forBothSenders("a request header named __proto__ is sent", async (h, _, t) => {
  const headers = JSON.parse('{"__proto__":"kept"}');
  for (const options of [{ headers }, { init: { headers } }]) {
    const server = t.scriptedServer(200);
    const sender = await t.open({ fetch: server.fetch, ...options });
    await sender.add("a");
    await sender.start();
    h.equal(server.requests[0].headers.get("__proto__"), "kept");
  }
});

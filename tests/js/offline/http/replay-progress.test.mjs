// `replay({ progress: true })` against a real server. http-answers.test.mjs runs the answer table over XMLHttpRequest; here is what a fake `fetch` can't show.
import { after } from "node:test";
import { allowErrors } from "../../fixtures/harness.mjs";
import { forReplay } from "../../fixtures/http-tests.mjs";
import { serveScripted } from "../../fixtures/scripted-endpoint.mjs";

const endpoint = await serveScripted();
after(endpoint.close);
allowErrors(endpoint.url);

/** `t.at(path, parameters)` is an address of the endpoint, and `t.seen(mark)` the requests that it got with that text in the address. */
const test = (title, body) =>
  forReplay(
    title,
    `async (h, pb, t) => {
  const { scripted, seenBy } = await import("/fixtures/envelopes.mjs");
  t.at = (path, parameters) => scripted("${endpoint.url}", path, parameters).url;
  t.seen = async (mark) => (await seenBy("${endpoint.url}", mark)).requests;
  await (${body})(h, pb, t);
}`,
  );

test("redirects and unusual responses mean the same with fetch and with XMLHttpRequest", async (h, _, t) => {
  const answer = (status, more) => t.at("/answer", { status, ...more });
  const redirect = (status, to) => answer(status, { headers: { Location: to } });
  const bytes = (...values) => ({ base64: btoa(String.fromCharCode(...values)) });
  const cases = [
    [
      answer(201, { body: '{"name":"søup"}', headers: { ETag: '"1"', Location: "/7" } }),
      { status: 201, location: "/7", etag: '"1"', body: { name: "søup" } },
    ],
    [answer(200, bytes(0xef, 0xbb, 0xbf, 0x22, 0xc3, 0xb8, 0x22)), { body: "ø" }],
    [answer(204), { status: 204, body: "" }],
    [`${answer(200)}#part`, { status: 200 }],
    [answer(200, { size: 100_000, endless: 1 }), { status: 200, body: null }],
    [redirect(307, answer(201)), { status: 201 }],
    [redirect(303, answer(200)), /^failed: The server redirected the request to .*status=200/],
    [redirect(302, answer(404)), /^failed: .*404.*after a redirect/],
    [t.at("/back"), /^failed: The server redirected the request to .*\/back/],
    [answer(304), /^failed: .*304.*does not say/],
    [answer(422, { body: "nø" }), /^failed: The server answered 422 \(Unprocessable .*\): nø$/],
    [answer(999), /^retrying: The server answered 999/],
    [t.at("/drop", { after: 1 }), /^retrying: .*can't be reached/],
    [t.at("/drop", { after: 1, middle: 1 }), /^retrying: /],
    [t.at("/nocors"), /^retrying: .*CORS/],
  ];
  for (const progress of [false, true]) {
    const broker = await h.open({ definitions: { queues: { q: { keepOutcomes: t.MINUTE } } } });
    for (const [url, expected] of cases) {
      const messageId = await broker.enqueue(
        "q",
        await t.toStoredRequest(new Request(url, { method: "POST", body: "x" })),
      );
      await broker.drain("q", t.replay({ progress }));
      const [row, outcome] = [await broker.pending("q").first(), await broker.outcomes("q", { messageId }).first()];
      const what = `progress: ${progress}, ${url}, ${row?.lastError}`;
      if (expected instanceof RegExp) h.match(`${row?.state}: ${row?.lastError}`, expected, what);
      else h.equal(outcome?.result, { ...outcome?.result, ...expected }, what);
      await broker.cancel("q", {});
      await broker.retryNow("q");
    }
  }
});

test("both send the same method, headers and bytes, and onResponse gets the same bytes", async (h, _, t) => {
  const all = Uint8Array.from({ length: 256 }, (_value, index) => index);
  const bodies = [
    ["søup", { "Content-Type": "text/plain; charset=iso-8859-1" }],
    ["søup", {}],
    [all.buffer, {}],
    [new Blob([all], { type: "image/png" }), { Cookie: "no", "X-Own": "1" }],
  ];
  for (const [body, headers] of bodies) {
    const [mark, echoes] = [crypto.randomUUID(), []];
    const broker = await h.open({ definitions: { queues: { q: {} } } });
    const onResponse = async (response) => {
      echoes.push([...new Uint8Array(await response.arrayBuffer())], response.headers.get("Content-Type"));
    };
    for (const progress of [false, true]) {
      await broker.enqueue("q", { url: t.at("/echo", { id: mark }), method: "PATCH", headers, body });
      await broker.drain("q", t.replay({ progress, onResponse, idempotencyKey: () => "k" }));
    }
    const [one, other] = (await t.seen(mark)).map(({ method, headers: sent, body: bytes }) => [
      method,
      bytes,
      ...["content-type", "accept", "cookie", "x-own", "idempotency-key"].map((name) => sent[name]),
    ]);
    h.equal([other, echoes.slice(2)], [one, echoes.slice(0, 2)]);
  }
});

test("progress ends at the body's size, for the request that is being sent; a request that XMLHttpRequest can't send goes by fetch", async (h, _, t) => {
  const broker = await h.open({ definitions: { queues: { q: {} } } });
  const [events, fetched] = [h.collect(broker, "progress"), h.watchFetch()];
  const add = async (size, init) =>
    broker.enqueue(
      "q",
      await t.toStoredRequest(new Request(t.at("/answer"), { method: "PUT", body: new Uint8Array(size), ...init })),
    );
  const ids = [await add(2_000_000), await add(10)];
  const send = t.replay({ progress: true });
  await broker.drain("q", (messages, tx) => send(messages, tx), { top: 2 });
  h.equal(
    ids.map((id) => events.findLast(({ messageId }) => messageId === id)).map(({ loaded, total }) => [loaded, total]),
    [
      [2_000_000, 2_000_000],
      [10, 10],
    ],
  );
  h.equal(fetched.splice(0), []);

  events.length = 0;
  for (const init of [
    { credentials: "omit" },
    { redirect: "manual" },
    { cache: "no-store" },
    { referrerPolicy: "no-referrer" },
    { body: null },
  ])
    await add(10, init);
  await broker.drain("q", send);
  await add(10);
  await broker.drain("q", t.replay({ progress: true, fetch: (...call) => fetch(...call) }));
  await add(10);
  h.patch(globalThis, "XMLHttpRequest", () => undefined);
  await broker.drain("q", send);
  h.equal([fetched.length, events, await broker.count("q")], [7, [], 0]);
});

test("the time limit ignores the size and starts again when bytes move; after a stall it allows for full buffers", async (h, _, t) => {
  const timers = h.stopTimers();
  let upload;
  h.patch(
    XMLHttpRequest.prototype,
    "send",
    (send) =>
      function (body) {
        this.upload.addEventListener("progress", ({ loaded }) => {
          upload.loaded = loaded;
        });
        this.addEventListener("abort", () => {
          upload.isCut = true;
        });
        // Some of the time has passed when the first byte moves.
        timers.advance(10_000).then(() => send.call(this, body));
      },
  );
  const mark = crypto.randomUUID();
  const { broker, add, clock } = await t.open({ url: t.at("/hold", { id: mark }) });
  await add("a", new Uint8Array(1_000_000));
  for (const limit of [30_000, 130_000]) {
    upload = {};
    const drained = broker.drain("requests", t.replay({ progress: true }));
    await h.until(() => upload.loaded === 1_000_000, "the whole body");
    h.equal(await timers.advanceUntil(() => upload.isCut), limit, "the time since the last byte");
    await drained;
    h.equal(
      (await broker.pending("requests").first()).lastError,
      `No byte has moved for longer than \`timeout\`, ${limit} ms.`,
    );
    await clock.advance(t.MINUTE);
  }
});

test("the time limit allows for the second upload after a 307, of which Chromium reports nothing", async (h, _, t) => {
  const timers = h.stopTimers();
  let [now, upload] = [performance.now()];
  h.patch(performance, "now", () => () => now);
  h.patch(XMLHttpRequest.prototype, "abort", () => () => {
    upload.isCut = true;
  });
  h.patch(
    XMLHttpRequest.prototype,
    "send",
    () =>
      function () {
        for (const loaded of [1, 1_000_000]) {
          now += 10_000;
          this.upload.dispatchEvent(
            new ProgressEvent("progress", { lengthComputable: true, loaded, total: 1_000_000 }),
          );
        }
        upload.isSent = true;
      },
  );
  const { broker, add, clock } = await t.open();
  await add("a", new Uint8Array(1_000_000));
  // The second attempt also allows for a first upload that only filled the buffers.
  for (const limit of [23_000, 123_000]) {
    upload = {};
    const drained = broker.drain("requests", t.replay({ progress: true, timeout: 3_000 }));
    await h.until(() => upload.isSent, "the whole body");
    h.equal(await timers.advanceUntil(() => upload.isCut), limit);
    await drained;
    await clock.advance(t.MINUTE);
  }
});

test("where progress has to use fetch, a given timeout still allows for the size", async (h, _, t) => {
  const timers = h.stopTimers();
  const server = t.fakeServer(() => new Promise(() => {}));
  const { add, start, waiting } = await t.open({ progress: true, timeout: 7_000, fetch: server.fetch });
  await add("a", new Uint8Array(1_000_000));
  const started = start();
  await h.until(() => server.requests.length === 1, "the request");
  h.equal(await timers.advanceUntil(() => server.requests[0].init.signal.aborted), 107_000, "the time limit");
  await started;
  h.match((await waiting())[0].reason, /107000 ms/);
});

test("a large request without an answer says that the server may have refused it unread", async (h, _, t) => {
  for (const size of [10, 2 ** 20]) {
    const { add, start, waiting } = await t.open({ fetch: t.scriptedServer("drop").fetch });
    await add("a", new Uint8Array(size));
    await start();
    h.equal((await waiting())[0].reason.includes("refuses a large body"), size > 10);
  }
});

test("cancel with running cuts the connection, with fetch and with XMLHttpRequest", async (h, _, t) => {
  for (const progress of [false, true]) {
    const mark = crypto.randomUUID();
    const { broker, add } = await t.open({ url: t.at("/hold", { id: mark }) });
    await add("a");
    const drained = broker.drain("requests", t.replay({ progress }));
    await h.until(async () => (await t.seen(mark)).length === 1, "the request");
    h.equal(
      [await broker.cancel("requests", { key: "a" }, { running: true }), await drained],
      [1, { handled: 0, failed: 0, remaining: 0 }],
    );
    await h.until(async () => (await t.seen(mark))[0].isCut, "the cut");
  }
});

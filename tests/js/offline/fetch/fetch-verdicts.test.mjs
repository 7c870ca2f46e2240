// The table of answers while the engine's download stalls, and what becomes of such requests when it ends.
import { withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

/** A page keeps the engine once it has loaded, so each test has its own. */
const check = (title, body, options) => withPages(title, 1, ([page]) => page.run(withFetch(body)), options);

check(
  "each answer has the same result with and without the engine, and a failure stays as it is",
  async (h, f) => {
    f.stopTime();
    const arrive = f.stallEngine();
    const page = { "Content-Type": "text/html" };
    const table = [
      ["done", 200, page, "OK"],
      ["refused", 422],
      ["refused", 422, { "Retry-After": "5" }],
      ["refused", 404, page, "<h1>Gone"],
      ["refused", 409],
      ["unsure", 300],
      ["unsure", 200, { "HX-Redirect": "/login" }],
      ["failing", 503, {}, "Down", { maxServerFailures: 1 }],
      ["portal", 200, page, "<p>Log in to the Wi-Fi"],
      ["portal", 202, { "x-amzn-waf-action": "challenge" }, ""],
      ["answered", 409, {}, "The request is in progress"],
      ["answered", 202, { "Pocket-Broker-Queued": "1" }],
      ...[401, 403, 419, 423, 425, 500].map((status) => ["answered", status]),
    ];
    const shown = ({ offline }) => {
      const [{ state, lastError, reason, mayBeApplied, headers, attempts } = {}] = offline.unsent.getSnapshot();
      const { HttpStatus, HttpBody, HttpKeepKey, HttpRetryKey } = headers ?? {};
      return [
        state === "failed",
        lastError,
        reason,
        mayBeApplied,
        attempts,
        HttpStatus,
        HttpBody,
        HttpKeepKey,
        !HttpRetryKey,
      ];
    };
    const run = async ([kind, status, headers, text = "No", options], hasEngine) => {
      const sent = [];
      const answers = [new Response(null, { status: 429 }), new Response(text, { status, headers })];
      const fetch = async (_, { body }) => answers[sent.push(body) - 1] ?? new Response("Saved");
      const app = f.open({ ...options, fetch });
      if (hasEngine) await app.offline.broker();
      await app.shows(() => true);
      for (const body of "ab") await app.post(body, { headers: { Accept: "application/json" } });
      if (!hasEngine) await app.offline.retry({ state: "retrying" });
      await app.shows(([row]) => (kind === "done" ? !row : row?.reason?.status === status && !row.running));
      const result = shown(app);
      const isRetried = kind === "answered" || kind === "portal";
      h.equal(
        [result[2]?.kind ?? "done", await app.offline.flush(), sent.join("")],
        [kind, isRetried || kind === "done" ? 0 : 1, isRetried ? "aaab" : "aab"],
      );
      return { app, sent, result };
    };
    const early = await Promise.all(table.map((row) => run(row, false)));
    arrive();
    for (const [index, { app, sent, result }] of early.entries()) {
      const before = [shown(app), sent.length];
      const states = new Set();
      app.offline.unsent.subscribe(([row]) => states.add(row?.state));
      await app.offline.broker();
      await app.offline.flush();
      h.equal([shown(app), sent.length, states.size <= 1], [...before, true]);
      h.equal((await run(table[index], true)).result, result);
    }
  },
  { skip: onlyInTestAll },
);

check(
  "a call is queued after a challenge that looks like a success, and after a refusal that is temporary",
  async (h, f) => {
    for (const [status, headers, isQueued] of [
      [202, { "x-amzn-waf-action": "challenge" }, true],
      [413, { "Retry-After": "60" }, true],
      [413, {}, false],
      [409, { Link: '<https://api.example/idempotency>; rel="describedby"' }, true],
      [409, { Link: '<https://site.example/wp-json/>; rel="https://api.w.org/"' }, false],
    ])
      h.equal(
        f.isQueued(await f.open(f.NO_ENGINE).direct("a", status, headers)),
        isQueued,
        `${status} ${headers.Link}`,
      );
  },
);

check("a failed request can be discarded and retried, with a new key only after a sure refusal", async (h, f) => {
  f.stopTime();
  const arrive = f.stallEngine();
  const refused = async (firstStatus) => {
    const app = f.open();
    const id = f.idOf(await app.direct("a", firstStatus));
    await app.offline.retry();
    (await app.next()).answer(422);
    await app.shows(([row]) => row.state === "failed");
    return { ...app, id };
  };
  const discarded = await refused(429);
  h.equal(
    [await discarded.offline.retry({ state: "retrying" }), await discarded.offline.cancel({ state: "ready" })],
    [0, 0],
  );
  h.equal([await discarded.offline.cancel({ state: "failed" }), await discarded.offline.flush()], [1, 0]);

  const doubted = await refused(503);
  h.equal([await doubted.offline.retry({ messageId: doubted.id }), (await doubted.next()).key], [1, doubted.id]);

  const { offline, id, post, next, shows } = await refused(429);
  const later = post("b");
  const running = await next();
  h.equal(await offline.retry({ state: "failed" }), 1);
  await post("c");
  h.equal((await shows((rows) => rows.length === 3))[0].running, false);
  running.answer(201);
  const again = await next();
  h.equal([(await later).status, again.body, again.key === id], [201, "a", false]);
  again.answer(500);

  const handedOver = await refused(429);
  arrive();
  const { key, body } = await next();
  h.equal([key, body], [again.key, "a"]);
  await handedOver.offline.broker();
  h.equal([await handedOver.offline.retry(), (await handedOver.next()).key === handedOver.id], [1, false]);
});

check("the limits of retries hold without the engine, which goes on counting server failures", async (h, f) => {
  f.stopTime();
  const arrive = f.stallEngine();
  const afterTwo = async (status, maxServerFailures, between) => {
    const sent = [];
    const fetch = async (url) => {
      if (sent.push(url) === 1) return new Response(null, { status: 429 });
      return status ? new Response(null, { status }) : Promise.reject(new TypeError("Failed to fetch"));
    };
    const app = f.open({ maxServerFailures, fetch });
    await app.post("a");
    await app.offline.flush();
    between?.();
    await app.offline.flush();
    return { ...app, sent };
  };
  const failsAfter = async ({ shows, sent }, count) => {
    await shows(([row]) => row.state === "failed");
    h.equal(sent.length, count);
  };
  await failsAfter(await afterTwo(403, undefined, () => h.patch(Date, "now", (now) => () => now() + 3_600_000)), 3);
  await failsAfter(await afterTwo(500, 2), 3);
  const unanswered = await afterTwo(undefined, 2);
  await failsAfter(unanswered, 3);
  const counted = await afterTwo(500, 3);
  arrive();
  await failsAfter(counted, 4);
  await unanswered.offline.broker();
  await unanswered.offline.retry();
  await unanswered.shows(([row]) => row.state === "retrying");
  h.equal(unanswered.sent.length, 4);
});

check("a refusal for which there is no room is not repeated, and the next request goes when there is", async (h, f) => {
  const timers = f.stopTime();
  f.stallEngine();
  const { offline, direct, post, next, shows } = f.open();
  await direct("a", 429);
  await post("b");
  await offline.retry();
  const request = await next();
  const free = f.fillStorage();
  request.answer(422);
  await shows(([row]) => row.state === "failed");
  await timers.advance(2_000);
  free();
  await timers.advance(2_000);
  h.equal((await next()).body, "b");
});

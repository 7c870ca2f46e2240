// `pocket-broker/fetch` before its engine is ready. The simulation has the races between tabs.
import { inPage } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

const check = (title, body) => inPage(title, withFetch(body));

// These come first, because a page keeps the engine once it has loaded.
check(
  "a backlog goes at `online`, at a start, on retry and on flush, in order and without a download",
  async (h, f) => {
    const timers = f.stopTime();
    for (const cause of ["online", "start", "retry", "flush"]) {
      let app = f.open();
      await app.shows(() => true);
      const ids = [f.idOf(await app.direct("a")), f.idOf(await app.post("b".repeat(70_000)))];
      await timers.advance(0);
      h.equal(app.requests.length, 1);
      if (cause === "online") dispatchEvent(new Event("online"));
      if (cause === "start") app = await app.offline.close().then(() => f.open({ name: app.name }));
      if (cause === "retry") h.equal([await app.offline.retry({ key: "other" }), await app.offline.retry()], [0, 1]);
      const flushed = cause === "flush" && app.offline.flush();
      for (const [index, length] of [1, 70_000].entries()) {
        const { key, body, answer } = await app.next();
        h.equal([key, body.length], [ids[index], length]);
        answer(201);
      }
      await app.shows((rows) => rows.length === 0);
      h.equal([await (flushed || app.offline.flush()), (await app.direct("c", 200)).status], [0, 200]);
    }
    h.ok(!performance.getEntriesByType("resource").some(({ name }) => /fetch-(engine|spare)|\.wasm/.test(name)));
  },
);

check("the wait doubles, and flush ends a Retry-After, but `online` does not", async (h, f) => {
  const timers = f.stopTime();
  const now = Date.now();
  const seconds = [];
  const fetch = async () => {
    const pause = { 4: "9", 5: new Date(now + 600_000).toUTCString() }[seconds.push((Date.now() - now) / 1_000)];
    return new Response(null, { status: seconds.length > 5 ? 201 : 503, headers: pause && { "Retry-After": pause } });
  };
  const { offline, post, shows } = f.open({ ...f.NO_ENGINE, fetch });
  await f.failure(offline.broker);
  h.patch(globalThis, "fetch", () => () => Promise.reject(new TypeError("Failed to fetch")));
  await post("a");
  for (const ms of [8_000, 20_000, 1_000]) {
    await timers.advance(ms);
    dispatchEvent(new Event("online"));
  }
  await shows(([row]) => /503.*pause.*engine can't load/.test(row.lastError));
  h.equal([await offline.flush(), seconds], [0, [0, 1, 3, 7, 16, 29]]);
});

check("an outage costs four attempts at a time, and each key gets its turn", async (h, f) => {
  f.stopTime();
  const sent = [];
  const fetch = async (_, { body }) => new Response(sent.push(body), { status: 503 });
  const { offline, post, shows } = f.open({ ...f.NO_ENGINE, fetch, key: () => sent.length });
  await shows(() => true);
  for (const body of "abcdefgh") await post(body);
  for (const expected of ["abcd", "efgh"]) {
    sent.length = 0;
    h.equal([await offline.flush(), sent.sort().join("")], [8, expected]);
  }
});

check("with `request` or `onResponse`, a queued request waits for the engine", async (h, f) => {
  for (const options of [{ request() {} }, { onResponse() {} }]) {
    const { offline, direct, post, requests } = f.open({ ...f.NO_ENGINE, ...options });
    await direct("a", 503);
    await post("b");
    h.equal([await offline.flush(), requests.length], [2, 1]);
  }
});

check("`timeout` follows a larger `wait`, unless it is given", async (h, f) => {
  const timers = f.stopTime();
  for (const [timeout, expected] of [
    [undefined, 45_000],
    [2_000, 2_000],
  ]) {
    const { offline, post, next } = f.open({ wait: 45_000, timeout });
    const call = post("a");
    const { request } = await next();
    h.equal(await timers.advanceUntil(() => request.signal.aborted), expected);
    h.ok(f.isQueued(await call));
    await offline.close();
  }
});

check("another page gets the outcomes of late and early attempts, and repeats none", async (h, f) => {
  const first = f.open({ ...f.NO_ENGINE, wait: 0, key: () => "note" });
  const ids = [];
  for (const body of "abc") ids.push(f.idOf(await first.post(body)));
  for (const status of [201, 204, 422]) (await first.next()).answer(status, { ETag: '"1"' });
  await first.shows(([row]) => /422/.test(row.lastError));
  // Both are in one page here, so the second would share a load that has yet to fail.
  await first.offline.broker().catch(() => {});
  await first.offline.close();

  const { offline, requests, shows } = f.open({ name: first.name });
  await shows(() => true);
  await offline.broker();
  await offline.flush();
  const [row] = await shows(([{ state }]) => state === "failed");
  const outcomes = await (await offline.broker()).outcomes("requests", { key: "note" }).toArray();
  h.equal(
    outcomes.map(({ messageId, result }) => [ids.indexOf(messageId), result]),
    [
      [0, { status: 201, location: null, etag: '"1"', body: "201 to a" }],
      [1, { status: 204, location: null, etag: '"1"', body: "" }],
      [2, undefined],
    ],
  );
  h.equal([row.headers.HttpBody, row.mayBeApplied, requests], ["422 to c", false, []]);
});

check("a cancel that loses its race with the start of an attempt makes that attempt the last", async (h, f) => {
  f.stopTime();
  const { offline, direct, next, shows } = f.open(f.NO_ENGINE);
  await direct("a", 503);
  await shows((rows) => rows.length === 1 && !rows[0].running);
  let cancelled;
  // The first write after `online` takes the lease. The cancel still reads the record as it was.
  h.patch(
    IDBDatabase.prototype,
    "transaction",
    (original) =>
      function (...call) {
        if (call[1] === "readwrite") cancelled ??= Promise.resolve({}).then(offline.cancel);
        return original.apply(this, call);
      },
  );
  dispatchEvent(new Event("online"));
  const attempt = await next();
  h.equal(await cancelled, 0);
  attempt.answer(503);
  await shows((rows) => rows.length === 0);
});

check("a request that is cancelled without the engine has that outcome", async (h, f) => {
  const { offline, direct, post } = f.open();
  await direct("a", 503, { "Retry-After": "9" });
  await post("b");
  h.equal(await offline.cancel({}), 2);
  const outcomes = await (await offline.broker()).outcomes("requests").toArray();
  h.equal(
    outcomes.map(({ state, mayBeApplied }) => `${state} ${mayBeApplied}`),
    ["cancelled true", "cancelled false"],
  );
});

check("onResponse gets the whole stored answer once, and the retry reaches the server", async (h, f) => {
  const seen = [];
  const answers = [Promise.withResolvers(), { promise: new Response("saved") }];
  const [late] = answers;
  const { offline, post } = f.open({
    wait: 0,
    fetch: async () => answers.shift().promise,
    onResponse: async (response) => void seen.push(response.status, (await response.text()).length),
  });
  await post("a");
  late.resolve(new Response("x".repeat(100_000), { status: 401 }));
  await h.until(async () => (await offline.flush()) === 0);
  h.equal(seen, [401, 100_000, 200, 5]);
});

check("an answer that breaks off is asked for again only with an idempotency key", async (h, f) => {
  for (const [idempotencyKey, expected] of [
    [undefined, "whole"],
    [false, null],
  ]) {
    const cut = new ReadableStream({ pull: (stream) => stream.error(new TypeError("network error")) });
    const headers = { "Content-Type": "application/json" };
    const answers = [new Response(null, { status: 503 }), new Response(cut, { headers }), new Response("whole")];
    const { offline, post } = f.open({ idempotencyKey, fetch: async () => answers.shift() });
    const id = f.idOf(await post("a"));
    await h.until(async () => (await offline.flush()) === 0);
    h.equal((await (await offline.broker()).outcome("requests", id, { timeout: 0 })).result.body, expected);
  }
});

check("the waits end although `Date` stands still", async (h, f) => {
  const now = Date.now();
  h.patch(Date, "now", () => () => now);
  const { direct, next, shows } = f.open();
  await shows(() => true);
  await direct("a");
  h.equal((await next()).body, "a");
});

check("an outcome for which the broker has no room is stored when it has", async (h, f) => {
  const timers = f.stopTime();
  const { name, offline, direct } = f.open();
  const id = f.idOf(await direct("a", 503, { "Retry-After": "9" }));
  await offline.cancel({});
  const free = f.fillStorage(
    (store, value) => store.transaction.db.name === name && JSON.stringify(value).includes(id),
  );
  const outcomes = (await offline.broker()).outcomes("requests");
  await timers.advance(1_000);
  h.equal(await outcomes.toArray(), []);
  free();
  await timers.advance(6_000);
  h.equal((await outcomes.first()).messageId, id);
});

check("the engine refuses a fetch entry of another version, whose request says so and is kept", async (h, f) => {
  const { create } = await import("/pkg/dist/fetch-core.js");
  const { openEngine } = await import("/pkg/dist/fetch-engine.js");
  const name = h.name();
  const options = { match: "/", fetch: async () => new Response(null, { status: 503 }), onResponse() {} };
  const old = create(name, options, (host) => openEngine(Object.assign(host, { version: undefined })));
  let rows;
  old.unsent.subscribe((list) => {
    rows = list;
  });
  await old.fetch("/api/notes", { method: "POST", body: "a" });
  const { code, details, message } = await old.broker().catch((error) => error);
  h.equal([code, details], ["LoadFailed", { needsReload: true }]);
  await h.until(() => rows?.[0]?.lastError?.includes(message));
  await old.close();

  const { offline, next, requests } = f.open({ name });
  (await next()).answer(201);
  h.equal([await offline.flush(), requests.map(({ body }) => body)], [0, ["a"]]);
});

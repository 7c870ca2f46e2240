// `pocket-broker/fetch` once a request is queued. The simulation has the races between tabs.
import assert from "node:assert/strict";
import { inPage, withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

const check = (title, body) => inPage(title, withFetch(body));

check("queued requests go in order with the same key, and only they reach request and onResponse", async (h, f) => {
  const calls = [];
  const { offline, direct, post, next, requests, shows } = f.open({
    request: () => void calls.push("request"),
    onResponse: ({ status }) => void calls.push(status),
  });
  const ids = [f.idOf(await direct("a", 503)), f.idOf(await post("b"))];
  for (const status of [200, 201]) (await next()).answer(status);
  for await (const rows of offline.unsent) if (rows.length === 0) break;
  h.equal(
    [requests.map(({ key }) => ids.indexOf(key)), calls],
    [
      [0, 0, 1],
      ["request", 200, "request", 201],
    ],
  );
  h.equal((await direct("c", 200)).status, 200);
  h.equal((await (await offline.broker()).outcome("requests", ids[1])).result.body, "201 to b");
  await direct("d");
  (await next()).drop();
  await next();
  await shows(([row]) => /^The request got no answer: .*redirects/.test(row.lastError));
});

check(
  "a request that the application enqueues on the broker is sent by the next page, and a later call waits for it",
  async (h, f) => {
    const first = f.open();
    await (await first.offline.broker()).enqueue("requests", {
      url: `${location.origin}/api/notes`,
      method: "POST",
      headers: {},
      body: "imported",
    });
    (await first.next()).drop();
    await first.shows(([row]) => row?.lastError?.includes("no answer"));
    await first.offline.close();

    const { offline, post, next, requests } = f.open({ name: first.name });
    h.equal([await offline.flush({ timeout: 0 }), f.isQueued(await post("later"))], [1, true]);
    for (const status of [201, 201]) (await next()).answer(status);
    h.equal([await offline.flush(), requests.map(({ body }) => body)], [0, ["imported", "later"]]);
  },
);

check("a redirect by header is a redirect, for the table and for onResponse", async (h, f) => {
  const onResponse = ({ redirected, url }) => (redirected && url === `${location.origin}/thanks` ? "done" : undefined);
  const { offline, direct, next } = f.open({ onResponse });
  for (const [status, headers, isDone] of [
    [200, { "HX-Redirect": "/login" }],
    [204, { "HX-Redirect": "/login" }],
    [200, { "HX-Location": '{"path":"/login"}' }],
    [200, { Refresh: "0; URL='/login'" }],
    [200, { "HX-Redirect": "/thanks" }, true],
    [201, { "HX-Redirect": "/notes/7" }, true],
  ]) {
    offline.unsent.getSnapshot();
    await direct("a", 429);
    (await next()).answer(status, headers);
    await offline.flush();
    h.equal(
      offline.unsent
        .getSnapshot()
        .map(({ state, mayBeApplied, lastError }) => [state, mayBeApplied, lastError.includes("/login. ")]),
      isDone ? [] : [["failed", true, true]],
    );
    await offline.cancel({});
  }
});

check('another offline fetch\'s "queued" never counts as done', async (h, f) => {
  for (const [idempotencyKey, state] of [
    [undefined, "retrying"],
    [false, "failed"],
  ]) {
    const { direct, next, shows } = f.open({ idempotencyKey, onResponse: () => "done" });
    await direct("a");
    (await next()).answer(202, { "Pocket-Broker-Queued": "id", "Retry-After": "600" });
    h.match((await shows(([row]) => row.state === state))[0].lastError, /Another offline fetch/);
  }
});

check("an answer after `wait` goes to replay, and the request is not sent again", async (h, f) => {
  const { offline, post, next, requests, shows } = f.open({ wait: 0 });
  const ids = [f.idOf(await post("a")), f.idOf(await post("b"))];
  await offline.broker();
  h.equal(await offline.flush({ timeout: 0 }), 2);
  h.equal(
    offline.unsent.getSnapshot().map(({ running, blockedBy }) => [running, blockedBy]),
    [
      [true, null],
      [false, ids[0]],
    ],
  );
  for (const status of [422, 201]) (await next()).answer(status);
  const [row] = await shows((rows) => rows.length === 1);
  h.equal(
    [row.state, row.headers.HttpBody, row.mayBeApplied, requests.map(({ body }) => body)],
    ["failed", "422 to a", false, ["a", "b"]],
  );
});

check("a request that is cancelled while it is sent may succeed, but is not sent again", async (h, f) => {
  for (const sender of ["the caller's page", "the engine"]) {
    for (const [status, state] of [
      [201, "done"],
      [503, "cancelled"],
    ]) {
      const { offline, post, direct, next, requests } = f.open({ wait: sender === "the engine" ? 60_000 : 0 });
      const broker = await offline.broker();
      const id = f.idOf(await (sender === "the engine" ? direct("a") : post("a")));
      const attempt = await next();
      const sent = requests.length;
      h.equal(await offline.cancel({}), 0);
      attempt.answer(status);
      h.equal([(await broker.outcome("requests", id)).state, await offline.flush()], [state, 0], sender);
      h.equal(requests.length, sent);
    }
  }
});

check("a late request is sent again although there was no room to store that its caller got queued", async (h, f) => {
  const { offline, post, next } = f.open({ wait: 0 });
  f.fillStorage((_, value) => value?.lease?.queuedAt === 0);
  h.ok(f.isQueued(await post("a")));
  const first = await next();
  first.drop();
  const second = await next();
  second.answer(201);
  h.equal([second.key, await offline.flush()], [first.key, 0]);
});

check("Retry-After holds the request and its key until flush", async (h, f) => {
  const { offline, direct, post, next, requests, shows } = f.open();
  await direct("a", 429, { "Retry-After": "600" });
  await post("b");
  await shows(([row]) => /asked for a pause/.test(row.lastError));
  h.equal(requests.length, 1);
  const left = offline.flush();
  for (const status of [200, 200]) (await next()).answer(status);
  h.equal([await left, requests.map(({ body }) => body)], [0, ["a", "a", "b"]]);
});

check(
  "a failed request holds up nothing, flush leaves it, and retry sends it after a running call of its key",
  async (h, f) => {
    const { offline, direct, post, next, requests, shows } = f.open();
    await direct("a");
    (await next()).answer(422);
    await shows(([row]) => row.state === "failed");
    h.equal(await offline.flush({ timeout: Infinity }), 1);
    const call = post("b");
    const b = await next();
    h.equal(await offline.retry(), 1);
    await shows(([row]) => /another request of its key/.test(row.lastError));
    b.answer(201);
    h.equal((await call).status, 201);
    (await next()).answer(201);
    h.equal(
      [await offline.flush(), requests.map(({ key }) => key === requests[0].key)],
      [0, [true, true, false, true]],
    );
  },
);

check("a failed request is logged if the application does not read unsent", async (h, f) => {
  const logs = f.logs();
  const { direct, next } = f.open();
  await direct("a");
  (await next()).answer(422);
  h.match(await h.until(() => logs[0]), /subscribe to `unsent`.*422 to a/s);
});

check("a large body arrives whole, also where Blobs can't be stored", async (h, f) => {
  for (const prepare of [() => {}, h.refuseBlobs]) {
    prepare();
    const { offline, direct, next } = f.open();
    const text = "photo ".repeat(200_000);
    h.ok(f.isQueued(await direct(new Blob([text]))));
    const again = await next();
    again.answer(201);
    h.equal([again.body === text, await offline.flush()], [true, 0]);
  }
});

check("a body for which the broker has no room is sent without it, in order, and can be retried", async (h, f) => {
  const { name, offline, direct, post, next, shows } = f.open();
  await offline.broker();
  const video = "video".repeat(10_000);
  f.fillStorage((store, value) => store.transaction.db.name === name && JSON.stringify(value).includes(video));
  const id = f.idOf(await direct(video));
  await post("note");
  const flushed = offline.flush();
  const refused = await next();
  refused.answer(400);
  const note = await next();
  note.answer(201);
  h.equal([refused.body === video, note.body, await flushed], [true, "note", 1]);
  await shows((rows) => rows.length === 1 && rows[0].state === "failed");
  h.equal(await offline.retry({}), 1);
  (await next()).answer(201);
  h.equal(await offline.flush(), 0);
  h.equal((await (await offline.broker()).outcome("requests", id)).result.status, 201);
});

check("a request that another tab hands over during its early attempt is not sent twice", async (h, f) => {
  const { name, offline, requests, direct, next } = f.open();
  const broker = await offline.broker();
  const free = f.fillStorage(
    (store, value) => store.transaction.db.name === name && /video/.test(JSON.stringify(value)),
  );
  const messageId = f.idOf(await direct("video"));
  const early = await next();
  free();
  // The other tab's offer began before this tab withdrew its own.
  const hook = broker[Symbol.for("pocket-broker.hooks")].broker;
  const [{ body }] = offline.unsent.getSnapshot();
  const staged = { format: 1, messageId, stagedAt: Date.now(), queue: "requests", options: { key: null }, body };
  await hook.relayRequests((await hook.lastBatch()).revision, [{ key: 1, staged }]);
  await h.until(
    async () => (await broker.pending("requests").toArray())[0]?.state === "retrying",
    "the engine to leave the request",
  );
  early.answer(201);
  h.equal([await offline.flush(), requests.length], [0, 2]);
});

check("with onResponse, such a body waits alone, says why, and can be cancelled", async (h, f) => {
  let key = 0;
  const { name, offline, direct, next, shows } = f.open({ key: () => key++, onResponse() {} });
  await offline.broker();
  f.fillStorage((store, value) => store.transaction.db.name === name && JSON.stringify(value).includes("video"));
  await direct("video".repeat(10_000));
  await direct("note");
  (await next()).answer(201);
  await shows((rows) => rows.length === 1 && /can't take it yet/.test(rows[0].lastError));
  h.equal([await offline.cancel({ key: 0 }), await offline.flush()], [1, 0]);
});

check("a small request that the broker refuses does not hold up the others of its batch", async (h, f) => {
  let [key, refused] = [0, /video|note/];
  const { name, offline, direct, next, shows } = f.open({ key: () => key++, onResponse() {} });
  await offline.broker();
  f.fillStorage((store, value) => store.transaction.db.name === name && refused.test(JSON.stringify(value)));
  await direct("video");
  await direct("note");
  await shows((rows) => rows.filter(({ lastError }) => /can't take it yet/.test(lastError)).length === 2);
  refused = /video/;
  // Both are due again, so they share a batch.
  h.patch(performance, "now", (original) => () => original.call(performance) + 10_000);
  const flushed = offline.flush();
  const sent = await next();
  sent.answer(201);
  h.equal([sent.body, await flushed], ["note", 1]);
});

check(
  "as the global fetch it sends through the earlier one, and creating it again replaces its options",
  async (h, f) => {
    const server = f.open();
    await server.offline.broker();
    h.patch(globalThis, "fetch", () => server.settings.fetch);
    const { name, offline } = f.open({ fetch: undefined, headers: { Version: "1" } });
    globalThis.fetch = offline.fetch;
    const call = fetch("/api/notes", { method: "DELETE" });
    const first = await server.next();
    h.ok(f.createOfflineFetch(name, { match: "/api/", headers: { Version: "2" } }) === offline);
    first.drop();
    await call;
    (await server.next()).answer(200);
    h.equal(
      [await offline.flush(), server.requests.map(({ request }) => request.headers.get("Version"))],
      [0, ["1", "2"]],
    );
    await offline.close();
    const nextUser = f.open({ fetch: undefined }).post("milk");
    (await server.next()).answer(201);
    h.equal((await nextUser).status, 201);
  },
);

check("after deleteBroker, a call is plain fetch until the next createOfflineFetch", async (h, f, pb) => {
  const { name, settings, offline, direct, next, shows } = f.open();
  const databases = async () => (await indexedDB.databases()).filter((database) => database.name.includes(name));
  await direct("a");
  await next();
  await pb.deleteBroker(name);
  await shows((rows) => rows.length === 0);
  h.equal([(await direct("b", 503)).status, (await f.failure(() => direct("c"))).name], [503, "TypeError"]);
  h.equal([await offline.flush(), await databases()], [0, []]);
  f.createOfflineFetch(name, settings);
  h.ok(f.isQueued(await direct("d")));
  h.equal((await next()).body, "d");
});

check("a page that was frozen during deleteBroker does not create the database again", async (h, f, pb) => {
  const { name, offline, direct, shows } = f.open();
  await shows(() => true);
  document.dispatchEvent(new Event("freeze"));
  await pb.deleteBroker(name);
  document.dispatchEvent(new Event("resume"));
  h.equal([(await direct("a", 503)).status, await offline.flush()], [503, 0]);
  // WebKit lists a database whose creation was aborted, with the version 0.
  const isCreated = (each) => each.name.includes(name) && each.version > 0;
  h.equal(await h.until(async () => !(await indexedDB.databases()).some(isCreated)), true);
});

withPages(
  "another tab leaves a direct attempt alone, and repeats it with the same key when its tab has gone",
  2,
  async ([caller, other]) => {
    const name = await other.step(
      withFetch(async (h, f) => {
        h.state.app = f.open();
        return (await h.state.app.offline.broker()).name;
      }),
    );
    const key = await caller.step(
      withFetch(async (_, f, _pb, name) => {
        const { post, next } = f.open({ name });
        post("a");
        return (await next()).key;
      }),
      name,
    );
    assert.deepEqual(
      await other.step(async ({ state: { app } }) => [
        await app.offline.flush({ timeout: 100 }),
        app.requests,
        app.offline.unsent.getSnapshot(),
      ]),
      [1, [], []],
    );
    await caller.reload();
    assert.equal(await other.step(async (h) => (await h.state.app.next()).key), key);
  },
  { locks: true },
);

withPages(
  "after a reload without the engine, unsent lists every request, and a failed request holds up nothing",
  1,
  async ([page]) => {
    const names = await page.step(
      withFetch(async (_, f) => {
        const apps = [f.open(), f.open()];
        for (const [index, { offline, direct, next, shows }] of apps.entries()) {
          await offline.broker();
          await direct("a".repeat([9_000, 70_000][index]));
          (await next()).answer(422);
          await shows(([row]) => row.state === "failed");
        }
        return apps.map(({ name }) => name);
      }),
    );
    await page.reload();
    await page.run(
      withFetch(async (h, f, _, names) => {
        const [small, large] = names.map((name) => f.open({ name, ...f.NO_ENGINE }));
        const [{ state, body, headers }] = await small.shows(() => true);
        h.equal(
          [state, body.body, headers.HttpStatus, (await small.direct("b", 201)).status],
          ["failed", "a".repeat(9_000), "422", 201],
        );
        const [{ body: head }] = await large.shows(() => true);
        h.equal([await large.offline.flush(), head.method, head.body], [1, "POST", undefined]);
        h.equal((await f.failure(() => small.offline.cancel({}))).code, "LoadFailed");
      }),
      names,
    );
  },
);

check("queuedResponse replaces the 202, unless it fails", async (h, f) => {
  const logged = f.logs();
  const answers = {
    a: (id) => new Response(id, { status: 201 }),
    b: () => Response.redirect(location.href, 303),
    c: () => Promise.reject(new Error("A mistake")),
    d: () => ({}),
  };
  const { direct, post, shows } = f.open({ queuedResponse: async (request, id) => answers[await request.text()](id) });
  const responses = [await direct("a"), await post("b"), await post("c"), await post("d")];
  const rows = await shows((all) => all.length === 4);
  h.equal(
    [responses.map(({ status }) => status), responses.every(f.isQueued), await responses[0].text(), logged.length],
    [[201, 303, 202, 202], true, rows[0].messageId, 2],
  );
});

check("with keepAborted, an abort rejects the call, and its request is sent once and judged", async (h, f) => {
  const { offline, post, next, shows, requests } = f.open({ keepAborted: true });
  const abort = new AbortController();
  const { signal } = abort;
  const calls = [post("running", { signal })];
  const running = await next();
  calls.push(post(new Blob(["unstored"]), { signal }));
  abort.abort("left");
  calls.push(post("too late", { signal }));
  h.equal(await Promise.all(calls.map((call) => f.failure(() => call))), ["left", "left", "left"]);
  await shows((rows) => rows.length === 2);
  running.answer(422);
  (await next()).answer(201);
  await shows((rows) => rows.length === 1 && rows[0].state === "failed");
  h.equal([await offline.flush(), requests.map(({ body }) => body)], [1, ["running", "unstored"]]);
});

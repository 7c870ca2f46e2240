// `pocket-broker/fetch` without its engine: which calls it takes, the direct attempt, and failing storage. No test here may load the wasm.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browserName, inPage, packageDirectory } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

const check = (title, body) => inPage(title, withFetch(body));

check("the caller gets the server's own answer, after one commit before the request and one after it", async (h, f) => {
  const { offline, post, next, shows } = f.open();
  await shows((rows) => rows.length === 0);
  const [seen, downloads] = [h.spy(), h.watchFetch()];
  const commits = () => seen.transactions.map(({ durability, complete }) => [durability, complete]);
  for (const status of [201, 401, 409, 422, 500]) {
    seen.transactions.length = 0;
    const call = post("milk");
    const request = await next();
    h.equal(commits(), [["strict", true]]);
    request.answer(status);
    const response = await call;
    h.equal(commits(), [
      ["strict", true],
      [status === 201 ? "relaxed" : "strict", true],
    ]);
    h.equal([f.isQueued(response), await response.text()], [false, `${status} to milk`]);
  }
  h.equal([await offline.flush(), offline.unsent.getSnapshot(), downloads], [0, [], []]);
});

check("reads and writes that do not match reach fetch with their own arguments, unread", async (h, f) => {
  for (const match of ["/api/", new URL("/api/", location), ({ url }) => url.includes("/api/")]) {
    const { offline } = f.open({ match, fetch: async (...call) => call });
    const signIn = new Request("/login", { method: "POST", body: "secret" });
    for (const call of [
      ["/api/a"],
      ["/api/a", { method: "head" }],
      ["/api/a", { method: "OPTIONS" }],
      [signIn],
      ["/login", { method: "PUT" }],
    ]) {
      const passed = await offline.fetch(...call);
      h.ok(passed.length === call.length && passed.every((value, index) => value === call[index]));
    }
    h.equal(await signIn.text(), "secret");
  }
});

check(
  "no answer, and each answer of a server that is busy or out of reach, queue the request, and unsent has it when the call resolves",
  async (h, f) => {
    for (const [status, mayBeApplied, headers] of [
      [0, true],
      [408, false],
      [429, false],
      [502, true],
      [503, true],
      [504, true],
      [522, true],
      [530, true],
      [423, true],
      [409, true, { "Retry-After": "1" }],
    ]) {
      const { offline, direct, requests, shows } = f.open({ ...f.NO_ENGINE, onResponse() {} });
      const response = await direct("milk", status, headers);
      const [row] = offline.unsent.getSnapshot();
      h.equal(
        [response.status, f.idOf(response), await response.json()],
        [202, requests[0].key, { queued: true, messageId: row.messageId }],
      );
      h.equal([row.body.body, row.mayBeApplied], ["milk", mayBeApplied]);
      const [{ lastError }] = await shows(([first]) => /engine can't load/.test(first.lastError));
      h.ok(
        lastError.startsWith(
          status ? `The server answered ${status}.` : "The request got no answer: the server can't be reached.",
        ),
        lastError,
      );
      h.equal(
        [
          await offline.flush(),
          await offline.cancel({ state: "failed" }),
          await offline.cancel({}),
          await offline.flush(),
        ],
        [1, 0, 1, 0],
      );
    }
  },
);

check("a request that never left the device is not mayBeApplied", async (h, f) => {
  const noToken = f.open({
    ...f.NO_ENGINE,
    headers: () => {
      throw new Error("no token");
    },
  });
  h.ok(f.isQueued(await noToken.post("milk")) && f.isQueued(await noToken.post("eggs")));
  const [first, second] = await noToken.shows((rows) => rows.length === 2);
  h.match(first.lastError, /no token/);
  h.equal(
    [first.mayBeApplied, second.mayBeApplied, second.blockedBy, noToken.requests],
    [false, false, first.messageId, []],
  );
  h.patch(navigator, "onLine", () => false);
  const { offline, direct } = f.open(f.NO_ENGINE);
  await direct("milk");
  h.equal(offline.unsent.getSnapshot()[0].mayBeApplied, false);
});

check("calls of one key go one at a time in call order, and another key goes beside them", async (h, f) => {
  const { post, next, requests } = f.open({ ...f.NO_ENGINE, key: ({ method }) => method });
  const calls = [post("a".repeat(500_000)), post("b"), post("c")];
  const a = await next();
  calls.push(post("d", { method: "PUT" }));
  (await next()).answer(200);
  a.answer(422);
  (await next()).drop();
  h.equal(
    [(await Promise.all(calls)).map(({ status }) => status), requests.map(({ body }) => body[0])],
    [
      [422, 202, 202, 200],
      ["a", "d", "b"],
    ],
  );
});

check("the calls of a burst share commits, and keep their order", async (h, f) => {
  const { post, direct, shows } = f.open(f.NO_ENGINE);
  const bodies = Array.from({ length: 100 }, (_, index) => String(index));
  // Locks are granted one by one, which would make the count depend on the machine.
  h.patch(navigator, "locks", () => undefined);
  await direct(bodies[0]);
  const seen = h.spy();
  await Promise.all(bodies.slice(1).map((body) => post(body)));
  const commits = seen.transactions.filter(({ mode }) => mode === "readwrite").length;
  h.ok(commits <= 2, `${commits} commits`);
  h.equal(
    (await shows((rows) => rows.length === 100)).map(({ body }) => body.body),
    bodies,
  );
});

check("the option fetch may call the global fetch that this one has replaced, in any way", async (h, f) => {
  let received;
  h.patch(
    globalThis,
    "fetch",
    () =>
      async (...call) =>
        new Response(received.push(await new Request(...call).text())),
  );
  for (const forward of [
    (...call) => fetch(...call),
    (url, init) => fetch(new Request(url, init)),
    async (url, init) => fetch(await url, { ...init }),
    async (url, init) => fetch(await new Request(url, init)),
  ]) {
    for (const idempotencyKey of [undefined, false]) {
      let calls = 0;
      received = [];
      const { offline, post } = f.open({ idempotencyKey, fetch: (...call) => ++calls && forward(...call) });
      globalThis.fetch = offline.fetch;
      const statuses = (await Promise.all([post("a"), post("b")])).map(({ status }) => status);
      h.equal([statuses, calls], [[200, 200], 2]);
      await fetch("/api/notes");
      h.equal(received, ["a", "b", ""]);
      await offline.close();
    }
  }
});

check("the next user's calls do not get the options of a closed global fetch", async (h, f) => {
  h.patch(globalThis, "fetch", () => async () => new Response("plain"));
  const { offline } = f.open({ fetch: async () => new Response("as A") });
  globalThis.fetch = offline.fetch;
  await offline.close();
  h.equal(await (await f.open({ fetch: undefined }).offline.fetch("/other", { method: "POST" })).text(), "plain");
});

inPage(
  "a body that is a slow stream holds up no later call, and is sent when it ends",
  withFetch(async (h, f) => {
    for (const wrap of [(...call) => call, (...call) => [new Request(...call)]]) {
      const { offline, direct, next } = f.open();
      const { readable, writable } = new TransformStream();
      const slow = offline.fetch(...wrap("/api/notes", { method: "POST", body: readable, duplex: "half" }));
      h.equal(await (await direct("quick", 201)).text(), "201 to quick");
      await new Blob(["slow"]).stream().pipeTo(writable);
      (await next()).answer(201);
      h.equal(await (await slow).text(), "201 to slow");
    }
  }),
  { skip: browserName !== "chromium" && "only Chromium uploads streams" },
);

check("a 503 from the page that a write was redirected to is the caller's", async (h, f) => {
  const fetch = async () => Object.defineProperty(new Response("", { status: 503 }), "redirected", { value: true });
  const { offline, post } = f.open({ fetch });
  h.equal([(await post("milk")).status, await offline.flush()], [503, 0]);
});

check("match keeps its meaning when the page's URL changes, and takes each ordinary spelling", async (h, f) => {
  const { href, origin } = location;
  h.afterwards(() => history.replaceState(null, "", href));
  const fetch = async (_, { headers }) => Response.json(new Headers(headers).has("Idempotency-Key"));
  for (const [before, match, after, url, expected = true] of [
    ["/form#a*", `${origin}/form#a*`, "/form#b", "/form#b"],
    ["/form?step=1", `${origin}/form?step=1`, "/form?step=2", ""],
    ["/?do=save", "/?do=save", "/?do=save", "/?do=login", false],
    ["/", "api/notes", "/notes/7", "/api/notes"],
    ["/", "api/notes", "/notes/7", "api/notes"],
    ["/", "api.test/notes", "/", "https://api.test/notes/7"],
    ["/", "localhost:8080/api", "/", "http://localhost:8080/api/notes"],
    ["/", " /users/a@b ", "/", "/users/a%40b"],
    ["/", "/odata/$batch(1,2):run", "/", "/odata/$batch(1,2):run"],
    ["/", "http://[::1]:8080/", "/", "http://[::1]:8080/notes"],
  ]) {
    history.replaceState(null, "", before);
    const { offline } = f.open({ match, fetch });
    history.replaceState(null, "", after);
    h.equal(await (await offline.fetch(url, { method: "POST" })).json(), expected, match);
  }
});

check("a write that fails without matching is logged once", async (h, f) => {
  const warnings = [];
  h.patch(
    console,
    "warn",
    () =>
      (...values) =>
        warnings.push(values.join(" ")),
  );
  const { direct } = f.open({ match: (request) => /api/.test(request) });
  for (const body of "ab") h.equal((await f.failure(() => direct(body))).name, "TypeError");
  h.equal(
    warnings.map((text) => /`match`.*POST .*\/api\/notes/.test(text)),
    [true],
  );
});

check("a token that `headers` would not replace is logged while the write still works", async (h, f) => {
  const logs = f.logs();
  const { post } = f.open({ headers: () => {}, fetch: async () => new Response() });
  h.equal((await post("milk", { headers: { Authorization: "mine" } })).status, 200);
  h.match(logs[0], /authorization.*`headers`/);
});

check("an abort removes a request that is being stored, waiting or being sent, but not a queued one", async (h, f) => {
  const { offline, post, next, requests } = f.open(f.NO_ENGINE);
  const start = (body) => {
    const controller = new AbortController();
    return {
      call: post(body, { signal: controller.signal }).catch((reason) => reason),
      abort: () => controller.abort(body),
    };
  };
  const [sent, waiting] = [start("sent"), start("waiting")];
  const { request } = await next();
  for (const [body, { call, abort }] of Object.entries({ storing: start("storing"), waiting, sent })) {
    abort();
    h.equal(await call, body);
  }
  h.equal([request.signal.aborted, requests.length, await offline.flush()], [true, 1, 0]);
  const queued = start("queued");
  (await next()).drop();
  await queued.call;
  queued.abort();
  h.equal(await offline.flush(), 1);
});

check("the direct attempt keeps the caller's Authorization and key, and only the key is stored", async (h, f) => {
  const headers = { Authorization: "mine", "Idempotency-Key": "own" };
  h.equal((await f.failure(() => f.open().post("milk", { headers }))).details.argument, "headers");
  const { name, post, next } = f.open({ ...f.NO_ENGINE, headers: { Authorization: "current", "X-Token": "t" } });
  const call = post("milk", { headers, credentials: "include" });
  const { request, key, drop } = await next();
  h.equal(
    [request.headers.get("Authorization"), request.headers.get("X-Token"), key, request.credentials],
    ["mine", "t", "own", "include"],
  );
  drop();
  await call;
  const [record] = await h.done(
    (await h.raw(`pocket-broker:fetch:${name}`)).transaction("requests").objectStore("requests").getAll(),
  );
  h.equal(Object.keys(record.request.headers), ["content-type", "idempotency-key"]);
});

check("when another origin does not answer, lastError and the console name Idempotency-Key", async (h, f) => {
  const logs = f.logs();
  const { offline, next } = f.open({ ...f.NO_ENGINE, match: "https://api.test" });
  const call = offline.fetch("https://api.test/notes", { method: "DELETE" });
  (await next()).drop();
  await call;
  for (const text of [offline.unsent.getSnapshot()[0].lastError, logs[0]])
    h.match(text, /Access-Control-Allow-Headers must include Idempotency-Key/);
});

check("with full storage a call is a plain fetch, which is logged once, unless its key has a backlog", async (h, f) => {
  const logs = f.logs();
  const { direct, post } = f.open(f.NO_ENGINE);
  const makeRoom = f.fillStorage();
  h.equal(
    [(await direct("a", 503)).status, (await f.failure(() => direct("b"))).name, logs.length],
    [503, "TypeError", 1],
  );
  makeRoom();
  await direct("c");
  f.fillStorage();
  const { code, message } = await f.failure(() => post("d"));
  h.equal([code, message], ["QuotaExceeded", "The browser gives this site no more space. Free some, and try again."]);
});

check(
  "if the storage can't even be read, a call still does not pass a stored request of its own page",
  async (h, f) => {
    const { offline, post, next, requests } = f.open(f.NO_ENGINE);
    await offline.flush();
    post("a");
    await next();
    h.patch(IDBDatabase.prototype, "transaction", () => () => {
      throw new DOMException("The disk has failed.", "UnknownError");
    });
    h.equal([(await f.failure(() => post("b"))).code, requests.length], ["StorageUnavailable", 1]);
  },
);

check("with full storage the option fetch still gets a URL, with the method and the body", async (h, f) => {
  f.logs();
  const fetch = async (url, { method, body }) => Response.json([typeof url, method, body]);
  const { post } = f.open({ ...f.NO_ENGINE, fetch });
  f.fillStorage();
  h.equal(await (await post("milk")).json(), ["string", "POST", "milk"]);
});

check("a body that can't be read, or whose record is deleted during the attempt, never gets queued", async (h, f) => {
  f.logs();
  const { name, offline, direct, post, next } = f.open(f.NO_ENGINE);
  const call = f.failure(() => post("milk"));
  const request = await next();
  await h.done(indexedDB.deleteDatabase(`pocket-broker:fetch:${name}`));
  request.drop();
  h.equal((await call).code, "StorageLost");
  h.patch(
    Request.prototype,
    "arrayBuffer",
    () => () => Promise.reject(new DOMException("The file is gone.", "NotFoundError")),
  );
  h.equal([(await f.failure(() => direct(new Blob(["photo"])))).name, await offline.flush()], ["TypeError", 0]);
});

check("a database of a newer format is refused", async (h, f) => {
  const name = h.name();
  (await h.raw(`pocket-broker:fetch:${name}`, 6)).close();
  const { offline, post, requests } = f.open({ name });
  for (const call of [() => post("milk"), offline.flush]) h.equal((await f.failure(call)).code, "VersionTooNew");
  h.equal([offline.unsent.getSnapshot(), offline.unsent.error.code, requests], [undefined, "VersionTooNew", []]);
});

check("bad arguments give InvalidArgument with their name", async (h, f) => {
  const refuses = async (argument, call) => {
    const { code, details } = await f.failure(call);
    h.equal([code, details.argument], ["InvalidArgument", argument]);
  };
  const bad = {
    match: [
      undefined,
      "",
      " ",
      "/api/*",
      /api/,
      "/notes/:id",
      "/notes/{id}",
      "/notes/[id]",
      "^/api",
      "POST /api",
      "/a,/b",
    ],
    key: ["id"],
    wait: [-1, "5s"],
    timeout: [0],
    wasm: [1],
    headers: ["token"],
    fetch: [{}],
    request: [1],
    onResponse: [1],
    idempotencyKey: ["k"],
    maxServerFailures: [0],
    progress: [true],
  };
  for (const [option, values] of Object.entries(bad))
    for (const value of values) await refuses(option, () => f.open({ [option]: value }));
  await refuses("name", () => f.open({ name: "" }));
  await refuses("match", () => f.open({ match: async () => false }).post("milk"));
  for (const key of [{}, "k".repeat(1_025)]) await refuses("key", () => f.open({ key: () => key }).post("milk"));
  const { offline } = f.open();
  await refuses("filter", () => offline.cancel());
  await refuses("filter.messageId", () => offline.cancel({ messageId: undefined }));
  await refuses("timeout", () => offline.flush({ timeout: "1s" }));
});

check("after close, a waiting call is queued unsent and a new one is refused", async (h, f) => {
  const { offline, post, next, requests } = f.open();
  const calls = [post("a"), post("b")];
  const a = await next();
  await offline.close();
  a.answer(201);
  h.equal(
    [(await Promise.all(calls)).map(({ status }) => status), requests.length, (await f.failure(() => post("c"))).code],
    [[201, 202], 1, "Closed"],
  );
});

check("isQueued takes a Response, axios's response or the body, and nothing else", async (h, f) => {
  const response = await f.open(f.NO_ENGINE).direct("milk");
  const data = await response.clone().json();
  for (const value of [response, data, { status: 202, headers: Object.fromEntries(response.headers), data }])
    h.ok(f.isQueued(value));
  for (const value of [undefined, null, "queued", { queued: true }, { status: 202 }, new Response("", { status: 202 })])
    h.equal(f.isQueued(value), false);
});

test("on a server, fetch passes through and nothing is kept", async () => {
  const { createOfflineFetch } = await import(`${packageDirectory}/dist/fetch.js`);
  const create = () => createOfflineFetch("notes", { match: "/api/", fetch: async (...call) => call });
  const offline = create();
  assert.deepEqual(await offline.fetch("/api/notes", { method: "POST" }), ["/api/notes", { method: "POST" }]);
  assert.deepEqual([await offline.flush(), offline.unsent.getSnapshot(), create() === offline], [0, undefined, false]);
});

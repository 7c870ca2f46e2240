// What `offline.fetch` keeps off the disk, and as whom it sends. replay-secrets has the tables of names.
import { withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

/** A page keeps its engine, or a load that is under way, so each test has its own. */
const check = (title, body, argument) => withPages(title, 1, ([page]) => page.run(withFetch(body), argument));

check("a credential header needs the option headers, is not stored, and is sent directly as it is", async (h, f) => {
  const init = { headers: { "X-Api-Key": "old-secret", "If-Match": '"1"', "X-CSRF-Token": "csrf" } };
  h.equal((await f.failure(() => f.open().post("a", init))).details.argument, "headers");
  const { name, direct, next, requests } = f.open({ headers: () => ({ "X-Api-Key": "new-secret" }) });
  await direct("a", 429, {}, init);
  h.ok(!(await f.onDisk(name)).includes("-secret"));
  await next();
  h.equal(
    requests.map(({ request }) => Object.keys(init.headers).map((header) => request.headers.get(header))),
    ["old-secret", "new-secret"].map((key) => [key, '"1"', "csrf"]),
  );
});

check("a write with a password goes at once and whole, or rejects, unless storePasswords is set", async (h, f) => {
  const headers = () => ({ Authorization: "token" });
  const { name, offline, direct, requests } = f.open({ ...f.NO_ENGINE, headers });
  const body = '{"name":"ann","password":"hunter2"}';
  await direct("waiting", 503, { "Retry-After": "600" });
  h.equal((await direct(body, 503)).status, 503);
  h.equal([requests[1].body, requests[1].request.headers.get("Authorization")], [body, "token"]);
  const form = new FormData();
  form.set("text", "x".repeat(2_000_000));
  form.set("password", "hunter2");
  for (const secret of [body, form]) h.equal((await f.failure(() => direct(secret))).name, "TypeError");
  h.equal([offline.unsent.getSnapshot().length, (await f.onDisk(name)).includes("hunter2")], [1, false]);
  h.ok(f.isQueued(await f.open({ ...f.NO_ENGINE, storePasswords: true }).direct(body)));
});

check("a token goes only to the page's origin and to those that the options name", async (h, f) => {
  f.logs();
  const url = "https://api.example/notes";
  const call = async (options, status, init) => {
    const app = f.open({ headers: () => ({ Authorization: "token", "X-Version": "2" }), ...options });
    const calling = app.offline.fetch(url, { method: "POST", ...init });
    const { request, answer } = await app.next();
    answer(status);
    const response = await calling;
    return { ...app, response, sent: ["Authorization", "X-Version"].map((name) => request.headers.get(name)) };
  };
  const all = () => true;
  for (const options of [{ match: url }, { match: "api.example/notes" }, { match: all, origins: [url] }])
    h.equal((await call(options, 201)).sent, ["token", "2"]);
  h.equal((await call({ match: all }, 201)).sent, [null, "2"]);
  h.equal((await call({ match: all }, 403)).response.status, 403, "a signed URL may have expired");

  const denied = await call({ ...f.NO_ENGINE, match: all }, 401);
  const own = await call({ ...f.NO_ENGINE, match: all }, 429, { headers: { Authorization: "own" } });
  await own.offline.flush();
  for (const { shows } of [denied, own])
    await shows(([row]) => row.state !== "failed" && row.lastError.includes('add "https://api.example" to'));
  h.equal([own.sent, own.requests.length], [["own", "2"], 1]);
});

check("a write that is first in line asks the option headers once for its token", async (h, f) => {
  let calls = 0;
  await f.open({ headers: () => ({ Authorization: `${++calls}` }) }).direct("a", 201);
  h.equal(calls, 1);
});

for (const [way, given] of Object.entries({
  "in the request": [false, true],
  "from headers": [false, false],
  "from headers, with the engine": [true, false],
}))
  check(
    `a write waits for the user of its JWT, and another user's writes pass it: ${way}`,
    async (h, f, _, [hasEngine, hasOwnToken]) => {
      let claims = { sub: "ann?>", iat: 1 };
      let status = 429;
      const sent = [];
      const headers = async () => ({ Authorization: claims && f.jwt(claims) });
      const fetch = async (_, { body, headers }) => {
        if (status === 201) sent.push([body, headers.get("Authorization")]);
        return new Response(null, { status });
      };
      const { offline, post, shows } = f.open({ headers, fetch, ...(!hasEngine && f.NO_ENGINE) });
      if (hasEngine) await offline.broker();
      for (const body of "ab") await post(body, hasOwnToken ? { headers: await headers() } : {});
      for (claims of [undefined, { sub: "bob" }]) {
        status = 201;
        h.equal([await offline.flush(), sent], [2, []]);
      }
      await shows(([row]) => row.reason?.kind === "signIn");
      h.equal((await post("c")).status, 201);
      claims = { sub: "ann?>", iat: 2 };
      h.equal([await offline.flush(), sent.map(([body]) => body).join(""), sent[2][1]], [0, "cab", f.jwt(claims)]);
    },
    given,
  );

check("a write is stored before a slow option headers has named its user, and then waits for them", async (h, f) => {
  const slow = Promise.withResolvers();
  let token = slow.promise;
  const { offline, post, requests, shows } = f.open({ wait: 0, headers: async () => ({ Authorization: await token }) });
  await offline.broker();
  h.ok(f.isQueued(await post("a")));
  token = f.jwt({ user_id: 8 });
  slow.resolve(f.jwt({ user_id: 7 }));
  await h.until(() => requests[0], "the direct attempt");
  requests[0].answer(429);
  await shows(([row]) => row.reason?.kind === "signIn");
  h.equal(requests.length, 1);
});

for (const hasEngine of [false, true])
  check(
    `a write of unknown user belongs to the last one, until a retry names it${hasEngine ? ", with the engine" : ""}`,
    async (h, f, _, hasEngine) => {
      f.logs();
      let user;
      const sent = [];
      const headers = async () => ({
        Authorization: user ? f.jwt({ sub: user }) : await Promise.reject(Error("none")),
      });
      const fetch = async (_, { body, headers }) => {
        sent.push(`${body} as ${["ann", "bob"].find((sub) => headers.get("Authorization") === f.jwt({ sub }))}`);
        return new Response(null, { status: 201 });
      };
      const visit = async (name) => {
        const app = f.open({ name, headers, fetch, ...(!hasEngine && f.NO_ENGINE) });
        if (hasEngine) await app.offline.broker();
        return app;
      };
      const first = await visit();
      await first.post("a");
      user = "ann";
      h.equal([await first.offline.flush(), sent.splice(0)], [0, ["a as ann"]], "nobody was seen before");
      await first.offline.close();

      user = undefined;
      const second = await visit(first.name);
      const [b] = [f.idOf(await second.post("b")), await second.post("c")];
      await second.offline.close();

      user = "bob";
      const { offline, post, shows } = await visit(first.name);
      h.equal([await offline.flush(), sent], [2, []]);
      await shows(([row]) => row.reason?.kind === "signIn");
      h.equal((await post("d")).status, 201);
      await offline.retry();
      h.equal([await offline.flush(), sent.splice(0)], [2, ["d as bob"]]);
      await offline.retry({ messageId: b });
      h.equal([await offline.flush(), sent.splice(0)], [1, ["b as bob"]]);

      user = undefined;
      await post("e");
      user = "ann";
      h.equal([await offline.flush(), sent], [1, ["c as ann"]]);
    },
    hasEngine,
  );

check("a write from before the first user stays with the user of its first attempt", async (h, f) => {
  let token;
  const statuses = [429];
  const fetch = async () => new Response(null, { status: statuses.shift() ?? 201 });
  const { offline, post } = f.open({ ...f.NO_ENGINE, fetch, headers: () => ({ Authorization: token.value }) });
  await post("a");
  for (const [sub, left] of [
    ["ann", 1],
    ["bob", 1],
    ["ann", 0],
  ]) {
    token = { value: f.jwt({ sub }) };
    h.equal(await offline.flush(), left, sub);
  }
});

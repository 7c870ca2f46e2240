// What `toStoredRequest` keeps off the disk, and as whom `replay` sends.
import { allowErrors } from "../../fixtures/harness.mjs";
import { forReplay } from "../../fixtures/http-tests.mjs";

allowErrors("A queued request lacks a credential");

forReplay("toStoredRequest leaves out credential headers, and no others", async (h, _, t) => {
  const outbox = await import("/pkg/dist/outbox.js");
  const secret =
    `Authorization X-Authorization X-Auth-Token X-Api-Key Api-Key apikey X-Access-Token X-Token Private-Token
    X-Amz-Security-Token X-Hasura-Admin-Secret Ocp-Apim-Subscription-Key X-Parse-Session-Token X-Auth`.split(/\s+/);
  const kept = `If-Match X-CSRF-Token X-XSRF-Token X-CSRFToken X-Authenticity-Token RequestVerificationToken X-WP-Nonce
    Idempotency-Key X-Idempotency-Token Lock-Token X-Author`.split(/\s+/);
  const namesOf = (names) => names.map((name) => name.toLowerCase()).sort();
  for (const { toStoredRequest } of [t, outbox]) {
    const store = (names) => toStoredRequest(new Request("/x", { headers: names.map((name) => [name, "1"]) }));
    const { headers, omitted } = await store([...secret, ...kept]);
    h.equal([Object.keys(headers), omitted], [namesOf(kept), namesOf(secret)]);
    h.equal((await store(["apikey", "x-client-info"])).omitted, undefined, "the public key of supabase-js");
  }
});

forReplay("toStoredRequest refuses a password field, but not text that mentions one", async (h, _, t) => {
  const store = (body, options) => t.toStoredRequest(new Request("/x", { method: "POST", body }), options);
  const formOf = (fields) => {
    const form = new FormData();
    for (const [name, value] of Object.entries(fields)) form.set(name, value);
    return form;
  };
  const kinds = [JSON.stringify, (fields) => new URLSearchParams(fields), formOf];
  for (const encode of kinds) {
    for (const name of [
      "password",
      "newPassword",
      "user[password]",
      "password1",
      "password_confirmation",
      "pwd",
      "passwordRepeat",
      "user[plainPassword][first]",
    ])
      await h.rejects(store(encode({ a: "1", [name]: "hunter2" })), { code: "InvalidArgument" });
    await h.rejects(store(encode({ a: "x".repeat(2_500_000), password: "1" })), { code: "InvalidArgument" });
    for (const fields of [
      { password: "" },
      { password_hint: "pet" },
      { text: 'My password=1, or {"password": "1"}', field: "password" },
    ])
      h.ok((await store(encode(fields))).body);
    h.ok((await store(encode({ password: "1" }), { storePasswords: true })).body);
  }
  for (const json of ['[{"user":{"password":1234}}]', '{"password":{"first":"1"}}'])
    await h.rejects(store(json), { code: "InvalidArgument" });
  for (const body of ["password=1", 'Set "password": "1"', '{"hasPassword":true}'])
    h.equal((await store(body)).body, body);
});

forReplay("toStoredRequest finds a password in a patch, and in a field that has fields of its own", async (h, _, t) => {
  const isRefused = (body) =>
    t.toStoredRequest(new Request("/x", { method: "PATCH", body })).then(
      () => false,
      ({ code }) => code === "InvalidArgument",
    );
  const json = JSON.stringify;
  const formOf = (value) => {
    const form = new FormData();
    form.set("data", value);
    return form;
  };
  const places = {
    body: (text) => text,
    "JSON string": (data) => json({ id: 1, data }),
    "URL-encoded field": (data) => new URLSearchParams({ id: 1, data }),
    "multipart field": formOf,
    "JSON string in a field": (data) => new URLSearchParams({ batch: json([data]) }),
  };
  const secret = [
    json({ user: { password: "hunter2" } }, null, 2),
    json({ password: ["hunter2"] }),
    json([{ op: "replace", path: "/password", value: "hunter2" }]),
    json([{ value: 'a}"{b', op: "add", path: "/users/0/newPassword" }], null, 2),
    json([{ name: "user[password]", value: "hunter2" }]),
    json({ query: 'mutation { signIn(name: "ann", password: "hunter2") { id } }' }),
    '<user><name>ann</name><a:Password type="text">hunter2</a:Password></user>',
    "name=ann&password=hunter2",
    json({ notes: Array(90_000).fill('a "b" & c'), password: "hunter2" }),
  ];
  const harmless = [
    json([{ op: "replace", path: "/password_hint", value: "pet" }]),
    json([{ op: "replace", path: "/password", value: "" }]),
    json([
      { op: "remove", path: "/password" },
      { op: "add", value: "password", path: "/topic" },
    ]),
    json({ query: "mutation ($password: String) { signIn(password: $password) { id } }" }),
    "<user><password></password></user>",
    json({ notes: Array(90_000).fill('a "b" & c'), text: 'Set "password": "1"' }),
  ];
  for (const [place, put] of Object.entries(places))
    for (const text of [...secret, ...harmless])
      h.equal(await isRefused(put(text)), secret.includes(text), `${place}: ${text.slice(-80)}`);
  // WebKitGTK can't read such a form, which is refused too.
  h.ok(await isRefused(formOf(new Blob([secret[0]], { type: "application/json" }))));
});

forReplay("toStoredRequest of the outbox notes the page's user, and refuses a password", async (h, _, t) => {
  const { toStoredRequest } = await import("/pkg/dist/outbox.js");
  const tag = Object.assign(document.createElement("meta"), { name: "pocket-broker-user", content: "ann" });
  document.head.append(tag);
  h.afterwards(() => tag.remove());
  const note = new Request("/x", { method: "POST", body: "milk" });
  const stored = await toStoredRequest(note);
  h.equal([stored.user, stored], ["ann", await t.toStoredRequest(note)]);
  const signUp = () => new Request("/x", { method: "POST", body: '{"password":"hunter2"}' });
  h.equal(await toStoredRequest(signUp()).catch(({ code }) => code), "InvalidArgument");
  h.equal((await toStoredRequest(signUp(), { storePasswords: true })).body, '{"password":"hunter2"}');
});

forReplay("a request whose credential nothing replaces names the option headers", async (h, _, t) => {
  const server = t.scriptedServer(401);
  const sender = await t.open({ fetch: server.fetch, init: { headers: { "X-Api-Key": "secret" } } });
  await sender.add("a");
  await sender.start();
  h.equal(server.requests[0].headers.has("X-Api-Key"), false);
  h.match((await sender.waiting())[0].reason, /x-api-key.*`headers`/);
});

forReplay("a request waits for the user of its JWT, or of its page", async (h, _, t) => {
  const { jwt } = await import("/fixtures/offline-fetch.mjs");
  const tag = Object.assign(document.createElement("meta"), { name: "pocket-broker-user" });
  h.afterwards(() => tag.remove());
  let token;
  for (const signIn of [
    (sub) => {
      token = jwt({ sub, iat: Math.random() });
    },
    (user) => {
      token = "opaque";
      document.head.append(Object.assign(tag, { content: user }));
    },
  ]) {
    signIn("ann");
    const server = t.scriptedServer(201);
    const headers = () => ({ Authorization: token });
    const sender = await t.open({ fetch: server.fetch, headers, init: { headers: headers() } });
    await sender.add("a");
    signIn("bob");
    await sender.start();
    await sender.advance(t.MINUTE);
    h.equal([server.requests, (await sender.broker.pending("requests").first()).reason], [[], { kind: "signIn" }]);
    signIn("ann");
    await sender.advance(t.MINUTE);
    h.equal([server.requests.length, await sender.waiting()], [1, []]);
  }
});

forReplay("an origin that the options do not name gets no token, also from the option request", async (h, _, t) => {
  const url = "https://bucket.example/7";
  const headers = { Authorization: "token", "X-Session": "id", "X-Version": "2" };
  for (const [options, expected] of [
    [{ url }, ["X-Version"]],
    [{ request: (request) => new Request(url, request) }, ["X-Version"]],
    [{ url, origins: [new URL("https://BUCKET.example/")] }, Object.keys(headers)],
  ]) {
    const server = t.scriptedServer(401);
    const sender = await t.open({ fetch: server.fetch, headers, ...options });
    await sender.add("a");
    await sender.start();
    const sent = Object.keys(headers).filter((name) => server.requests[0].headers.has(name));
    const [{ reason }] = await sender.waiting();
    h.equal(
      [sent, reason.includes('add "https://bucket.example" to the option `origins`')],
      [expected, !options.origins],
    );
  }
  for (const origins of [url, ["bucket.example"], ["https://*.example"], ["/api"], [undefined]])
    await h.rejects((async () => t.replay({ origins }))(), { code: "InvalidArgument" });
});

forReplay("a handler that throws SignInRequired postpones its message", async (h, _, t) => {
  const { broker, add } = await t.open();
  await add("a");
  await broker.drain("requests", () => Promise.reject(new t.SignInRequired()));
  const { state, attempts } = await broker.pending("requests").first();
  h.equal([state, attempts], ["retrying", 0]);
});

// examples/inspections/server/inspections/idempotency.py, over HTTP against the example's server.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { newDatabase } from "./support/inspections-database.mjs";
import { copy, start } from "./support/project.mjs";

/** @typedef {{ key?: string, method?: string, headers?: Record<string, string> }} Options */

const folder = await copy("../../examples/inspections/server", "fixtures/django-idempotency");
const JPEG = Buffer.concat([Buffer.from("ffd8ff", "hex"), randomBytes(200_000)]);

/** @type {(t: import("node:test").TestContext, env: string) => ReturnType<typeof start>} */
const serve = (t, env) => start(t, folder, `env DJANGO_SETTINGS_MODULE=probe_settings ${env} python demo.py`);

/** @type {(response: Response) => Record<string, string>} */
const cookiesOf = (response) =>
  Object.fromEntries(response.headers.getSetCookie().map((cookie) => cookie.split(";")[0].split("=")));

/**
 * Starts a session. `send` takes bytes, text, or an object to send as JSON.
 * @param {string} url
 * @param {string} name
 */
async function signIn(url, name) {
  const { csrftoken: first } = cookiesOf(await fetch(`${url}api/session`));
  const answer = await fetch(`${url}api/session`, {
    method: "POST",
    headers: { Cookie: `csrftoken=${first}`, "X-CSRFToken": first },
    body: new URLSearchParams({ username: name, password: name }),
  });
  const { csrftoken, sessionid } = cookiesOf(answer);
  const { user } = await answer.json();
  const credentials = {
    Cookie: `csrftoken=${csrftoken}; sessionid=${sessionid}`,
    "X-CSRFToken": csrftoken,
    "Expected-User": user,
  };

  /** @type {(path: string, body: object | string, options?: Options) => Promise<{ status: number, body: string, type: string, location: string | null }>} */
  async function send(path, body, { key, method = "POST", headers } = {}) {
    const isBytes = Buffer.isBuffer(body);
    const response = await fetch(url + path, {
      method,
      headers: {
        ...credentials,
        "Content-Type": isBytes ? "image/jpeg" : "application/json",
        ...(key && { "Idempotency-Key": key }),
        ...headers,
      },
      body: isBytes || typeof body === "string" ? body : JSON.stringify(body),
    });
    const [type, location] = ["Content-Type", "Location"].map((header) => response.headers.get(header));
    return { status: response.status, body: await response.text(), type, location };
  }
  return { user, credentials, send };
}

test("the base class Idempotent", async (t) => {
  const { env, sql, expireSessions } = newDatabase(folder);
  const { url } = await serve(t, env);
  const { user, credentials, send } = await signIn(url, "inspector");
  const supervisor = await signIn(url, "supervisor");

  // Each test uses its key as the site, so that it can count its own rows.
  const count = async (site) => (await sql(`select id from inspections_inspection where site = '${site}'`)).length;
  const create = (key, options) => send("api/inspections", { site: key }, { key, ...options });
  const photosAt = (finding) => sql(`select content from inspections_photo where finding_id = ${finding}`);
  async function newFinding() {
    const inspection = JSON.parse((await create(randomUUID())).body).id;
    return JSON.parse((await send(`api/inspections/${inspection}/findings`, { text: "Leak" })).body).id;
  }

  /** Sends the first half of a body. `answer` resolves with the whole response. */
  function beginUpload(path, key, body = JPEG, type = "image/jpeg") {
    const { host, hostname, port } = new URL(url);
    const headers = {
      ...credentials,
      Host: host,
      Connection: "close",
      "Idempotency-Key": key,
      "Content-Type": type,
      "Content-Length": body.length,
    };
    const socket = connect(Number(port), hostname);
    socket.write(
      `POST /${path} HTTP/1.1\r\n${Object.entries(headers)
        .map(([name, value]) => `${name}: ${value}\r\n`)
        .join("")}\r\n`,
    );
    socket.write(body.subarray(0, body.length >> 1));
    return { answer: text(socket), cut: () => socket.end(), finish: () => socket.end(body.subarray(body.length >> 1)) };
  }

  await t.test("a repeat gets the same status, body and Location, and adds no row", async () => {
    const [key, finding] = [randomUUID(), await newFinding()];
    const first = await send(`api/findings/${finding}/photos`, JPEG, { key });
    assert.deepEqual([first.status, first.location], [201, `/api/photos/${JSON.parse(first.body).id}`]);
    assert.deepEqual(await send(`api/findings/${finding}/photos`, JPEG, { key }), first);
    assert.deepEqual(await photosAt(finding), [[JPEG.toString("hex")]]);
    const stored = await fetch(new URL(first.location, url), { headers: credentials });
    assert.ok(JPEG.equals(Buffer.from(await stored.arrayBuffer())));
  });

  await t.test("a repeat may quote its key, and encode its body differently", async () => {
    const key = randomUUID();
    const first = await create(key);
    assert.deepEqual(await send("api/inspections", `{ "site" : "${key}" }`, { key: `"${key}"` }), first);
    assert.equal(await count(key), 1);
  });

  await t.test("requests without a key are all applied", async () => {
    const site = randomUUID();
    for (const _ of [1, 2]) assert.equal((await send("api/inspections", { site })).status, 201);
    assert.equal(await count(site), 2);
  });

  await t.test("a key is refused for another method or path, or if it is too long", async () => {
    const key = randomUUID();
    const body = { site: key, status: 201 };
    const first = await send("probe/write", body, { key });
    assert.equal((await send("probe/write", body, { key, method: "PUT" })).status, 422);
    assert.equal((await create(key)).status, 422);
    assert.equal((await create(key, { key: "k".repeat(256) })).status, 400);
    assert.deepEqual(await send("probe/write", body, { key }), first);
    assert.equal(await count(key), 1);
  });

  await t.test("a cut upload gets 400, stores nothing, and can be repeated with its key", async () => {
    const [key, finding] = [randomUUID(), await newFinding()];
    const upload = beginUpload(`api/findings/${finding}/photos`, key);
    upload.cut();
    assert.match(await upload.answer, /^HTTP\/1.1 400 .*incomplete/s);
    assert.deepEqual(await photosAt(finding), []);
    assert.equal((await send(`api/findings/${finding}/photos`, JPEG, { key })).status, 201);
    assert.deepEqual(await photosAt(finding), [[JPEG.toString("hex")]]);
  });

  await t.test("a cut form is not applied, although Django can parse it", async () => {
    for (const body of [new FormData(), new URLSearchParams()]) {
      const key = randomUUID();
      body.set("site", key);
      body.set("photo", new Blob([JPEG]));
      body.set("note", "n".repeat(1_000));
      const encoded = new Response(body);
      const [type, bytes] = [encoded.headers.get("Content-Type"), Buffer.from(await encoded.arrayBuffer())];
      const upload = beginUpload("probe/sites", key, bytes, type);
      upload.cut();
      assert.match(await upload.answer, /^HTTP\/1.1 408 .*incomplete/s);
      assert.equal(await count(key), 0);
      assert.equal((await send("probe/sites", bytes, { key, headers: { "Content-Type": type } })).status, 201);
      assert.equal(await count(key), 1);
    }
  });

  await t.test("a view set applies POST, PATCH and DELETE once", async () => {
    async function twice(method, path, body) {
      const options = { method, key: randomUUID() };
      const first = await send(path, body, options);
      assert.deepEqual(await send(path, body, options), first);
      return first;
    }
    const [before, after] = [randomUUID(), randomUUID()];
    const path = `probe/sites/${JSON.parse((await twice("POST", "probe/sites", { site: before })).body).id}`;
    assert.equal(JSON.parse((await twice("PATCH", path, { site: after })).body).site, after);
    assert.deepEqual([await count(before), await count(after)], [0, 1]);
    assert.equal((await twice("DELETE", path, "")).status, 204);
    assert.equal(await count(after), 0);
  });

  await t.test("a slow upload holds up no other request", async () => {
    const upload = beginUpload(`api/findings/${await newFinding()}/photos`, randomUUID());
    for (const _ of [1, 2, 3]) assert.equal((await create(randomUUID())).status, 201);
    upload.finish();
    assert.match(await upload.answer, /^HTTP\/1.1 201 /);
  });

  await t.test("an empty, unknown or oversized photo is refused", async () => {
    const finding = await newFinding();
    for (const [bytes, status] of [
      [Buffer.alloc(0), 400],
      [Buffer.from("GIF89a"), 415],
      [Buffer.alloc(10_000_001, JPEG), 413],
    ]) {
      assert.equal((await send(`api/findings/${finding}/photos`, bytes, { key: randomUUID() })).status, status);
    }
    assert.deepEqual(await photosAt(finding), []);
  });

  await t.test("a view that writes and then fails leaves no row, and its answer is not replayed", async () => {
    const key = randomUUID();
    const photos = await sql("select count(*) from inspections_photo");
    for (const status of [400, 409, 503, 500])
      assert.equal((await send("probe/write", { site: key, status }, { key })).status, status);
    assert.deepEqual([await count(key), await sql("select count(*) from inspections_photo")], [0, photos]);
    assert.equal((await send("probe/write", { site: key, status: 201 }, { key })).status, 201);
    assert.equal(await count(key), 1);
  });

  await t.test("concurrent duplicates are applied once, and all get the answer", async () => {
    const key = randomUUID();
    const answers = await Promise.all(
      Array.from({ length: 6 }, () => send("probe/overlap", { site: key, count: 6 }, { key })),
    );
    assert.equal(answers[0].status, 201);
    assert.deepEqual(answers, Array(6).fill(answers[0]));
    assert.equal(await count(key), 1);
  });

  await t.test("another user with the same key gets a record of their own", async () => {
    const key = randomUUID();
    const ids = [await create(key), await supervisor.send("api/inspections", { site: key }, { key })].map(
      ({ body }) => JSON.parse(body).id,
    );
    const rows = await sql(`select id, user_id from inspections_inspection where site = '${key}' order by id`);
    assert.deepEqual(rows, [
      [ids[0], Number(user)],
      [ids[1], Number(supervisor.user)],
    ]);
    assert.equal((await supervisor.send(`api/inspections/${ids[0]}/findings`, { text: "Leak" })).status, 404);
  });

  await t.test("a wrong CSRF token or another user's cookie gets 403, which is not replayed", async () => {
    const key = randomUUID();
    assert.equal((await create(key, { headers: { "X-CSRFToken": "stale" } })).status, 403);
    assert.equal((await create(key, { headers: { ...supervisor.credentials, "Expected-User": user } })).status, 403);
    assert.equal(await count(key), 0);
    assert.equal((await create(key)).status, 201);
  });

  await t.test("an expired session gets 403 even for a known key, and a new session writes each key once", async () => {
    const [applied, unsent] = [randomUUID(), randomUUID()];
    const first = await create(applied);
    await expireSessions();
    for (const key of [applied, unsent]) assert.equal((await create(key)).status, 403);
    const renewed = await signIn(url, "inspector");
    assert.deepEqual(await renewed.send("api/inspections", { site: applied }, { key: applied }), first);
    assert.equal((await renewed.send("api/inspections", { site: unsent }, { key: unsent })).status, 201);
    assert.deepEqual([await count(applied), await count(unsent)], [1, 1]);
  });
});

test("a 429 is not replayed, and a key outlives the server's process", async (t) => {
  const { env, sql } = newDatabase(folder);
  const create = ({ send }, key) => send("api/inspections", { site: key }, { key });
  const throttled = await signIn((await serve(t, `${env} INSPECTIONS_RATE=1/day`)).url, "inspector");
  const first = await create(throttled, "first");
  assert.equal(first.status, 201);
  for (const key of ["first", "second"]) assert.equal((await create(throttled, key)).status, 429);

  // The throttle counts in memory, so another process on the same database starts at zero.
  const free = await signIn((await serve(t, env)).url, "inspector");
  assert.deepEqual(await create(free, "first"), first);
  assert.equal((await create(free, "second")).status, 201);
  assert.deepEqual(await sql("select site from inspections_inspection order by id"), [["first"], ["second"]]);
});

// `replay` and `httpTransport` in a page whose `fetch` and XMLHttpRequest CapacitorHttp has replaced.
// @capacitor/android stays at 9.1, whose `fetch` damages binary bodies. That of 9.2.1 does not.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { packedPackage } from "../js/support/packed.mjs";
import { serve } from "../js/support/server.mjs";
import { host, open } from "../packaging/support/browser.mjs";
import { onAndroid } from "./support/android.mjs";

const APP = fileURLToPath(new URL("fixtures/capacitor", import.meta.url));
const PAGES = {
  "/login": [200, "text/html", "<h1>Sign in</h1>"],
  "/login.json": [200, "application/json", "{}"],
  "/reset": [205, "text/plain", ""],
  "/gone": [404, "text/plain", "No such page"],
};

/** The API is on another origin. It allows that only below /cors, and redirects to `?to=`. */
async function begin(t, { isHttpEnabled = true } = {}) {
  const [received, calls] = [[], []];
  async function answer(request, response) {
    const { pathname, searchParams } = new URL(request.url, api.url);
    const body = await buffer(request);
    if (pathname === "/drop") return response.destroy();
    if (pathname === "/cors")
      response.setHeader("Access-Control-Allow-Origin", "*").setHeader("Access-Control-Allow-Headers", "*");
    if (request.method === "OPTIONS") return response.end();
    if (searchParams.has("to")) return response.writeHead(302, { Location: searchParams.get("to") }).end();
    const [status, type, text] = PAGES[pathname] ?? [200, "application/json", '{"id":7}'];
    if (request.method !== "GET")
      received.push({
        type: request.headers["content-type"],
        digest: createHash("sha256").update(body).digest("base64"),
        text: String(body),
      });
    return response.writeHead(status, { "Content-Type": type }).end(text);
  }
  const api = await serve({ handle: (request, response) => Boolean(answer(request, response)) });
  t.after(api.close);
  const page = await open(t, await host(t, APP, { mounts: { "/pkg/": await packedPackage() } }), {
    before: onAndroid({ isHttpEnabled, calls }),
  });
  await page.evaluate(`globalThis.api = "${api.url}"; globalThis.JSON_TYPE = { "Content-Type": "application/json" }`);
  return { page, received, calls };
}

const FORM =
  '(() => { const form = new FormData(); form.set("note", "Größe"); form.set("photo", new File([binary(SIZE)], "a.jpg")); return form; })()';
const BODIES = {
  "small JSON": `{ headers: JSON_TYPE, body: '{ "text": "Größe 😀", "id": 12345678901234567890, "price": 1.0 }' }`,
  "JSON of 1 MiB or more": '{ headers: JSON_TYPE, body: JSON.stringify({ text: "é".repeat(600_000) }) }',
  "JSON that is a string": `{ headers: JSON_TYPE, body: '"7"' }`,
  "text with a byte order mark": '{ method: "PUT", body: "\\ufeffa\\r\\nb" }',
  "a URL-encoded form": '{ body: new URLSearchParams({ a: "b c&d" }) }',
  "a small File": '{ body: new File([binary(1_000)], "a.jpg", { type: "image/jpeg" }) }',
  "a large File": '{ body: new File([binary(3_000_000)], "a.jpg", { type: "image/jpeg" }) }',
  "a small FormData": `{ body: ${FORM.replace("SIZE", "1_000")} }`,
  "a large FormData": `{ body: ${FORM.replace("SIZE", "2_000_000")} }`,
  "bytes without a Content-Type": "{ body: binary(1_000) }",
  "a DELETE with a body": '{ method: "DELETE", body: binary(10) }',
  "no body": "{}",
};
const OPTIONS = {
  "no options": "{}",
  "`progress`": "{ progress: true }",
  "`request`": "{ request: (request) => new Request(api + 'moved', request) }",
  "a `fetch` that wraps the global one": "{ fetch: (input, init) => fetch(input, init) }",
};

test("the patched fetch alone sends {} for a Blob", async (t) => {
  const { page, received } = await begin(t);
  await page.evaluate('fetch(api, { method: "POST", body: new Blob(["photo"], { type: "image/jpeg" }) })');
  assert.equal(received[0].text, "{}");
});

for (const [how, options] of Object.entries(OPTIONS)) {
  test(`with ${how}, each kind of body arrives byte for byte`, async (t) => {
    const { page, received, calls } = await begin(t);
    for (const [what, init] of Object.entries(BODIES)) {
      const { state, lastError, result, type, digest } = await page.evaluate(`send(api, ${init}, ${options})`);
      assert.deepEqual([state, result?.body], ["done", { id: 7 }], `${what}: ${lastError}`);
      const expectedType = type ?? (what === "no body" ? undefined : "application/octet-stream");
      assert.deepEqual(
        received.splice(0).map((request) => [request.type, request.digest]),
        [[expectedType, digest]],
        what,
      );
      // iOS sets the headers in any order, so those that differ only in case must agree.
      const types = Object.entries(calls.pop().headers).filter(([name]) => name.toLowerCase() === "content-type");
      for (const [, value] of types) assert.equal(value, expectedType, what);
    }
    page.check();
  });
}

test("a body that can't cross the bridge fails unsent, and the error says why", async (t) => {
  const { page, calls } = await begin(t);
  for (const [init, why] of [
    ["{ headers: JSON_TYPE, body: binary(10) }", /its body is not UTF-8/],
    ["{ body: new Blob([new Uint8Array(2 ** 25 + 1)]) }", /its body has 33554433 bytes/],
    ['{ method: "OPTIONS", body: "a" }', /drops the body of an OPTIONS request/],
  ]) {
    const { state, lastError, mayBeApplied } = await page.evaluate(`send(api, ${init})`);
    assert.deepEqual([state, mayBeApplied], ["failed", false]);
    assert.match(lastError, why);
    assert.match(lastError, /fetch: window\.CapacitorWebFetch/);
  }
  assert.deepEqual(calls, []);
});

for (const [how, isHttpEnabled, options] of [
  ["with `fetch: CapacitorWebFetch`", true, "{ fetch: window.CapacitorWebFetch }"],
  [
    "with CapacitorHttp off and `fetch` wrapped by another library",
    false,
    "(globalThis.fetch = (...call) => CapacitorWebFetch(...call), {})",
  ],
]) {
  test(`${how}, the web view sends a body of any size`, async (t) => {
    const { page, received, calls } = await begin(t, { isHttpEnabled });
    const { state, digest } = await page.evaluate(
      `send(api + "cors", { body: new Blob([new Uint8Array(2 ** 25 + 1)]) }, ${options})`,
    );
    assert.deepEqual([state, received.map((request) => request.digest), calls], ["done", [digest], []]);
  });
}

test("a redirect to a sign-in page does not count as done", async (t) => {
  const { page } = await begin(t);
  for (const [to, options] of [
    ["/login", "{}"],
    ["/login.json", "{}"],
    ["/?signIn", "{}"],
    ["/login", "{ progress: true }"],
    ["/login", OPTIONS["a `fetch` that wraps the global one"]],
  ]) {
    const { state, lastError, mayBeApplied } = await page.evaluate(
      `send(api + "?to=${to}", { body: "a" }, ${options})`,
    );
    assert.deepEqual([state, mayBeApplied], ["failed", true], `${to} with ${options}`);
    assert.ok(lastError.includes("redirected the request to") && lastError.includes(to), lastError);
  }
});

test('`onResponse` sees `redirected`, `url` and "opaqueredirect" as in a browser', async (t) => {
  const { page } = await begin(t);
  const seen = (path, init) =>
    page.evaluate(`new Promise((resolve) => send(api + "${path}", ${init}, {
    onResponse: ({ redirected, url, type }) => resolve([redirected, new URL(url).pathname, type === "opaqueredirect"]),
  }))`);
  assert.deepEqual(await seen("notes?filter[a]=b%20c#top", "{}"), [false, "/notes", false]);
  assert.deepEqual(await seen("notes?to=/login", "{}"), [true, "/login", false]);
  assert.deepEqual(await seen("notes?to=/login", '{ redirect: "manual" }'), [false, "/notes", true]);
});

test("a 205, for which the bridge can't make a Response, is done", async (t) => {
  const { page } = await begin(t);
  const { state, result } = await page.evaluate('send(api + "reset", { body: "a" })');
  assert.deepEqual([state, result.status], ["done", 205]);
});

test("a native failure is retried, and its text does not blame CORS", async (t) => {
  const { page } = await begin(t);
  const { state, lastError } = await page.evaluate('send(api + "drop", { body: "a" })');
  assert.equal(state, "retrying");
  assert.match(lastError, /Failed to connect: the server can't be reached\.$/);
});

/** Sends one message through `httpTransport`. Resolves with what the transmission queue and the error queue then say. */
const transmit = (page, options, body) =>
  page.evaluate(`(async () => {
  const broker = await PocketBroker.openBroker(crypto.randomUUID(), { definitions: { queues: { here: {} } } });
  for (const type of ["message-failed", "transmission-failed"]) broker.addEventListener(type, () => {});
  await (await broker.beginDialog({ from: "here", to: "There" })).send("DEFAULT", ${body});
  await broker.route({ service: "There", transport: PocketBroker.httpTransport(${options}) });
  await broker.transmit();
  return JSON.stringify([await broker.transmissionQueue().toArray(), await broker.select("error").toArray()]);
})()`);

test("`httpTransport` sends bytes, a Blob and a Request intact, and refuses what can't be sent", async (t) => {
  const { page, received } = await begin(t);
  const digest = await page.evaluate("digest(binary(500))");
  const request = '() => new Request(api, { method: "PUT", body: binary(500) })';
  for (const [options, body] of [
    ["{ url: api }", "binary(500)"],
    ["{ url: api }", "new Blob([binary(500)])"],
    [`{ url: api, request: ${request} }`, "1"],
  ]) {
    assert.equal(await transmit(page, options, body), "[[],[]]");
    assert.deepEqual(
      received.splice(0).map((one) => one.digest),
      [digest],
    );
  }
  assert.match(
    await transmit(page, "{ url: api, headers: JSON_TYPE }", "binary(500)"),
    /^\[\[.*its body is not UTF-8.*\],\[\]\]$/,
  );
  assert.deepEqual(received, []);
});

test("the envelope protocol retries after a redirect, whatever the page behind it answers", async (t) => {
  const { page } = await begin(t);
  assert.match(
    await transmit(page, '{ url: api + "?to=/gone", protocol: "envelope" }', "1"),
    /redirects are not followed/,
  );
});

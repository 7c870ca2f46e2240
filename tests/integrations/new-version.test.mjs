// "When your own code changes" in docs/upgrading.md, with two versions of an app in two tabs of one origin.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { before, test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { host, open, outputOf } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

let folder;
before(async () => {
  folder = await project("fixtures/new-version");
  await run(folder, "vite build");
});

/** A tab of each version, neither started. `api.attempts` has every request, and `api.applied` those that `api.status` answered with 200. */
async function setUp(t) {
  const api = Object.assign(new EventEmitter(), { attempts: [], applied: [], status: () => 200 });
  async function answer(request, response) {
    const { "idempotency-key": key, "api-version": version } = request.headers;
    const attempt = { url: request.url, key, version, body: await text(request) };
    const status = api.status(attempt);
    api.attempts.push(attempt);
    if (status === 200) api.applied.push(`${attempt.url} ${attempt.body}`);
    response.writeHead(status).end();
    api.emit("attempt");
  }
  const url = await host(t, join(folder, "dist"), {
    handle: (request, response) => request.method === "POST" && Boolean(answer(request, response)),
  });
  const options = { allow: ["503", "another tab opened it with a newer version"] };
  const v1 = await open(t, `${url}v1.html`, options);
  const v2 = await openPage(v1.browserContext(), `${url}v2.html`, options);
  return { api, v1, v2 };
}

/** Calls `script` in a tab, with the tab's globals: `app`, `pb`, the validators and, after `start` or `define`, `broker`. */
const inTab = (page, script, ...values) => page.evaluate(`(${script})(globalThis, ...${JSON.stringify(values)})`);
const start = (page) =>
  inTab(page, async (tab) => {
    tab.broker = await tab.app.start();
  });
const save = (page, note) => inTab(page, ({ app, broker }, body) => app.save(broker, body), note);
const stage = (page, queue, note) =>
  inTab(
    page,
    async ({ pb }, name, body) => (await pb.openOutbox("notes")).enqueue(name, body, { key: body.id }),
    queue,
    note,
  );
const relay = (page) => inTab(page, ({ broker }) => broker.relay().idle());
const pending = (page, queue) => inTab(page, ({ broker }, name) => broker.pending(name).toArray(), queue);

/** Opens the broker without handlers, for a version that breaks a rule. A queue's `body` names a validator. */
const define = (page, queues) =>
  inTab(
    page,
    async (tab, named) => {
      for (const options of Object.values(named)) if (options.body) options.body = tab[options.body];
      tab.broker = await tab.pb.openBroker("notes", { definitions: { queues: named } });
      for (const event of ["message-failed", "critical-error"]) tab.broker.addEventListener(event, () => {});
    },
    queues,
  );

async function until(api, isReached) {
  const signal = AbortSignal.timeout(30_000);
  while (!isReached()) await once(api, "attempt", { signal });
}

const storeRequest = (page, url, body, version) =>
  inTab(
    page,
    async ({ pb, broker }, ...[to, content, number]) => {
      const request = new Request(to, { method: "POST", body: content, headers: { "Api-Version": number } });
      return broker.enqueue("requests", await pb.toStoredRequest(request));
    },
    url,
    body,
    version,
  );

test("either version sends the other's stored request unchanged, unless the option `headers` overrides its version", async (t) => {
  const { api, v1, v2 } = await setUp(t);
  for (const page of [v1, v2]) await define(page, { requests: {} });
  const drain = (page, options) =>
    inTab(page, ({ pb, broker }, given) => broker.drain("requests", pb.replay(given)), options);
  await storeRequest(v1, "/api/notes", "old", "1");
  await drain(v2, {});
  await storeRequest(v2, "/api/pages", "new", "2");
  await drain(v1, {});
  await storeRequest(v1, "/api/notes", "old", "1");
  await drain(v2, { headers: { "Api-Version": "2" } });
  assert.deepEqual(
    api.attempts.map(({ url, body, version }) => `${url} ${body} ${version}`),
    ["/api/notes old 1", "/api/pages new 2", "/api/notes old 2"],
  );
});

test("a request that the new version rewrites reaches the server with one key and two bodies", async (t) => {
  const { api, v1, v2 } = await setUp(t);
  for (const page of [v1, v2]) await define(page, { requests: {} });
  const id = await storeRequest(v1, "/api/notes", "old", "1");
  api.status = () => (api.attempts.length === 0 ? 503 : 200);
  await inTab(v1, ({ pb, broker }) => broker.drain("requests", pb.replay()));
  await inTab(v2, async ({ pb, broker }) => {
    await broker.retryNow("requests");
    await broker.drain(
      "requests",
      pb.replay({ request: ({ url }) => new Request(url, { method: "POST", body: "new" }) }),
    );
  });
  assert.deepEqual(
    api.attempts.map(({ key, body }) => [key, body]),
    [
      [id, "old"],
      [id, "new"],
    ],
  );
});

test("the new version sends old messages, queued and staged, once and before its own of the same key", async (t) => {
  const { api, v1, v2 } = await setUp(t);
  api.status = ({ url }) => (url === "/api/v1/notes" ? 503 : 200);
  await start(v1);
  await save(v1, { id: 7, text: "queued" });
  await stage(v1, "notes", { id: 7, text: "staged" });
  await until(api, () => api.attempts.length > 0);
  await v1.close();

  await start(v2);
  await relay(v2);
  await save(v2, { id: 7, lines: ["new"] });
  assert.deepEqual(
    (await pending(v2, "notes2")).map(({ blockedBy }) => blockedBy !== null),
    [true],
  );
  api.status = () => 200;
  await inTab(v2, ({ broker }) => broker.retryNow("notes"));
  await until(api, () => api.applied.length === 3);
  assert.deepEqual(api.applied, [
    '/api/v1/notes {"id":7,"text":"queued"}',
    '/api/v1/notes {"id":7,"text":"staged"}',
    '/api/v2/notes {"id":7,"lines":["new"]}',
  ]);
  assert.equal(new Set(api.attempts.map(({ key }) => key)).size, 3);
  await v2.close();
});

test("an old tab handles a new shape in its own queue without validating it, and leaves a new queue alone", async (t) => {
  const { api, v1, v2 } = await setUp(t);
  await start(v1);
  await define(v2, { notes: { body: "noteV2" }, notes2: { body: "noteV2" } });
  await save(v2, { id: 1, lines: ["new queue"] });
  await inTab(v2, ({ broker }) => broker.enqueue("notes", { id: 2, lines: ["old queue"] }));
  await until(api, () => api.applied.length > 0);
  assert.deepEqual(api.applied, ['/api/v1/notes {"id":2,"lines":["old queue"]}']);
  assert.equal((await pending(v2, "notes2")).length, 1);
});

test("a queue that the new version omits keeps its messages, and an omitted option its value", async (t) => {
  const { v1, v2 } = await setUp(t);
  await define(v1, { notes: {}, drafts: { maxLength: 1 } });
  await save(v1, { id: 1, text: "old" });
  await v1.close();
  await define(v2, { renamed: {}, drafts: {} });
  assert.deepEqual(
    (await pending(v2, "notes")).map(({ state }) => state),
    ["ready"],
  );
  assert.equal(
    await inTab(v2, ({ broker }) => broker.enqueueMany("drafts", [1, 2]).catch(({ code }) => code)),
    "QueueFull",
  );
});

test("a changed validator fails the other version's staged message for good, whichever tab relays it", async (t) => {
  const { v1, v2 } = await setUp(t);
  await define(v1, { notes: { body: "noteV1" } });
  await define(v2, { notes: { body: "noteV2" } });
  for (const [stager, relayer, note, error] of [
    [v1, v2, { text: "old" }, /lines are missing/],
    [v2, v1, { lines: ["new"] }, /text is missing/],
  ]) {
    await stage(stager, "notes", note);
    await inTab(relayer, async ({ broker }) => {
      const running = broker.relay();
      await running.idle();
      await running.stop();
    });
    assert.equal(await inTab(stager, ({ broker }) => broker.retryNow("notes")), 0);
    const rows = await pending(stager, "notes");
    assert.deepEqual(
      rows.map(({ state, body }) => [state, body]),
      [["failed", note]],
    );
    assert.match(rows[0].lastError, error);
    await inTab(stager, ({ broker }) => broker.cancel("notes", {}));
  }
});

test("an old tab's relay fails a message staged for a queue that is not defined yet, and leaves it staged once it is", async (t) => {
  const { api, v1, v2 } = await setUp(t);
  await define(v1, { notes: { body: "noteV1" } });
  await stage(v2, "notes2", { id: 1, lines: ["early"] });
  await relay(v1);
  await start(v2);
  assert.deepEqual(
    (await pending(v2, "notes2")).map(({ state }) => state),
    ["failed"],
  );
  await inTab(v2, ({ broker }) => broker.returnToSource({ failedQueue: "notes2" }));
  await until(api, () => api.applied.length === 1);

  // While it is open, the new version's broker relays at once.
  await inTab(v2, async ({ broker }) => {
    while ((await broker.pending("notes2").count()) > 0);
    await broker.close();
  });
  await stage(v2, "notes2", { id: 2, lines: ["late"] });
  await assert.rejects(relay(v1), /validator/);
  await start(v2);
  await until(api, () => api.applied.length === 2);
  assert.deepEqual(api.applied, [
    '/api/v2/notes {"id":1,"lines":["early"]}',
    '/api/v2/notes {"id":2,"lines":["late"]}',
  ]);
});

test("a newer storage format closes the open tab's broker, and this version cannot open it again", async (t) => {
  const { v1: other, v2 } = await setUp(t);
  await start(v2);
  // No later build exists, so this raises the database's version as one would.
  await other.evaluate(async () => {
    const { version } = (await indexedDB.databases()).find(({ name }) => name === "notes");
    const request = indexedDB.open("notes", version + 1);
    await new Promise((onsuccess, onerror) => Object.assign(request, { onsuccess, onerror }));
    request.result.close();
  });
  await v2.bringToFront();
  assert.equal(await outputOf(v2), "Reload the page.");
  assert.equal(
    await inTab(v2, ({ app, broker }) => app.save(broker, { id: 1, lines: [] }).catch(({ code }) => code)),
    "Closed",
  );
  await v2.reload();
  assert.equal(await inTab(v2, ({ app }) => app.start().catch(({ code }) => code)), "VersionTooNew");
});

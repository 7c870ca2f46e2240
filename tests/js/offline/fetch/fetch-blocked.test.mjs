// Answers that the browser hides or refuses must not make a write repeat for ever.
import assert from "node:assert/strict";
import { test } from "node:test";
import { api, origins, settle } from "../../fixtures/fetch-origins.mjs";

const post = (page, ...call) => page.evaluate(`post(...${JSON.stringify(call)}).catch(({ name }) => name)`);

test("a write whose answer is blocked fails after at most four requests, and the next one goes", async (t) => {
  const site = await origins(t);
  const page = await site.open({ idempotencyKey: false });
  for (const [url, init, reason] of [
    [api(303, { Location: site.forbidding + api(200) }), {}, /redirect.*CORS/],
    [api(307, { Location: site.allowing + api() }), { mode: "same-origin", headers: { "X-CSRF": "t" } }, /same-origin/],
    [site.forbidding + api(), {}, /does not allow this page to read/],
  ]) {
    assert.equal(await post(page, "a", init, url), 202);
    await post(page, "b");
    const [{ mayBeApplied, lastError }, ...others] = await settle(page);
    assert.match(lastError, reason);
    assert.deepEqual([mayBeApplied, others, site.bodies().join("")], [true, [], "aaaab"]);
    assert.ok(site.received.splice(0).every(({ server }) => server !== "open"));
    await page.evaluate("offline.cancel({})");
  }
  await page.evaluate(`import("/pkg/dist/fetch.js").then(({ createOfflineFetch }) =>
    void createOfflineFetch("notes", { match: "/api/", fetch: (url, init) => fetch(url, init) }))`);
  await post(page, "a", {}, api(303, { Location: site.forbidding + api(200) }));
  assert.deepEqual([(await settle(page)).length, site.bodies().join("")], [1, "aaaa"], "with the option fetch");
});

test('after an outage, a redirect is still followed and a no-cors form arrives once; redirect: "error" rejects', async (t) => {
  const site = await origins(t);
  const page = await site.open();
  const redirecting = api(303, { Location: api() });
  site.isDown = true;
  await post(page, "a", {}, redirecting);
  await post(page, "b", { mode: "no-cors" }, site.forbidding + api(200));
  for (let attempts = 0; attempts < 5; attempts += 1) assert.equal(await page.evaluate("offline.flush()"), 2);
  site.isDown = false;
  assert.deepEqual(await settle(page), []);
  assert.equal(await post(page, "c", { redirect: "error" }, redirecting), "TypeError");
  assert.deepEqual([await settle(page), site.bodies()], [[], ["a", "b", "c"]]);
});

test("the repeats stop when `headers` finds another user", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  await page.evaluate(async () => {
    const { createOfflineFetch } = await import("/pkg/dist/fetch.js");
    let calls = 0;
    // The first call is for the write's user.
    const headers = () => (++calls > 3 ? Promise.reject(new DOMException("Another user", "RetryLater")) : {});
    createOfflineFetch("notes", { match: "/api/", headers });
  });
  await post(page, "a", {}, api(303, { Location: site.forbidding + api(200) }));
  assert.deepEqual([await page.evaluate("offline.flush()"), site.bodies()], [1, ["a", "a"]]);
});

test("a network error after an answer is not repeated at once, although `onResponse` has thrown", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  await page.evaluate(
    async (paths) => {
      const { openBroker, RetryLater } = await import("/pkg/dist/index.js");
      const { replay } = await import("/pkg/dist/http.js");
      const broker = await openBroker("own", { definitions: { queues: { requests: {} } } });
      await broker.enqueue("requests", { url: location.href, method: "POST", headers: {} });
      for (const path of paths) {
        const request = () => new Request(path, { method: "POST", body: "a" });
        await broker.drain("requests", replay({ request, onResponse: () => Promise.reject(new RetryLater(60_000)) }));
        await broker.retryNow("requests");
      }
    },
    [api(500), api(303, { Location: site.forbidding + api(200) })],
  );
  assert.deepEqual(site.bodies(), ["a", "a"]);
});

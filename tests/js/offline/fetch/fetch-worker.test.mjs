// The fetch entry in a service worker: it stores no attempt a second time, and sends nothing as another user.
import assert from "node:assert/strict";
import { test } from "node:test";
import { api, control, intercepting, origins, settle, start } from "../../fixtures/fetch-origins.mjs";
import { untilUnsent } from "../../fixtures/fetch-site.mjs";

for (const options of [{}, { idempotencyKey: false }]) {
  test(`a page's attempts pass through the worker, once and in order, with ${JSON.stringify(options)}`, async (t) => {
    const site = await origins(t);
    const page = await site.open(options);
    // Without its engine, the worker leaves every retry to the page.
    await control(site, page, intercepting({ ...options, wasm: "/fixtures/empty.html" }));
    assert.equal(await page.evaluate('post("0")'), 201);
    site.isDown = true;
    for (const body of "abcde")
      assert.equal(
        await page.evaluate(`fetch("${api()}", { method: "POST", body: "${body}" }).then(({ status }) => status)`),
        202,
      );
    assert.equal(await page.evaluate("offline.flush()"), 5);
    site.isDown = false;
    assert.deepEqual([await settle(page), site.bodies().join("")], [[], "0abcde"]);
  });
}

test("a form's navigation follows its redirect, and another site's form keeps its origin", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  await control(site, page, intercepting());
  const action = site.own + api(303, { Location: "/fixtures/empty.html" });
  for (const from of [site.own, site.forbidding]) {
    await page.goto(`${from}/fixtures/blank.html`);
    await Promise.all([
      page.waitForNavigation(),
      page.evaluate(
        `document.body.innerHTML = '<form method="post" action="${action}"><input name="a" value="1">'; document.forms[0].submit()`,
      ),
    ]);
    assert.deepEqual(
      [
        await page.evaluate("location.href"),
        site.received.splice(0).map(({ body, headers }) => [body, "idempotency-key" in headers]),
      ],
      [`${site.own}/fixtures/empty.html`, [["a=1", from === site.own]]],
    );
  }
});

test("after a page's close, the worker stores no more writes under that name", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  await control(site, page, intercepting());
  await page.evaluate("offline.close()");
  assert.equal(await page.evaluate(`fetch("${api(503)}", { method: "POST" }).then(({ status }) => status)`), 503);
});

/** A worker in which a message names the user, and stands for a `sync` event. */
const PER_USER = `let user;
handleSync(() => createOfflineFetch(user, options).broker(), { tag: "test" });
addEventListener("message", ({ data, source }) => {
  user = data;
  const waitUntil = (work) => work.catch(() => {}).then(() => source.postMessage("ended"));
  dispatchEvent(Object.assign(new Event("sync"), { tag: "test", waitUntil }));
});`;

const syncAs = (page, user) =>
  page.evaluate(
    (user) =>
      new Promise((resolve) => {
        navigator.serviceWorker.onmessage = () => resolve();
        navigator.serviceWorker.controller.postMessage(user);
      }),
    user,
  );

const NO_ENGINE = { wasm: "/fixtures/empty.html" };

/** The user A has a queued write, which the worker has tried to send. */
async function withBacklog(t) {
  const site = await origins(t);
  const page = await site.open(NO_ENGINE, "A");
  await control(site, page, PER_USER);
  site.isDown = true;
  await page.evaluate('post("of A")');
  await syncAs(page, "A");
  return { site, page };
}

test("after a page's close, the worker sends nothing of that name until a page creates it again", async (t) => {
  const { site, page } = await withBacklog(t);
  await page.evaluate("offline.close()");
  await syncAs(page, "A");
  site.isDown = false;
  await syncAs(page, "A");
  assert.deepEqual(site.bodies(), []);
  await start(page, NO_ENGINE, "A");
  await syncAs(page, "A");
  await site.until(() => site.received[0]);
  assert.deepEqual(site.bodies(), ["of A"]);
});

test("when handleSync's function gives another user's broker, the worker sends only that user's writes", async (t) => {
  const { site, page } = await withBacklog(t);
  await start(page, NO_ENGINE, "B");
  await page.evaluate('post("of B")');
  await syncAs(page, "B");
  site.isDown = false;
  await syncAs(page, "B");
  await untilUnsent(page, (rows) => rows?.length === 0);
  const observer = await site.open({}, "observer");
  await observer.evaluate(async () => {
    const { openBroker, watch } = await import("/pkg/dist/index.js");
    for await (const row of watch(await openBroker("A"), (views) => views.pending("requests").first()))
      if (/waits for its user/.test(row?.lastError)) return;
  });
  assert.deepEqual(site.bodies(), ["of B"]);
});

// A write that is made as its page is left arrives or is stored, and passes no backlog. fetch-parity has the single write to a healthy server.
import assert from "node:assert/strict";
import { test } from "node:test";
import { api, origins, settle, start } from "../../fixtures/fetch-origins.mjs";

const WAYS = {
  navigates: (page, site) => page.goto(`${site.own}/fixtures/empty.html`),
  reloads: (page) => page.reload(),
  closes: (page) => page.close(),
};
const NO_ENGINE = { wasm: "/fixtures/empty.html" };
const onPageHide = (page, code) =>
  page.evaluate(`addEventListener("pagehide", () => { const init = { keepalive: true }; ${code} })`);

for (const [way, leave] of Object.entries(WAYS)) {
  test(`the page ${way}: the first of five writes arrives at once, and the others follow in order`, async (t) => {
    const site = await origins(t);
    const page = await site.open();
    await onPageHide(page, 'for (const body of "abcde") post(body, init)');
    await leave(page, site);
    await site.until(() => site.received[0]);
    await settle(await site.open());
    assert.match(site.bodies().join(""), /^aa?bcde$/);
  });

  test(`the page ${way}: a write without a key arrives once`, async (t) => {
    const site = await origins(t);
    const page = await site.open({ idempotencyKey: false });
    await onPageHide(page, 'post("a", init)');
    await leave(page, site);
    await settle(await site.open());
    assert.deepEqual(site.bodies(), ["a"]);
  });

  test(`the page ${way}: Blobs, which it can't store, all go at once`, async (t) => {
    const site = await origins(t);
    const page = await site.open();
    await onPageHide(page, 'for (const body of "ab") post(new Blob([body]), init)');
    await leave(page, site);
    await site.until(() => site.received[1]);
    assert.deepEqual(site.bodies().sort(), ["a", "b"]);
  });

  test(`the page ${way}: a write is stored if the server is down`, async (t) => {
    const site = await origins(t);
    const page = await site.open();
    site.isDown = true;
    await onPageHide(page, 'post("a", init)');
    await leave(page, site);
    assert.equal(await (await site.open(NO_ENGINE)).evaluate("offline.flush()"), 1);
  });

  test(`the page ${way}: writes that are too large for keepalive are stored`, async (t) => {
    const site = await origins(t);
    const page = await site.open();
    await onPageHide(page, 'post("a".repeat(2 ** 20), init); post(new Uint8Array(1_500_000).fill(200), init)');
    await leave(page, site);
    await settle(await site.open());
    assert.ok(site.bodies().join() === ["a".repeat(2 ** 20), "\xc8".repeat(1_500_000)].join());
  });

  for (const [kind, code] of Object.entries({
    text: 'post("b", init)',
    bytes: 'post(new TextEncoder().encode("b"), init)',
  })) {
    test(`the page ${way}: a write of ${kind} stays behind a backlog`, async (t) => {
      const site = await origins(t);
      const page = await site.open(NO_ENGINE);
      site.isDown = true;
      await page.evaluate('post("a")');
      site.isDown = false;
      await onPageHide(page, code);
      await leave(page, site);
      await settle(await site.open());
      assert.deepEqual(site.bodies(), ["a", "b"]);
    });
  }
}

test("a page that returns from the back/forward cache sends its write, and then sends directly again", async (t) => {
  const site = await origins(t);
  const page = await site.open({ idempotencyKey: false });
  await onPageHide(page, 'globalThis.saved = post("a", init)');
  assert.equal(await page.evaluate('dispatchEvent(new Event("pagehide")), saved'), 202);
  await page.evaluate('dispatchEvent(new Event("pageshow"))');
  await settle(page);
  assert.deepEqual(
    [
      await page.evaluate('post("b")'),
      site.bodies(),
      await page.evaluate("Object.values(localStorage).filter((item) => item.includes('/api/'))"),
    ],
    [201, ["a", "b"], []],
  );
});

test("a page that is left stores a write with its user, and sends one with a password without storing it", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  const stored = await page.evaluate(async (url) => {
    const { createOfflineFetch } = await import("/pkg/dist/fetch.js");
    const headers = () => ({ Authorization: `Bearer e30.${btoa('{"sub":"ann"}')}.x` });
    const offline = createOfflineFetch("notes", { match: "/api/", headers, idempotencyKey: false });
    addEventListener("pagehide", () => {
      for (const body of ['{"password":"hunter2"}', "a"]) offline.fetch(url, { method: "POST", body, keepalive: true });
    });
    dispatchEvent(new Event("pagehide"));
    for (let turns = 0; turns < 100; turns += 1) await undefined;
    return Object.values(localStorage).filter((item) => item.includes("/api/"));
  }, api());
  assert.deepEqual(
    stored.map((item) => JSON.parse(item)[0].request).map(({ body, subject }) => [body, subject]),
    [["a", "ann"]],
  );
  await site.until(() => site.received[0]);
  assert.deepEqual(site.bodies(), ['{"password":"hunter2"}']);
});

test("tabs that stay open send the writes of one that is left, once", async (t) => {
  const site = await origins(t);
  const pages = [await site.open(), await site.open(), await site.open({ idempotencyKey: false })];
  await onPageHide(pages[2], 'for (const body of "ab") post(body)');
  await pages.pop().reload();
  await site.until(() => site.received[1]);
  for (const page of pages) await settle(page);
  assert.deepEqual(site.bodies(), ["a", "b"]);
});

test("a page that is left while it creates its database does not block the next page", async (t) => {
  const site = await origins(t);
  const page = await site.open();
  await Promise.all([
    page.waitForNavigation(),
    page.evaluate(async () => {
      const { createOfflineFetch } = await import("/pkg/dist/fetch.js");
      addEventListener("pagehide", () => createOfflineFetch("new", { match: "/api/" }));
      setTimeout(() => location.assign("?next"));
    }),
  ]);
  await start(page, {}, "new");
  site.isDown = true;
  assert.equal(await page.evaluate('post("kept")'), 202);
});

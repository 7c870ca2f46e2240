/** Requests that are stored offline and sent later: by a page alone, and by the worker of docs/service-worker.md that intercepts a page's requests. */
import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { serveOrders } from "../../fixtures/order-server.mjs";
import { serveFaulty } from "../../fixtures/faulty-server.mjs";
import { address, allowErrors, browserName, newPage, packageDirectory, scripts } from "../../fixtures/harness.mjs";
import { proxyTo } from "../../fixtures/tcp-proxy.mjs";
import { ROOT } from "../../support/paths.mjs";

const TIMEOUT = 90_000;

const folder = await mkdtemp(join(tmpdir(), "pocket-broker-outbox-"));
const server = await serveFaulty({ file: join(folder, "answers.jsonl"), handle: ({ body }) => ({ messageType: "Confirmed", body }) });
const network = await proxyTo(server.url);
after(async () => {
  await network.close();
  await server.close();
  await rm(folder, { recursive: true });
});
allowErrors(network.url);

/** As an application's bundler does it: the package is found by its name. */
async function offer() {
  if (scripts.size > 0) return;
  const { build } = createRequire(join(ROOT, "pkg/"))("esbuild");
  const { outputFiles } = await build({
    entryPoints: [join(ROOT, "tests/js/fixtures/intercepting-worker.js")], bundle: true, write: false, logLevel: "error",
    // A classic worker, for browsers that know no other.
    format: "iife", define: { "import.meta.url": "location.href" },
    alias: { "pocket-broker/fetch": join(packageDirectory, "dist/fetch.js"), "pocket-broker/service-worker": join(packageDirectory, "dist/service-worker.js") },
  });
  scripts.set("/sw.js", outputFiles[0].text);
}

const done = () => server.accepted.map(({ body }) => body.n);

// Reports: GoogleChrome/workbox#2386
test("without a worker, requests that were stored offline arrive on reconnect", { timeout: TIMEOUT }, async () => {
  const code = await readFile(join(ROOT, "tests/js/fixtures/outbox-short.js"), "utf8");
  server.accepted.length = 0;
  server.fault(() => undefined);
  network.cut();
  const page = await newPage();
  await page.step(async (h, pb, { code, url }) => {
    h.afterwards(() => pb.deleteBroker("outbox"));
    const { fetchLater } = await import(URL.createObjectURL(new Blob([code], { type: "text/javascript" })));
    for (const n of [1, 2]) h.match(await fetchLater(`${url}/orders`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ n }) }), /^[0-9a-f-]{36}$/);
    const broker = await h.open({}, "outbox");
    await h.until(async () => (await broker.select("requests").first()).lastError !== null, "an attempt");
  }, { code, url: network.url });
  assert.deepEqual(done(), []);
  await network.restore();
  await page.step(async (h) => {
    dispatchEvent(new Event("online"));
    const broker = await h.open({}, "outbox");
    await h.until(async () => (await broker.count("requests")) === 0, "an empty outbox", 30_000);
  });
  assert.deepEqual(done(), [1, 2]);
  await page.cleanUp();
  await page.close();
});

/**
 * A test on an origin of its own, which serves the application and takes its orders. `prepare(site)` runs before the worker is registered.
 * The body gets a page that the worker controls, and the site of order-server.mjs.
 */
function onSite(title, body, { prepare = () => {}, skip = false } = {}) {
  test(title, { timeout: TIMEOUT, skip }, async () => {
    await offer();
    const site = await serveOrders();
    allowErrors(`${site.url}/orders`);
    prepare(site);
    const page = await newPage();
    try {
      await visit(page, site.url);
      await page.step(async () => {
        await navigator.serviceWorker.register("/sw.js");
        await navigator.serviceWorker.ready;
      });
      await page.reload();
      await page.step(async (h) => {
        await h.until(() => navigator.serviceWorker.controller, "a worker that controls the page");
      });
      await body(page, site);
    } finally {
      await page.close().finally(site.close);
    }
  });
}

async function visit(page, origin) {
  await page.page.goto(`${origin}/fixtures/blank.html`);
  await page.ready();
}

/** Gives the status, or the name of the error. */
const post = (page, body) => page.step((h, _, body) => fetch("/orders", { method: "POST", body }).then(({ status }) => status, ({ name }) => name), body);

/** Submits a form and gives the text that it leads to. The target is an iframe, because WebKit's driver cannot read a page without errors.js. */
const submit = (page, dish) => page.step((h, _, dish) => {
  document.body.innerHTML += `<iframe name=result></iframe><form method=post action=/orders target=result><input name=dish value=${dish}></form>`;
  document.querySelector("form").submit();
  const frame = document.querySelector("iframe");
  return h.until(() => frame.contentDocument?.readyState === "complete" && frame.contentDocument.body?.textContent, "the form's result", 30_000);
}, dish);

/** Creates the page's offline fetch, which sends what the worker has queued. Gives the number of requests that are left. */
const flush = (page) => page.step(async () => {
  const { createOfflineFetch } = await import("/pkg/dist/fetch.js");
  return createOfflineFetch("orders", { match: "/orders" }).flush();
});

// Reports: firebase/firebase-js-sdk#6515
onSite("offline, a page's plain fetch resolves with 202; online, the orders arrive once and in order", async (page, site) => {
  assert.equal(await post(page, "0"), 201);
  site.isReachable = false;
  for (const body of "123") assert.equal(await post(page, body), 202);
  assert.equal(await flush(page), 3);
  site.isReachable = true;
  await flush(page);
  await site.whenSaved(4);
  assert.deepEqual(site.saved, [..."0123"]);
});

onSite("after the page is left and the worker is stopped, a sync event sends what the worker has queued", async (page, site) => {
  site.isReachable = false;
  for (const body of "012") assert.equal(await post(page, body), 202);
  await visit(page, new URL(address()).origin);
  const session = await page.page.createCDPSession();
  const registered = new Promise((resolve) => {
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => { for (const { scopeURL, registrationId, isDeleted } of registrations) if (!isDeleted && scopeURL === `${site.url}/`) resolve(registrationId); });
  });
  await session.send("ServiceWorker.enable");
  const registrationId = await registered;
  await session.send("ServiceWorker.stopAllWorkers");
  site.isReachable = true;
  await session.send("ServiceWorker.dispatchSyncEvent", { origin: site.url, registrationId, tag: "pocket-broker", lastChance: false });
  await site.whenSaved(3);
  assert.deepEqual(site.saved, [..."012"]);
}, { skip: browserName !== "chromium" && "needs Background Sync" });

onSite("a form that the server answers with 303 lands on the server's page, and is saved once", async (page, site) => {
  for (const [dish, enctype] of [["soup", "application/x-www-form-urlencoded"], ["tea", "multipart/form-data"]]) {
    const landed = page.page.waitForNavigation();
    await page.page.evaluate((dish, enctype) => {
      document.body.innerHTML = `<form method=post action=/orders enctype="${enctype}"><input name=dish value=${dish}></form>`;
      // The driver must have its answer before the page is left.
      setTimeout(() => setTimeout(() => document.querySelector("form").submit()));
    }, dish, enctype);
    await landed;
    assert.deepEqual(await page.page.evaluate(() => [location.pathname, document.body.textContent]), ["/thanks", "Thank you."]);
    await visit(page, site.url);
  }
  assert.deepEqual(site.saved, ["soup", "tea"]);
  assert.deepEqual(site.arrivals.map((headers) => "idempotency-key" in headers), [true, true]);
  assert.equal(await flush(page), 0);
});

onSite("toStoredRequest keeps the body of a form's navigation, but not its mode and redirect", async (page) => {
  const { body, mode, redirect } = JSON.parse(await submit(page, "soup"));
  assert.deepEqual([body, mode, redirect], ["dish=soup", undefined, undefined]);
}, { prepare: (site) => {
  site.prelude = `importScripts("/pkg/dist/classic.js");
    addEventListener("fetch", (event) => {
      if (event.request.method === "POST") event.respondWith(PocketBroker.toStoredRequest(event.request).then((stored) => new Response(JSON.stringify(stored))));
    });`;
} });

onSite("a form of another origin goes to the server untouched, so the server sees where it comes from", async (page, site) => {
  const other = new URL(address()).origin;
  await visit(page, other);
  await page.step((h, _, url) => {
    document.body.innerHTML = `<iframe name=result></iframe><form method=post action=${url}/orders target=result><input name=dish value=soup></form>`;
    document.querySelector("form").submit();
  }, site.url);
  await site.whenSaved(1);
  assert.deepEqual(site.arrivals.map((headers) => [headers.origin, headers["idempotency-key"]]), [[other, undefined]]);
});

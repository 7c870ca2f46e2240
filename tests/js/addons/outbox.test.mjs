/** The outbox of docs/recipes/service-worker-outbox.md, as it is shown there: a service worker that stores what can't be sent, and a page that sends it and shows how far it is. */
import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { serveOrders } from "../fixtures/order-server.mjs";
import { serveFaulty } from "../fixtures/faulty-server.mjs";
import { address, allowErrors, browserName, newPage, packageDirectory, scripts } from "../fixtures/harness.mjs";
import { proxyTo } from "../fixtures/tcp-proxy.mjs";
import { ROOT } from "../support/paths.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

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
  for (const name of ["outbox-worker.js", "outbox-page.js"]) {
    const isWorker = name.includes("worker");
    const { outputFiles } = await build({
      entryPoints: [join(ROOT, "tests/js/fixtures", name)], bundle: true, write: false, logLevel: "error", logOverride: { "empty-import-meta": "silent" },
      // A classic worker, for browsers that know no other. The page's import map has the package.
      ...(isWorker ? { format: "iife", alias: { "pocket-broker": join(packageDirectory, "dist/index.js"), "pocket-broker/http": join(packageDirectory, "dist/http.js"), "pocket-broker/service-worker": join(packageDirectory, "dist/service-worker.js") } } : { format: "esm", external: ["pocket-broker", "pocket-broker/http"] }),
    });
    scripts.set(`/${name}`, outputFiles[0].text);
  }
  scripts.set("/pocket_broker_bg.wasm", { type: "application/wasm", body: await readFile(join(packageDirectory, "wasm/pocket_broker_bg.wasm")) });
}

/** A page that the worker answers for. */
async function openApplication() {
  await offer();
  server.accepted.length = 0;
  const page = await newPage();
  await page.step(async (h) => {
    await navigator.serviceWorker.register("/outbox-worker.js");
    await navigator.serviceWorker.ready;
  });
  await page.reload();
  await page.step(async (h) => {
    await h.until(() => navigator.serviceWorker.controller, "a worker that answers for the page");
    document.body.innerHTML = "<p id=outbox></p>";
    h.state.post = async (url, body) => (await fetch(`${url}/orders`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) })).status;
  });
  return page;
}

const order = (page, body) => page.step((h, _, { url, body }) => h.state.post(url, body), { url: network.url, body });
const shows = (page, text) => page.step((h, _, text) => h.until(() => document.querySelector("#outbox").textContent.includes(text), text, 30_000), text);
const done = () => server.accepted.map(({ body }) => body.n);
/** Nothing is left of it for the next test. */
const forget = async (page) => {
  await page.step(async (h, pb) => {
    for (const registration of await navigator.serviceWorker.getRegistrations()) await registration.unregister();
    await pb.deleteBroker("outbox");
  });
};

// Reports: firebase/firebase-js-sdk#6515
test("offline, orders are stored, in order, and the page shows it; online, they are sent, and each is done once", { timeout: TIMEOUT }, async () => {
  const page = await openApplication();
  await page.step(() => import("/outbox-page.js"));
  await shows(page, "All sent.");
  assert.equal(await order(page, { n: 0 }), 200, "online, the page gets the server's own answer");
  // This one arrives, and its answer does not: it is sent again under the same key, and not done again.
  server.fault(() => "cut after");
  assert.equal(await order(page, { n: 1 }), 202);
  network.cut();
  for (const n of [2, 3, 4]) assert.equal(await order(page, { n }), 202);
  await shows(page, "4 unsent.");
  await shows(page, "can't be reached");
  assert.deepEqual(done(), [0, 1]);
  server.fault(() => undefined);
  await network.restore();
  await page.step(() => { dispatchEvent(new Event("online")); });
  await shows(page, "All sent.");
  assert.deepEqual(done(), [0, 1, 2, 3, 4]);
  assert.equal(await order(page, { n: 5 }), 200);
  assert.equal(new Set(server.accepted.map(({ key }) => key)).size, 6);
  await forget(page);
  await page.close();
});

test("the page is closed before the network is back: the browser's sync wakes the worker, which sends what is left", { timeout: TIMEOUT, skip: browserName !== "chromium" && "needs Background Sync" }, async () => {
  const page = await openApplication();
  network.cut();
  for (const n of [0, 1, 2]) assert.equal(await order(page, { n }), 202);
  const session = await page.page.browserContext().newPage().then(async (other) => {
    await other.goto(address("/fixtures/empty.html"));
    return Object.assign(await other.createCDPSession(), { other });
  });
  const origin = new URL(address()).origin;
  const registered = new Promise((resolve) => {
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => { for (const { scopeURL, registrationId, isDeleted } of registrations) if (!isDeleted && scopeURL === `${origin}/`) resolve(registrationId); });
  });
  await session.send("ServiceWorker.enable");
  const registrationId = await registered;
  await page.close();
  assert.deepEqual(done(), [], "nothing has been sent");
  await network.restore();
  await session.send("ServiceWorker.dispatchSyncEvent", { origin, registrationId, tag: "outbox", lastChance: false });
  await session.other.close();
  const last = await newPage();
  await last.step(async (h, pb) => {
    const broker = await h.open({}, "outbox");
    await h.until(async () => (await broker.count("requests")) === 0, "the worker to be done", 30_000);
  });
  assert.deepEqual(done(), [0, 1, 2]);
  await last.cleanUp();
  await forget(last);
  await last.close();
});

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
        await navigator.serviceWorker.register("/outbox-worker.js");
        await navigator.serviceWorker.ready;
      });
      await page.reload();
      await page.step(async (h) => {
        await h.until(() => navigator.serviceWorker.controller, "a worker that controls the page");
        document.body.innerHTML = "<p id=outbox></p>";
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

const storedBodies = (page) => page.step(async (h) => {
  const broker = await h.open({ definitions: { queues: { requests: {} } } }, "outbox");
  return (await broker.select("requests").toArray()).map(({ body }) => body.body);
});

/** Makes the worker's IndexedDB refuse every value for lack of space, from the moment when a page posts a message to the worker. */
const withQuota = (site) => {
  site.prelude = `addEventListener("message", ({ source }) => {
    IDBObjectStore.prototype.put = IDBObjectStore.prototype.add = () => { throw new DOMException("no space left", "QuotaExceededError"); };
    source.postMessage("full");
  });`;
};
const fillStorage = (page) => page.step((h) => new Promise((resolve) => {
  navigator.serviceWorker.onmessage = () => resolve();
  navigator.serviceWorker.controller.postMessage("fill");
}));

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
  assert.deepEqual(await storedBodies(page), []);
});

onSite("offline, a form leads to a page that says it is saved, and the order is sent later", async (page, site) => {
  site.isReachable = false;
  assert.match(await submit(page, "soup"), /is saved/);
  assert.deepEqual(await storedBodies(page), ["dish=soup"]);
  site.isReachable = true;
  await page.step(() => import("/outbox-page.js").then(() => {}));
  await site.whenSaved(1);
  assert.deepEqual(site.saved, ["soup"]);
});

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

onSite("the page does not say that all is sent while a request is in the error queue", async (page) => {
  await page.step(async (_h, pb) => {
    const broker = await pb.openBroker("outbox", { definitions: { queues: { requests: {} } } });
    broker.addEventListener("message-failed", () => {});
    await broker.enqueue("requests", "order");
    await broker.drain("requests", () => { throw new pb.UnrecoverableError("Sold out."); });
    await broker.close();
    await import("/outbox-page.js");
  });
  await shows(page, "1 unsent. Sold out.");
});

onSite("after deleteBroker, the worker and the page go on with an empty outbox", async (page, site) => {
  await page.step(() => import("/outbox-page.js").then(() => {}));
  site.isReachable = false;
  assert.equal(await post(page, "before"), 202);
  await shows(page, "1 unsent.");
  await page.step((h, pb) => pb.deleteBroker("outbox"));
  await shows(page, "All sent.");
  site.isReachable = true;
  assert.equal(await post(page, "online"), 201);
  site.isReachable = false;
  assert.equal(await post(page, "offline"), 202);
  await shows(page, "1 unsent.");
  site.isReachable = true;
  await site.whenSaved(2);
  assert.deepEqual(site.saved, ["online", "offline"]);
});

onSite("a request that is under way at deleteBroker and then fails is not stored in the next outbox", async (page, site) => {
  const arrived = site.holdNextOrder();
  const status = post(page, "soup");
  const cut = await arrived;
  await page.step((h, pb) => pb.deleteBroker("outbox"));
  site.isReachable = false;
  cut();
  assert.equal(await status, "TypeError");
  assert.deepEqual(await storedBodies(page), []);
});

onSite("without the wasm, requests go to the network or fail; when it loads again, they are stored", async (page, site) => {
  assert.equal(await post(page, "online"), 201);
  site.isReachable = false;
  assert.equal(await post(page, "lost"), "TypeError");
  assert.match(await submit(page, "soup"), /could not be sent or saved/);
  site.wasm = Promise.resolve("present");
  assert.equal(await post(page, "kept"), 202);
  assert.deepEqual([site.saved, await storedBodies(page)], [["online"], ["kept"]]);
}, { prepare: (site) => { site.wasm = Promise.resolve("missing"); } });

onSite("when storage is full, a request goes to the network even if others wait, and fails if it cannot", async (page, site) => {
  // This request stays in the queue: the page has no sender, and no sync is registered.
  await page.step(async (h) => {
    const broker = await h.open({ definitions: { queues: { requests: {} } } }, "outbox");
    await broker.enqueue("requests", { url: `${location.origin}/orders`, method: "POST", headers: {}, body: "first" });
  });
  await fillStorage(page);
  assert.equal(await post(page, "online"), 201);
  site.isReachable = false;
  assert.equal(await post(page, "lost"), "TypeError");
  assert.deepEqual([site.saved, await storedBodies(page)], [["online"], ["first"]]);
}, { prepare: withQuota });

onSite("when opening the broker is blocked, a request goes to the network", async (page, site) => {
  // A deletion that waits for an open connection makes every later open wait.
  await page.step(async (h) => {
    await h.raw("outbox");
    await new Promise((resolve) => { indexedDB.deleteDatabase("outbox").onblocked = () => resolve(); });
  });
  assert.equal(await post(page, "soup"), 201);
  assert.deepEqual(site.saved, ["soup"]);
});

onSite("when opening the broker hangs, an offline request fails, and is not stored once the broker opens", async (page, site) => {
  site.isReachable = false;
  assert.equal(await post(page, "lost"), "TypeError");
  site.releaseWasm();
  assert.equal(await post(page, "kept"), 202);
  assert.deepEqual(await storedBodies(page), ["kept"]);
}, { skip: onlyInTestAll, prepare: (site) => { site.wasm = new Promise((resolve) => { site.releaseWasm = () => resolve("present"); }); } });

onSite("a request that gets no answer is stored before the browser stops the worker", async (page, site) => {
  const arrived = site.holdNextOrder();
  const status = post(page, "soup");
  await arrived;
  site.isReachable = false;
  assert.equal(await status, 202);
  assert.deepEqual(await storedBodies(page), ["soup"]);
}, { skip: onlyInTestAll });

onSite("when the write hangs, an offline request fails instead of getting 202", async (page, site) => {
  const arrived = site.holdNextOrder();
  const status = post(page, "soup");
  const cut = await arrived;
  // A transaction that never ends makes the worker's write wait.
  await page.step(async (h) => {
    const database = await h.raw("outbox");
    const stores = [...database.objectStoreNames];
    const store = database.transaction(stores, "readwrite").objectStore(stores[0]);
    const keepAlive = () => { store.get(0).onsuccess = keepAlive; };
    await h.done(store.get(0)).then(keepAlive);
  });
  site.isReachable = false;
  cut();
  assert.equal(await status, "TypeError");
}, { skip: onlyInTestAll });

test("the docs show what is tested here", async () => {
  const pages = { "outbox-short.js": "docs/from-workbox.md", "outbox-worker.js": "docs/recipes/service-worker-outbox.md", "outbox-page.js": "docs/recipes/service-worker-outbox.md" };
  for (const [name, path] of Object.entries(pages)) {
    const shown = [...(await readFile(join(ROOT, path), "utf8")).matchAll(/^```js\n(.*?)^```$/gms)].map(([, code]) => code);
    assert.ok(shown.includes(await readFile(join(ROOT, "tests/js/fixtures", name), "utf8")), `${path} does not show ${name} as it is`);
  }
});

// `replay({ progress: true })` where XMLHttpRequest sees no redirect or no progress: across origins, and under a service worker.
import { fileURLToPath } from "node:url";
import { packageDirectory, withPages } from "../../fixtures/harness.mjs";
import { serve } from "../../support/server.mjs";

const HEADERS = {
  "Access-Control-Allow-Origin": "*",
  "Access-Control-Allow-Headers": "*",
  "Content-Type": "text/html",
};
const WORKER = `onactivate = (event) => event.waitUntil(clients.claim());
onfetch = (event) => { if (!event.request.url.includes("ignored")) event.respondWith(fetch(event.request)); };`;

/** `/api/back` redirects a POST to its own URL. `/api/slow` answers after a request for `/api/release`, and `/api/dead` never. */
function serveSite() {
  let release;
  const released = new Promise((resolve) => {
    release = resolve;
  });
  const answer = async ({ url, method }, response) => {
    if (url === "/api/release") release();
    if (url === "/api/slow") await released;
    if (url === "/api/dead") return;
    const status =
      method === "POST" && url.includes("back") ? 303 : url.includes("page") || method !== "POST" ? 200 : 201;
    response
      .writeHead(status, { ...HEADERS, Location: url, ...(url.includes("timed") && { "Timing-Allow-Origin": "*" }) })
      .end("<form></form>");
  };
  return serve({
    mounts: { "/pkg/": packageDirectory, "/fixtures/": fileURLToPath(new URL("../../fixtures", import.meta.url)) },
    handle(request, response) {
      if (request.url === "/worker.js")
        return response.writeHead(200, { "Content-Type": "text/javascript" }).end(WORKER);
      return request.url.startsWith("/api/") && request.resume().on("end", () => answer(request, response));
    },
  });
}

const onSite = (title, body) =>
  withPages(title, 1, async ([page], context) => {
    const sites = [await serveSite(), await serveSite()];
    for (const { close } of sites) context.after(close);
    await page.page.goto(`${sites[0].url}fixtures/blank.html`);
    await page.ready();
    await body(page, sites[1].url);
  });

const installWorker = async (h) => {
  await navigator.serviceWorker.register("/worker.js");
  await h.until(() => navigator.serviceWorker.controller, "the service worker");
};

const expectStates = async (h, _, expected) => {
  const { replay } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: { queues: { q: {} } } });
  const states = {};
  for (const key of Object.keys(expected)) {
    await broker.enqueue("q", { url: new URL(key, location).href, method: "POST", headers: {}, body: "x" }, { key });
    await broker.drain("q", replay({ progress: true }));
    states[key] = (await broker.pending("q", { key }).first())?.state ?? "done";
  }
  h.equal(states, expected);
};

onSite("a web page with 200 is done only where a redirect would have shown", async (page, other) => {
  await page.step(expectStates, {
    "/api/page": "done",
    "/api/back": "failed",
    [`${other}api/page?timed`]: "done",
    [`${other}api/created`]: "done",
    [`${other}api/page`]: "failed",
    [`${other}api/back`]: "failed",
  });
  await page.step(installWorker);
  await page.step(expectStates, {
    "/api/back": "failed",
    "/api/created": "done",
    "/api/back?ignored": "failed",
    "/api/page?ignored": "done",
  });
});

onSite("under a service worker that passes requests on, a slow upload succeeds and a dead one ends", async (page) => {
  await page.step(installWorker);
  await page.step(async (h) => {
    const { replay } = await import("pocket-broker/http");
    await h.open();
    const timers = h.stopTimers();
    const broker = await h.open({ definitions: { queues: { q: {} } } });
    let xhr;
    h.patch(
      XMLHttpRequest.prototype,
      "send",
      (send) =>
        function (body) {
          xhr = this;
          send.call(this, body);
        },
    );
    for (const path of ["/api/slow", "/api/dead"]) {
      xhr = undefined;
      await broker.enqueue("q", {
        url: location.origin + path,
        method: "POST",
        headers: {},
        body: new ArrayBuffer(200_000),
      });
      const drained = broker.drain("q", replay({ progress: true, timeout: 1_000 }));
      await h.until(() => xhr, "the request");
      await fetch("/api/created");
      await timers.advance(20_000);
      if (path === "/api/slow") await fetch("/api/release");
      else h.equal(await timers.advanceUntil(() => xhr.readyState !== xhr.OPENED), 1_000);
      h.equal((await drained).handled, path === "/api/slow" ? 1 : 0);
    }
  });
});

// Makes the same random calls with plain `fetch` and with `offline.fetch`, and compares what the servers got and what the caller saw.
// It allows the differences of the table on `OfflineFetch.fetch`. FROM=100 SEEDS=1000 runs others, and SEED=17 runs one.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { BODIES } from "../../fixtures/fetch-calls.mjs";
import { api, control, intercepting, origins, settle, start } from "../../fixtures/fetch-origins.mjs";
import { Chance } from "../../simulation/chance.mjs";

const COUNT = Number(process.env.SEEDS || 25);
const hash = (name, text) => `${name}-${createHash(name).update(text).digest("base64")}`;

const OPTIONS = {
  method: ["PUT", "PATCH", "delete"],
  headers: [
    { "X-CSRF-Token": "t" },
    { "Content-Type": "application/json" },
    [
      ["Accept", "a/b"],
      ["Accept", "c/d"],
      ["Cookie", "no=1"],
    ],
  ],
  mode: ["same-origin", "no-cors"],
  credentials: ["omit", "include"],
  cache: ["no-store", "reload", "no-cache", "force-cache", "only-if-cached"],
  redirect: ["error", "manual"],
  referrer: ["", "/form?id=7"],
  referrerPolicy: ["no-referrer", "origin", "unsafe-url"],
  integrity: [hash("sha256", "answer"), `${hash("sha256", "answer")} ${hash("sha512", "another")}`],
  keepalive: [true],
  priority: ["high", "low"],
  window: [null],
};

/** `statuses` are those of the last answer. */
function callOf(seed, site, statuses) {
  const { pick, odds } = new Chance(seed);
  const init = { method: "POST" };
  for (const [name, values] of Object.entries(OPTIONS)) if (odds(0.2)) init[name] = pick(values);
  const status = pick(statuses);
  const place = odds(0.4) && pick([site.own, site.own, site.allowing, site.forbidding]);
  const path = place ? api(pick([301, 302, 303, 307, 308]), { Location: place + api(status) }) : api(status);
  const url = pick([site.own, site.own, site.allowing]) + path + pick(["", "?q=ø", "#part"]);
  const [body, shape] = [pick(Object.keys(BODIES)), pick(["text", "URL", "Request"])];
  // No script can read the priority of a Request.
  if (shape === "Request") delete init.priority;
  return { seed, url, init, place, body, shape };
}

/** Takes what the servers have got, without the key and with one multipart boundary. A worker's requests have no client hints. */
const take = (site) =>
  site.received.splice(0).map(({ headers, ...request }) => {
    const boundary = /^--(\S+)\r\n/.exec(request.body)?.[1] ?? "\0";
    const kept = Object.entries(headers).filter(([name]) => !/^(idempotency-key|content-length|sec-ch-)/.test(name));
    return JSON.parse(JSON.stringify({ ...request, ...Object.fromEntries(kept) }).replaceAll(boundary, "boundary"));
  });

const make = (page, send, call) =>
  page.evaluate(`import("/fixtures/fetch-calls.mjs").then(({ make }) => make(${send}, ${JSON.stringify(call)}))`);

/** `prepare(site, page)` returns the function that compares one call. */
function parity(title, { count = COUNT, statuses = [200, 201, 204, 400, 404, 409, 422] }, prepare) {
  test(title, async (t) => {
    const site = await origins(t);
    const page = await site.open();
    await page.evaluate('document.cookie = "session=1; path=/api/"');
    const compare = await prepare(site, page);
    const seeds = process.env.SEED
      ? [Number(process.env.SEED)]
      : Array.from({ length: count }, (_, index) => Number(process.env.FROM || 1) + index);
    const differences = [];
    for (const call of seeds.map((seed) => callOf(seed, site, statuses))) {
      await compare(call).catch((error) => differences.push(`${JSON.stringify(call)}\n${error.message}`));
      await page.evaluate("offline.cancel({})");
      take(site);
    }
    assert.ok(differences.length === 0, differences.join("\n\n"));
  });
}

/** The browser hides a redirect that it refuses, so the request arrives up to four times, and then fails. */
function isHidden({ url, place, init }, plain, site) {
  if (!place || init.redirect || init.mode === "no-cors" || plain.got.length === 0) return false;
  if (place === site.allowing) return init.mode === "same-origin";
  // After a detour, even the page's own origin has to allow it.
  return place === site.forbidding || !url.startsWith(site.own);
}

async function assertHidden(site, page, plain) {
  assert.deepEqual(
    (await settle(page)).map(({ mayBeApplied }) => mayBeApplied),
    [true],
  );
  const got = take(site);
  const repeats = got.filter(({ url }) => url === plain.got[0].url);
  assert.ok(repeats.length <= 4, `${repeats.length} requests`);
  for (const request of got)
    assert.deepEqual(
      request,
      plain.got.find(({ url }) => url === request.url),
    );
}

const online = (site, page, send) => async (call, plain) => {
  const saw = await make(page, send, call);
  if (saw === "queued" && isHidden(call, plain, site)) return assertHidden(site, page, plain);
  assert.deepEqual({ saw, got: take(site), left: await page.evaluate("offline.flush()") }, { ...plain, left: 0 });
};

const afterPlain = (site, page, compare) => async (call) => {
  await page.evaluate(`history.replaceState(null, "", "${site.blank}")`);
  await compare(call, { saw: await make(page, "fetch", call), got: take(site) });
};

parity("online", { statuses: [200, 201, 204, 304, 401, 403, 409, 422, 500] }, (site, page) =>
  afterPlain(site, page, online(site, page, "offline.fetch")),
);

parity("queued, and sent from another address", {}, (site, page) =>
  afterPlain(site, page, async (call, plain) => {
    // Its key waits behind a request that keeps failing.
    await page.evaluate(`post("", {}, "${api(429, { "Retry-After": "600" })}")`);
    take(site);
    const saw = await make(page, "offline.fetch", call);
    await page.evaluate(async (url) => {
      const { offline } = globalThis;
      history.replaceState(null, "", url);
      const [{ messageId }] = offline.unsent.getSnapshot();
      await offline.cancel({ messageId });
    }, `${site.blank}?${call.seed}`);
    if (plain.got.length === 0) return assert.deepEqual({ saw, got: take(site) }, plain);
    if (isHidden(call, plain, site)) return assertHidden(site, page, plain);
    const failed = await settle(page);
    const { status, redirected, type } = plain.saw;
    const isProof = status === 201 || (status === 204 && call.init.method !== "POST");
    const isSaved = type === "opaque" || isProof || ([200, 204].includes(status) && !redirected);
    assert.deepEqual([saw, take(site), failed.length], ["queued", plain.got, isSaved ? 0 : 1]);
  }),
);

parity("through a service worker", {}, async (site, page) => {
  // Any worker changes some headers, so the plain calls go through it too.
  const plainWorker = `let isPlain;
addEventListener("message", ({ data, source }) => source.postMessage(isPlain = data));
addEventListener("fetch", (event) => isPlain && event.respondWith(fetch(event.request)));`;
  await control(site, page, plainWorker + intercepting());
  const setPlain = (isPlain) =>
    page.evaluate(
      (isPlain) =>
        new Promise((resolve) => {
          navigator.serviceWorker.onmessage = () => resolve();
          navigator.serviceWorker.controller.postMessage(isPlain);
        }),
      isPlain,
    );
  return async (call) => {
    // The worker gets a Request.
    delete call.init.priority;
    await setPlain(true);
    const plain = { saw: await make(page, "fetch", call), got: take(site) };
    await setPlain(false);
    await online(site, page, "fetch")(call, plain);
  };
});

parity(
  "with keepalive, while the page is left",
  { count: COUNT / 5, statuses: [201] },
  (site, page) => async (given) => {
    const call = { ...given, url: site.own + api(), init: { ...given.init, keepalive: true } };
    await make(page, "fetch", call);
    const [plain] = take(site);
    if (plain === undefined) return;
    const event = ["pagehide", "visibilitychange", "beforeunload"][call.seed % 3];
    await page.evaluate(
      async (call, event) => {
        const { make } = await import("/fixtures/fetch-calls.mjs");
        addEventListener(event, () => void make(globalThis.offline.fetch, call), { once: true });
      },
      call,
      event,
    );
    await page.goto(`${site.own}/fixtures/empty.html`);
    try {
      // A request without a key may be left to the next page.
      if (call.init.mode !== "no-cors") await site.until(() => site.received.length > 0);
    } finally {
      await page.goto(site.blank);
      await start(page);
    }
    await settle(page);
    await site.until(() => site.received.length > 0);
    assert.equal(new Set(site.received.map(({ headers, body }) => headers["idempotency-key"] + body)).size, 1);
    assert.ok(site.received.length <= 2);
    for (const request of take(site)) assert.deepEqual(request, plain);
  },
);

// `handleSync(offline.broker)` in real service workers without a bundler. Only Chromium has Background Sync.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { siteOf, stopWorker, untilSyncRequested } from "../../fixtures/fetch-site.mjs";
import { openPage } from "../../support/browsers.mjs";
import { read } from "../../support/code-blocks.mjs";
import { packedPackage } from "../../support/packed.mjs";
import { serve } from "../../support/server.mjs";
import { connectOrLaunch } from "../../support/shared-browser.mjs";

/** Runs in the worker. The browser tells nobody how an event has ended, so this tells the site. */
function reportEvents() {
  const { prototype } = globalThis.SyncEvent;
  const { waitUntil } = prototype;
  prototype.waitUntil = function (work) {
    const path = this.tag === "pocket-broker" ? "/event" : "/second-event";
    const ended = work.then(
      () => "done",
      ({ message }) => message,
    );
    waitUntil.call(
      this,
      ended.then((how) => fetch(`${path}?${encodeURIComponent(how)}`)).then(() => work),
    );
  };
}

const eventsAt = ({ downloads }) =>
  downloads.filter(({ path }) => path.startsWith("/event?")).map(({ path }) => decodeURIComponent(path.split("?")[1]));

function handle({ url }, response) {
  if (url === "/") return response.writeHead(200, { "Content-Type": "text/html" }).end("<title>Notes</title>");
  if (url !== "/module.js" && url !== "/classic.js") return false;
  return response
    .writeHead(200, { "Content-Type": "text/javascript" })
    .end(`${read(`tests/js/fixtures/fetch-sync${url}`)}(${reportEvents})();`);
}

const files = await serve({ mounts: { "/pkg/": await packedPackage() }, handle });
const browser = await connectOrLaunch("chromium");
after(() => browser.close().then(files.close));

/** The only tab of a new site, whose worker is active. Its own code never registers a sync tag. */
async function visit(t, type, options) {
  const context = await browser.createBrowserContext();
  t.after(() => context.close());
  const site = await siteOf(t, files.url);
  const page = await openPage(context, site.url, { allow: ["/api/notes"] });
  await page.evaluate(
    async (type, options) => {
      const { createOfflineFetch } = await import("/pkg/dist/fetch.js");
      globalThis.offline = createOfflineFetch("notes", { match: "/api/notes", wait: Infinity, ...options });
      globalThis.save = async (body) => (await globalThis.offline.fetch("/api/notes", { method: "POST", body })).status;
      await navigator.serviceWorker.register(`/${type}.js`, { type });
      await navigator.serviceWorker.ready;
    },
    type,
    options,
  );
  return { context, site, page };
}

async function assertSent(site, bodies) {
  await site.until(() => eventsAt(site).includes("done"));
  assert.deepEqual(
    site.accepted.map(({ body }) => body),
    bodies,
  );
  assert.equal(
    new Set(site.writes.map(({ key }) => key)).size,
    new Set(site.writes.map(({ body }) => body)).size,
    "each request keeps its key",
  );
}

for (const type of ["module", "classic"]) {
  for (const [engine, options] of [
    ["has loaded", {}],
    ["can't load", { wasm: "/" }],
  ]) {
    test(`${type} worker, a tab whose engine ${engine}: the event fails while requests remain, and a later one sends them with no tab open`, async (t) => {
      const { context, site, page } = await visit(t, type, options);
      site.answer = () => [503];
      assert.deepEqual(await page.evaluate('Promise.all(["a", "b"].map(save))'), [202, 202]);
      assert.equal(
        await page.evaluate("offline.broker().then(({ name }) => name, ({ code }) => code)"),
        options.wasm ? "LoadFailed" : "notes",
      );
      assert.match(await site.until(() => eventsAt(site)[0]), /2 queued by createOfflineFetch/);
      await page.close();
      const sync = await stopWorker(context, site.url);
      site.answer = () => [201];
      await sync();
      await assertSent(site, ["a", "b"]);
    });
  }

  test(`${type} worker: the last tab closes during its direct attempt, and the browser's own event repeats the request`, async (t) => {
    const { site, page } = await visit(t, type);
    site.answer = () => (site.writes.length === 1 ? undefined : [201]);
    await page.evaluate('void save("a")');
    await site.until(() => site.writes[0]);
    await untilSyncRequested(page);
    assert.deepEqual([site.writes.length, eventsAt(site)], [1, []]);
    await page.close();
    await assertSent(site, ["a"]);
  });
}

test("a new request gets an event while the browser waits to repeat a failed one", async (t) => {
  const { site, page } = await visit(t, "module");
  site.answer = () => [503];
  assert.equal(await page.evaluate('save("a")'), 202);
  await site.until(() => eventsAt(site)[0]);
  site.downloads.length = 0;
  assert.equal(await page.evaluate('save("b")'), 202);
  await site.until(() => site.downloads.some(({ path }) => path.startsWith("/second-event?")));
});

test("a request that fails for good does not fail the event", async (t) => {
  const { site, page } = await visit(t, "module", { wasm: "/" });
  site.answer = () => (site.writes.length === 1 ? [503] : [422]);
  assert.equal(await page.evaluate('save("a")'), 202);
  await assertSent(site, []);
  assert.deepEqual([eventsAt(site)[0], site.writes.length, await page.evaluate("offline.flush()")], ["done", 2, 1]);
});

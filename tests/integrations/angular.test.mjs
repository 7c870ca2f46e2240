// The Angular app of docs/frameworks.md, with zone.js and Angular's service worker. tests/js/addons/zones.test.mjs has the details of zones.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { host, open, outputOf } from "../packaging/support/browser.mjs";
import { project, run, start } from "./support/project.mjs";

const NG = "env NG_CLI_ANALYTICS=false NG_FORCE_AUTOCOMPLETE=false ng";
const LIMIT = { timeout: 120_000 };

const folder = await project("fixtures/angular");
// Below a path, where a wrong URL of the wasm would show.
await run(folder, `${NG} build --base-href /notes/`);
const built = join(folder, "dist/notes/browser");

/** Refuses one request for an hour, and never answers the other. */
function api(request, response) {
  if (request.url === "/api/busy") response.writeHead(503, { "Retry-After": "3600" }).end();
  return request.url.startsWith("/api/");
}

const serveApp = async (t) => `${await host(t, built, { mounts: { "/notes/": built }, handle: api })}notes/`;

// Puppeteer's mutation polling misses a change of a text node.
const shows = (page, text) => page
  .waitForFunction((text) => document.querySelector("output")?.textContent === text, { timeout: 60_000, polling: 20 }, text)
  .finally(page.check);

async function sendsNote(page) {
  assert.equal(await outputOf(page), "0");
  await page.type("input", "milk");
  await page.click("button");
  await shows(page, "1");
  assert.deepEqual(await page.evaluate(async () => (await globalThis.app.broker.receive("outbox"))[0].body), { text: "milk" });
  await shows(page, "0");
}

test("the only wasm in the build is the one from `assets`", () => {
  assert.deepEqual(readdirSync(built, { recursive: true }).filter((file) => file.endsWith(".wasm")), ["pocket_broker_bg.wasm"]);
});

test("with background work, the app becomes stable and registers its service worker, which caches the wasm", LIMIT, async (t) => {
  const page = await open(t, `${await serveApp(t)}?background`, { allow: ["/api/busy"] });
  await shows(page, "0");
  const left = await page.evaluate(async () => {
    const { application, broker } = globalThis.app;
    await application.whenStable();
    await navigator.serviceWorker.ready;
    return [await broker.count("requests"), (await broker.pending("uploads").toArray())[0].running];
  });
  assert.deepEqual(left, [1, true]);
  await page.waitForFunction(async () => Boolean(await caches.match("pocket_broker_bg.wasm")), { timeout: 60_000, polling: 50 });
  page.check();
});

for (const [mode, query] of [["zone.js", ""], ["zoneless", "?zoneless"]]) {
  test(`${mode} change detection: a signal follows a watch`, LIMIT, async (t) => {
    await sendsNote(await open(t, `${await serveApp(t)}${query}`));
  });
}

for (const callback of ["subscribe", "event", "handler", "retry", "await"]) {
  test(`${callback}: a plain field updates the view after a delayed message, and after another tab's commit`, LIMIT, async (t) => {
    const url = await serveApp(t);
    const alone = await open(t, `${url}?field=${callback}`);
    await shows(alone, "waiting");
    await alone.evaluate(() => globalThis.app.broker.enqueue("outbox", "note", { delay: 100 }));
    await shows(alone, "arrived");

    const other = await open(t, url);
    await shows(other, "0");
    const page = await openPage(other.browserContext(), `${url}?field=${callback}`);
    await shows(page, "waiting");
    await other.evaluate(() => globalThis.app.broker.enqueue("outbox", "note"));
    await shows(page, "arrived");
  });
}

test("ng serve runs the same app", { timeout: 300_000 }, async (t) => {
  const { url } = await start(t, folder, `${NG} serve --host 127.0.0.1 --port 0`);
  await sendsNote(await open(t, url));
  const page = await open(t, `${url}?field=handler`);
  await shows(page, "waiting");
  await page.evaluate(async () => {
    const { application, broker } = globalThis.app;
    await broker.enqueue("outbox", "tomorrow", { delay: 86_400_000 });
    await application.whenStable();
    await broker.enqueue("outbox", "note", { delay: 100 });
  });
  await shows(page, "arrived");
});

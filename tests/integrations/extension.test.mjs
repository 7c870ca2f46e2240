// docs/recipes/extension.md, as an unpacked Manifest V3 extension in Chromium.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { cp, mkdtemp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { before, test } from "node:test";
import { proxyTo } from "../js/fixtures/tcp-proxy.mjs";
import { launch, openPage } from "../js/support/browsers.mjs";
import { serve } from "../js/support/server.mjs";
import { outputOf } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

let folder;
before(async () => {
  folder = await project("fixtures/extension");
  await run(folder, "vite build");
});

/** Installs the extension, without the manifest's key `omit`. Its API sends no CORS headers, and is reached through `network`. */
async function setUp(t, omit) {
  const api = Object.assign(new EventEmitter(), { received: [] });
  const server = await serve({
    handle(request, response) {
      if (request.url === "/")
        response.writeHead(200, { "Content-Type": "text/html" }).end("<input><button>Save</button><output></output>");
      else if (request.method === "OPTIONS") response.end(() => api.emit("request", "OPTIONS"));
      else if (request.method !== "POST") return false;
      else
        text(request).then((body) => {
          api.received.push(body);
          response.end(() => api.emit("request", "POST"));
        });
      return true;
    },
  });
  t.after(server.close);
  const network = await proxyTo(server.url);
  t.after(network.close);

  const extension = await mkdtemp(join(folder, "unpacked-"));
  await cp(join(folder, "dist"), extension, { recursive: true });
  const edit = async (name, change) =>
    writeFile(join(extension, name), change(await readFile(join(extension, name), "utf8")));
  for (const name of ["manifest.json", "background.js"])
    await edit(name, (source) => source.replace("https://api.example", network.url));
  // With the page's port, the content script's pattern does not cover the API.
  await edit("manifest.json", (source) =>
    JSON.stringify({ ...JSON.parse(source.replace("http://127.0.0.1/", server.url)), [omit]: undefined }),
  );

  const browser = await launch("chromium", { pipe: true, enableExtensions: true });
  t.after(() => browser.close());
  await browser.installExtension(extension);
  const worker = await (await browser.waitForTarget((target) => target.type() === "service_worker")).worker();
  return { api, network, worker, page: await openPage(browser, server.url) };
}

async function save(page, clip) {
  await page.evaluate((value) => {
    document.querySelector("input").value = value;
    document.querySelector("output").value = "";
    document.querySelector("button").click();
  }, clip);
  return outputOf(page);
}

/** Stops the worker, as the browser does when it is idle. */
async function stop(page, worker) {
  const session = await page.createCDPSession();
  const stopped = new Promise((resolve) =>
    session.on("ServiceWorker.workerVersionUpdated", ({ versions }) => {
      if (versions.some(({ scriptURL, runningStatus }) => scriptURL === worker.url() && runningStatus === "stopped"))
        resolve();
    }),
  );
  await session.send("ServiceWorker.enable");
  await worker.close();
  await stopped;
}

test("a request queued while the server is down arrives once, after an alarm has woken the stopped worker", {
  timeout: 120_000,
}, async (t) => {
  const { api, network, worker, page } = await setUp(t);
  await network.refuse();
  assert.equal(await save(page, "first"), "Saved");
  assert.deepEqual(await page.evaluate(() => indexedDB.databases()), []);

  // An unpacked extension may have a shorter period, which saves a minute's wait.
  const periods = await worker.evaluate(async () => {
    const { alarms } = globalThis.chrome;
    const all = await alarms.getAll();
    for (const { name } of all) await alarms.create(name, { periodInMinutes: 0.05 });
    return all.map(({ periodInMinutes }) => periodInMinutes);
  });
  assert.deepEqual(periods, [1]);
  await stop(page, worker);

  const arriving = once(api, "request");
  await network.restore();
  await arriving;

  // The queue keeps its order, so a repeat of the first would come before the second.
  assert.equal(await save(page, "second"), "Saved");
  while (!api.received.includes("second")) await once(api, "request");
  assert.deepEqual(api.received, ["first", "second"]);
});

test("a content script's message wakes the stopped worker", { timeout: 120_000 }, async (t) => {
  const { api, network, worker, page } = await setUp(t);
  await network.refuse();
  assert.equal(await save(page, "first"), "Saved");
  await worker.evaluate(() => globalThis.chrome.alarms.clearAll());
  await stop(page, worker);
  await network.restore();
  assert.equal(await save(page, "second"), "Saved");
  while (!api.received.includes("second")) await once(api, "request");
  assert.deepEqual(api.received, ["first", "second"]);
});

test("without the policy, saving fails with an error that names 'wasm-unsafe-eval'", async (t) => {
  const { page } = await setUp(t, "content_security_policy");
  assert.match(await save(page, "first"), /could not be loaded.*Add 'wasm-unsafe-eval'/);
});

test("without the host permission, the request is subject to CORS", { timeout: 120_000 }, async (t) => {
  const { api, page } = await setUp(t, "host_permissions");
  const arriving = once(api, "request");
  assert.equal(await save(page, "first"), "Saved");
  assert.deepEqual(await arriving, ["OPTIONS"]);
});

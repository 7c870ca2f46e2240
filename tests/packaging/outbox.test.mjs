// pocket-broker/outbox in a Vite build: the page stages without the engine, and a service worker or a later import() sends.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { host, open, outputOf } from "./support/browser.mjs";
import { filesIn, project, run, VITE } from "./support/project.mjs";

/** What gives the engine away: its loader, its file, or the start of a wasm module or of gzip in base64. */
const ENGINE = /WebAssembly|\.wasm|AGFzbQ|H4sI/;

const folder = await project("fixtures/outbox");
const dist = join(folder, "dist");
await Promise.all(["worker", "sw", "later"].map((mode) => run(folder, `"${VITE[8]}" build --mode ${mode}`)));

/**
 * Fails if these files of a build hold any of the engine.
 * @type {(root: string, files: string[]) => Promise<void>}
 */
async function assertNoEngine(root, files) {
  const contents = await Promise.all(files.map((file) => readFile(join(root, file), "latin1")));
  assert.ok(
    contents.some((content) => content.includes("pocketBroker")),
    "the staging code is among the files",
  );
  assert.deepEqual(
    files.filter((file, index) => ENGINE.test(file) || ENGINE.test(contents[index])),
    [],
  );
}

/**
 * Opens a page and checks its first load. The server records the requests, because the page does not see those of its worker.
 * @type {(t: import("node:test").TestContext, root: string, name: string) => Promise<object>}
 */
async function firstLoad(t, root, name) {
  const fetched = [];
  const orders = [];
  const events = new EventEmitter();
  function handle(request, response) {
    if (request.url !== "/api/orders") {
      fetched.push(request.url);
      return false;
    }
    text(request).then((body) => {
      orders.push([request.headers["idempotency-key"], body]);
      response.writeHead(204).end();
      events.emit("order");
    });
    return true;
  }
  const page = await open(t, `${await host(t, root, { handle })}${name}.html`);
  const ids = JSON.parse(await outputOf(page));
  assert.equal(await page.evaluate("outbox.count()"), 3);
  assert.deepEqual(orders, []);
  await assertNoEngine(root, fetched);

  /** Waits for the staged orders: each once, in order, with its message id as Idempotency-Key. */
  async function assertSent(...more) {
    const expected = [...["soup", "bread", "tea"].map((body, index) => [ids[index], body]), ...more];
    while (orders.length < expected.length)
      await once(events, "order", { signal: AbortSignal.timeout(30_000) }).finally(page.check);
    await page.waitForFunction("outbox.count().then((count) => count === 0)", { polling: 20 });
    assert.deepEqual(orders, expected);
  }
  return { page, assertSent, wasmRequests: () => fetched.filter((path) => path.endsWith(".wasm")).length };
}

test("the build of a page that only stages holds nothing of the engine", async () => {
  await assertNoEngine(join(dist, "worker"), await filesIn(join(dist, "worker")));
});

test("a service worker with handleSync and relay: true sends what a page without the engine has staged", async (t) => {
  const site = join(dist, "site");
  for (const build of ["worker", "sw"]) await cp(join(dist, build), site, { recursive: true });
  const { page, assertSent, wasmRequests } = await firstLoad(t, site, "worker");
  await page.evaluate("startSending()");
  await assertSent();

  const id = await page.evaluate('order("cake")');
  await page.evaluate("startSending()");
  await assertSent([id, "cake"]);
  assert.ok(wasmRequests() > 0);
  const resources = await page.evaluate(() =>
    performance.getEntriesByType("resource").map(({ name }) => new URL(name).pathname),
  );
  await assertNoEngine(site, resources);
  await page.close();
});

test("a later import() with broker.relay() sends what was staged before it, and after it", async (t) => {
  const { page, assertSent, wasmRequests } = await firstLoad(t, join(dist, "later"), "later");
  await page.evaluate("startSending()");
  await assertSent();
  assert.equal(wasmRequests(), 1);

  await assertSent([await page.evaluate('order("cake")'), "cake"]);
  await page.close();
});

test("the page sends by itself when the browser refuses Background Sync", async (t) => {
  await run(folder, `"${VITE[8]}" build --mode fallback`);
  await writeFile(join(dist, "fallback/sw.js"), "");
  const { page, assertSent } = await firstLoad(t, join(dist, "fallback"), "fallback");
  await page
    .browserContext()
    .setPermission(new URL(page.url()).origin, { permission: { name: "background-sync" }, state: "denied" });
  await page.evaluate(
    'navigator.serviceWorker.register("/sw.js").then(() => navigator.serviceWorker.ready).then(requestSync)',
  );
  await assertSent();
  await page.close();
});

// An app with vite-plugin-pwa and its own broker (docs/recipes/service-workers.md), with the plugin's default build and registration.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { host, open } from "../packaging/support/browser.mjs";
import { VITE } from "../packaging/support/project.mjs";
import { project, run, start } from "./support/project.mjs";

/** Builds fixtures/pwa, after `edit` has changed the worker's source. */
async function build(command, edit = (source) => source) {
  const folder = await project("fixtures/pwa");
  const worker = join(folder, "src/sw.js");
  await writeFile(worker, edit(await readFile(worker, "utf8")));
  await run(folder, command);
  return join(folder, "dist");
}

const assertWorkerStarts = (page) =>
  page
    .waitForFunction(
      "navigator.serviceWorker.getRegistration().then((found) => found?.active?.state === 'activated')",
      { polling: 50 },
    )
    .finally(page.check);

/** A page stores an order while the server refuses it, and closes. Then only the worker can send it. */
async function assertWorkerSends(t, dist, { isWasmRemoved }) {
  const server = new EventEmitter();
  let isUp = false;
  function handle(request, response) {
    if (isUp && isWasmRemoved && request.url.endsWith(".wasm")) return response.writeHead(404).end();
    if (request.url === "/empty")
      return response.writeHead(200, { "Content-Type": "text/html" }).end("<title>Empty</title>");
    if (request.url !== "/api/orders") return false;
    if (isUp) text(request).then((body) => server.emit("order", request.headers["idempotency-key"], body));
    return response.writeHead(isUp ? 204 : 503).end();
  }
  const url = await host(t, dist, { handle });
  const page = await open(t, url, { allow: ["/api/orders"] });
  await assertWorkerStarts(page);
  const id = await page.evaluate('order("soup")');

  const other = await page.browserContext().newPage();
  await other.goto(`${url}empty`);
  await page.close();
  const session = await other.createCDPSession();
  const found = new Promise((resolve) =>
    session.on("ServiceWorker.workerRegistrationUpdated", ({ registrations: [first] }) => first && resolve(first)),
  );
  await session.send("ServiceWorker.enable");
  const { registrationId } = await found;
  // A running worker may have loaded the wasm already.
  await session.send("ServiceWorker.stopAllWorkers");

  isUp = true;
  const arriving = once(server, "order", { signal: AbortSignal.timeout(60_000) });
  await session.send("ServiceWorker.dispatchSyncEvent", {
    origin: new URL(url).origin,
    registrationId,
    tag: "pocket-broker",
    lastChance: false,
  });
  assert.deepEqual(await arriving, [id, "soup"]);
}

test("the worker sends after the page has closed, also when a deployment has removed its .wasm file", async (t) => {
  await assertWorkerSends(t, await build("vite build"), { isWasmRemoved: true });
});

function withoutWasmOption(source) {
  const edited = source.replace(/^import wasmUrl.*\n/m, "").replace(/, wasm: .* \?\? wasmUrl/, "");
  assert.doesNotMatch(edited, /wasmUrl/);
  return edited;
}

test("a worker without the option `wasm` finds the file by itself", async (t) => {
  await assertWorkerSends(t, await build("vite build", withoutWasmOption), { isWasmRemoved: false });
});

test("with a relative base, a worker that embeds the wasm sends too", async (t) => {
  const embedding = (source) => withoutWasmOption(source).replace('"pocket-broker"', '"pocket-broker/inline"');
  await assertWorkerSends(t, await build("vite build --base ./", embedding), { isWasmRemoved: true });
});

test("the dev server runs the worker as a module", async (t) => {
  const folder = await project("fixtures/pwa");
  const config = join(folder, "vite.config.js");
  await writeFile(
    config,
    (await readFile(config, "utf8")).replace('"sw.js"', '"sw.js", devOptions: { enabled: true, type: "module" }'),
  );
  await assertWorkerStarts(await open(t, (await start(t, folder, "vite --host 127.0.0.1 --port 0")).url));
});

test("Vite 7 also leaves no `import.meta` in a bundle", async () => {
  const folder = await project("fixtures/pwa");
  await writeFile(
    join(folder, "vite.config.js"),
    'export default { build: { rollupOptions: { input: "src/sw.js", output: { entryFileNames: "sw.js" } } } };',
  );
  await run(folder, `"${VITE[7]}" build`);
  assert.doesNotMatch(await readFile(join(folder, "dist/sw.js"), "utf8"), /import\.meta/);
});

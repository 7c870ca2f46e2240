// `pocket-broker/fetch` in a page and a worker that vite-plugin-pwa builds. tests/js/offline/fetch/fetch-sync.test.mjs has the details of the events.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { siteOf, stopWorker, untilSyncRequested } from "../js/fixtures/fetch-site.mjs";
import { openPage } from "../js/support/browsers.mjs";
import { host } from "../packaging/support/browser.mjs";
import { assertArrivesOnce, openApp } from "../packaging/support/fetch-app.mjs";
import { project, run } from "./support/project.mjs";

for (const [title, command, isWasmRemoved] of [
  ["the worker sends a write that was queued offline, after the last tab has closed", "vite build", false],
  [
    "a worker that calls init with the precached wasm also sends after a deployment has removed that file",
    "mv src/sw-cached.js src/sw.js && vite build",
    true,
  ],
]) {
  test(title, async (t) => {
    const folder = await project("../packaging/fixtures/fetch", "fixtures/pwa", "fixtures/fetch-pwa");
    await run(folder, command);
    assert.ok(
      !(await readFile(join(folder, "dist/sw.js"), "utf8")).includes("import.meta"),
      "a classic worker can't use import.meta",
    );
    const site = await siteOf(t, await host(t, join(folder, "dist")));
    const page = await openApp(t, site.url);
    await page.evaluate("navigator.serviceWorker.ready.then(() => {})");
    site.network.cut();
    assert.equal(await page.evaluate('save("milk")'), "queued");
    await untilSyncRequested(page);
    const context = page.browserContext();
    await page.close();
    if (isWasmRemoved) await run(folder, "rm dist/assets/*.wasm");

    const sync = await stopWorker(context, site.url);
    await site.network.restore();
    await sync();
    await site.until(() => site.accepted[0]);
    await assertArrivesOnce(site, await openPage(context, site.url));
  });
}

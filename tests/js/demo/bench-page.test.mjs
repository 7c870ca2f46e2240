/** The benchmark page works. How fast anything is, is not asserted. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { handleBench } from "../../../bench/server.mjs";
import { violations } from "../support/axe.mjs";
import { launch, openPage } from "../support/browsers.mjs";
import { packedPackage } from "../support/packed.mjs";
import { serve } from "../support/server.mjs";

test("bench.html runs the chosen line, plots each side and is accessible", async (context) => {
  const server = await serve({ mounts: { "/pkg/": await packedPackage() }, handle: handleBench });
  const browser = await launch("chromium");
  context.after(() => browser.close().then(() => server.close()));
  const page = await openPage(browser, `${server.url}bench.html`);
  await page.$$eval("#lines input", (boxes) => boxes.forEach((box) => { box.checked = box.name === "enqueue"; }));
  await page.click("button");
  await page.waitForFunction(() => /^(Done|Stopped)/.test(document.querySelector("#status").textContent), { timeout: 180_000 });
  assert.match(await page.$eval("#status", (status) => status.textContent), /^Done/);
  assert.equal((await page.$$("#enqueue .bar")).length, 7);
  for (const value of ["light", "dark"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
    assert.deepEqual(await violations(page), [], value);
  }
  await page.close();
});

/** The benchmark page and the navigation bar work. How fast anything is, is not asserted. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { handleBench } from "../../../bench/server.mjs";
import { violations } from "../support/axe.mjs";
import { launch, openPage, resize } from "../support/browsers.mjs";
import { sticksOut } from "../support/on-page.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

test("bench.html runs the chosen line, plots each side and is accessible", async (context) => {
  const server = await serve({ mounts: { "/pkg/": await packedPackage() }, handle: handleBench });
  const browser = await launch("chromium");
  context.after(() => browser.close().then(() => server.close()));
  const page = await openPage(browser, `${server.url}bench.html`);
  await page.$$eval("#lines input", (boxes) => boxes.forEach((box) => { box.checked = false; }));
  await page.click("button");
  await page.waitForFunction(() => document.querySelector("#status").textContent === "Choose at least one line to run.");
  await page.$$eval("#lines input", (boxes) => boxes.forEach((box) => { box.checked = box.name === "enqueue"; }));
  await page.click("button");
  await page.waitForFunction(() => /^(Done|Stopped)/.test(document.querySelector("#status").textContent), { timeout: 180_000 });
  assert.match(await page.$eval("#status", (status) => status.textContent), /^Done/);
  assert.equal((await page.$$("#enqueue .bar")).length, 8);
  for (const value of ["light", "dark"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
    assert.deepEqual(await violations(page), [], value);
  }
  await resize(page, 360, 700);
  assert.deepEqual(await sticksOut(page), []);
  await page.close();
});

test("every page has the same navigation bar, which marks that page and fits 360 pixels", async (context) => {
  const server = await serve({ mounts: { "/pkg/": await packedPackage() }, handle: handleBench });
  const browser = await launch("chromium");
  context.after(() => browser.close().then(() => server.close()));
  const page = await openPage(browser, server.url, { allow: ["/form/", "/orders/"], before: (page) => resize(page, 360, 700) });
  const links = (selector) => page.$$eval(`#pages ${selector}`, (all) => all.map((link) => link.pathname.slice(1)));
  const files = await links("a");
  // conversations.html only redirects.
  assert.deepEqual([...files, "conversations.html"].sort(), readdirSync(join(ROOT, "www")).filter((file) => file.endsWith(".html")).sort());
  assert.deepEqual(await links("[aria-current=page]"), ["index.html"]);
  for (const file of files.toReversed()) {
    await Promise.all([page.waitForNavigation(), page.click(`#pages [href="./${file}"]`)]);
    assert.deepEqual(await links("a"), files, file);
    assert.deepEqual(await links("[aria-current=page]"), [file]);
    assert.deepEqual(await sticksOut(page), [], file);
  }
  await page.close();
});

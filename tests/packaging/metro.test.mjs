// Metro, which Expo uses for the web. It copies no .wasm file, and its bundle is a classic script, where `import.meta` is a syntax error.
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { siteOf } from "../js/fixtures/fetch-site.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { assertSavesOnline, assertSurvivesCut, openApp } from "./support/fetch-app.mjs";
import { project, run } from "./support/project.mjs";

const folder = await project("fixtures/fetch", "fixtures/app", "fixtures/metro");
const manifest = JSON.parse(await readFile(join(folder, "node_modules/pocket-broker/package.json"), "utf8"));
const PAGE = '<!doctype html><link rel="icon" href="data:,"><output></output><script src="bundle.js"></script>';

/** Serves only the page and the bundle of this source. */
async function build(t, source) {
  await writeFile(join(folder, "entry.js"), source);
  await run(folder, "mkdir -p dist && metro build entry.js --platform web --minify false --out dist/bundle.js");
  await writeFile(join(folder, "dist/index.html"), PAGE);
  return host(t, join(folder, "dist"));
}

test("every entry loads, with one copy of the wasm, and a broker opens", async (t) => {
  const entries = Object.keys(manifest.exports).filter((path) => manifest.exports[path].types);
  const imports = entries.map((path) => `import "${path.replace(".", "pocket-broker")}";`);
  const page = await open(t, await build(t, `${imports.join("")} import "./main.js";`));
  assert.equal(await outputOf(page), ANSWER);
  // "H4sI" is how gzip begins in base64.
  assert.equal((await readFile(join(folder, "dist/bundle.js"), "utf8")).match(/["']H4sI/g).length, 1);
});

test("a write whose network is cut is queued, and arrives once", async (t) => {
  const source = 'import { offline, save } from "./notes.js"; Object.assign(globalThis, { offline, save });';
  const site = await siteOf(t, await build(t, source));
  await assertSavesOnline(t, site, await openApp(t, site.url), "embedded");
  await assertSurvivesCut(site, await openApp(t, site.url), "embedded");
});

test("offlineSite installs its worker and finds the wasm", async (t) => {
  const source = 'import { offlineSite } from "pocket-broker/site"; offlineSite({ match: "/", worker: "/bundle.js" });';
  const page = await open(t, await build(t, source));
  await page.evaluate("document.body.innerHTML = '<pocket-unsent>'; navigator.serviceWorker.ready.then(Boolean)");
  assert.equal(await page.$eval("pocket-unsent", async ({ offline }) => (await offline.broker()).name), "site-");
});

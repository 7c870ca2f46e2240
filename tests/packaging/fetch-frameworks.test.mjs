// `pocket-broker/fetch` in frameworks that also run the application's modules on the server.
import assert from "node:assert/strict";
import { test } from "node:test";
import { siteOf } from "../js/fixtures/fetch-site.mjs";
import { assertSavesOnline, assertSurvivesCut, openApp } from "./support/fetch-app.mjs";
import { project, run, start, VITE } from "./support/project.mjs";

for (const [name, fixture, build, serve] of [
  ["SvelteKit", "fixtures/fetch-sveltekit", `"${VITE[8]}" build`, `"${VITE[8]}" preview --host 127.0.0.1 --port 0`],
  ["Next.js", "fixtures/fetch-next", "next build", "next start --hostname 127.0.0.1 --port 0"],
]) {
  test(`${name}: the server renders, the engine is lazy, and a first write whose network is cut arrives once, without a reload`, async (t) => {
    const folder = await project("fixtures/fetch", fixture);
    await run(folder, build);
    const { url } = await start(t, folder, serve);
    assert.match(await (await fetch(url)).text(), /<output>unknown<\/output>/);
    const site = await siteOf(t, url);
    await assertSavesOnline(t, site, await openApp(t, site.url), "lazy");
    const page = await openApp(t, site.url);
    await assertSurvivesCut(site, page, "lazy");
    await page.waitForFunction('document.querySelector("output").textContent === "0"');
  });
}

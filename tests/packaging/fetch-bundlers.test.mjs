// `pocket-broker/fetch` in production builds. It first needs the engine when the network is down, and each bundler loads that in its own way.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { siteOf } from "../js/fixtures/fetch-site.mjs";
import { host } from "./support/browser.mjs";
import {
  assertArrivesOnce,
  assertSavesOnline,
  assertSurvivesCut,
  isEngineScript,
  openApp,
} from "./support/fetch-app.mjs";
import { project, run, VITE } from "./support/project.mjs";

// The first has the configuration of Rollup.
const folder = await project("fixtures/app", "fixtures/fetch");

/** Serves only the output, and only below a path, where a wrong URL of the engine would show. */
async function build(t, command) {
  await run(folder, `rm -rf dist && mkdir dist && cp index.html dist && ${command}`);
  const site = await siteOf(t, await host(t, join(folder, "nothing"), { mounts: { "/notes/": join(folder, "dist") } }));
  return { site, visit: () => openApp(t, `${site.url}notes/`) };
}

const vite = (version, base = "/notes/") => `"${VITE[version]}" build --base ${base}`;
const ESBUILD = "esbuild main.js --bundle --minify --outdir=dist";

for (const [name, engine, command] of [
  ["Vite 8", "lazy", vite(8)],
  ["Vite 8, relative base", "lazy", vite(8, "./")],
  ["Vite 7", "lazy", vite(7)],
  ["webpack", "lazy", "webpack ./main.js --mode production"],
  ["esbuild", "embedded", ESBUILD],
  ["esbuild, splitting", "embedded", `${ESBUILD} --splitting --format=esm`],
  ["Rollup", "embedded", "rollup main.js --dir dist --plugin node-resolve"],
  ["Rollup, asset plugin", "lazy", "rollup --config"],
  [
    "No bundler",
    "lazy",
    "cp -R main.js notes.js node_modules/pocket-broker dist && cp import-map.html dist/index.html",
  ],
]) {
  test(`${name}: the engine is ${engine}, and a first write whose network is cut arrives once, without a reload`, async (t) => {
    const { site, visit } = await build(t, command);
    await assertSavesOnline(t, site, await visit(), engine);
    await assertSurvivesCut(site, await visit(), engine);
  });
}

for (const version of [7, 8]) {
  test(`Vite ${version}: online, the engine comes from the chunk, not from the spare script`, async (t) => {
    const { site, visit } = await build(t, vite(version));
    assert.equal(await (await visit()).evaluate("offline.broker().then(({ name }) => name)"), "notes");
    assert.match(site.downloads.find(isEngineScript).path, /fetch-engine/);
  });
}

test("Vite 8: if the engine's chunk stalls, and then its spare script, the third download sends the request", async (t) => {
  const { site } = await build(t, vite(8));
  const page = await openApp(t, `${site.url}notes/#engine-only`);
  const scripts = () => site.downloads.filter(isEngineScript).length;
  site.stalls = (file) => isEngineScript(file) && scripts() <= 2;
  site.answer = () => [site.writes.length === 1 ? 503 : 201];
  assert.equal(await page.evaluate('save("milk")'), "queued");
  await site.until(() => scripts() === 3);
  await assertArrivesOnce(site, page);
});

test("a page that imports only registerBackgroundSync does not get the code that sends requests", async (t) => {
  const source = 'export { registerBackgroundSync } from "pocket-broker/service-worker";';
  const { stdout } = await run(
    folder,
    `echo '${source}' | esbuild --bundle --minify --format=esm --external:./shared.js`,
  );
  t.diagnostic(`${stdout.length} bytes`);
  assert.ok(stdout.length < 12_000, `It has ${stdout.length} bytes.`);
});

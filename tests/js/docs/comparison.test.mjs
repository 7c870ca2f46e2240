/** The tables of docs/comparison.md, cell by cell, against the real libraries at the named versions. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import { launch, openPage } from "../support/browsers.mjs";
import { read } from "../support/code-blocks.mjs";
import { bundle } from "../support/example.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

const COLUMNS = ["pocket-broker", "workbox", "tanstack"];
const OUTBOX = "/pkg/dist/library.js";
// A network error to `fetch`. Unlike a connection that is only closed, the browser does not retry it by itself.
const GARBLED = "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n";

/** The cells of the table below a heading, without its header. */
function table(heading, page = "docs/comparison.md") {
  const section = read(page).split(/^#+ /m).find((text) => text.startsWith(heading));
  const rows = section.match(/^\| .*/gm).slice(1).map((row) => row.replaceAll("`", "").slice(2, -2).split(" | "));
  assert.ok(rows.length > 0, heading);
  return rows;
}

let browser;
const scripts = {};
before(async () => {
  browser = await launch("chromium");
  for (const name of COLUMNS) scripts[name] = await bundle(`export * from "./peers/${name}.js";`, { minify: true });
  scripts.worker = await bundle('import "./peers/workbox-worker.js";', { minify: true, format: "iife" });
});
after(() => browser?.close());

/** Runs a scenario with a library, on an origin of its own. */
async function observe(scenario, library) {
  const requests = [];
  const handle = ({ url, headers }, response) => {
    const script = { [OUTBOX]: scripts[library], "/worker.js": scripts.worker }[url];
    if (script) return response.writeHead(200, { "Content-Type": "text/javascript" }).end(script);
    if (url === "/requests") return response.end(JSON.stringify(requests));
    if (!url.startsWith("/api/")) return false;
    requests.push({ url, key: headers["idempotency-key"], at: Date.now() });
    if (url === "/api/down") return response.socket.end(GARBLED);
    return url === "/api/hang" || response.writeHead(Number(url.slice(-3)), url === "/api/429" ? { "Retry-After": "5" } : {}).end();
  };
  const server = await serve({ mounts: { "/pkg/": await packedPackage(), "/fixtures/": join(ROOT, "tests/js/fixtures") }, handle });
  const context = await browser.createBrowserContext();
  const openTab = async () => {
    const page = await openPage(context, `${server.url}fixtures/empty.html`);
    await page.evaluate(async (address) => { globalThis.outbox = await import(address); }, OUTBOX);
    return page;
  };
  try {
    if (scenario.includes("second tab")) await openTab();
    const page = await openTab();
    return await page.evaluate(async (name) => (await import("/fixtures/peers/scenarios.js")).default[name](globalThis.outbox), scenario);
  } finally {
    await context.close();
    await server.close();
  }
}

for (const [scenario, ...cells] of table("Behaviour")) {
  test(scenario, async () => {
    const observed = await Promise.all(COLUMNS.map((library) => observe(scenario, library)));
    assert.deepEqual(observed.map((holds) => (holds ? "Yes" : "No")), cells.map((cell) => /^\w+/.exec(cell)[0]));
  });
}

let sizeReport;
/** The gzip column of `make size`, in KiB. QUICK skips Brotli. */
function ownSize(row) {
  sizeReport ??= execFileSync(process.execPath, [join(ROOT, ".ci/size.mjs")], { encoding: "utf8", env: { ...process.env, QUICK: "1" } });
  return Number(sizeReport.split("\n").map((line) => line.split(/ +/)).find(([name]) => name === row)[2]);
}

for (const [name, version] of table("Versions", "bench/RESULTS.md")) {
  test(`${name} is version ${version}`, () => {
    const folder = name === "pocket-broker" ? "pkg" : `tests/js/node_modules/${name}`;
    assert.equal(JSON.parse(read(`${folder}/package.json`)).version, version);
  });
}

for (const [download, size] of table("Size")) {
  const entry = /pocket-broker\/(\w+)/.exec(download)?.[1] ?? "engine";
  test(`${entry} weighs ${size} KiB`, () => {
    const kib = ownSize(entry);
    // The size of the WebAssembly depends on the toolchain.
    const tolerance = ["engine", "inline"].includes(entry) ? kib / 100 : 1;
    assert.ok(Math.abs(kib - Number(size)) < tolerance, `${kib} KiB`);
  });
}

for (const [name, imported, size] of table("Other libraries")) {
  test(`${name} weighs ${size} KiB`, async () => {
    const script = await bundle(`export { ${imported} } from "${name}";`, { minify: true });
    const kib = gzipSync(script, { level: 9 }).length / 1024;
    assert.ok(Math.abs(kib - Number(size)) < 1, `${kib} KiB`);
  });
}

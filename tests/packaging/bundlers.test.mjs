// Each row of the table in docs/bundlers.md, except Next.js and Metro.
import assert from "node:assert/strict";
import { appendFile, copyFile, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { ANSWER, host, open, outputOf, visit } from "./support/browser.mjs";
import { filesIn, project, run, start, VITE } from "./support/project.mjs";

/** A project whose page loads `entry`. */
async function app(entry) {
  const folder = await project("fixtures/app");
  const page = join(folder, "index.html");
  await writeFile(page, (await readFile(page, "utf8")).replace("main.js", entry));
  return folder;
}

/** Builds an app, and serves only the output, below the root of the site. */
async function build(t, entry, command) {
  const folder = await app(entry);
  await run(folder, command(entry));
  const dist = join(folder, "dist");
  const files = await filesIn(dist);
  if (!files.includes("index.html")) await copyFile(join(folder, "index.html"), join(dist, "index.html"));
  const scripts = await Promise.all(files.filter((file) => file.endsWith(".js")).map((file) => readFile(join(dist, file), "utf8")));
  return {
    url: `${await host(t, dist, { mounts: { "/shop/": dist } })}shop/`,
    // That is how gzip begins in base64. Its first four letters alone also occur by chance.
    copies: { file: files.filter((file) => file.endsWith(".wasm")).length, embedded: scripts.join().split("H4sIAAAAAAAC").length - 1 },
  };
}

const dev = (t, folder, version) => start(t, folder, `"${VITE[version]}" --host 127.0.0.1 --port 0`);
const vite = (version) => () => `"${VITE[version]}" build --base ./`;
const webpack = (entry) => `webpack ./${entry} --mode production --output-filename ${entry}`;
const esbuild = (flags = "") => (entry) => `esbuild ${entry} --bundle --outdir=dist ${flags}`;
const rollup = (options = "") => (entry) => `rollup ${entry} --dir dist --plugin node-resolve${options}`;
const FILE = { file: 1, embedded: 0 };
const EMBEDDED = { file: 0, embedded: 1 };

for (const [name, entry, command, expected] of [
  ["Vite 8", "main.js", vite(8), FILE],
  ["Vite 7", "main.js", vite(7), FILE],
  ["Vite 8, in a worker", "with-worker.js", vite(8), FILE],
  ["Vite 8, ./inline", "inline.js", vite(8), EMBEDDED],
  ["Vite 8, ./inline with ./react", "with-react.js", vite(8), EMBEDDED],
  ["Vite 8, ./classic", "with-classic.js", vite(8), EMBEDDED],
  ["webpack", "main.js", webpack, FILE],
  ["webpack, ./inline", "inline.js", webpack, EMBEDDED],
  ["webpack, ./classic", "with-classic.js", webpack, EMBEDDED],
  ["esbuild", "main.js", esbuild(), EMBEDDED],
  ["esbuild, file loader", "with-url.js", esbuild("--format=esm --conditions=module,wasm-file --loader:.wasm=file"), FILE],
  ["esbuild, ./classic", "with-classic.js", esbuild(), EMBEDDED],
  ["Rollup", "main.js", rollup(), EMBEDDED],
  ["Rollup, ./classic", "with-classic.js", rollup(), EMBEDDED],
  ["Rollup, asset plugin", "main.js", () => "rollup --config", FILE],
]) {
  test(`${name}: the build runs, with the wasm ${expected.file ? "as a file" : "embedded"}`, async (t) => {
    const { url, copies } = await build(t, entry, command);
    assert.deepEqual(copies, expected);
    assert.deepEqual(await visit(t, url), { text: ANSWER, wasm: expected.file });
  });
}

test("Vite 8: scripts on another origin than the page find the wasm there", async (t) => {
  const folder = await app("main.js");
  await run(folder, `"${VITE[8]}" build`);
  const cdn = await host(t, join(folder, "dist"), { headers: { "Access-Control-Allow-Origin": "*" } });
  const html = await readFile(join(folder, "dist/index.html"), "utf8");
  await writeFile(join(folder, "index.html"), html.replace('src="/', `src="${cdn}`));
  assert.deepEqual(await visit(t, await host(t, folder)), { text: ANSWER, wasm: 1 });
});

test("Vite 8: a script without an http URL, as in an extension, does not look for the wasm at its caller's origin", async (t) => {
  const folder = await app("main.js");
  await writeFile(join(folder, "main.js"), 'import { init } from "pocket-broker"; globalThis.init = init;');
  await run(folder, `"${VITE[8]}" build`);
  const dist = join(folder, "dist");
  await appendFile(join(dist, (await filesIn(dist)).find((file) => file.endsWith(".js"))), "\n//# sourceURL=app://local/main.js");
  const page = await open(t, await host(t, dist));
  const caller = `${await host(t, folder)}caller.js`;
  assert.equal(await page.evaluate(`init().then(() => "loaded", String)\n//# sourceURL=${caller}`), "loaded");
});

test("Rollup with browser: true and no asset plugin loses the file, and the error says what to do", async (t) => {
  const { url } = await build(t, "main.js", rollup("='{browser:true}'"));
  const { text } = await visit(t, url, { allow: [".wasm"] });
  assert.match(text, /^LoadFailed: .*pocket_broker_bg\.wasm: got 404.*init\(url\).*"pocket-broker\/inline"/);
});

for (const version of [7, 8]) {
  // Reports: vitejs/vite#8427
  test(`Vite ${version}: the dev server pre-bundles the package, and it runs`, async (t) => {
    const folder = await app("main.js");
    const { url } = await dev(t, folder, version);
    assert.deepEqual(await visit(t, url), { text: ANSWER, wasm: 0 });
    assert.ok((await stat(join(folder, "node_modules/.vite/deps/pocket-broker.js"))).isFile());
  });
}

for (const [name, serve] of [
  ["Vite 8", (t, entry) => build(t, entry, vite(8))],
  ["Vite 7, dev server", async (t, entry) => dev(t, await app(entry), 7)],
  ["esbuild", (t, entry) => build(t, entry, esbuild())],
]) {
  test(`${name}: a bare import of the inspector defines the element, which finds the wasm`, async (t) => {
    const { url } = await serve(t, "with-inspector.js");
    const page = await open(t, url);
    assert.equal(await outputOf(page), ANSWER);
    await page.reload();
    assert.equal(await outputOf(page), "Overview");
  });
}

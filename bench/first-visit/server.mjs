/** Serves the pages of this folder as gzipped production bundles. The slow link is made here, because only Chromium's driver can throttle. */
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { basename, extname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { ROOT } from "../../tests/js/support/paths.mjs";

/** @typedef {import("node:http").ServerResponse} ServerResponse */

const { build } = createRequire(join(ROOT, "pkg/package.json"))("esbuild");

const PREFIX = "/bench-first-visit/";
/** 400 kbit/s. */
const BYTES_PER_MS = 50;
/** Milliseconds before each answer, so that a chain of imports has its cost. */
export const ROUND_TRIP = 150;
const PACKET = 1_460;
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".wasm": "application/wasm" };

/** @type {Promise<Map<string, Buffer>> | undefined} */
let built;
/** When the link has sent all packets so far. Concurrent downloads share it. */
let freeAt = 0;

/** @returns {Promise<Map<string, Buffer>>} the gzipped files, by name */
async function buildPages() {
  const files = new Map();
  // In one build, the pages would get a common chunk.
  for (const page of ["pocket-broker", "dexie", "link"]) {
    const { outputFiles } = await build({
      entryPoints: [join(ROOT, `bench/first-visit/${page}.mjs`)],
      nodePaths: [join(ROOT, "tests/js/node_modules")],
      bundle: true,
      splitting: true,
      minify: true,
      format: "esm",
      conditions: ["production"],
      outdir: page,
      write: false,
    });
    for (const { path, contents } of outputFiles) files.set(basename(path), gzipSync(contents, { level: 9 }));
    files.set(
      `${page}.html`,
      gzipSync(`<!doctype html><meta charset="utf-8"><script type="module" src="${page}.js"></script>`),
    );
  }
  // The entry names these with `new URL`. Vite and webpack emit such files, but esbuild does not.
  for (const path of ["pkg/dist/fetch-spare.js", "pkg/wasm/pocket_broker_bg.wasm"])
    files.set(basename(path), gzipSync(await readFile(join(ROOT, path)), { level: 9 }));
  return files;
}

/**
 * @param {string} name
 * @param {ServerResponse} response
 * @param {{ isDown: boolean }} [link] breaks the download when it goes down
 * @returns {Promise<void>}
 */
export async function sendSlowly(name, response, link = { isDown: false }) {
  built ??= buildPages();
  const bytes = (await built).get(name);
  if (bytes === undefined) return void response.writeHead(404).end();
  await pause(ROUND_TRIP);
  response.writeHead(200, {
    "Content-Type": TYPES[extname(name)],
    "Content-Encoding": "gzip",
    "Content-Length": bytes.length,
    "Cache-Control": "no-store",
  });
  // Not for each packet: late timers would add up, and count against the larger file.
  freeAt = Math.max(freeAt, performance.now());
  for (let at = 0; at < bytes.length && !response.destroyed; at += PACKET) {
    const packet = bytes.subarray(at, at + PACKET);
    freeAt += packet.length / BYTES_PER_MS;
    await pause(Math.max(0, freeAt - performance.now()));
    if (link.isDown) return void response.destroy();
    response.write(packet);
  }
  response.end();
}

/** @param {string} url @param {ServerResponse} response @returns {boolean} whether it answers */
export function handleFirstVisit(url, response) {
  if (!url.startsWith(PREFIX)) return false;
  sendSlowly(url.slice(PREFIX.length).split("?")[0], response).catch((error) =>
    response.writeHead(500).end(error.message),
  );
  return true;
}

/** What the bench needs of a server besides files: endpoints that accept anything, and the other libraries as modules. */
import { createReadStream } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ROOT } from "../tests/js/support/paths.mjs";
import { handleLink } from "./first-visit/link-server.mjs";
import { handleFirstVisit } from "./first-visit/server.mjs";
import { handleNats } from "./nats-server.mjs";

const { build } = createRequire(join(ROOT, "pkg/package.json"))("esbuild");

const SQLITE = "node_modules/@sqlite.org/sqlite-wasm/dist";
const PEERS = new Map(Object.entries({
  "/bench/peers/dexie.js": 'export { Dexie, liveQuery } from "dexie"',
  "/bench/peers/durably.js": 'export { createDurably, defineJob } from "@coji/durably"; export { SQLocalKysely } from "sqlocal/kysely"; export { z } from "zod"',
  "/bench/peers/idb.js": 'export { openDB } from "idb"',
  "/bench/peers/localforage.js": 'export { default as localForage } from "localforage"',
  "/bench/peers/nats.js": 'export { natsTransport } from "../../pkg/dist/nats.js"; export { wsconnect } from "@nats-io/nats-core"',
  "/bench/peers/tanstack.js": 'export { IndexedDBAdapter, OutboxManager } from "@tanstack/offline-transactions"',
  "/bench/peers/workbox.js": 'export { Queue, QueueStore } from "workbox-background-sync"',
  // SQLocal and SQLite look for these beside their own code.
  "/bench/peers/worker": 'export * from "./node_modules/sqlocal/dist/worker.js"',
  "/bench/peers/sqlite3-opfs-async-proxy.js": `import "./${SQLITE}/sqlite3-opfs-async-proxy.js"`,
}));
const bundles = new Map();
/** How long these endpoints take to answer, in milliseconds. */
const WAITS = new Map([["/bench-slow", 20], ["/bench-bulk", 100]]);

/** As an application would ship it: minified, for production. */
async function bundle(contents) {
  const stdin = { contents, resolveDir: join(ROOT, "tests/js") };
  const { outputFiles } = await build({ stdin, nodePaths: [join(ROOT, "pkg/node_modules")], bundle: true, minify: true, format: "esm", conditions: ["production"], ignoreAnnotations: contents.includes("node_modules"), write: false });
  return outputFiles[0].text;
}

/** @type {number[]} */
const arrivals = [];

/** A POST records its `n`, and is answered after `wait` milliseconds. A GET takes what was recorded. */
function handleArrival({ method, url }, response) {
  const answer = (value) => response.writeHead(200, { "Content-Type": "application/json", "Cache-Control": "no-store" }).end(JSON.stringify(value));
  if (method === "GET") return void answer(arrivals.splice(0));
  const query = new URLSearchParams(url.split("?")[1]);
  const wait = Number(query.get("wait"));
  arrivals.push(Number(query.get("n")));
  if (wait > 0) setTimeout(answer, wait, {});
  else answer({});
}

/** A `handle` for `serve`. */
export function handleBench(request, response) {
  const { url } = request;
  // SQLite's files need a SharedArrayBuffer, so its tab and workers are cross-origin isolated.
  if (url.includes("durably-tab.mjs") || url.startsWith("/bench/peers/")) {
    response.setHeader("Cross-Origin-Opener-Policy", "same-origin").setHeader("Cross-Origin-Embedder-Policy", "require-corp");
  }
  if (url === "/bench/peers/sqlite3.wasm") {
    createReadStream(join(ROOT, "tests/js", SQLITE, "sqlite3.wasm")).pipe(response.writeHead(200, { "Content-Type": "application/wasm" }));
    return true;
  }
  if (url.startsWith("/bench-arrivals")) {
    handleArrival(request, response);
    return true;
  }
  if (url === "/bench-accept") {
    response.writeHead(200, { "Content-Type": "application/json" }).end("{}");
    return true;
  }
  if (WAITS.has(url)) {
    setTimeout(() => response.writeHead(200, { "Content-Type": "application/json" }).end("{}"), WAITS.get(url));
    return true;
  }
  if (!PEERS.has(url)) return handleFirstVisit(url, response) || handleLink(request, response) || handleNats(request, response);
  if (!bundles.has(url)) bundles.set(url, bundle(PEERS.get(url)));
  bundles.get(url).then(
    (code) => response.writeHead(200, { "Content-Type": "text/javascript", "Cache-Control": "no-store" }).end(code),
    (error) => response.writeHead(500).end(error.message),
  );
  return true;
}

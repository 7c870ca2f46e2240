// Runs a program of the documentation in a browser: bundled with the packed package, on an origin of its own.
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { openPage } from "./browsers.mjs";
import { packedPackage } from "./packed.mjs";
import { ROOT } from "./paths.mjs";
import { serve } from "./server.mjs";

const { build } = createRequire(join(ROOT, "pkg/"))("esbuild");

// Beside the package's own modules, so that it finds the wasm as they do.
const PROGRAM = "/pkg/dist/example.js";
const FIXTURES = join(ROOT, "tests/js/fixtures");

/** One ES module of `code` and its imports. Relative imports are files of tests/js/fixtures, or the demo's store; `options` are esbuild's. */
export async function bundle(code, options = {}) {
  const root = await packedPackage();
  const { exports } = JSON.parse(await readFile(join(root, "package.json"), "utf8"));
  const setup = (plugin) => {
    plugin.onResolve({ filter: /^pocket-broker(\/|$)/ }, ({ path }) => ({ path: join(root, exports[path.replace("pocket-broker", ".")].default) }));
    plugin.onResolve({ filter: /^\.\/indexed-db-store\.js$/ }, ({ path }) => ({ path: join(ROOT, "www", path) }));
  };
  const { outputFiles } = await build({
    stdin: { contents: code, loader: "tsx", resolveDir: FIXTURES },
    nodePaths: [join(ROOT, "tests/js/node_modules"), join(ROOT, "pkg/node_modules")],
    plugins: [{ name: "packed", setup }],
    bundle: true, format: "esm", target: "es2022", jsx: "automatic", write: false, logLevel: "silent", ...options,
  });
  return outputFiles[0].text;
}

/** In the page: imports the program, and gives what it has printed once that is `count` lines, or when it stays short of them. */
async function printedBy(address, count) {
  const show = (value) => {
    if (typeof value === "string") return JSON.stringify(value);
    if (value instanceof Date) return value.toISOString();
    if (Array.isArray(value)) return `[${value.map(show).join(", ")}]`;
    if (value?.constructor !== Object) return String(value);
    return `{ ${Object.entries(value).map(([key, each]) => `${key}: ${show(each)}`).join(", ")} }`;
  };
  const printed = [];
  const complete = new Promise((resolve) => {
    console.log = (...values) => {
      printed.push(values.map((value) => (typeof value === "string" ? value : show(value))).join(" ").trim());
      if (printed.length >= count) resolve();
    };
    if (count === 0) resolve();
  });
  const late = new Promise((resolve) => setTimeout(resolve, 40_000, "(the rest did not come within 40 s)"));
  return Promise.race([import(address).then(() => complete).then(() => printed), late.then((note) => [...printed, note])]);
}

/**
 * Runs `code` and gives the lines that it printed, having waited for `count` of them. Rejects on any error in the page but those
 * of `allow`. The page's server accepts every request below /api/, and lists them at /api/received.
 */
export async function runExample(browser, code, count, allow = []) {
  const program = await bundle(code);
  const received = [];
  const handle = (request, response) => {
    const { method, url, headers } = request;
    const send = (type, body) => response.writeHead(200, { "Content-Type": type, "Cache-Control": "no-store" }).end(body);
    if (url === PROGRAM) return send("text/javascript", program);
    if (url === "/api/received") return send("application/json", JSON.stringify(received));
    return url.startsWith("/api/") && text(request).then((body) => {
      received.push({ method, url, headers, body });
      send("application/json", "{}");
    }, () => response.destroy());
  };
  const server = await serve({ mounts: { "/pkg/": await packedPackage(), "/fixtures/": FIXTURES }, handle });
  try {
    const page = await openPage(browser, `${server.url}fixtures/empty.html`, { allow });
    try {
      return await page.evaluate(printedBy, PROGRAM, count);
    } finally {
      await page.close();
    }
  } finally {
    await server.close();
  }
}

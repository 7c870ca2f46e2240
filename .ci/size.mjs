// What a page downloads: the entries `fetch`, `forms`, `unsent` and `outbox`, and the engine, which is the main entry with its WebAssembly.
// It fails if one exceeds its limit after gzip. The limits only catch accidents: whenever a right change needs more, set one a tenth above the new figure.
// It also fails if the WebAssembly is too large for Workbox.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync } from "node:zlib";
import { isQuick } from "../tests/js/support/quick.mjs";

const LIMITS = { fetch: 32.25 * 1024, forms: 46 * 1024, unsent: 10 * 1024, outbox: 9.75 * 1024, engine: 1000 * 1024 };
/** Workbox does not precache a larger file by default, and an application would then not work offline. Never raise it. */
const PRECACHED = 2 * 1024 * 1024;

const pkg = resolve(fileURLToPath(import.meta.url), "../../pkg");

/** The file that an export names where no bundler chooses another. */
function entry(name) {
  let target = JSON.parse(readFileSync(join(pkg, "package.json"), "utf8")).exports?.[name];
  while (target !== null && typeof target === "object") target = target.default;
  if (typeof target !== "string") throw new Error(`pkg/package.json exports no "${name}"`);
  return join(pkg, target);
}

/** A file and everything that it imports, without the files that only a call would fetch. */
function reach(file, found = new Set()) {
  if (found.has(file)) return found;
  found.add(file);
  const imports = /(?:^|[\s;}])(?:import|export)\s*(?:[\w$*{}\s,]+?\bfrom\s*)?["'](\.{1,2}\/[^"']+)["']/g;
  for (const [, specifier] of readFileSync(file, "utf8").matchAll(imports)) {
    const other = resolve(dirname(file), specifier);
    // A comment may show an import of a file that is the reader's.
    if (existsSync(other)) reach(other, found);
  }
  return found;
}

/** The bytes of these files: as they are, after gzip -9, and after Brotli at its highest level. The quick suite skips that, which is slow and has no limit. */
function measure(files) {
  const contents = [...files].map((file) => readFileSync(file));
  const sum = (pack) => contents.reduce((total, bytes) => total + pack(bytes).length, 0);
  return [sum((bytes) => bytes), sum((input) => execFileSync("gzip", ["-9c"], { input })), isQuick ? NaN : sum(brotliCompressSync)];
}

const [wasm, script] = [measure([join(pkg, "wasm/pocket_broker_bg.wasm")]), measure(reach(entry(".")))];
const sizes = { fetch: measure(reach(entry("./fetch"))), forms: measure(reach(entry("./forms"))), unsent: measure(reach(entry("./unsent"))), outbox: measure(reach(entry("./outbox"))), engine: wasm.map((bytes, index) => bytes + script[index]), "  WebAssembly": wasm, "  JavaScript": script, inline: measure(reach(entry("./inline"))) };

const kib = (bytes) => (bytes / 1024).toFixed(bytes < 10_240 ? 2 : 1);
const line = (name, cells) => console.log(name.padEnd(16) + cells.map((cell) => cell.padStart(10)).join(""));
line("KiB", ["raw", "gzip", "Brotli", "gzip limit"].map((title) => ` ${title}`));
for (const [name, bytes] of Object.entries(sizes)) line(name, [...bytes, LIMITS[name]].map((size) => (size ? kib(size) : "")));
for (const [name, limit] of Object.entries(LIMITS)) {
  const [, gzip] = sizes[name];
  if (gzip <= limit) continue;
  console.error(`size: the ${name} is ${gzip - limit} bytes over its limit of ${limit / 1024} KiB after gzip`);
  process.exitCode = 1;
}
if (wasm[0] >= PRECACHED) {
  console.error(`size: the WebAssembly has ${wasm[0]} bytes, and must stay below ${PRECACHED} for Workbox to precache it`);
  process.exitCode = 1;
}

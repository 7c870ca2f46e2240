/**
 * The bench from the command line, in real browsers. Builds nothing: `make build` first.
 *   node bench/run.mjs [--browser chromium|firefox]… [--quick] [--largest N] [--line ID]… [--json FILE]     exit 1 when a line is below its floor
 *   node bench/run.mjs --serve [--port N]                                                     serves the page, to be used by hand
 */
import { access, writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { launch, openPage } from "../tests/js/support/browsers.mjs";
import { serve } from "../tests/js/support/server.mjs";
import { handleBench } from "./server.mjs";

const USAGE = "usage: node bench/run.mjs [--browser chromium|firefox]… [--quick] [--largest N] [--line ID]… [--json FILE] | --serve [--port N]";
/** For one line. Making a million conversations takes the longest. */
const LIMIT = 7_200_000;

function options() {
  try {
    return parseArgs({
      options: {
        browser: { type: "string", multiple: true, default: ["chromium", "firefox"] }, quick: { type: "boolean", default: false }, line: { type: "string", multiple: true },
        largest: { type: "string" }, json: { type: "string" }, serve: { type: "boolean", default: false }, port: { type: "string", default: "0" },
      },
    }).values;
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`);
    process.exit(2);
  }
}

const number = (value, digits) => value.toFixed(digits);
const row = (id, ...cells) => console.log([id.padEnd(22), ...cells.map((cell, column) => cell.padStart([6, 6, 7, 13, 6, 8, 8, 7][column] ?? 0))].join("  ").trimEnd());

function print({ id, goal, floor, limit, ratio, lowest, highest, oursMs, bareMs, seconds, first, reached, each = {} }) {
  const verdict = floor === null ? "" : `${reached ? "ok" : "BELOW"}${first === null ? "" : ` (first run ${number(first, 2)}x)`}`;
  const times = (given) => (given == null ? "" : `${number(given, 2)}x`);
  row(id, times(goal), times(floor), times(ratio), `${number(lowest, 2)}-${number(highest, 2)}`, times(limit), number(oursMs, 3), number(bareMs, 3), number(seconds, 0), verdict);
  const sides = Object.entries(each);
  if (sides.length > 2) console.log(`    ms/op: ${sides.map(([name, ms]) => `${name}: ${number(ms, 3)}`).join(", ")}`);
}

async function bench(name, server, { quick, line, largest }) {
  // Reporting requests to the driver would cost more than making them.
  const browser = await launch(name, { protocolTimeout: LIMIT, networkEnabled: false });
  try {
    const version = await browser.version();
    // The browser logs each request that fails while fetch-link.mjs has cut the link.
    const page = await openPage(browser, new URL("bench.html", server.url).href, { allow: [/^console: Failed to load resource: net::.*\/bench-link\//] });
    await page.waitForFunction("Boolean(globalThis.bench)");
    const lines = await page.evaluate("bench.lines");
    const known = lines.map(({ id }) => id);
    const unknown = (line ?? []).filter((id) => !known.includes(id));
    if (unknown.length > 0) throw new Error(`no line is called ${unknown.join(", ")}: ${known.join(", ")}`);
    console.log(`\n${name} (${version})`);
    row("line", "goal", "floor", "ratio", "range", "limit", "ms/op", "baseline", "seconds");
    const results = [];
    const ids = line ?? lines.filter(({ isDefault }) => isDefault).map(({ id }) => id);
    for (const [index, id] of ids.entries()) {
      const begun = Date.now();
      const settings = { quick, lines: [id], next: ids[index + 1], ...(largest && { largest: Number(largest) }) };
      const [measured] = await page.evaluate((given) => globalThis.bench.run(given), settings);
      const result = { ...measured, seconds: (Date.now() - begun) / 1_000 };
      print(result);
      results.push(result);
    }
    await page.close();
    return { browser: name, version, results };
  } finally {
    await browser.close();
  }
}

const settings = options();
try {
  await access(fileURLToPath(new URL("../pkg/dist/index.js", import.meta.url)));
} catch {
  console.error("pkg/dist/index.js is missing: run `make build` first");
  process.exit(2);
}
const server = await serve({ port: Number(settings.port), handle: handleBench });
if (settings.serve) {
  console.log(new URL("bench.html", server.url).href);
} else {
  const all = [];
  try {
    for (const name of new Set(settings.browser)) all.push(await bench(name, server, settings));
  } catch (error) {
    console.error(error.stack);
    process.exitCode = 1;
  } finally {
    await server.close();
  }
  if (process.exitCode === 1) process.exit();
  if (settings.json) await writeFile(settings.json, `${JSON.stringify({ quick: settings.quick, browsers: all }, null, 2)}\n`);
  const below = all.flatMap(({ browser, results }) => results.filter((result) => !result.reached).map((result) => `${browser}: ${result.title}, against ${result.against}: ${number(result.ratio, 2)}x, floor ${result.floor}x`));
  console.log(below.length === 0 ? "\nno line is below its floor" : `\nbelow the floor:\n${below.join("\n")}`);
  process.exitCode = below.length === 0 ? 0 : 1;
}

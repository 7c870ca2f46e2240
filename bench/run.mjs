/**
 * The bench from the command line, in real browsers. Builds nothing: `make build` first.
 *   node bench/run.mjs [--browser chromium|firefox]… [--quick] [--largest N] [--line ID]… [--against DIR] [--json FILE]     exit 1 when a line is below its floor
 *   node bench/run.mjs --serve [--port N]                                                                     serves the page, to be used by hand
 */
import { execFileSync } from "node:child_process";
import { access, writeFile } from "node:fs/promises";
import { constants } from "node:os";
import { resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { ROOT } from "../tests/js/support/paths.mjs";
import { requireProgram } from "../tests/js/support/programs.mjs";
import { serve } from "../tests/js/support/server.mjs";
import { handleRemote, openRemote } from "./remote.mjs";
import { handleBench } from "./server.mjs";

const USAGE = "usage: node bench/run.mjs [--browser chromium|firefox]… [--quick] [--largest N] [--line ID]… [--against DIR] [--json FILE] | --serve [--port N]";
/** For one line. Making a million conversations takes the longest. */
const LIMIT = 7_200_000;
/** The milliseconds for which each browser is still busy starting after it has loaded the page. */
const SETTLING = { chromium: 2_000, firefox: 4_000 };

function options() {
  try {
    return parseArgs({
      options: {
        browser: { type: "string", multiple: true, default: ["chromium", "firefox"] }, quick: { type: "boolean", default: false }, line: { type: "string", multiple: true },
        against: { type: "string" }, largest: { type: "string" }, json: { type: "string" }, serve: { type: "boolean", default: false }, port: { type: "string", default: "0" },
      },
    }).values;
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`);
    process.exit(2);
  }
}

const number = (value, digits) => value.toFixed(digits);
const row = (id, ...cells) => console.log([id.padEnd(22), ...cells.map((cell, column) => cell.padStart([6, 6, 7, 13, 6, 8, 8, 7][column] ?? 0))].join("  ").trimEnd());

function print({ id, goal, floor, limit, ratio, lowest, highest, oursMs, bareMs, seconds, first, reached, other, each = {} }) {
  const verdict = floor === null ? "" : `${reached ? "ok" : "BELOW"}${first === null ? "" : ` (first run ${number(first, 2)}x)`}`;
  const times = (given) => (given == null ? "" : `${number(given, 2)}x`);
  row(id, times(goal), times(floor), times(ratio), `${number(lowest, 2)}-${number(highest, 2)}`, times(limit), number(oursMs, 3), number(bareMs, 3), number(seconds, 0), verdict);
  if (other) console.log(`    other build: ratio ${times(other.ratio)}, ${number(other.ms, 3)} ms/op, gain ${times(other.gain)} (${number(other.lowestGain, 2)}-${number(other.highestGain, 2)})`);
  const sides = Object.entries(each);
  if (sides.length > 2) console.log(`    ms/op: ${sides.map(([name, ms]) => `${name}: ${number(ms, 3)}`).join(", ")}`);
}

async function bench(name, server, { quick, line, largest, against }) {
  if (!Object.hasOwn(SETTLING, name)) throw new Error(`unknown browser ${name}: one of ${Object.keys(SETTLING).join(", ")}`);
  const version = execFileSync(requireProgram(name), ["--version"], { encoding: "utf8", stdio: "pipe" }).trim();
  /** @type {import("./remote.mjs").Remote | undefined} */
  let remote;
  // In a profile that has seen many databases, Chromium slows Dexie down.
  const restart = async () => {
    remote?.close();
    remote = undefined;
    remote = await openRemote(name, new URL(`bench/bench.mjs${against ? "?against" : ""}`, server.url));
    const lines = await remote.call("listLines");
    await pause(SETTLING[name]);
    return lines;
  };
  try {
    const lines = await restart();
    const setupOf = (id) => lines.find((each) => each.id === id).setup;
    const known = lines.map(({ id }) => id);
    const unknown = (line ?? []).filter((id) => !known.includes(id));
    if (unknown.length > 0) throw new Error(`no line is called ${unknown.join(", ")}: ${known.join(", ")}`);
    console.log(`\n${name} (${version})`);
    row("line", "goal", "floor", "ratio", "range", "limit", "ms/op", "baseline", "seconds");
    const results = [];
    const ids = line ?? lines.filter(({ isDefault }) => isDefault).map(({ id }) => id);
    for (const [index, id] of ids.entries()) {
      const begun = Date.now();
      const settings = { quick, lines: [id], next: ids[index + 1], retry: false, ...(largest && { largest: Number(largest) }) };
      const measure = () => remote.call("runBench", settings, LIMIT).then(([measured]) => measured, (error) => { throw new Error(`${id}: ${error.message}`); });
      if (index > 0 && (!setupOf(id) || setupOf(id) !== setupOf(ids[index - 1]))) await restart();
      let measured = await measure();
      if (!measured.reached) {
        await restart();
        measured = { ...(await measure()), first: measured.ratio };
      }
      const result = { ...measured, seconds: (Date.now() - begun) / 1_000 };
      print(result);
      results.push(result);
    }
    return { browser: name, version, results };
  } finally {
    remote?.close();
  }
}

// A signal would skip the exit listeners, which remove the browser and its profile.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(128 + constants.signals[signal]));

const settings = options();
for (const checkout of [ROOT, settings.against ?? ROOT]) {
  const entry = resolve(checkout, "pkg/dist/index.js");
  await access(entry).catch(() => {
    console.error(`${entry} is missing: run \`make build\` in ${checkout} first`);
    process.exit(2);
  });
}
const mounts = settings.against ? { "/against/": resolve(settings.against, "pkg") } : {};
const server = await serve({ port: Number(settings.port), mounts, handle: (request, response) => handleRemote(request, response) || handleBench(request, response) });
if (settings.serve) {
  console.log(new URL(`bench.html${settings.against ? "?against" : ""}`, server.url).href);
} else {
  const all = [];
  try {
    for (const name of new Set(settings.browser)) all.push(await bench(name, server, settings));
  } catch (error) {
    console.error(error.message);
    process.exitCode = 1;
  } finally {
    await server.close();
  }
  if (process.exitCode === 1) process.exit();
  if (settings.json) await writeFile(settings.json, `${JSON.stringify({ quick: settings.quick, against: settings.against, browsers: all }, null, 2)}\n`);
  const below = all.flatMap(({ browser, results }) => results.filter((result) => !result.reached).map((result) => `${browser}: ${result.title}, against ${result.against}: ${number(result.ratio, 2)}x, floor ${result.floor}x`));
  console.log(below.length === 0 ? "\nno line is below its floor" : `\nbelow the floor:\n${below.join("\n")}`);
  // Node can spin for ever while it frees its handles. An explicit exit skips that.
  process.stdout.write("", () => process.exit(below.length === 0 ? 0 : 1));
}

// Runs tests/js/*.test.mjs against the packed package, once per browser: node tests/js/support/run.mjs chromium firefox
// Each test file finds the browser's name in BROWSER. FILES=name picks test files by a part of their name.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { NAMES } from "./browsers.mjs";
import { pack } from "./packed.mjs";
import { ROOT } from "./paths.mjs";
import { scratchRoot } from "./scratch.mjs";

/** The files that run in Chromium and Firefox but not in WebKit. */
const NOT_IN_WEBKIT = [
  // A few cases are not repeatable there yet: see "The fault matrix" in CONTRIBUTING.md.
  "fault-matrix",
  // Its MiniBrowser can't be given a small quota.
  "quota-steps",
  // These need viewports and keys that webkit.mjs does not have, and CI has no time for them. The main demo (page) runs.
  "inspector", "inspector-stress", "later-page", "orders-page", "tabs-page",
].map((name) => `${name}.test.mjs`);

/** Only there can a driver hide or freeze a page, or switch the colour scheme. Other libraries are compared there, too, and what needs no browser runs once. */
const IN_CHROMIUM_ALONE = ["accessibility.test.mjs", "bench-page.test.mjs", "comparison.test.mjs", "shipped.test.mjs", "throttling.test.mjs"];

/**
 * Files about groups and who holds them: they run again, in every browser, in pages without Web Locks, as on plain http. (The others hold no
 * group, or have Web Locks for their subject.)
 */
const WITHOUT_LOCKS = [
  "activation", "conversation", "custom-store", "delayed", "enqueue", "events", "failures", "move", "pages", "poison", "receive", "retries", "services", "stats", "stopping", "timers", "transaction", "transmitters", "waiting",
].map((name) => `${name}.test.mjs`);

const browsers = process.argv.slice(2);
if (browsers.length === 0 || browsers.some((name) => !NAMES.includes(name))) {
  console.error(`usage: node tests/js/support/run.mjs ${NAMES.join("|")}…`);
  process.exit(2);
}
const folder = join(ROOT, "tests/js");
const all = (await readdir(folder)).filter((name) => name.endsWith(".test.mjs")).sort();
const lost = [...NOT_IN_WEBKIT, ...IN_CHROMIUM_ALONE, ...WITHOUT_LOCKS].filter((name) => !all.includes(name));
if (lost.length > 0) {
  console.error(`${lost.join(", ")}: not in tests/js, but named in run.mjs`);
  process.exit(1);
}
const chosen = all.filter((name) => name.includes(process.env.FILES ?? ""));
const runsIn = (browser, name) => browser === "chromium" || !(IN_CHROMIUM_ALONE.includes(name) || (browser === "webkit" && NOT_IN_WEBKIT.includes(name)));
const filesFor = (browser) => chosen.filter((name) => runsIn(browser, name));
if (browsers.every((browser) => filesFor(browser).length === 0)) {
  console.error(`there is no such test file in tests/js for ${browsers.join(" and ")}`);
  process.exit(1);
}

/** Files at a time: each mostly waits for its browser, and more would make time limits a matter of luck on a small machine. */
const SIDE_BY_SIDE = 2;

/** Runs one file, prints its output in one piece, and adds its counts to its suite's. */
async function run(suite, name, packed) {
  const began = Date.now();
  const node = spawn(
    process.execPath,
    ["--test", "--test-timeout=900000", "--test-reporter=spec", join(folder, name)],
    // Colours would hide the counts from the reading below.
    { cwd: ROOT, env: { ...process.env, TMPDIR: scratchRoot(), FORCE_COLOR: "0", BROWSER: suite.browser, PACKED: packed, LOCKS: suite.locks }, stdio: ["ignore", "pipe", "inherit"] },
  );
  const [output, [code]] = await Promise.all([text(node.stdout), once(node, "close")]);
  const count = (kind) => Number(new RegExp(`^ℹ ${kind} (\\d+)$`, "m").exec(output)?.[1] ?? 0);
  const isBroken = code !== 0 || count("tests") === 0;
  suite.passed += count("pass");
  suite.failed += count("fail") + count("cancelled") || Number(isBroken);
  console.log(`--- ${suite.name} ${name}: ${Math.round((Date.now() - began) / 1_000)} s\n${output.replace(/^ℹ \w+ [\d.]+\n/gm, "").trimEnd()}`);
}

const suites = [
  ...browsers.map((browser) => ({ name: browser, browser, locks: "", files: filesFor(browser) })),
  ...browsers.map((browser) => ({ name: `${browser}_without_locks`, browser, locks: "none", files: filesFor(browser).filter((name) => WITHOUT_LOCKS.includes(name)) })),
].filter(({ files }) => files.length > 0).map((suite) => ({ ...suite, passed: 0, failed: 0 }));
for (const browser of browsers) {
  const left = chosen.filter((name) => !runsIn(browser, name));
  if (left.length > 0) console.log(`not in ${browser}: ${left.join(", ")}`);
}

let packed;
try {
  packed = await pack();
} catch (error) {
  console.error(error.stderr || error.message);
  process.exit(1);
}
// One line for all suites, so that no core rests while the last file of one runs.
const jobs = suites.flatMap((suite) => suite.files.map((name) => [suite, name])).values();
try {
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, async () => {
    for (const [suite, name] of jobs) await run(suite, name, packed.folder);
  }));
} finally {
  await rm(packed.folder, { recursive: true, force: true });
}
for (const { name, passed, failed } of suites) console.log(`js ${name}: ${passed} passed, ${failed} failed`);
process.exit(suites.every(({ failed }) => failed === 0) ? 0 : 1);

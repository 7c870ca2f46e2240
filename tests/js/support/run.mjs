// Runs tests/js/**/*.test.mjs against the packed package, once per browser: node tests/js/support/run.mjs chromium firefox
// Each test file finds the browser's name in BROWSER. FILES=name picks test files by a part of their name, and QUICK=1 the quick suite.
// STORE=sqlite or leveldb runs every file on that store of Chromium, and none on the other.
// Without arguments it uses the installed browsers, and names what it left out.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { NAMES } from "./browsers.mjs";
import { pack } from "./packed.mjs";
import { ROOT } from "./paths.mjs";
import { findProgram } from "./programs.mjs";
import { scratchRoot } from "./scratch.mjs";
import { SharedBrowser } from "./shared-browser.mjs";
import { runnableOf, suitesFor } from "./suites.mjs";

const named = process.argv.slice(2);
if (named.some((name) => !NAMES.includes(name))) {
  console.error(`usage: node tests/js/support/run.mjs [${NAMES.join("|")}]…`);
  process.exit(2);
}
const folder = join(ROOT, "tests/js");

/** Files at a time: each mostly waits for its browser, and more would make time limits a matter of luck on a small machine. */
const SIDE_BY_SIDE = 2;

/** Runs one file, prints its output in one piece, and adds its counts to its suite's. */
async function run(suite, name, packed, shared) {
  const began = Date.now();
  const own = { BROWSER: suite.browser, SHARED_BROWSER: await shared.lend(suite.browser, suite.store), PACKED: packed, LOCKS: suite.locks, STORE: suite.store };
  const node = spawn(
    process.execPath,
    ["--test", "--test-timeout=900000", "--test-reporter=spec", join(folder, name)],
    // Colours would hide the counts from the reading below.
    { cwd: ROOT, env: { ...process.env, TMPDIR: scratchRoot(), FORCE_COLOR: "0", ...own }, stdio: ["ignore", "pipe", "inherit"] },
  );
  const [output, [code]] = await Promise.all([text(node.stdout), once(node, "close")]);
  const count = (kind) => Number(new RegExp(`^ℹ ${kind} (\\d+)$`, "m").exec(output)?.[1] ?? 0);
  const isBroken = code !== 0 || count("tests") === 0;
  // A file that failed may have left pages open.
  if (isBroken) await shared.close();
  suite.passed += count("pass");
  suite.failed += count("fail") + count("cancelled") || Number(isBroken);
  console.log(`--- ${suite.name} ${name}: ${Math.round((Date.now() - began) / 1_000)} s\n${output.replace(/^ℹ \w+ [\d.]+\n/gm, "").trimEnd()}`);
}

let suites;
let omissions;
let packed;
try {
  const wanted = suitesFor(named.length > 0 ? named : NAMES, process.env.FILES ?? "");
  const { runnable, omitted } = runnableOf(wanted, findProgram);
  suites = runnable.map((suite) => ({ ...suite, passed: 0, failed: 0 }));
  omissions = omitted;
  packed = await pack();
} catch (error) {
  console.error(error.stderr || error.message);
  process.exit(1);
}
// One line for all suites, so that no core rests while the last file of one runs.
const jobs = suites.flatMap((suite) => suite.files.map((name) => [suite, name])).values();
try {
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, async () => {
    const shared = new SharedBrowser();
    try {
      for (const [suite, name] of jobs) await run(suite, name, packed.folder, shared);
    } finally {
      await shared.close();
    }
  }));
} finally {
  await rm(packed.folder, { recursive: true, force: true });
}
for (const omission of omissions) console.log(`left out: ${omission}`);
for (const { name, passed, failed } of suites) console.log(`js ${name}: ${passed} passed, ${failed} failed`);
process.exit(suites.every(({ failed }) => failed === 0) ? 0 : 1);

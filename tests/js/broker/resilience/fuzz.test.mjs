/**
 * Every public method, called with hostile values: no panic, no unhandled rejection, no hang, and no error but a BrokerError.
 * SEED=17 runs one seed and prints its calls. FROM=1000 CALLS=1000000 looks further.
 */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { allowErrors, browserName, newPage, packageDirectory, scripts } from "../../fixtures/harness.mjs";
import { within } from "../../fixtures/page.mjs";
import { ROOT } from "../../support/paths.mjs";

const { SEED, FROM = 1, CALLS = 10_000 } = process.env;
const PER_SEED = 500;
const MOST_FINDINGS = 60;

// A hostile store may fail before `openBroker` resolves, when nothing can listen yet. A hostile wait, callback or result is a mistake that has no event.
// So is dropping the queue of a saga that is running.
const UNHEARD = /A critical error \(\w+\) occurred in the broker "fuzz-[\w-]+-other"|RetryLater uses its default wait|A callback of replay (threw|has not ended)|was stored as undefined|The saga .* has stopped.*\n.*There is no queue/;
allowErrors(UNHEARD);

async function bundleLibraries() {
  const { outputFiles } = await createRequire(join(ROOT, "pkg/"))("esbuild").build({
    entryPoints: [join(ROOT, "tests/js/fixtures/fuzz/libraries.js")], bundle: true, format: "esm", minify: true, write: false,
    alias: { packed: join(packageDirectory, "dist") },
    nodePaths: ["tests/js", "pkg"].map((folder) => join(ROOT, folder, "node_modules")),
    plugins: [{ name: "one copy", setup: ({ onResolve }) => onResolve({ filter: /^\.\/shared\.js$/ }, () => ({ path: "/pkg/dist/shared.js", external: true })) }],
  });
  scripts.set("/fuzz-libraries.js", outputFiles[0].text);
}

async function runSeed(h, _, { seed, calls, isTraced, unheard }) {
  // A transport whose `fetch` option was spoiled falls back on this one.
  globalThis.fetch = h.state.fetch ??= ((real) => (url) => (String(url).endsWith(".wasm") ? real(url) : String(url).endsWith("/api/bulk") ? Promise.resolve(new Response()) : Promise.reject(new TypeError("offline"))))(fetch);
  const { Episode, METHODS } = await import("/fixtures/fuzz/episode.mjs");
  const episode = new Episode(seed);
  const outcome = await episode.run(calls);
  const findings = [...outcome.findings, ...globalThis.pageErrors.splice(0).filter((text) => !new RegExp(unheard).test(text))];
  // As JSON text, because drivers refuse lone surrogates.
  return JSON.stringify({ ...outcome, findings, methods: METHODS.map(({ title }) => title), trace: isTraced && episode.trace });
}

test("hostile calls of every public method cause no panic, unhandled rejection or hang", async (context) => {
  await bundleLibraries();
  const seeds = SEED ? [Number(SEED)] : Array.from({ length: Math.ceil(CALLS / PER_SEED) }, (_, index) => Number(FROM) + index);
  const { page } = await newPage();
  const findings = new Map();
  const [called, succeeded] = [new Set(), new Set()];
  let [calls, methods] = [0, []];
  for (const seed of seeds) {
    const found = (text) => {
      const kind = text.split("\n", 1)[0].slice(0, 70);
      if (!findings.has(kind)) findings.set(kind, `${text}\n  Repeat it: SEED=${seed} BROWSER=${browserName} node --test tests/js/broker/resilience/fuzz.test.mjs`);
    };
    const running = page.evaluate(`harness.run(${runSeed}, ${JSON.stringify({ seed, calls: PER_SEED, isTraced: Boolean(SEED), unheard: UNHEARD.source })})`);
    const { value, failure } = await within(45_000, running, "the page, which may be in an endless loop,").catch((error) => ({ failure: error.message }));
    if (failure) {
      found(failure);
      break;
    }
    const outcome = JSON.parse(value);
    if (SEED) console.log(outcome.trace);
    [...outcome.findings, ...page.errors.splice(0)].forEach(found);
    for (const title of outcome.called) called.add(title);
    for (const title of outcome.succeeded) succeeded.add(title);
    calls += outcome.called.length;
    ({ methods } = outcome);
    // After a hang or a panic, later seeds in this page would only repeat it.
    if (findings.size >= MOST_FINDINGS || outcome.findings.some((text) => /took longer|Terminated/.test(text))) break;
  }
  context.diagnostic(`${calls} calls of ${called.size} methods`);
  assert.ok(findings.size === 0, [...findings.values()].join("\n\n"));
  assert.equal(calls, seeds.length * PER_SEED);
  // Calls that are all refused at the first check would test little. The hostile store is meant to fail its check.
  const isCovered = (title) => (title === "testing.checkDelayedMessageStore" ? called : succeeded).has(title);
  if (calls >= 100_000) assert.deepEqual(methods.filter((title) => !isCovered(title)), [], "every method has also succeeded");
  await page.close();
});

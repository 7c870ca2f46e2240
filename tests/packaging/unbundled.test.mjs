// The installed files as they are: script tags, workers, a Content-Security-Policy, Node.js.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { ANSWER, host, visit } from "./support/browser.mjs";
import { project, run } from "./support/project.mjs";

const folder = await project("fixtures/app", "fixtures/plain");
// Classic workers can't import the fixture's modules. The package is not in this bundle.
await run(folder, "esbuild answer.js --bundle --global-name=fixture --outfile=answer.classic.js");

async function see(t, path, policy) {
  const headers = policy ? { "Content-Security-Policy": policy } : {};
  const url = await host(t, folder, { mounts: { "/node_modules/": join(folder, "node_modules") }, headers });
  return visit(t, url + path);
}

for (const [name, page] of [["a module script with an import map", "import-map.html"], ["a classic script", "classic.html"]]) {
  test(name, async (t) => assert.deepEqual(await see(t, page), { text: ANSWER, wasm: 1 }));
}

for (const kind of ["Dedicated", "Shared", "Service"]) {
  for (const type of ["module", "classic"]) {
    test(`${kind} worker, ${type}`, async (t) => {
      const { text } = await see(t, `workers.html?kind=${kind.toLowerCase()}&type=${type}`);
      assert.equal(text, `${kind}WorkerGlobalScope: ${ANSWER}`);
    });
  }
}

for (const [name, page, connect] of [
  ["the main entry", "entry.html?index", "self"],
  ["./inline", "entry.html?inline", "none"],
  ["a worker", "workers.html?kind=dedicated&type=module", "self"],
]) {
  // Reports: WebKit/WebKit#65601
  test(`CSP: ${name} runs with 'wasm-unsafe-eval', and asks for it otherwise`, async (t) => {
    assert.match((await see(t, page, `script-src 'self' 'wasm-unsafe-eval'; connect-src '${connect}'`)).text, new RegExp(ANSWER));
    assert.match((await see(t, page, "script-src 'self'")).text, /LoadFailed: .*Add 'wasm-unsafe-eval' to script-src/s);
  });
}

test("Node.js: importing reads no browser global and adds none", async () => {
  const entries = ["", "/inline", "/fetch", "/http", "/inspector", "/outbox", "/react", "/service-worker", "/testing"].map((entry) => `pocket-broker${entry}`);
  assert.equal((await run(folder, `node import-all.js ${entries.join(" ")}`)).stdout, "[]\n");
});

test("Node.js: ./inline runs in memory", async () => {
  assert.equal((await run(folder, "node in-node.js")).stdout, "1\n");
});

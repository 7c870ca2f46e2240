// `wasm-pack build` and `make build` both write into pkg/. This runs them in turns, in a copy of the repository.
import assert from "node:assert/strict";
import { cpSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { cleanCheckout } from "../js/support/checkout.mjs";
import { packedPackage } from "../js/support/packed.mjs";
import { ROOT } from "../js/support/paths.mjs";

test("`wasm-pack build` changes no tracked file, and `make build` then gives the usual package", async (t) => {
  const expected = await packedPackage();
  const { folder, run } = cleanCheckout(t);
  // wasm-pack does not write there, and the optimized build takes minutes.
  cpSync(join(ROOT, "pkg/wasm"), join(folder, "pkg/wasm"), { recursive: true });

  /** @type {(targets: string[]) => void} */
  const buildAfter = (targets) => {
    for (const target of targets) {
      run(`wasm-pack build --dev --target ${target}`);
      assert.equal(run("git status --porcelain"), "", target);
    }
    run("make build");
    assert.equal(run("git status --porcelain"), "");
    run(`
      rm -rf target/packed && mkdir -p target/packed && cd target/packed
      npm pack ../../pkg --loglevel=error
      tar -xzf *.tgz
      diff -rq package "${expected}" >&2
    `);
  };
  /** @type {() => number[]} */
  const costlyFileTimes = () =>
    ["wasm/pocket_broker_bg.wasm", "node_modules/.package-lock.json"].map(
      (file) => statSync(join(folder, "pkg", file)).mtimeMs,
    );

  buildAfter(["bundler", "bundler"]);
  const before = costlyFileTimes();
  // The last one deletes pkg/package.json and writes none.
  buildAfter(["web", "nodejs", "no-modules", "deno"]);
  assert.deepEqual(costlyFileTimes(), before, "make compiled the wasm or installed the npm packages again");
  assert.equal(run("touch pkg/src/new.ts; git status --porcelain"), "?? pkg/src/new.ts\n");
});

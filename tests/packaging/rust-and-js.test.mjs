// examples/rust-and-js: the crate and the npm package as the two ends of a remote conversation.
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { BINDGEN, copy, packed, run } from "./support/project.mjs";

// The command of rust.test.mjs, so that its build is reused.
await run(
  ROOT,
  "cargo build --profile optimized --locked --workspace --lib --examples --target wasm32-unknown-unknown",
);
const target = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target");
const folder = await copy("../../examples/rust-and-js");
await run(folder, `${BINDGEN} "${target}/wasm32-unknown-unknown/optimized/rust_and_js.wasm" dist`);

test("a Rust app and a JavaScript app converse, and each acknowledges the other", { timeout: 120_000 }, async (t) => {
  const page = await open(t, await host(t, folder, { mounts: { "/pkg/": (await packed()).root } }));
  assert.equal(await outputOf(page), `Order 1: ${ANSWER}`);

  // JSON can't hold this id, so both bodies travel in the encoding "devalue".
  const answer = await page.evaluate(() => globalThis.counter.order(2n ** 64n - 1n, "bread"));
  assert.equal(answer, "Order 18446744073709551615: Your bread is ready");

  // An end is closed once it has got the other's EndDialog, and its own is acknowledged.
  await page.waitForFunction(async () => {
    const endpoints = await globalThis.kitchen.conversations().toArray();
    return endpoints.every(({ state }) => state === "CD");
  });
  page.check();
});

// examples/rust-and-js: the crate and the npm package as the two ends of a remote conversation, and on one saga.
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { BINDGEN, copy, packed, run } from "./support/project.mjs";

// The command of rust.test.mjs, so that its build is reused.
await run(ROOT, "cargo build --locked --workspace --lib --examples --target wasm32-unknown-unknown");
const target = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target");
const folder = await copy("../../examples/rust-and-js");
await run(folder, `${BINDGEN} "${target}/wasm32-unknown-unknown/debug/rust_and_js.wasm" dist`);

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

for (const languages of [
  ["Rust", "JavaScript"],
  ["JavaScript", "Rust"],
]) {
  test(`${languages[0]} starts a saga's runs, and ${languages[1]} finishes them`, { timeout: 120_000 }, async (t) => {
    const url = await host(t, folder, { mounts: { "/pkg/": (await packed()).root } });
    const page = await open(t, url, { allow: [/Error: Offline/, /No answer/] });
    await outputOf(page);
    const { states, calls } = await page.evaluate(async ([first, second]) => {
      const { Checkout } = await import("/dist/rust_and_js.js");
      const { openCheckout } = await import("/checkout.js");
      const opening = { Rust: (server) => Checkout.open(server), JavaScript: openCheckout };
      const calls = [];
      const server = (answer) => ({
        async post(path, key, json) {
          const body = JSON.parse(json);
          calls.push({ path, key, body });
          return JSON.stringify(answer(path, body));
        },
      });

      // The first language charges, and gets no answer from the kitchen.
      let onCook;
      const starter = await opening[first](
        server((path, { dish }) => {
          if (path === "charge") return { number: 7 };
          onCook(dish);
          throw new Error("Offline");
        }),
      );
      for (const dish of ["soup", "eel"]) {
        await new Promise((resolve) => {
          onCook = (cooked) => cooked === dish && resolve();
          starter.start(dish, dish);
        });
      }
      await starter.stop();

      const finisher = await opening[second](server((_, { dish }) => (dish === "eel" ? null : { number: 8 })));
      const states = [finisher.result("soup"), finisher.result("eel"), starter.result("soup"), starter.result("eel")];
      return { states: await Promise.all(states), calls };
    }, languages);

    assert.deepEqual(states, ["done", "undone", "done", "undone"]);
    const sent = (wanted) => calls.filter(({ path }) => path === wanted);
    const [soup, eel, ...repeats] = sent("charge");
    assert.deepEqual([soup.body, eel.body, repeats], [{ dish: "soup" }, { dish: "eel" }, []]);
    for (const dish of ["soup", "eel"]) {
      const attempts = sent("cook").filter(({ body }) => body.dish === dish);
      assert.ok(attempts.length >= 2);
      assert.deepEqual(attempts.at(-1), { path: "cook", key: attempts[0].key, body: { dish, paid: 7 } });
    }
    assert.deepEqual(
      sent("refund").map(({ body }) => body),
      [{ undoes: eel.key }],
    );
    page.check();
  });
}

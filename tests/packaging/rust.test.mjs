// examples/rust-app, by itself and on one database with the npm package.
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { BINDGEN, copy, packed, run } from "./support/project.mjs";

// The profile and the features of `wasm-pack test` (--examples turns on those of the dev-dependencies), so that its build is reused.
await run(ROOT, "cargo build --locked --workspace --lib --examples --target wasm32-unknown-unknown");
const wasm = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target", "wasm32-unknown-unknown/debug/rust_app.wasm");
const folder = await copy("../../examples/rust-app");
await run(folder, `${BINDGEN} "${wasm}" dist`);
await writeFile(join(folder, "empty.html"), "<!doctype html>");

test("a Rust app runs a conversation, then answers JavaScript in another tab", { timeout: 120_000 }, async (t) => {
  const url = await host(t, folder, { mounts: { "/pkg/": (await packed()).root } });
  const rust = await open(t, url);
  assert.equal(await outputOf(rust), ANSWER);

  const js = await openPage(rust.browserContext(), `${url}empty.html`);
  const result = await js.evaluate(async () => {
    const { openBroker } = await import("/pkg/dist/index.js");
    const broker = await openBroker("shop");
    const dialog = await broker.beginDialog({ from: "Counter", to: "Kitchen" });
    await dialog.send("DEFAULT", "bread");
    const [answer, end] = await dialog.receive({ timeout: Infinity });
    return { answer: answer.body, end: end.messageTypeName, retained: await broker.select("Kitchen").toArray() };
  });
  assert.equal(result.answer, "Your bread is ready");
  assert.match(result.end, /EndDialog$/);
  assert.deepEqual(result.retained, []);
  js.check();
  rust.check();
});

test("dropping the last handle of a Client closes the database", { timeout: 120_000 }, async (t) => {
  const url = await host(t, folder);
  const kitchen = await open(t, url);
  const counter = await openPage(kitchen.browserContext(), `${url}empty.html`);
  const result = await counter.evaluate(async () => {
    const { close } = IDBDatabase.prototype;
    const closed = new Promise((done) => {
      IDBDatabase.prototype.close = function () {
        close.call(this);
        done(this.name);
      };
    });
    const app = await import("/dist/rust_app.js");
    await app.default();
    return [await app.order("soup"), await closed];
  });
  assert.deepEqual(result, [ANSWER, "shop"]);
});

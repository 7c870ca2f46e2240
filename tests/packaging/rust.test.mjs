// examples/rust-app, by itself and on one database with the npm package.
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { ANSWER, host, open, outputOf } from "./support/browser.mjs";
import { copy, packed, run } from "./support/project.mjs";

// The profile and the features of `make test-browser` (--examples turns on those of the dev-dependencies), so that its build is reused.
await run(ROOT, "cargo build --profile optimized --locked --workspace --lib --examples --target wasm32-unknown-unknown");
const wasm = resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target", "wasm32-unknown-unknown/optimized/rust_app.wasm");
const folder = await copy("../../examples/rust-app");
await run(folder, `wasm-bindgen --target web --out-dir dist "${wasm}"`);
await writeFile(join(folder, "empty.html"), "<!doctype html>");

test("a Rust app runs a conversation, then answers and hears JavaScript in another tab", { timeout: 120_000 }, async (t) => {
  const url = await host(t, folder, { mounts: { "/pkg/": (await packed()).root } });
  const rust = await open(t, url);
  assert.equal(await outputOf(rust), ANSWER);

  const heard = new Promise((done) => rust.on("console", (message) => { if (/^changed: .*mail/.test(message.text())) done(); }));
  const js = await openPage(rust.browserContext(), `${url}empty.html`);
  const answer = await js.evaluate(async () => {
    const { openBroker } = await import("/pkg/dist/index.js");
    const broker = await openBroker("shop", { definitions: { queues: { mail: {} } } });
    await broker.enqueue("mail", "only this tab touches the queue");
    const dialog = await broker.beginDialog({ from: "Counter", to: "Kitchen" });
    await dialog.send("DEFAULT", "bread");
    return (await dialog.receive({ timeout: Infinity }))[0].body;
  });
  assert.equal(answer, "Your bread is ready");
  await heard;
  rust.check();
});

test("dropping the last BrowserBroker closes the database", { timeout: 120_000 }, async (t) => {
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

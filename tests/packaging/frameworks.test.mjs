// The components of docs/frameworks.md, built by Vite.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { host, open, outputOf } from "./support/browser.mjs";
import { project, run, VITE } from "./support/project.mjs";

const folder = await project("fixtures/frameworks");
// With this target, Vite warns of a top-level await.
const built = await run(folder, `"${VITE[8]}" build --target es2021 2>&1`);

test("the app has no top-level await", () => assert.doesNotMatch(built.stdout, /Top-level await/));

async function start(t, framework) {
  const page = await open(t, `${await host(t, join(folder, "dist"))}?${framework}`);
  assert.equal(await outputOf(page), "0");
  return page;
}

// Puppeteer's mutation polling misses a change of a text node, which is how Svelte and React update.
const shows = (page, count) => page
  .waitForFunction((text) => document.querySelector("output").textContent === text, { timeout: 60_000 }, String(count))
  .finally(page.check);

for (const framework of ["react", "svelte", "vue"]) {
  test(`${framework}: the count follows the queue, and the state is stored as it was at the click`, async (t) => {
    const page = await start(t, framework);
    for (const [index, text] of ["milk", " and tea"].entries()) {
      await page.type("input", text);
      await page.click("button");
      await shows(page, index + 1);
    }
    const bodies = await page.evaluate(async () => (await globalThis.app.broker.receive("outbox", { top: 2 })).map(({ body }) => body));
    assert.deepEqual(bodies, [{ text: "milk" }, { text: "milk and tea" }]);
    await shows(page, 0);
  });
}

test("a live value works with Svelte's `get` and `derived`, and like an activation in Vue's `reactive` and `ref`", async (t) => {
  const page = await start(t, "svelte");
  const seen = await page.evaluate(async () => {
    const { broker, waiting, derived, get, reactive, ref } = globalThis.app;
    const seen = [get(waiting), get(derived(waiting, (count) => count + 1))];
    for (const live of [reactive(waiting), ref(waiting).value]) {
      live.subscribe((count) => seen.push(count))();
      seen.push(live.getSnapshot(), live.error === undefined, (await live[Symbol.asyncIterator]().next()).value);
    }
    const activation = ref(broker.activate("outbox", () => {})).value;
    await activation.idle();
    await activation.stop();
    await activation.done;
    return [...seen, activation.readers];
  });
  assert.deepEqual(seen, [0, 1, 0, 0, true, 0, 0, 0, true, 0, 0]);
  page.check();
});

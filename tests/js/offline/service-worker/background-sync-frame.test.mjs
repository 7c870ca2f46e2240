/** `registerBackgroundSync` with real registrations that Chromium refuses. For a cross-site iframe, the page is on 127.0.0.1 and the frame on localhost. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { address, browserName, inFreshPage, newPage, scripts } from "../../fixtures/harness.mjs";

const skip = browserName !== "chromium" && "needs Background Sync";
scripts.set("/empty-worker.js", "");

test("in a cross-site iframe the browser refuses Background Sync, and no critical-error fires", {
  timeout: 90_000,
  skip,
}, async () => {
  const url = address().replace("127.0.0.1", "localhost");
  const page = await newPage();
  await page.step(
    (_h, _pb, src) =>
      new Promise((onload) => {
        document.body.append(Object.assign(document.createElement("iframe"), { src, onload }));
      }).then(() => {}),
    url,
  );
  const frame = await page.page.waitForFrame(url);
  await frame.waitForFunction("Boolean(globalThis.harness)");

  const outcome = await frame.evaluate(async () => {
    const h = await import("/fixtures/page.mjs");
    const { registerBackgroundSync } = await import("pocket-broker/service-worker");
    await navigator.serviceWorker.register("/empty-worker.js");
    const registration = await navigator.serviceWorker.ready;
    const refusals = [];
    h.patch(
      registration.sync,
      "register",
      (register) => (tag) =>
        register.call(registration.sync, tag).catch((error) => {
          refusals.push(error.name);
          throw error;
        }),
    );
    const broker = await h.open({ definitions: { queues: { requests: {} } } });
    const errors = h.collect(broker, "critical-error");
    const timers = h.stopTimers();
    registerBackgroundSync(registration, broker, { queues: ["requests"] });
    await broker.enqueue("requests", 1);
    await h.until(() => refusals.length > 0, "the first refusal");
    // A report of the first refusal would arrive before the second one.
    await broker.enqueue("requests", 2);
    await timers.advanceUntil(() => refusals.length > 1, "the second refusal");
    await broker.close();
    return { refusal: refusals[0], errors: errors.map(({ error }) => error.message) };
  });
  assert.deepEqual(outcome, { refusal: "InvalidAccessError", errors: [] });
  await page.close();
});

inFreshPage(
  "a tag that is too long gets the same refusal, and critical-error reports it",
  async (h) => {
    const { registerBackgroundSync } = await import("pocket-broker/service-worker");
    await navigator.serviceWorker.register("/empty-worker.js");
    const registration = await navigator.serviceWorker.ready;
    h.afterwards(() => registration.unregister());
    const longest = "x".repeat(10_240);
    await registration.sync.register(longest);
    const broker = await h.open({ definitions: { queues: { requests: {} } } });
    const errors = h.collect(broker, "critical-error");
    registerBackgroundSync(registration, broker, { tag: `${longest}x`, queues: ["requests"] });
    await broker.enqueue("requests", 1);
    await h.until(() => errors.length > 0, "a critical-error");
    h.equal(errors[0].error.name, "InvalidAccessError");
  },
  { skip },
);

/** Chromium's SQLite store can count a large write twice, and keep that count after it has refused the write. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { newPage } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";
import { launch } from "../../support/browsers.mjs";

/** Each test has a new browser with a quota of 10 MiB, because a count that Chromium has cached hides the fault. */
function withNewQuota(title, body) {
  test(title, { timeout: 90_000 }, async (t) => {
    const browser = await launch("chromium");
    t.after(() => browser.close());
    const page = await newPage(browser);
    const origin = new URL(page.page.url()).origin;
    await (await page.page.createCDPSession()).send("Storage.overrideQuotaForOrigin", { origin, quotaSize: 10 << 20 });
    await page.step(async (h) => {
      const { noise } = await import("/fixtures/database.mjs");
      const own = await h.raw("own", 1, (db) => db.createObjectStore("notes", { autoIncrement: true }));
      h.state.video = (bytes = 6_000_000) => new Blob([noise(bytes)]);
      h.state.write = (value) =>
        h.completed(own.transaction("notes", "readwrite").objectStore("notes").add(value).transaction);
    });
    await page.step(body);
    // The application's own database has room too.
    assert.equal(await page.step((h) => h.state.write("note").then(() => "stored", String)), "stored");
  });
}

withNewQuota("the broker stores a video that fits, and refusing one that does not costs no later write", async (h) => {
  const broker = await h.openShop();
  await broker.enqueue("kitchen", h.state.video());
  await h.rejects(broker.enqueue("kitchen", h.state.video()), { code: "QuotaExceeded" });
});

withNewQuota("the broker writes after the application's own video was refused", async (h) => {
  const broker = await h.openShop();
  await broker.enqueue("counter", "first");
  h.equal(await h.state.write(h.state.video(12_000_000)).catch(({ name }) => name), "QuotaExceededError");
  await broker.enqueue("counter", "second");
});

withNewQuota("a video that the outbox refuses costs no later write", async (h) => {
  const outbox = await (await import("/pkg/dist/outbox.js")).openOutbox(h.name());
  await outbox.enqueue("videos", "first");
  h.equal(await outbox.enqueue("videos", h.state.video(12_000_000)).catch(({ code }) => code), "QuotaExceeded");
});

withNewQuota(
  "offline.fetch stores a video that fits",
  withFetch(async (h, f) => {
    const { direct, shows } = f.open(f.NO_ENGINE);
    await shows(() => true);
    await h.state.write("first");
    await h.state.write(h.state.video(12_000_000)).catch(() => {});
    h.ok(f.isQueued(await direct(h.state.video())));
    await shows((rows) => rows.length === 1);
  }),
);

withNewQuota(
  "offline.fetch sends a video of which the engine can't store a second copy",
  withFetch(async (h, f) => {
    const { offline, direct, next } = f.open();
    await offline.broker();
    h.ok(f.isQueued(await direct(h.state.video())));
    const flushed = offline.flush();
    (await next()).answer(201);
    h.equal(await flushed, 0);
  }),
);

// A link that drops more often than the wasm's download takes.
import assert from "node:assert/strict";
import { inFreshPage, withPages } from "../../fixtures/harness.mjs";

for (const hasChanged of [false, true]) {
  inFreshPage(
    `a download that keeps being cut resumes${hasChanged ? ", but starts again if the file has changed" : ""}`,
    async (h, pb, hasChanged) => {
      const { cutAfter, startOf, WASM } = await import("/fixtures/cut-download.mjs");
      const isResumed = [];
      h.watchFetch(async (_, _url, init) => {
        const isOld = isResumed.push(startOf(init) > 0) <= 2 && hasChanged;
        return cutAfter(0.4, init, isOld ? new Uint8Array(WASM.length) : WASM);
      });
      const expected = [...(hasChanged ? [false, false, true] : []), false, false, true, true];
      for (const _ of expected.slice(1))
        await h.rejects(pb.init(), { code: "LoadFailed", details: { reason: "interrupted" } });
      await pb.init();
      h.equal(isResumed, expected);
    },
    { argument: hasChanged },
  );
}

withPages("later pages continue a download that keeps being cut, and leave no copy of it", 3, async (pages) => {
  const tryTwice = async (h, pb) => {
    const { cutAfter, startOf, WASM } = await import("/fixtures/cut-download.mjs");
    const percents = [];
    h.watchFetch(async (_, _url, init) => {
      percents.push(10 * Math.round((10 * startOf(init)) / WASM.length));
      return cutAfter(0.4, init);
    });
    const loading = pb.init().catch(() => pb.init());
    const outcome = await loading.then(
      () => "loaded",
      ({ details }) => details.reason,
    );
    return [...percents, outcome, (await caches.keys()).length];
  };
  assert.deepEqual(await pages[0].step(tryTwice), [0, 0, "interrupted", 1]);
  assert.deepEqual(await pages[1].step(tryTwice), [0, 40, "interrupted", 1]);
  assert.deepEqual(await pages[2].step(tryTwice), [0, 80, "loaded", 0]);
});

inFreshPage("if the request for a range fails, the next download starts again", async (h, pb) => {
  const { cutAfter } = await import("/fixtures/cut-download.mjs");
  const urls = h.watchFetch(async (real, url, init) => {
    if (init.headers?.Range) throw new TypeError("Failed to fetch");
    return urls.length > 2 ? real(url, init) : cutAfter(0.01, init);
  });
  for (const reason of ["interrupted", "interrupted", "unreachable"])
    await h.rejects(pb.init(), { code: "LoadFailed", details: { reason } });
  await pb.init();
});

inFreshPage(
  "once a range has arrived, a try that finds the link down does not start the download again",
  async (h, pb) => {
    const { cutAfter } = await import("/fixtures/cut-download.mjs");
    const urls = h.watchFetch(async (_, _url, init) => {
      if (urls.length === 4) throw new TypeError("Failed to fetch");
      return cutAfter(0.4, init);
    });
    for (const madeProgress of [false, false, true, false])
      await h.rejects(pb.init(), { code: "LoadFailed", details: { madeProgress } });
    await pb.init();
  },
);

inFreshPage("the offline fetch does not back off while each download gets further", async (h) => {
  const { cutAfter } = await import("/fixtures/cut-download.mjs");
  const { open } = await import("/fixtures/offline-fetch.mjs");
  const urls = h.watchFetch(async (_, _url, init) => cutAfter(0.1, init));
  let now = 0;
  h.patch(performance, "now", () => () => now);
  const { offline, direct } = open({ onResponse() {} });
  for (let tries = 0; tries < 6; tries += 1) await offline.broker().catch(() => {});
  h.equal(urls.length, 6);
  now += 1_000;
  await direct("milk", 503);
  await h.until(() => urls.length === 7, "the next download");
});

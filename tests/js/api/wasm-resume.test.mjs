// A link that drops more often than the wasm's download takes.
import assert from "node:assert/strict";
import { inFreshPage, withPages } from "../fixtures/harness.mjs";

for (const hasChanged of [false, true]) {
  inFreshPage(
    `a download that keeps being cut resumes${hasChanged ? ", but starts again if the file has changed" : ""}`,
    async (h, pb, hasChanged) => {
      const file = new Uint8Array(await (await fetch("/pkg/wasm/pocket_broker_bg.wasm")).arrayBuffer());
      const isResumed = [];
      h.watchFetch(async (_, _url, { headers }) => {
        const from = Number(/\d+/.exec(headers?.Range ?? "0"));
        const to = from + Math.ceil(0.4 * file.length);
        const isOld = isResumed.push(from > 0) <= 2 && hasChanged;
        return new Response(
          new ReadableStream(
            {
              start: (stream) => stream.enqueue(isOld ? new Uint8Array(to) : file.slice(from, to)),
              pull: (stream) => (to < file.length ? stream.error(new TypeError("cut")) : stream.close()),
            },
            { highWaterMark: 0 },
          ),
          { status: from > 0 ? 206 : 200 },
        );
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
    const file = new Uint8Array(await (await fetch("/pkg/wasm/pocket_broker_bg.wasm")).arrayBuffer());
    const percents = [];
    h.watchFetch(async (_, _url, { headers }) => {
      const from = Number(/\d+/.exec(headers?.Range ?? "0"));
      const to = from + Math.ceil(0.4 * file.length);
      percents.push(10 * Math.round((10 * from) / file.length));
      const source = {
        start: (stream) => stream.enqueue(file.slice(from, to)),
        pull: (stream) => (to < file.length ? stream.error(new TypeError("cut")) : stream.close()),
      };
      return new Response(new ReadableStream(source, { highWaterMark: 0 }), { status: from > 0 ? 206 : 200 });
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
  const urls = h.watchFetch(async (real, url, init) => {
    if (init.headers?.Range) throw new TypeError("Failed to fetch");
    return urls.length > 2
      ? real(url, init)
      : new Response(
          new ReadableStream(
            {
              start: (stream) => stream.enqueue(new Uint8Array(10_000)),
              pull: (stream) => stream.error(new TypeError("cut")),
            },
            { highWaterMark: 0 },
          ),
        );
  });
  for (const reason of ["interrupted", "interrupted", "unreachable"])
    await h.rejects(pb.init(), { code: "LoadFailed", details: { reason } });
  await pb.init();
});

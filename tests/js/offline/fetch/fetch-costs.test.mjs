// One step of `pocket-broker/fetch` reads the same number of records, however many requests wait.
import { inPage } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

inPage(
  "each step reads a few records, with 15 requests and with 150",
  withFetch(async (h, f) => {
    const timers = f.stopTime();
    const counts = f.countStorage();
    const atMost = async (limit, step, work) => {
      await timers.advance(1_000);
      Object.assign(counts, { records: 0, transactions: 0 });
      await work();
      await timers.advance(1_000);
      h.ok(counts.records <= limit, `${step} has read ${counts.records} records, and may read ${limit}`);
    };
    // Without the engine first, because a page keeps it once it has loaded.
    for (const hasEngine of [false, true]) {
      for (const size of [15, 150]) {
        let answer = { status: 204 };
        const fetch = async () => new Response(null, answer);
        const { offline, post, shows } = f.open({ fetch, ...(!hasEngine && f.NO_ENGINE) });
        const burst = () => Promise.all(Array.from({ length: size }, () => post("a")));
        if (!hasEngine) await atMost(4 * size, "an online burst", burst);
        answer = { status: 429, headers: { "Retry-After": "600" } };
        await post("first");
        if (hasEngine) await offline.broker();
        await atMost(4 * size, "queuing a burst", burst);
        let messageId;
        await atMost(4, "one write", async () => {
          messageId = f.idOf(await post("one more"));
        });
        await atMost(2, "cancel", async () => h.equal(await offline.cancel({ messageId }), 1));
        await atMost(0, "being idle", () => timers.advance(12_000));
        await atMost(0, "the event online", () => dispatchEvent(new Event("online")));
        await shows((rows) => rows.length === size + 1);
        answer = { status: 204 };
        await atMost((hasEngine ? 1 : 6) * size, "sending", async () => h.equal(await offline.flush(), 0));
        if (hasEngine) h.ok(counts.transactions <= size + 40, `sending took ${counts.transactions} transactions`);
        await offline.close();
      }
    }
  }),
);

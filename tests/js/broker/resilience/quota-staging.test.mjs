/** A real quota that has no room for a second copy of a staged video. It is a file of its own because Chromium frees Blobs late. */
import { withQuota } from "../../fixtures/quota-tests.mjs";

withQuota("notes can be staged while the relay fails to copy a video", (page) =>
  page.run(async (h) => {
    const { noise } = await import("/fixtures/database.mjs");
    const { openOutbox, stage } = await import("/pkg/dist/outbox.js");
    const { broker } = h.state;
    h.collect(broker, "critical-error");
    const outbox = await openOutbox(broker.name);
    const db = await h.raw(`pocket-broker:outbox:${broker.name}`);
    const inOwnTransaction = () => {
      const store = db.transaction("staged", "readwrite").objectStore("staged");
      return Promise.all([stage(store, "requests", "note"), h.completed(store.transaction)]);
    };
    await outbox.enqueue("requests", new Blob([noise(6_000_000)]), { key: "video" });
    const relay = broker.relay();
    let notes = 0;
    for (let round = 0; round < 12; round += 1) {
      let code;
      relay.idle().catch((error) => {
        code = error.code;
      });
      for (; code === undefined; notes += 1)
        await (round % 2 ? outbox.enqueue("requests", "note") : inOwnTransaction());
      h.equal(code, "QuotaExceeded");
    }
    await relay.idle().catch(() => {});
    h.equal(await broker.count("requests"), notes + 1);
    await broker.cancel("requests", {});
    outbox.close();
  }),
);

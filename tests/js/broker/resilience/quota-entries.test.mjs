/** The outbox and fetch entries with a real quota that is full. It is a file of its own because browsers free space late. */
import { whileFull, withQuota } from "../../fixtures/quota-tests.mjs";

withQuota("with the quota full, eight staged requests are relayed and sent", async (page, name) => {
  await page.step(async (_h, _, name) => {
    const { noise } = await import("/fixtures/database.mjs");
    const outbox = await (await import("/pkg/dist/outbox.js")).openOutbox(name);
    for (let key = 0; key < 8; key += 1)
      await outbox.enqueue(
        "requests",
        { url: location.href, method: "PUT", headers: {}, body: noise(300_000).buffer },
        { key },
      );
    outbox.close();
  }, name);
  await whileFull(page, () =>
    page.run(async (h) => {
      const { replay } = await import("/pkg/dist/http.js");
      const { broker } = h.state;
      h.collect(broker, "critical-error");
      let sent = 0;
      broker.relay();
      broker.activate("requests", replay({ fetch: async () => Response.json(++sent) }));
      await h.until(async () => sent >= 8 && (await broker.count("requests")) === 0, "all to be sent", 60_000);
      h.equal(sent, 8);
    }),
  );
});

withQuota("with the quota full, eight requests of the fetch entry are sent", async (page) => {
  await page.step(async (h) => {
    const { noise } = await import("/fixtures/database.mjs");
    const { createOfflineFetch } = await import("pocket-broker/fetch");
    const fetch = async () =>
      h.state.sent === undefined
        ? new Response(null, { status: 503, headers: { "Retry-After": "600" } })
        : Response.json(++h.state.sent);
    const offline = createOfflineFetch(h.name(), { match: "/api/", fetch });
    h.state.offline = offline;
    for (let n = 0; n < 8; n += 1) await offline.fetch("/api/x", { method: "PUT", body: noise(300_000) });
    const broker = await offline.broker();
    h.forget(broker.name);
    await h.until(async () => (await broker.count("requests")) === 8, "the hand-over");
  });
  await whileFull(page, () =>
    page.run(async (h) => {
      const { offline } = h.state;
      h.state.sent = 0;
      h.equal([await offline.flush({ timeout: 60_000 }), h.state.sent], [0, 8]);
      await offline.close();
    }),
  );
});

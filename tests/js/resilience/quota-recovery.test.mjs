/** The broker works on with a real quota that is nearly or entirely used. It is a file of its own because browsers cache the quota. */
import { browserName } from "../fixtures/harness.mjs";
import { open, withQuota } from "../fixtures/quota-tests.mjs";
import { onlyInTestAll } from "../support/quick.mjs";

const enqueue = (page, count, bytes, options = {}) => page.step(async (h, _, [count, bytes, options]) => {
  const { noise } = await import("/fixtures/database.mjs");
  const { toStoredRequest } = await import("/pkg/dist/http.js");
  const request = await toStoredRequest(new Request("/api/x", { method: "PUT", body: new Blob([noise(bytes)]) }));
  await Promise.all(Array.from({ length: count }, (_, n) => h.state.broker.enqueue("requests", request, { key: `k${n}`, ...options })));
}, [count, bytes, options]);

/** Other data takes all the space that is left. */
const fill = (page) => page.step(async (h, _, isFirefox) => {
  const { noise } = await import("/fixtures/database.mjs");
  if (isFirefox) {
    const file = await (await (await navigator.storage.getDirectory()).getFileHandle("other", { create: true })).createWritable();
    const { quota, usage } = await navigator.storage.estimate();
    await file.write(noise(quota - usage));
    return file.close();
  }
  const other = await h.raw("other", 1, (db) => db.createObjectStore("noise", { autoIncrement: true }));
  const add = (bytes) => h.completed(other.transaction("noise", "readwrite").objectStore("noise").add(noise(bytes)).transaction).then(() => true, () => false);
  for (const bytes of [4e6, 5e5, 7e4, 5e3, 300, 1]) while (await add(bytes));
  other.close();
}, browserName === "firefox");

const free = (page) => page.step(async (h, _, isFirefox) => {
  if (isFirefox) await (await navigator.storage.getDirectory()).removeEntry("other");
  else await h.done(indexedDB.deleteDatabase("other"));
}, browserName === "firefox");

async function whileFull(page, work) {
  await fill(page);
  await work().finally(() => free(page));
}

const send = (page, count) => page.step(async (h, _, count) => {
  const { replay } = await import("/pkg/dist/http.js");
  let sent = 0;
  const fetch = async () => Response.json(++sent);
  h.equal([await h.state.broker.drain("requests", replay({ fetch })), sent], [{ handled: count, failed: 0, remaining: 0 }, count]);
}, count);

const cancel = (page, count) => page.step(async (h, _, count) => {
  for (let n = 0; n < count; n += 1) h.equal(await h.state.broker.cancel("requests", { key: `k${n}` }), 1);
}, count);

for (const [verb, finish] of [["sent", send], ["cancelled", cancel]]) {
  for (const bytes of [300_000, 100]) {
    withQuota(`with the quota full, eight requests of ${bytes} bytes can be ${verb}, each time and after a reload`, async (page, name) => {
      for (const reloads of [false, false, true]) {
        await enqueue(page, 8, bytes);
        await whileFull(page, async () => {
          if (reloads) await page.reload().then(() => open(page, name));
          await finish(page, 8);
        });
      }
    }, { skip: (finish !== send || bytes === 100) && onlyInTestAll });
  }
}

withQuota("with the quota full, a backlog is sent whose commits write more than the reserve holds", async (page, name) => {
  await enqueue(page, 600, 100);
  await whileFull(page, () => send(page, 600));
  await page.run(async (h, pb, name) => {
    await pb.deleteBroker(name);
    h.equal(await indexedDB.databases(), []);
  }, name);
}, { skip: onlyInTestAll, timeout: 200_000 });

withQuota("with the quota full, eight staged requests are relayed and sent", async (page, name) => {
  await page.step(async (_h, _, name) => {
    const { noise } = await import("/fixtures/database.mjs");
    const outbox = await (await import("/pkg/dist/outbox.js")).openOutbox(name);
    for (let key = 0; key < 8; key += 1) await outbox.enqueue("requests", { url: location.href, method: "PUT", headers: {}, body: noise(300_000).buffer }, { key });
    outbox.close();
  }, name);
  await whileFull(page, () => page.run(async (h) => {
    const { replay } = await import("/pkg/dist/http.js");
    const { broker } = h.state;
    h.collect(broker, "critical-error");
    let sent = 0;
    broker.relay();
    broker.activate("requests", replay({ fetch: async () => Response.json(++sent) }));
    await h.until(async () => sent >= 8 && await broker.count("requests") === 0, "all to be sent", 60_000);
    h.equal(sent, 8);
  }));
}, { skip: onlyInTestAll });

withQuota("with the quota full, eight requests of the fetch entry are sent", async (page) => {
  await page.step(async (h) => {
    const { noise } = await import("/fixtures/database.mjs");
    const { createOfflineFetch } = await import("pocket-broker/fetch");
    const fetch = async () => (h.state.sent === undefined ? new Response(null, { status: 503 }) : Response.json(++h.state.sent));
    const offline = createOfflineFetch(h.name(), { match: "/api/", fetch });
    h.state.offline = offline;
    for (let n = 0; n < 8; n += 1) await offline.fetch("/api/x", { method: "PUT", body: noise(300_000) });
    await offline.broker();
  });
  await whileFull(page, () => page.run(async (h) => {
    const { offline } = h.state;
    h.state.sent = 0;
    h.afterwards(offline.unsent.subscribe(() => {}));
    dispatchEvent(new Event("online"));
    await h.until(() => offline.unsent.getSnapshot()?.length === 0, "all to be sent", 60_000);
    h.equal(h.state.sent, 8);
    await offline.close();
  }));
}, { skip: onlyInTestAll });

withQuota("new messages do not get the space that a cancel has released from the reserve", async (page) => {
  await enqueue(page, 1, 100);
  await whileFull(page, async () => {
    await cancel(page, 1);
    await page.run(async (h) => {
      const { noise } = await import("/fixtures/database.mjs");
      const { broker } = h.state;
      const isStored = await broker.enqueue("requests", noise(70_000)).then(() => true, ({ code }) => h.equal(code, "QuotaExceeded"));
      // A compaction may have made room for both.
      if (isStored) h.equal(await h.done((await h.raw(broker.name)).transaction("journal").objectStore("journal").count()), 4);
    });
  });
});

withQuota("a video that takes most of the quota is rescheduled, dispatched, refused, retried and sent", async (page) => {
  await enqueue(page, 1, 6_000_000, { delay: 3_600_000 });
  await page.run(async (h) => {
    const { replay } = await import("/pkg/dist/http.js");
    const { broker } = h.state;
    h.collect(broker, "message-failed");
    await broker.delayed.reschedule((await broker.pending("requests").first()).messageId, Date.now() - 1);
    await broker.poll();
    const sizes = [];
    const answer = (status) => broker.drain("requests", replay({ fetch: async (...request) => {
      sizes.push((await new Request(...request).arrayBuffer()).byteLength);
      return new Response(null, { status });
    } }));
    await answer(413);
    h.equal([(await broker.failed().toArray()).length, await broker.retryNow("requests", { state: "failed" })], [1, 1]);
    await answer(204);
    const { stores } = await (await import("/fixtures/database.mjs")).dump(broker.name);
    h.equal([sizes, stores.bodies.records], [[6_000_000, 6_000_000], []]);
  });
});

/** The broker works on with a real quota that is nearly or entirely used. It is a file of its own because browsers cache the quota. */
import assert from "node:assert/strict";
import { browserName } from "../../fixtures/harness.mjs";
import { open, whileFull, withQuota } from "../../fixtures/quota-tests.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";
import { store } from "../../support/stores.mjs";

const enqueue = (page, count, bytes, options = {}) =>
  page.step(
    async (h, _, [count, bytes, options]) => {
      const { noise } = await import("/fixtures/database.mjs");
      const { toStoredRequest } = await import("/pkg/dist/http.js");
      const request = await toStoredRequest(new Request("/api/x", { method: "PUT", body: new Blob([noise(bytes)]) }));
      await Promise.all(
        Array.from({ length: count }, (_, n) =>
          h.state.broker.enqueue("requests", request, { key: `k${n}`, ...options }),
        ),
      );
    },
    [count, bytes, options],
  );

const send = (page, count) =>
  page.step(async (h, _, count) => {
    const { replay } = await import("/pkg/dist/http.js");
    let sent = 0;
    const fetch = async () => Response.json(++sent);
    h.equal(
      [await h.state.broker.drain("requests", replay({ fetch })), sent],
      [{ handled: count, failed: 0, remaining: 0 }, count],
    );
  }, count);

const cancel = (page, count) =>
  page.step(async (h, _, count) => {
    for (let n = 0; n < count; n += 1) h.equal(await h.state.broker.cancel("requests", { key: `k${n}` }), 1);
  }, count);

for (const [verb, finish] of [
  ["sent", send],
  ["cancelled", cancel],
]) {
  for (const bytes of [300_000, 100]) {
    withQuota(
      `with the quota full, eight requests of ${bytes} bytes can be ${verb}, each time and after a reload`,
      async (page, name) => {
        for (const reloads of [false, false, true]) {
          await enqueue(page, 8, bytes);
          await whileFull(page, async () => {
            if (reloads) await page.reload().then(() => open(page, name));
            await finish(page, 8);
          });
        }
      },
      { skip: (finish !== send || bytes === 100) && onlyInTestAll },
    );
  }
}

withQuota(
  "with the quota full, a backlog is sent whose commits write more than the reserve holds",
  async (page, name) => {
    await enqueue(page, 600, 100);
    await whileFull(page, () => send(page, 600));
    await page.run(async (h, pb, name) => {
      await pb.deleteBroker(name);
      h.equal(await indexedDB.databases(), []);
    }, name);
  },
  { skip: onlyInTestAll, timeout: 200_000 },
);

withQuota("with the quota full, a running message is listed as running, and cancel leaves it", async (page) => {
  await enqueue(page, 1, 100);
  await whileFull(page, () =>
    page.run(async (h) => {
      const { broker } = h.state;
      const seen = [];
      const { handled } = await broker.drain("requests", async () => {
        seen.push((await broker.pending("requests").first()).running, await broker.cancel("requests", {}));
      });
      h.equal([...seen, handled], [true, 0, 1]);
    }),
  );
});

withQuota("new messages do not get the space that a cancel has released from the reserve", async (page) => {
  await enqueue(page, 1, 100);
  await whileFull(page, async () => {
    await cancel(page, 1);
    await page.run(async (h) => {
      const { noise } = await import("/fixtures/database.mjs");
      const { broker } = h.state;
      const isStored = await broker.enqueue("requests", noise(70_000)).then(
        () => true,
        ({ code }) => h.equal(code, "QuotaExceeded"),
      );
      // A compaction may have made room for both.
      if (isStored)
        h.equal(await h.done((await h.raw(broker.name)).transaction("journal").objectStore("journal").count()), 4);
    });
  });
});

withQuota(
  "a video that takes most of the quota is rescheduled, dispatched, refused, retried and sent",
  async (page) => {
    await enqueue(page, 1, 6_000_000, { delay: 3_600_000 });
    await page.run(async (h) => {
      const { replay } = await import("/pkg/dist/http.js");
      const { broker } = h.state;
      h.collect(broker, "message-failed");
      await broker.delayed.reschedule((await broker.pending("requests").first()).messageId, Date.now() - 1);
      await broker.poll();
      const sizes = [];
      const answer = (status) =>
        broker.drain(
          "requests",
          replay({
            fetch: async (...request) => {
              sizes.push((await new Request(...request).arrayBuffer()).byteLength);
              return new Response(null, { status });
            },
          }),
        );
      await answer(413);
      h.equal(
        [(await broker.failed().toArray()).length, await broker.retryNow("requests", { state: "failed" })],
        [1, 1],
      );
      await answer(204);
      const { stores } = await (await import("/fixtures/database.mjs")).dump(broker.name);
      h.equal([sizes, stores.bodies.records], [[6_000_000, 6_000_000], []]);
    });
  },
);

// On LevelDB, a refused commit that deletes much leaves the origin further over its quota than the reserve makes up for.
const UNREAD = browserName === "chromium" && store !== "sqlite" ? 1 : 40;

withQuota(`with the quota full, a dialog ends and archives a large message and ${UNREAD} others`, async (page) => {
  await page.step(async (h, _, count) => {
    const { noise } = await import("/fixtures/database.mjs");
    const { broker } = h.state;
    const dialog = await broker.beginDialog({ from: "requests", to: "requests" });
    const bodies = [...Array.from({ length: count }, () => noise(40_000)), noise(600_000)];
    await dialog.sendMany(bodies.map((body) => ({ messageType: "DEFAULT", body })));
    h.state.unread = await broker.select("requests").first();
  }, UNREAD);
  await whileFull(page, () =>
    page.step(async (h, _, count) => {
      const { broker, unread } = h.state;
      h.equal(await broker.endConversation(unread), { discarded: count, archived: count });
      const rows = await broker.archive().toArray();
      h.equal([rows.length, rows.at(-1).body.length], [count, 600_000]);
    }, UNREAD + 1),
  );
});

/** Runs in the page. Leaves a database of format 5, whose missing lookups are larger than the reserve. */
async function storeInFormat5(h, pb, rows) {
  const { dump, noise, restore } = await import("/fixtures/database.mjs");
  const { broker } = h.state;
  const keys = Array.from({ length: rows }, () => String.fromCharCode(...noise(900).map((byte) => 48 + (byte % 64))));
  await broker.alterQueue("requests", { archive: true });
  await Promise.all(keys.map((key) => broker.enqueue("requests", "archived", { key })));
  await broker.drain("requests", () => {});
  await Promise.all(keys.map((key) => broker.enqueue("requests", "delayed", { key, delay: 3_600_000 })));
  await broker.alterQueue("requests", { archive: false });
  await broker.enqueue("requests", "ready");
  await broker.close();
  const { stores } = await dump(broker.name);
  await pb.deleteBroker(broker.name);
  new Map(stores.meta.records).get("birth")[3] = 5;
  stores.members.records = stores.members.records.filter(([[tag]]) => tag !== "k");
  stores.archive.records = stores.archive.records.filter(([[time]]) => typeof time === "number");
  stores.journal.records = [0, 1, 2, 3].map((block) => [["reserve", block], noise(131_072)]);
  await restore({ version: 5, stores }, broker.name);
  return keys[0];
}

withQuota(
  "with the quota full, a database whose upgrade does not fit opens, sends and frees space",
  async (page, name) => {
    const rows = 200;
    const key = await page.step(storeInFormat5, rows);
    const format = () =>
      page.step(async (h) => {
        const database = await h.raw(h.state.broker.name);
        const birth = await h.done(database.transaction("meta").objectStore("meta").get("birth"));
        database.close();
        return birth[3];
      });
    await whileFull(page, async () => {
      await open(page, name);
      assert.equal(await format(), 5);
      await page.step(
        async (h, _, { key, rows }) => {
          const { broker } = h.state;
          h.equal((await broker.drain("requests", () => {})).handled, 1);
          h.equal(h.bodies(await broker.archive({ key }).toArray()), ["archived"]);
          h.equal(await broker.cancel("requests", { key }), 1);
          h.equal(await broker.purgeArchive(Date.now() + 1_000), rows);
          h.equal(await broker.cancel("requests", {}), rows - 1);
          await broker.close();
        },
        { key, rows },
      );
    });
    await open(page, name);
    assert.ok((await format()) > 5);
  },
);

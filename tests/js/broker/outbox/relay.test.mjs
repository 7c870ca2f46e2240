/** `broker.relay` against real IndexedDB: exactly once, whatever happens to the relay or to the application's database. */
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

inStagingPage(
  "a relay that dies between the commit and the delete is finished by one that runs months later",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith(), new t.App()];
    await app.stage([1, 2]);
    const restore = t.failDeletes();
    await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
    h.equal(
      [h.bodies(await broker.receive("mail", { top: Infinity })), await app.keys()],
      [
        [1, 2],
        [1, 2],
      ],
    );
    await app.stage([3]);
    h.stopClock(Date.now() + 200 * 86_400_000);
    await broker.close();
    restore();
    const later = await t.openWith(undefined, {}, broker.name);
    await later.poll();
    await t.relayOnce(later, app.source);
    h.equal([await t.bodiesIn(later), await app.keys()], [[3], []]);
  },
);

withPages("two tabs stage and relay at once", 2, async (pages) => {
  const names = await pages[0].step(
    withStaging(async (_h, _pb, t) => [(await t.openWith()).name, new t.App().source.database]),
  );
  await Promise.all(
    pages.map((page, tab) =>
      page.step(
        withStaging(async (h, _, t, [name, database, tab]) => {
          const [broker, app] = [await t.openWith(undefined, {}, name), new t.App(database)];
          const relay = broker.relay(app.source);
          for (let round = 0; round < 10; round += 1)
            await app.stage(Array.from({ length: 30 }, (_, n) => [tab, 30 * round + n]));
          await relay.idle();
          h.state.read = async () => [await t.bodiesIn(broker), await app.keys()];
        }),
        [...names, tab],
      ),
    ),
  );
  const [bodies, left] = await pages[0].step((h) => h.state.read());
  for (const tab of [0, 1])
    assert.deepEqual(
      bodies.filter(([from]) => from === tab).map(([, n]) => n),
      [...Array(300).keys()],
    );
  assert.deepEqual(left, []);
  await pages[1].cleanUp();
});

inStagingPage(
  "a frozen relay blocks no other, and wakes with a finished batch whose keys now belong to new records",
  async (h, _, t) => {
    const { codec, frozen, wake } = t.freezingCodec("old 1");
    const [broker, app] = [await t.openWith(undefined, { codec }), new t.App()];
    await app.stage(["old 1", "old 2"]);
    const sleeper = broker.relay(app.source);
    await frozen;
    const other = await t.openWith(undefined, { codec }, broker.name);
    await t.relayOnce(other, app.source);
    await app.stage(["old 3"]);
    await t.relayOnce(other, app.source);
    await other.close();
    await app.alter();
    await app.stage(["new 1", "new 2", "new 3"]);
    h.equal(await app.keys(), [1, 2, 3]);
    wake();
    await sleeper.idle();
    h.equal([await t.bodiesIn(broker), await app.keys()], [["old 1", "old 2", "old 3", "new 1", "new 2", "new 3"], []]);
  },
);

inStagingPage("a batch is deleted by id, also if the application has removed a part of it", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage([1, 2, 3]);
  const restore = t.failDeletes();
  await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
  restore();
  await app.write((store) => h.done(store.delete(3)));
  await t.relayOnce(broker, app.source);
  h.equal([await t.bodiesIn(broker), await app.keys()], [[1, 2, 3], []]);
});

inStagingPage("a batch is not repeated after a migration has copied its records to new keys", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  const numbers = [...Array(60).keys()];
  await app.stage(numbers);
  // The first page is deleted, and the second is not.
  let deletes = 0;
  const restore = h.patch(
    IDBObjectStore.prototype,
    "delete",
    (original) =>
      function (key) {
        if (this.name === "outbox" && ++deletes > 1) throw new DOMException("The tab died.", "UnknownError");
        return original.call(this, key);
      },
  );
  await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
  const records = await app.write((store) => h.done(store.getAll()));
  h.equal([records.length, await broker.count("mail")], [44, 60]);
  restore();
  await app.alter();
  h.collect(broker, "critical-error");
  await app.write((store) => ["foreign", ...records].map((record) => store.add(record)));
  await app.stage([60]);
  await t.relayOnce(broker, app.source);
  h.equal([await t.bodiesIn(broker), await app.keys()], [[...numbers, 60], [1]]);
});

inStagingPage("a relay blocks no upgrade or deletion, idle or in a batch, and goes on afterwards", async (h, _, t) => {
  const { codec, frozen, wake } = t.freezingCodec(2);
  const [broker, app] = [await t.openWith(undefined, { codec }), new t.App()];
  const errors = h.collect(broker, "critical-error");
  const relay = broker.relay(app.source);
  await app.stage([1]);
  await relay.idle();
  await app.alter(2, (db) => db.createObjectStore("more"));
  await app.stage([2]);
  await frozen;
  await app.alter(3);
  wake();
  await relay.idle();
  await app.alter();
  await relay.idle();
  h.equal(await h.versionOf(app.source.database), undefined);
  await app.stage([3]);
  await relay.idle();
  h.equal([await t.bodiesIn(broker), errors], [[1, 2, 3], []]);
});

inStagingPage(
  "a relay waits for a missing database, refuses a missing store until it exists, and creates neither",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith(), new t.App()];
    const warnings = [];
    h.patch(console, "warn", () => (text) => warnings.push(text));
    const relay = broker.relay(app.source);
    await Promise.all([relay.idle(), t.relayOnce(broker)]);
    h.equal(
      warnings.map((text) => text.includes(app.source.database)),
      [true],
    );
    h.equal(
      (await indexedDB.databases())
        .map(({ name }) => name)
        .filter((name) => name === app.source.database || name.endsWith(`:outbox:${broker.name}`)),
      [],
    );
    // Where the browser can't list databases, the relay finds out by opening.
    const restore = h.patch(IDBFactory.prototype, "databases", () => undefined);
    await relay.idle();
    restore();
    h.ok(!(await h.versionOf(app.source.database)));
    await app.alter(1, (db) => db.createObjectStore("outbx", { autoIncrement: true }));
    const errors = h.collect(broker, "critical-error");
    await h.rejects(relay.idle(), { code: "InvalidArgument", details: { argument: "source.store" } });
    await h.until(() => errors.length > 0, "the report");
    await app.alter(2, (db) => db.createObjectStore("outbox", { autoIncrement: true }));
    await app.stage(["at last"]);
    await relay.idle();
    h.equal(await t.bodiesIn(broker), ["at last"]);
  },
);

withPages("a relay in another tab picks up every commit without its poll", 2, async ([relaying, staging]) => {
  const names = await relaying.step(
    withStaging(async (h, pb, t) => {
      h.stopTimers();
      const [broker, app] = [await t.openWith(), new t.App()];
      h.afterwards(() => pb.deleteBroker(broker.name));
      await Promise.all([broker.relay(app.source).idle(), broker.relay().idle()]);
      h.state.take = async () => h.bodies(await broker.receive("mail", { timeout: 20_000, top: 1 }));
      return [broker.name, app.source.database];
    }),
  );
  await staging.step(
    withStaging(async (h, _, t, [name, database]) => {
      const [app, outbox] = [new t.App(database), await t.openOutbox(name)];
      h.state.ways = [
        () => app.stage([0]),
        () => outbox.enqueue("mail", 1),
        // The notification comes long before the commit.
        () =>
          app.write(async (store) => {
            await t.stage(store, "mail", 2);
            for (let n = 0; n < 300; n += 1) await h.done(store.count());
          }),
        // The notification is postponed, because one has just gone out.
        async () => {
          h.stopClock();
          await app
            .write((store) => t.stage(store, "mail", "aborted").then(() => store.transaction.abort()))
            .catch(() => {});
          await outbox.enqueue("mail", 3);
        },
      ];
    }),
    names,
  );
  for (const way of [0, 1, 2, 3]) {
    await staging.step((h, _, way) => h.state.ways[way](), way);
    assert.deepEqual(await relaying.step((h) => h.state.take()), [way]);
  }
});

inStagingPage("a page that is put away closes its channel, and reads again when it is back", async (h, _, t) => {
  const timers = h.stopTimers();
  const [broker, app] = [await t.openWith(), new t.App()];
  await broker.relay(app.source).idle();
  await timers.advance(0);
  const closed = [];
  h.patch(
    BroadcastChannel.prototype,
    "close",
    (original) =>
      function () {
        closed.push(this.name);
        original.call(this);
      },
  );
  dispatchEvent(new PageTransitionEvent("pagehide", { persisted: true }));
  h.ok(closed.includes("pocket-broker:staged"));
  const restore = h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
  await app.stage(["meanwhile"]);
  dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }));
  h.equal(h.bodies(await broker.receive("mail", { top: Infinity, timeout: 20_000 })), ["meanwhile"]);
  restore();
});

/** Databases that other builds wrote or hold open. SAVE_SCHEMA=1 saves a fixture of a new schema; an existing one is never replaced. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { inPage, withPages } from "../../fixtures/harness.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const folder = new URL("../../fixtures/schemas/", import.meta.url);
const saved = (file) => JSON.parse(gunzipSync(readFileSync(new URL(file, folder))));

withPages("every schema up to the current one has a fixture, with records in every store in use", 1, async ([page]) => {
  const { version, encoded } = await page.run(async (h, pb) => {
    const { dump } = await import("/fixtures/database.mjs");
    const { openAt, stock } = await import("/fixtures/stocked.mjs");
    const broker = await openAt(0);
    await stock(broker);
    await broker.close();
    const copy = await dump(broker.name);
    h.equal(Object.keys(copy.stores).filter((name) => copy.stores[name].records.length === 0), ["journal"]);
    return { version: copy.version, encoded: JSON.stringify(await pb.encodeBody(copy)) };
  });
  if (process.env.SAVE_SCHEMA) writeFileSync(new URL(`${version}.json.gz`, folder), gzipSync(encoded), { flag: "wx" });
  for (let each = 1; each <= version; each += 1) assert.ok(saved(`${each}.json.gz`));
});

const formats = readdirSync(folder).filter((name) => /^\d+\.json\.gz$/.test(name));
for (const [file, isRefused] of formats.flatMap((file) => [[file, false], [file, true]])) {
  inPage(`a saved database opens, and its unfinished work completes (${file}${isRefused ? ", no room for an upgrade" : ""})`, async (h, pb, { encoded, isRefused }) => {
    const { dump, refuseUpgrades, restore } = await import("/fixtures/database.mjs");
    const { everythingIn, finish, openAt } = await import("/fixtures/stocked.mjs");
    const copy = pb.decodeBody(encoded);
    const name = await restore(copy);
    const allowUpgrades = isRefused ? refuseUpgrades() : undefined;
    const broker = await openAt(2, name);
    h.equal(broker.instanceId, new Map(copy.stores.meta.records).get("birth")[1]);
    const ids = async (rows) => (await rows.toArray()).map(({ messageId }) => messageId);
    for (const { messageId, conversationId } of await broker.archive().toArray())
      h.equal((await ids(broker.archive({ conversationId }))).includes(messageId), true, "the archive's lookups");
    for (const { messageId } of await broker.failed().toArray())
      h.equal(await ids(broker.failed({ messageId })), [messageId], "the lookups of failed messages");
    for (const { messageId, destination } of await broker.delayed.select().toArray())
      h.equal((await ids(broker.delayed.select({ destination }))).includes(messageId), true, "those of delayed messages");
    h.equal([await finish(broker), await broker.failed().toArray()], [everythingIn(copy.version), []]);
    allowUpgrades?.();
    const layout = async ({ name }) => Object.entries((await dump(name)).stores).map(([store, { records, ...rest }]) => [store, rest]);
    h.equal(await layout(broker), await layout(await h.open()), "the same stores and indexes as a new database");
  }, { argument: { encoded: saved(file), isRefused }, skip: isRefused && onlyInTestAll });
}

for (const format of [6, 7, 8]) {
  inPage(`an upgrade from format ${format} writes no record, and keeps that format's builds out`, async (h, pb, encoded) => {
    const { dump, restore } = await import("/fixtures/database.mjs");
    const { openAt } = await import("/fixtures/stocked.mjs");
    const copy = pb.decodeBody(encoded);
    const name = await restore(copy);
    const written = [];
    for (const method of ["add", "put", "delete"]) {
      h.patch(IDBObjectStore.prototype, method, (original) => function (...given) {
        // Any open may fill the reserve.
        if (this.name !== "journal") written.push([this.name, method, given.at(-1)]);
        return original.apply(this, given);
      });
    }
    await (await openAt(0, name)).close();
    h.equal(written, []);
    const upgraded = await dump(name);
    h.patch(IDBFactory.prototype, "open", (original) => function (name, version) {
      return original.call(this, name, version && copy.version);
    });
    await h.rejects(pb.openBroker(name), { code: "VersionTooNew" });
    h.equal(await dump(name), upgraded);
  }, { argument: saved(`${format}.json.gz`) });
}

/** Turns a page's package into the next release: it asks for a higher version, and its upgrade has one more step. */
const becomeNewer = (h) => {
  h.patch(IDBFactory.prototype, "open", (original) => function (name, version) {
    const request = original.call(this, name, version && version + 1);
    request.addEventListener("blocked", () => { h.state.isBlocked = true; });
    request.addEventListener("upgradeneeded", () => {
      h.state.isUpgrading = true;
      const store = request.result.createObjectStore("added");
      const stall = () => { if (h.state.isStuck) store.count().onsuccess = stall; };
      stall();
    });
    return request;
  });
};

const openStocked = async (h) => {
  const { openAt, stock } = await import("/fixtures/stocked.mjs");
  h.state.broker = await openAt(0, h.name());
  await stock(h.state.broker);
  return h.state.broker.name;
};

const findEverything = async (h, _, name) => {
  const { EVERYTHING, finish, openAt } = await import("/fixtures/stocked.mjs");
  h.equal(await finish(await openAt(2, name)), EVERYTHING);
};

// Reports: LegendApp/legend-state#640
withPages("a newer build in a second tab takes over mid-transaction, and the older one stays out", 2, async ([older, newer]) => {
  const name = await older.step(openStocked);
  await older.step((h) => new Promise((holding) => {
    h.state.closed = h.collect(h.state.broker, "close");
    h.state.work = h.rejects(h.state.broker.transaction(async (tx) => {
      await tx.receive("kitchen");
      await tx.enqueue("jobs", "never committed");
      await new Promise(() => holding());
    }), { code: "Closed", details: { reason: "upgraded-elsewhere" } });
  }));
  await newer.step(becomeNewer);
  await newer.step(findEverything, name);
  await older.run(async (h, pb, name) => {
    await h.state.work;
    h.equal(h.state.closed, [{ reason: "upgraded-elsewhere" }]);
    await h.rejects(pb.openBroker(name), { code: "VersionTooNew" });
  }, name);
}, { skip: onlyInTestAll });

// Reports: Stirling-PDF#7416, microsoft/pxt#9324
withPages("an upgrade that an old tab blocks fails for every caller, and succeeds once that tab is gone", 2, async ([older, newer]) => {
  const name = await older.step(openStocked);
  await older.step(async (h, _, name) => { await h.raw(name); }, name);
  await newer.step(becomeNewer);
  await newer.step(async (h, pb, name) => {
    const timers = h.stopTimers();
    timers.ignore(name);
    const refusals = Promise.all([1, 2, 3].map(() => h.rejects(pb.openBroker(name), { code: "UpgradeBlocked" })));
    await h.until(() => h.state.isBlocked, "the blocked upgrade");
    h.equal(await timers.advanceUntil(refusals), 5_000, "the five seconds pass once, for all callers");
    await refusals;
    timers.restore();
  }, name);
  await older.reload();
  await newer.run(findEverything, name);
}, { skip: onlyInTestAll });

withPages("an upgrade that gets stuck is reported, and leaves the data intact when its tab goes", 2, async ([older, newer]) => {
  const name = await older.step(openStocked);
  await newer.step(becomeNewer);
  await newer.step(async (h, pb, name) => {
    h.state.isStuck = true;
    const timers = h.stopTimers();
    timers.ignore(name);
    const refusal = h.rejects(pb.openBroker(name), { code: "UpgradeBlocked" });
    await h.until(() => h.state.isUpgrading, "the upgrade");
    await timers.advanceUntil(refusal);
    await refusal;
  }, name);
  await newer.reload();
  await older.run(findEverything, name);
}, { skip: onlyInTestAll });

// Reports: microsoft/pxt#9324
inPage("defining a hundred queues needs no upgrade", async (h) => {
  const broker = await h.open();
  const other = await h.raw(broker.name);
  await Promise.all(Array.from({ length: 100 }, (_, n) => broker.define({ queues: { [`queue ${n}`]: {} } })));
  h.equal([(await broker.queues()).length, await h.versionOf(broker.name)], [101, other.version]);
});

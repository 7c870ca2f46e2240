/** Delayed messages, and tabs that die while they send them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crash, discard, openTab } from "../../fixtures/crashing.mjs";
import { newPage } from "../../fixtures/harness.mjs";

const MESSAGES = 20_000;

/**
 * Opens the broker under a clock that stands in the past until `start`, which also ends its poller's sleep. A page that is `doomed` commits one dispatch
 * and keeps the storage transaction of the next one open, so that it dies in the middle of it.
 */
const serve = async (h, pb, { name, doomed }) => {
  let now = 0;
  let wake;
  const started = new Promise((resolve) => { wake = resolve; });
  const sleep = (ms) => (now === 0 ? started : new Promise((resolve) => setTimeout(resolve, ms)));
  h.state.broker = await pb.openBroker(name, { clock: { now: () => now, sleep } });
  h.state.start = () => new Promise((resolve) => {
    let first;
    const stall = (store) => { store.count().onsuccess = () => stall(store); };
    const { put } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.put = function (...given) {
      if (doomed && this.name === "messages" && this.transaction !== (first ??= this.transaction)) {
        this.transaction.commit = () => {};
        stall(this);
        resolve();
      }
      return put.apply(this, given);
    };
    now = Date.now() + 1_000;
    wake();
    if (!doomed) resolve();
  });
};

// P23.
test("l03, l07: twenty thousand messages that are due at once are sent once and in order, however many tabs die or reload over them", { timeout: 120_000 }, async () => {
  const name = `delayed-crash-${crypto.randomUUID()}`;
  const home = await newPage();
  // This one does nothing by itself: its clock stands still, and it never wakes.
  await home.step(async (h, _, { name, total }) => {
    const now = Date.now();
    h.state.broker = await h.open({ definitions: h.shop(), clock: { now: () => now, sleep: () => new Promise(() => {}) } }, name);
    h.state.ids = await h.state.broker.enqueueMany("kitchen", Array.from({ length: total }, (_, n) => n), { delay: 1 });
  }, { name, total: MESSAGES });
  const sent = () => home.step((h) => h.state.broker.count("kitchen", { status: 1 }));
  const tabs = [await openTab(), await openTab(), await newPage(), await newPage()];
  const [, , reloaded, last] = tabs;
  for (const tab of tabs) await tab.step(serve, { name, doomed: tab !== last });
  let before = 0;
  for (const doomed of tabs.slice(0, 3)) {
    await doomed.step((h) => h.state.start());
    if (doomed === reloaded) await doomed.reload();
    else await crash(doomed).then(() => discard(doomed));
    const count = await sent();
    assert.ok(before < count && count < MESSAGES, `it died in the middle: ${before} were sent before it, ${count} after`);
    before = count;
  }
  await last.step((h) => h.state.start());
  await home.step(async (h, _, total) => {
    const { broker, ids } = h.state;
    await h.until(async () => (await broker.count("kitchen", { status: 1 })) === total, "all of them", 60_000);
    const seen = [];
    for (let rows = await broker.receive("kitchen", { top: 1_000 }); rows.length > 0; rows = await broker.receive("kitchen", { top: 1_000 })) seen.push(...rows);
    h.equal(seen.map(({ body }) => body), Array.from({ length: total }, (_, n) => n), "in order, each once");
    h.equal(seen.map(({ messageId }) => messageId), ids, "with the ids that they were given");
    h.equal([await broker.delayed.count(), await broker.delayed.next()], [0, null]);
  }, MESSAGES);
  await reloaded.close();
  await last.close();
  await home.cleanUp();
  await home.close();
});

/** What the fault matrix simulates, for real and in every browser: a database that is blocked, and a page without timers. */
import { inFreshPage } from "../../fixtures/harness.mjs";

inFreshPage("a call that another connection blocks for good is rejected, and is not stored later", async (h) => {
  const timers = h.stopTimers();
  const broker = await h.openShop();
  const counter = await h.order(broker, 0);
  const other = await h.raw(broker.name);
  const seen = h.spy();
  timers.ignore(broker.name);

  /** Sends behind a transaction that stays open, as that of a frozen tab does. */
  async function blocked(body) {
    const store = other.transaction([...other.objectStoreNames], "readwrite").objectStore("meta");
    const call = { isBlocked: true };
    const keepOpen = () => { if (call.isBlocked) store.get(0).onsuccess = keepOpen; };
    h.afterwards(() => { call.isBlocked = false; });
    keepOpen();
    const before = seen.transactions.length;
    call.sending = counter.send("Order", body);
    await h.until(() => seen.transactions.length > before, "the send's transaction");
    return call;
  }

  const slow = await blocked("slow");
  await timers.advance(30_000);
  slow.isBlocked = false;
  await slow.sending;
  h.equal(seen.opens, [], "30 s are not too long");

  const stuck = await blocked("stuck");
  const waited = await timers.advanceUntil(stuck.sending, "giving up");
  h.ok(waited <= 90_000, `at most two attempts of about 30 s, not ${waited} ms`);
  // The second attempt opens another connection, and the time may run out over that.
  await h.rejects(stuck.sending, { code: "StorageUnavailable" });
  stuck.isBlocked = false;
  await counter.send("Order", "afterwards");
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["slow", "afterwards"]);
  await broker.close();
  await h.until(() => timers.count() === 0, "the end of the last timer");
});

inFreshPage("delays and timeouts work without setTimeout", async (h) => {
  const restore = ["setTimeout", "clearTimeout"].map((name) => h.patch(globalThis, name, () => undefined));
  const broker = await h.openShop();
  h.equal(await broker.receive("kitchen", { timeout: 10 }), []);
  await broker.enqueue("kitchen", "later", { delay: 20 });
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity, timeout: Infinity })), ["later"]);
  restore.forEach((each) => each());
});

inFreshPage("a call whose lost connection can't be opened again says StorageUnavailable, and the next one works", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 0);
  // Whoever opens this database waits behind a blocked upgrade, while IndexedDB as such shows signs of life.
  const held = h.name();
  const blocker = await h.done(indexedDB.open(held, 1));
  h.afterwards(() => blocker.close());
  indexedDB.open(held, 2).onsuccess = ({ target }) => target.result.close();
  const timers = h.stopTimers();
  timers.ignore(held);
  const restore = [
    h.patch(IDBFactory.prototype, "open", (original) => function () { return original.call(this, held); }),
    h.patch(IDBDatabase.prototype, "transaction", (original) => function (...args) {
      this.close();
      return original.apply(this, args);
    }),
  ];
  const sending = counter.send("Order", "lost");
  await timers.advanceUntil(sending, "giving up");
  await h.rejects(sending, { code: "StorageUnavailable", details: { name: broker.name } });
  restore.forEach((each) => each());
  await counter.send("Order", "afterwards");
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["afterwards"]);
});

/** A page that holds a group and stands still is robbed of it by another page, through the browser's own locks; one that shows signs of life is not (D26). */
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";

/** How long a holder may be silent, as docs/conversations.md promises. */
const LIFE = 150_000;
/** WebKit's driver speaks to one page at a time, which is enough here: no step waits for another page. */
const options = { locks: true };

/** The page's own time, which only `pass` moves. */
const travel = (h, _, now) => { h.state.timers = h.stopTimers({ now }); };
const pass = (h, _, ms) => h.state.timers.advance(ms);

/** One message, a page that holds its group, and one whose reader waits for it. */
async function held([left, right]) {
  const name = `robbing-${crypto.randomUUID()}`;
  const start = Date.now();
  for (const page of [left, right]) {
    await page.step(async (h, _, name) => { h.state.broker = await h.open({ definitions: h.shop() }, name); }, name);
    await page.step(travel, start);
  }
  await left.step((h) => h.order(h.state.broker, 1).then(() => {}));
  const got = await left.step((h) => new Promise((resolve) => {
    h.state.work = h.state.broker.transaction(async (tx) => {
      h.state.tx = tx;
      resolve(h.bodies(await tx.receive("kitchen", { top: Infinity })));
      await new Promise((go) => { h.state.go = go; });
    });
    h.state.work.catch(() => {});
  }));
  assert.deepEqual(got, [{ n: 0 }]);
  await right.step((h) => {
    h.state.got = [];
    h.state.reader = h.state.broker.receive("kitchen", { timeout: Infinity }).then((messages) => { h.state.got = h.bodies(messages); });
    h.state.reader.catch(() => {});
  });
}

/** The locks of the database and who waits for one, as the browser tells, and the leases that are stored. */
const look = async (h) => {
  const { broker } = h.state;
  const ours = ({ name }) => name.includes(broker.name);
  const { held, pending } = await navigator.locks.query();
  const db = await h.raw(broker.name);
  const leases = await h.done(db.transaction("meta").objectStore("meta").getAllKeys(IDBKeyRange.bound(["lease"], ["lease", []])));
  db.close();
  return { held: held.filter(ours).length, waits: pending.some(ours), leases: leases.length };
};
const untilFree = `(h) => h.until(async () => {
  const { held, leases } = await (${look})(h);
  return held + leases === 0;
}, "the end of lock and lease")`;

// Reports: aermin/web-locks#46
withPages("d26: a holder that shows no sign of life is robbed by another page: its signal aborts, its verbs and its commit are refused", 2, async ([left, right]) => {
  await held([left, right]);
  await right.step(pass, LIFE - 1);
  assert.deepEqual(await right.step((h) => h.state.got), []);
  assert.deepEqual(await left.step(look), { held: 1, waits: true, leases: 0 });
  const got = await right.step(async (h) => {
    let isStolen = false;
    h.patch(LockManager.prototype, "request", (original) => function (name, how, work) {
      isStolen ||= how.steal;
      return original.call(this, name, how, work);
    });
    const late = await h.state.timers.advanceUntil(() => isStolen, "the robbery");
    h.ok(late <= 60_000, `the robbery came ${late} ms after the holder's time was over`);
    // Time stands still again, so the reader does not look by itself: what it gets, it was woken for.
    await h.within(10_000, h.state.reader, "the reader");
    return h.state.got;
  });
  assert.deepEqual(got, [{ n: 0 }]);
  const heard = await left.step(async (h) => {
    const { tx, work } = h.state;
    await h.until(() => tx.signal.aborted, "the signal");
    const robbed = { code: "TransactionClosed", details: { reason: "robbed" } };
    await h.rejects(tx.receive("kitchen"), robbed);
    h.state.go();
    await h.rejects(work, robbed);
    return [tx.signal.reason.code, tx.signal.reason.details.reason, await h.state.broker.count("kitchen")];
  });
  assert.deepEqual(heard, ["TransactionClosed", "robbed", 0]);
  await left.step(untilFree);
}, options);

withPages("d26: a holder that shows signs of life keeps its group, however long another page waits, and commits", 2, async ([left, right]) => {
  await held([left, right]);
  // In turns, each too short for the holder to count as silent. The reader goes first, so that no sign of life lies in its future.
  for (let turns = 0; turns < 3; turns += 1) {
    for (const page of [right, left]) await page.step(pass, 0.8 * LIFE);
  }
  const got = await right.step(async (h) => [h.state.got, h.bodies(await h.state.broker.receive("kitchen", { top: Infinity }))]);
  assert.deepEqual(got, [[], []]);
  assert.deepEqual(await left.step(look), { held: 1, waits: true, leases: 1 });
  const seen = await left.step(async (h) => {
    h.state.go();
    await h.state.work;
    return [h.state.tx.signal.aborted, await h.state.broker.count("kitchen")];
  });
  assert.deepEqual(seen, [false, 0]);
  await right.step(untilFree);
  assert.deepEqual(await right.step((h) => h.state.got), []);
}, options);

/** Poison messages, as pages see them. */
import assert from "node:assert/strict";
import { inPage, withPages } from "../../fixtures/harness.mjs";

inPage("d04: an abort, a closed broker and a lock are nobody's poison", async (h, pb) => {
  const broker = await h.openShop();
  await h.order(broker, 1);
  for (let count = 0; count < 6; count += 1) {
    const controller = new AbortController();
    await broker.transaction(async (tx) => {
      await tx.receive("kitchen");
      controller.abort(new Error("no time"));
      await new Promise(() => {});
    }, { signal: controller.signal }).catch(() => {});
    await broker.transaction(async (tx) => {
      await tx.receive("kitchen");
      throw new pb.BrokerError("GroupLocked", "another reader has it");
    }).catch(() => {});
  }
  const [{ consecutiveRollbacks, isReceiveEnabled }] = (await broker.queues()).filter(({ name }) => name === "kitchen");
  h.equal([consecutiveRollbacks, isReceiveEnabled], [0, true]);
  h.equal((await broker.receive("kitchen", { top: Infinity })).length, 1);
});

inPage("RetryLater, and any failure while the browser is offline, are nobody's poison", async (h, pb) => {
  const broker = await h.openShop();
  await h.order(broker, 1);
  const rollbacksAfter = async (error) => {
    const work = (tx) => tx.receive("kitchen").then(() => Promise.reject(error));
    h.equal(await broker.transaction(work).catch((reason) => reason === error), true);
    return (await broker.queues()).find(({ name }) => name === "kitchen").consecutiveRollbacks;
  };
  for (let count = 0; count < 6; count += 1) h.equal(await rollbacksAfter(new pb.RetryLater()), 0);
  Object.defineProperty(navigator, "onLine", { value: false, configurable: true });
  const offline = await rollbacksAfter(new TypeError("Failed to fetch")).finally(() => delete navigator.onLine);
  h.equal([offline, await rollbacksAfter(new TypeError("Failed to fetch"))], [0, 1]);
});

// b97.
withPages("d04: the count goes over pages and reloads, and every page hears of the end once", 2, async ([left, right]) => {
  const name = `poison-${crypto.randomUUID()}`;
  const open = async (h, _, name) => {
    h.state.broker = await h.open({ definitions: h.shop() }, name);
    h.state.heard = [];
    h.state.broker.addEventListener("queue-disabled", ({ detail }) => h.state.heard.push(detail));
  };
  const failOnce = async (h) => {
    await h.state.broker.transaction(async (tx) => {
      await tx.receive("kitchen");
      throw new Error("bad message");
    }).catch(() => {});
    return (await h.state.broker.queues()).find(({ name }) => name === "kitchen").consecutiveRollbacks;
  };
  await left.step(open, name);
  await right.step(open, name);
  await left.step(async (h) => { await h.order(h.state.broker, 1); });
  assert.deepEqual([await left.step(failOnce), await right.step(failOnce), await left.step(failOnce)], [1, 2, 3]);
  await right.reload();
  await right.step(open, name);
  assert.equal(await right.step(failOnce), 4);
  const heard = right.step(async (h) => {
    if (h.state.heard.length === 0) await h.next(h.state.broker, "queue-disabled");
    return h.state.heard;
  });
  assert.equal(await left.step(failOnce), 5);
  assert.deepEqual(await heard, [{ queue: "kitchen", reason: "poison" }]);
  assert.deepEqual(await left.step((h) => h.state.heard), [{ queue: "kitchen", reason: "poison" }]);
});

/** Nothing piles up: listeners, timers, locks, channels, connections, objects and wasm memory, by their counts. */
import { test } from "node:test";
import { browserName, launchWith, newPage } from "../../fixtures/harness.mjs";

launchWith({
  chromium: { args: ["--js-flags=--expose-gc"] },
  firefox: { extraPrefsFirefox: { "dom.testing.testutils.enabled": true } },
  // A page can only provoke a collection there, so each has to be a full one.
  webkit: { webkit: { visible: true, settings: { JSC_useGenerationalGC: "0" } } },
}[browserName]);

/** `body` gets the counters of fixtures/resources.mjs as its third argument, and returns the size of the wasm memory after each round. It may grow by the share `growth`. */
function staysFlat(title, body, { growth = 0.12, ...options } = {}) {
  test(title, { timeout: 280_000, ...options }, async (context) => {
    const page = await newPage();
    try {
      const sizes = await page.run(`async (h, pb) => {
        const sizes = await (${body})(h, pb, await import("/fixtures/resources.mjs"));
        // The peak depends on which tasks overlap, so any round may add one step of 256 KiB, which is 11%.
        h.ok(sizes.at(-1) <= sizes[0] * ${1 + growth}, "the wasm memory grew by more than ${100 * growth}% after the first round: " + sizes);
        return sizes;
      }`);
      context.diagnostic(`wasm memory in KiB: ${sizes.map((bytes) => bytes / 1024).join(" ")}`);
    } finally {
      await page.close();
    }
  });
}

staysFlat("1 000 brokers that are opened, used and closed leave nothing behind", async (h, pb, resources) => {
  const signal = resources.countListenersOf(new AbortController().signal);
  const name = h.name();
  h.forget(name);
  const idleStore = () => ({ initialize() {}, store() {}, remove: () => true, incrementFailureCount: () => true, next: () => null, fetchNextDueTimeout: () => null });
  async function useOne(number) {
    // The validator, the clock and the transport refer to the broker, as an application's may. A cycle through wasm is never collected.
    const own = {};
    const validator = { "~standard": { version: 1, vendor: "test", validate: () => ({ value: own }) } };
    const options = [{}, { storage: "memory" }, { clock: { own, now: Date.now } }, { delayedDelivery: { store: idleStore() } }][number % 4];
    const broker = own.broker = resources.track(await pb.openBroker(name, { durability: "relaxed", signal, ...options }));
    await broker.define(h.shop({ queues: { jobs: { body: validator } } }));
    // Each passes a message. Using everything else too is slow, so that is for one of each kind in every 25.
    await broker.enqueue("jobs", number, { signal });
    h.equal((await broker.receive("jobs", { top: Infinity, timeout: 60_000, signal })).length, 1);
    if (number % 25 >= 4) return broker.close();
    await broker.route({ service: "Far", transport: { own, send: async () => [], listen() {} } });
    pb.watch(broker, (views) => views.count("jobs")).subscribe(() => {});
    const waiting = h.rejects(broker.receive("counter", { timeout: 60_000, signal }), { code: "Closed" });
    await broker.enqueue("jobs", number, { signal });
    await broker.activate("jobs", () => {}, { signal, handlerTimeout: 60_000 }).idle();
    await h.order(broker);
    const holding = Promise.withResolvers();
    const open = h.rejects(broker.transaction(async (tx) => {
      holding.resolve(await tx.receive("kitchen"));
      await new Promise(() => {});
    }, { signal }), { code: "Closed" });
    await Promise.race([holding.promise, open]);
    if (number === 0) for (const [what, count] of Object.entries(await resources.count())) h.ok(count > 0, `${what} are counted`);
    await Promise.all([broker.close(), waiting, open]);
  }
  const before = await pb.init().then(resources.count);
  const sizes = [];
  for (let number = 0; number < 1_000; number += 1) {
    await h.within(20_000, useOne(number), `broker ${number}`);
    if (number % 100 !== 99) continue;
    // The first round fills the glue's caches.
    if (sizes.length === 0) before.heldByWasm = (await resources.baseline()).heldByWasm;
    await resources.assertAtMost(before);
    sizes.push(resources.wasmBytes());
  }
  return sizes;
  // Opening writes the reserve of 512 KiB, for which the heap may once have no gap.
}, { growth: 0.25 });

staysFlat("100 000 messages through dialogs, handlers, delays and routes leave nothing behind", async (h, pb, resources) => {
  const signal = resources.countListenersOf(new AbortController().signal);
  const broker = resources.countListenersOf(await h.openShop({ kitchen: { retention: true }, queues: { jobs: {} } }, { durability: "relaxed" }));
  const bodies = Array.from({ length: 1_000 }, (_, n) => ({ n }));
  let arrived = 0;
  const send = async (envelopes) => envelopes.map(() => { arrived += 1; return { status: "acknowledged" }; });
  async function fiveThousand(key) {
    const unsubscribe = resources.track(pb.watch(broker, (views) => views.count("jobs"))).subscribe(() => {});
    const dialog = await h.order(broker, 2_000);
    await broker.transaction(async (tx) => {
      const orders = await resources.track(tx).receive("kitchen", { top: 2_000, timeout: 60_000, signal });
      arrived += orders.length;
      await tx.endConversation(orders[0]);
    }, { signal });
    await dialog.end();
    await broker.enqueueMany("jobs", bodies, { key, signal });
    await broker.enqueueMany("jobs", bodies, { delay: 1 });
    const activation = resources.track(broker.activate("jobs", (messages) => { arrived += messages.length; }, { top: 250, handlerTimeout: 60_000, signal }));
    const route = await broker.route({ service: "Far", transport: resources.track({ send }), batch: 500 });
    const far = await h.order(broker, 1_000, { to: "Far" });
    await broker.transmit({ signal });
    await h.until(() => arrived % 5_000 === 0, "all have arrived", 60_000);
    await far.end({ cleanup: true });
    await Promise.all([activation.stop(), route.remove(), unsubscribe()]);
  }
  // The memory's peak depends on which tasks overlap, so one round may not reach it.
  for (const key of ["w", "x", "y", "z"]) await fiveThousand(key);
  arrived = 0;
  const sizes = [];
  let first;
  for (let round = 0; round < 10; round += 1) {
    for (const half of ["a", "b"]) await fiveThousand(`${round}${half}`);
    first ??= await resources.baseline();
    // An open broker's heartbeat and caches come and go. A leak of one object per pass would add 18.
    await resources.assertAtMost({ ...first, timers: first.timers + 1, heldByWasm: first.heldByWasm + 4 });
    sizes.push(resources.wasmBytes());
  }
  h.equal(arrived, 100_000);
  return sizes;
});

staysFlat("wasm memory is flat while 1 000 000 messages go in and out", async (h, pb, resources) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } }, durability: "relaxed" });
  const bodies = Array.from({ length: 1_000 }, (_, n) => n);
  const sizes = [];
  for (let sent = bodies.length; sent <= 1_000_000; sent += bodies.length) {
    await broker.enqueueMany("jobs", bodies);
    h.equal((await broker.transaction((tx) => tx.receive("jobs", { top: bodies.length }))).length, bodies.length);
    if (sent % 100_000 === 0) sizes.push(resources.wasmBytes());
  }
  return sizes;
}, { skip: browserName !== "chromium" && "it is slow, and the allocator is the same in every browser" });

staysFlat("transactions give their wasm memory back without waiting for the garbage collector", async (h, pb, resources) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } }, storage: "memory" });
  const [sizes, kept] = [[], []];
  for (let round = 0; round < 5; round += 1) {
    for (let n = 0; n < 500; n += 1) await broker.transaction((tx) => { kept.push(tx); return tx.enqueue("jobs", n); });
    h.equal((await broker.drain("jobs", (_, tx) => { kept.push(tx); })).handled, 500);
    sizes.push(resources.wasmBytes());
  }
  return sizes;
});

staysFlat("waits for a lock that are given up leave nothing behind", async (h, pb, resources) => {
  const broker = await h.openShop({}, { durability: "relaxed", lockTimeout: 1 });
  const dialog = await h.dialog(broker);
  // As another tab would, hold the locks that a transaction on this dialog takes.
  const { held } = await broker.transaction((tx) => tx.setGroupState(dialog, 1).then(() => navigator.locks.query()));
  const { name } = held.find((lock) => lock.name.includes(dialog.groupId));
  h.patch(LockManager.prototype, "request", (request) => function (...args) {
    if (args[0] === name && args[1].signal) h.ok(h.state.hasWaited = Boolean(resources.track(args[2])));
    return request.apply(this, args);
  });
  return navigator.locks.request(name, async () => {
    const sizes = [];
    let first;
    for (let round = 0; round < 3; round += 1) {
      for (let n = 0; n < 20; n += 1) await h.rejects(broker.transaction((tx) => tx.setGroupState(dialog, 1)), { code: "GroupLocked" });
      await resources.assertAtMost(first ??= await resources.baseline());
      sizes.push(resources.wasmBytes());
    }
    h.ok(h.state.hasWaited, "the broker queued for the lock");
    return sizes;
  });
});

staysFlat("a running activation does not keep the promises of idle()", async (h, pb, resources) => {
  const activation = (await h.openShop()).activate("kitchen", () => {});
  await activation.idle();
  const before = await resources.baseline();
  for (let call = 0; call < 200; call += 1) await resources.track(activation.idle());
  await resources.assertAtMost(before);
  return [resources.wasmBytes()];
});

/** `request` and `idle` while other tabs handle the same queue. */
import assert from "node:assert/strict";
import { inPage, withPages } from "../../fixtures/harness.mjs";

/** The first page owns the database. */
async function openAll([first, ...others]) {
  const open = async (h, _, name) => {
    h.state.broker = await h.open({ definitions: h.shop() }, name);
    return h.state.broker.name;
  };
  const name = await first.step(open);
  for (const page of others) await page.step(open, name);
}

const activateCounter = ({ state }) => {
  state.taken = [];
  state.counter = state.broker.activate("counter", { Confirm: ({ body }) => state.taken.push(body) });
  return state.counter.idle();
};

withPages(
  "a handler on the caller's queue in another tab never gets the reply of a request",
  2,
  async ([caller, other]) => {
    await openAll([caller, other]);
    await other.step(activateCounter);
    await other.step(
      ({ state }) =>
        void state.broker.activate("kitchen", { Order: (order, tx) => tx.send(order, "Confirm", order.body) }),
    );
    await caller.step(async (h) => {
      const { broker } = h.state;
      // This tab is slow to get locks, so that the reply comes first.
      if (navigator.locks) {
        h.patch(
          LockManager.prototype,
          "request",
          (request) =>
            async function (...given) {
              await h.until(async () => (await broker.count("kitchen")) === 0);
              return request.apply(this, given);
            },
        );
      }
      const ordering = { from: "Counter", to: "Kitchen", contract: "Ordering", timeout: 20_000 };
      for (const more of [{}, {}, { relatedGroup: crypto.randomUUID() }])
        h.equal((await broker.request({ ...ordering, ...more }, "Order", "tea")).body, "tea");
    });
    assert.deepEqual(await other.step(({ state }) => state.taken), []);
  },
);

withPages(
  "the reply goes to a handler if the tab of its request has gone",
  2,
  async ([other, caller]) => {
    await openAll([other, caller]);
    await other.step(activateCounter);
    await caller.step(
      ({ state }) =>
        void state.broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Order").catch(() => {}),
    );
    await other.step(async ({ state }) => {
      [state.order] = await state.broker.receive("kitchen", { timeout: 20_000 });
    });
    await caller.reload();
    await other.step(async (h) => {
      await h.state.broker.send(h.state.order, "Confirm", "tea");
      await h.until(() => h.state.taken.length > 0, "the reply");
      h.equal(h.state.taken, ["tea"]);
    });
  },
  { locks: true },
);

inPage("a request waits for longer than `lockTimeout`", async (h) => {
  const { testClock } = await import("pocket-broker/testing");
  const clock = testClock();
  const broker = await h.openShop({}, { clock, lockTimeout: 1_000 });
  broker.activate("kitchen", { Order: (order, tx) => tx.send(order, "Confirm", "tea", { delay: 10_000 }) });
  const reply = broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Order");
  await clock.advance(10_000);
  h.equal((await reply).body, "tea");
});

inPage("one advance of a test clock times out a request that has just begun", async (h) => {
  const { testClock } = await import("pocket-broker/testing");
  const clock = testClock();
  const broker = await h.openShop({}, { clock });
  const reply = broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Order");
  await Promise.all([h.rejects(reply, { code: "Timeout" }), clock.advance(30_000)]);
});

inPage("a request refuses to share its dialog, and sends nothing", async (h) => {
  const broker = await h.openShop();
  const shared = { from: "Counter", to: "Kitchen", contract: "Ordering", reuse: "table 1" };
  await h.rejects(broker.request(shared, "Order"), { code: "InvalidArgument", details: { argument: "dialog.reuse" } });
  h.equal(await broker.conversations().toArray(), []);
});

/** Its handler stays in its call until `state.gate` settles. Resolves once it runs. */
const startSlowHandler = async ({ state }) => {
  await state.broker.enqueue("kitchen", "soup");
  state.gate = Promise.withResolvers();
  await new Promise((running) => {
    state.broker.activate("kitchen", () => {
      running();
      return state.gate.promise;
    });
  });
};

/** Calls `idle`, and resolves once the activation has looked at the queue and found nothing for itself. */
const startIdle = async (h) => {
  const { state } = h;
  state.handled = [];
  const activation = state.broker.activate("kitchen", (rows) => void state.handled.push(...h.bodies(rows)));
  state.idle = activation.idle().then(() => (state.isIdle = true));
  await activation.idleHere();
  await state.broker.queues();
  h.equal(state.isIdle, undefined);
};

for (const activation of ["on", "off"]) {
  withPages(`idle() waits for another tab's handler, with activation ${activation}`, 2, async ([waiting, working]) => {
    await openAll([waiting, working]);
    await working.step(startSlowHandler);
    await waiting.step(({ state }, _, activation) => state.broker.alterQueue("kitchen", { activation }), activation);
    await waiting.step(startIdle);
    await working.step(({ state }) => state.gate.resolve());
    await waiting.step(async (h) => {
      await h.within(10_000, h.state.idle, "idle");
      h.equal([h.state.handled, await h.state.broker.count("kitchen")], [[], 0]);
    });
  });
}

withPages(
  "idle() handles the message of a tab that has gone, and then resolves",
  2,
  async ([waiting, working]) => {
    await openAll([waiting, working]);
    await working.step(startSlowHandler);
    await waiting.step(startIdle);
    await working.reload();
    await waiting.step(async (h) => {
      await h.within(10_000, h.state.idle, "idle");
      h.equal(h.state.handled, ["soup"]);
    });
  },
  { locks: true },
);

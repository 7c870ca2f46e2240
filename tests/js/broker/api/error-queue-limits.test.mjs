import { inPage } from "../../fixtures/harness.mjs";

inPage("a limit on an error queue warns once, and only discardFailed deletes its messages", async (h) => {
  const { testClock } = await import("pocket-broker/testing");
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(text));
  for (const [errorQueue, setLimit] of [
    ["error", (broker) => broker.define({ queues: { error: { timeToLive: 5 } } })],
    ["counter", (broker) => broker.alterQueue("counter", { retention: { maxAge: 5 } })],
  ]) {
    const clock = testClock();
    const broker = await h.openShop({}, { clock, delayedDelivery: { errorQueue } });
    h.collect(broker, "message-failed");
    await broker.define({ queues: { kitchen: { timeToLive: 5 }, error: { timeToLive: Infinity } } });
    h.equal(warnings, []);
    await setLimit(broker);
    await setLimit(broker);
    h.equal(warnings.splice(0).length, 1);
    await broker.enqueue("kitchen", "expires");
    await clock.advance(60_000);
    h.equal(await broker.discardFailed({ failedBefore: clock.now() }), 1);
  }
});

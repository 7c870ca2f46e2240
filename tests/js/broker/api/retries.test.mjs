/** Which attempts a failing handler gets, and what is kept of what it throws (D35). */
import { inPage } from "../../fixtures/harness.mjs";

inPage("d35: RetryLater and UnrecoverableError are recognised by their names; RetryLater takes an instant", async (h) => {
  h.stopClock();
  const broker = await h.openShop();
  const own = (name, more = {}) => Object.assign(new Error("own"), { name, ...more });
  const at = new Date(Date.now() + 7_200_000);
  await h.order(broker, 1);
  h.equal(await broker.drain("kitchen", () => { throw own("RetryLater", { after: at }); }), { handled: 0, failed: 1, remaining: 1 });
  const row = await broker.select("kitchen").first();
  h.equal([row.attempts, row.retryAt], [0, at]);
  globalThis.dispatchEvent(new Event("online"));
  await h.until(async () => (await broker.select("kitchen").first()).retryAt === null, "its turn");
  h.equal(await broker.drain("kitchen", () => { throw own("UnrecoverableError"); }), { handled: 0, failed: 1, remaining: 1 });
  const failed = await broker.failed().first();
  h.equal([failed.exceptionType, failed.attempts], ["UnrecoverableError", 1]);
});

// P49.
inPage("d35: an instant that has gone by waits no time; texts of errors are cut at 16 384 characters", async (h, pb) => {
  const broker = await h.openShop();
  await h.order(broker, 1);
  let calls = 0;
  const activation = broker.activate("kitchen", () => {
    calls += 1;
    if (calls < 3) throw new pb.RetryLater(new Date(0));
    throw Object.assign(new pb.UnrecoverableError("x".repeat(20_000)), { stack: "y".repeat(20_000) });
  });
  await h.until(async () => (await broker.failed().first()) !== undefined, "the message in the error queue");
  const { exceptionMessage, stackTrace } = await broker.failed().first();
  h.equal([calls, exceptionMessage.length, stackTrace.length], [3, 16_384, 16_384]);
  await activation.stop();
});

inPage("d35: a type that no handler is for goes to the error queue at once", async (h) => {
  const broker = await h.openShop();
  await broker.enqueue("kitchen", 1);
  h.equal(await broker.drain("kitchen", { Order: () => {} }), { handled: 0, failed: 1, remaining: 0 });
  const failed = await broker.failed().first();
  h.equal([failed.exceptionType, failed.attempts, failed.body], ["UnrecoverableError", 1, 1]);
  h.ok(failed.exceptionMessage.includes("DEFAULT"), failed.exceptionMessage);
});

/** `request` leaves no endpoint behind, whatever kind of handler answers it. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("both sides of a request end, and a function is called only for the request", async (h, pb) => {
  const broker = await h.openShop();
  await broker.alterQueue("kitchen", { retention: true, archive: true });
  const ordering = { from: "Counter", to: "Kitchen", contract: "Ordering" };
  const calls = [];
  const confirm = (order, tx) => {
    calls.push(order.body);
    return tx.send(order, "Confirm", "ready");
  };
  const handlers = [
    ([order], tx) => confirm(order, tx),
    { Order: confirm, [pb.SystemMessage.EndDialog]: () => calls.push("end") },
  ];
  for (const handler of handlers) {
    const kitchen = broker.activate("kitchen", handler);
    h.equal((await broker.request(ordering, "Order", "tea")).body, "ready");
    await h.until(async () => (await broker.conversations().first()) === undefined, "both ends");
    await kitchen.stop();
  }
  h.equal(calls, ["tea", "tea", "end"]);
  h.equal(h.bodies(await broker.archive({ messageType: "Order" }).toArray()), ["tea", "tea"]);
});

inPage("a request that has timed out or was aborted is handled before its target ends", async (h, pb) => {
  const broker = await h.openShop();
  const ordering = { from: "Counter", to: "Kitchen", contract: "Ordering" };
  await h.rejects(broker.request({ ...ordering, timeout: 0 }, "Order", "late"), { code: "Timeout" });
  const controller = new AbortController();
  const aborted = broker.request({ ...ordering, signal: controller.signal }, "Order", "aborted").catch(() => {});
  await h.until(async () => (await broker.count("kitchen", { messageType: "Order" })) === 2);
  controller.abort();
  await aborted;

  await broker.drain("kitchen", ([order], tx) => tx.fail(order, new pb.UnrecoverableError("Not now")), { top: 10 });
  h.equal((await broker.conversations().toArray()).length, 2, "a failed request keeps its endpoint");
  await broker.returnToSource();
  const batches = [];
  await broker.drain("kitchen", (orders) => batches.push(h.bodies(orders)), { top: 10 });
  h.equal([batches, await broker.conversations().toArray()], [[["late"], ["aborted"]], []]);
});

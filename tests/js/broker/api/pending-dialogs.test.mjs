/** Expiry and failing events of conversations, as a page sees them. The conformance suite tests the rules themselves. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("a sent message expires after its timeToLive, which a remote conversation refuses", async (h) => {
  h.state.now = Date.UTC(2026, 0, 1);
  const broker = await h.openShop({}, { clock: { now: () => h.state.now } });
  const dialog = await h.dialog(broker);
  await dialog.send("Order", 1, { timeToLive: 10 });
  await dialog.sendMany([{ messageType: "Order", body: 2 }], { delay: 5, timeToLive: 5 });
  await broker.transaction((tx) => tx.send(dialog, "Order", 3, { timeToLive: 11 }));
  h.state.now += 10;
  await broker.poll();
  h.equal(h.bodies(await broker.receive("kitchen")), [3]);
  h.equal(h.bodies(await broker.pending("kitchen", { state: "failed" }).toArray()), [1, 2]);

  const refused = { code: "InvalidArgument", details: { argument: "timeToLive" } };
  await h.rejects(dialog.send("Order", 4, { timeToLive: -1 }), refused);
  const remote = await h.dialog(broker, { to: "Elsewhere" });
  await h.rejects(remote.send("Order", 4, { timeToLive: 10 }), refused);
});

inPage("a timer whose handler keeps failing is pending with its error", async (h, pb) => {
  const t = await import("/fixtures/notes.mjs");
  const broker = await h.openShop({}, { clock: t.newClock() });
  const dialog = await h.dialog(broker);
  const live = pb.watch(broker, (view) => view.pending("counter").toArray());
  h.afterwards(live.subscribe(() => {}));
  await dialog.beginTimer(0, { name: "late", body: 7 });
  await broker.poll();
  for (const attempts of [1, 2]) {
    await broker.retryNow("counter", {});
    await broker.drain("counter", { [pb.SystemMessage.DialogTimer]: t.refuse });
    await h.until(() => live.getSnapshot()?.some((row) => row.attempts === attempts && row.state === "retrying"));
  }
  const [timer, ...others] = await broker.pending("counter").toArray();
  h.equal(
    [timer.messageTypeName, timer.body, timer.conversationHandle, timer.lastError, others],
    [pb.SystemMessage.DialogTimer, { name: "late", body: 7 }, dialog.handle, "refused", []],
  );
  h.equal(await broker.pending("counter").count(), 1);
  h.equal(await broker.cancel("counter", { messageId: timer.messageId }), 1);
  await h.until(() => live.getSnapshot().length === 0);
});

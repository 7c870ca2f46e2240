/** No message leaves unseen with default settings, as a page sees it. The conformance suite tests the rules themselves. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("receive takes one message from a queue, and all with top: Infinity or from a dialog", async (h) => {
  const broker = await h.openShop();
  await broker.enqueueMany("kitchen", [1, 2, 3, 4]);
  h.equal(h.bodies(await broker.transaction((tx) => tx.receive("kitchen"))), [1]);
  h.equal(h.bodies(await broker.receive("kitchen")), [2]);
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), [3, 4]);
  const kitchen = broker.conversation(await h.farSide(broker, await h.order(broker, 3)));
  h.equal((await broker.receive("kitchen", { conversation: kitchen })).length, 1);
  h.equal((await kitchen.receive()).length, 2);
});

inPage("a dropped message has its cause in the archive and in the event, and has not failed", async (h) => {
  const broker = await h.openShop();
  const dialog = await h.dialog(broker);
  const messageId = await dialog.send("Order", "later", { delay: 60_000 });
  const dropped = h.next(broker, "message-dropped");
  h.equal(await dialog.end(), { discarded: 1, archived: 1 });
  const { cause, message } = await dropped;
  h.equal([cause, message.messageId, message.conversationId], ["ended", messageId, dialog.conversationId]);
  const [row, ...others] = await broker.archive({ conversation: message.conversationHandle }).toArray();
  h.equal([row.cause, row.messageId, row.body, row.queue, others], ["ended", messageId, "later", "counter", []]);
  h.equal([row.status, row.fromService, row.serviceName], [4, "Counter", "Kitchen"]);
  const time = row.messageEnqueueTime;
  const found = async (filter) => (await broker.archive(filter).toArray()).length;
  h.equal([await found({ status: 3 }), await found({ status: 4 })], [0, 1]);
  h.equal([await found({ enqueuedSince: time }), await found({ enqueuedBefore: time })], [1, 0]);
  h.equal((await broker.stats()).failed, 0);
});

inPage("a reply after a request's timeout is archived, and its handler runs once and commits", async (h) => {
  const broker = await h.openShop({ queues: { log: {} } });
  const asking = { from: "Counter", to: "Kitchen", contract: "Ordering", timeout: 0 };
  await h.rejects(broker.request(asking, "Order", "tea"), { code: "Timeout" });
  let runs = 0;
  await broker.drain("kitchen", {
    async Order(order, tx) {
      runs += 1;
      await tx.enqueue("log", "brewed");
      await tx.send(order, "Confirm", "ready");
    },
  });
  const rows = await broker.archive().toArray();
  h.equal(
    [runs, await broker.count("log"), rows.map(({ cause, body }) => [cause, body])],
    [1, 1, [["peer-ended", "ready"]]],
  );
  h.equal(await broker.conversations({ service: "Kitchen" }).toArray(), []);
});

for (const top of [1, 10]) {
  inPage(
    `a timer fires although the peer has ended without a reply, and then the dialog ends (top: ${top})`,
    async (h, pb, top) => {
      let now = Date.now();
      const broker = await h.openShop({ counter: { retention: true } }, { clock: { now: () => now } });
      const dialog = await h.order(broker, 1);
      await dialog.beginTimer(1_000);
      await broker.drain("kitchen", ([order], tx) => tx.endConversation(order));
      const undone = [];
      const handlers = {
        async [pb.SystemMessage.DialogTimer](timer, tx) {
          undone.push(...h.types(await tx.retained({ conversation: timer, messageType: "Order" }).toArray()));
        },
      };
      // With a larger batch, the EndDialog and the timer come together.
      if (top === 1) await broker.drain("counter", handlers);
      now += 1_000;
      await broker.poll();
      await broker.drain("counter", handlers, { top });
      h.equal([undone, await dialog.info()], [["Order"], null]);
    },
    { argument: top },
  );
}

inPage("an Error that no function takes leaves the dialog's record in the archive", async (h) => {
  const broker = await h.openShop({ counter: { retention: true } });
  const dialog = await h.order(broker, 1);
  await broker.drain("kitchen", ([order], tx) => tx.endConversation(order, { error: { code: 1, description: "no" } }));
  await broker.drain("counter", {});
  const rows = await broker.archive({ conversation: dialog }).toArray();
  h.equal(
    [h.types(rows), rows.map(({ cause }) => cause), await dialog.info()],
    [["Order", "Error"], ["unhandled-error", "unhandled-error"], null],
  );
});

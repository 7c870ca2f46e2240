/** Message retention, line by line of section 3.3, and what it is for: walking back, undoing, keeping a copy. */
import { inPage } from "../../fixtures/harness.mjs";


inPage("both queues ON: every line of the table", async (h) => {
  const broker = await h.openShop({ counter: { retention: true }, kitchen: { retention: true } });
  const both = async () => [await h.rows(broker, "counter"), await h.rows(broker, "kitchen")];
  const counter = await h.dialog(broker);
  await counter.send("Order", "m1");
  h.equal(await both(), [["3 Order 0"], ["1 Order 0"]], "the initiator sends m1");
  const kitchen = await h.farSide(broker, counter);
  const [copy] = await broker.select("counter").toArray();
  h.equal([copy.conversationHandle, copy.serviceName, copy.body, copy.conversationGroupId], [counter.handle, "Kitchen", "m1", counter.groupId], "the copy is the sender's, addressed to the far service");
  h.equal(await broker.receive("counter"), [], "nobody receives his own copy");
  const [m1] = await broker.receive("kitchen");
  h.equal([m1.status, m1.conversationHandle, m1.messageId === copy.messageId], [0, kitchen.handle, true]);
  h.equal(await both(), [["3 Order 0"], ["0 Order 0"]], "the target receives m1");
  h.equal(await broker.receive("kitchen"), [], "nothing is received twice");
  await kitchen.send("Confirm", "r1");
  h.equal(await both(), [["3 Order 0", "1 Confirm 0"], ["0 Order 0", "3 Confirm 0"]], "the target sends r1");
  h.equal((await broker.select("kitchen").toArray()).map((row) => row.serviceName), ["Kitchen", "Counter"]);
  await counter.receive();
  h.equal(await both(), [["3 Order 0", "0 Confirm 0"], ["0 Order 0", "3 Confirm 0"]], "the initiator receives r1");
  h.equal([await broker.receive("counter"), await broker.receive("kitchen")], [[], []]);
  h.equal(await kitchen.end(), { discarded: 0, archived: 0 });
  h.equal(await both(), [["3 Order 0", "0 Confirm 0", "1 EndDialog 1"], []], "only the target ends");
  await counter.receive();
  h.equal(await both(), [["3 Order 0", "0 Confirm 0", "0 EndDialog 1"], []], "EndDialog is retained like any other");
  await counter.end();
  h.equal(await both(), [[], []], "then the initiator ends");
});

inPage("archive: true copies every row of this side, in the same transaction, and END says how many", async (h) => {
  const broker = await h.openShop({ counter: { retention: true }, kitchen: { retention: true } });
  const counter = await h.order(broker, 3);
  const kitchen = await h.farSide(broker, counter);
  await kitchen.receive({ top: 2 });
  await kitchen.send("Confirm", { when: new Date(9), bytes: new Uint8Array([1, 2]) });
  const rows = await broker.select("kitchen").toArray();
  const before = Date.now();
  await broker.transaction(async (tx) => { await tx.endConversation(kitchen, { archive: true }); throw new Error("not yet"); }).catch(() => {});
  h.equal([(await broker.archive().toArray()).length, await broker.count("kitchen")], [0, 4], "rolled back with the rest");
  h.equal(await kitchen.end({ archive: true }), { discarded: 1, archived: 4 });
  h.equal([await broker.count("kitchen"), await broker.count("counter")], [0, 5], "3 copies, Confirm, EndDialog: the other side's rows are no business of this END");
  const kept = await broker.archive().toArray();
  const inOrder = [...kept].sort((one, two) => one.queuingOrder - two.queuingOrder);
  h.equal(inOrder.map(({ archivedAt, queue, fromService, cause, ...row }) => row), rows, "the rows as they were");
  h.equal(inOrder.map((row) => row.fromService), ["Counter", "Counter", "Counter", "Kitchen"]);
  h.ok(kept.every((row) => row.queue === "kitchen" && row.archivedAt instanceof Date && row.archivedAt >= before - 5 && row.archivedAt <= Date.now() + 5));
  const again = await h.reopen(broker);
  h.equal(await again.archive().toArray(), kept);
});

inPage("purgeArchive deletes what is older, and says how much", async (h) => {
  const broker = await h.openShop({ kitchen: { retention: true, archive: true } });
  const cut = [];
  for (let each = 0; each < 3; each += 1) {
    const counter = await h.order(broker, each + 1);
    await (await h.farSide(broker, counter)).end();
    const last = (await broker.archive({ reverse: true }).first()).archivedAt.getTime();
    await h.until(() => Date.now() > last + 1, "the next millisecond");
    cut.push(new Date(last + 1));
  }
  h.equal((await broker.archive().toArray()).length, 6);
  h.equal(await broker.purgeArchive(0), 0);
  h.equal(await broker.purgeArchive(cut[0]), 1);
  h.equal(await broker.purgeArchive(cut[1].getTime()), 2);
  h.equal((await broker.archive().toArray()).map((row) => row.body.n), [0, 1, 2]);
  h.equal(await broker.purgeArchive(cut[2]), 3);
  h.equal([await broker.archive().toArray(), await broker.purgeArchive(Date.now() + 1_000)], [[], 0]);
  for (const bad of [NaN, "yesterday", undefined, new Date(NaN)]) await h.rejects(broker.purgeArchive(bad), { code: "InvalidArgument" }, String(bad));
});

// Reports: dexie/Dexie.js#1815
inPage("bounds: the oldest retained rows of the queue go, by number and by age", async (h) => {
  h.state.now = 1_000_000;
  const broker = await h.open({ definitions: { queues: { jobs: { retention: { maxRows: 3 } } } }, clock: { now: () => h.state.now } });
  await broker.enqueueMany("jobs", [1, 2, 3, 4, 5, 6], { key: "a" });
  await broker.receive("jobs", { top: 5 });
  h.equal((await broker.select("jobs").toArray()).map((row) => [row.status, row.body]), [[0, 3], [0, 4], [0, 5], [1, 6]]);
  const [{ isRetentionEnabled, retained }] = (await broker.queues()).filter((queue) => queue.name === "jobs");
  h.equal([isRetentionEnabled, retained], [true, 3]);
  await broker.alterQueue("jobs", { retention: { maxAge: 1_000 } });
  h.state.now += 500;
  await broker.enqueue("jobs", 7, { key: "b" });
  await broker.receive("jobs");
  await broker.receive("jobs");
  h.state.now += 500;
  h.equal(await broker.poll(), 0);
  h.equal(h.bodies(await broker.select("jobs").toArray()), [7]);
  h.state.now += 500;
  await broker.poll();
  h.equal([await broker.count("jobs"), await broker.conversations().toArray()], [0, []]);
  await h.rejects(broker.alterQueue("jobs", { retention: { maxRows: -1 } }), { code: "InvalidArgument" });
});

inPage("the first retained row is read alone, and the rest of its list leaves out later calls", async (h) => {
  let decoded = 0;
  const codec = {
    id: "json",
    encode: async (body) => new TextEncoder().encode(JSON.stringify(body)),
    decode: async (bytes) => {
      decoded += 1;
      return JSON.parse(new TextDecoder().decode(bytes));
    },
  };
  const broker = await h.openShop({ counter: { retention: true } }, { codec });
  const conversation = await h.dialog(broker);
  for (const body of [1, 2, 3]) await conversation.send("Order", body);
  // Opening has tried the codec.
  decoded = 0;
  await broker.transaction(async (tx) => {
    void tx.send(conversation, "Order", 4);
    const record = tx.retained({ conversation, reverse: true });
    const latest = record.first();
    await tx.send(conversation, "Order", 5);
    h.equal([(await latest).body, decoded], [4, 1]);
    h.equal((await record.toArray()).map((row) => row.body), [4, 3, 2, 1]);
  });
});

inPage("tx.retained is the record at the time of the call, with bodies of its own", async (h) => {
  const codec = {
    id: "json",
    encode: async (body) => new TextEncoder().encode(JSON.stringify(body)),
    decode: async (bytes) => JSON.parse(new TextDecoder().decode(bytes)),
  };
  for (const options of [{}, { codec }]) {
    const broker = await h.openShop({ kitchen: { retention: true } }, options);
    const counter = await h.dialog(broker);
    const large = "x".repeat(70_000);
    await counter.send("Order", { dish: "soup" });
    await broker.transaction(async (tx) => {
      const [order] = await tx.receive("kitchen");
      order.body.dish = "changed";
      void tx.send(order, "Confirm", { dish: "soup", large });
      const record = tx.retained({ conversation: order, reverse: true });
      await tx.send(order, "Confirm", { dish: "later" });
      for await (const row of record) {
        await tx.send(order, "Confirm", { dish: `undo ${row.status}` });
        row.body.dish = "changed";
      }
      h.equal((await record.toArray()).map((row) => [row.status, row.body]), [[3, { dish: "soup", large }], [0, { dish: "soup" }]]);
      h.equal((await tx.retained({ group: order.conversationGroupId, messageType: "Order" }).first()).messageId, order.messageId);
    });
    h.equal((await broker.select("kitchen").toArray()).map((row) => row.body.dish), ["soup", "soup", "later", "undo 3", "undo 0"]);

    await broker.transaction(async (tx) => {
      tx.retained({ conversation: "never read, so its error is no unhandled rejection" });
      for (const filter of [{ conversation: counter }, {}, undefined, { conversation: counter, status: 0 }]) {
        h.equal(await tx.retained(filter).first().catch((error) => error.code), "InvalidArgument");
      }
    });
  }
});

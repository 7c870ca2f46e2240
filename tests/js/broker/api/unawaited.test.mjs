/** Calls on a transaction that its work does not await. */
import { allowErrors, inPage } from "../../fixtures/harness.mjs";

// Firefox reports an unhandled rejection even if its event was cancelled.
allowErrors("kichen");

inPage("a handler that does not await a refused call is rolled back, and its message is not consumed", async (h) => {
  const broker = await h.open({ definitions: { queues: { orders: {}, invoices: {} } } });
  h.collect(broker, "message-failed");
  await broker.enqueue("orders", "soup");
  const { handled } = await broker.drain("orders", (_, tx) => {
    tx.enqueue("invoices", 1);
    tx.enqueue("invoicse", 2);
  });
  const rows = await broker.pending("orders").toArray();
  h.equal([handled, h.bodies(rows), await broker.count("invoices")], [0, ["soup"], 0]);
  h.match(rows[0].lastError, /invoicse/);
});

inPage("every kind of call that is refused and not caught fails its transaction with the refusal", async (h) => {
  const broker = await h.openShop({ kitchen: { poisonMessageHandling: false } });
  const dialog = await h.order(broker);
  const expected = (event) => event.preventDefault();
  addEventListener("unhandledrejection", expected);
  h.afterwards(() => removeEventListener("unhandledrejection", expected));
  const cases = {
    "by the engine": ["QueueNotFound", (tx) => void tx.enqueue("kichen")],
    "at the call": ["InvalidArgument", (tx) => void tx.enqueue("kitchen", 1, { kye: "a" })],
    "long before the end": ["QueueNotFound", (tx) => [tx.receive("kichen"), tx.count("kitchen")][1]],
    "on a conversation": ["MessageTypeNotFound", (tx) => void tx.conversation(dialog).send("Ordre")],
    "of a delayed message": ["InvalidArgument", (tx) => void tx.delayed.cancel(5)],
    cancel: ["QueueNotFound", (tx) => void tx.cancel("kichen", {})],
    "with then and finally": ["QueueNotFound", (tx) => void tx.enqueue("kichen").then(String).finally(String)],
    "after another": ["QueueNotFound", (tx) => void tx.enqueue("counter").then(() => tx.enqueue("kichen"))],
    "in forEach": ["QueueNotFound", (tx) => ["kichen"].forEach(async (queue) => void (await tx.enqueue(queue)))],
  };
  for (const [name, [code, call]] of Object.entries(cases)) {
    const work = async (tx) => {
      await tx.receive("kitchen");
      await call(tx);
    };
    await h.rejects(broker.transaction(work), { code }, name);
    h.equal([await broker.count("kitchen"), await broker.count("counter")], [1, 0], name);
  }
});

inPage("a refusal that the work catches lets the rest commit, also calls that it does not await", async (h) => {
  const broker = await h.openShop();
  const ignore = () => {};
  const cases = [
    async (tx) => {
      try {
        await tx.enqueue("kichen");
      } catch {
        // That is the subject.
      }
    },
    (tx) => void tx.enqueue("kichen").catch(ignore),
    (tx) => void tx.enqueue("kichen").then(ignore).finally(ignore).catch(ignore),
    (tx) => Promise.all([tx.enqueue("kichen"), tx.enqueue("conter")]).catch(ignore),
    (tx) => Promise.allSettled([tx.enqueue("kichen")]),
  ];
  for (const call of cases) {
    await broker.transaction(async (tx) => {
      await call(tx);
      tx.enqueue("kitchen").then(() => tx.enqueue("kitchen"));
    });
  }
  h.equal(await broker.count("kitchen"), 2 * cases.length);
});

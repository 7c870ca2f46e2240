/** What the package adds to `retryWith`: validators and the codec. The conformance suite tests the rules themselves. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("the new body must pass the rule of its queue or of its message type", async (h) => {
  const { refuse, HOLD } = await import("/fixtures/notes.mjs");
  const validate = (value) => (typeof value === "string" ? { value } : { issues: [{ message: "not a text" }] });
  const schema = { "~standard": { version: 1, vendor: "test", validate } };
  const broker = await h.openShop({ messageTypes: { Order: schema }, queues: { jobs: { body: schema } } });
  const dialog = await h.dialog(broker);
  const senders = { kitchen: (body) => dialog.send("Order", body), jobs: (body) => broker.enqueue("jobs", body) };
  for (const [queue, send] of Object.entries(senders)) {
    for (const options of [{}, HOLD]) {
      await send("old");
      await broker.drain(queue, refuse, options);
      const { messageId } = await broker.pending(queue).first();
      await h.rejects(broker.retryWith(queue, messageId, 7), { code: "ValidationFailed" });
      await h.rejects(broker.retryWith(queue, messageId, refuse), { code: "NotCloneable" });
      h.equal(
        await broker
          .pending(queue, { state: "failed" })
          .first()
          .then(({ body }) => body),
        "old",
      );
      h.equal(await broker.retryWith(queue, messageId, "new"), true);
      h.equal(h.bodies(await broker.receive(queue, { top: Infinity })), ["new"]);
      h.equal(await broker.retryWith(queue, messageId, "again"), false);
    }
  }
  await h.rejects(broker.retryWith("nowhere", crypto.randomUUID(), "new"), { code: "QueueNotFound" });
  await h.rejects(broker.retryWith("jobs", crypto.randomUUID()), { code: "InvalidArgument" });
  await h.rejects(broker.retryWith("jobs", undefined, "new"), { code: "InvalidArgument" });
});

inPage("the new body is stored through the codec, and is taken as it was at the call", async (h) => {
  const { newCodec, secretsIn } = await import("/fixtures/codec.mjs");
  const { open, refuse, HOLD, handleAll } = await import("/fixtures/notes.mjs");
  const broker = await open({ codec: await newCodec() });
  const id = await broker.enqueue("notes", "old");
  await broker.drain("notes", refuse, HOLD);
  const body = { text: "secret-new" };
  const retried = broker.retryWith("notes", id, body);
  body.text = "changed later";
  h.equal(await retried, true);
  h.equal(await secretsIn(broker.name), []);
  h.equal(await handleAll(broker), [{ text: "secret-new" }]);
});

/** A call changes only the messages that it names, and an older edit never follows its replacement. */
import { inPage as inPageOf } from "../../fixtures/harness.mjs";

/** The body gets `t`, the exports of fixtures/notes.mjs. */
const inPage = (title, body) =>
  inPageOf(title, `async (h, pb) => (${body})(h, pb, await import("/fixtures/notes.mjs"))`);

inPage("a filter field without a value is refused next to other fields too", async (h, _, t) => {
  const broker = await t.open();
  const ids = await t.fillKey(broker, "a");
  const refused = (promise, name) =>
    h.rejects(promise, { code: "InvalidArgument", details: { argument: `filter.${name}` } }, name);
  for (const unset of [undefined, null]) {
    for (const call of ["cancel", "retryNow"]) {
      for (const name of ["messageId", "state"])
        await refused(broker[call]("notes", { key: "a", [name]: unset }), name);
    }
    for (const call of ["returnToSource", "discardFailed"]) {
      await refused(broker[call]({ key: "a", messageId: unset }), "messageId");
      await refused(broker[call]({ failedQueue: "notes", key: unset }), "key");
    }
    await refused(broker.discardFailed({ messageId: unset }), "messageId");
  }
  h.equal(await t.states(broker), t.FILLED);
  h.equal(await broker.cancel("notes", { key: null, messageId: ids.ready }), 1);
  h.equal(await broker.returnToSource({ messageId: ids.failed, failedQueue: undefined }), 1);
});

inPage(
  "an edit that is replaced while it runs and then fails ends as replaced, also if the replacement was staged",
  async (h, pb, t) => {
    const { openOutbox } = await import("pocket-broker/outbox");
    const broker = await t.open({ definitions: { queues: { notes: { keepOutcomes: t.HOUR, maxLength: 2 } } } });
    const [outbox, relay] = [await openOutbox(broker.name), broker.relay()];
    for (const source of [broker, outbox]) {
      for (const error of [new pb.UnrecoverableError("refused"), new Error("broken"), new pb.RetryLater()]) {
        const old = await broker.enqueue("notes", "old", { key: "a" });
        await broker.enqueue("notes", "child", { key: "b", after: "a" });
        const handled = [];
        let by;
        await broker.drain("notes", async ([{ body }]) => {
          handled.push(body);
          if (body !== "old") return;
          by = await source.enqueue("notes", "new", { key: "a", replace: true });
          await relay.idle();
          throw error;
        });
        const outcome = await broker.outcome("notes", old);
        h.equal([outcome.state, outcome.by, handled], ["replaced", by, ["old", "new", "child"]], error.name);
      }
    }
    await relay.stop();
    outbox.close();
  },
);

inPage("a header named __proto__ is kept when a request is refused", async (h, _, t) => {
  const { replay, toStoredRequest } = await import("pocket-broker/http");
  for (const options of [{}, t.HOLD]) {
    const broker = await t.open();
    broker.addEventListener("message-failed", () => {});
    await broker.enqueue("notes", await toStoredRequest(new Request("/notes", { method: "POST" })), {
      headers: { ["__proto__"]: "kept" },
    });
    await broker.drain("notes", replay({ fetch: async () => new Response("no", { status: 422 }) }), options);
    const { state, headers } = await broker.pending("notes").first();
    h.equal([state, new Map(Object.entries(headers)).get("__proto__")], ["failed", "kept"]);
  }
});

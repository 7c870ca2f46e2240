/** What keeps messages in order with default settings, as a page sees it. The conformance suite tests the rules themselves. */
import { inPage as inPageOf } from "../../fixtures/harness.mjs";

/** The body gets `t`, the exports of fixtures/notes.mjs. */
const inPage = (title, body) =>
  inPageOf(title, `async (h, pb) => (${body})(h, pb, await import("/fixtures/notes.mjs"))`);

inPage("a failed message with a key is held, and the calls for failed messages cover it", async (h, pb, t) => {
  const broker = await t.open();
  await broker.alterQueue("notes", { keepOutcomes: t.HOUR });
  const events = h.collect(broker, "message-failed");
  const counts = [];
  const watched = pb.watch(broker, async (views) => (await views.failed().toArray()).length);
  h.afterwards(watched.subscribe((count) => counts.push(count)));
  const [id] = await broker.enqueueMany("notes", ["first", "second"], { key: "a" });
  await broker.enqueue("notes", "photo", { key: "b", after: "a" });
  const refuseFirst = () => broker.drain("notes", ([{ body }]) => body === "first" && t.refuse());

  h.equal(await refuseFirst(), { handled: 0, failed: 1, remaining: 3 });
  await h.until(() => events.length === 1 && counts.at(-1) === 1, "the event and the live list");
  h.equal([events[0].next, (await broker.stats()).failed, await broker.count("error")], ["hold", 1, 0]);
  const [failed, ...others] = await broker.failed({ key: "a" }).toArray();
  h.equal(
    [others, failed.messageId, failed.failedQueue, failed.exceptionType, failed.exceptionMessage, failed.retries],
    [[], id, "notes", "UnrecoverableError", "refused", 0],
  );
  h.ok(failed.stackTrace.length > 0 && Number(failed.timeOfFailure) === t.START);
  h.equal([await broker.failed({ key: "b" }).toArray(), await broker.discardFailed({ key: "b" })], [[], 0]);

  h.equal(await broker.returnToSource({ key: "a" }), 1);
  await h.until(() => counts.at(-1) === 0, "the empty live list");
  await refuseFirst();
  h.equal(await broker.discardFailed({}), 1);
  h.equal((await broker.outcome("notes", id)).state, "cancelled");
  h.equal([await t.handleAll(broker), await t.states(broker)], [["second"], ["photo failed"]]);
});

inPage("a handler gets a reply before the timer and the Error that followed it", async (h, pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  for (const options of [{}, { top: 9 }, { acrossKeys: true }]) {
    const dialog = await broker.beginDialog({ from: "notes", to: "other" });
    await dialog.send("DEFAULT", "question");
    await dialog.beginTimer(1_000);
    const [question] = await broker.receive("other");
    await broker.send(question, "DEFAULT", "reply");
    await clock.advance(1_000);
    await broker.endConversation(question, { error: { code: 1, description: "no more" } });
    const types = [];
    await broker.drain("notes", (messages) => types.push(...messages.map((each) => each.messageTypeName)), options);
    h.equal(types, ["DEFAULT", pb.SystemMessage.DialogTimer, pb.SystemMessage.Error]);
  }
});

inPage("a running handler gets the timer of a conversation that is on hold", async (h, pb, t) => {
  const clock = t.newClock();
  const broker = await t.open({ clock });
  const dialog = await broker.beginDialog({ from: "other", to: "notes" });
  await dialog.send("DEFAULT", "question");
  const fired = Promise.withResolvers();
  const held = h.next(broker, "message-failed");
  broker.activate("notes", { DEFAULT: t.refuse, [pb.SystemMessage.DialogTimer]: fired.resolve });
  await broker.beginConversationTimer((await held).conversationHandle, 1_000);
  await clock.advance(1_000);
  await fired.promise;
  h.equal(h.bodies(await broker.failed().toArray()), ["question"]);
});

inPage(
  "a handler runs once if a call is refused for good, and again if the call may succeed later",
  async (h, _, t) => {
    const broker = await t.open();
    await broker.define({ queues: { full: { maxLength: 1 } } });
    await broker.enqueue("full", 0);
    broker.addEventListener("message-failed", () => {});
    for (const [call, expected] of [
      [(tx) => tx.enqueue("nowhere", 1), 1],
      [(tx) => tx.enqueue("other", () => {}), 1],
      [(tx) => tx.enqueue("full", 1), 6],
      [(tx) => tx.enqueue("nowhere", 1).catch(t.fail), 6],
    ]) {
      const messageId = await broker.enqueue("notes", 1);
      await broker.drain("notes", (_, tx) => call(tx), { recoverability: { delayedRetries: 0 } });
      h.equal((await broker.pending("notes", { messageId }).first()).attempts, expected, String(call));
    }
  },
);

/** Records edited to garbage by hand: a named error that says where, the others go on, nothing hangs. */
import { inPage } from "../../fixtures/harness.mjs";

const GARBAGE = ["text", "number", "null", "empty-object", "empty-array", "truncated", "wrong-types", "deep"];

for (const store of ["messages", "conversations", "turns"]) {
  for (const kind of GARBAGE) {
    inPage(`${store}: a record that is ${kind}`, async (h, pb, { store, kind }) => {
      const first = await h.openShop({ kitchen: { retention: true } });
      const bad = await h.order(first, 3);
      const good = await h.order(first, 3);
      const [badFar, goodFar] = [(await h.farSide(first, bad)).handle, (await h.farSide(first, good)).handle];
      await first.close();

      // The records of the first conversation are those that are there before the second one's: keys rise with conversations.
      const db = await h.raw(first.name);
      const transaction = db.transaction(store, "readwrite");
      const [keys, values] = await Promise.all([h.done(transaction.objectStore(store).getAllKeys()), h.done(transaction.objectStore(store).getAll())]);
      h.equal([keys.length > 1, typeof values[0]], [true, "object"], "the layout of this test");
      const twist = (value) => (typeof value === "number" ? "x" : Array.isArray(value) ? value.map(twist) : typeof value === "object" && value !== null ? Object.fromEntries(Object.entries(value).map(([key, each]) => [key, twist(each)])) : 7);
      const half = (value) => (Array.isArray(value) ? value.slice(0, Math.ceil(value.length / 3)) : Object.fromEntries(Object.entries(value).slice(0, Math.ceil(Object.keys(value).length / 3))));
      let deep = 1;
      for (let level = 0; level < 2_000; level += 1) deep = [deep];
      const garbage = { text: "garbage", number: 42, null: null, "empty-object": {}, "empty-array": [], truncated: half(values[0]), "wrong-types": twist(values[0]), deep }[kind];
      const finished = h.completed(transaction);
      transaction.objectStore(store).put(garbage, keys[0]);
      await finished;
      db.close();

      const broker = await h.within(10_000, h.open({}, first.name), "opening");
      // Who asks for nothing in particular gets what can be read.
      const [next] = await h.within(10_000, broker.receive("kitchen", { top: 1 }), "a receive without filter");
      h.equal([next.conversationHandle, next.body], [goodFar, { n: 0 }]);
      const shown = (await h.within(10_000, broker.conversations().toArray(), "conversations")).filter((each) => each.service !== "error").map((each) => each.conversationHandle);
      h.equal(shown.sort(), [good.handle, goodFar, ...(store === "conversations" ? [] : [bad.handle, badFar])].sort());

      const attempts = { send: () => broker.send(bad.handle, "Order"), receive: () => broker.receive("kitchen", { top: Infinity, conversation: badFar }), select: () => broker.select("kitchen", { conversation: badFar }).toArray(),
        info: () => broker.conversation(bad.handle).info(), end: () => broker.transaction(async (tx) => { await tx.endConversation(bad.handle); throw new Error("only trying"); }) };
      for (const [verb, attempt] of Object.entries(attempts)) {
        const error = await h.within(10_000, attempt().then(() => null, (each) => each), verb);
        if (error === null || error.message === "only trying") continue;
        // The record has been set aside or made anew by then.
        h.ok(pb.isBrokerError(error) && !["StorageCorrupt", "Terminated", "Closed", "StorageUnavailable"].includes(error.code), `${verb}: ${error.code} ${error.message}`);
      }
      if (store !== "turns") {
        const failed = await broker.failed().toArray();
        h.equal(failed.length > 1, store === "conversations", "its messages are there, too");
        h.equal(failed.slice(-1).map(({ failedQueue, attempts, body: { store, key, record } }) => ({ failedQueue, attempts, store, key, record: kind === "deep" ? null : record })),
          [{ failedQueue: store === "messages" ? "kitchen" : "error", attempts: 0, store, key: keys[0], record: kind === "deep" ? null : garbage }]);
        h.equal([await broker.returnToSource(), await broker.discardFailed({})], [0, failed.length]);
      }

      // The other conversation knows nothing of it.
      await h.within(10_000, broker.send(good.handle, "Order", "still"), "a send on the other conversation");
      const got = await h.within(10_000, broker.receive("kitchen", { top: Infinity, conversation: goodFar }), "a receive on the other conversation");
      h.equal(h.bodies(got), [{ n: 1 }, { n: 2 }, "still"]);
      await broker.send(got[0], "Confirm", "answered");
      h.equal(h.bodies(await broker.receive("counter", { top: Infinity, conversation: good.handle })), ["answered"]);
      for (let round = 0; round < 3; round += 1) {
        const outcome = await h.within(10_000, broker.receive("kitchen", { top: Infinity }).then((rows) => rows.length, (error) => error.code), "a receive without filter");
        h.equal(outcome, 0, "nothing else is to be had");
        await broker.send(good.handle, "Order", round);
        h.equal(h.bodies(await h.within(10_000, broker.receive("kitchen", { top: Infinity }), "a receive without filter")), [round]);
      }
      await h.within(10_000, broker.endConversation(goodFar), "END of the other conversation");
      const begun = await h.within(10_000, h.order(broker, 1), "a new conversation");
      h.equal((await begun.info()).state, "CO");
    }, { argument: { store, kind } });
  }
}

inPage("a whole store emptied by hand: errors, but nothing hangs and deleteBroker still works", async (h, pb) => {
  const first = await h.openShop({ kitchen: { retention: true } });
  const counter = await h.order(first, 3);
  await first.close();
  const db = await h.raw(first.name);
  const names = [...db.objectStoreNames];
  h.ok(names.includes("conversations") && names.includes("messages"), names.join());
  const transaction = db.transaction(["conversations", "messages"], "readwrite");
  const finished = h.completed(transaction);
  transaction.objectStore("conversations").clear();
  transaction.objectStore("messages").clear();
  await finished;
  db.close();
  const broker = await h.open({}, first.name);
  await h.rejects(h.within(10_000, broker.send(counter.handle, "Order"), "send"), { codes: ["ConversationNotFound", "StorageCorrupt"] });
  const outcome = await h.within(10_000, broker.receive("kitchen", { top: Infinity }).then((rows) => rows.length, (error) => error.code), "receive");
  h.ok([0, "StorageCorrupt"].includes(outcome), String(outcome));
  h.equal(h.bodies(await h.within(10_000, (async () => { const fresh = await h.order(broker, 1); return broker.receive("kitchen", { top: Infinity, conversation: await h.farSide(broker, fresh) }); })(), "a new conversation")), [{ n: 0 }]);
  await h.within(8_000, pb.deleteBroker(first.name), "deleteBroker");
});

// By default, the birth record and the last record of each store are damaged. EVERY_RECORD=1 damages each record in turn.
// Reports: dexie/Dexie.js#2228
inPage("garbage in any object store is rebuilt, set aside or named, and costs no unrelated message", async (h, _, isExhaustive) => {
  const { dump, restore } = await import("/fixtures/database.mjs");
  const { EVERYTHING, finish, openAt, stock } = await import("/fixtures/stocked.mjs");
  const first = await openAt(0);
  await stock(first);
  await first.close();
  const intact = await dump(first.name);
  intact.stores.journal.records.push([1, null]);

  async function check(store, key) {
    const opening = openAt(2, first.name);
    // Nothing else says which database, queue or service this was.
    const isIrreplaceable = key === "birth" || (store === "definitions" && /^(counter|kitchen|jobs|notes|trips|error)$/i.test(key[1]));
    if (isIrreplaceable) return h.rejects(opening, { code: "StorageCorrupt", details: { store, key } });
    let broker = await opening;
    try {
      const found = await h.within(20_000, finish(broker));
      const missing = EVERYTHING.filter((each) => !found.includes(each));
      h.equal(found, [...new Set(found)], "nothing comes twice");
      h.equal(found.filter((each) => each.endsWith(": cancelled")), [], "what was cancelled stays gone");
      h.ok(found.includes("jobs: new") && found.includes("kitchen: new"), `new messages flow, but ${missing} did not`);
      h.ok(missing.length <= (store === "conversations" ? 5 : 1), `lost ${missing}`);
      // Any value is a valid body, so a damaged one is delivered as it is.
      if (store === "bodies") return h.ok(found.includes(key[0] === "timer" ? "counter: garbage" : "jobs: garbage"));
      if (store === "delayed" && missing.length > 0) {
        // A damaged delayed message is set aside when it is due.
        await broker.close();
        broker = await openAt(50, first.name);
        await broker.poll();
      }
      // A damaged run has dropped out of its queue's index. Reading its conversation finds it.
      for (const { service, conversationHandle: conversation } of await broker.conversations().toArray()) {
        await broker.select(service.toLowerCase(), { conversation }).toArray();
      }
      const setAside = h.bodies(await broker.failed().toArray()).filter((body) => body?.store === store && body.record === "garbage");
      if (missing.length > 0) h.equal(setAside.map((body) => body.key), [key], `the error queue accounts for ${missing}`);
    } finally {
      await broker.close();
    }
  }

  const problems = [];
  for (const [store, { records }] of Object.entries(intact.stores)) {
    for (const record of records.filter((each) => isExhaustive || each === records.at(-1) || each[0] === "birth")) {
      const [key, value] = record;
      record[1] = "garbage";
      await restore(intact, first.name);
      record[1] = value;
      await check(store, key).catch((error) => problems.push(`${store} ${JSON.stringify(key)}: ${error.message}`));
    }
  }
  h.ok(problems.length === 0, problems.join("\n"));
}, { argument: Boolean(process.env.EVERY_RECORD), timeout: 200_000 });

// By default, the events of the last three runs are damaged.
inPage("a run that has lost an event makes no call and can be abandoned, and the others go on", async (h, _, isExhaustive) => {
  const { dump, restore } = await import("/fixtures/database.mjs");
  const { openAt } = await import("/fixtures/stocked.mjs");
  const { FINISHED, finishRuns, stockRuns } = await import("/fixtures/stocked-runs.mjs");
  const first = await openAt(0);
  await stockRuns(first);
  await first.close();
  const intact = await dump(first.name);
  const { records } = intact.stores.messages;
  const sides = [...new Set(records.map(([[side]]) => side))];
  for (const record of records) {
    const [key, value] = record;
    const id = Object.keys(FINISHED)[sides.indexOf(key[0])];
    if (id === "forgotten" || !(isExhaustive || sides.slice(-3).includes(key[0]))) continue;
    record[1] = "garbage";
    await restore(intact, first.name);
    record[1] = value;
    const broker = await openAt(2, first.name);
    const { trips, finished } = await finishRuns(broker);
    const hadEnded = FINISHED[id].length === 1;
    const state = value.t === "Started" ? undefined : hadEnded ? "abandoned" : "stuck";
    h.equal(finished, { ...FINISHED, [id]: [state] }, `${id}, without ${value.t}`);
    h.equal(await trips.abandon(id), !hadEnded);
    h.equal(h.bodies(await broker.failed().toArray()).map((body) => body.key), [key]);
    await broker.close();
  }
}, { argument: Boolean(process.env.EVERY_RECORD), timeout: 200_000 });

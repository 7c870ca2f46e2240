/** All or nothing: commit, rollback, what is seen inside, what holds until the end, and how it ends (D15, D16, D25, D27, D29). */
import { inPage } from "../../fixtures/harness.mjs";

inPage("commit: received rows, sends, ends, begins and group state become visible together", async (h) => {
  let broker = await h.openShop({ kitchen: { retention: true } });
  const counter = await h.order(broker, 2);
  const finished = await h.order(broker, 1);
  const result = await broker.transaction(async (tx) => {
    const messages = await tx.receive("kitchen", { top: Infinity });
    await tx.send(messages[0], "Confirm", "first");
    await tx.sendMany(messages[0], [{ messageType: "Note", body: "second" }, { messageType: "Note", body: "third" }]);
    await tx.setGroupState(messages[0], { seen: 2 });
    await tx.endConversation(await h.farSide(broker, finished));
    const begun = await tx.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" });
    await begun.send("Order", "begun inside");
    h.equal([await broker.count("counter"), (await broker.conversations().toArray()).length, await h.rows(broker, "kitchen")], [0, 4, ["1 Order 0", "1 Order 1", "1 Order 0"]], "outside nothing has happened");
    return { handle: messages[0].conversationHandle, bodies: messages.map((message) => message.body), begun };
  });
  h.equal(result.bodies, [{ n: 0 }, { n: 1 }]);
  const { begun, handle } = result;
  await begun.send("Order", "a conversation of the transaction speaks through the broker after it");
  broker = await h.reopen(broker);
  h.equal(h.bodies(await broker.receive("counter", { top: Infinity, conversation: counter.handle })), ["first", "second", "third"]);
  h.equal(h.types(await broker.receive("counter", { top: Infinity, conversation: finished.handle })), ["EndDialog"]);
  h.equal(await broker.getGroupState(handle), { seen: 2 });
  h.equal(await h.rows(broker, "kitchen", { status: [0, 1] }), ["0 Order 0", "0 Order 1", "1 Order 0", "1 Order 1"]);
  h.equal([await h.stateOf(broker, begun.handle), await h.stateOf(broker, finished.handle)], ["CO", "DI"]);
});

inPage("rollback: the same reason, and nothing of it ever happened", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 3);
  const kitchen = await h.farSide(broker, counter);
  await broker.setGroupState(kitchen, "before");
  const snapshot = async () => [await broker.select("kitchen").toArray(), await broker.select("counter").toArray(), await broker.conversations().toArray(), await broker.getGroupState(kitchen)];
  const before = await snapshot();
  for (const reason of [new RangeError("no"), undefined, null, { code: 5 }]) {
    let begun;
    const outcome = await broker.transaction(async (tx) => {
      const messages = await tx.receive("kitchen", { top: 2 });
      h.equal(h.bodies(messages), [{ n: 0 }, { n: 1 }]);
      await tx.send(messages[0], "Confirm");
      await tx.setGroupState(messages[0], "inside");
      h.equal(await tx.getGroupState(messages[0]), "inside", "its own view");
      begun = await tx.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" });
      await begun.send("Order");
      await tx.endConversation(messages[0], { error: { code: 1, description: "x" } });
      throw reason;
    }).then(() => "resolved", (caught) => ({ caught }));
    h.ok(outcome !== "resolved" && Object.is(outcome.caught, reason), `the reason, untouched: ${String(reason)}`);
    h.equal(await snapshot(), before);
    await h.rejects(begun.send("Order"), { code: "ConversationNotFound", number: 8426 });
  }
});

inPage("work may be synchronous, may throw synchronously, and may do nothing", async (h) => {
  const broker = await h.openShop();
  h.equal(await broker.transaction(() => 5), 5);
  const reason = new Error("at once");
  h.ok((await broker.transaction(() => { throw reason; }).catch((caught) => caught)) === reason);
  await h.rejects(broker.transaction("not a function"), { code: "InvalidArgument" });
  await h.rejects(broker.transaction(), { code: "InvalidArgument" });
});

inPage("preconditions are checked at the call, against the transaction's own view (D29)", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 1);
  const kitchen = await h.farSide(broker, counter);
  await broker.transaction(async (tx) => {
    await h.rejects(tx.send(counter, "Confirm"), { code: "WrongDirection" });
    await h.rejects(tx.send(counter, "Order", () => 1), { code: "NotCloneable" });
    await h.rejects(tx.receive("nowhere"), { code: "QueueNotFound" });
    await tx.send(counter, "Order", "before the end");
    await tx.endConversation(counter);
    await h.rejects(tx.send(counter, "Order"), { codes: ["ConversationNotFound", "InvalidState"] });
    await h.rejects(tx.endConversation(counter), { codes: ["ConversationNotFound", "InvalidState"] });
  });
  h.equal(h.types(await kitchen.receive()), ["Order", "Order", "EndDialog"], "refused calls don't spoil the rest");
  const begun = await broker.transaction(async (tx) => {
    const begun = await tx.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" });
    await begun.send("Order", 1);
    await tx.send(begun, "Order", 2);
    await tx.send(begun.handle, "Order", 3);
    h.equal((await begun.info())?.state ?? "CO", "CO");
    return begun;
  });
  h.equal((await broker.receive("kitchen", { top: Infinity, conversation: await h.farSide(broker, begun) })).map((row) => [row.body, row.messageSequenceNumber]), [[1, 0], [2, 1], [3, 2]]);
});

// Reports: devashishdxt/rexie#36
inPage("work may await whatever it likes: a fetch, a timer, another broker", async (h) => {
  const broker = await h.openShop();
  const other = await h.openShop();
  await h.order(broker, 1);
  const counts = await broker.transaction(async (tx) => {
    const [message] = await tx.receive("kitchen");
    const text = await (await fetch("/fixtures/empty.html")).text();
    await new Promise((resolve) => setTimeout(resolve, 0));
    await h.order(other, 1);
    await new Promise((resolve) => (globalThis.requestIdleCallback ?? setTimeout)(() => resolve(), { timeout: 1_000 })); // WebKit has none.
    await tx.send(message, "Confirm", text.length);
    return [await other.count("kitchen"), text.length > 0];
  });
  h.equal(counts, [1, true]);
  h.equal([await broker.count("kitchen"), await broker.count("counter")], [0, 1]);
});

inPage("after the end every verb of the transaction is TransactionClosed, after a rollback too", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 1);
  for (const fail of [false, true]) {
    let escaped;
    await broker.transaction(async (tx) => { escaped = tx; h.equal(tx.signal.aborted, false); if (fail) throw new Error("x"); }).catch(() => {});
    const calls = { receive: () => escaped.receive("kitchen"), send: () => escaped.send(counter, "Order"), sendMany: () => escaped.sendMany(counter, [{ messageType: "Order" }]), end: () => escaped.endConversation(counter),
      begin: () => escaped.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" }), state: () => escaped.getGroupState(counter), setState: () => escaped.setGroupState(counter, 1),
      select: () => escaped.select("kitchen").toArray(), count: () => escaped.count("kitchen"), queues: () => escaped.queues() };
    for (const [verb, call] of Object.entries(calls)) await h.rejects(call(), { code: "TransactionClosed" }, verb);
  }
  h.equal([await h.rows(broker, "kitchen"), await h.stateOf(broker, counter)], [["1 Order 0"], "CO"]);
});

inPage("a verb that is not awaited is part of the transaction or says TransactionClosed, never half", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 0);
  let floating;
  await broker.transaction((tx) => { floating = tx.send(counter, "Order", "floating").then(() => "sent", (error) => error.code); });
  const outcome = await h.within(5_000, floating, "the send");
  h.ok(["sent", "TransactionClosed"].includes(outcome), outcome);
  h.equal(await broker.count("kitchen"), outcome === "sent" ? 1 : 0);
});

inPage("close during an open transaction rolls back at once: the signal aborts, its verbs and the transaction say Closed", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 2);
  const reached = Promise.withResolvers?.() ?? (() => { const all = {}; all.promise = new Promise((resolve) => { all.resolve = resolve; }); return all; })();
  let release;
  const held = new Promise((resolve) => { release = resolve; });
  let inside;
  const transaction = broker.transaction(async (tx) => {
    inside = tx;
    const messages = await tx.receive("kitchen", { top: Infinity });
    await tx.send(messages[0], "Confirm");
    reached.resolve();
    await held;
    return "committed";
  });
  const outcome = h.rejects(h.within(8_000, transaction, "the transaction"), { code: "Closed" });
  await reached.promise;
  await h.within(5_000, broker.close(), "close, while work still runs");
  h.ok(inside.signal.aborted, "its signal is aborted");
  await h.rejects(inside.send(counter, "Order"), { code: "Closed" });
  release();
  await outcome;
  const again = await h.reopen(broker);
  h.equal([await h.rows(again, "kitchen"), await again.count("counter")], [["1 Order 0", "1 Order 1"], 0]);
});

inPage("the caller's signal rolls back with its own reason", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 1);
  const reason = new RangeError("the user has gone");
  let ran = false;
  h.ok((await broker.transaction(() => { ran = true; }, { signal: AbortSignal.abort(reason) }).catch((error) => error)) === reason);
  h.equal(ran, false, "work never began");
  const controller = new AbortController();
  const caught = await h.within(8_000, broker.transaction(async (tx) => {
    const [message] = await tx.receive("kitchen");
    await tx.send(message, "Confirm");
    controller.abort(reason);
    h.ok(tx.signal.aborted && tx.signal.reason === reason, "tx.signal follows");
  }, { signal: controller.signal }).catch((error) => error), "the aborted transaction");
  h.ok(caught === reason, String(caught));
  h.equal([await h.rows(broker, "kitchen"), await broker.count("counter"), await h.stateOf(broker, counter)], [["1 Order 0"], 0, "CO"]);
});

inPage("two transactions over the same messages: exactly one gets them, and after a rollback the other may", async (h) => {
  const broker = await h.openShop();
  await h.order(broker, 3);
  for (const first of ["rolls back", "commits"]) {
    let second;
    const outcome = await broker.transaction(async (tx) => {
      const mine = await tx.receive("kitchen", { top: Infinity });
      h.equal(mine.length, 3);
      second = await broker.transaction((inner) => inner.receive("kitchen"));
      h.equal(await broker.receive("kitchen"), [], "nor by the broker itself");
      if (first === "rolls back") throw new Error("back");
      return mine.length;
    }).catch(() => "rolled back");
    h.equal([second, outcome], [[], first === "commits" ? 3 : "rolled back"]);
    h.equal(await broker.count("kitchen", { status: 1 }), first === "commits" ? 0 : 3);
  }
});

inPage("transactions side by side over many groups: each message is committed once", async (h) => {
  const broker = await h.openShop();
  for (let each = 0; each < 8; each += 1) await h.order(broker, 5);
  const done = [];
  const reader = async () => {
    while ((await broker.count("kitchen", { status: 1 })) > 0) {
      try {
        done.push(...(await broker.transaction(async (tx) => {
          const messages = await tx.receive("kitchen", { top: 2 });
          await fetch("/fixtures/empty.html");
          for (const message of messages) await tx.send(message, "Confirm", message.body);
          return messages.map((message) => message.messageId);
        })));
      } catch (error) { if (!error.retryable && error.code !== "TransactionClosed") throw error; }
    }
  };
  await Promise.all([reader(), reader(), reader(), reader()]);
  h.equal([done.length, new Set(done).size, await broker.count("kitchen"), await broker.count("counter")], [40, 40, 0, 40]);
});

inPage("a verb that waits for a group while its broker closes is Closed, as later calls are", async (h, pb) => {
  const holder = await h.openShop();
  const counter = await h.order(holder, 1);
  const closing = await h.open({ lockTimeout: 60_000 }, holder.name);
  await holder.transaction(async (tx) => {
    const [message] = await tx.receive("kitchen");
    const waiting = [closing.endConversation(message), closing.getGroupState(message), closing.transaction((inner) => inner.endConversation(message))]
      .map((each) => h.rejects(h.within(8_000, each, "the wait"), { code: "Closed", details: { reason: "closed" } }));
    await closing.count("kitchen");
    await closing.close();
    waiting.push(h.rejects(closing.send(counter, "Order"), { code: "Closed", details: { reason: "closed" } }));
    for (const error of await Promise.all(waiting)) h.ok(error.message.includes(holder.name), error.message);
  });
});

inPage("a group held by another: GroupLocked after lockTimeout, retryable, 1222; sends are not blocked (D16, D25)", async (h) => {
  const broker = await h.openShop({}, { lockTimeout: 100 });
  const counter = await h.order(broker, 1);
  const kitchen = await h.farSide(broker, counter);
  await broker.transaction(async (tx) => {
    const [message] = await tx.receive("kitchen");
    await h.within(5_000, counter.send("Order", "arrives"), "a send to a locked group");
    const error = await h.rejects(h.within(5_000, broker.endConversation(message), "END"), { code: "GroupLocked", number: 1222, details: { group: message.conversationGroupId } });
    h.ok(error.retryable);
    h.equal(await h.within(5_000, broker.receive("kitchen", { conversation: kitchen }), "receive"), [], "without a timeout a held conversation gives []");
  });
  h.equal(h.bodies(await kitchen.receive()), ["arrives"]);
  await kitchen.end();
});

inPage("a verb that waits for a group sleeps by the clock that was given", async (h) => {
  const naps = [];
  let nap = () => Promise.resolve();
  const clock = { now: () => 1_000_000, sleep(ms, signal) { naps.push({ owner: this, ms, signal }); return nap(signal); } };
  const broker = await h.openShop({}, { clock, lockTimeout: 60_000 });
  const counter = await h.order(broker, 1);
  const kitchen = await h.farSide(broker, counter);
  const held = (work) => broker.transaction(async (tx) => {
    await tx.receive("kitchen");
    await work();
    throw new Error("enough");
  }).catch((error) => { if (error.message !== "enough") throw error; });

  await held(() => h.rejects(h.within(5_000, kitchen.end(), "END"), { code: "GroupLocked" }));
  h.equal(naps.map(({ owner, ms, signal }) => [owner === clock, ms, signal instanceof AbortSignal, signal.aborted]), [[true, 60_000, true, false]], "the clock says when the time is over");

  nap = (signal) => new Promise((_, reject) => signal.addEventListener("abort", () => { broker.count("kitchen"); reject(signal.reason); }));
  let waiting;
  await held(async () => {
    waiting = broker.setGroupState(kitchen, { n: 1 });
    await h.until(() => naps.length === 2, "the nap");
    h.ok(!naps[1].signal.aborted, "it is waited for");
  });
  await h.within(5_000, waiting, "the state");
  await h.until(() => naps[1].signal.aborted, "the abort, once nobody waits any more");
  h.equal(await broker.getGroupState(kitchen), { n: 1 });
});

inPage("a clock that can't sleep is not waited by: the wait is over in real time all the same", async (h, pb) => {
  const naps = [() => { throw new Error("no sleep"); }, () => Promise.reject(new Error("no sleep")), () => undefined];
  const clock = { now: () => 1_000_000, sleep: () => naps[0]() };
  const broker = await h.openShop({}, { clock, lockTimeout: 50 });
  const kitchen = await h.farSide(broker, await h.order(broker, 1));
  while (naps.length > 0) {
    await broker.transaction(async (tx) => {
      await tx.receive("kitchen");
      await h.rejects(h.within(5_000, kitchen.end(), "END"), { code: "GroupLocked" });
      throw new Error("enough");
    }).catch((error) => { if (error.message !== "enough") throw error; });
    naps.shift();
  }
  const error = await h.rejects(pb.openBroker(h.name(), { clock: { now: () => 1, sleep: 5 } }), { code: "InvalidArgument" });
  h.match(error.message, /clock\.sleep/);
});

inPage("work that resolves with a Response that is not ok is rolled back", async (h) => {
  const broker = await h.openShop();
  await h.order(broker, 1);
  const answered = (status, call) => broker.transaction((tx) => call(tx).then(() => new Response(null, { status })));
  for (const call of [(tx) => tx.receive("kitchen"), (tx) => tx.enqueue("counter", 1)]) {
    h.match(await answered(500, call).catch((error) => error.message), /500/);
  }
  h.equal([await broker.count("kitchen"), await broker.count("counter")], [1, 0]);
  h.equal([(await answered(200, (tx) => tx.receive("kitchen"))).status, await broker.count("kitchen")], [200, 0]);
});

inPage("every view of a transaction shows what its commit leaves", async (h, pb) => {
  const broker = await h.open({ definitions: h.shop({ kitchen: { retention: true }, queues: { jobs: { keepOutcomes: 60_000 } } }) });
  await broker.enqueue("jobs", "failed");
  await broker.drain("jobs", () => { throw new pb.UnrecoverableError("on purpose"); });
  await broker.enqueue("jobs", "done");
  const ended = await h.order(broker, 1);
  const length = async (rows) => (await rows.toArray()).length;
  const views = {
    pending: async (on) => (await on.pending("jobs").toArray()).map(({ body }) => body),
    pendingCount: (on) => on.pending("counter").count(),
    outcomes: async (on) => (await on.outcomes("jobs").toArray()).map(({ state }) => state),
    queues: (on) => on.queues(),
    stats: async (on) => (await on.stats()).transmissionQueued,
    info: async (on) => (await on.conversation(ended).info()).state,
    delayed: (on) => length(on.delayed.select()),
    delayedCount: (on) => on.delayed.count(),
    next: (on) => on.delayed.next(),
    ...Object.fromEntries(["conversations", "groups", "transmissionQueue", "archive", "failed"].map((view) => [view, (on) => length(on[view]())])),
  };
  const look = async (on) => Object.fromEntries(await Promise.all(Object.entries(views).map(async ([name, view]) => [name, await view(on)])));
  const before = await look(broker);
  const inside = await broker.transaction(async (tx) => {
    await tx.receive("jobs");
    await tx.cancel("jobs", { state: "failed" });
    await tx.endConversation((await tx.receive("kitchen"))[0], { archive: true });
    await tx.enqueue("jobs", "later", { deliverAt: Date.now() + 60_000 });
    for (const body of [1, 2, 3]) await (await h.dialog(tx, { to: "Bank" })).send("Order", body);
    void tx.enqueue("jobs", "not awaited");
    return look(tx);
  });
  h.equal(inside, await look(broker));
  h.equal(Object.keys(views).filter((name) => JSON.stringify(before[name]) === JSON.stringify(inside[name])), [], "these prove nothing");
});

inPage("views inside a transaction never lock", async (h) => {
  const broker = await h.openShop({ kitchen: { retention: true } });
  const counter = await h.order(broker, 3);
  await broker.transaction(async (tx) => {
    const rows = await tx.select("kitchen").toArray();
    h.equal(rows.map((row) => row.body), [{ n: 0 }, { n: 1 }, { n: 2 }]);
    h.equal((await tx.queues()).length, 3);
    h.equal((await tx.conversations({ conversationId: counter.conversationId }).toArray()).length, 2);
    h.equal((await tx.conversation(counter).info()).state, "CO");
    await tx.conversation(counter).send("Order", "through the view");
  });
  h.equal(await broker.count("kitchen"), 4);
});

inPage("a refused call on a conversation during its commit leaves no unhandled rejection when the broker closes", async (h) => {
  const broker = await h.openShop();
  const begun = Promise.withResolvers();
  const ended = Promise.allSettled([broker.transaction(async (tx) => begun.resolve(await tx.beginDialog({ from: "Counter", to: "Kitchen", contract: "Ordering" })))]);
  const conversation = await begun.promise;
  // The commit begins within a few microtasks, and needs a task to end.
  for (let hop = 0; hop < 50; hop += 1) await undefined;
  const refused = conversation.send("Order", () => {}).catch(({ code }) => code);
  await Promise.all([broker.close(), ended]);
  h.equal(await refused, "NotCloneable");
  // The browser reports a rejection in a later task.
  await h.open({}, broker.name);
  h.equal(globalThis.pageErrors, []);
});

inPage("select, count and cancel see the transaction's earlier calls, and hand out copies", async (h) => {
  const broker = await h.openShop();
  await broker.enqueueMany("kitchen", ["soup", "tea"], { key: "table" });
  await broker.transaction(async (tx) => {
    await tx.receive("kitchen", { top: 1 });
    void tx.enqueue("kitchen", { dish: "cake", photo: new Blob(["jpeg"]) });
    const rows = await tx.select("kitchen").toArray();
    h.equal([rows.length, rows[0].body, await rows[1].body.photo.text()], [2, "tea", "jpeg"]);
    rows[1].body.dish = "changed";
    h.equal(await tx.cancel("kitchen", { key: "table" }), 1);
    h.equal([await tx.count("kitchen"), await broker.count("kitchen")], [1, 2]);
    await h.rejects(tx.cancel("kitchen", { key: undefined }), { code: "InvalidArgument" });
  });
  h.equal((await broker.select("kitchen").toArray()).map(({ body }) => body.dish), ["cake"]);
});

/** Which messages a receive gives: one group, by priority and age, in order, and never twice. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("top must be a whole number above zero", async (h) => {
  const broker = await h.openShop();
  await h.order(broker, 3);
  for (const top of [0, -1, 1.5, NaN, -0, "2", {}, 1n]) {
    const error = await h.rejects(broker.receive("kitchen", { top }), { code: "InvalidArgument" }, `top ${String(top)}`);
    h.match(error.message, /top/);
  }
  h.equal(await h.rows(broker, "kitchen"), ["1 Order 0", "1 Order 1", "1 Order 2"], "nothing was taken");
  h.equal((await broker.receive("kitchen", { top: 1 })).length, 1);
  h.equal((await broker.receive("kitchen", { top: 2 ** 31 })).length, 2, "a large top is an upper bound like any other");
  h.equal((await broker.receive("kitchen", {})).length, 0);
});

inPage("conversation: only that one, though its group has others; group: any member", async (h) => {
  const broker = await h.openShop();
  const one = await h.order(broker, 1);
  const two = await h.order(broker, 1, { relatedConversation: one });
  const [far1, far2] = [await h.farSide(broker, one), await h.farSide(broker, two)];
  await far1.send("Confirm", "to one");
  await far2.send("Confirm", "to two");
  h.equal(h.bodies(await broker.receive("counter", { top: Infinity, conversation: two })), ["to two"]);
  h.equal(h.bodies(await broker.receive("counter", { conversation: two.handle })), []);
  await far2.send("Confirm", "to two again");
  const both = await broker.receive("counter", { top: Infinity, group: one.groupId });
  h.equal([h.bodies(both).sort(), new Set(both.map((message) => message.conversationGroupId)).size], [["to one", "to two again"], 1]);
  const [order] = await broker.receive("kitchen", { conversation: far1 });
  await one.send("Order", "a received row as filter");
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity, conversation: order })), ["a received row as filter"]);
  h.equal(await broker.receive("kitchen", { group: order.conversationGroupId }), []);
});

inPage("an unknown conversation or group, or one of another queue, is an error and not an empty set", async (h) => {
  const broker = await h.openShop();
  const counter = await h.order(broker, 1);
  const kitchen = await h.farSide(broker, counter);
  await h.rejects(broker.receive("kitchen", { conversation: crypto.randomUUID() }), { code: "ConversationNotFound", number: 8426 });
  await h.rejects(broker.receive("kitchen", { group: crypto.randomUUID() }), { code: "GroupNotFound", number: 8436 });
  await h.rejects(broker.receive("kitchen", { conversation: counter }), { code: "ConversationNotFound", number: 8426 });
  await h.rejects(broker.receive("kitchen", { group: counter.groupId }), { code: "GroupNotFound", number: 8436 });
  await h.rejects(broker.receive("kitchen", { conversation: kitchen, group: counter.groupId }), { code: "InvalidArgument" });
  await kitchen.end();
  await h.rejects(broker.receive("kitchen", { conversation: kitchen }), { code: "ConversationNotFound", number: 8426 });
});

inPage("priority rules: the most specific wins, and each side is rated by its own local service", async (h) => {
  const rules = { clr: { contract: "Ordering", localService: "Kitchen", remoteService: "Counter", level: 10 }, cl: { contract: "Ordering", localService: "Kitchen", level: 9 }, cr: { contract: "Ordering", remoteService: "Kitchen", level: 8 },
    c: { contract: "Ordering", level: 7 }, lr: { localService: "Kitchen", remoteService: "Counter", level: 6 }, l: { localService: "Kitchen", level: 4 }, r: { remoteService: "Kitchen", level: 3 }, any: { level: 2 } };
  const expected = [["clr", 10, 8], ["cl", 9, 8], ["cr", 7, 8], ["c", 7, 7], ["lr", 6, 3], ["l", 4, 3], ["r", 2, 3], ["any", 2, 2]];
  const names = Object.keys(rules);
  for (const [from, target, initiator] of expected) {
    const broker = await h.openShop({ priorities: Object.fromEntries(names.slice(names.indexOf(from)).map((name) => [name, rules[name]])) });
    const counter = await h.order(broker, 1);
    h.equal([(await (await h.farSide(broker, counter)).info()).priority, (await counter.info()).priority], [target, initiator], from);
  }
});

// Reports: GoogleChrome/workbox (observed)
inPage("receives side by side never give a message twice, and leave none", async (h) => {
  const broker = await h.openShop();
  for (let each = 0; each < 5; each += 1) await h.order(broker, 20);
  const [first, second] = await Promise.all([broker.receive("kitchen", { top: 7 }), broker.receive("kitchen", { top: 7 })]);
  const ids = [...first, ...second].map((message) => message.messageId);
  h.equal(new Set(ids).size, ids.length);
  for (let round = 0; round < 40 && (await broker.count("kitchen")) > 0; round += 1) {
    const batches = await Promise.all(Array.from({ length: 8 }, () => broker.receive("kitchen", { top: 3 })));
    ids.push(...batches.flat().map((message) => message.messageId));
  }
  h.equal([ids.length, new Set(ids).size, await broker.count("kitchen")], [100, 100, 0]);
});

inPage("10 000 messages are taken in turns of at most 256 rows and 4 MiB", async (h) => {
  const broker = await h.open({ definitions: { queues: { rows: {} } } });
  const [count, bytes] = [10_000, 600];
  await broker.enqueueMany("rows", Array.from({ length: count }, (_, n) => String(n).padEnd(bytes)));

  // Each row gets a Date, and each turn is that of an event.
  const [RealDate, { getAll }, made, read] = [Date, IDBObjectStore.prototype, new Map(), []];
  globalThis.Date = new Proxy(RealDate, {
    construct(_, values) {
      made.set(globalThis.event, (made.get(globalThis.event) ?? 0) + 1);
      return new RealDate(...values);
    },
  });
  IDBObjectStore.prototype.getAll = function (...values) {
    const request = getAll.apply(this, values);
    request.addEventListener("success", () => read.push(JSON.stringify(request.result, (_, value) => (ArrayBuffer.isView(value) ? 0 : value)).length));
    return request;
  };
  const rows = await broker.receive("rows", { top: Infinity }).finally(() => {
    globalThis.Date = RealDate;
    IDBObjectStore.prototype.getAll = getAll;
  });

  const sum = (numbers) => numbers.reduce((all, each) => all + each);
  h.equal(rows.filter(({ body }, n) => Number(body) === n).length, count);
  h.ok(sum([...made.values()]) >= count && sum(read) >= count * bytes, "everything was counted");
  h.ok(Math.max(...made.values()) <= 256, `rows per turn: ${[...made.values()]}`);
  h.ok(Math.max(...read) <= 4 * 2 ** 20, `bytes per turn: ${read}`);
});

inPage("close waits for a large receive that has committed", async (h) => {
  const broker = await h.open({ storage: "memory", definitions: { queues: { rows: {} } } });
  await broker.enqueueMany("rows", Array.from({ length: 20_000 }, (_, n) => n));
  let received = 0;
  void broker.receive("rows", { top: 20_000 }).then((rows) => { received = rows.length; });
  await h.until(async () => await broker.count("rows") === 0);
  await broker.close();
  h.equal(received, 20_000);
});

inPage("a small receive does not overtake a large one", async (h) => {
  const broker = await h.open({ definitions: { queues: { rows: {} } } });
  await broker.enqueueMany("rows", Array.from({ length: 2_001 }, (_, n) => n));
  const firsts = [];
  await Promise.all([2_000, 1].map((top) => broker.receive("rows", { top }).then(([first]) => firsts.push(first.body))));
  h.equal(firsts, [0, 2_000]);
});

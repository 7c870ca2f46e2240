/** `watch`: a value that follows the database. */
import assert from "node:assert/strict";
import { allowErrors, inPage, inPageAndWorkers, withPages } from "../../fixtures/harness.mjs";

allowErrors("a listener's own fault");

inPageAndWorkers("it follows commits, and its functions need no `this`", async (h, { watch }) => {
  const broker = await h.openShop();
  const { subscribe, getSnapshot } = watch(broker, (views) => views.select("kitchen").toArray());
  h.equal(getSnapshot(), undefined);
  const seen = [];
  subscribe(() => seen.push(h.bodies(getSnapshot())));
  await h.until(() => seen.length === 1);
  await broker.enqueue("kitchen", "soup");
  await h.until(() => seen.length === 2);
  h.equal(seen, [[], ["soup"]]);
  h.ok(getSnapshot() === getSnapshot());
});

inPage("a listener with a parameter gets the value at once and then each new one, as from a Svelte store", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = watch(broker, (views) => views.count("kitchen"));
  const [early, late] = [[], []];
  const unsubscribe = live.subscribe((count) => early.push(count), undefined);
  h.equal(early, [undefined]);
  await h.until(() => early.length === 2);
  live.subscribe((count) => late.push(count));
  h.equal(late, [0]);
  unsubscribe();
  await broker.enqueue("kitchen");
  await h.until(() => late.length === 2);
  h.equal([early, late], [[undefined, 0], [0, 1]]);
});

inPage("a listener with a default or rest parameter gets the present value and each new one", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = watch(broker, (views) => views.count("kitchen"));
  await h.until(() => live.getSnapshot() === 0);
  const seen = [];
  live.subscribe((count = -1) => seen.push(count));
  live.subscribe((...given) => seen.push(...given));
  live.subscribe(function () { seen.push(arguments[0]); });
  live.subscribe(count => seen.push(count.valueOf()));
  h.equal(seen.splice(0), [0, 0, 0, 0]);
  await broker.enqueue("kitchen");
  await h.until(() => seen.length === 4);
  h.equal(seen, [1, 1, 1, 1]);
});

inPage("a listener without parameters and a built-in function are called only after a change, with the value", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = watch(broker, (views) => views.count("kitchen"));
  const calls = [];
  live.subscribe((/* count */) => calls.push(live.getSnapshot()));
  h.equal([await new Promise((resolve) => live.subscribe(resolve)), live.getSnapshot()], [0, 0]);
  const changed = new Promise((resolve) => live.subscribe(resolve)).then(live.getSnapshot);
  await broker.enqueue("kitchen");
  h.equal([await changed, calls], [1, [0, 1]]);
});

inPage("a live value and an activation work behind a proxy", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = new Proxy(watch(broker, (views) => views.count("kitchen")), {});
  for await (const count of live) if (count === 0) break;
  live.subscribe(() => {})();
  h.equal([live.getSnapshot(), live.error], [0, undefined]);
  const activation = new Proxy(broker.activate("kitchen", () => {}), {});
  await activation.idle();
  h.equal([activation.queue, activation.readers], ["kitchen", 0]);
  await activation[Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]();
  await activation.done;
});

inPage("it reads again only for what it has read, and only while somebody wants it", async (h, { watch }) => {
  const broker = await h.openShop();
  let reads = 0;
  const live = watch(broker, (views) => (reads += 1, views.count("kitchen")));
  await broker.enqueue("kitchen");
  h.equal(reads, 0);
  const unsubscribe = live.subscribe(() => {});
  await h.until(() => live.getSnapshot() === 1);
  await broker.enqueue("counter");
  await broker.enqueue("kitchen");
  await h.until(() => live.getSnapshot() === 2);
  unsubscribe();
  await broker.enqueue("kitchen");
  await broker.stats();
  h.equal(reads, 2);
  await h.until(() => live.getSnapshot() === 3, "a snapshot without a subscriber");
  h.equal(reads, 3);
});

inPage("commits during a read cause one more read", async (h, { watch }) => {
  const broker = await h.openShop();
  const gate = Promise.withResolvers();
  const read = [];
  const live = watch(broker, async (views) => {
    read.push(await views.count("kitchen"));
    await gate.promise;
    return read.at(-1);
  });
  live.subscribe(() => {});
  await h.until(() => read.length === 1);
  for (let n = 0; n < 20; n += 1) await broker.enqueue("kitchen");
  await broker.enqueue("counter");
  gate.resolve();
  await h.until(() => live.getSnapshot() === 20);
  h.equal(read, [0, 20]);
});

inPage("a failed read is in `error` until one succeeds, and a listener that throws stops no other", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = watch(broker, (views) => views.count("cellar"));
  const seen = [];
  live.subscribe(() => { throw new Error("a listener's own fault"); });
  live.subscribe(() => seen.push([live.getSnapshot(), live.error?.code]));
  await h.rejects(live[Symbol.asyncIterator]().next(), { code: "QueueNotFound" });
  await broker.define({ queues: { cellar: {} } });
  await h.until(() => seen.length === 2);
  await broker.dropQueue("cellar");
  await h.until(() => seen.length === 3);
  h.equal(seen, [[undefined, "QueueNotFound"], [0, undefined], [0, "QueueNotFound"]]);
});

inPage("`for await` begins with the present, skips to the newest and ends with the broker", async (h, { watch }) => {
  const broker = await h.openShop();
  const live = watch(broker, (views) => views.count("kitchen"));
  await h.until(() => live.getSnapshot() === 0);
  await broker.enqueue("kitchen");
  const seen = [];
  for await (const count of live) {
    seen.push(count);
    if (count === 3) void broker.close();
    else {
      await broker.enqueue("kitchen");
      await broker.enqueue("kitchen");
      await h.until(() => live.getSnapshot() === 3);
    }
  }
  h.equal([seen, live.getSnapshot(), live.error], [[1, 3], 3, undefined]);
});

inPage("wrong arguments are named", async (h, { watch }) => {
  const broker = await h.openShop();
  const calls = { broker: () => watch(Promise.resolve(broker), () => {}), read: () => watch(broker, "kitchen"), listener: () => watch(broker, () => {}).subscribe() };
  for (const [argument, call] of Object.entries(calls)) await h.rejects(Promise.resolve().then(call), { code: "InvalidArgument", details: { argument } });
});

inPage("after every kind of commit every watched view is what a fresh read gives", async (h, { watch, RetryLater, UnrecoverableError }) => {
  let now = 1_800_000_000_000;
  const clock = { now: () => now, sleep: () => new Promise(() => {}) };
  const broker = await h.openShop({ counter: { retention: true }, kitchen: { retention: true }, queues: { spare: {} } }, { clock });
  const reads = {
    ...Object.fromEntries(["counter", "kitchen", "spare", "error"].map((queue) => [queue, (views) => views.select(queue).toArray()])),
    ...Object.fromEntries(["conversations", "transmissionQueue", "archive", "failed"].map((view) => [view, (views) => views[view]().toArray()])),
    delayed: (views) => views.delayed.select().toArray(),
    // Who reads and who holds is not in the database.
    queues: async (views) => (await views.queues()).map(({ readers, ...stored }) => stored),
    groups: async (views) => (await views.groups().toArray()).map(({ heldBy, ...stored }) => stored),
  };
  const watched = Object.entries(reads).map(([name, read]) => ({ name, read, live: watch(broker, read) }));
  for (const { live } of watched) live.subscribe(() => {});
  let one, two, far, later, result;
  const fail = (error) => () => { throw error; };
  const pass = (ms) => (now += ms, broker.poll());
  const transmit = (given) => (result = given, broker.transmit());
  const steps = [
    async () => { one = await h.order(broker, 3); },
    async () => { two = await h.order(broker, 3, { lifetime: 1e6 }); },
    () => one.moveTo(two),
    () => broker.receive("kitchen", { top: 1 }),
    () => broker.transaction(async (tx) => { await tx.receive("kitchen"); throw new Error("no"); }).catch(() => {}),
    () => broker.drain("kitchen", fail(new RetryLater(1_000))),
    () => one.beginTimer(500),
    async () => { later = await one.send("Order", 1, { delay: 5_000 }); },
    () => broker.delayed.reschedule(later, now + 700),
    () => pass(500), () => pass(200), () => pass(2_000),
    () => broker.drain("kitchen", fail(new UnrecoverableError("no"))),
    () => broker.returnToSource({ limit: 1 }),
    () => broker.discardFailed({}),
    () => broker.alterQueue("kitchen", { status: "off" }),
    () => one.send("Order"),
    () => broker.alterQueue("kitchen", { status: "on" }),
    () => broker.alterQueue("counter", { retention: { maxRows: 2 } }),
    () => broker.alterService("Kitchen", { queue: "spare" }),
    async () => { far = await h.order(broker, 1, { to: "Far", lifetime: 1e6 }); },
    () => far.send("Order"),
    () => broker.route({ service: "Far", transport: { send: async (envelopes) => envelopes.map(() => result ?? { status: "retry" }) } }),
    () => transmit({ status: "accepted" }),
    () => transmit({ status: "acknowledged" }),
    () => (result = undefined, far.send("Order")),
    () => pass(1e6),
    () => one.send("Order", 1, { delay: 5_000 }),
    () => one.end({ archive: true }),
    () => broker.purgeArchive(now + 1),
    () => broker.dropService("Kitchen"),
  ];
  const stale = [];
  for (const step of steps) {
    await step();
    for (const { name, read, live } of watched) {
      await h.until(async () => JSON.stringify(await read(broker)) === JSON.stringify(live.getSnapshot()), name, 5_000).catch(() => stale.push(`${name} after ${step}`));
    }
  }
  h.equal(stale.join("\n"), "");
});

inPage("after an enqueue, a live list of `pending` reads the same few records with 100 keys as with 400", async (h) => {
  const { costsWith } = await import("/fixtures/live-list-cost.mjs");
  const change = "enqueue with a new key";
  const [few, many] = [(await costsWith(100, [change]))[change], (await costsWith(400, [change]))[change]];
  h.equal(many, few, "400 keys against 100");
  h.ok(many.requests > 0 && many.requests < 50 && many.records < 50, JSON.stringify(many));
});

withPages("it follows the commits of another tab", 2, async ([left, right]) => {
  const name = `watch-${crypto.randomUUID()}`;
  await right.step(async (h, { watch }, name) => {
    const live = watch(await h.open({ definitions: h.shop() }, name), (views) => views.count("kitchen"));
    live.subscribe(() => { h.state.count = live.getSnapshot(); });
    await h.until(() => h.state.count === 0);
  }, name);
  await left.step(async (h, _, name) => {
    const broker = await h.open({}, name);
    for (let n = 0; n < 30; n += 1) await broker.enqueue("kitchen");
  }, name);
  assert.equal(await right.step((h) => h.until(() => h.state.count === 30)), true);
});

inPage("each value of a live list has bodies of its own, of the same kinds and shape", async (h, { watch }) => {
  const broker = await h.open({ definitions: { queues: { q: {} } } });
  const body = { map: new Map([["a", [1]]]), set: new Set([1]), at: new Date(1), buffer: new ArrayBuffer(2), error: new Error("x"), photo: new Blob(["jpg"]) };
  await broker.enqueue("q", Object.assign(body, { self: body }), { key: "a" });
  for await (const [{ body: { map, set, at, buffer, error, photo, self } }, second] of watch(broker, (views) => views.pending("q").toArray())) {
    h.equal([map.get("a"), [...set], at.getTime(), buffer.byteLength, error.message, await photo.text(), self.map === map], [[1], [1], 1, 2, "x", "jpg", true]);
    if (second) break;
    map.get("a").pop();
    set.clear();
    at.setTime(2);
    error.message = "y";
    structuredClone(buffer, { transfer: [buffer] });
    await broker.enqueue("q", 2, { key: "b" });
  }
});

inPage("a large part of a body is each value's own too, whenever it is first read", async (h, { watch }) => {
  const broker = await h.open({ definitions: { queues: { q: {} } } });
  const bytes = new Uint8Array(9_000);
  await broker.enqueue("q", { bytes, same: bytes, list: Array(300).fill(0), other: new ArrayBuffer(9_000) }, { key: "a" });
  for await (const [{ body }, second] of watch(broker, (views) => views.pending("q").toArray())) {
    if (second) Object.freeze(body);
    h.equal([body.bytes[0], body.same === body.bytes, body.list.length, structuredClone(body).other.byteLength], [0, true, 300, 9_000]);
    if (second) break;
    body.bytes[0] = 1;
    body.list.pop();
    body.other = null;
    h.equal([body.bytes[0], body.list.length, body.other], [1, 299, null]);
    await broker.enqueue("q", 2, { key: "b" });
  }
});

inPage("a query that leaves the rows of any view unread gets one warning for each, wherever it puts them", async (h, { watch }) => {
  const broker = await h.openShop({ kitchen: { keepOutcomes: 1_000 } });
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(/Return or await views\.(.*)\.toArray\(\)\.$/.exec(text)[1]));
  for (const read of [
    (views) => views.select("kitchen"),
    (views) => views.select("kitchen"),
    async (views) => ({ lists: [views.outcomes("kitchen"), { failed: views.failed() }] }),
    (views) => new Map([[1, [views.conversations(), views.groups(), views.archive(), views.transmissionQueue(), views.delayed.select()]]]),
    async (views) => (await views.pending("kitchen")).length ?? "no length",
    (views) => views.pending("counter").map(({ body }) => body),
  ]) {
    const live = watch(broker, read);
    await h.until(() => live.error ?? live.getSnapshot());
  }
  h.equal(warnings, [
    'select("kitchen")', 'outcomes("kitchen")', "failed()", "conversations()", "groups()", "archive()", "transmissionQueue()", "delayed.select()",
    'pending("kitchen")', 'pending("counter")',
  ]);
});

inPage("rows that a query reads cause no warning, and rows that it returns can be read later", async (h, { watch }) => {
  const broker = await h.open({ definitions: { queues: { letters: {} } } });
  await broker.enqueue("letters", "a");
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(text));
  const reading = watch(broker, async (views) => {
    const all = [...await views.select("letters").toArray(), await views.pending("letters").first()];
    for await (const row of views.pending("letters")) all.push(row);
    return h.bodies(all);
  });
  h.equal(await h.until(reading.getSnapshot), ["a", "a", "a"]);
  const failing = watch(broker, async (views) => [views.select("letters"), await views.count("missing")]);
  await h.until(() => failing.error ?? failing.getSnapshot());
  h.equal(warnings, []);
  const rows = await h.until(watch(broker, async (views) => views.select("letters")).getSnapshot);
  h.equal([h.bodies(await rows.toArray()), warnings.length], [["a"], 1]);
});

inPage("a query that reads the broker instead of its argument is live too", async (h, { watch }) => {
  const broker = await h.openShop();
  const { delayed } = broker;
  const reads = [
    [() => broker.count("kitchen"), {}],
    [async (views) => await views.count("counter") + await broker.count("kitchen"), {}],
    [() => delayed.count(), { delay: 60_000 }],
  ];
  for (const [read, options] of reads) {
    const live = watch(broker, read);
    const stop = live.subscribe(() => {});
    await h.until(() => live.getSnapshot() === 0, "the first value");
    await broker.enqueue("kitchen", 1, options);
    await h.until(() => live.getSnapshot() === 1, String(read));
    stop();
    h.equal(await broker.cancel("kitchen", {}), 1);
  }
});

inPage("a live value follows a plain transaction's running message and held group", async (h, { watch }) => {
  const broker = await h.open({ definitions: { queues: { q: {} } } });
  await broker.enqueue("q", 1, { key: "a" });
  const running = watch(broker, async (views) => (await views.pending("q", { key: "a" }).first()).running);
  const heldBy = watch(broker, async (views) => (await views.groups().first()).heldBy);
  for (const live of [running, heldBy]) h.afterwards(live.subscribe(() => {}));
  const shows = (...values) => h.until(() => running.getSnapshot() === values[0] && heldBy.getSnapshot() === values[1], values.join());
  await shows(false, null);
  const rollback = new Error("rolled back");
  const ended = broker.transaction(async (tx) => {
    await tx.receive("q");
    await shows(true, "this");
    throw rollback;
  });
  h.equal(await ended.catch((error) => error === rollback), true);
  await shows(false, null);
});

/** Which `sync` events a delayed message and new work get, with events of the test's own. service-worker.test.mjs has real ones. */
import { inPage } from "../../fixtures/harness.mjs";

const given = (body) => `async (h, pb) => (${body})(h, pb, await import("/fixtures/sync-events.mjs"))`;

inPage(
  "an event waits for a delayed message and its replacement, and fails for one that only a repeat of it can reach",
  given(async (h, pb, t) => {
    const timers = h.stopTimers({ now: Date.now() });
    const page = await t.open();
    const sent = [];
    t.handle(() => pb.openBroker(page.name), { queues: { saves: ([{ body }]) => sent.push(body) } });
    await page.enqueue("others", "not for the worker", { delay: 100_000 });
    await page.enqueue("saves", "tomorrow", { delay: 86_400_000 });
    await page.enqueue("saves", "old", { key: 1, replace: true, delay: 60_000 });
    const event = t.sync();
    h.equal(await Promise.race([event, timers.advance(1_000).then(() => "waiting")]), "waiting");
    await page.enqueue("saves", "new", { key: 1, replace: true, delay: 5_000 });
    h.ok((await timers.advanceUntil(event)) < 10_000, "it ends when nothing else is due soon");
    h.equal([await event, sent], ["sent", ["new"]]);
    await page.enqueue("saves", "in ten minutes", { delay: 600_000 });
    h.match(await t.sync(), /delayed/);
  }),
);

inPage(
  "an event waits for a delayed message to another broker",
  given(async (h, pb, t) => {
    const timers = h.stopTimers({ now: Date.now() });
    const page = await h.openShop();
    const dialog = await page.beginDialog({ from: "Counter", to: "Bank", contract: "Ordering" });
    await dialog.send("Order", 1, { delay: 5_000 });
    const sent = [];
    const send = async (envelopes) => envelopes.map(({ body }) => sent.push(body) && { status: "acknowledged" });
    t.handle(async () => {
      const broker = await pb.openBroker(page.name);
      await broker.route({ service: "Bank", transport: { send } });
      return broker;
    });
    const event = t.sync();
    await timers.advanceUntil(event);
    h.equal([await event, sent], ["sent", [1]]);
  }),
);

inPage(
  "the event for new work sends it, uses up no retry of older work, and does not fail",
  given(async (h, pb, t) => {
    h.stopTimers({ now: Date.now() });
    const page = await t.open();
    const tried = [];
    const saves = ([{ body }]) => {
      tried.push(body);
      if (body === "old") throw new Error("down");
    };
    t.handle(() => pb.openBroker(page.name), { queues: { saves }, recoverability: { immediateRetries: 0 } });
    await page.enqueue("saves", "old", { key: 1 });
    h.match(await t.sync(), /1 in the queue "saves"/);
    await page.enqueue("saves", "new", { key: 2 });
    h.equal([await t.sync("pocket-broker:new"), tried], ["sent", ["old", "new"]]);
  }),
);

inPage(
  "a page asks for a delayed message and for each replacement",
  given(async (h, _, t) => {
    const timers = h.stopTimers({ now: Date.now() });
    const broker = await t.open();
    const tags = t.register(broker);
    await broker.enqueue("others", "not for the worker", { delay: 60_000 });
    await timers.advance(2_000);
    h.equal(tags.splice(0), ["pocket-broker:new"], "no event that would end the back-offs");
    const save = async (options) => {
      const before = tags.length;
      await broker.enqueue("saves", "text", { key: 1, replace: true, ...options });
      await timers.advance(3_000);
      return [...new Set(tags.slice(before))].sort();
    };
    for (const options of [{ delay: 60_000 }, { delay: 60_000 }, {}, {}])
      h.equal(await save(options), ["pocket-broker", "pocket-broker:new"]);
  }),
);

inPage(
  "a page that leaves right after a commit asks at once, but not after pagehide",
  given(async (h, _, t) => {
    const timers = h.stopTimers();
    const broker = await t.open();
    const tags = t.register(broker);
    await timers.advance(0);
    dispatchEvent(new Event("beforeunload"));
    h.equal(tags, [], "nothing was committed");
    const afterCommit = async (...types) => {
      const committed = h.next(broker, "changed");
      void broker.enqueue("saves", "text", { delay: 5_000 });
      await committed;
      const before = tags.length;
      for (const type of types) dispatchEvent(new Event(type));
      return tags.slice(before);
    };
    h.equal(await afterCommit("beforeunload"), ["pocket-broker", "pocket-broker:new"]);
    h.afterwards(() => dispatchEvent(new Event("pageshow")));
    h.equal(await afterCommit("pagehide", "beforeunload"), []);
  }),
);

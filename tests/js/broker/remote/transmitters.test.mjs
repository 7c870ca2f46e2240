/** Several pages have a route for one service: one transmits, and another takes over only when it is dead or silent. */
import assert from "node:assert/strict";
import { crash, discard, openTab } from "../../fixtures/crashing.mjs";
import { browserName, launchWith, withPages, withoutLocks } from "../../fixtures/harness.mjs";

if (browserName === "webkit") launchWith({ webkit: { visible: true } });

/** Sends three messages by a transport that never answers. Returns the database's name. */
const begin = async (h, _, service) => {
  const broker = await h.open({ definitions: h.shop() }, h.name());
  await h.order(broker, 3, { to: "Bank" });
  await new Promise((called) => void broker.route({ service, transport: { send: () => new Promise(() => called()) } }));
  return broker.name;
};

/** Adds a route whose transport acknowledges everything. */
const join = async (h, _, { name, service }) => {
  h.state.broker = await h.open({}, name);
  h.state.sent = [];
  const send = async (envelopes) => {
    h.state.sent.push(...envelopes.map(({ body }) => body.n));
    return envelopes.map(() => ({ status: "acknowledged" }));
  };
  await h.state.broker.route({ service, transport: { send } });
};

withPages("transmit leaves a slow transmitter alone while it answers, and takes over when it falls silent", 2, async ([holder, waiter]) => {
  // A second passes only when the test says so: a holder on a slow machine is not taken for silent, and its lease does not run out.
  const start = Date.now();
  await holder.step((h, _, start) => void h.stopClock(start), start);
  await waiter.step((h, _, now) => { h.state.timers = h.stopTimers({ now }); }, start);
  await waiter.step(join, { name: await holder.step(begin, "*"), service: "Bank" });
  await waiter.step(async (h) => {
    const { broker, sent, timers } = h.state;
    let questions = 0;
    let answers = 0;
    h.patch(BroadcastChannel.prototype, "postMessage", (post) => function (notice) {
      if (notice.role?.[1] === "ping") questions += 1;
      post.call(this, notice);
    });
    const channel = new BroadcastChannel(`pocket-broker:${broker.name}`);
    h.afterwards(() => channel.close());
    channel.onmessage = ({ data }) => { if (data.role?.[1] === "pong") answers += 1; };
    h.state.ask = () => {
      const before = questions;
      return timers.advanceUntil(() => questions > before || sent.length > 0, "a question");
    };
    h.state.attempt = broker.transmit();
    for (let passed = 0; passed < 7_000 && sent.length === 0;) {
      passed += await h.state.ask();
      await h.until(() => answers >= questions || sent.length > 0, "the holder's answer");
    }
    h.equal(sent, []);
  });
  await holder.step((h) => void h.patch(BroadcastChannel.prototype, "postMessage", () => () => {}));
  await waiter.step(async (h) => {
    const { ask, attempt, broker, sent, timers } = h.state;
    await ask();
    const silence = await timers.advanceUntil(() => sent.length > 0, "the takeover");
    h.ok(silence >= 5_000 && silence < 10_000, `a transmitter is replaced after 5 s without an answer, not after ${silence} ms`);
    h.equal([await h.within(30_000, attempt), sent], [{ sent: 3, remaining: 0 }, [0, 1, 2]]);
    await broker.close();
  });
});

withPages("when the transmitting page crashes, a page with the wildcard route sends the rest", 1, async ([waiter]) => {
  const doomed = await openTab();
  await waiter.step(join, { name: await doomed.step(begin, "Bank"), service: "*" });
  await waiter.step(async (h) => {
    await (await h.dialog(h.state.broker, { to: "Other" })).send("Order", { n: "other" });
    await h.until(() => h.state.sent.length > 0);
  });
  assert.deepEqual(await waiter.step((h) => h.state.sent), ["other"]);
  await crash(doomed);
  await discard(doomed);
  // A lease outlives its page.
  if (withoutLocks) await waiter.step((h) => void h.patch(Date, "now", (now) => () => now() + 15_000));
  await waiter.step(async (h) => {
    await h.until(async () => (await h.state.broker.stats()).transmissionQueued === 0);
    h.equal(h.state.sent, ["other", 0, 1, 2]);
  });
});

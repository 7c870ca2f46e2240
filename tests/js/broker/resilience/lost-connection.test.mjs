/** A connection that fails for good without a `close` event, as Safari's does once its server is lost. */
import { inStagingPage } from "../../fixtures/staging-tests.mjs";

inStagingPage("a broker replaces a connection whose transaction() throws, and its reader goes on", async (h, _, t) => {
  const seen = h.spy();
  const broker = await t.openWith();
  const waiting = broker.receive("mail", { timeout: 20_000 });
  await broker.count("mail");
  const dead = (await import("/fixtures/dead-connections.mjs")).kill(seen);
  await broker.enqueue("mail", "after");
  h.equal(h.bodies(await waiting), ["after"]);
  h.equal(seen.databases.length, dead + 1);
});

inStagingPage("a broker replaces a connection whose transactions abort because its server is lost", async (h, _, t) => {
  const seen = h.spy();
  const broker = await t.openWith();
  const dead = [...seen.databases];
  h.patch(
    IDBDatabase.prototype,
    "transaction",
    (original) =>
      function (...given) {
        const transaction = original.apply(this, given);
        if (!dead.includes(this)) return transaction;
        queueMicrotask(() => transaction.abort());
        return Object.defineProperty(transaction, "error", {
          value: new DOMException("Connection to Indexed Database server lost.", "UnknownError"),
        });
      },
  );
  await broker.enqueue("mail", "after");
  h.equal(await t.bodiesIn(broker), ["after"]);
});

inStagingPage(
  "an outbox replaces such a connection once, and keeps the order and the bodies of its calls",
  async (h, pb, t) => {
    // An open broker would connect to the outbox too, and empty it.
    const closed = await t.openWith();
    await closed.close();
    h.afterwards(() => pb.deleteBroker(closed.name));
    const seen = h.spy();
    const outbox = await t.openOutbox(closed.name);
    (await import("/fixtures/dead-connections.mjs")).kill(seen);
    const body = { n: 1 };
    const calls = [outbox.enqueue("mail", body), outbox.enqueue("mail", { n: 2 }), outbox.count()];
    body.n = 0;
    h.equal((await Promise.all(calls))[2], 2);
    h.equal(seen.databases.filter(({ name }) => name.includes(":outbox:")).length, 2);
    const broker = await t.openWith(undefined, {}, closed.name);
    h.equal(await t.bodiesIn(broker), [{ n: 1 }, { n: 2 }]);
  },
);

inStagingPage("a relay whose connection is lost during a pass has another in the next", async (h, _, t) => {
  const { codec, frozen, wake } = t.freezingCodec("one");
  const [broker, app] = [await t.openWith(undefined, { codec }), new t.App()];
  await app.stage(["one", "two"]);
  const seen = h.spy();
  const relay = broker.relay(app.source);
  const first = relay.idle();
  await frozen;
  (await import("/fixtures/dead-connections.mjs")).kill(seen);
  wake();
  await h.rejects(first, { code: "StorageUnavailable" });
  await relay.idle();
  await relay.stop();
  h.equal([await t.bodiesIn(broker), await app.keys()], [["one", "two"], []]);
});

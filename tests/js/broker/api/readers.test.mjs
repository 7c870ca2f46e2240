/** Readers that take their next message in the commit of the previous one. tests/conformance/verbs/successor.rs has the rules. */
import assert from "node:assert/strict";
import { inPage, withPages } from "../../fixtures/harness.mjs";

inPage("a handled message costs one storage transaction with one reader, and a share of one with eight", async (h) => {
  // A reader releases a busy key four times a second, which a clock that stands still leaves out of the count.
  const broker = await h.open({ definitions: { queues: { jobs: {} } }, clock: { now: () => 1e12 } });
  const { transactions } = h.spy();
  const ownKey = (n) => ({ key: n });
  const cases = [
    [1, () => ({ key: "a" }), 1.1],
    [1, ownKey, 1.1],
    [8, ownKey, 0.35],
    [8, () => ({ ordered: false }), 0.35],
  ];
  for (const [maxReaders, options, most] of cases) {
    await Promise.all(Array.from({ length: 400 }, (_, n) => broker.enqueue("jobs", n, options(n))));
    transactions.length = 0;
    h.equal((await broker.drain("jobs", () => {}, { maxReaders })).handled, 400);
    h.ok(
      transactions.length / 400 <= most,
      `${transactions.length} storage transactions with ${maxReaders} readers and ${options}`,
    );
  }
});

inPage(
  "spare readers do not look for work after each commit of a busy key, but start at once for a new key",
  async (h) => {
    const broker = await h.open({ definitions: { queues: { jobs: {} } }, clock: { now: () => 1e12 } });
    const { transactions } = h.spy();
    // The pool's own timer never fires, so the count does not depend on the machine's speed.
    h.stopTimers();
    const activate = async (...given) => {
      const activation = broker.activate(...given);
      await activation.idle();
      await activation.stop();
    };
    for (const run of [activate, (...given) => broker.drain(...given)]) {
      await broker.enqueueMany(
        "jobs",
        Array.from({ length: 400 }, (_, n) => n),
        { key: "busy" },
      );
      const other = Promise.withResolvers();
      transactions.length = 0;
      await run(
        "jobs",
        async ([{ body }]) => {
          if (body === "other") other.resolve();
          if (body === 100) await Promise.all([broker.enqueue("jobs", "other", { key: "new" }), other.promise]);
        },
        { maxReaders: 8 },
      );
      h.ok(transactions.length / 400 <= 1.1, `${transactions.length} storage transactions`);
      h.equal(await broker.count("jobs"), 0);
    }
  },
);

inPage("no handler starts after stop, however many readers have received", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  await Promise.all(Array.from({ length: 1_000 }, (_, n) => broker.enqueue("jobs", n, { key: n % 10 })));
  let handled = 0;
  for (const schedule of [(stop) => stop(), setTimeout]) {
    for (let last = 1; last <= 10; last += 1) {
      let [calls, late, isStopped] = [0, 0, false];
      const stop = () => {
        isStopped = true;
        activation.stop();
      };
      const activation = broker.activate(
        "jobs",
        () => {
          if (isStopped) late += 1;
          if (++calls === last) schedule(stop);
        },
        { maxReaders: 8 },
      );
      await activation.done;
      h.equal(late, 0);
      handled += calls;
    }
  }
  h.equal(
    (await broker.pending("jobs").toArray()).map(({ attempts }) => attempts),
    Array(1_000 - handled).fill(0),
  );
});

inPage("a slow handler delays no other reader", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  await Promise.all(Array.from({ length: 40 }, (_, n) => broker.enqueue("jobs", n, { key: n })));
  const othersDone = () => h.until(async () => (await broker.count("jobs")) === 1, "the other commits");
  h.equal(await broker.drain("jobs", ([{ body }]) => body === 10 && othersDone(), { maxReaders: 3 }), {
    handled: 40,
    failed: 0,
    remaining: 0,
  });
});

inPage("after stop during a commit, the next message is neither handled nor counted", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  await broker.enqueueMany("jobs", [1, 2]);
  const seen = [];
  const activation = broker.activate("jobs", ([{ body }]) => {
    seen.push(body);
    broker.addEventListener("changed", () => activation.stop(), { once: true });
  });
  await activation.done;
  h.equal(seen, [1]);
  h.equal(
    (await broker.receive("jobs", { top: Infinity })).map(({ body, attempts }) => [body, attempts]),
    [[2, 0]],
  );
});

withPages(
  "during a slow handler, another tab gets the keys that were taken ahead",
  2,
  async ([first, second]) => {
    const name = await first.step(async (h) => {
      const broker = await h.open({ definitions: { queues: { jobs: {} } } });
      await Promise.all(Array.from({ length: 8 }, (_, n) => broker.enqueue("jobs", n, { key: n })));
      await new Promise((started) => {
        broker.activate("jobs", ([{ body }]) => body === 3 && new Promise(() => started()));
      });
      return broker.name;
    });
    const bodies = await second.step(async (h, _, database) => {
      const broker = await h.open({}, database);
      const received = [];
      while (received.length < 4)
        received.push(...h.bodies(await broker.receive("jobs", { top: Infinity, timeout: Infinity })));
      await broker.close();
      return received.sort();
    }, name);
    assert.deepEqual(bodies, [4, 5, 6, 7]);
  },
  { locks: true },
);

/** `acrossKeys`. tests/conformance/pending/batches.rs has the rules for what a batch holds. */
import { inPage } from "../../fixtures/harness.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

inPage("acrossKeys gives 300 keys to three calls, and each message the result of its call", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: { keepOutcomes: 60_000 } } } });
  const ids = await Promise.all(Array.from({ length: 300 }, (_, n) => broker.enqueue("jobs", n, { key: n })));
  const calls = [];
  const send = (messages) => calls.push(messages.splice(0).map(({ body }) => body));
  h.equal(await broker.drain("jobs", send, { acrossKeys: true }), { handled: 300, failed: 0, remaining: 0 });
  h.equal([calls.length, calls.flat()], [3, ids.map((_, n) => n)]);
  h.equal((await broker.outcome("jobs", ids[250])).result, 3);
});

inPage(
  "one bad message of 100 fails alone within 20 calls, although other readers and another broker wait",
  async (h) => {
    const broker = await h.open({ definitions: { queues: { jobs: {} } } });
    const other = await h.open({}, broker.name);
    for (const bad of [0, 37, 99]) {
      await Promise.all(Array.from({ length: 100 }, (_, n) => broker.enqueue("jobs", n, { key: n })));
      const [sizes, applied] = [[], []];
      const send = (messages) => {
        sizes.push(messages.length);
        if (messages.some(({ body }) => body === bad)) throw new Error("422");
        applied.push(...messages);
      };
      const options = { acrossKeys: true, maxReaders: 4, recoverability: { delayedRetries: 0 } };
      const activations = [broker, other].map((each) => each.activate("jobs", send, options));
      await Promise.all(activations.map((activation) => activation.idle()));
      await Promise.all(activations.map((activation) => activation.stop()));
      h.ok(sizes.length <= 20, `batches of ${sizes}`);
      const left = await broker.pending("jobs").toArray();
      h.equal(
        [applied.length, left.map(({ body, state, attempts }) => [body, state, attempts])],
        [99, [[bad, "failed", 6]]],
      );
      await broker.cancel("jobs", {});
    }
  },
  { skip: onlyInTestAll },
);

inPage(
  "RetryLater postpones a batch whole, and after an outage one probe brings the backlog back in batches",
  async (h) => {
    const { RetryLater } = await import("pocket-broker");
    const broker = await h.open({ definitions: { queues: { jobs: {} } }, clock: { now: () => 1e12 } });
    await Promise.all(Array.from({ length: 80 }, (_, n) => broker.enqueue("jobs", n, { key: n })));
    const sizes = [];
    const activation = broker.activate(
      "jobs",
      (messages) => {
        if (sizes.push(messages.length) <= 5) throw new RetryLater("offline");
      },
      { acrossKeys: true, top: 10 },
    );
    await activation.idle();
    await activation.stop();
    h.equal([sizes.slice(0, 6), sizes.length, await broker.count("jobs")], [[10, 10, 10, 10, 10, 1], 14, 0]);
  },
);

inPage("tx.fail in a handler object skips the rest of a dialog, and retries its message alone", async (h) => {
  const broker = await h.open({ definitions: { queues: { jobs: {}, replies: {} } } });
  const dialog = await broker.beginDialog({ from: "replies", to: "jobs" });
  for (const body of [1, 2, 3]) await dialog.send("DEFAULT", body);
  const [calls, events] = [[], []];
  broker.addEventListener("message-failed", ({ detail }) => events.push(detail.next));
  const DEFAULT = async (message, tx) => {
    calls.push(message.body);
    if (message.body === 2) tx.fail(message, { reason: "no" });
    else await tx.enqueue("replies", message.body);
  };
  const drained = await broker.drain(
    "jobs",
    { DEFAULT },
    { top: 9, recoverability: { immediateRetries: 1, delayedRetries: 0 } },
  );
  h.equal([calls, events, drained], [[1, 2, 2], ["immediate", "hold"], { handled: 1, failed: 1, remaining: 2 }]);
  h.equal((await broker.failed().first()).exceptionMessage, '{"reason":"no"}');
});

inPage("tx.fail counts as a throw if the handler ends that dialog, or has received more of it", async (h) => {
  const { RetryLater } = await import("pocket-broker");
  for (const call of [(tx) => tx.receive("jobs"), (tx, message) => tx.endConversation(message)]) {
    const broker = await h.open({ definitions: { queues: { jobs: {}, replies: {} } } });
    const dialog = await broker.beginDialog({ from: "replies", to: "jobs" });
    for (const body of [1, 2]) await dialog.send("DEFAULT", body);
    const drained = await broker.drain("jobs", async ([message], tx) => {
      await call(tx, message);
      tx.fail(message, new RetryLater(60_000));
    });
    h.equal([drained.remaining, (await broker.pending("jobs").first()).attempts], [2, 0]);
  }
});

inPage("tx.fail keeps the answer that a wrapped replay got for that message", async (h) => {
  const { replay } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  broker.addEventListener("message-failed", () => {});
  for (const key of [422, 404, 204]) await broker.enqueue("jobs", { method: "POST", url: `${origin}/${key}` }, { key });
  const send = replay({ fetch: async (url) => new Response(null, { status: Number(url.slice(-3)) }) });
  const handler = async (messages, tx) => {
    for (const message of messages) await send([message], tx).catch((error) => tx.fail(message, error));
  };
  await broker.drain("jobs", handler, { acrossKeys: true });
  h.equal(
    (await broker.pending("jobs").toArray()).map(({ headers }) => headers.HttpStatus),
    ["422", "404"],
  );
});

inPage("tx.fail and fetchBatch name a wrong argument", async (h) => {
  const { fetchBatch } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  const [, id] = await broker.enqueueMany("jobs", [1, 2]);
  const found = [];
  const refuse = (call) =>
    Promise.resolve()
      .then(call)
      .catch(({ code, details }) => found.push(details.argument ?? code));
  await broker.transaction(async (tx) => {
    const [message] = await tx.receive("jobs", { top: 1 });
    await refuse(() => tx.fail(message, "no"));
    await refuse(() => fetchBatch(tx, "/", {}));
  });
  let over;
  await broker.drain("jobs", async (messages, tx) => {
    over = tx;
    for (const wrong of [messages, undefined, "7"]) await refuse(() => tx.fail(wrong, "no"));
    await refuse(() => fetchBatch(tx, new Request("/"), {}));
    await refuse(() => fetchBatch(tx, "/", { body: "a GET has none" }));
    await refuse(() => fetchBatch(tx, "/", { method: "POST", body: messages }));
    await refuse(() => fetchBatch(tx, "/", { timeout: -1 }));
  });
  await refuse(() => over.fail(id, "late"));
  h.equal(found, [
    "message",
    "tx",
    "message",
    "message",
    "message",
    "url",
    "init",
    "body",
    "timeout",
    "TransactionClosed",
  ]);
});

inPage("a handler that does not await fetchBatch loses no message", async (h) => {
  const { fetchBatch } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  broker.addEventListener("message-failed", () => {});
  h.watchFetch(() => new Promise(() => {}));
  await broker.enqueue("jobs", 1);
  const drained = await broker.drain("jobs", (_, tx) => void fetchBatch(tx, "/", {}).catch(() => {}));
  h.equal(drained, { handled: 0, failed: 1, remaining: 0 });
});

inPage("replay refuses acrossKeys, in activate, drain and handleSync", async (h) => {
  const [{ replay }, { handleSync }] = await Promise.all([
    import("pocket-broker/http"),
    import("pocket-broker/service-worker"),
  ]);
  const broker = await h.open({ definitions: { queues: { jobs: {} } } });
  const calls = [
    () => broker.activate("jobs", replay(), { acrossKeys: true }),
    () => broker.drain("jobs", replay(), { acrossKeys: true }),
    () => handleSync(async () => broker, { queues: { jobs: replay() }, acrossKeys: true }),
  ];
  for (const call of calls) {
    const error = await Promise.resolve()
      .then(call)
      .catch((thrown) => thrown);
    h.equal([error.code, error.details.argument], ["InvalidArgument", "acrossKeys"]);
  }
});

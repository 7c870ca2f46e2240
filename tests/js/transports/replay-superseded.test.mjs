// The writes to one URL keep their order in `toStoredRequest`, and after a retry.
import { forReplay } from "../fixtures/http-tests.mjs";

forReplay("a later PUT or DELETE supersedes a failed write to its URL, and no retry sends that", async (h, _, t) => {
  for (const [older, newer, isSuperseded, more] of [
    ["PUT", "PUT", true],
    ["PATCH", "PUT", true],
    ["DELETE", "PUT", true],
    ["PUT", "DELETE", true],
    ["POST", "PUT", false],
    ["PUT", "PATCH", false],
    ["PUT", "PUT", false, { url: `${location.origin}/api/x?id=2` }],
    ["PUT", "PUT", false, { headers: { "content-range": "bytes 0-2/9" } }],
    ["PUT", "PUT", false, { subject: "bob" }],
  ]) {
    // With a key of its own, the older request is on hold. Without one, it is in the error queue.
    for (const key of ["old", undefined]) {
      const server = t.scriptedServer(422, 200);
      const { broker } = await t.open();
      const request = { url: `${location.origin}/api/x`, headers: {} };
      const messageId = await broker.enqueue("requests", { ...request, method: older, body: "old" }, { key });
      await broker.enqueue("requests", { ...request, method: newer, body: "new", ...more });
      // Each drain has a handler of its own, as after a reload.
      const drain = () => broker.drain("requests", t.replay({ fetch: server.fetch }));
      await drain();
      const row = await broker.pending("requests").first();
      h.equal(
        [row.messageId, row.state, row.body.body, row.headers.HttpStatus, row.reason.kind],
        [messageId, "failed", "old", "422", isSuperseded ? "superseded" : "refused"],
      );
      await broker.retryNow("requests");
      await drain();
      h.equal([server.requests.length, await broker.cancel("requests", {})], isSuperseded ? [2, 1] : [3, 0]);
    }
  }
});

forReplay("a retried PUT does not supersede a later one, nor overwrite one that was under way", async (h, _, t) => {
  const server = t.scriptedServer(422);
  const sender = await t.open({ fetch: server.fetch, init: { method: "PUT" } });
  const { broker } = sender;
  const first = await sender.add("k", "first");
  await sender.advance(1);
  const second = await sender.add("k", "second");
  await sender.start();
  server.answer = () => 200;
  await broker.retryNow("requests", { messageId: first });
  await sender.advance(1);
  h.equal((await broker.pending("requests").first()).reason.kind, "refused");

  server.answer = () => broker.retryNow("requests", { messageId: second }).then(() => 200);
  await sender.add("k", "third");
  await sender.settle();
  h.equal(
    [server.requests.map(({ body }) => body).slice(2), (await broker.pending("requests").first()).reason.kind],
    [["first", "third"], "superseded"],
  );
});

forReplay("unawaited saves to one URL keep their order, and one to another URL does not wait", async (h, _, t) => {
  const server = t.scriptedServer(200);
  const { broker } = await t.open();
  const save = async (url, body) =>
    broker.enqueue("requests", await t.toStoredRequest(new Request(url, { method: "PUT", body })));
  const saves = [save("/a", "x".repeat(2_000_000)), save("/a", '{"password":"1"}').catch(() => {}), save("/a", "new")];
  await Promise.all(saves);
  await broker.drain("requests", t.replay({ fetch: server.fetch }));
  h.equal(
    server.requests.map(({ body }) => body.length),
    [2_000_000, 3],
  );

  const endless = Promise.withResolvers();
  h.patch(
    Blob.prototype,
    "slice",
    (slice) =>
      function (...range) {
        const part = slice.apply(this, range);
        return this.size < 2_000_000 ? part : Object.assign(part, { text: () => endless.promise });
      },
  );
  let isDone = false;
  const large = save("/a", "x".repeat(2_000_000)).then(() => {
    isDone = true;
  });
  await save("/b", "small");
  h.equal(isDone, false);
  endless.resolve("");
  await large;
});

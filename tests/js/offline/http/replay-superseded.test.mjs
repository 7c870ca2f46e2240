// The writes to one URL keep their order in `toStoredRequest`, and after a retry.
import { forReplay } from "../../fixtures/http-tests.mjs";

forReplay("a later write supersedes a failed one that would undo it, and no retry sends that", async (h, _, t) => {
  const { broker } = await t.open();
  const json = (fields) => ({ body: JSON.stringify(fields) });
  const range = (bytes) => ({ headers: { "content-range": `bytes ${bytes}/9` } });
  const form = (body) => ({ headers: { "content-type": "application/x-www-form-urlencoded" }, body });
  for (const [older, newer, isSuperseded, more, first] of [
    ["PUT", "PUT", true],
    ["PATCH", "PUT", true],
    ["DELETE", "PUT", true],
    ["PUT", "DELETE", true],
    ["POST", "PUT", false],
    ["PUT", "PATCH", true, json({ done: true }), json({ title: "old" })],
    ["DELETE", "PATCH", true],
    ["PATCH", "DELETE", true],
    ["PATCH", "PATCH", true, json([{ op: "remove", path: "/title" }]), json({ title: "old" })],
    ["PATCH", "PATCH", true, json({ title: "new" }), json({ title: "old", done: true })],
    ["PATCH", "PATCH", false, json({ id: 1, done: true }), json({ id: 1, title: "old" })],
    ["POST", "POST", false],
    ["POST", "POST", true, form("_method=patch&title=new"), form("title=old&_method=patch")],
    ["PUT", "POST", true, { headers: { "x-http-method-override": "PATCH" } }],
    ["PUT", "GET", false, { body: undefined }],
    ["PUT", "PUT", false, { url: `${location.origin}/api/x?id=2` }],
    ["PUT", "PUT", true, range("0-2")],
    ["PUT", "PUT", true, range("2-4"), range("0-2")],
    ["PUT", "PUT", false, range("3-5"), range("0-2")],
    ["PUT", "PUT", false, { subject: "bob" }],
  ]) {
    // With a key of its own, the older request is on hold. Without one, it is in the error queue.
    for (const key of ["old", undefined]) {
      const server = t.scriptedServer(422, 200);
      const request = { url: `${location.origin}/api/x`, headers: {} };
      const messageId = await broker.enqueue("requests", { ...request, method: older, body: "old", ...first }, { key });
      await broker.enqueue("requests", { ...request, method: newer, body: "new", ...more });
      // Each drain has a handler of its own, as after a reload.
      const drain = () => broker.drain("requests", t.replay({ fetch: server.fetch }));
      await drain();
      const row = await broker.pending("requests").first();
      h.equal(
        [row.messageId, row.state, row.body.body, row.headers.HttpStatus, row.reason.kind],
        [messageId, "failed", first?.body ?? "old", "422", isSuperseded ? "superseded" : "refused"],
      );
      await broker.retryNow("requests");
      await drain();
      h.equal([server.requests.length, await broker.cancel("requests", {})], isSuperseded ? [2, 1] : [3, 0]);
    }
  }
});

forReplay("with the option request, a write supersedes only the requests of its key", async (h, _, t) => {
  const request = (given, { key }) => new Request(given.url.replace(":id", key), { method: "PUT" });
  const write = { url: `${location.origin}/api/notes/:id`, method: "PUT", headers: {} };
  for (const [key, sent] of [
    ["2", ["1", "2", "1"]],
    ["1", ["1", "1"]],
  ]) {
    const server = t.scriptedServer(422, 200);
    const { broker } = await t.open();
    const handler = t.replay({ fetch: server.fetch, request });
    const drain = () => broker.drain("requests", handler, { recoverability: { finally: "error-queue" } });
    await broker.enqueue("requests", write, { key: "1" });
    await broker.enqueue("requests", write, { key });
    await drain();
    await broker.retryNow("requests");
    await drain();
    h.equal(
      server.requests.map(({ url }) => url.at(-1)),
      sent,
    );
  }
});

forReplay("a retry does not send a PUT over a later POST to its URL", async (h, _, t) => {
  const server = t.scriptedServer(422, 200);
  const { broker } = await t.open();
  const handler = t.replay({ fetch: server.fetch });
  for (const method of ["PUT", "POST"])
    await broker.enqueue("requests", { url: `${location.origin}/api/cart`, method, headers: {}, body: method });
  await broker.drain("requests", handler);
  await broker.retryNow("requests");
  await broker.drain("requests", handler);
  h.equal([server.requests.length, (await broker.pending("requests").first()).reason.kind], [2, "superseded"]);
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

// What the package adds to a refused message's hold. tests/conformance/transmission/held.rs has the rules.
import { inPage } from "../../fixtures/harness.mjs";

inPage(
  "after a 422, httpTransport sends nothing more of the conversation until the application acts",
  async (h, pb) => {
    const { httpTransport } = await import("/pkg/dist/http.js");
    const { fakeServer } = await import("/fixtures/http-senders.mjs");
    const server = fakeServer(({ body }) => (body === '"reserve"' ? [422, {}, "sold out"] : 200));
    const broker = await h.open({ definitions: { queues: { shop: {} } } });
    const events = h.collect(broker, "message-failed");
    const live = pb.watch(broker, (views) => views.failed().toArray());
    const unsubscribe = live.subscribe(() => {});
    const dialog = await broker.beginDialog({ from: "shop", to: "Server" });
    for (const body of ["open", "reserve", "charge"]) await dialog.send("DEFAULT", body);
    await dialog.end();
    await broker.route({ service: "Server", transport: httpTransport({ url: "/api/x", fetch: server.fetch }) });
    await h.until(() => events.length === 1 && live.getSnapshot()?.length === 1, "the refusal");
    const [{ messageId, failedQueue, body, headers }] = live.getSnapshot();
    h.equal([events[0].next, body, headers.HttpStatus, headers.HttpBody], ["hold", "reserve", "422", "sold out"]);

    h.equal(await broker.returnToSource({ messageId }), 1);
    await h.until(() => events.length === 2, "the second refusal");
    h.equal(await broker.retryWith(failedQueue, messageId, new Blob(["reserve another"])), true);
    await h.until(() => server.requests.length === 5 && live.getSnapshot().length === 0, "the rest");
    h.equal(
      server.requests.map(({ body }) => body),
      ['"open"', '"reserve"', '"reserve"', "reserve another", '"charge"'],
    );
    h.equal(new Set(server.requests.map(({ key }) => key)).size, 5);
    unsubscribe();
  },
);

inPage("by default, the refusal of an application's own transport holds its conversation too", async (h) => {
  const broker = await h.open({ definitions: { queues: { shop: {} } } });
  const events = h.collect(broker, "message-failed");
  const sent = [];
  const send = async ([{ body }]) => {
    sent.push(body);
    return [body === "reserve" ? { status: "refused", code: 1, description: "sold out" } : { status: "acknowledged" }];
  };
  const dialog = await broker.beginDialog({ from: "shop", to: "Server" });
  for (const body of ["reserve", "charge"]) await dialog.send("DEFAULT", body);
  await broker.route({ service: "Server", transport: { send } });
  await h.until(() => events.length === 1, "the refusal");
  await broker.poll();
  h.equal([sent, await broker.discardFailed({})], [["reserve"], 1]);
  await h.until(() => sent.at(-1) === "charge", "the next message");
});

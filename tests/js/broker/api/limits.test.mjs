/** The limits of depth and length, at each call that takes a body or a name. */
import { inPageAndWorkers } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

inPageAndWorkers(
  "a body of 1 000 levels arrives whole, and a deeper one is refused by every call",
  withStaging(async (h, pb, t) => {
    const [broker, app] = [await h.openShop(), new t.App()];
    const dialog = await h.dialog(broker);
    const calls = [
      (body) => broker.enqueue("kitchen", body),
      (body) => broker.enqueueMany("kitchen", [1, body]),
      (body) => dialog.send("Order", body),
      (body) => dialog.sendMany([{ messageType: "Order", body }]),
      (body) => dialog.beginTimer(1, { body }),
      (body) => broker.setGroupState(dialog, body),
      (body) => app.stage([body], "kitchen"),
      pb.encodeBody,
    ];
    const isRefused = async (body, what) => {
      for (const call of calls)
        h.equal(
          await call(body).then(
            () => "accepted",
            ({ code }) => code,
          ),
          "NotCloneable",
          `${what}: ${call}`,
        );
    };
    for (const [wrap, unwrap] of [
      [(inner) => ({ inner }), ({ inner }) => inner],
      [(inner) => [inner], ([inner]) => inner],
      [(inner) => new Map([[1, inner]]), (map) => map.get(1)],
      [(inner) => Object.assign([], { inner }), ({ inner }) => inner],
    ]) {
      for (const levels of [1_001, 1_400]) await isRefused(t.repeat(levels, wrap, "bottom"), `${levels} of ${wrap}`);
      const deepest = t.repeat(999, wrap, new Uint8Array([7]));
      await app.stage([deepest], "kitchen");
      await t.relayOnce(broker, app.source);
      await broker.enqueue("kitchen", deepest);
      h.equal(
        h.bodies(await broker.receive("kitchen", { top: Infinity })).map((body) => t.repeat(999, unwrap, body)[0]),
        [7, 7],
      );
    }
    // WebKit does not clone a cause as an object.
    if (Array.isArray(structuredClone(new Error("", { cause: [] })).cause))
      await isRefused(new Error("", { cause: t.repeat(1_000, (inner) => [inner], 0) }), "a cause");

    // A clone follows the links of the first item, unless it has met their targets before.
    const linked = t.repeat(1_100, (list) => [{ next: list[0] }, ...list], []);
    await isRefused(linked, "a linked list");
    await broker.enqueue("kitchen", linked.reverse());
  }),
);

inStagingPage("a huge name, key, id or header is refused before it is copied, and is not quoted", async (h, pb, t) => {
  const [broker, app] = [await h.openShop({}, { maxMessageBytes: 1_000_000 }), new t.App()];
  const dialog = await h.dialog(broker);
  // Text that is not ASCII reaches the wasm through a TextEncoder.
  const huge = "é".repeat(1_000_000);
  let longest = 0;
  for (const method of ["encode", "encodeInto"]) {
    h.patch(
      TextEncoder.prototype,
      method,
      (original) =>
        function (text, ...rest) {
          longest = Math.max(longest, text.length);
          return original.call(this, text, ...rest);
        },
    );
  }
  const refusals = {
    InvalidArgument: [
      () => broker.enqueue(huge),
      () => broker.enqueue("kitchen", 1, { key: huge }),
      () => broker.enqueue("kitchen", 1, { dedupeId: huge }),
      () => dialog.send(huge),
      () => dialog.sendMany([{ messageType: huge }]),
      () => dialog.beginTimer(1, { name: huge }),
      () => h.dialog(broker, { reuse: huge }),
      () => broker.pending("kitchen", { key: huge }).toArray(),
      () => broker.cancel("kitchen", { messageId: huge }),
      () => broker.getGroupState(huge),
      () => broker.define({ queues: { [huge]: {} } }),
      () => pb.openBroker(huge),
      () => t.openOutbox(huge),
      () => app.stage([1], huge),
      () => app.stage([1], "kitchen", { key: huge }),
      () => app.stage([1], "kitchen", { dedupeId: huge }),
    ],
    MessageTooLarge: [
      () => dialog.send("Order", 1, { headers: { by: huge } }),
      () => broker.enqueue("kitchen", 1, { headers: { [huge]: "" } }),
    ],
    InvalidEndError: [() => dialog.end({ error: { code: 1, description: huge } })],
  };
  for (const [expected, calls] of Object.entries(refusals)) {
    for (const call of calls)
      h.equal(
        await call().catch(({ code, message }) => [code, message.length < 300, longest < 300]),
        [expected, true, true],
        String(call),
      );
  }
  const largest = { key: "🎉".repeat(1_024), headers: { by: "x".repeat(100_000) } };
  await app.stage([1], "kitchen", largest);
  await t.relayOnce(broker, app.source);
  const { key, headers, state } = await broker.pending("kitchen").first();
  h.equal({ key, headers, state }, { ...largest, state: "ready" });
});

/** Mistakes that fail no call are logged, once per kind. */
import assert from "node:assert/strict";
import { inPage, scripts, withPages } from "../../fixtures/harness.mjs";

scripts.set(
  "/warned.js",
  `import { testClock } from "pocket-broker/testing";
export async function warned(h, queues = {}) {
  const warnings = [];
  h.patch(console, "warn", () => (text) => warnings.push(text));
  const clock = testClock(new Date("2027-01-01"));
  return { broker: await h.openShop(queues, { clock }), clock, warnings };
}`,
);

inPage("an Error without a handler is logged once for each code, and one with a handler is not", async (h, pb) => {
  const { broker, warnings } = await (await import("/warned.js")).warned(h);
  const { replay } = await import("pocket-broker/http");
  const refuse = async (code, handler) => {
    await (await h.dialog(broker)).send("Order", "soup");
    await broker.drain("kitchen", ([order], tx) =>
      tx.endConversation(order, { error: { code, description: "No soup" } }),
    );
    await broker.drain("counter", handler);
    h.equal(await broker.conversations().toArray(), []);
    return warnings.splice(0).join("\n");
  };
  h.equal(await refuse(1, { [pb.SystemMessage.Error]: (error, tx) => tx.endConversation(error) }), "");
  h.match(await refuse(1, {}), /"Counter" has failed with the Error 1: No soup\..*a handler for the Error/);
  h.equal(await refuse(1, {}), "");
  h.match(await refuse(2, replay()), /Error 2: No soup/);
});

inPage("a contract that is not accepted is logged, whoever ends the dialog without its Error", async (h) => {
  for (const end of [(broker) => broker.drain("counter", {}), (_, dialog) => dialog.end()]) {
    const { broker, warnings } = await (await import("/warned.js")).warned(h);
    await broker.alterService("Kitchen", { dropContracts: ["Ordering"] });
    const dialog = await h.dialog(broker);
    await dialog.send("Order", "soup");
    await end(broker, dialog);
    h.equal(warnings.length, 1);
    h.match(warnings[0], /-8409: The service "Kitchen" does not accept the contract "Ordering"\..*contracts/);
  }
});

inPage("a service without a route is logged after 3 s with a near name, and `request` names that cause", async (h) => {
  const { broker, clock, warnings } = await (await import("/warned.js")).warned(h);
  const sendTo = async (to) => (await h.dialog(broker, { to })).send("Order", "soup");
  await sendTo("Later");
  await sendTo("Server");
  await broker.define({ services: { Later: { queue: "kitchen", contracts: ["Ordering"] } } });
  await broker.route({ service: "Server", transport: { send: async () => [{ status: "retry" }] } });
  await clock.advance(3_000);
  await sendTo("Kitchne");
  await clock.advance(2_999);
  h.equal(warnings, []);
  await clock.advance(1);
  await h.until(() => warnings.length === 1);
  h.match(warnings[0], /"Kitchne" is not defined.*Did you mean "Kitchen"\?/);

  const ask = (to) => broker.request({ from: "Counter", to, contract: "Ordering", timeout: 0 }, "Order", "soup");
  const [misspelt, unknown, slow] = await Promise.all(
    ["server", "Bank", "Kitchen"].map((to) => ask(to).catch((error) => error)),
  );
  h.equal([misspelt.code, unknown.code, slow.code], ["Timeout", "Timeout", "Timeout"]);
  h.match(misspelt.message, /Did you mean "Server"\?.*still sent/);
  const waiting = await broker.transmissionQueue().toArray();
  h.ok(waiting.some((row) => row.toService === "server" && row.messageType === "Order"));
  h.equal(
    [unknown, slow].map(({ message }) => [/route/.test(message), /Did you|longer/.test(message)]),
    [
      [true, false],
      [false, true],
    ],
  );
});

withPages("a route in another tab counts, even while it sends nothing", 2, async ([sender, router]) => {
  const name = await sender.step(async (h) => {
    h.state.broker = await h.openShop();
    return h.state.broker.name;
  });
  await router.step(async (h, pb, name) => {
    const broker = await pb.openBroker(name);
    h.afterwards(() => broker.close());
    await broker.route({ service: "Server", transport: { send: () => new Promise(() => {}) } });
  }, name);
  const text = await sender.step(async (h) => {
    const ask = () =>
      h.state.broker.request({ from: "Counter", to: "Server", contract: "Ordering", timeout: 0 }, "Order", 1);
    // The route has six calls at a time, which never end. So it takes no later conversation.
    for (let call = 0; call < 6; call++) await (await h.dialog(h.state.broker, { to: "Server" })).send("Order", 1);
    let message;
    await h.until(async () => {
      message = (await ask().catch((error) => error)).message;
      return !message.includes("route");
    });
    return message;
  });
  assert.match(text, /longer `timeout`/);
});

inPage("an end that archives without retention is logged once", async (h) => {
  const { broker, warnings } = await (await import("/warned.js")).warned(h);
  for (let round = 0; round < 2; round += 1) await (await h.dialog(broker)).end({ archive: true });
  h.equal(warnings.length, 1);
  h.match(warnings[0], /"counter" has no retention/);
});

inPage("the right forms of those calls log nothing", async (h) => {
  const { broker, clock, warnings } = await (await import("/warned.js")).warned(h, {
    counter: { retention: true, archive: true },
  });
  for (const deliverAt of [0, clock.now() - 1_000, new Date("1990-01-01")])
    await broker.enqueue("kitchen", 1, { deliverAt });
  await broker.enqueue("kitchen", 1, { delay: 10 * 365 * 86_400_000 });
  const dialog = await h.dialog(broker);
  await dialog.send("Order", "soup");
  await broker.alterQueue("counter", { retention: false });
  await dialog.end();
  for (const filter of [{}, { limit: Infinity }, { failedBefore: clock.now() }]) await broker.discardFailed(filter);
  h.equal(
    await broker.discardFailed({ failedBefore: clock.now() - undefined }).catch((error) => error.code),
    "InvalidArgument",
  );
  h.equal(warnings, []);
});

/** ALTER SERVICE, DROP SERVICE, DROP QUEUE: what goes along, what goes, what is refused (b7, b8, b108, b109, D12, D33). */
import { inPage } from "../../fixtures/harness.mjs";

inPage("contracts come and go for new conversations only", async (h) => {
  const broker = await h.openShop({ contracts: { Second: { Note: "any" } } });
  const old = await h.order(broker, 1);
  for (let time = 0; time < 2; time += 1) await broker.alterService("Kitchen", { addContracts: ["Second"], dropContracts: ["Ordering"] });
  const refused = await h.order(broker, 1);
  h.equal((await refused.receive()).map(({ body }) => body.code), [-8409]);
  const second = await h.dialog(broker, { contract: "Second" });
  await second.send("Note");
  await old.send("Order");
  h.equal([await h.stateOf(broker, second), await h.stateOf(broker, old), await broker.count("kitchen")], ["CO", "CO", 3]);
});

inPage("alterService: what is not there, or not an option, is refused", async (h) => {
  const broker = await h.openShop();
  const alter = (service, change, expected) => h.rejects(broker.alterService(service, change), expected, JSON.stringify(change));
  await alter("Nobody", {}, { code: "ServiceNotFound", number: 8423 });
  await alter("Kitchen", { queue: "nowhere" }, { code: "QueueNotFound" });
  await alter("Kitchen", { addContracts: ["Nothing"] }, { code: "ContractNotFound", number: 8425 });
  await alter("Kitchen", { dropContracts: ["Nothing"] }, { code: "ContractNotFound", number: 8425 });
  await alter("kitchen", { queue: "counter" }, { code: "InvalidArgument" });
  await alter("Kitchen", { contracts: ["Ordering"] }, { code: "InvalidArgument", details: { option: "contracts" } });
  await alter("Kitchen", { addContracts: "Ordering" }, { code: "InvalidArgument", details: { argument: "change.addContracts" } });
  await alter("Kitchen", undefined, { code: "InvalidArgument" });
  await alter(5, {}, { code: "InvalidArgument" });
});

inPage("b7, b8: what is in use can't be dropped", async (h) => {
  const broker = await h.openShop({ priorities: { first: { localService: "Counter", level: 7 } } });
  await h.rejects(broker.dropService("Counter"), { code: "InUse", details: { priority: "first" } });
  await h.rejects(broker.dropQueue("kitchen"), { code: "InUse", details: { service: "Kitchen" } });
  await h.rejects(broker.dropQueue("error"), { code: "InvalidArgument" });
  await h.rejects(broker.dropQueue("nowhere"), { code: "QueueNotFound" });
  await h.rejects(broker.dropQueue(null), { code: "InvalidArgument" });
  const conversation = await broker.beginDialog({ from: "kitchen", to: "Counter" });
  await broker.dropService("Kitchen");
  await h.rejects(broker.dropQueue("kitchen"), { code: "InUse", details: { conversations: 1 } });
  await conversation.end();
  h.equal(await broker.dropQueue("kitchen"), undefined);
  await h.rejects(broker.receive("kitchen"), { code: "QueueNotFound" });
  h.equal((await (await h.reopen(broker)).queues()).map(({ name }) => name), ["counter", "error"]);
});

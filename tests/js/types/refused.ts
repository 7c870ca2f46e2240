/** What must not compile, and what the first line of each message must contain (see compile.mjs). */
import { defineBroker, openBroker, watch, type Message } from "pocket-broker";
import { replay } from "pocket-broker/http";
import { handleSync, registerBackgroundSync } from "pocket-broker/service-worker";
import { broker, dialog, order } from "./shop";

// ── sending ──

// @ts-expect-error says '"Confirm"' is not assignable to parameter of type '"Cancel" | "Note" | "Order"'
dialog.send("Confirm", { minutes: 1 });
// @ts-expect-error says '"Confirm"' is not assignable to parameter of type '"Cancel" | "Note" | "Order"'
broker.send(dialog.handle, "Confirm", { minutes: 1 });
// @ts-expect-error says '"Confirm"' is not assignable to parameter of type '"Cancel" | "Note" | "Order"'
broker.send([dialog], "Confirm", { minutes: 1 });
// @ts-expect-error says '"Restock"' is not assignable to parameter of type '"Cancel" | "Note" | "Order"'
broker.conversation(dialog).send("Restock", 1);
// @ts-expect-error says '"Ordr"' is not assignable to parameter of type '"Cancel" | "Confirm" | "DEFAULT" |
broker.send("a stored handle", "Ordr");
// @ts-expect-error says 'number' is not assignable to type 'string'
dialog.send("Order", { id: 1, dish: "soup" });
// @ts-expect-error says Expected 2-3 arguments, but got 1
dialog.send("Order");
// @ts-expect-error says is not assignable to parameter of type 'undefined'
dialog.send("Cancel", order);
// @ts-expect-error says '"Confirm"' is not assignable to type '"Cancel" | "Note" | "Order"'
dialog.sendMany([{ messageType: "Confirm" }]);
// @ts-expect-error says '"Confirm"' is not assignable to parameter of type '"Cancel" | "Note" | "Order"'
broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Confirm", { minutes: 1 });
// @ts-expect-error says '"Pantry"' is not assignable to type '"Counter" | "Kitchen" | "jobs"'
broker.beginDialog({ from: "Pantry", to: "Kitchen", contract: "Ordering" });
// @ts-expect-error says '"Ordering"' is not assignable to type '"Supply"'
broker.beginDialog({ from: "Kitchen", to: "Pantry", contract: "Ordering" });
// @ts-expect-error says { contract: "Ordering"; }
broker.beginDialog({ from: "Counter", to: "Kitchen" });
// @ts-expect-error says 'cc' does not exist in type 'Mail'
broker.enqueue("mail", { to: "ada", cc: "bob" });
// @ts-expect-error says 'number' is not assignable to type 'Mail'
broker.enqueueMany("mail", [1]);
// @ts-expect-error says '"kitchen"' is not assignable to parameter of type '"jobs" | "mail"'
broker.enqueue("kitchen", order);

// ── receiving ──

// @ts-expect-error says '"kichen"' is not assignable to parameter of type '"counter" | "error" | "jobs" | "kitchen" |
broker.receive("kichen");
for (const message of await broker.receive("kitchen")) {
  // @ts-expect-error says narrow by messageTypeName first
  broker.send(message, "Confirm", { minutes: 1 });
  // @ts-expect-error says '"Order"' is not assignable to parameter of type '"Confirm" | "Note"'
  if (message.messageTypeName === "Order") broker.send(message, "Order", order);
}
// @ts-expect-error: the kitchen never receives a Confirm.
broker.activate("kitchen", { Order() {}, Confirm() {} });
// @ts-expect-error: an annotation does not override the definitions.
export const dates: Message<Date>[] = await broker.receive("mail");
// @ts-expect-error: nor does one on a handler.
broker.activate("mail", (_: Message<Date>[]) => {});

// ── pending messages ──

// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
broker.pending("male");
// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
broker.outcomes("male");
// @ts-expect-error says 'result' does not exist
(await broker.outcome("mail", "id")).result;
// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
broker.cancel("male", {});
// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
broker.retryNow("male");
// @ts-expect-error says Expected 2-3 arguments, but got 1
broker.cancel("mail");
// @ts-expect-error says 'cc' does not exist on type 'Mail'
(await broker.pending("mail").first())?.body.cc;
// @ts-expect-error: only the broker has it.
broker.transaction((tx) => tx.retryNow("mail", {}));

// ── definitions ──

// @ts-expect-error says '"outbox"' is not assignable to type '"error" | "inbox"'
openBroker("app", { definitions: { queues: { inbox: {} }, services: { Peer: { queue: "outbox" } } } });
// @ts-expect-error says Did you mean '"Supply"'?
broker.define({ services: { Cellar: { queue: "pantry", contracts: ["Suply"] } } });
// @ts-expect-error says Tell is not among the messageTypes
defineBroker({ messageTypes: { Ask: "none" }, contracts: { Chat: { Tell: "any" } } });
// @ts-expect-error says a contract needs a message type that its initiator may send
defineBroker({ messageTypes: { Ask: "none" }, contracts: { Chat: { Ask: "target" } } });
// @ts-expect-error says archiv is not an option of a queue
defineBroker({ queues: { inbox: { retention: true, archiv: true } } });
// @ts-expect-error says contract is not an option of a service
defineBroker({ queues: { inbox: {} }, services: { Peer: { queue: "inbox", contract: true } } });
// @ts-expect-error says service is not an option of a priority
defineBroker({ priorities: { urgent: { level: 9, service: "Peer" } } });
// @ts-expect-error says servces is not a part of the definitions
defineBroker({ queues: {}, servces: {} });
const wider = await broker.define({ queues: { audit: {} } });
// @ts-expect-error: it lacks the queue.
broker satisfies typeof wider;

// ── the other entries ──

// @ts-expect-error says '"male"' is not assignable to parameter of type '"counter" |
watch(broker, (views) => views.count("male"));
// @ts-expect-error: a Mail is not a StoredRequest.
broker.activate("mail", replay());
// @ts-expect-error: no such queue.
handleSync(async () => broker, { queues: { male: () => {} } });
// @ts-expect-error says '"male"' is not assignable to type '"counter" |
registerBackgroundSync({}, broker, { queues: ["male"] });

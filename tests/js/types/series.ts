/** Where `repeat` is offered, and what the messages of a series tell. */
import type { Broker, Repeat } from "pocket-broker";
import { type Outbox, stage, type StagingStore } from "pocket-broker/outbox";
import { type Equal, is } from "./exact";
import { broker, type Shop } from "./shop";

declare const untyped: Broker;
declare const store: StagingStore;
declare const outbox: Outbox<Shop>;
declare const untypedOutbox: Outbox;
const mail = { to: "ada" };
const repeat: Repeat = { every: 900_000 };

await broker.enqueue("mail", mail, { key: "pills", repeat: { at: "08:00" } });
await broker.enqueue("jobs", null, { key: "night", repeat: { at: "02:00", weekdays: [1, 2, 3, 4, 5] as const } });
await broker.transaction((tx) => tx.enqueue("jobs", null, { key: "pull", repeat }));
await untyped.enqueue("anywhere", null, { key: "pull", repeat });

broker.activate("mail", ([_message]) => is<Equal<typeof _message.scheduledFor, Date | null>>());
untyped.activate("anywhere", (messages) => messages.map((message) => message.scheduledFor?.getTime()));
for await (const pending of broker.pending("mail")) {
  is<Equal<typeof pending.repeat, Repeat | null>>();
  if (pending.repeat?.at !== undefined) pending.repeat.weekdays?.includes(1);
}

await stage<Shop>(store, "mail", mail, { key: "pills", delay: 1 });
await outbox.enqueue("mail", mail, { key: "pills", delay: 1 });

// ── mistakes ──

// @ts-expect-error says is not assignable
broker.enqueue("jobs", null, { key: "pull", repeat: { at: "08:00", every: 1000 } });
// @ts-expect-error says is not assignable
broker.enqueue("jobs", null, { key: "pull", repeat: { every: 1000, weekdays: [1] } });
// @ts-expect-error says 'string' is not assignable to type
broker.enqueue("jobs", null, { key: "pull", repeat: "0 8 * * *" });
// @ts-expect-error says 'repeat' does not exist
broker.enqueueMany("jobs", [null], { key: "pull", repeat });
// @ts-expect-error says 'repeat' does not exist
stage(store, "jobs", null, { key: "pull", repeat });
// @ts-expect-error as for any mistake in `stage<Shop>`, the message lists the arguments of every queue
stage<Shop>(store, "mail", mail, { key: "pull", repeat });
// @ts-expect-error says 'repeat' does not exist
outbox.enqueue("mail", mail, { key: "pull", repeat });
// @ts-expect-error says 'repeat' does not exist
untypedOutbox.enqueue("jobs", null, { key: "pull", repeat });

/** What is inferred from definitions. Exported values also show that a library can emit declarations for them. */
import { MessageStatus, openBroker, SystemMessage, type, watch } from "pocket-broker";
import type {
  BodyOf, Broker, Conversation, Definitions, Handler, HandlerOf, Live, Message, NamesOf, PendingMessage, QueueBodyOf,
  Received, Selected, Sends, Transaction, Verbs, Views,
} from "pocket-broker";
import { replay, type ReplayResult, type StoredRequest } from "pocket-broker/http";
import { handleSync, registerBackgroundSync } from "pocket-broker/service-worker";
import { is, type Equal } from "./exact";
import { broker, dialog, order, shop, type Mail, type Order, type Shop } from "./shop";

type System = (typeof SystemMessage)[keyof typeof SystemMessage];

// ── names and bodies ──

is<Equal<typeof broker, Broker<Shop>>>();
is<Equal<NamesOf<Shop>["queue"], "counter" | "kitchen" | "pantry" | "mail" | "jobs" | "error">>();
is<Equal<NamesOf<Shop>["service"], "Counter" | "Kitchen" | "Pantry">>();
is<Equal<NamesOf<Shop>["contract"], "Ordering" | "Supply" | "DEFAULT">>();
is<Equal<NamesOf<Shop>["initiator"], "Counter" | "Kitchen" | "jobs">>();
is<Equal<NamesOf<Shop>["lane"], "mail" | "jobs">>();
is<Equal<[BodyOf<Shop, "Order">, BodyOf<Shop, "Cancel">, BodyOf<Shop, "Note">], [Order, undefined, any]>>();
is<Equal<QueueBodyOf<Shop, "mail">, Mail>>();
is<Equal<Sends<Shop, "Ordering", "initiator">, { Order: Order; Cancel: undefined; Note: any }>>();
is<Equal<Sends<Shop, "Ordering", "target">, { Confirm: { minutes: number }; Note: any }>>();

// ── sending ──

const id = await broker.send(dialog, "Order", order, { delay: 1 });
const ids = await broker.send([dialog, dialog.handle], "Cancel");
is<Equal<[typeof id, typeof ids], [string, string[]]>>();
await broker.send("a stored handle", "Confirm", { minutes: 1 });
await broker.sendMany(dialog, [{ messageType: "Order", body: order, headers: {} }, { messageType: "Cancel" }]);
await broker.moveConversation(dialog, dialog.handle);
await broker.enqueueMany("mail", [{ to: "ada" }]);
await broker.enqueue("jobs");
await (await broker.beginDialog({ from: "jobs", to: "a remote service" })).sendMany([{ body: 1 }]);
export const { handle } = dialog;
export const found = broker.conversation(handle);
export const reply = await broker.request({ from: "Counter", to: "Kitchen", contract: "Ordering" }, "Order", order);
is<Equal<typeof reply.messageTypeName, "Confirm" | "Note">>();

// ── receiving ──

is<Equal<Received<Shop, "kitchen">["messageTypeName"], "Order" | "Cancel" | "Note" | System>>();
is<Equal<Selected<Shop, "kitchen">["messageTypeName"], "Order" | "Cancel" | "Note" | "Confirm" | "Restock" | System>>();
is<Equal<Received<Shop, "mail">["body"], Mail>>();
is<Equal<Received<Shop, "jobs" | "error">, Message>>();
export const messages = await broker.receive("kitchen");
is<Equal<typeof messages, Received<Shop, "kitchen">[]>>();
export const rows = await broker.select("counter").toArray();
is<Equal<typeof rows, Selected<Shop, "counter">[]>>();
export const answers = await dialog.receive();
is<Equal<(typeof answers)[number]["messageTypeName"], "Confirm" | "Note" | System>>();
const named = [await broker.receive<Date>("kitchen"), await dialog.receive<any>()] as const;
is<Equal<typeof named, readonly [Message<Date>[], Message[]]>>();

broker.activate("kitchen", async ([message], tx) => {
  is<Equal<[typeof message, typeof tx], [Received<Shop, "kitchen">, Transaction<Shop>]>>();
  if (message.messageTypeName === "Order") await tx.send(message, "Confirm", { minutes: message.body.dish.length });
  if (message.messageTypeName === SystemMessage.Error) is<Equal<typeof message.body, { code: number; description: string }>>();
});
broker.activate("kitchen", {
  Order: ({ body }) => is<Equal<typeof body, Order>>(),
  [SystemMessage.DialogTimer]: (message, tx) => tx.send(message, "Restock", 1),
});
broker.activate("mail", { DEFAULT: ({ body }) => is<Equal<typeof body, Mail>>(), [SystemMessage.DialogTimer]: () => {} });
broker.activate<Date>("jobs", ([{ body }]) => is<Equal<typeof body, Date>>());
const sendMail: HandlerOf<Shop, "mail"> = ([{ body }]) => is<Equal<typeof body, Mail>>();
await broker.drain("mail", sendMail);

// ── pending messages ──

export const unsent = await broker.pending("mail", { key: 7 }).toArray();
is<Equal<typeof unsent, PendingMessage<Mail>[]>>();
for await (const { body } of broker.pending("mail")) is<Equal<typeof body, Mail>>();
const undeclared = [await broker.pending("jobs").toArray(), await broker.pending<Date>("jobs").toArray()] as const;
is<Equal<typeof undeclared, readonly [PendingMessage<any>[], PendingMessage<Date>[]]>>();
export const firstUnsent = await broker.transaction((tx) => tx.pending("mail").first());
is<Equal<typeof firstUnsent, PendingMessage<Mail> | undefined>>();
export const liveUnsent = watch(broker, (views) => views.pending("mail").toArray());
is<Equal<typeof liveUnsent, Live<PendingMessage<Mail>[]>>>();
for await (const { key, messageId } of broker.pending("mail")) await broker.retryNow("mail", { key, messageId });
const counts = [await broker.cancel("mail", { messageId: id }), await broker.retryNow("mail")] as const;
is<Equal<typeof counts, readonly [number, number]>>();
await broker.enqueue("mail", { to: "ada" }, { key: 7, replace: true, timeToLive: 1_000 });
await broker.enqueue("mail", { to: "ada" }, { after: [7, { queue: "jobs", key: "a" }] });
const ended = await broker.outcome<ReplayResult<Mail>>("jobs", "id");
if (ended.state === "done") is<Equal<typeof ended.result.body, Mail | null>>();
await broker.define({ queues: { bounded: { timeToLive: 1_000, maxLength: 10, keepOutcomes: 1 } } });
await broker.drain("mail", sendMail, { recoverability: { finally: "hold" } });

// ── without `initiates`, a service may be on either side ──

const chat = await openBroker("chat", {
  definitions: {
    messageTypes: { Ask: type<string>(), Tell: type<number>(), Wave: type<boolean>() },
    contracts: { Chat: { Ask: "initiator", Tell: "target", Wave: "any" } },
    queues: { inbox: {} },
    services: { Peer: { queue: "inbox", contracts: ["Chat"] } },
  },
});
chat.activate("inbox", {
  Ask: (message, tx) => tx.send(message, "Tell", message.body.length),
  Tell: (message, tx) => tx.send(message, "Ask", message.body.toFixed()),
  Wave: (message, tx) => tx.send(message, "Wave", message.body),
});

// ── typed values go where untyped ones, or ones with fewer definitions, are expected ──

export const wider = await broker.define({ queues: { audit: {} }, services: { Audit: { queue: "audit", contracts: ["Supply"] } } });
wider.activate("audit", { Restock: ({ body }) => is<Equal<typeof body, number>>() });
wider satisfies Broker<Shop>;
broker satisfies Broker & Verbs & Views & Verbs<Shop> & Views<Shop> & EventTarget;
dialog satisfies Conversation;
messages satisfies Message[];
await broker.transaction((tx) => tx satisfies Transaction & Verbs & Views);
declare const anyHandler: Handler;
broker.activate("kitchen", anyHandler);
broker.activate("mail", (_: Message<Mail>[], tx: Transaction) => tx.enqueue("anywhere"));
export const forget = <D extends Definitions>(typed: Broker<D>): Broker => typed;
const open = <const D extends Definitions>(definitions: D) => openBroker("app", { definitions });
const opened = await open(shop);
is<Equal<typeof opened, Broker<Shop>>>();

// ── the other entries ──

const live = watch(broker, async (views) => (await views.select("mail").first())?.body);
is<Equal<typeof live, Live<Mail | undefined>>>();
live.subscribe((mail) => is<Equal<typeof mail, Mail | undefined>>());
// How Svelte's tools type `$live`.
declare function storeValue<T>(store: { subscribe: (run: (value: T) => unknown, invalidate?: unknown) => unknown }): T;
const $live = storeValue(live);
is<Equal<typeof $live, Mail | undefined>>();
await new Promise<void>((resolve) => live.subscribe(resolve));
watch<number>(broker, (views) => views.count("mail"));
watch(broker, (views: Views) => views.stats());
const outbox = await openBroker("outbox", { definitions: { queues: { requests: { body: type<StoredRequest>() } } } });
outbox.activate("requests", replay());
await broker.drain("jobs", replay());
handleSync(() => openBroker("shop", { definitions: shop }), {
  queues: { jobs: replay(), mail: ([{ body }]) => is<Equal<typeof body, Mail>>() },
  recoverability: { finally: "hold" },
});
registerBackgroundSync({}, broker, { queues: ["mail"] });

// ── the record in a transaction ──

await broker.transaction(async (tx) => {
  const rows = await tx.retained({ group: dialog, reverse: true }).toArray();
  rows satisfies Selected<Shop, "counter">[];
  for (const row of rows) {
    if (row.status === MessageStatus.RetainedSent) is<Equal<typeof row.messageTypeName, "Order" | "Cancel" | "Note">>();
    else is<Equal<typeof row.messageTypeName, "Confirm" | "Note" | System>>();
    if (row.messageTypeName === "Order") is<Equal<[typeof row.body, typeof row.status], [Order, 3]>>();
    if (row.status === MessageStatus.RetainedSent) await tx.send(row, "Cancel");
  }
  // @ts-expect-error It needs a conversation or a group.
  tx.retained({ reverse: true });
});

/** Code that does not use inference. */
import { defineBroker, openBroker } from "pocket-broker";
import type {
  BeginDialog, BodyCodec, Broker, Conversation, ConversationRef, Definitions, Handler, Message, OpenOptions, OutgoingMessage, PendingMessage,
} from "pocket-broker";
import { is, type Equal } from "./exact";

declare const name: string, anything: any, codec: BodyCodec, definitions: Definitions, options: OpenOptions;
declare const begin: BeginDialog, outgoing: OutgoingMessage[], maybe: Definitions | undefined;

const broker = await openBroker(name, { codec });
const dialog = await broker.beginDialog(begin);
const messages = await broker.receive(name);
const unknowns = await dialog.receive<unknown>();
const defined = await broker.define({ services: { Late: { queue: "defined earlier", contracts: ["this too"] } } });
is<Equal<[typeof broker, typeof defined, typeof dialog], [Broker, Broker, Conversation]>>();
is<Equal<[typeof messages, typeof unknowns], [Message[], Message<unknown>[]]>>();
const pending = await broker.pending(name, { key: 7 }).toArray();
is<Equal<typeof pending, PendingMessage<any>[]>>();

const ids = [await broker.send(name, name), await broker.send(messages, name)] as const;
is<Equal<typeof ids, readonly [string, string[]]>>();
(await broker.send(anything, name)).toUpperCase();
await broker.sendMany(dialog, outgoing);
broker.activate(name, (batch) => { batch = batch.slice(1); });
broker.activate(name, { Any: (message, tx) => tx.send(message, name, message.body.field) });

export async function generic<B, Ref extends ConversationRef, N extends string>(to: Ref, type: N, body: B, handler: Handler<B>) {
  const id: string = await broker.send(to, type, body);
  const several: string[] = await broker.send([to], type, body);
  await broker.conversation(to).send(type, body);
  await broker.enqueue(type, body);
  await broker.request({ from: type, to: type, contract: type }, type, body);
  await broker.drain(type, handler);
  const received: Message<B>[] = await broker.receive<B>(type);
  const unsent: PendingMessage<B>[] = await broker.pending<B>(type).toArray();
  return [id, several, received, unsent];
}
export const open = <D extends Definitions>(all: D): Promise<Broker> => openBroker(name, { definitions: defineBroker(all) });
export const define = <D extends Definitions>(more: D): Promise<Broker> => broker.define(more);

// Definitions whose names are not all literal give an untyped broker.
const widened = { queues: { inbox: {} }, services: { Peer: { queue: "inbox", contracts: ["DEFAULT"] } } };
await (await openBroker(name, { definitions: widened })).enqueue(name);
await (await openBroker(name, { definitions: { queues: { [name]: {} } } })).enqueue(name);
await (await openBroker(name, { definitions: defineBroker(definitions) })).enqueue(name);
await (await openBroker(name, { definitions: maybe })).enqueue(name);
await (await openBroker(name, { definitions: anything })).enqueue(name);
await (await openBroker(name, { definitions: {} })).enqueue(name);
await (await openBroker(name, options)).enqueue(name);

const typed = await openBroker(name, { definitions: { queues: { inbox: {} } } });
const annotated: Broker = typed;
await (await annotated.define(definitions)).enqueue(name);
await (await typed.define(definitions)).enqueue(name);
const derived: Awaited<ReturnType<typeof openBroker>> = typed;
await derived.enqueue(name);
export const derivedOptions: Parameters<typeof openBroker>[1] = { definitions: widened };
export const derivedArguments: Parameters<Broker["enqueue"]> = [name, 1, { key: name }];

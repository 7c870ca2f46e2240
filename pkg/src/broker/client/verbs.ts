import { describe, flag, items, options as readOptions, text } from "../../shared/check.js";
import { checkSize, columnsOf, namePart, takeBodies, takeBody, type Body } from "./bodies.js";
import { checkFiles, unpack } from "../body/blobs.js";
import { receiveAlone, receiveIn } from "./codec-receive.js";
import { BegunConversation } from "./conversation.js";
import { reasonOf, rethrowOf, type Core } from "./core.js";
import { invalid, isOwn, refuse } from "../../shared/errors.js";
import { stagedSend, stagedValue, type StagedValue } from "../util/staged.js";
import { cancelFilter, retainedFilter } from "./filters.js";
import { deleteStagedBodies } from "./placeholders.js";
import { together, type Line } from "./line.js";
import { receivedMessages } from "./message-array.js";
import { checkSameInput, type StoredInput } from "./run-input.js";
import { idText, idTexts } from "../body/messages.js";
import { dialogOptions, endOptions, enqueueOptions, groupOptions, outgoing, receiveOptions, receiveOwnOptions, sendManyOptions, sendOptions, timerOptions, timerTimeout, type Enqueuing, type Receiving } from "./outgoing.js";
import type { None, Options, Passed } from "../wasm/checks.js";
import type * as Rust from "../wasm/generated.js";
import type { Batch, Page, RawBroker, RawEnqueue, RawFilter, RawTransaction, RawVerbs } from "../wasm/raw.js";
import type { RawRunAction } from "../wasm/raw-saga.js";
import { conversationHandle, groupOrHandle } from "./refs.js";
import type { Message, Rows } from "../types/messages.js";
import type { BeginDialog, Conversation, ConversationRef, EndOptions, EndResult, EnqueueOptions, GroupRef, MessageId, OutgoingMessage, ReceiveOptions, SendOptions, TimerOptions, Verbs } from "../types/verbs.js";
import { bodyKey, validate } from "./validation.js";
import type { ViewCalls } from "./views.js";

/** Whom the verbs go to: the broker, or a transaction that is open; a promise while that is being settled. Throws when there is nobody any more. */
export type Target = () => RawVerbs | Promise<RawVerbs>;

/** A call of `enqueue`, `enqueueMany`, `send` or `sendMany` whose arguments have been checked. */
export interface Storing {
  /** One for each message. */
  readonly bodies: readonly Body[];
  /** The staged record of a message. */
  record(body: unknown, index: number): StagedValue;
  readonly signal: AbortSignal | undefined;
  /** What `issue` has to wait for. */
  readonly ready: Promise<unknown> | undefined;
  /** Passes it to the engine. */
  issue(): Promise<Uint8Array>;
}

/** Issues a call in its turn, or stores its messages in another way. Resolves with their ids. */
export interface Storer { store(call: Storing): Promise<Uint8Array> }

/** What a Broker's or a Transaction's verbs need. */
export interface Route {
  readonly core: Core;
  /** Not a getter: V8 would keep the first one, and its broker, for ever. */
  readonly line: () => Line;
  readonly target: Target;
  readonly views: ViewCalls;
  /** What a conversation that is begun here speaks through. */
  readonly speaker: () => VerbCalls;
  readonly storer?: Storer | undefined;
  /** In a transaction: gives the promise that the application gets for a call. */
  readonly watch?: <T>(call: Promise<T>) => Promise<T>;
}

/** How a saga reaches the verbs of a broker or a transaction. */
export const VERBS: unique symbol = Symbol();

/** The methods of `VerbCalls` that a broker and a transaction both have. */
export const VERB_NAMES = [
  "beginDialog", "send", "sendMany", "enqueue", "enqueueMany", "receive", "beginConversationTimer", "moveConversation", "endConversation", "getGroupState", "setGroupState",
] as const;
export type ForwardedVerbs = Pick<VerbCalls, (typeof VERB_NAMES)[number]>;

const first = (ids: Uint8Array): string => idText(ids, 0);

/** Fails a call that stores bodies, and names the part at fault. IndexedDB does not say whether a File was the cause, so they are read here. */
function rejectBodies(error: unknown, bodies: readonly Body[], name: (index: number) => string): Promise<never> {
  if (!isOwn(error) || error.details["mayBeFile"] !== true) throw namePart(error, bodies, name);
  return Promise.all(bodies.map(({ value }, index) => checkFiles(value, name(index)))).then(() => Promise.reject(error));
}

/** The verbs. Arguments are read and bodies are cloned at the call; each call is one promise hop away from the wasm side. */
export class VerbCalls implements Verbs {
  readonly #route: Route;

  constructor(route: Route) {
    this.#route = route;
  }

  get broker(): string { return this.#route.core.name; }

  beginDialog(options: BeginDialog): Promise<Conversation> {
    return this.#call(() => {
      const dialog = dialogOptions(options);
      return this.#issue((raw) => raw.beginDialog(dialog)).then((begun) => new BegunConversation(begun, this.#route.speaker(), this.#route.views), rethrowOf(this.#route.core));
    });
  }

  send(to: ConversationRef, messageType: string, body?: unknown, options?: SendOptions): Promise<MessageId>;
  send(to: readonly ConversationRef[], messageType: string, body?: unknown, options?: SendOptions): Promise<MessageId[]>;
  send(to: ConversationRef | readonly ConversationRef[], messageType: string, body?: unknown, options?: SendOptions): Promise<MessageId | MessageId[]> {
    return this.#call(() => {
      const several = Array.isArray(to);
      const handles = several ? items(to, "to").map((ref, index) => conversationHandle(ref, `to[${index}]`)) : [conversationHandle(to, "to")];
      text(messageType, "messageType");
      const { headers, signal, when } = sendOptions(options);
      if (signal?.aborted) return Promise.reject(signal.reason);
      const target = this.#route.target();
      const taken = takeBody(this.#route.core, body, "body");
      checkSize(this.#route.core, taken, headers, () => "body");
      const late = validate(this.#route.core, "messageType", [messageType], [body], [taken], () => "body");
      const task = (raw: RawVerbs): Promise<Uint8Array> => {
        late?.check();
        return raw.send(handles, messageType, taken.value, taken.packing, taken.size, headers, when, signal);
      };
      const record = (value: unknown, index: number): StagedValue => stagedSend(handles[index] as string, messageType, value, { ...when, headers });
      // The engine refuses a list that is empty or has a handle twice.
      const mayStage = late === undefined && new Set(handles).size === Math.max(1, handles.length);
      return this.#store(target, task, mayStage, { bodies: handles.map(() => taken), record, signal, ready: together([late?.ready, taken.ready]) })
        .then<MessageId | MessageId[], never>(several ? idTexts : first, (error) => rejectBodies(reasonOf(this.#route.core, error, signal), [taken], () => "body"));
    });
  }

  sendMany(to: ConversationRef, messages: readonly OutgoingMessage[], options?: Omit<SendOptions, "headers">): Promise<MessageId[]> {
    return this.#call(() => {
      const handle = conversationHandle(to, "to");
      const { signal, when } = sendManyOptions(options);
      if (signal?.aborted) return Promise.reject(signal.reason);
      const list = outgoing(messages);
      const target = this.#route.target();
      const name = (index: number): string => `messages[${index}].body`;
      const given = list.map(({ body }) => body);
      const bodies = takeBodies(this.#route.core, given, name);
      for (const [index, body] of bodies.entries()) checkSize(this.#route.core, body, list[index]?.headers, () => name(index));
      const types = list.map(({ messageType }) => messageType);
      const late = validate(this.#route.core, "messageType", types, given, bodies, name);
      const columns = types.every((type) => type === types[0]) ? types[0] ?? "" : types;
      const headers = list.some((message) => message.headers !== undefined) ? list.map((message) => message.headers) : undefined;
      const task = (raw: RawVerbs): Promise<Uint8Array> => {
        late?.check();
        return raw.sendMany(handle, columns, ...columnsOf(bodies), headers, when, signal);
      };
      const record = (value: unknown, index: number): StagedValue => stagedSend(handle, types[index] as string, value, { ...when, headers: headers?.[index] });
      return this.#store(target, task, late === undefined, { bodies, record, signal, ready: together([late?.ready, ...bodies.map(({ ready }) => ready)]) })
        .then(idTexts, (error) => rejectBodies(reasonOf(this.#route.core, error, signal), bodies, name));
    });
  }

  enqueue(queue: string, body?: unknown, options?: EnqueueOptions): Promise<MessageId> {
    return this.#call(() => this.#enqueue(queue, [body], () => "body", enqueueOptions(queue, options, false)).then(first));
  }

  enqueueMany(queue: string, bodies: readonly unknown[], options?: Omit<EnqueueOptions, "dedupeId">): Promise<MessageId[]> {
    return this.#call(() => {
      if (!Array.isArray(bodies)) throw invalid("bodies", `must be an array of bodies, not ${describe(bodies)}`);
      return this.#enqueue(queue, items(bodies, "bodies"), (index) => `bodies[${index}]`, enqueueOptions(queue, options, true)).then(idTexts);
    });
  }

  #enqueue(queue: string, given: readonly unknown[], name: (index: number) => string, { raw: options, headers, signal }: Enqueuing): Promise<Uint8Array> {
    text(queue, "queue");
    if (signal?.aborted) return Promise.reject(signal.reason);
    const target = this.#route.target();
    const bodies = given.length === 1 ? [takeBody(this.#route.core, given[0], name(0))] : takeBodies(this.#route.core, given, name);
    if (headers !== undefined) for (const [index, body] of bodies.entries()) checkSize(this.#route.core, body, headers, () => name(index));
    const late = validate(this.#route.core, "queue", given.map(() => queue), given, bodies, name);
    const task = (raw: RawVerbs): Promise<Uint8Array> => {
      late?.check();
      const hasOwnValidation = this.#route.core.validators.has(bodyKey(queue));
      return raw.enqueue(queue, ...columnsOf(bodies), headers, { ...options, hasOwnValidation }, signal);
    };
    // The messages of one call do not replace each other.
    const record = (value: unknown, index: number): StagedValue => stagedValue(queue, value, { ...options, headers, ...(index > 0 && { replace: false }) });
    const issued = this.#store(target, task, late === undefined && options.repeat === undefined, { bodies, record, signal, ready: together([late?.ready, ...bodies.map(({ ready }) => ready)]) });
    this.#route.core.users.enqueuing(queue, given, () => issued.then(idTexts));
    return issued.then((ids) => ids, (error) => rejectBodies(reasonOf(this.#route.core, error, signal), bodies, name));
  }

  /** `mayStage` is false if only the engine can check the call, as for a queue that is unknown here. */
  #store(target: ReturnType<Target>, task: (raw: RawVerbs) => Promise<Uint8Array>, mayStage: boolean, call: Omit<Storing, "issue">): Promise<Uint8Array> {
    const { storer } = this.#route;
    if (storer === undefined || !mayStage || target instanceof Promise) return this.#route.line().run(target, task, call.ready);
    return storer.store({ ...call, issue: () => task(target) });
  }

  receive<B = any>(queue: string, options?: ReceiveOptions): Promise<Message<B>[]> {
    return this.#call(() => this.#receive(text(queue, "queue"), receiveOptions(options)));
  }

  /** In a transaction only. */
  getConversationGroup(queue: string, options: unknown): Promise<string | null> {
    return this.#call(() => {
      const name = text(queue, "queue");
      const { timeout, signal } = groupOptions(options);
      if (signal?.aborted) return Promise.reject(signal.reason);
      return this.#issue((raw) => (raw as RawTransaction).getConversationGroup(name, timeout, signal)).then((group) => group, (error) => { throw reasonOf(this.#route.core, error, signal); });
    });
  }

  /** In a transaction only. It is read in its place among the calls, but in a later microtask, so that a `first()` can come before. */
  retained<B = any>(filter: unknown): Rows<Message<B>> {
    let given: RawFilter | undefined;
    return this.#route.views.snapshot((token, isOne) => this.#call(() => {
      const all = given ??= retainedFilter(filter);
      const task = (raw: RawVerbs): Promise<Page<Batch>> => (raw as RawTransaction).retained(isOne() ? { ...all, limit: 1 } : all, token);
      return this.#route.line().run(this.#route.target(), task, Promise.resolve()).catch(rethrowOf(this.#route.core));
    }));
  }

  /** From the conversation's own queue. */
  receiveOwn<B = any>(conversation: string, options: unknown): Promise<Message<B>[]> {
    return this.#call(() => this.#receive("", receiveOwnOptions(options, conversation)));
  }

  beginConversationTimer(conversation: ConversationRef, timeout: number | null, options?: TimerOptions): Promise<void> {
    return this.#call(() => {
      const handle = conversationHandle(conversation);
      const ms = timerTimeout(timeout);
      const { name = "", body } = timerOptions(options);
      const target = this.#route.target();
      // What is cancelled needs no body. The whole of the DialogTimer's is packed, so that it is unpacked as any other.
      const given = ms === undefined || (name === "" && body === undefined) ? undefined : { name, body };
      const taken: Body = takeBody(this.#route.core, given, "options");
      return this.#route.line().run(target, (raw) => raw.beginConversationTimer(handle, ms, name, taken.value, taken.packing, taken.size), taken.ready)
        .then(nothing, (error) => rejectBodies(reasonOf(this.#route.core, error), [taken], () => "options"));
    });
  }

  moveConversation(conversation: ConversationRef, to: GroupRef): Promise<void> {
    return this.#call(() => {
      const handle = conversationHandle(conversation);
      const group = groupOrHandle(to, "to");
      return this.#issue((raw) => raw.moveConversation(handle, group, typeof to !== "string")).then(nothing, rethrowOf(this.#route.core));
    });
  }

  endConversation(conversation: ConversationRef, options?: EndOptions): Promise<EndResult> {
    return this.#call(() => {
      const handle = conversationHandle(conversation);
      const end = endOptions(options);
      return this.#issue((raw) => raw.endConversation(handle, end)).then(({ discarded, archived }) => ({ discarded, archived }), rethrowOf(this.#route.core));
    });
  }

  /** Of a delayed message; gives whether it waited. `read` reads the arguments, and gives the call. */
  change(read: () => (raw: RawVerbs) => Promise<boolean>): Promise<boolean> {
    return this.#call(() => this.#issue(read()).then((was) => was, rethrowOf(this.#route.core)));
  }

  /** In a transaction only. `afterCommit` takes what `broker.cancel` does after its own commit. */
  cancel(queue: unknown, filter: unknown, given: unknown, afterCommit: (task: () => unknown) => void): Promise<number> {
    return this.#call(() => {
      const { core } = this.#route;
      const [name, which, { running = false }] = [text(queue, "queue"), cancelFilter(filter), readOptions(given, "options", { running: flag })] as const;
      afterCommit(() => deleteStagedBodies(core, name));
      return this.#issue((raw) => (raw as RawTransaction).cancelPending(name, which, running)).catch(rethrowOf(core));
    });
  }

  getGroupState<T = any>(group: GroupRef): Promise<T | undefined> {
    return this.#call(() => {
      const id = groupOrHandle(group);
      return this.#issue((raw) => raw.getGroupState(id)).then((state) => decodedState(this.#route.core, state, id) as Promise<T | undefined>, rethrowOf(this.#route.core));
    });
  }

  setGroupState(group: GroupRef, state: unknown): Promise<void> {
    return this.#call(() => {
      const id = groupOrHandle(group);
      const target = this.#route.target();
      const taken: Body = takeBody(this.#route.core, state, "state");
      return this.#route.line().run(target, (raw) => raw.setGroupState(id, taken.value, taken.packing, taken.size), taken.ready)
        .then(nothing, (error) => rejectBodies(reasonOf(this.#route.core, error), [taken], () => "state"));
    });
  }

  /** A start with its input, or a signal with its value. */
  changeRun(saga: string, id: string, body: unknown, action: RawRunAction): Promise<boolean> {
    return this.#call(() => {
      const name = action.action === "start" ? "input" : "value";
      const target = this.#route.target();
      const taken: Body = takeBody(this.#route.core, body, name);
      const task = (raw: RawVerbs): Promise<boolean | StoredInput> => raw.changeRun(saga, id, { ...action, body: taken.value, packing: taken.packing, size: taken.size });
      return this.#route.line().run(target, task, taken.ready).then(
        (answer) => (typeof answer === "boolean" ? answer : checkSameInput(this.#route.core, id, taken, answer).then(() => false)),
        (error) => rejectBodies(reasonOf(this.#route.core, error), [taken], () => name));
    });
  }

  #receive(queue: string, receiving: Receiving): Promise<Message[]> {
    const { signal } = receiving;
    if (signal?.aborted) return Promise.reject(signal.reason);
    return this.#batches(queue, receiving).then(receivedMessages, (error) => { throw reasonOf(this.#route.core, error, signal); });
  }

  #batches(queue: string, receiving: Receiving): Promise<Batch[]> {
    const { core: { codec, raw: broker } } = this.#route;
    const line = this.#route.line();
    const target = this.#route.target();
    if (codec === undefined) return line.run(target, (raw) => raw.receive(queue, receiving.raw, receiving.signal));
    if (target === broker || target instanceof Promise) return receiveAlone(codec, line, target as RawBroker | Promise<RawBroker>, queue, receiving);
    return line.run(target, (raw) => receiveIn(codec, raw, queue, receiving));
  }

  #issue<T>(task: (raw: RawVerbs) => Promise<T>): Promise<T> {
    return this.#route.line().run(this.#route.target(), task);
  }

  /** What is wrong at the call itself rejects as well. */
  #call<T>(call: () => Promise<T>): Promise<T> {
    const { watch = (result) => result } = this.#route;
    try {
      return watch(call());
    } catch (error) {
      return watch(refuse(error));
    }
  }
}

function nothing(): void {}

export async function decodedState({ codec }: Core, { value, packing }: { value: unknown; packing: number }, group: string): Promise<unknown> {
  const stored = { body: value, packing, group };
  const state = await codec?.row(stored) ?? stored;
  return unpack(state.body, state.packing);
}

/** Fails to compile if the options or the result of a verb differ from those of Rust. @internal */
export type Checks = [
  None<Options<Omit<SendOptions, "headers" | "signal">, Rust.RawWhen>>,
  None<Options<Omit<EnqueueOptions, "headers" | "signal">, RawEnqueue>>,
  None<Options<Omit<ReceiveOptions, "signal"> & { activated?: boolean }, Rust.ReceiveOptions>>,
  None<Options<BeginDialog, Rust.BeginDialog>>,
  None<Passed<EndOptions, Omit<Rust.EndOptions, "automatic" | "request">>>,
  None<Passed<NonNullable<EndOptions["error"]>, Rust.EndError>>,
  None<Passed<Rust.EndResult, EndResult>>,
];

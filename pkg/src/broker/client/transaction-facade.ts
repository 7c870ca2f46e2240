import type { AttemptContext } from "../hooks/attempts.js";
import { refuseClone } from "./conversation.js";
import { DelayedCalls } from "./delayed.js";
import type { Transaction, Views } from "../types/broker.js";
import type { DelayedMessages } from "../types/delayed.js";
import type { BrokerStats, ConversationEndpoint, ConversationGroup, Message, QueueInfo, RetainedFilter, RowFilter, PendingRows, Rows } from "../types/messages.js";
import type { Outcome, OutcomeFilter } from "../types/outcomes.js";
import type { PendingFilter } from "../types/pending.js";
import type { BeginDialog, Conversation, ConversationRef, EndOptions, EndResult, EnqueueOptions, GroupId, GroupRef, MessageId, OutgoingMessage, ReceiveOptions, SendOptions, TimerOptions } from "../types/verbs.js";
import { VERBS, type VerbCalls } from "./verbs.js";
import { VIEWS, type ViewCalls } from "./views.js";
import { HOOKS } from "../../shared/symbols.js";
import type { Hooks } from "../hooks/hooks.js";

/** What the facade needs of its unit of work. */
interface Unit {
  readonly attempt: AttemptContext | undefined;
  noteReceived(queue: string, rows: Message[]): void;
  progress(progress: unknown): void;
  failMessage(message: unknown, error: unknown): void;
  afterCommit(task: () => unknown): void;
}

/** What `work` gets: the verbs, within the transaction, and the views. */
export class TransactionFacade implements Transaction {
  readonly signal: AbortSignal;
  readonly #verbs: VerbCalls;
  readonly #views: ViewCalls;
  readonly #conversations: ViewCalls;
  readonly #unit: Unit;

  /** `conversations`: the views of the conversations that are looked up here, which outlive the transaction. */
  constructor(signal: AbortSignal, verbs: VerbCalls, views: ViewCalls, conversations: ViewCalls, unit: Unit) {
    this.#unit = unit;
    this.signal = signal;
    this.#verbs = verbs;
    this.#views = views;
    this.#conversations = conversations;
    refuseClone(this);
  }

  /** Bound, so that it can be passed as an upload's callback. */
  get progress(): Transaction["progress"] { return (progress) => this.#unit.progress(progress); }

  fail(message: unknown, error: unknown): void { this.#unit.failMessage(message, error); }

  beginDialog(options: BeginDialog): Promise<Conversation> { return this.#verbs.beginDialog(options); }
  send(to: ConversationRef, messageType: string, body?: unknown, options?: SendOptions): Promise<MessageId>;
  send(to: readonly ConversationRef[], messageType: string, body?: unknown, options?: SendOptions): Promise<MessageId[]>;
  send(to: any, messageType: string, body?: unknown, options?: SendOptions): Promise<any> { return this.#verbs.send(to, messageType, body, options); }
  sendMany(to: ConversationRef, messages: readonly OutgoingMessage[], options?: Omit<SendOptions, "headers">): Promise<MessageId[]> { return this.#verbs.sendMany(to, messages, options); }
  enqueue(queue: string, body?: unknown, options?: EnqueueOptions): Promise<MessageId> { return this.#verbs.enqueue(queue, body, options); }
  enqueueMany(queue: string, bodies: readonly unknown[], options?: Omit<EnqueueOptions, "dedupeId">): Promise<MessageId[]> { return this.#verbs.enqueueMany(queue, bodies, options); }
  receive<B = any>(queue: string, options?: ReceiveOptions): Promise<Message<B>[]> {
    return this.#verbs.receive<B>(queue, options).then((rows) => {
      this.#unit.noteReceived(queue, [...rows]);
      return rows;
    });
  }
  cancel(queue: string, filter: PendingFilter, options?: { running?: boolean }): Promise<number> {
    return this.#verbs.cancel(queue, filter, options, (task) => this.#unit.afterCommit(task));
  }
  getConversationGroup(queue: string, options?: Parameters<Transaction["getConversationGroup"]>[1]): Promise<GroupId | null> { return this.#verbs.getConversationGroup(queue, options); }
  retained<B = any>(filter: RetainedFilter): Rows<Message<B>> { return this.#verbs.retained<B>(filter); }
  beginConversationTimer(conversation: ConversationRef, timeout: number | null, options?: TimerOptions): Promise<void> { return this.#verbs.beginConversationTimer(conversation, timeout, options); }
  moveConversation(conversation: ConversationRef, to: GroupRef): Promise<void> { return this.#verbs.moveConversation(conversation, to); }
  endConversation(conversation: ConversationRef, options?: EndOptions): Promise<EndResult> { return this.#verbs.endConversation(conversation, options); }
  getGroupState<T = any>(group: GroupRef): Promise<T | undefined> { return this.#verbs.getGroupState<T>(group); }
  setGroupState(group: GroupRef, state: unknown): Promise<void> { return this.#verbs.setGroupState(group, state); }

  select<B = any>(queue: string, filter?: RowFilter): Rows<Message<B>> { return this.#views.select<B>(queue, filter); }
  count(queue: string, filter?: RowFilter): Promise<number> { return this.#views.count(queue, filter); }
  pending(queue: string, filter?: PendingFilter): PendingRows<any> { return this.#views.pending(queue, filter); }
  outcomes<R>(queue: string, filter?: OutcomeFilter): Rows<Outcome<R>> { return this.#views.outcomes<R>(queue, filter); }
  queues(): Promise<QueueInfo[]> { return this.#views.queues(); }
  conversation(conversation: ConversationRef): ReturnType<Views["conversation"]> { return this.#conversations.conversation(conversation); }
  conversations(filter?: Parameters<Views["conversations"]>[0]): Rows<ConversationEndpoint> { return this.#views.conversations(filter); }
  groups(filter?: Parameters<Views["groups"]>[0]): Rows<ConversationGroup> { return this.#views.groups(filter); }
  stats(): Promise<BrokerStats> { return this.#views.stats(); }
  transmissionQueue(filter?: Parameters<Views["transmissionQueue"]>[0]): ReturnType<Views["transmissionQueue"]> { return this.#views.transmissionQueue(filter); }
  failed(filter?: Parameters<Views["failed"]>[0]): ReturnType<Views["failed"]> { return this.#views.failed(filter); }
  get delayed(): DelayedMessages { return new DelayedCalls(this.#views, this.#verbs); }
  archive(filter?: Parameters<Views["archive"]>[0]): ReturnType<Views["archive"]> { return this.#views.archive(filter); }

  get [VERBS](): VerbCalls { return this.#verbs; }

  get [VIEWS](): ViewCalls { return this.#views; }

  /** For `replay`. */
  get [HOOKS](): Hooks { return { attempt: this.#unit.attempt }; }

  get [Symbol.toStringTag](): string { return "Transaction"; }
}

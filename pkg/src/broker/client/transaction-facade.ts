import type { AttemptContext } from "../hooks/attempts.js";
import { refuseClone, type SpokenConversation } from "./conversation.js";
import { DelayedCalls } from "./delayed.js";
import type { Transaction } from "../types/broker.js";
import type { DelayedMessages } from "../types/delayed.js";
import type { Message, RetainedFilter, Rows } from "../types/messages.js";
import type { PendingFilter } from "../types/pending.js";
import type { ConversationRef, GroupId, ReceiveOptions } from "../types/verbs.js";
import { forward } from "./forward.js";
import { type ForwardedVerbs, VERB_NAMES, VERBS, type VerbCalls } from "./verbs.js";
import { type ForwardedViews, VIEW_NAMES, VIEWS, type ViewCalls } from "./views.js";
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

export interface TransactionFacade extends ForwardedVerbs, ForwardedViews {}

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
    if (!("send" in this)) TransactionFacade.#forward();
    refuseClone(this);
  }

  static #forward(): void {
    forward(TransactionFacade, VERB_NAMES, (tx) => tx.#verbs);
    forward(TransactionFacade, VIEW_NAMES, (tx) => tx.#views);
  }

  /** Bound, so that it can be passed as an upload's callback. */
  get progress(): Transaction["progress"] { return (progress) => this.#unit.progress(progress); }

  fail(message: unknown, error: unknown): void { this.#unit.failMessage(message, error); }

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

  conversation(conversation: ConversationRef): SpokenConversation { return this.#conversations.conversation(conversation); }
  get delayed(): DelayedMessages { return new DelayedCalls(this.#views, this.#verbs); }

  get [VERBS](): VerbCalls { return this.#verbs; }

  get [VIEWS](): ViewCalls { return this.#views; }

  /** For `replay`. */
  get [HOOKS](): Hooks { return { attempt: this.#unit.attempt }; }

  get [Symbol.toStringTag](): string { return "Transaction"; }
}

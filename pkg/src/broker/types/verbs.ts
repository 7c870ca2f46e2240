import type { Carried, Definitions } from "./definitions.js";
import type { ConversationEndpoint } from "./messages.js";
import type { Initiates, IsAny, NamesOf } from "./names.js";
import type { Dependency, Key } from "./pending.js";
import type { Inferred, Received, ReceivedOn } from "./receiving.js";
import type {
  DefaultContract, DialogOptions, EnqueueArguments, Outgoing, QueueBodyOf, Sendable, SendArguments, Sends, SendsOn, SentIds,
} from "./sending.js";

/** UUID of a conversation endpoint; opaque. Any string will do; one from a typed broker also knows what may be sent on it (S). */
export type Handle<S = any> = IsAny<S> extends true ? string : string & {
  /** For TypeScript only; absent at run time. */
  readonly "~sends"?: S;
};
/** UUID of a conversation group. */
export type GroupId = string;
/** UUID of a message. */
export type MessageId = string;

/** A handle, a Conversation, or a received message: `tx.send(message, "Reply", …)` answers it. */
export type ConversationRef = Handle | {
  /** Of a Conversation. */
  readonly handle: Handle;
} | {
  /** Of a received message or a row. */
  readonly conversationHandle: Handle;
};
/** A group's id, or a conversation in it by handle or object. A string is looked up as a handle first. */
export type GroupRef = GroupId | {
  /** Of a Conversation. */
  readonly handle: Handle;
} | {
  /** Of a received message or a row. */
  readonly conversationHandle: Handle;
};

/**
 * The verbs. On a Broker each call is a transaction of its own, and its promise settles after the commit. On a Transaction they
 * commit or roll back together, and a promise settles when the call is accepted.
 *
 * Beside the codes named at each verb any call may reject with InvalidArgument, Closed, Terminated, QuotaExceeded, StorageUnavailable,
 * StorageLost (`details.outcome` "unknown": look before you repeat it) or StorageCorrupt; those on a Transaction with TransactionClosed.
 */
export interface Verbs<D extends Definitions = any> {
  /** For TypeScript only; absent at run time. */
  readonly "~definitions"?: Carried<D>;

  /**
   * BEGIN DIALOG CONVERSATION. Nothing is sent and the target is not looked for yet.
   * Errors: ServiceNotFound, ContractNotFound, ConversationNotFound, GroupInvalid, InvalidLifetime.
   */
  beginDialog<From extends NamesOf<D>["initiator"], C extends Initiates<D, From> = DefaultContract<D, From>>(
    options: DialogOptions<D, From, C>,
  ): Promise<Conversation<Sends<D, C, "initiator">, Sends<D, C, "target">>>;

  /**
   * SEND ON CONVERSATION. The body is cloned at the call: later changes are not seen. Sends are stored in the order of the calls, awaited or not;
   * un-awaited ones share storage transactions. An array of distinct conversations sends to all or none, and gives one id for each.
   * While the page is being left, the broker stages the message, as for `enqueue`. One that the conversation then refuses moves to the error queue.
   * Errors: ConversationNotFound, InvalidState, MessageTypeNotFound, NotInContract, WrongDirection, ValidationFailed, NotCloneable,
   * MessageTooLarge, QueueDisabled (own queue off and retention on).
   */
  send<To extends ConversationRef | readonly ConversationRef[], N extends Sendable<SendsOn<D, To>>>(
    to: To, messageType: N, ...message: SendArguments<SendsOn<D, To>, N>
  ): Promise<SentIds<To>>;

  /** Many messages on one conversation, in order, all or none. Errors: as `send`; `details.index` of what is wrong with a body. */
  sendMany<To extends ConversationRef>(
    to: To, messages: readonly Outgoing<SendsOn<D, To>>[], options?: Omit<SendOptions, "headers">,
  ): Promise<MessageId[]>;

  /**
   * The short way in: no service, contract or dialog to set up. The messages of one `key` are received in their order, by one reader at a time over all tabs;
   * those of different keys side by side. Each key and priority is a lane: a conversation of the queue's own service that only the receiving
   * side has, with retention, group and timers as any other. END of a lane takes what was received of it, and what is unread begins the next one;
   * with `cleanup` it takes that as well. Nothing can be sent on a lane, and an empty one goes by itself, unless it has a group state.
   * If another message holds its `dedupeId`, nothing is stored, and the result is that message's id. A transaction checks again at its commit, which decides.
   * What the body has to be says the queue's option `body`.
   * While the page is being left, as in `pagehide` or as it is hidden, the broker stages the message, and the next broker of this name takes it. It then passes
   * `maxLength`, and a duplicate gets an id of its own. A codec must answer before the page has gone.
   * Errors: QueueNotFound, QueueFull, NotSupported (`replace` with a custom delayed store that has no `select`; `after` from or to a message in such a store), ValidationFailed, NotCloneable,
   * MessageTooLarge, Conflict (another tab has altered what the queue takes: enqueue it again).
   */
  enqueue<Q extends NamesOf<D>["lane"]>(queue: Q, ...message: EnqueueArguments<D, Q>): Promise<MessageId>;

  /** Many messages for one lane, in order; or, with `ordered: false`, for several. All or none. Errors: as `enqueue`. */
  enqueueMany<Q extends NamesOf<D>["lane"]>(
    queue: Q, bodies: readonly QueueBodyOf<D, Q>[], options?: Omit<EnqueueOptions, "dedupeId" | "repeat">,
  ): Promise<MessageId[]>;

  /**
   * RECEIVE: the next ready message, or with `top` several of one conversation group, conversation by conversation in order; [] when there are none.
   * On a Broker they are gone when this resolves (at most once): receive in a `transaction` to handle them safely.
   * Errors: QueueNotFound, QueueDisabled, ConversationNotFound, GroupNotFound.
   */
  receive<B = Inferred<D>, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
    queue: Q, options?: ReceiveOptions,
  ): Promise<Received<D, Q, B>[]>;

  /**
   * BEGIN CONVERSATION TIMER: a DialogTimer message on this side, once, `timeout` milliseconds after the call; the far side hears nothing of it. `receive` gives it
   * first, and a handler gets it in its turn. Replaces the timer of the same name, even if that has fired and is unread; null cancels it; END cancels all.
   * It survives a reload: what was due meanwhile comes when a broker is opened.
   * Errors: ConversationNotFound, InvalidState, TimerBeyondLifetime, GroupLocked, NotCloneable, MessageTooLarge.
   */
  beginConversationTimer(conversation: ConversationRef, timeout: number | null, options?: TimerOptions): Promise<void>;

  /**
   * MOVE CONVERSATION into another group of its service: what it has unread is received there from now on, and the group that it was the
   * last one in is gone with what it knew. The far side does not hear of it. A string `to` is looked up as a handle first (that conversation's
   * group is meant), then as a group; when it is neither, a group with that id is made. In a transaction both groups are held to its end.
   * Errors: ConversationNotFound, InvalidState (SO, CO, DI and ER can be moved), GroupInvalid (another service's, or on another queue), GroupLocked.
   */
  moveConversation(conversation: ConversationRef, to: GroupRef): Promise<void>;

  /**
   * END CONVERSATION. Cancels this side's timers and deletes its retained messages. Its unread and delayed messages go to the archive, and with `error` so do
   * those that await transmission. Errors: ConversationNotFound, InvalidState, InvalidEndError, GroupLocked.
   */
  endConversation(conversation: ConversationRef, options?: EndOptions): Promise<EndResult>;

  /**
   * What the application knows about a group, a saga's state say: one structured-clone value, read and written under the group's lock,
   * committed with the messages, gone with the group's last conversation. undefined when never set.
   * Errors: GroupNotFound, ConversationNotFound, GroupLocked.
   */
  getGroupState<T = any>(group: GroupRef): Promise<T | undefined>;
  /** See `getGroupState`. A key keeps its state while it has no messages, until you pass `undefined` or end its lane. Errors: GroupNotFound, ConversationNotFound, GroupLocked, NotCloneable, MessageTooLarge. */
  setGroupState(group: GroupRef, state: unknown): Promise<void>;
}

/** Options of BEGIN DIALOG. */
export interface BeginDialog<From extends string = string, Contract extends string = string, To extends string = string> {
  /** A service here. */
  from: From;
  /** A service here or a far one. */
  to: To;
  /** Default "DEFAULT". */
  contract?: Contract;
  /** Broker instance id of the far side, or "current" for this one. Default: as routed. */
  toBroker?: string | "current";
  /** Joins that conversation's group. At most one of the two. Default: a new group. */
  relatedConversation?: ConversationRef;
  /** Joins that group, or makes it. */
  relatedGroup?: GroupId;
  /** Milliseconds. When they are over, both sides get an Error (-8489) and send no more; both still have to END. Default: no limit. */
  lifetime?: number;
  /**
   * 1 to 128 characters. Gives the open conversation (SO, CO) that any tab began with the same `from`, `to`, `contract` and `reuse`, whatever the other
   * options; begins one when there is none. In a transaction that began one while another tab did too, the commit rejects with Conflict.
   */
  reuse?: string;
}

/**
 * A point in time: a Date, epoch milliseconds, ISO 8601 text with `Z` or an offset, or a Temporal value that has `epochMilliseconds`. Text without an
 * offset is refused.
 */
export type Instant = Date | number | string | {
  /** As in `Temporal.Instant`. */
  readonly epochMilliseconds: number;
};

/** Options of `send`, and without `headers` of `sendMany`. */
export interface SendOptions {
  /** Text by name, kept with the message; a number is stored as its decimal text. Headers count toward `maxMessageBytes`. The names that the error queue uses itself (`ExceptionInfo.…`, `FailedQ`, `TimeOfFailure`, `ProcessingEndpoint`, `Retries`) are refused, and so are `PocketBroker.Series` and `PocketBroker.ScheduledFor`. */
  headers?: Record<string, string | number>;
  /**
   * Milliseconds from the commit until it is sent, or comes into the queue; 0 is once the call has resolved. It takes its number then, as if sent then. What
   * can't go where it was to go then is in the error queue.
   */
  delay?: number;
  /** When to send it, in place of `delay`. An instant in the past means now. */
  deliverAt?: Instant;
  /**
   * Milliseconds from the commit, or from the end of the delay. After that the message reaches no handler, and moves to the error queue with
   * `exceptionType` "Expired". The conversation goes on without it. InvalidArgument if the other service is not in this broker. Default Infinity.
   */
  timeToLive?: number;
  /** Aborts until the storage transaction is issued: the call then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** Options of `enqueue`, and without `dedupeId` and `repeat` of `enqueueMany`. */
export interface EnqueueOptions extends SendOptions {
  /**
   * Messages with the same key, such as a record's id, are handled in order. A delayed message takes its place in its key when it falls due, not when it is
   * enqueued, so a later message can overtake it. At most 1 024 characters. Default: the whole queue is one lane, one message at a time over all tabs.
   */
  key?: Key;
  /**
   * Up to 64 keys. The message reaches no handler until the messages that they have pending now are done. If one of those is cancelled or discarded,
   * it goes on hold with a `lastError` that begins with "DependencyCancelled".
   */
  after?: Dependency | readonly Dependency[];
  /** Needs `key`. In the same commit, first removes the key's pending messages, in any state. A running message gets no further attempt. With `delay` this is a debounce. Default false. */
  replace?: boolean;
  /**
   * Milliseconds from the commit, or from the end of the delay and of the wait for `after`. After that the message reaches no handler, and moves to the error queue with
   * `exceptionType` "Expired". One that has gone on hold no longer expires. Infinity: it never expires. Default: the queue's `timeToLive`.
   */
  timeToLive?: number;
  /** Default true. false: any order, side by side in sixteen lanes of the broker's own choosing. Not together with `key`. */
  ordered?: boolean;
  /**
   * Repeats with this id are dropped while the message waits or runs, and for at least five minutes from its commit. Cancelling, discarding or replacing
   * the message frees the id, and its handler may use the id again on `tx`. At most 1 024 characters. Of one queue, whatever the key.
   */
  dedupeId?: Key;
  /** Repeats are dropped for exactly so many milliseconds from the commit, whether the message still waits or is done. Default: see `dedupeId`. */
  dedupeWindow?: number;
  /** 1 to 10, higher first, default 5. Each priority of a key is a lane of its own. */
  priority?: number;
  /**
   * Needs `key`. Makes the message a series: it enters the queue again and again, each time with a new id. A key has one series, so pass this at every
   * start of the app. With the same rule, the series keeps its next time, and takes this body. `delay` or `deliverAt` names the first occurrence of a new
   * series. Cancelling the key ends it. The call resolves with the id of the next occurrence.
   *
   * An occurrence is left out while an earlier one is not done. One that fails for good moves to the error queue. Not together with `after` or `dedupeId`,
   * and not for `stage`. Default: the message arrives once.
   */
  repeat?: Repeat;
}

/** The rule of a series. */
export type Repeat =
  | {
    /** The device's local time, from "00:00" to "23:59", with seconds if you like. */
    at: string;
    /** At least one. 1 is Monday, and 7 is Sunday. Default: every day. */
    weekdays?: readonly number[] | undefined;
    /** Not together with `at`. */
    every?: undefined;
  }
  | {
    /** Milliseconds from one occurrence to the next, at least 1 000. */
    every: number;
    /** Not together with `every`. */
    at?: undefined;
    /** Only with `at`. */
    weekdays?: undefined;
  };

/** One of the messages of `sendMany`. */
export interface OutgoingMessage {
  /** Default "DEFAULT". */
  messageType?: string;
  /** Any structured-clone value that the message type's validation accepts. Default: no body. */
  body?: unknown;
  /** As in {@link SendOptions}. */
  headers?: Record<string, string | number>;
}

/** Options of `receive`. */
export interface ReceiveOptions {
  /**
   * At most this many, 1 or more, whatever their size. Infinity: all that the one group has ready, up to 10 000 rows and 64 MiB.
   * Default: 1, or Infinity for a conversation's own `receive`.
   */
  top?: number;
  /** Only this conversation, in delayed retry or not, unless it is on hold. At most one of the two. */
  conversation?: ConversationRef;
  /** Only this group. Those of its conversations that are in delayed retry are passed over, as without a filter. */
  group?: GroupId;
  /** Milliseconds to wait for something to come; Infinity: until it comes. Absent or 0: do not wait. When the time is over the result is []. */
  timeout?: number;
  /** Aborts until the storage transaction is issued. */
  signal?: AbortSignal;
}

/** Options of `endConversation`. Without `error` and `cleanup` the far side gets an EndDialog. */
export interface EndOptions {
  /** END WITH ERROR: the far side gets an Error with it. */
  error?: {
    /** A whole number above 0. */
    code: number;
    /** 1 to 3 000 characters. */
    description: string;
  };
  /** END WITH CLEANUP: the far side is not told, and this side's unread, delayed and untransmitted messages are deleted instead of archived. */
  cleanup?: boolean;
  /** Archives every row of this side, with the retained ones and the Error that this call sends, until `purgeArchive`. Default: as the queue's `archive`. */
  archive?: boolean;
}

/** The DialogTimer's body is { name, body } when either is given, else undefined. */
export interface TimerOptions {
  /** At most 128 characters; each name is a timer of its own. Default "". */
  name?: string;
  /** Cloned at the call, as a message's. */
  body?: unknown;
}

/** What END has removed. */
export interface EndResult {
  /** Unread and delayed messages, and timers. */
  discarded: number;
  /** Rows that went to the archive: the unread and delayed messages, and what `archive` asked for. */
  archived: number;
}

/**
 * A conversation endpoint as it was begun; `info` has the present. One that a Transaction gave works in it while it is open, and on the broker
 * after the commit; after a rollback it is ConversationNotFound. It can't be sent or cloned: send its handle.
 * @typeParam S What this side may send, as message type → body: see {@link Sends}.
 * @typeParam R What the far side may send.
 */
export interface Conversation<S = any, R = any> {
  /** Names this endpoint. */
  readonly handle: Handle<S>;
  /** Shared by both sides. */
  readonly conversationId: string;
  /** The group on this side. */
  readonly groupId: GroupId;
  /** This side began it. */
  readonly isInitiator: boolean;
  /** The service on this side. */
  readonly service: string;
  /** The service at the other end. */
  readonly farService: string;
  /** The conversation's contract. */
  readonly contract: string;
  /** SEND on this conversation; see {@link Verbs.send}. */
  send<N extends Sendable<S>>(messageType: N, ...message: SendArguments<S, N>): Promise<MessageId>;
  /** See {@link Verbs.sendMany}. */
  sendMany(messages: readonly Outgoing<S>[], options?: Omit<SendOptions, "headers">): Promise<MessageId[]>;
  /** `receive` for this conversation only. Without `top`, it takes all messages that are ready. */
  receive<B = IsAny<R> extends true ? any : never>(
    options?: Omit<ReceiveOptions, "conversation" | "group">,
  ): Promise<ReceivedOn<S, R, B>[]>;
  /** See {@link Verbs.beginConversationTimer}. */
  beginTimer(timeout: number | null, options?: TimerOptions): Promise<void>;
  /** MOVE CONVERSATION; see {@link Verbs.moveConversation}. `groupId` still says where it was begun; `info` has the present. */
  moveTo(group: GroupRef): Promise<void>;
  /** END CONVERSATION; see {@link Verbs.endConversation}. */
  end(options?: EndOptions): Promise<EndResult>;
  /** The endpoint's row, or null when it is gone. */
  info(): Promise<ConversationEndpoint | null>;
}

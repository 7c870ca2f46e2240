import "./disposable.js";
import type { DropCause } from "./archive.js";
import type { Additions, Consistent, Extended } from "./consistent.js";
import type { Carried, Definitions, QueueOptions, ServiceChange } from "./definitions.js";
import type { DelayedDeliverySettings, DelayedMessages } from "./delayed.js";
import type { BrokerEvents } from "./events.js";
import type { Activation, ActivationOptions, HandlerOf } from "./activation.js";
import type { BrokerStats, ConversationEndpoint, ConversationGroup, ConversationState, FailedFilter, FailedMessage, Message, QueueInfo, RetainedFilter, RowFilter, PendingRows, Rows, TransmissionRow } from "./messages.js";
import type { Initiates, NamesOf } from "./names.js";
import type { Relay, RelaySource } from "./outbox.js";
import type { Outcome, OutcomeFilter } from "./outcomes.js";
import type { PendingFilter, Progress } from "./pending.js";
import type { Inferred, Received, Reply, Retained, Selected } from "./receiving.js";
import type { DefaultContract, DialogOptions, Sendable, SendArguments, Sends, SendsOn } from "./sending.js";
import type { Delivery, Route } from "./transmission.js";
import type { Conversation, ConversationRef, GroupId, Instant, MessageId, Verbs } from "./verbs.js";

/** Where the wasm comes from: its address, a response, its bytes, or a module that is compiled already. */
export type WasmSource = URL | string | Response | Promise<Response> | BufferSource | WebAssembly.Module;

/** Options of `openBroker`. */
export interface OpenOptions<D extends Definitions = Definitions> {
  /** Idempotent, as with `broker.define`. The names and bodies of the broker are typed from them. */
  definitions?: Consistent<D>;
  /** IndexedDB transaction durability. Default "strict": the browser is asked to flush before a promise resolves. */
  durability?: "strict" | "relaxed";
  /** Default "indexeddb". "memory": this Broker only, gone with it; for tests, and where there is no IndexedDB. */
  storage?: "indexeddb" | "memory";
  /**
   * The `instanceId` of the last visit, kept where eviction does not reach, such as your server. If the database has another, `storage-lost` fires.
   * Default: the id noted in localStorage, which reveals only a loss of IndexedDB alone.
   */
  lastInstanceId?: string | undefined;
  /** Of delayed delivery. */
  delayedDelivery?: DelayedDeliverySettings;
  /** Replaces the wall clock, for tests. Default: the wall clock. */
  clock?: Clock;
  /** Milliseconds that a verb waits for a group held by another before GroupLocked; Infinity: as long as it takes. Default 5 000. */
  lockTimeout?: number;
  /** The largest message, body and headers together, in bytes as estimated at the call. By default it is 128 MiB, and without a codec, Blobs may take 4 GiB more. */
  maxMessageBytes?: number;
  /** Encodes bodies and group state before they are stored, for encryption at rest. Fixed when the database is created, so if passphrases may change, use a random key and wrap it with `crypto.subtle.wrapKey`. Default: none. */
  codec?: BodyCodec;
  /** Where the wasm comes from, when the bundler's `new URL(..., import.meta.url)` won't do. */
  wasm?: WasmSource;
  /** Gives up opening: rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** Transforms the bodies that a broker stores. Calls may overlap. Each must settle, and must not wait for the broker, whose later calls wait for `encode`. It slows `receive`, so receive in batches. */
export interface BodyCodec {
  /** Names the format. Opening the database with another id, or without a codec, rejects with InvalidArgument. */
  readonly id: string;
  /** Turns a body into the bytes to store. It also gets group state, the `{ name, body }` of timers, and a string that checks the key. If it fails, the call rejects with NotCloneable and stores nothing, and a server's reply is requested again. */
  encode(body: unknown): Promise<Uint8Array>;
  /** Reverses `encode`. If it fails, the body stays stored. Calls reject with StorageCorrupt for one damaged body, which counts as a handler's failed attempt. If nothing decodes, they reject with StorageUnavailable, and `activate` fires `critical-error` and retries. The error's `cause` is what it threw. */
  decode(bytes: Uint8Array): Promise<unknown>;
}

/** A clock, for tests. Brokers of one database must be given the same object. */
export interface Clock {
  /** Epoch milliseconds. A clock that throws, or gives anything else, is replaced by the wall clock for that call. */
  now(): number;
  /**
   * Resolves after `ms` milliseconds: waits for a group go through it. `signal` is aborted when nobody waits any more. Without it, and when it
   * throws or rejects, waits run on real time. The time that opening a database may take is always real.
   */
  sleep?(ms: number, signal: AbortSignal): Promise<void>;
}

/**
 * Reading without locks, from what is committed. In a transaction, every view also sees its own changes, and can fail with the error that its commit would meet.
 *
 * A view reads only the records that it concerns, unless its comment says otherwise. But a filter with over 256 matches may also read the other failed,
 * delayed or archived messages, or the members of other groups.
 */
export interface Views<D extends Definitions = any> {
  /** For TypeScript only; absent at run time. */
  readonly "~definitions"?: Carried<D>;
  /**
   * SELECT: every status, in queuing order. Iterating reads pages of 256 rows or 4 MiB, each a snapshot; no row comes twice.
   * In a transaction, the rows are as if it had committed when the iteration began. Its own new rows get their final time, numbers and lane in the commit.
   * A filter with only a `messageType` or a `status` reads the whole queue.
   * Errors: QueueNotFound; in a transaction, the error that its commit would meet.
   */
  select<B = Inferred<D>, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
    queue: Q, filter?: RowFilter,
  ): Rows<Selected<D, Q, B>>;
  /** The number of rows of `select`. It leaves out delayed messages and those in the error queue: for all that are unsent, use `pending(queue).count()`. Errors: QueueNotFound. */
  count(queue: NamesOf<D>["queue"], filter?: RowFilter): Promise<number>;
  /**
   * The messages of the queue that are not done: first those in the error queue, then those in the queue, then the delayed ones. Works in `watch`.
   * For a saga's queue it reads every run's history, so use the saga's `list`.
   * Errors: QueueNotFound; NotSupported with a custom delayed store that has no `select`.
   */
  pending<B = Inferred<D>, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
    queue: Q, filter?: PendingFilter,
  ): PendingRows<Received<D, Q, B>["body"]>;
  /** How the queue's enqueued messages have ended, oldest first. Works in `watch`. Errors: QueueNotFound; InvalidArgument without `keepOutcomes`. */
  outcomes<R = unknown>(queue: NamesOf<D>["queue"], filter?: OutcomeFilter): Rows<Outcome<R>>;
  /** Every queue, "error" included, by name. */
  queues(): Promise<QueueInfo[]>;
  /** Looks nothing up: a handle without a conversation shows when it is used. */
  conversation<Ref extends ConversationRef>(
    conversation: Ref,
  ): Pick<Conversation<SendsOn<D, Ref>>, "handle" | "send" | "sendMany" | "receive" | "beginTimer" | "moveTo" | "end" | "info">;
  /**
   * The endpoints that are here, of both sides. What of `filter` is absent matches any. It reads all conversations, unless the filter has a `group`, or
   * the `conversationId` of a conversation that version 0.6.0 or later has begun.
   */
  conversations(filter?: {
    /** The endpoint's own service. */
    service?: string;
    /** The endpoint's state. */
    state?: ConversationState;
    /** In this group. */
    group?: GroupId;
    /** Both sides of this conversation, as far as they are here. */
    conversationId?: string;
    /** Begun before this instant: a Date, or epoch milliseconds. */
    createdBefore?: Instant;
  }): Rows<ConversationEndpoint>;
  /** Conversation groups and who holds them. Those that conversations were put into come first. It reads all conversations, even with a filter. */
  groups(filter?: {
    /** Of this service. */
    service?: string;
  }): Rows<ConversationGroup>;
  /**
   * The failed messages, in the order in which they came to the error queue: "error", and those that `delayedDelivery.errorQueue` names or named. Then those that handlers
   * have left on hold, oldest first, which are still in their queue. What could not be read has 0 `attempts`, and the body `{ store, key, record, bodies }`:
   * the record as it was, and the large bodies that belonged to it, each with its number. It also lists the messages that a transport has refused, and
   * those that this tab's handlers have skipped because its definitions lack their type.
   */
  failed(filter?: FailedFilter): Rows<FailedMessage>;
  /** What waits for its time, to look at, cancel and reschedule. */
  readonly delayed: DelayedMessages;
  /** What was sent and has not arrived, and why. */
  transmissionQueue(filter?: {
    /** Only what this endpoint sent. */
    conversation?: ConversationRef;
  }): Rows<TransmissionRow>;
  /** What this Broker has done, and what the database holds: counters and a few short reads. Only the messages on hold are counted one by one. */
  stats(): Promise<BrokerStats>;
  /**
   * The messages that `archive: true` has kept, and those that the broker has dropped, in the order in which they were archived.
   * With `archive: true`, a side's rows stay until `purgeArchive`. Otherwise its dropped messages are deleted after 30 days.
   * `after` gives the rows that were archived after the one with that queuingOrder, or all if the list no longer has that row.
   * A filter with only a `messageType`, a `status` or a time reads the whole archive.
   */
  archive(filter?: RowFilter & {
    /** From this queue. */
    queue?: string;
    /** Of this conversation, both sides. */
    conversationId?: string;
    /** With a `messageEnqueueTime` from this instant on, whenever they were archived. */
    enqueuedSince?: Instant;
    /** With a `messageEnqueueTime` before this instant. */
    enqueuedBefore?: Instant;
  }): Rows<Message & {
    /** Why the broker dropped the message. null: it did not, and the row is here because of `archive: true`. */
    cause: DropCause | null;
    /** When it was archived. */
    archivedAt: Date;
    /** The queue of the service that had it: the sender's if `status` is 3 or 4, and otherwise the receiver's. */
    queue: string;
    /** The service that sent it. */
    fromService: string;
  }>;
}

/**
 * What `work` of `broker.transaction` gets. The commit waits for its calls. If one is refused and nothing catches that, the transaction fails with the refusal.
 *
 * A view or `cancel` usually goes on from the state that the last one has computed. It first runs all earlier calls again in these cases:
 *
 * - A second has passed since the last view, or `fail` was called.
 * - Another commit has changed the queues of those calls, a delayed message or an outcome.
 * - `stats`, or a view of conversations or groups, has followed calls on enqueued messages.
 */
export interface Transaction<D extends Definitions = any> extends Verbs<D>, Views<D> {
  /** For TypeScript only; absent at run time. */
  readonly "~definitions"?: Carried<D>;
  /**
   * Locks the next group of the queue that has something to receive and that nobody holds yet, this transaction included, until the transaction
   * ends. Nothing is received. null: there is none, or none came within `timeout` (milliseconds; absent: do not wait; Infinity: until one comes).
   * Errors: QueueNotFound, QueueDisabled, TransactionClosed; an abort of `signal` rejects with its reason.
   */
  getConversationGroup(queue: NamesOf<D>["queue"], options?: {
    /** How long to wait, in milliseconds. */
    timeout?: number;
    /** Ends the waiting. */
    signal?: AbortSignal;
  }): Promise<GroupId | null>;
  /**
   * What a conversation or group has received (status 0) and sent (status 3), in queuing order, as if this transaction had committed at the time of the call.
   * Later calls don't change the result. A row that this transaction has sent gets its final time and numbers in the commit, which also applies the queue's
   * retention limits. A conversation that this side has ended has no rows.
   * It locks the group. If the transaction ends one of these conversations, and others have sent on it since the call, the commit fails with Conflict.
   * It reads all rows at once, except that `tx.retained(filter).first()` stops at the first. Other rows of that list are then read when you ask for them,
   * which needs the open transaction and shows what others have committed meanwhile.
   * Errors: InvalidArgument if the queue has no `retention`; GroupNotFound if `group` is a conversation that has ended; GroupLocked; TransactionClosed.
   */
  retained<B = Inferred<D>>(filter: RetainedFilter): Rows<Retained<D, B>>;
  /**
   * `broker.cancel` in this transaction. It also finds what the transaction has enqueued so far, but not what it has received or enqueues later.
   * The commit removes what matches then, and fails with Conflict if that is less than this call has counted. Later receives of this transaction
   * pass over the keys that it has changed. Errors: as `broker.cancel`; TransactionClosed.
   */
  cancel(queue: NamesOf<D>["queue"], filter: PendingFilter, options?: {
    /** Also removes a message whose handler is running, in any tab. */
    running?: boolean;
  }): Promise<number>;
  /** Aborted when it can no longer commit: its own signal, a failure of `work`, `close`, a lost lock, a cancelled message, a page that is put away or frozen. Hand it to fetch. */
  readonly signal: AbortSignal;
  /**
   * Tells every tab how far this attempt at its messages is, through the event "progress" and `pending`. It may be called at any rate.
   * A `loaded` above that of all earlier attempts resets the count of attempts that were cut off, so reloads never fail a job that advances.
   * In a saga's step, each call starts the step's `timeout` again.
   * Errors: throws InvalidArgument.
   */
  progress(progress: Pick<Progress, "loaded"> & Partial<Progress>): void;
  /**
   * In a handler: fails one of its messages, as if a handler of that message alone had thrown `error`. The others are done in the same commit, except
   * the later messages of its key or conversation, which come again after it. If the handler throws afterwards, the call has no effect.
   * All other calls on the transaction still commit, so make none for a failed message. If you make any, fail those later messages too. Otherwise the
   * batch is split as after an error, so that no call commits twice.
   * Errors: throws InvalidArgument if the handler did not get this message; TransactionClosed.
   */
  fail(message: Pick<Message, "messageId"> | MessageId, error: unknown): void;
}

/**
 * An open broker. Its calls are transactions of their own; `transaction` joins several.
 * @typeParam D Its definitions, as in `Broker<typeof shop>`. Without it every name is a string and every body `any`.
 */
export interface Broker<D extends Definitions = any> extends Verbs<D>, Views<D>, EventTarget, AsyncDisposable {
  /** For TypeScript only; absent at run time. */
  readonly "~definitions"?: Carried<D>;
  /** The name that it was opened by, which is that of its IndexedDB database. */
  readonly name: string;
  /** UUID made when the database was created: another one than last time means that the browser threw the data away. */
  readonly instanceId: string;

  /**
   * Adds message types, contracts, queues, services and priorities, all or none. Resolves with this same broker, typed with the additions.
   * If that changes the definitions, every waiting call reads again.
   * Errors: DefinitionConflict, MessageTypeNotFound, ContractNotFound, QueueNotFound.
   */
  define<const More extends Definitions>(definitions: Additions<D, More>): Promise<Broker<Extended<D, More>>>;
  /** ALTER QUEUE. Errors: QueueNotFound. */
  alterQueue(name: NamesOf<D>["queue"], options: QueueOptions): Promise<void>;
  /**
   * DROP QUEUE, and its implicit service with it. Errors: QueueNotFound; InUse while another service is on it, while conversations of its
   * implicit service, or Errors of a dropped service that are yet to be transmitted, are left, or while a priority names it; InvalidArgument for "error".
   */
  dropQueue(name: NamesOf<D>["queue"]): Promise<void>;
  /**
   * ALTER SERVICE. `queue`: the service goes there with every row, conversation and group that it has; what waited because the old queue was off
   * comes in if the new one is on. `addContracts`, `dropContracts`: for new conversations; those that the service takes part in go on. What it has
   * already, or has no more, is no error. `define` wants to be told the new queue and contracts from then on.
   * Errors: ServiceNotFound, QueueNotFound, ContractNotFound, InvalidArgument (a queue's implicit service goes with its queue).
   */
  alterService(name: NamesOf<D>["service"], change: ServiceChange): Promise<void>;
  /**
   * DROP SERVICE: its conversations end, and their unread and unsent messages go to the archive; the far sides get an Error with code −8470. In one
   * transaction, which reads the conversations of all services. Errors: ServiceNotFound, GroupLocked; InUse while a priority names the
   * service; InvalidArgument (a queue's implicit service goes with its queue).
   */
  dropService(name: NamesOf<D>["service"]): Promise<void>;

  /**
   * Commits when `work` resolves, rolls back when it rejects (and rejects with the same reason). A `Response` that is not ok counts as a rejection. `work` may await
   * anything, fetch included: locks are held meanwhile, no IndexedDB transaction is. An abort of `signal` rolls back
   * and rejects with its reason; once the commit is on its way the call settles with its outcome.
   * Errors of the commit: those of its verbs, TransactionClosed when another reader was faster; when the page was put away or frozen
   * meanwhile (`details.reason` "suspended"); when the tab had sent no heartbeat for 150 s and another one has taken over its lock ("robbed");
   * when a message that it has received was cancelled ("cancelled").
   */
  transaction<T>(work: (tx: Transaction<D>) => Promise<T> | T, options?: {
    /** Rolls back. Default: none. */
    signal?: AbortSignal;
  }): Promise<T>;

  /**
   * Service Broker's activation: readers start while there is work, up to `maxReaders`, each with messages of one group, or with `acrossKeys` of many, and a transaction of its own,
   * which commits when `handler` has resolved. Several tabs that activate one queue share the work; only one attempt at a message commits. What a failure means
   * is `recoverability`. Errors, of `done`: QueueNotFound, Closed. A queue that is off, or whose `activation` is, is waited for.
   * If this tab's definitions have contracts but lack a message's type, it skips that conversation, which then costs each receive one index entry.
   */
  activate<B = Inferred<D>, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
    queue: Q, handler: HandlerOf<D, NoInfer<Q>, B>, options?: ActivationOptions,
  ): Activation;
  /**
   * Handles what is ready now as `activate` would, then resolves, without waiting for delayed retries: for service workers and tests. Resolves with the
   * number of messages that were handled and that failed for now, and of those that are still ready. Errors: QueueNotFound, and
   * those of the store while it looks for messages. A commit that the store fails ends it early: with `critical-error`, and the rest in `remaining`.
   */
  drain<B = Inferred<D>, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
    queue: Q, handler: HandlerOf<D, NoInfer<Q>, B>, options?: ActivationOptions,
  ): Promise<{
    /** Messages whose transactions committed. */
    handled: number;
    /** How often a message was postponed, was left for a later retry or failed for good. A message that is tried again in the same call can count twice. */
    failed: number;
    /** Messages in the queue now, whether they are ready or wait for a retry. */
    remaining: number;
  }>;
  /**
   * Begins a dialog, sends one message, waits for the first answer and ENDs. Errors: Timeout after `timeout` milliseconds (default 30 000); RemoteError when
   * the answer is an Error or comes in one commit with one, or the far side ends without an answer; InvalidArgument for `reuse`; those of `beginDialog` and `send`.
   * An abort of `signal` rejects with its reason. After a Timeout or an abort, the far side may still handle the message.
   * If the far side has a handler, the broker ends that side too, once it has handled the message.
   * It holds the dialog's group while it waits, so no handler gets the answer, unless this tab closes or is frozen.
   */
  request<
    From extends NamesOf<D>["initiator"],
    C extends Initiates<D, From> = DefaultContract<D, From>,
    N extends Sendable<Sends<D, C, "initiator">> = Sendable<Sends<D, C, "initiator">>,
  >(dialog: DialogOptions<D, From, C> & {
    /** How long to wait, in milliseconds. Default 30 000. */
    timeout?: number;
    /** Gives up waiting, and ENDs. */
    signal?: AbortSignal;
  }, messageType: N, ...message: SendArguments<Sends<D, C, "initiator">, N>): Promise<Reply<D, C>>;

  /**
   * Tells the broker of a staging store. It remembers the store until `deleteBroker`, which empties it. From now on, every tab and worker that has the broker
   * open moves the records that `stage` commits there into their queues, each exactly once and in order, and each call first waits for that.
   * If the store gives no answer for 5 seconds, as while one of your transactions holds it, calls go on without what it holds.
   *
   * If the database does not exist, the relay waits for it and logs a warning. Failures, such as a database without that store, are retried, and
   * reported by `critical-error`. Errors: InvalidArgument; of `done`: Closed.
   * @param source Default: the store of `openOutbox(broker.name)`.
   */
  relay(source?: RelaySource): Relay;

  /**
   * Resolves when the message has an outcome, whichever tab ends it. After waiting for a second, it reads the queue once, as far as the message.
   * Errors: InvalidArgument, after about a second, if the message is neither staged nor pending and has no outcome any more; Timeout, Closed, and those of `outcomes`. An abort of `signal` rejects with its reason.
   */
  outcome<R = unknown>(queue: NamesOf<D>["queue"], messageId: MessageId, options?: {
    /** How long to wait, in milliseconds. Default Infinity. */
    timeout?: number;
    /** Gives up waiting. */
    signal?: AbortSignal;
  }): Promise<Outcome<R>>;
  /**
   * Removes matching enqueued messages in any state, in one commit; {} means all. Without `running`, a message whose handler is running is not
   * counted: its attempt may commit, but there is no other. The call never waits for a handler. Resolves with the number removed.
   * By `messageId`, it also removes a timer whose handler has failed, and for such an EndDialog or Error it ends this side of the conversation.
   * Without `state`, it also cancels, but does not count, what is staged in a store that has never been given to `relay`.
   * Errors: as `pending`; InvalidArgument for a field without a value.
   */
  cancel(queue: NamesOf<D>["queue"], filter: PendingFilter, options?: {
    /** Also removes a message whose handler is running, in any tab: its `tx.signal` aborts, and its commit is refused. A server may still apply its request. */
    running?: boolean;
  }): Promise<number>;
  /**
   * Makes matching "retrying" and "failed" messages ready, and ends the queue's back-off and `Retry-After` pauses in every tab. "delayed" ones stay.
   * With `messageId`, `replay` sends a request that names no user as the last user that it has seen, instead of waiting for an earlier one.
   * Default: all. Resolves with the number made ready. Errors: QueueNotFound.
   */
  retryNow(queue: NamesOf<D>["queue"], filter?: PendingFilter): Promise<number>;
  /**
   * Gives a "failed" message another body and retries it as `retryNow` does, in one commit. The body is validated as by `enqueue` or `send`. A message on hold
   * keeps its place, and those that wait for it go on waiting. Resolves with false if the message is no longer failed, so of two calls one wins.
   * It keeps its id, and gets a new value in the header `HttpRetryKey`, which `replay` and `httpTransport` send as its idempotency key.
   * Errors: QueueNotFound, ValidationFailed, MessageTooLarge, NotCloneable; InvalidState if its conversation has ended; InvalidArgument if `body` is undefined.
   * @param queue Where it has failed. For a row of `failed()`, that is its `failedQueue`.
   */
  retryWith<Q extends NamesOf<D>["queue"]>(queue: Q, messageId: MessageId, body: Received<D, Q>["body"]): Promise<boolean>;
  /**
   * Moves messages from the error queue back to where they failed, ahead of the others there, under their old ids and numbers. Default: all. What was ENDed
   * or dropped meanwhile stays, with an event "message-failed"; so does what could not be read. Those on hold are
   * retried in their place. Resolves with the number of messages moved or retried.
   * Errors: InvalidArgument for a field without a value, unless `messageId` has one.
   */
  returnToSource(filter?: FailedFilter): Promise<number>;
  /** Deletes the messages that `failed` lists, except the stuck runs of sagas; {} means all. Resolves with their number. Errors: as `returnToSource`. */
  discardFailed(filter: FailedFilter): Promise<number>;
  /** Deletes archive rows older than `before`; resolves with their number. */
  purgeArchive(before: Instant): Promise<number>;

  /**
   * Where messages for far services go: those for `service`, or with "*" those for every one without a route of its own. Nothing of a route is stored: give
   * it again after a reload, in each window and worker that is to transmit; rows wait until then. One of the contexts that have a route transmits by it.
   * Dispose it, or `remove`, to take it back: calls under way are not waited for, and what they were about is handed over again by another one.
   * Errors: InvalidArgument; AlreadyExists when this Broker has a route for the service.
   */
  route(route: Route): Promise<AsyncDisposable & {
    /** Takes it back. */
    remove(): Promise<void>;
  }>;
  /**
   * Hands what arrived from outside to the broker: an Envelope, or an array of them. One {@link Delivery} per envelope, in order, after the commit. Whatever else it
   * is given is refused by name, never thrown, does nothing, and fires "message-dropped". What comes twice or out of turn is sorted out here; what the store
   * can't keep now is "later". spec/wire.md has the envelope, and what each Delivery means.
   * Errors: Closed; InvalidArgument for a `context` that is none.
   */
  deliver(envelopes: unknown, context?: {
    /** The peer's broker id, where the transport has proved it: envelopes that say they are another's are refused. */
    from?: string;
  }): Promise<Delivery[]>;
  /**
   * One full attempt to transmit what waits now, what has failed before included. Where another context transmits it is waited for; one that does not answer
   * for 5 s is replaced. Resolves with the number of messages that have left and of those that are still in the transmission queue. Errors: those of the store.
   * An abort of `signal` rejects with its reason; the attempt goes on.
   */
  transmit(options?: {
    /** Gives up waiting. */
    signal?: AbortSignal;
  }): Promise<{
    /** Messages that have left, or were accepted by a transport. */
    sent: number;
    /** Messages in the transmission queue. */
    remaining: number;
  }>;

  /**
   * Does what is due now: delayed messages, timers, lifetimes and transmissions; waits after a failure end, ids of `enqueue` expire, and retained rows that are too old go. Resolves with the number of messages that came of it. The same happens by itself, in every context
   * with an open broker; each row is done once. It does not wait longer than 5 s for a `delayedDelivery.store` to take what is sent. Errors: StorageCorrupt, after everything else that is due.
   */
  poll(): Promise<number>;

  /** Stops the poller, rolls open transactions back, lets running commits finish, leaves no timer, lock or channel behind. Idempotent. */
  close(): Promise<void>;

  /** Listens to one of {@link BrokerEvents}: `event.detail` has its shape. */
  addEventListener<K extends keyof BrokerEvents>(type: K, listener: (event: CustomEvent<BrokerEvents[K]>) => unknown, options?: AddEventListenerOptions | boolean): void;
  /** As every EventTarget has it. */
  addEventListener(type: string, listener: EventListenerOrEventListenerObject | null, options?: AddEventListenerOptions | boolean): void;
}

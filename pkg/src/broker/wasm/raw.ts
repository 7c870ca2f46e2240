// The lower side: the classes that the wasm exports, and what crosses the boundary. Times are epoch milliseconds.
// The fields come from generated.ts. checks.ts compares it with the types that are written by hand.
import type { Offer } from "../hooks/hooks.js";
import type { Staged, StagedValue } from "../util/staged.js";
import type { Reason } from "../types/pending.js";
import type { BrokerError } from "../../shared/errors.js";
import type { BrokerEvents } from "../types/events.js";
import type { StandardSchemaV1 } from "../types/definitions.js";
import type { Outcome } from "../types/outcomes.js";
import type { BrokerStats, Message } from "../types/messages.js";
import type { RawActivation, RawActivationOptions, RawBackoffs, RawHandler } from "./raw-activation.js";
import type { RawRunAction, RawSagas } from "./raw-saga.js";
import type * as Rust from "./generated.js";

export type {
  Assessment as RawAssessment, BeginDialog as RawBeginDialog, ConversationInfo as RawConversation, DelayedFilter as RawDelayedFilter, Dependency as RawDependency,
  EndOptions as RawEnd, Endpoint as RawEndpoint, EndpointFilter as RawEndpointFilter, PendingFilter as RawOutcomeFilter,
  PriorityRule as RawPriority, RawHistory, RawObstacles, RawReport, RawTransmissionRow, RawWhen, ReceiveOptions as RawReceive,
  ServiceChange as RawServiceChange, ServiceOptions as RawService, Thrown as RawThrown, Validation as RawValidation,
} from "./generated.js";
export type { Recoverability as RawRecoverability } from "../types/activation.js";

/** `T` with more exact types for some fields, such as those that are only a string or an `Opaque` in Rust. */
type Narrow<T, Fields extends { [K in keyof Fields]: K extends keyof T ? Narrowable<T[K]> : never }> = {
  [K in keyof T]: K extends keyof Fields ? Fields[K] : T[K];
};
/** Refuses a nullable field, so that no `Option` is hidden. */
type Narrowable<T> = unknown extends T ? T : null extends T ? never : T;

export type Headers = Record<string, string>;
/** null to begin with, then the `next` of the page before. */
export type Token = unknown;
export interface Page<R> { rows: R[]; next: Token }

export type RawQueueOptions = Rust.QueueOptions;
/** Every list in the user's own order. */
export type RawDefinitions = Required<Rust.Definitions>;
export type RawArchiveFilter = Rust.RowFilter & Pick<Rust.Selection, "key">;
export type RawFilter = Omit<RawArchiveFilter, "queue" | "conversationId">;
export type RawPendingFilter = Rust.PendingFilter & Rust.InState;
export type RawFailedFilter = Rust.FailedFilter & Pick<Rust.Selection, "key">;
/** `reader`: of a running one, the `reader` of its transaction. */
export type RawPending = Narrow<Rust.RawPending, { reason: Reason; headers: Headers; state: Exclude<Rust.PendingState, "ready">; obstacles: Rust.RawObstacles | undefined }>;
/** `rows` replace those of these stamps and conversations, except the rows `from..to` of each; or all. `places` has four numbers for each row. */
export type RawPendingChanges = Narrow<Rust.RawChanges, {
  rows: RawPending[]; places: Float64Array; conversations: [conversation: number, from: number, to: number][]; heads: [lane: number, messageId: string][];
}>;
/** `detail` is the field that belongs to the state. */
export type RawOutcome = Narrow<Rust.RawOutcome, { state: Outcome["state"] }>;
/** `deleted` has stamps. Without it, `added` is the whole list. */
export type RawOutcomeChanges = Narrow<Rust.RawOutcomeChanges, { added: RawOutcome[] }>;
export type RawDelayed = Narrow<Rust.RawDelayed, { headers: Headers | null }>;
/** A message that a store of the application's own gives. */
export type RawGivenDelayed = Narrow<Rust.RawGivenDelayed, { headers: Headers | null }> & Required<Rust.RawBody>;
/** null: nothing is due. `problem`: what it gave is no message. */
export type RawFetched = null | RawGivenDelayed | (Required<Rust.RawBody> & { messageId?: string; problem: string });
/** A store of the application's own, for the wasm side. A method that it lacks is not there. Rejections are `{ message, unrecoverable, cause }`. */
export interface RawDelayedStore {
  setupInfrastructure?(endpointName: string, transactionMode: string, instanceId: string, signal: AbortSignal): Promise<void>;
  initialize(endpointName: string, transactionMode: Rust.TransactionMode, signal: AbortSignal): Promise<void>;
  store(message: RawDelayed, signal: AbortSignal): Promise<boolean>;
  remove(message: RawDelayed, signal: AbortSignal): Promise<boolean>;
  incrementFailureCount(message: RawDelayed, nextAttempt: number, signal: AbortSignal): Promise<boolean>;
  next(signal: AbortSignal): Promise<number | null>;
  fetchNextDueTimeout(at: number, signal: AbortSignal): Promise<RawFetched>;
  release(message: RawDelayed, signal: AbortSignal): Promise<void>;
  select?(destination: string | undefined, before: number | undefined, limit: number | undefined, signal: AbortSignal): Promise<RawGivenDelayed[]>;
  count?(signal: AbortSignal): Promise<number>;
}
export type RawEnqueue = Rust.RawEnqueue & Rust.RawWhen;
/** The bodies of staged records, as columns. With a problem, a message is invalid. With a refusal, its body stays staged. */
export interface PreparedBodies { bodies: unknown[]; packings: number[]; sizes: number[]; problems: (BrokerError | undefined)[]; refusals: (BrokerError | undefined)[] }
/** The last batch of the fetch entry, with 16 bytes of `ids` for each request. */
export type RawRelayed = Narrow<Rust.RawRelayed, { ids: Uint8Array }>;
/** `after`: milliseconds, of what is put off. */
export type RawFailure = Narrow<Rust.RawFailure, { code: Rust.ErrorCode }> & Rust.RawReport;
export type RawPrecedents = Omit<Rust.Precedents, "hasTimedOut"> & Partial<Pick<Rust.Precedents, "hasTimedOut">>;

export type RawStats = Narrow<Rust.RawStats, {
  openConversations: Record<Rust.State, number>;
  breakers: [store: BreakerState, fetch: BreakerState, dispatch: BreakerState];
}>;
type BreakerState = BrokerStats["breakers"]["fetch"];

/**
 * `count` rows of one conversation endpoint. A column is one value for all of them, or an array with one value each.
 * `order` and `sequence` are of the first row, and rise by 1. `attempts`, `retryAt` and `lastError` are of the first row too.
 * The first batch that activation receives has `history` and `precedents`. With `reverse`, the rows are to be given last to first.
 */
export type Batch = Narrow<Rust.Batch, {
  status: Message["status"];
  reason: Reason;
  validations: Rust.Column<Rust.Validation>;
  /** 16 bytes a row. */
  ids: Uint8Array;
  /** null: all empty. */
  headers: null | (Headers | null | undefined)[];
  bodies: unknown[];
  /** null: all 0. */
  packings: null | number[];
}>;

/** An envelope on its way out, with its body as it is stored. */
export type RawEnvelope = Narrow<Rust.RawEnvelope, { headers: Headers | null }>;
/** `problem`: why it can't be taken. */
export type RawReply = Rust.RawReply & Required<Rust.RawBody>;
export type RawSendResult =
  | { status: "acknowledged"; upTo: number | undefined; fromBroker: string | undefined; reply?: RawReply }
  | { status: "accepted"; retryAfter: number }
  | { status: "retry"; after?: number | undefined; reason: string }
  // With `after: Infinity`, the message goes on hold.
  | { status: "refused"; code: number; description: string; ends: boolean; after?: number | undefined; headers?: Rust.FailureHeaders };
/** A transport of the application's, for the wasm side. Rejections are `{ message }`. */
export interface RawTransport {
  send(envelopes: RawEnvelope[], history: Rust.RawHistory, signal: AbortSignal): Promise<Rust.RawReport & { results: RawSendResult[] }>;
  /** Whether it takes messages that follow an unacknowledged first one. They come by `sendEarly`. */
  takesEarly(): boolean;
  sendEarly: RawTransport["send"];
  /** For how many milliseconds nothing is to be handed over. */
  backOff(): number;
  /** Whether a call is still within a time limit of its own. */
  needsMoreTime(): boolean;
  /** Whether it will probably reach nobody now. */
  isSlow(): boolean;
}

/** An envelope from outside: its fields as they were, without the body, and what has become of that. */
export type RawGivenEnvelope = { fields: Record<string, unknown> } & (
  | { verdict: "fine"; body: unknown; packing: number; size: number }
  | { verdict: "large"; size: number }
  | { verdict: "malformed" | "invalid" | "unchecked"; problem: string }
);
type Refused = Extract<Rust.RawDelivery, { status: "refused" }>;
export type RawDelivery = Exclude<Rust.RawDelivery, Refused> | Narrow<Refused, { reply: RawEnvelope }>;

/** What a commit, of this broker or another one of the origin, touched. src/model/notification.rs explains the fields. */
export interface Notice extends Narrow<Omit<Rust.RawNotification, "hop" | "role" | "resumed">, {
  states: [handle: string, state: Rust.State][];
  dropped: Narrow<Rust.RawDropped, { message: object; envelope: object | undefined }>[];
  disabled: Narrow<Rust.RawDisabled, Pick<BrokerEvents["queue-disabled"], "reason">>[];
  transmitted: [messageId: string, handle: string][];
  unsent: [handle: string, status: string][];
  failed: Narrow<Rust.RawFailed, { next: BrokerEvents["message-failed"]["next"] }>[];
  critical: Narrow<Rust.Critical, Pick<BrokerEvents["critical-error"], "source">>[];
}> {
  /** From an inspector, and alone: every Broker is asked for its report. */
  inspect?: true;
  /** From client/hints.ts, and alone. */
  hint?: Hint;
}
/** `to`: the only broker that it is for. */
export type Hint = News & { sender: number; instanceId: string; to?: number };
export type News =
  /** Without `storage`, only `running` has changed. An `error` of null means that the storage works again. */
  | { kind?: undefined; queue: string; subjects?: string[]; storage?: { messageIds: string[]; error: string | null } }
  /** Without `reports`, the transaction is over. */
  | { kind: "progress"; reader: number; reports?: BrokerEvents["progress"][] }
  | { kind: "opened" | "staged" };
export type CloseReason = BrokerEvents["close"]["reason"];

/** What a context's own definitions say of a body. "unset": they have the queue, without `body`. */
export type OwnValidation = StandardSchemaV1 | Exclude<Rust.Validation, "S"> | "unset";

type SharedExports = Pick<Rust.RawBrokerExports, keyof Rust.RawBrokerExports & keyof Rust.RawTransactionExports>;
/** The verbs, of the broker and of a transaction alike. */
export interface RawVerbs extends SharedExports {
  free(): void;
  /** Gives 16 bytes of id a message, as `sendMany` does. */
  send(handles: string[], messageType: string, body: unknown, packing: number, size: number, headers: Headers | undefined, when: Rust.RawWhen | undefined, signal: AbortSignal | undefined): Promise<Uint8Array>;
  /** Columns. `messageTypes`: one for all, or one each; `packings`: undefined when all are 0; `headers`: undefined when none has any. */
  sendMany(
    handle: string, messageTypes: string | string[], bodies: unknown[], packings: Uint32Array | undefined, sizes: Float64Array,
    headers: (Headers | undefined)[] | undefined, when: Rust.RawWhen | undefined, signal: AbortSignal | undefined,
  ): Promise<Uint8Array>;
  /** Columns, as of `sendMany`; headers for all. With a `dedupeId` that is there already it gives the id of the message that has it. */
  enqueue(
    queue: string, bodies: unknown[], packings: Uint32Array | undefined, sizes: Float64Array, headers: Headers | undefined,
    options: RawEnqueue & { hasOwnValidation: boolean }, signal: AbortSignal | undefined,
  ): Promise<Uint8Array>;
  /** With `conversation` the queue may be "": then it is the conversation's own. */
  receive(queue: string, options: Rust.ReceiveOptions, signal: AbortSignal | undefined): Promise<Batch[]>;
  /** Without `timeout` the timer is cancelled. `body`: that of the DialogTimer. */
  beginConversationTimer(handle: string, timeout: number | undefined, name: string, body: unknown, packing: number, size: number): Promise<void>;
  setGroupState(group: string, value: unknown, packing: number, size: number): Promise<void>;
  changeRun(saga: string, id: string, action: RawRunAction & { action: "cancel" | "retry" | "abandon" }): Promise<boolean>;
  /** A start under a used id resolves with the input of that run. */
  changeRun(saga: string, id: string, action: RawRunAction & Rust.RawBody): Promise<boolean | Rust.RawGroupState>;
}
/** The views. Those of a transaction show what its commit would leave. */
export interface RawViews extends SharedExports {
  runs(saga: string, filter: Rust.RunFilter, token: unknown, all: boolean): Promise<Rust.Page<Rust.RawRun>>;
  /** Without a queue: of all queues that hold failed messages. */
  select(queue: string | undefined, filter: RawFilter, token: Token, all: boolean): Promise<Rust.Page<Batch>>;
  count(queue: string, filter: RawFilter): Promise<number>;
  pending(queue: string, filter: RawPendingFilter, token: Token, all: boolean): Promise<Rust.Page<RawPending>>;
  countPending(queue: string, filter: RawPendingFilter): Promise<number>;
  outcomes(queue: string, filter: Rust.PendingFilter, token: Token, all: boolean): Promise<Rust.Page<RawOutcome>>;
  conversations(filter: Rust.EndpointFilter, token: Token, all: boolean): Promise<Rust.Page<Rust.Endpoint>>;
  groups(filter: Pick<Rust.Selection, "service">, token: Token, all: boolean): Promise<Rust.Page<Rust.ConversationGroup>>;
  stats(): Promise<RawStats>;
  transmissionQueue(filter: Pick<Rust.Selection, "conversation">, token: Token, all: boolean): Promise<Rust.Page<Rust.RawTransmissionRow>>;
  archive(filter: RawArchiveFilter, token: Token, all: boolean): Promise<Rust.Page<Batch>>;
  delayed(filter: Rust.DelayedFilter, token: Token, all: boolean): Promise<Rust.Page<RawDelayed>>;
}
export interface RawTransaction extends RawVerbs, RawViews, Rust.RawTransactionExports {
  getConversationGroup(queue: string, timeout: number | undefined, signal: AbortSignal | undefined): Promise<string | null>;
  /** All rows. With the `next` of an earlier result as `token`, it leaves out the calls since. */
  retained(filter: RawFilter, token: Token): Promise<Page<Batch>>;
  /** Resolves to how many its commit will remove. */
  cancelPending(queue: string, filter: RawPendingFilter, running: boolean): Promise<number>;
  /** Reports how far the work on its messages has come. */
  progress(amount: number): void;
  readonly isOpen: boolean;
  readonly isMarked: boolean;
  /** Identifies it in the rows of `pending`. */
  readonly reader: number;
  /** For the outcome of a received message. Call it before `commit`. */
  setResult(messageId: string, value: unknown, packing: number, size: number): void;
  /** How many of the messages that follow one in its batch have to wait if it fails. Throws if it is not in the batch. */
  heldUpBy(messageId: string): number;
  /** Says that a message behind a failed one has not reached the handler. */
  skipMessage(messageId: string): void;
  /** `code`: of the broker error that the work failed with. */
  fail(code?: string): Promise<void>;
  /** Rolls back, and counts no failure. */
  withdraw(): Promise<void>;
  rollback(): void;
  /** Calls `lost` when it was rolled back because it can't commit any more. */
  onLost(lost: (failure: unknown) => void): void;
  /** It ended by nobody's doing: its locks were taken away, or its broker was closed under it. */
  readonly isLost: boolean;
}
export interface RawBroker extends RawVerbs, RawViews, Rust.RawBrokerExports, RawSagas {
  readonly instanceId: string;
  /** What the codec that the database was created with made of the sample. */
  readonly codecSample: unknown;
  canStoreBlobs(): Promise<boolean>;
  /** One for all brokers over the connection; the wasm side never looks into it. */
  readonly validators: Map<string, OwnValidation>;
  validationOf(messageType: string): Rust.Validation | undefined;
  /** What `enqueue` takes. */
  bodyOf(queue: string): Rust.Validation | undefined;
  define(definitions: RawDefinitions): Promise<void>;
  alterService(name: string, change: Rust.ServiceChange): Promise<void>;
  setNextTask(nextTask: () => Promise<void>): void;
  pendingChanges(queue: string, filter: RawPendingFilter, since: number[] | null): Promise<RawPendingChanges>;
  /** By the cached definitions, which are current after a receive. */
  keepsOutcomes(queue: string): boolean;
  outcomeChanges(queue: string, key: string | undefined, since: number[] | null): Promise<RawOutcomeChanges>;
  retryNow(queue: string, filter: RawPendingFilter): Promise<number>;
  /** An enqueued message has no type. */
  findFailed(queue: string, filter: RawPendingFilter): Promise<[key: string | null, messageType: string | null] | null>;
  retryWith(queue: string, filter: RawPendingFilter, body: unknown, packing: number, size: number): Promise<boolean>;
  /** `at`: the time of the call by the staging clock. */
  cancelPending(queue: string, filter: RawPendingFilter, running: boolean, at: number): Promise<number>;
  /** Tells the broker of a source, and adds `change` to the number of the application's relays for it. */
  countRelays(database: string, store: string, change: number): void;
  /** Relays a source's records up to a key. */
  relay(database: string, store: string, lastKey: number): Promise<void>;
  wakeRelay(): void;
  relayRequests(source: string, revision: number, offers: (StagedValue & Omit<Offer, "staged">)[]): Promise<RawRelayed>;
  /** Messages of the error queue go back to where they failed; `discard`: they are deleted. */
  redrive(filter: RawFailedFilter & Pick<Rust.Selection, "ids">, discard: boolean): Promise<number>;
  changeListed(queue: string, filter: RawPendingFilter & Pick<Rust.Selection, "ids">, retry: boolean): Promise<number>;
  /** Conversations that handlers have put off, or that could not be transmitted, wait no longer. */
  resume(): Promise<void>;
  /** The same, and failed messages of these queues wait no longer either. */
  resumeQueues(queues: readonly string[]): Promise<void>;
  recordOutcome(queue: string, key: string | undefined, messageId: string, result: unknown, mayBeApplied: boolean): Promise<void>;
  resumeTransmission(): Promise<void>;
  /** By the broker's clock. */
  now(): number;
  /** Gives the number to remove it by. Throws. */
  route(service: string, transport: RawTransport, batch: number): number;
  removeRoute(number: number): void;
  /** `via`: the names of the routes of the transport that delivers; undefined: the application does. */
  deliver(envelopes: RawGivenEnvelope[], from: string | undefined, via: readonly string[] | undefined): Promise<RawDelivery[]>;
  /** The services that others can send to. */
  targets(): string[];
  /** Resolves when a live value whose read has just taken `cost` milliseconds may be read again. */
  rest(cost: number, isOutdated: boolean): Promise<void>;
  /** Something goes wrong that is no message's fault: every open broker of the origin hears of it. */
  warn(source: BrokerEvents["critical-error"]["source"], name: string, message: string, code: string | undefined): void;
  onWarning(log: (text: string) => void): void;
  /** Logs the first warning of each kind. */
  warnOnce(kind: string, text: string): void;
  begin(): RawTransaction;
  /** Throws. */
  activate(queue: string, maxReaders: number | undefined, top: number, options: RawActivationOptions, handler: RawHandler<RawTransaction, Batch>): RawActivation;
  /** Those of a route. */
  backoffs(): RawBackoffs;
  close(): Promise<void>;
}
/** `fits`: whether a staged message that was too large may be retried. */
export interface RawOpenOptions extends Required<Rust.Settings>, Narrow<Rust.Objects, { store: RawDelayedStore; codec: [id: string, sample: Uint8Array] }> {
  prepare(records: Staged[]): Promise<PreparedBodies | undefined>;
  fits(body: unknown, packing: number, size: number, headers: Headers | undefined): boolean;
  now?: () => number;
  sleep?: (ms: number, signal: AbortSignal, isLimit?: boolean) => Promise<void>;
}
/** The generated module. */
export interface Glue {
  default(source: { module_or_path: unknown }): Promise<unknown>;
  deleteBroker(name: string, others: string[]): Promise<void>;
  /** `report` gets the location and message of a panic, just before the trap. */
  onPanic(report: (text: string) => void): void;
  RawBroker: { open(name: string, options: RawOpenOptions, onNotice: (notice: Notice) => void, onClose: (reason: CloseReason) => void): Promise<RawBroker> };
}

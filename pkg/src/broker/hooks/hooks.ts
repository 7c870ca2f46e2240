// All that a broker and its add-ons pass each other beyond the public API. It travels on the objects that they exchange anyway.
import { HOOKS } from "../../shared/symbols.js";
import type { Activation } from "../types/activation.js";
import type { Broker, OpenOptions } from "../types/broker.js";
import type { RelaySource } from "../types/outbox.js";
import type { PendingFilter, PendingMessage, Reason } from "../types/pending.js";
import type { SagaRuns } from "../types/saga.js";
import type { Staged } from "../util/staged.js";
import type { InspectedConversation } from "../wasm/generated.js";
import type { AskUser, AttemptContext, Sender } from "./attempts.js";
import type { ClockHook } from "./clock-hook.js";
import type { Report } from "./report.js";

/** Each member is on one kind of object. Any may be absent: the object may be the application's own, or of another version. */
export interface Hooks {
  /** On a broker. */
  readonly broker?: BrokerHooks;
  /** On a transaction, and on the context of `Transport.send`. Code that wraps `replay` or a transport passes on only those. */
  readonly attempt?: AttemptContext | undefined;
  /** On the handler that `replay` returns. */
  readonly replay?: { readonly send: Sender; readonly askUser: AskUser | undefined };
  /** On a transport that takes early messages (spec/wire.md). Its envelopes then have `early: true` if they are. */
  readonly takesEarly?: true;
  /** On the context of `Transport.listen`: ends the back-off of failed transmissions. */
  readonly resume?: () => void;
  /** On the options of `endConversation`: what the engine gets in their place. */
  readonly end?: { automatic: true } | { request: true };
  /** On a test clock. */
  readonly clock?: ClockHook;
  /** On a live value: reads again, because the query may have changed. It keeps a value for which `isSame` holds, and resolves with whether it did. */
  readonly reread?: (isSame: (one: unknown, other: unknown) => boolean) => Promise<boolean>;
  /** On `globalThis`, while `useBroker` learns which broker a function opens. It returns true if nothing must be opened. */
  readonly spy?: (name: string, options: OpenOptions | undefined) => boolean;
}

export const hooksOf = (carrier: unknown): Hooks => (carrier as { [HOOKS]?: Hooks } | undefined)?.[HOOKS] ?? {};

/** A copy of the carrier has them too. */
export const withHooks = <T extends object>(carrier: T, hooks: Hooks): T => Object.assign(carrier, { [HOOKS]: hooks });

/** A copy of the carrier does not have them, because the application may have changed what it does. */
export const withPrivateHooks = <T extends object>(carrier: T, hooks: Hooks): T =>
  Object.defineProperty(carrier, HOOKS, { value: hooks });

export const replayOf = (handler: unknown): Hooks["replay"] =>
  typeof handler === "function" ? hooksOf(handler).replay : undefined;

/** What an add-on can ask of a broker. */
export interface BrokerHooks {
  // Sending what waits, as at a `sync` event.
  /** What handlers have put off, or what could not be transmitted, waits no longer. Nor do failed messages of `queues`. */
  resume(queues?: readonly string[]): Promise<void>;
  /** Whether something waits that a route of this context could hand over, now or after a failure. */
  isTransmittable(): Promise<boolean>;
  /** Whether every message of the queue is on hold, waits for its `after`, or is behind such a one. */
  isAllOnHold(queue: string): Promise<boolean>;
  /** The activations of the sagas that this broker works on. */
  sagas(): Activation[];
  /** The activation's `idle`, whatever other readers of its queue do. */
  idleHere(activation: Activation): Promise<void>;
  /** Relays what is staged now. Rejects with the cause if a record stays. */
  relayStaged(source: RelaySource | undefined): Promise<void>;
  /** Every open broker of the origin hears of it, by `critical-error`. */
  warn(source: "recovery" | "relay" | "transmission", error: unknown): void;

  // Taking over the requests of an offline fetch.
  lastBatch(): Promise<LastBatch>;
  /** Enqueues the entries, unless another batch has come since `revision`. Resolves with the last batch in both cases. */
  relayRequests(revision: number, entries: Offer[]): Promise<LastBatch>;
  /** Stores a `Retry-After` pause, which ends at `until` in epoch milliseconds. */
  pause(queue: string, origin: string, until: number): Promise<void>;
  recordOutcome(queue: string, outcome: EarlyOutcome): Promise<void>;

  // Following changes.
  /** A function that lists the pending messages as of one commit, and reads only what has changed since its last call. */
  pendingReader<B>(queue: string): () => Promise<PendingMessage<B>[]>;
  /** Undefined if the broker did not fire a `changed` event with this detail. */
  particulars(detail: object): Particulars | undefined;
  /** Resolves when a query whose read has just taken `cost` milliseconds may be read again. */
  rest(cost: number, isOutdated: boolean): Promise<void> | undefined;
  /** Its listeners do not count as the application's, so a failure that only they hear is still logged. */
  addEventListener: Broker["addEventListener"];

  // Inspecting and repairing.
  report(): Promise<Report>;
  /** Asks the other brokers of the database for their reports. */
  askForReports(): void;
  /** Calls `listener` with each report that a broker sends, until the signal aborts. */
  onReport(listener: (report: Report) => void, signal: AbortSignal): void;
  /** The conversation of each handle, without sides if it is gone. Null for a text that is no handle. */
  conversations(handles: string[]): Promise<(InspectedConversation | null)[]>;
  /** Takes no lock, so it neither waits for a handler nor holds one up. */
  groupStates(groups: string[]): Promise<PromiseSettledResult<unknown>[]>;
  /** Those of the saga whose queue has this name. An input or a result that the codec can't decode is replaced by that error. */
  runs(saga: string): SagaRuns;
  /** `cancel` with `running`, or `retryNow`, for those of `ids` that match. It leaves delayed messages. */
  changePending(queue: string, filter: PendingFilter, ids: string[], action: "cancel" | "retry"): Promise<number>;
  /** `discardFailed` or `returnToSource`, for those of `ids` that failed before a time. */
  changeFailed(ids: string[], failedBefore: number, action: "discard" | "retry"): Promise<number>;
}

/** The last batch that a broker has taken from the database of an offline fetch. */
export interface LastBatch {
  readonly revision: number;
  readonly ids: readonly string[];
}

/** How a request has ended that the engine never had. Without a result, it was cancelled. */
export interface EarlyOutcome {
  id: string;
  key: string | null;
  result?: unknown;
  mayBeApplied?: boolean;
}

/** A request for the broker. With `failure`, it has failed for good, and goes to the error queue. */
export interface Offer {
  key: number;
  staged: Staged;
  failure?: { message: string; reason: Reason };
}

/** What a `changed` event does not show. */
export interface Particulars {
  /** The keys, handles, groups and ids that have changed, and the queues of delayed messages. Null: any may have. */
  readonly subjects: readonly string[] | null;
  /** The failed messages may have changed. */
  readonly failures: boolean;
}

import "./disposable.js";
import type { Definitions } from "./definitions.js";
import type { IsUntyped, NamesOf } from "./names.js";
import type { EnqueueArguments } from "./sending.js";
import type { EnqueueOptions, MessageId } from "./verbs.js";

/** An object store with auto-increment keys: an IDBObjectStore, a store of `idb`, or a Dexie table. */
export interface StagingStore {
  /** Adds a record. Returns an IDBRequest or a promise. */
  // biome-ignore lint/suspicious/noExplicitAny: a typed table must fit, whatever its row type
  add(value: any): unknown;
}

/** A series can't be staged. */
type StageOptions = Omit<EnqueueOptions, "repeat">;

/** The arguments of `stage` after the store: those of `enqueue` without `repeat`, for any queue of the definitions D. */
export type StageArguments<D, Q = NamesOf<D>["lane"]> =
  IsUntyped<D> extends true
    ? [queue: string, body?: unknown, options?: StageOptions | undefined]
    : Q extends unknown
      ? [queue: Q, ...message: EnqueueArguments<D, Q, StageOptions>]
      : never;

/** Options of `openOutbox`. */
export interface OutboxOptions {
  /** As in `openBroker`. Default "strict". */
  durability?: "strict" | "relaxed";
}

/**
 * A staging store that belongs to a broker, for pages without a database of their own.
 * @typeParam D The broker's definitions, as in `openOutbox<typeof shop>("shop")`.
 */
// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
export interface Outbox<D extends Definitions = any> {
  /**
   * Stages a message, and resolves with its id after the commit. The write and its commit are issued before the call returns, so it works in `pagehide`.
   * Errors: InvalidArgument, NotCloneable, QuotaExceeded, StorageUnavailable, Closed.
   */
  enqueue<Q extends NamesOf<D>["lane"]>(queue: Q, ...message: EnqueueArguments<D, Q, StageOptions>): Promise<MessageId>;
  /** The number of messages that are staged and not yet relayed. Errors: StorageUnavailable, Closed. */
  count(): Promise<number>;
  /** Closes the connection. Writes that were issued still commit. */
  close(): void;
}

/** Where an application stages its messages. */
export interface RelaySource {
  /** The name of the IndexedDB database. */
  database: string;
  /** The name of the object store. */
  store: string;
}

/** Moves staged records into their queues as soon as they are committed. The application can upgrade or delete its database meanwhile. */
export interface Relay extends AsyncDisposable {
  /**
   * Resolves once everything staged before the call is gone from the store. No call of the broker needs that.
   * Rejects with the cause if a message or its body has to stay staged, or with Closed. InvalidArgument: the database has no such store with auto-increment keys.
   */
  idle(): Promise<void>;
  /** From now on, this broker moves the store's records only when one of its calls needs them, or to keep their order with those of another store. */
  stop(): Promise<void>;
  /** Resolves when stopped. Rejects with Closed when the broker closes first. */
  readonly done: Promise<void>;
}

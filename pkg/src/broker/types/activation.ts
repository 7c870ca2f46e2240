import "./disposable.js";
import type { Transaction } from "./broker.js";
import type { Definitions } from "./definitions.js";
import type { Message } from "./messages.js";
import type { IsUntyped } from "./names.js";
import type { Inferred, Received, SystemMessages } from "./receiving.js";

/**
 * Handles messages within a transaction, which commits when it has resolved. One function for everything, or one for each message type: then EndDialog
 * and Error without one are answered with END, an Error also with a warning, and other types without one fail at once. With `keepOutcomes`, what a
 * function resolves with is the `result` of each message that it was called with. If that is a `Response` that is not ok, the attempt has failed.
 * That also holds inside an array, whose promises are awaited, and for a rejection in the result of `Promise.allSettled`.
 *
 * The EndDialog of a `request` is always answered with END, and the one function for everything does not get it.
 *
 * Timers and Errors come in the order in which they happened among the conversation's messages. But the Error of a lifetime comes first, and neither
 * waits for a message that is on hold, waits for a retry or has failed three times.
 */
export type Handler<B = any> = ((messages: Message<B>[], tx: Transaction) => unknown) | {
  readonly [messageType: string]: (message: Message<B>, tx: Transaction) => unknown;
};

/**
 * A {@link Handler} for the queue Q of the definitions D: `HandlerOf<typeof shop, "kitchen">`. It is never called without
 * a message. B replaces the inferred bodies.
 */
export type HandlerOf<D extends Definitions, Q, B = Inferred<D>> =
  IsUntyped<D> extends true ? Handler<B> : BatchHandler<Received<D, Q, B>, D> | HandlersByType<Received<D, Q, B>, D>;

type BatchHandler<M, D extends Definitions> = (messages: [M, ...M[]], tx: Transaction<D>) => unknown;

type HandlersByType<M extends Message, D extends Definitions> =
  string extends M["messageTypeName"]
    ? { readonly [messageType: string]: (message: M, tx: Transaction<D>) => unknown }
    : { readonly [Each in WithSystem<M> as Each["messageTypeName"]]?: (message: Each, tx: Transaction<D>) => unknown };

/** A queue without services has no system messages in its type, but a timer can still be set on one of its lanes. */
type WithSystem<M extends Message> = M | Exclude<SystemMessages<{}>, { messageTypeName: M["messageTypeName"] }>;

/** Options of `activate` and `drain`. */
export interface ActivationOptions {
  /** Readers of this activation that may run side by side, each with groups of its own. Default 1. */
  maxReaders?: number;
  /** The most messages that one call of the handler gets. They are of one key or group, unless `acrossKeys` is set. Default 1, or 100 with `acrossKeys`. */
  top?: number;
  /**
   * For a bulk endpoint: a call gets ready messages of any keys, those of one key in order, and at most 1 MiB unless one message is larger. One commit
   * removes them all, except those given to `tx.fail`. A thrown `RetryLater` postpones the whole batch. After any other error the handler gets each half,
   * and so on, until the message at fault fails alone. `replay` refuses it with InvalidArgument. Default false.
   */
  acrossKeys?: boolean;
  /** Milliseconds after which `tx.signal` aborts and the attempt counts as failed. Default: none. */
  handlerTimeout?: number;
  /** What a failing handler means. */
  recoverability?: Recoverability;
  /** Stops the activation. */
  signal?: AbortSignal;
}

/**
 * What a failing handler means. Attempts in all: (immediateRetries + 1) × (delayedRetries + 1).
 * If it fails with a BrokerError that no retry can mend, such as ValidationFailed or QueueNotFound, that attempt is the last.
 * While the browser is offline, an ordinary error uses up no attempt: the message waits, as after `RetryLater`.
 */
export interface Recoverability {
  /** Attempts more at once, in each round. Default 5. */
  immediateRetries?: number;
  /** Rounds more, each after a wait, during which the conversation waits and others go on. Default 3. */
  delayedRetries?: number;
  /** The first wait in milliseconds, added once more each round. Default 10 000. */
  timeIncrease?: number;
  /**
   * After the last attempt. "hold": the message stays first in its key or conversation, as "failed", and the later ones wait until it is retried,
   * cancelled or discarded. "error-queue": the message moves there and the later ones go on. "retry-forever": more attempts, in order, with waits of up to
   * a minute. "rollback": no rounds at all, each failure counts for the poison rule of the queue.
   * Default: "hold" for a message with a `key` or of a dialog, and "error-queue" for any other. A system message is then retried every minute.
   * An occurrence of a series never goes on hold: it moves to the error queue, so that its series goes on.
   */
  finally?: "error-queue" | "retry-forever" | "rollback" | "hold";
}

/** Readers that start by themselves while there is work. */
export interface Activation extends AsyncDisposable {
  /** The queue. */
  readonly queue: string;
  /** Handlers that run now. */
  readonly readers: number;
  /**
   * Resolves once no message of the queue is ready and no handler has one, in any tab; what waits for a retry or for its `after` is not ready.
   * A handler that awaits it waits for itself, and a warning says so.
   */
  idle(): Promise<void>;
  /** Takes nothing more. Resolves when the running handlers have settled. A handler that awaits it waits for itself, and a warning says so. */
  stop(): Promise<void>;
  /**
   * Resolves when stopped; rejects when it can't go on (QueueNotFound, Closed). A rejection that nothing awaits or catches is logged on the console,
   * unless `close` or `deleteBroker` caused it.
   */
  readonly done: Promise<void>;
}

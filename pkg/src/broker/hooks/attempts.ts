// The values that pass between an activation or a route and the HTTP entry, which is bundled apart.
import type { Transaction } from "../types/broker.js";
import type { StoredRequest } from "../../shared/types/request.js";
import type { Message } from "../types/messages.js";
import type { Reason } from "../types/pending.js";

/** How a call of a handler has ended. `after` is in milliseconds. Only the step of a saga has a `result`. */
export type HandlerResult =
  { readonly kind: "done"; readonly result?: { value: unknown; packing: number; size: number } } | HandlerFailure;
export interface HandlerFailure {
  readonly kind: "ordinary" | "unrecoverable" | "later";
  readonly error: unknown;
  readonly after?: number | undefined;
  /** Of a saga's step: see src/saga/attempt.rs. */
  readonly applied?: 0 | 1;
  readonly reason?: { readonly kind: string };
}

/** What is known about the earlier attempts to send one message. */
export interface Past {
  /** One of them may have taken effect. */
  readonly mayBeApplied: boolean;
  /** Since when the server has refused it in a way that may pass, in epoch milliseconds. */
  readonly refusedSince: number | undefined;
  readonly serverFailures: number;
}

/** The headers that a message gets when its request fails for good. */
export interface FailureHeaders {
  HttpStatus?: string;
  HttpBody?: string;
  /** Replaces the message's default idempotency key when it is sent again. */
  HttpRetryKey?: string;
  /** "true": the request may have been applied. */
  HttpAttempted?: string;
  /** "true": a refusal has left room for doubt, so no later one leads to a new key. */
  HttpKeepKey?: string;
}

/** What an attempt has shown, whatever becomes of its message. */
export interface Evidence {
  /** "refused": the server got the request and did not apply it. "possible": it may have applied it. */
  readonly effect: "unsent" | "refused" | "possible";
  /** Of the destination. "down": other messages would probably fail in the same way. */
  readonly health: "up" | "down" | "unknown";
}

export interface Done<T> extends Evidence {
  readonly kind: "done";
  readonly value?: T | undefined;
}

export interface Retry extends Evidence {
  readonly kind: "retry";
  readonly reason: string;
  /** `reason` for programs. */
  readonly why?: Reason;
  readonly cause?: unknown;
  /** The wait in milliseconds. Default: the back-off. */
  readonly after?: number | undefined;
  /** No request has failed: a callback has thrown, or the request was held back. */
  readonly isDeferral?: boolean;
  /** `cause` is what a callback has thrown. */
  readonly isThrown?: boolean;
  /** The server named the wait, so the `online` event does not end it. */
  readonly isFirm?: boolean;
  /** The cause is probably the message's own, such as a parent that is not done. For a batch: its size or one item. */
  readonly isOwn?: boolean;
  readonly refusedSince?: number | undefined;
  /** It counts toward `maxServerFailures`. */
  readonly isServerFailure?: boolean;
  readonly isTimeout?: boolean;
}

export interface Fail extends Evidence {
  readonly kind: "fail";
  readonly reason: string;
  /** `reason` for programs. */
  readonly why?: Reason;
  readonly cause?: unknown;
  readonly headers: FailureHeaders;
}

/** How the attempt to send one message has ended. */
export type AttemptResult<T = unknown> = Done<T> | Retry | Fail;

/** Notes that the user `current` is signed in to `origin`. Resolves with the user whom the message belongs to if it names none. */
export type Presume = (messageId: string, origin: string, current: string) => Promise<string>;

/** One call of a handler or a transport. */
export interface AttemptContext {
  /** The time by the broker's clock. */
  now(): number;
  /** Set by `replay` if its option `request` may send a message to another origin than the stored one. */
  mayRewrite?: boolean;
  /** The request waits for a connection, until `run` is called. */
  awaitTurn?(messageId: string): void;
  /** Returns the result of `send`, which is not called while the destination must not be contacted. */
  run<T>(
    messageId: string,
    destination: string,
    send: (past: Past) => AttemptResult<T> | Promise<AttemptResult<T>>,
  ): Promise<AttemptResult<T>>;
  /** The calls of `fetchBatch` that have not ended. */
  openBatches?: number;
  /** `run` for one request that carries all the messages. Only a pause holds it back. */
  runBatch?<T>(destination: string, send: (past: Past) => Promise<AttemptResult<T>>): Promise<AttemptResult<T>>;
  /** Whether the last request that was sent for a message ran out of time, in any tab. */
  hasTimedOut(messageId: string): boolean;
  /** The result of an earlier attempt that was not stored. If there is one, the request must not be sent again. */
  recall?(messageId: string): AttemptResult | undefined;
  /** Only if the queue keeps outcomes: where `replay` puts the result of each request, by message id. */
  readonly replayed?: Map<string, unknown> | undefined;
  /** A server has just asked for a pause of `ms` milliseconds. It holds whatever the result of the attempt is. */
  pause?(destination: string, ms: number): void;
  /** Only in an activation: the failed messages of its queue, and `retryWith` for them. */
  failures?: {
    list(): Promise<Message[]>;
    retryWith(messageId: string, body: unknown): Promise<boolean>;
  };
  /** Only in an activation. */
  presume?: Presume;
  /** The call may take so many milliseconds from now. */
  extend?(ms: number): void;
}

/** `replay` as an activation calls it: for one message, and with a result instead of an exception. */
export type Sender = (message: Message, tx: Transaction, context: AttemptContext) => Promise<HandlerResult>;

/** Resolves with the user whose JWT the option `headers` gives for a request now. */
export type AskUser = (request: StoredRequest) => Promise<string | undefined>;

/** The destination of a handler that names none: all of its messages. */
export const EVERYWHERE = "";

/** The destination of a body that is no request, or one that is not known yet. No outage holds it up. */
export const NOWHERE = "none";

/** The origin of a stored request. */
export function destinationOf({ body }: { body: unknown }): string {
  try {
    const url = (body as { url?: string } | undefined)?.url;
    return url === undefined ? NOWHERE : new URL(url).origin;
  } catch {
    return NOWHERE;
  }
}

/** Whether the application tried the request before it stored it. */
export const wasAttempted = (headers: Record<string, string>): boolean => headers["HttpAttempted"] === "true";

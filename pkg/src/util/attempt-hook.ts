// What the HTTP entry needs from the activation or route that calls it. They meet at a symbol, because they are bundled apart.
import type { Message } from "../types/messages.js";

/** What is known about the earlier attempts to send one message. */
export interface Past {
  /** An earlier attempt may have reached the server. */
  readonly isRepeated: boolean;
  /** Since when the server has refused it in a way that may pass, in epoch milliseconds. */
  readonly refusedSince: number | undefined;
}

/** The headers of a message in the error queue that describe an HTTP answer. */
export interface FailureHeaders {
  HttpStatus?: string;
  HttpBody?: string;
  /** Replaces the message's default idempotency key when it is sent again. */
  HttpRetryKey?: string;
}

/** How the attempt to send one message ended. `isRepeated` and `refusedSince` are for the next attempt. */
export interface AttemptResult extends Past {
  readonly destination: string;
  /** The message will be tried again. */
  readonly isRetried: boolean;
  /** "down": other messages would probably fail in the same way. "unknown": nothing was sent. */
  readonly health: "up" | "down" | "unknown";
  /** The server named the wait, so the `online` event does not end it. */
  readonly isFirm?: boolean;
  /** The server wants no request at all for so many milliseconds. */
  readonly pause?: number;
  readonly headers?: FailureHeaders;
}

/** Why a destination must not be contacted now. */
export interface Hold {
  /** The rest of a pause that the server asked for, in milliseconds. undefined: the destination is down, and it is not this attempt's turn to probe it. */
  readonly pause: number | undefined;
}

/** One call of a handler or a transport. */
export interface AttemptHook {
  /** The time by the broker's clock. */
  now(): number;
  past(messageId: string): Past;
  /** undefined: the request may be sent. */
  hold(destination: string): Hold | undefined;
  finish(messageId: string, result: AttemptResult): void;
  /** The call may take so many milliseconds from now. */
  extend?(ms: number): void;
  /** Tells an activation where messages go, so that it can pass over those for a destination that is down. */
  classify?(destinationOf: (message: Message) => string): void;
  /** Present for a batch, and again when its messages are handed over one by one after it has failed. By message id. */
  readonly memo?: Map<string, unknown> | undefined;
}

/** The key of the hook on a handler's transaction and on the context of `Transport.send`. */
export const ATTEMPT: unique symbol = Symbol.for("pocket-broker.attempt");

/** Marks a handler that activation calls with one message at a time, whatever `top` is. */
export const ONE_AT_A_TIME: unique symbol = Symbol.for("pocket-broker.one-at-a-time");

export function attemptHookOf(holder: object): AttemptHook | undefined {
  return (holder as { [ATTEMPT]?: AttemptHook })[ATTEMPT];
}

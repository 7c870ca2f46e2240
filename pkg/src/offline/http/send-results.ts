// What the plain and the envelope protocol share in a call of `Transport.send`.
import type { SendResult } from "../../broker/index.js";
import type { AttemptContext, Fail, Retry } from "../../broker/add-on.js";
import type { TransportSettings } from "./options.js";

/**
 * The broker gives a call up after 120 s, and loses its results. That is too soon on a slow link, where requests also wait
 * for a connection. It is needless if every step of the call has a time limit of its own.
 */
export function liftCallLimit(context: AttemptContext, { timeout }: TransportSettings): void {
  if (Number.isFinite(timeout)) context.extend?.(Infinity);
}

/** The result of a message whose request must be retried, or has failed. */
export function notDone(outcome: Retry | Fail, then: TransportSettings["onRefused"]): SendResult {
  if (outcome.kind === "retry")
    return { status: "retry", ...(outcome.after !== undefined && { after: outcome.after }), reason: outcome.reason };
  const { HttpStatus, HttpBody: httpBody = "" } = outcome.headers;
  const status = Number(HttpStatus);
  return { status: "refused", code: status, description: outcome.reason, then, httpStatus: status, httpBody };
}

/** What the result of one message means for those behind it; undefined when they may be sent. */
export function following(result: SendResult): SendResult | undefined {
  if (result.status === "retry") return { ...result, reason: "Waits for the message before it." };
  if (result.status === "refused" && result.then !== "error-queue")
    return { status: "retry", reason: "Not sent: a message before it was refused." };
  return undefined;
}

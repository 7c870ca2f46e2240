// What an error says about a request, or about the engine.
import { type BrokerError, isBrokerError, safely } from "../../shared/errors.js";
import { REASON } from "../../shared/symbols.js";
import type { Reason } from "../../broker/index.js";

export const SIGNED_OUT = "it waits for its user to sign in";

/** Gives an error the reason that is stored if it ends an attempt. */
export const withReason = (kind: Reason["kind"], error: Error): Error => Object.assign(error, { [REASON]: kind });

/** A RetryLater, which the engine knows by its name. Its class would bring the main entry into the others. */
export const notYet = (kind: Reason["kind"], why: string, after?: number): Error =>
  withReason(kind, Object.assign(new Error(`Not sent yet: ${why}.`), { name: "RetryLater", after }));

/** For what has kept a request from being sent, such as an error of `headers`. */
export function thrownReason(error: unknown): Reason {
  const kind = safely(() => (error as { [REASON]?: Reason["kind"] })[REASON]);
  return { kind: kind ?? "thrown" };
}

/** Whether an error says that its request may have been applied, and must not be repeated. */
export const isUnsure = (error: unknown): boolean => thrownReason(error).kind === "unsure";

/** Whether the engine will not start until the site or the browser is changed. A download that has failed is tried again. */
export function isLasting(error: unknown): error is BrokerError {
  if (!isBrokerError(error, "LoadFailed")) return isBrokerError(error) && !error.retryable && error.code !== "Closed";
  return "from" in error.details && !error.details["reason"];
}

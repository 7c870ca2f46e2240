// How `<pocket-unsent>` learns that the engine of an offline fetch can't start.
import { type BrokerError, isBrokerError } from "../../shared/errors.js";

/** The key of the last load's error on an offline fetch. */
export const ENGINE_ERROR: unique symbol = /* @__PURE__ */ Symbol.for("pocket-broker.engine-error");

/** Whether the engine will not start until the site or the browser is changed. A download that has failed is tried again. */
export function isLasting(error: unknown): error is BrokerError {
  if (!isBrokerError(error, "LoadFailed")) return isBrokerError(error) && !error.retryable && error.code !== "Closed";
  return "from" in error.details && !error.details["reason"];
}

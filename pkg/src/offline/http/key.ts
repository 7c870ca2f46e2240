// The Idempotency-Key header.
import type { FailureHeaders } from "../../broker/add-on.js";
import { uuid } from "../../shared/uuid.js";
import type { RequestSettings } from "./settings.js";

export const KEY_HEADER = "idempotency-key";

/** Sets the header as the option `idempotencyKey` says. */
export function setKey(headers: Headers, key: string, { idempotencyKey }: RequestSettings): void {
  if (idempotencyKey === false) return;
  const value: unknown = idempotencyKey === undefined ? key : idempotencyKey(key);
  if (typeof value !== "string" || value === "")
    throw new TypeError(
      `\`idempotencyKey\` must return a string that is not empty, not ${value === "" ? '""' : typeof value}.`,
    );
  headers.set(KEY_HEADER, value);
}

/** Servers answer a known key with the response that they saved for it. `earlier`: the headers of earlier failures. */
export const keyForRetry = (keepsKey: boolean, earlier: FailureHeaders = {}): FailureHeaders =>
  keepsKey || earlier.HttpKeepKey ? {} : { HttpRetryKey: uuid() };

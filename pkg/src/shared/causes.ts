// The text of what an application has thrown, with its chain of causes. Only text is stored, and reaches other tabs.
import { isBrokerError, safely, shown } from "./errors.js";
import { isResponse, statusOf } from "./failed-response.js";

/** A chain may be a cycle. */
const MOST_CAUSES = 8;

/** For a thrown value without a `message`, which `String` would show as "[object Object]". */
export function textOfValue(value: unknown): string {
  if (isResponse(value)) return statusOf(value);
  const text = String(value);
  return text === "[object Object]" ? (safely(() => JSON.stringify(value)) ?? text) : text;
}

/** An AggregateError has its first error in place of a cause. That of a BrokerError stays out: a codec's may quote a decrypted body. */
const causeOf = (error: unknown): unknown =>
  isBrokerError(error) ? undefined : safely(() => (error as Error).cause ?? (error as AggregateError).errors[0]);

/** What to append to `message`: each cause of `error` that it does not quote already, in parentheses. */
export function causesOf(error: unknown, message: string): string {
  let causes = "";
  let cause = causeOf(error);
  for (let depth = 0; cause !== undefined && cause !== null && depth < MOST_CAUSES; depth += 1) {
    const text = safely(() => (cause as Error).message ?? textOfValue(cause));
    if (typeof text === "string" && !(message + causes).includes(text)) causes += ` (cause: ${text})`;
    cause = causeOf(cause);
  }
  return causes;
}

/** The message of what was thrown, and its causes. */
export function withCauses(error: unknown): string {
  const { message } = shown(error);
  return message + causesOf(error, message);
}

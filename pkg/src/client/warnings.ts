// Calls that are valid, but almost never do what was meant. `src/rules/mistakes.rs` has those that the engine sees.
import { reading, safely } from "../util/errors.js";
import type { RawBroker, RawFailedFilter, RawQueueOptions } from "../wasm/raw.js";

const LIMITS = ["timeToLive", "maxAge", "maxRows", "maxLength"] as const;

/** In a microtask, because the application may have replaced the console, and its code must not run inside the wasm. */
export function logWarning(text: string): void {
  queueMicrotask(() => safely(() => console.warn(`pocket-broker: ${text}`)));
}

/** A queue's limits never delete a failed message, because that could be a user's only copy of a change. */
export function warnOfLimits(raw: RawBroker, queue: string, options: RawQueueOptions): void {
  const limit = LIMITS.find((name) => Number.isFinite(options[name]));
  if (limit === undefined) return;
  const problem = `\`${limit}\` on the error queue ${JSON.stringify(queue)} removes no failed message.`;
  raw.warnOnce("limit", `${problem} To delete old ones, call discardFailed({ failedBefore }).`);
}

/** Released programs may pass undefined in a filter of the error queue, which then selects more messages. */
export function warnOfUnset(raw: RawBroker, method: string, given: object | undefined, read: RawFailedFilter): void {
  const isNarrowed = Object.keys(read).length > 0;
  const widens = ([name, value]: [string, unknown]): boolean =>
    value === undefined && !(name === "limit" && isNarrowed);
  const [unset] = reading(() => Object.entries(given ?? {})).find(widens) ?? [];
  if (unset === undefined || read.messageId !== undefined) return;
  const result = isNarrowed ? "all failed messages that its other fields match" : "all failed messages";
  const problem = `${method} has ignored \`${unset}: undefined\`, and so applies to ${result}.`;
  raw.warnOnce(method, `${problem} Check the value before the call, or leave the field out.`);
}

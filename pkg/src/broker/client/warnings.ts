// Calls that are valid, but almost never do what was meant. `src/rules/mistakes.rs` has those that the engine sees.
import { safely } from "../../shared/errors.js";
import type { RawBroker, RawQueueOptions } from "../wasm/raw.js";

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

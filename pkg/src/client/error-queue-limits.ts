// A queue's limits never delete a failed message, because that could be a user's only copy of a change.
import { safely } from "../util/errors.js";
import type { RawQueueOptions } from "../wasm/raw.js";

const LIMITS = ["timeToLive", "maxAge", "maxRows", "maxLength"] as const;

/** The brokers that were warned, by name. */
const warned = new Set<string>();

/** Warns once if the options of an error queue have a limit. */
export function warnOfLimits(broker: string, queue: string, options: RawQueueOptions): void {
  const limit = LIMITS.find((name) => Number.isFinite(options[name]));
  if (limit === undefined || warned.has(broker)) return;
  warned.add(broker);
  const problem = `\`${limit}\` on the error queue ${JSON.stringify(queue)} removes no failed message.`;
  // A console that throws must not fail the definition.
  safely(() => console.warn(`pocket-broker: ${problem} To delete old ones, call discardFailed({ failedBefore }).`));
}

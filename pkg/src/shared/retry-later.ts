// What activation, routes and the HTTP entry all need to know when a message has to wait.
import { safely } from "./errors.js";
import { epochOf, isNearNow } from "./instant.js";

/**
 * Whether an error is an `UnrecoverableError` or a `RetryLater`. Goes by name, which works across realms and copies of the package,
 * and by the names of its prototypes, because a subclass may have its own.
 */
export function errorKind(error: unknown): "unrecoverable" | "later" | "ordinary" {
  // The chain of a proxy may have no end.
  for (let link = error, depth = 0; link && depth < 32; link = safely(() => Object.getPrototypeOf(link)), depth += 1) {
    const name = safely(() => (link as Error).name);
    if (name === "UnrecoverableError") return "unrecoverable";
    if (name === "RetryLater") return "later";
  }
  return "ordinary";
}

/** The milliseconds that the `after` of a `RetryLater` stands for; undefined if it names no time. A number near `now`, the broker's time, is an instant. */
export function waitOf(after: unknown, now: number): number | undefined {
  const ms = typeof after === "number" && !isNearNow(after, now) ? after : safely(() => epochOf(after) - now);
  return typeof ms === "number" && Number.isFinite(ms) ? Math.max(0, ms) : undefined;
}

/** Whether the browser reports that it has no network. The opposite proves nothing. */
export function isOffline(): boolean {
  return globalThis.navigator?.onLine === false;
}

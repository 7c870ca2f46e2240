// What activation, routes and the HTTP entry all need to know when a message has to wait.

/** The milliseconds that the `after` of a `RetryLater` stands for; undefined if it names no time. */
export function waitOf(after: unknown): number | undefined {
  const ms = after instanceof Date ? Number(after) - Date.now() : after;
  return typeof ms === "number" && Number.isFinite(ms) ? Math.max(0, ms) : undefined;
}

/** Whether the browser reports that it has no network. The opposite proves nothing. */
export function isOffline(): boolean {
  return globalThis.navigator?.onLine === false;
}

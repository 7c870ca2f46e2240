// Waiting that a change of the device's clock can't lengthen.

/** Resolves after `ms` milliseconds, or as soon as the signal is aborted, which it may be already. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = ms === Infinity ? undefined : setTimeout(end, ms);
    if (signal.aborted) end();
    else signal.addEventListener("abort", end);
  });
}

/** A clock that loses fewer milliseconds than this has only drifted. */
const DRIFT = 100;

/**
 * A clock that follows `now`, except when that is set back against `reference`.
 * `performance.now()` alone would not do: it stops while the device sleeps, and a test clock does not move it.
 */
export function monotonic(now: () => number, reference: () => number): () => number {
  let lead = -Infinity;
  let correction = 0;
  return () => {
    const time = now();
    const current = time - reference();
    const isSetBack = current < lead - DRIFT;
    if (isSetBack) correction += lead - current;
    if (isSetBack || current > lead) lead = current;
    return time + correction;
  };
}

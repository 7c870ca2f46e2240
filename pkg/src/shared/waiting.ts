// Waiting that a change of the device's clock can't lengthen.
import { LONGEST_TIMER } from "./check.js";

/** Resolves after `ms` milliseconds, or as soon as the signal is aborted, which it may be already. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = ms > LONGEST_TIMER ? undefined : setTimeout(end, ms);
    if (signal.aborted) end();
    else signal.addEventListener("abort", end);
  });
}

/** A wait that began as `first` and has doubled `times` times, up to `longest`. */
export const doubled = (first: number, times: number, longest: number): number => Math.min(first * 2 ** times, longest);

/** The promise, or an error if it has not settled after `ms` milliseconds. */
export function within<T>(ms: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject): void => {
    const timer =
      ms > LONGEST_TIMER ? undefined : setTimeout(() => reject(new Error(`no answer within ${Math.round(ms)} ms`)), ms);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

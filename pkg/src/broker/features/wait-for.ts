// A call that reads again and again until it has its answer.
import type { Core } from "../client/core.js";
import { unlessAborted } from "../../shared/abort.js";
import { sleep } from "../../shared/waiting.js";

/** Milliseconds between looks without a notification. A tab that dies right after its commit sends none. */
export const POLL = 15_000;

/** `wake` makes its call read again. */
export interface Waiter {
  wake?: (value?: unknown) => void;
}

/** By the broker's clock, as the timeout of `receive`. */
function sleepOn(core: Core, ms: number, signal: AbortSignal): Promise<void> {
  const inRealTime = (): Promise<void> => sleep(ms, signal);
  return core.sleep?.(ms, signal).catch(inRealTime) ?? inRealTime();
}

/** Resolves with the first value of `read` that is not undefined, or with undefined after `timeout`. */
export async function waitFor<T>(
  core: Core,
  waiter: Waiter,
  read: () => Promise<T | undefined>,
  { timeout = Infinity, signal }: { timeout?: number; signal?: AbortSignal },
): Promise<T | undefined> {
  const ended = new AbortController();
  let isLate = timeout === 0;
  if (!isLate && timeout < Infinity) {
    void sleepOn(core, timeout, ended.signal).then((): void => {
      isLate = true;
      waiter.wake?.();
    });
  }
  try {
    for (;;) {
      // Both before the read, so that nothing during it is missed.
      const isLast = isLate;
      const woken = new Promise((resolve): void => {
        waiter.wake = resolve;
      });
      const value = await unlessAborted(read(), signal);
      if (value !== undefined || isLast) return value;
      await unlessAborted(woken, signal);
    }
  } finally {
    ended.abort();
  }
}

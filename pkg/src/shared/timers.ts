// build.mjs substitutes these for the globals, which a sandbox may remove or make throw. That includes the wasm's glue, where an
// exception would unwind through Rust and leave the instance unusable.
import { keepZone, outsideAngular } from "./zones.js";

interface Timer { work: (() => void) | undefined; id?: ReturnType<typeof globalThis.setTimeout> }

/** Falls back on the platform's other timer. */
export function setTimeout(work: (...values: unknown[]) => void, ms = 0, ...values: unknown[]): Timer {
  const timer: Timer = { work: keepZone(() => work(...values)) };
  const fire = (): void => timer.work?.();
  try {
    timer.id = outsideAngular(() => globalThis.setTimeout(fire, ms));
  } catch {
    AbortSignal.timeout(Math.max(0, Math.ceil(ms))).addEventListener("abort", fire);
  }
  return timer;
}

/** The work never runs afterwards: the wasm frees its closure. */
export function clearTimeout(timer: Timer | undefined): void {
  if (!timer) return;
  timer.work = undefined;
  try {
    globalThis.clearTimeout(timer.id);
  } catch {
    // It fires, and finds nothing to do.
  }
}

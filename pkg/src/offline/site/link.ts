// Tells a site that is slow from one that is silent. Times are milliseconds, by `performance.now()`.
import { isAnswering } from "../forms/probe.js";
import { sleep, within } from "../../shared/waiting.js";

const SILENCE = 5_000;
/** A request that is answered within this time causes no probe. A silent site gets as long to show that it is back. */
export const GRACE = 1_000;
const PROBE_GAP = 1_500;
/** For so long, the last silence shortens the next wait. */
const REMEMBERED = 60_000;

let heardAt = -Infinity;
let silentAt = -Infinity;
let probedAt = -Infinity;

export const isSilent = (): boolean => silentAt > heardAt && performance.now() - silentAt < REMEMBERED;

export function noteAnswer(): void {
  heardAt = performance.now();
}

async function probe(): Promise<void> {
  probedAt = performance.now();
  if (await isAnswering(location.href, SILENCE)) noteAnswer();
}

/** Whether the site was silent, and does not answer now either. */
export async function isStillSilent(): Promise<boolean> {
  // An answer that is too late for this request still counts for the next.
  if (isSilent()) await within(GRACE, probe()).catch(() => {});
  return isSilent();
}

/** Runs `work` with a signal that aborts if the site falls silent meanwhile. */
export function watchingLink<T>(work: (silence: AbortSignal) => Promise<T>): Promise<T> {
  const silence = new AbortController();
  const over = new AbortController();
  void untilSilent(over.signal).then((): void => {
    if (!over.signal.aborted) silence.abort();
  });
  return work(silence.signal).finally(() => over.abort());
}

async function untilSilent(over: AbortSignal): Promise<void> {
  const start = performance.now();
  const left = (): number => Math.max(start, heardAt) + SILENCE - performance.now();
  if (await isStillSilent()) return;
  for (;;) {
    await sleep(Math.min(GRACE, left()), over);
    if (over.aborted) return;
    if (left() <= 0) break;
    // All waiting requests share the probes.
    if (performance.now() - probedAt > PROBE_GAP) void probe();
  }
  silentAt = performance.now();
}

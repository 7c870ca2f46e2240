// When it is a request's turn.
// Uploads that share a slow link can all time out, although each would succeed alone. After a timeout they go one at a time.
import { LONGEST_TIMER } from "../../shared/check.js";
import { sleep } from "../../shared/waiting.js";
import { Gates, MOST_AT_ONCE, type Ticket } from "./gates.js";

/** A smaller body takes under a second on a slow link, and does not wait for uploads. In bytes. */
const SMALLEST = 10_000;
/** Up to this size, a body is also small beside uploads that are ten times as large. */
const MEDIUM = 100_000;

/**
 * By origin, while uploads go one at a time. `rate`: what the last one to time out would have needed, in bytes per millisecond.
 * `retries`: about how many of those that timed out are still to come. `since`: the first timeout, by `performance.now()`.
 */
const congested = new Map<string, { readonly rate: number; readonly since: number; retries: number }>();
/** The origins that have ever been congested in this context. */
const known = new Set<string>();
/** Shared by all handlers and transports of this context. */
const gates = new Gates(mayEnter);

export interface Upload extends Ticket {
  /** Its time limit in milliseconds. */
  readonly limit: number;
  /** With progress: the limit once every byte is reported as sent. */
  readonly lastLimit: number;
}

const lockName = (origin: string): string => `pocket-broker-upload:${origin}`;

const isUpload = ({ size }: Ticket): boolean => size >= SMALLEST;
const goesAlone = (ticket: Ticket): boolean => isUpload(ticket) && congested.has(ticket.origin);

function mayEnter(next: Ticket, running: Ticket[]): boolean {
  if (goesAlone(next) && running.some(isUpload)) return false;
  const isSmallBeside = (other: Ticket): boolean =>
    isUpload(next) ? next.size <= Math.min(MEDIUM, other.size / 10) : isUpload(other);
  return running.length < MOST_AT_ONCE || (running.length === MOST_AT_ONCE && running.every(isSmallBeside));
}

/** Runs `send` when a connection to the origin is free. Rejects with the signal's reason. */
export function inTurn<T>(upload: Upload, signal: AbortSignal, send: () => Promise<T>): Promise<T> {
  return gates.run(upload, signal, () => (goesAlone(upload) ? acrossTabs(upload, signal, send) : send()));
}

export function uploadTimedOut({ origin, size, limit }: Upload, count = 1): void {
  if (size < SMALLEST) return;
  known.add(origin);
  const { since = performance.now(), retries = 0 } = congested.get(origin) ?? {};
  congested.set(origin, { rate: size / limit, since, retries: Math.min(retries + count, MOST_AT_ONCE) });
}

/** Whether an upload that has timed out began before uploads went one at a time. It may then have been slowed by others. */
export const mayHaveSharedLink = ({ origin, size }: Upload, began: number): boolean =>
  size >= SMALLEST && began < (congested.get(origin)?.since ?? began);

/** Its last attempt timed out. If that was in another tab or before a reload, this context need not find it out again. */
export function uploadTimedOutBefore(upload: Upload): void {
  if (!known.has(upload.origin)) uploadTimedOut(upload, MOST_AT_ONCE);
}

/** Ends the congestion, unless other uploads are to come and this one was so slow that they would time out together again. */
export function uploadSucceeded({ origin, size }: Upload, began: number): void {
  const congestion = congested.get(origin);
  if (congestion === undefined || size < SMALLEST) return;
  // An upload that was already under way is no retry.
  if (began >= congestion.since) congestion.retries = Math.max(0, congestion.retries - 1);
  if (size / (performance.now() - began) > congestion.rate * MOST_AT_ONCE) congested.delete(origin);
  else if (congestion.retries === 0 && !gates.waitingFor(origin).some(isUpload))
    void isWantedElsewhere(origin).then((isWanted) => isWanted || congested.delete(origin));
}

async function isWantedElsewhere(origin: string): Promise<boolean> {
  const snapshot = await globalThis.navigator?.locks?.query().catch(() => undefined);
  return snapshot?.pending?.some(({ name }) => name === lockName(origin)) === true;
}

/** Other tabs share the link. The lock only saves time, so the upload goes without it if it is unavailable or its holder hangs. */
async function acrossTabs<T>({ origin, limit }: Upload, signal: AbortSignal, send: () => Promise<T>): Promise<T> {
  const over = new AbortController();
  try {
    await Promise.race([
      sleep(Math.min(limit * MOST_AT_ONCE, LONGEST_TIMER), over.signal),
      new Promise<unknown>((go) => {
        signal.addEventListener("abort", go, { signal: over.signal });
        const hold = (): Promise<void> => {
          go(undefined);
          return sleep(Infinity, over.signal);
        };
        Promise.resolve(globalThis.navigator?.locks?.request(lockName(origin), { signal: over.signal }, hold)).then(
          go,
          go,
        );
      }),
    ]);
    return await send();
  } finally {
    over.abort();
  }
}

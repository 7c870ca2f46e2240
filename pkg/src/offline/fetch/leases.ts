// Which leases have ended. That needs no write, so a request is taken over even when the storage is full.
import { unlessAborted } from "../../shared/abort.js";
import { sleep } from "../../shared/waiting.js";
import { LEASE_MS } from "../../broker/add-on.js";
import type { Lease, RequestRecord } from "./record.js";

/** A lease outlasts its attempt by so many milliseconds, for the commits before and after it. */
export const GRACE = 1_000;

/** Replaces a `wait` or `timeout` of Infinity where nothing else would end the lease of a dead or frozen tab. */
const finite = (ms: number): number => (ms === Infinity ? LEASE_MS : ms);

/** The length of a lease for an attempt with this time limit, which may first `wait` for its turn. */
export const leaseLength = (limit: number, hasLock: boolean, wait = 0): number =>
  finite(wait) + (hasLock ? limit : finite(limit)) + GRACE;

export const leaseIdOf = ({ id, lease }: RequestRecord): string => lease?.id ?? id;

const lockName = (id: string): string => `pocket-broker-fetch:${id}`;

/** The milliseconds that are left of a lease, by the device's clock. */
export const timeLeft = ({ since, ms }: Lease): number => since + ms - Date.now();

/** Other tabs end a lease by either clock, so its holder must too. `began` is by `performance.now()`. */
export const isLive = (lease: Lease, began: number): boolean =>
  timeLeft(lease) > 0 && performance.now() - began < lease.ms;

export class Leases {
  /** The ids of this page's calls that have not ended. */
  readonly own: Set<string> = new Set();
  readonly #ended = new Set<string>();
  /** When each lease was first seen, by `performance.now()`. The device's clock may have been set back since it began. */
  #seenAt = new Map<string, number>();

  /** Holds the lock of a lease until the page is left or `over` aborts. Resolves with false where there are no Web Locks. */
  hold(id: string, left: AbortSignal, over: AbortSignal): Promise<boolean> {
    const ended = unlessAborted(sleep(Infinity, over), left).catch(() => {});
    return new Promise<boolean>((resolve, reject): void => {
      navigator.locks
        .request(lockName(id), (): Promise<void> => {
          resolve(true);
          return ended;
        })
        .catch(reject);
    }).catch(() => false);
  }

  hasEnded(record: RequestRecord): boolean {
    return record.lease === undefined || this.#ended.has(leaseIdOf(record));
  }

  /** Whether the caller in another tab may have got "queued", though the clock has been set back. */
  mayBeLate(id: string, { since, queuedAt }: Lease): boolean {
    const seenAt = this.#seenAt.get(id);
    return seenAt !== undefined && (Date.now() < since || performance.now() - seenAt >= queuedAt - since);
  }

  /** Takes all the records, and returns those whose leases have ended since the last call. */
  async check(records: RequestRecord[]): Promise<RequestRecord[]> {
    const others = records.filter(({ id, lease }) => lease !== undefined && !this.own.has(id));
    this.#seenAt = new Map(others.map(leaseIdOf).map((id) => [id, this.#seenAt.get(id) ?? performance.now()]));
    for (const id of this.#ended) if (!this.#seenAt.has(id)) this.#ended.delete(id);
    if (others.length === this.#ended.size) return [];
    const locks = await globalThis.navigator?.locks?.query().catch(() => undefined);
    const ended = others.filter((record): boolean => {
      const id = leaseIdOf(record);
      const lease = record.lease as Lease;
      const isUnlocked = lease.hasLock && locks?.held?.every(({ name }) => name !== lockName(id));
      return !this.#ended.has(id) && (isUnlocked || !isLive(lease, this.#seenAt.get(id) as number));
    });
    for (const record of ended) this.#ended.add(leaseIdOf(record));
    return ended;
  }
}

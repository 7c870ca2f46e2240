// Which leases have ended. That needs no write, so a request is taken over even when the storage is full.
import type { Lease, RequestRecord } from "./record.js";

const lockName = (id: string): string => `pocket-broker-fetch:${id}`;

/** The milliseconds that are left of a lease, by the device's clock. */
export const timeLeft = ({ since, ms }: Lease): number => since + ms - Date.now();

export class Leases {
  /** The ids of this page's calls that have not ended. */
  readonly own: Set<string> = new Set();
  readonly ended: Set<string> = new Set();
  /** When each lease was first seen, by `performance.now()`. The device's clock may have been set back since it began. */
  #seenAt = new Map<string, number>();

  /** Holds the lock of a request until `over` resolves. Resolves with false where there are no Web Locks. */
  hold(id: string, over: Promise<void>): Promise<boolean> {
    return new Promise<boolean>((resolve, reject): void => {
      navigator.locks
        .request(lockName(id), (): Promise<void> => {
          resolve(true);
          return over;
        })
        .catch(reject);
    }).catch(() => false);
  }

  /** Whether the caller in another tab may have got "queued", though the clock has been set back. */
  mayBeLate(id: string, { since, queuedAt }: Lease): boolean {
    const seenAt = this.#seenAt.get(id);
    return seenAt !== undefined && (Date.now() < since || performance.now() - seenAt >= queuedAt - since);
  }

  /** Updates `ended` from all the records, and returns whether it has grown. */
  async check(records: RequestRecord[]): Promise<boolean> {
    const others = records.filter(({ id, lease }) => lease !== undefined && !this.own.has(id));
    this.#seenAt = new Map(others.map(({ id }) => [id, this.#seenAt.get(id) ?? performance.now()]));
    for (const id of this.ended) if (!this.#seenAt.has(id)) this.ended.delete(id);
    const known = this.ended.size;
    if (others.length === known) return false;
    const locks = await globalThis.navigator?.locks?.query().catch(() => undefined);
    for (const { id, lease } of others as (RequestRecord & { lease: Lease })[]) {
      const isUnlocked = lease.hasLock && locks?.held?.every(({ name }) => name !== lockName(id));
      const seenFor = performance.now() - (this.#seenAt.get(id) as number);
      if (isUnlocked || timeLeft(lease) <= 0 || seenFor >= lease.ms) this.ended.add(id);
    }
    return this.ended.size > known;
  }
}

// The stored requests of all tabs. Every change to them goes through this class, which tells the cache.
import { isServiceWorker } from "../http/own-attempts.js";
import type { StoredRequest } from "../../shared/types/request.js";
import { BrokerError } from "../../shared/errors.js";
import { fetchDatabase } from "../../shared/databases.js";
import { resultOf } from "../../shared/indexed-db.js";
import { RecordCache } from "./cache.js";
import { commit, Database, entryOf, marksOf, queuedMark, recordWith, type Stores } from "./database.js";
import { Journal } from "./journal.js";
import { Leases } from "./leases.js";
import {
  awaitsEngine,
  type Entry,
  isCallerWaiting,
  isFailed,
  KEEP_OUTCOMES,
  LARGE_BODY,
  type Lease,
  listable,
  type Listed,
  type NewRecord,
  type RequestRecord,
  sizeOf,
} from "./record.js";
import { lastUser, Users } from "./users.js";

export class RequestStore {
  readonly database: Database;
  readonly journal: Journal;
  readonly cache: RecordCache;
  readonly leases: Leases = new Leases();
  readonly users: Users = new Users(this);
  /** Resolves when every `add` so far has ended. */
  added: Promise<unknown> = Promise.resolve();
  /** The batch that still takes requests. */
  #batch: Batch | undefined;
  /** This is a page or one of its workers, and has not called `close`. */
  #isInUse = false;

  constructor(broker: string, onChange: () => void) {
    const name = fetchDatabase(broker);
    this.journal = new Journal(broker);
    this.database = new Database(name, onChange);
    this.cache = new RecordCache(name, this.database, this.leases, onChange);
  }

  /** A service worker outlives a user's session, and would send with the next user's cookies. */
  async isSignedOut(): Promise<unknown> {
    return isServiceWorker() && this.database.transact("readonly", ({ state }) => resultOf(state.get("closed")));
  }

  /** Tells the service worker whether it may send. Never rejects. */
  async setClosed(isClosed: boolean): Promise<void> {
    if (isServiceWorker()) return;
    this.#isInUse = !isClosed;
    await this.database
      .transact(isClosed ? "strict" : "relaxed", async (stores): Promise<void> => {
        const { state, done } = stores;
        expire(done);
        if (isClosed) state.put(true, "closed");
        else state.delete("closed");
        const recalled = isClosed || this.users.recall(stores);
        // A sign-out usually leaves the page next.
        commit(stores);
        await recalled;
      })
      .catch(() => {});
  }

  /** Undoes the effect of `deleteBroker`, in every tab. */
  revive(): void {
    this.database.revive();
    this.cache.announce([], undefined, true);
  }

  /** All records, oldest first. */
  async list(): Promise<Listed[]> {
    await this.recover();
    const records = await this.cache.read();
    const ended = records.filter((record) => record.isCancelled && !record.isDone && awaitsEngine(record));
    if (ended.length === 0) return records;
    // If this fails, the next read repeats it.
    await this.cancel(ended).catch(() => {});
    return records.filter((record) => !ended.includes(record));
  }

  /** Stores requests in the order of the calls. */
  add(given: NewRecord, leaseFor: LeaseFor): Promise<Added> {
    void this.recover();
    const size = sizeOf(given.request);
    const isLarge = size >= LARGE_BODY;
    // Small requests of a burst share a commit. A large one has its own, because there may be no room for it.
    const batch = (isLarge ? undefined : this.#batch) ?? this.#beginBatch(size);
    this.#batch = isLarge ? undefined : batch;
    const index = batch.inserts.push((stores) => insert(stores, given, leaseFor)) - 1;
    return batch.committed.then((all): Added => {
      const added = all?.[index];
      if (added === undefined) throw new BrokerError("StorageLost", "The database has been deleted.");
      this.cache.noteAdded(added.record);
      return added;
    });
  }

  #beginBatch(bytes: number): Batch {
    const inserts: Batch["inserts"] = [];
    const committed = this.added.then(() => {
      if (this.#batch?.inserts === inserts) this.#batch = undefined;
      return this.database.transact(
        "strict",
        async (stores): Promise<Added[]> => {
          if (this.#isInUse) stores.state.delete("closed");
          const added = await Promise.all(inserts.map((run) => run(stores)));
          this.cache.announce([]);
          return added;
        },
        bytes,
      );
    });
    this.added = Promise.allSettled([committed]);
    return { inserts, committed };
  }

  /** Moves the journal's requests into the database, ahead of later calls. If that fails, they stay in the journal. */
  recover(): Promise<unknown> | undefined {
    const { journal } = this;
    if (journal.list().length === 0) return undefined;
    const moved = this.added.then(async (): Promise<void> => {
      const records = await this.write("strict", [], async (stores): Promise<NewRecord[]> => {
        // Other tabs do the same, so the journal is read when this transaction has its turn.
        await resultOf(stores.state.count());
        const all = journal.list();
        // Its page may have sent it.
        for (const { order: _, ...record } of all)
          if (!(await recordWith(stores, record.id)))
            await insert(stores, { ...record, mayBeApplied: true }, () => undefined);
        return all;
      });
      for (const { id } of records ?? []) journal.remove(id);
    });
    this.#batch = undefined;
    this.added = Promise.allSettled([moved]);
    return this.added;
  }

  /** Begins an early attempt, unless the request has changed or is not first in its lane. Returns its record from before. */
  async claim(seen: RequestRecord, changes: Partial<RequestRecord>): Promise<RequestRecord | undefined> {
    const [before] = await this.edit("strict", [seen], async ({ record, stage }, { requests }) => {
      // A late answer may have been stored since `seen` was read.
      const isFree = stage === "queued" && !record.answer === !seen.answer && (await this.#hasTurn(record, requests));
      return isFree && requests.put({ ...record, ...changes });
    });
    return before;
  }

  async #hasTurn({ id, lane, failure }: RequestRecord, requests: IDBObjectStore): Promise<boolean> {
    // Later requests have not waited for one that had failed, so any of them may be under way.
    const stored = await resultOf<RequestRecord[]>(requests.index("lane").getAll(lane, failure ? undefined : 1));
    const [first, ...later] = stored.map((record) => this.cache.withUnstored(record));
    // A failure for which there was no room has to leave the index.
    if (first && isFailed(first)) requests.put(first);
    return first?.id === id && later.every((record) => this.leases.hasEnded(record));
  }

  /** Stores what an attempt has shown. Returns false if the request is gone, or has had a newer lease. */
  update(leased: RequestRecord, changes: Partial<RequestRecord>): Promise<boolean> {
    return this.edit("strict", [leased], ({ record, stage }, stores) => {
      const updated = { ...record, ...changes };
      if (stage === "queued") return changes.isDone ? finish(stores, updated) : stores.requests.put(updated);
      // From the offer on, only the engine fails a request.
      return isFailed(record) || stores.requests.put({ ...updated, lane: record.lane, failure: record.failure });
    }).then(
      ({ length }) => length > 0,
      (): boolean => {
        this.cache.noteUnstored(leased, changes);
        return true;
      },
    );
  }

  /** For a request that is done, if `update` has failed to store that. */
  async finish(done: RequestRecord): Promise<void> {
    await this.edit("strict", [done], ({ stage }, stores) => stage === "queued" && finish(stores, done));
  }

  /** Removes those of the requests that the engine does not have, and returns them. They will not be sent again. */
  async remove(records: RequestRecord[], durability: IDBTransactionDurability = "strict"): Promise<RequestRecord[]> {
    const removed = await this.edit(
      durability,
      records,
      ({ record, stage }, stores) => stage !== "relayed" && erase(stores, record),
    );
    this.cache.noteRemoved(removed);
    return removed;
  }

  /** Returns how many it has removed. Their outcomes commit apart, because only those need room. */
  async cancel(records: RequestRecord[]): Promise<number> {
    const removed = await this.remove(records);
    if (removed.length === 0) return 0;
    await this.write("relaxed", [], ({ done }) =>
      Promise.all(
        removed.map(({ order, id, key, mayBeApplied }) =>
          resultOf(done.put({ order, id, key, mayBeApplied, at: Date.now() })),
        ),
      ),
    ).catch(() => {});
    return removed.length;
  }

  /** Changes the records that still exist, whichever lease they have. */
  async amend(
    durability: IDBTransactionDurability,
    ids: string[],
    changesTo: (record: RequestRecord) => Partial<RequestRecord> | undefined,
  ): Promise<void> {
    if (ids.length === 0) return;
    await this.write(durability, ids, async (stores): Promise<void> => {
      for (const record of await Promise.all(ids.map((id) => recordWith(stores, id))))
        if (record) stores.requests.put({ ...record, ...changesTo(record) });
    });
  }

  /**
   * Reads each record again, and passes it to `change` unless it is gone or has had a newer lease.
   * Returns the records for which that gave a truthy value, as they were read.
   */
  async edit(
    durability: IDBTransactionDurability,
    records: RequestRecord[],
    change: (entry: Entry, stores: Stores) => unknown,
  ): Promise<RequestRecord[]> {
    const editOne = async (seen: RequestRecord, stores: Stores): Promise<RequestRecord[]> => {
      const [stored, { stage }] = await Promise.all([recordWith(stores, seen.id), entryOf(stores, seen)]);
      if (stored === undefined || stored.tries !== seen.tries) return [];
      const record = this.cache.withUnstored(stored);
      return (await change({ record, stage }, stores)) ? [record] : [];
    };
    const ids = records.map(({ id }) => id);
    const edited = await this.write(durability, ids, (stores) =>
      Promise.all(records.map((seen) => editOne(seen, stores))),
    );
    return edited?.flat() ?? [];
  }

  /** The request with its body; undefined if that is large and no longer here. */
  async requestOf({ id, request, isLarge }: RequestRecord): Promise<StoredRequest | undefined> {
    if (!isLarge) return request;
    const body = await this.database.transact("readonly", ({ unrelayed }) => resultOf(unrelayed.get(id)));
    return body && { ...request, body };
  }

  /** A transaction that may add records, and change or delete those with these ids. `work` must await a request. */
  async write<T>(
    durability: IDBTransactionDurability,
    ids: readonly string[],
    work: (stores: Stores) => Promise<T>,
  ): Promise<T | undefined> {
    const committed = await this.database.transact(durability, async (stores): Promise<T> => {
      const result = await work(stores);
      this.cache.announce(ids);
      commit(stores);
      return result;
    });
    this.cache.notify();
    return committed;
  }

  /** A message would evict a page from the back/forward cache, and a frozen page's connection would block `deleteBroker`. */
  disconnect(): void {
    this.cache.disconnect();
    this.database.leave();
  }
}

/** `isFirst`: it has a lease, and its lane has no earlier request. */
export interface Added {
  record: RequestRecord;
  isFirst: boolean;
}

/** Gives a request's lease, if it is to have one. `mayWait`: an earlier direct attempt of its lane may come first. */
export type LeaseFor = (mayWait: boolean) => Lease | undefined;

interface Batch {
  inserts: ((stores: Stores) => Promise<Added>)[];
  committed: Promise<Added[] | undefined>;
}

function erase({ requests, unrelayed }: Stores, { id, order }: RequestRecord): IDBRequest {
  unrelayed.delete(marksOf(id));
  return requests.delete(order);
}

/** Replaces the record of a request that is done by its `Done`. */
function finish(stores: Stores, record: RequestRecord): IDBRequest {
  const { order, id, key, answer } = record;
  expire(stores.done);
  stores.done.put({ order, id, key, at: Date.now(), answer });
  return erase(stores, record);
}

function expire(done: IDBObjectStore): void {
  done.delete(IDBKeyRange.upperBound([Date.now() - KEEP_OUTCOMES]));
}

/** It must not call `commit`: the time limit could then not abort it, and a call that has failed would be stored later. */
async function insert(
  stores: Stores,
  given: NewRecord & { mayBeApplied?: boolean },
  leaseFor: LeaseFor,
): Promise<Added> {
  const { requests, unrelayed } = stores;
  const lease = leaseFor(false);
  const draft = { mayBeApplied: lease !== undefined, ...given, ...listable(given.request), lease, lastError: null };
  // The lane is usually empty, so the writes do not wait for the read.
  const [presumedSubject, first, order] = await Promise.all([
    given.request.subject === undefined ? lastUser(stores, new URL(given.request.url).origin) : undefined,
    lease && resultOf<RequestRecord | undefined>(requests.index("lane").get(given.lane as string)),
    resultOf(requests.add(draft)),
    unrelayed.put(null, queuedMark(given.id)),
    // It is last and awaited, because the transaction otherwise hangs where WebKit refuses a Blob.
    resultOf(unrelayed.put(draft.isLarge ? given.request.body : null, given.id)),
  ]);
  const record: RequestRecord = { ...draft, order: order as number };
  if (first !== undefined) {
    record.lease = isCallerWaiting(first) ? leaseFor(true) : undefined;
    record.mayBeApplied = record.lease !== undefined;
  }
  if (presumedSubject !== undefined) record.request = { ...record.request, presumedSubject };
  if (first !== undefined || presumedSubject !== undefined) requests.put(record);
  return { record, isFirst: lease !== undefined && first === undefined };
}

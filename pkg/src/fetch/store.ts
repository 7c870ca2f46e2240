// The stored requests of all tabs, and notifications of changes to them.
import { isServiceWorker } from "../http/own-attempts.js";
import type { StoredRequest } from "../types/http.js";
import { coalesced } from "../util/coalesce.js";
import { safely } from "../util/errors.js";
import { fetchDatabase } from "../util/fetch-hooks.js";
import { resultOf } from "../util/indexed-db.js";
import { sleep } from "../util/waiting.js";
import { Database, type Stores } from "./database.js";
import { Journal } from "./journal.js";
import { Leases } from "./leases.js";
import {
  isCallerWaiting,
  isFailed,
  type Lease,
  type Listed,
  type NewRecord,
  type Phase,
  type RequestRecord,
  sizeOf,
} from "./record.js";

/** A body of so many bytes is stored outside its record, which keeps the list of records quick to read. */
export const LARGE_BODY = 8_192;
/** Milliseconds between reads while waiting for another tab. One that dies sends no notification. */
export const POLL = 1_000;

export const recordWith = ({ requests }: Stores, id: string): Promise<RequestRecord | undefined> =>
  resultOf(requests.index("id").get(id));

export class RequestStore {
  readonly database: Database;
  readonly journal: Journal;
  readonly leases: Leases = new Leases();
  /** The last list, with what `reconcile` has stored since. */
  known: Listed[] = [];
  /** By id, the records that this page has added and not removed, until a list has read them. */
  readonly #unlisted = new Map<string, RequestRecord>();
  /** The next list takes nothing from `known`. */
  isStale = false;
  /** Resolves when every `add` so far has ended. */
  added: Promise<unknown> = Promise.resolve();
  /** The batch that still takes requests. */
  #batch: Batch | undefined;
  /** This is a page or one of its workers, and has not called `close`. */
  #isInUse = false;
  readonly #name: string;
  readonly #onChange: () => void;
  /** By id, the updates that could not be stored. The pages that were open go by them. */
  readonly #unstored = new Map<string, Partial<RequestRecord>>();
  #channel: BroadcastChannel | undefined;
  #changed = new AbortController();

  constructor(broker: string, onChange: () => void) {
    this.#name = fetchDatabase(broker);
    this.#onChange = onChange;
    this.journal = new Journal(broker);
    this.database = new Database(this.#name, (): void => {
      this.isStale = true;
      onChange();
    });
  }

  /** The records that this page knows of without a read. */
  get lastSeen(): RequestRecord[] {
    return [...this.known, ...this.#unlisted.values()];
  }

  /** Tells the service worker, which outlives a user's session, whether it may send. Never rejects. */
  async setClosed(isClosed: boolean): Promise<void> {
    if (isServiceWorker()) return;
    this.#isInUse = !isClosed;
    await this.database
      .transact(isClosed ? "strict" : "relaxed", async ({ state }): Promise<void> => {
        if (isClosed) state.put(true, "closed");
        else state.delete("closed");
        // A sign-out usually leaves the page next. WebKit keeps the database locked if a worker ends after this call.
        if ("document" in globalThis) state.transaction.commit?.();
      })
      .catch(() => {});
  }

  /** All records, oldest first. */
  list(): Promise<Listed[]> {
    this.isStale = true;
    return this.listRecent();
  }

  /** The same for a page with the engine. The leading relayed records are not read again, because they only follow their messages. */
  readonly listRecent: () => Promise<Listed[]> = coalesced(async (): Promise<Listed[]> => {
    await this.recover();
    let last = 0;
    for (const { phase, order } of this.known) {
      if (this.isStale || phase !== "relayed") break;
      last = order;
    }
    this.isStale = false;
    const added = [...this.#unlisted.keys()];
    for (;;) {
      const [recent, ids] = (await this.database.transact("readonly", ({ requests, unrelayed }) =>
        Promise.all([
          resultOf<RequestRecord[]>(requests.getAll(IDBKeyRange.lowerBound(last, true))),
          resultOf(unrelayed.getAllKeys()),
        ]),
      )) ?? [[], []];
      const records = [...this.known.filter(({ order }) => order <= last), ...recent];
      // A tab releases its lock after its last write, which this read may have missed.
      if (await this.leases.check(records)) continue;
      const unrelayed = new Set(ids);
      if (records.length === 0) this.#unstored.clear();
      const backlogs = new Set<string | undefined>();
      this.known = records.map((stored): Listed => {
        const isRelayed = !unrelayed.has(stored.id);
        // The stored end of the lease, or what the engine has stored, is newer than any update that failed.
        const record = { ...stored, ...(stored.lease && !isRelayed && this.#unstored.get(stored.id)) };
        const phase = isRelayed ? "relayed" : this.#phaseOf(record);
        if (phase !== "direct") backlogs.add(record.lane);
        // A call behind a backlog gets "queued" at once, and its tab may have no room to store that.
        return { ...record, phase: phase === "direct" && backlogs.has(record.lane) ? "late" : phase };
      });
      for (const id of added) this.#unlisted.delete(id);
      return this.known;
    }
  });

  #phaseOf(record: RequestRecord): Phase {
    if (record.lease === undefined || this.leases.ended.has(record.id)) return "queued";
    return isCallerWaiting(record) && !this.leases.mayBeLate(record.id, record.lease) ? "direct" : "late";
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
      const added = all?.[index] as Added;
      this.#unlisted.set(given.id, added.record);
      return added;
    });
  }

  #beginBatch(bytes: number): Batch {
    const inserts: Batch["inserts"] = [];
    const committed = this.added.then(() => {
      if (this.#batch?.inserts === inserts) this.#batch = undefined;
      this.database.isDeleted = false;
      return this.database.transact(
        "strict",
        async (stores): Promise<Added[]> => {
          if (this.#isInUse) stores.state.delete("closed");
          const added = await Promise.all(inserts.map((run) => run(stores)));
          this.#broadcast();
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
      const records = await this.write("strict", async (stores): Promise<NewRecord[]> => {
        // Other tabs do the same, so the journal is read when this transaction has its turn.
        await resultOf(stores.state.count());
        const all = journal.list();
        for (const { order: _, ...record } of all)
          if (!(await recordWith(stores, record.id))) await insert(stores, record, () => undefined);
        return all;
      });
      for (const { id } of records ?? []) journal.remove(id);
    });
    this.#batch = undefined;
    this.added = Promise.allSettled([moved]);
    return this.added;
  }

  /** Stores what a call has learned. Returns false if the record is gone. */
  update(id: string, changes: Partial<RequestRecord>): Promise<boolean> {
    return this.write("strict", async (stores): Promise<boolean> => {
      const record = await recordWith(stores, id);
      // Another tab may have taken the request over, and stored why it failed.
      if (record !== undefined && !isFailed(record)) stores.requests.put({ ...record, ...changes });
      return record !== undefined;
    }).then(Boolean, (): boolean => {
      this.#unstored.set(id, changes);
      this.#broadcast([id, changes]);
      this.#notify();
      return true;
    });
  }

  /** Removes those of the requests that the engine does not have, and returns their number. They will not be sent again. */
  async remove(records: RequestRecord[], durability: IDBTransactionDurability = "strict"): Promise<number> {
    const removed =
      (await this.write(durability, async ({ requests, unrelayed }): Promise<number> => {
        const counts = await Promise.all(records.map(({ id }) => resultOf(unrelayed.count(id))));
        const removable = records.filter((_, index) => counts[index]);
        for (const { id, order } of removable) {
          unrelayed.delete(id);
          requests.delete(order);
        }
        requests.transaction.commit?.();
        return removable.length;
      })) ?? 0;
    if (removed > 0) for (const { id } of records) this.#unlisted.delete(id);
    return removed;
  }

  /** The request with its body; undefined if that is large and no longer here. */
  async requestOf({ id, request, isLarge }: RequestRecord): Promise<StoredRequest | undefined> {
    if (!isLarge) return request;
    const body = await this.database.transact("readonly", ({ unrelayed }) => resultOf(unrelayed.get(id)));
    return body && { ...request, body };
  }

  /** A transaction of which every tab is notified. */
  async write<T>(durability: IDBTransactionDurability, work: (stores: Stores) => Promise<T>): Promise<T | undefined> {
    const result = await this.database.transact(durability, work);
    this.#broadcast();
    this.#notify();
    return result;
  }

  /** Resolves at the next change, or when it is time to read anyway. */
  nextChange(): Promise<void> {
    return sleep(POLL, this.#changed.signal);
  }

  connect(): void {
    this.#channel ??= safely(() => new BroadcastChannel(this.#name));
    if (this.#channel === undefined) return;
    // An open channel would keep Node running.
    (this.#channel as { unref?(): void }).unref?.();
    this.#channel.onmessage = ({ data }: MessageEvent<Unstored | 0>): void => {
      if (Array.isArray(data)) this.#unstored.set(...data);
      this.database.isDeleted = false;
      this.#notify();
      this.#onChange();
    };
  }

  /** A message would evict a page from the back/forward cache, and a frozen page's connection would block `deleteBroker`. */
  disconnect(): void {
    this.#channel?.close();
    this.#channel = undefined;
    this.database.disconnect();
  }

  /** `add` calls it before its commit, in case the tab dies then. The reads of other tabs wait for that commit. */
  #broadcast(message: Unstored | 0 = 0): void {
    if (!this.database.isDeleted) safely(() => this.#channel?.postMessage(message));
  }

  #notify(): void {
    this.#changed.abort(0);
    this.#changed = new AbortController();
    // The usual online write is never listed, and its removal needs no read.
    if (this.known.length > 0) this.#onChange();
  }
}

/** `isFirst`: its lane has no earlier request. */
export interface Added {
  record: RequestRecord;
  isFirst: boolean;
}

/** An update that could not be stored. */
type Unstored = [id: string, changes: Partial<RequestRecord>];

/** Gives a request's lease. `mayWait`: an earlier direct attempt of its lane may come first. */
type LeaseFor = (mayWait: boolean) => Lease | undefined;

interface Batch {
  inserts: ((stores: Stores) => Promise<Added>)[];
  committed: Promise<Added[] | undefined>;
}

async function insert({ requests, unrelayed }: Stores, given: NewRecord, leaseFor: LeaseFor): Promise<Added> {
  const { body, ...head } = given.request;
  const isLarge = sizeOf(given.request) >= LARGE_BODY;
  // The lane is usually empty, so the writes do not wait for the read.
  const draft = {
    ...given,
    ...(isLarge && { request: head }),
    isLarge,
    lease: leaseFor(false),
    mayBeApplied: true,
    lastError: null,
  };
  const [first, order] = await Promise.all([
    resultOf<RequestRecord | undefined>(requests.index("lane").get(given.lane as string)),
    resultOf(requests.add(draft)),
    resultOf(unrelayed.add(isLarge ? body : null, given.id)),
  ]);
  const record: RequestRecord = { ...draft, order: order as number };
  // A request from the journal has no lease, and its page may have sent it.
  if (first !== undefined && record.lease) {
    record.lease = isCallerWaiting(first) ? leaseFor(true) : undefined;
    record.mayBeApplied = record.lease !== undefined;
    requests.put(record);
  }
  return { record, isFirst: first === undefined };
}

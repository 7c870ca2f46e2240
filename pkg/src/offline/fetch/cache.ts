// This page's copy of the records. Tabs tell each other which ones they change, so a read costs the same however many there are.
import { coalesced } from "../../shared/coalesce.js";
import { safely } from "../../shared/errors.js";
import { resultOf } from "../../shared/indexed-db.js";
import { sleep } from "../../shared/waiting.js";
import { type Database, entryOf, recordWith, type Stores } from "./database.js";
import { leaseIdOf, type Leases } from "./leases.js";
import {
  type Entry,
  isBacklog,
  isCallerWaiting,
  isFailed,
  type Listed,
  type Phase,
  type RequestRecord,
} from "./record.js";

/** Milliseconds between reads while waiting for another tab. One that dies sends no notification. */
export const POLL = 1_000;

/** The ids of changed records, an update that could not be stored with the id of its lease, and whether `createOfflineFetch` was called. */
type Notification = [
  ids: readonly string[],
  unstored?: [leaseId: string, changes: Partial<RequestRecord>] | undefined,
  isCreated?: boolean,
];

export class RecordCache {
  /** Whether the last read has found a `Done`. */
  hasDone = false;
  readonly #name: string;
  readonly #database: Database;
  readonly #leases: Leases;
  readonly #onChange: () => void;
  /** By id and oldest first: the records as they are stored, and with their phases at the last read. */
  readonly #entries = new Map<string, Entry>();
  #listed = new Map<string, Listed>();
  /** The highest `order` that was read. */
  #last = 0;
  /** The ids of records that have changed since they were read. */
  readonly #outdated = new Set<string>();
  /** The connection of the last read. With any other, changes may have been missed, and everything is read. */
  #source: IDBDatabase | undefined;
  /** During a read, the ids of the listed records that it reads again. */
  #reading: Set<string> | undefined;
  #mustVerify = false;
  /** By id, the records that this page has added and not removed, until they are read. */
  readonly #unlisted = new Map<string, RequestRecord>();
  /** By the id of their lease, the updates that could not be stored. The pages that were open go by them. */
  readonly #unstored = new Map<string, Partial<RequestRecord>>();
  #channel: BroadcastChannel | undefined;
  #changed = new AbortController();

  constructor(name: string, database: Database, leases: Leases, onChange: () => void) {
    this.#name = name;
    this.#database = database;
    this.#leases = leases;
    this.#onChange = onChange;
  }

  /** As of the last read, oldest first. */
  get records(): Listed[] {
    return [...this.#listed.values()];
  }

  /** The same, and those that this page has added since. */
  get lastSeen(): RequestRecord[] {
    return [...this.records, ...this.#unlisted.values()];
  }

  get(id: string): Listed | undefined {
    return this.#listed.get(id);
  }

  /** Whether `get` has every change to the record that this page has heard of. */
  isCurrent(id: string): boolean {
    return this.#source !== undefined && this.#listed.has(id) && !this.#outdated.has(id) && !this.#reading?.has(id);
  }

  /** Whether a new request of the lane is sure to be queued. */
  hasBacklog(lane: string): boolean {
    for (const [id, record] of this.#listed)
      if (record.lane === lane && isBacklog(record) && this.isCurrent(id)) return true;
    return false;
  }

  /** Makes the next read count the records, in case a notification was lost. */
  verify(): void {
    this.#mustVerify = true;
  }

  /** All records, oldest first. */
  readonly read: () => Promise<Listed[]> = coalesced(async (): Promise<Listed[]> => {
    const added = [...this.#unlisted.keys()];
    this.#reading ??= new Set();
    let isComplete = false;
    while (!isComplete) {
      await this.#database.transact("readonly", (stores) => this.#readChanges(stores));
      if (this.#database.isDeleted) this.#entries.clear();
      const ended = await this.#leases.check([...this.#entries.values()].map(({ record }) => record));
      // A tab releases its lock after its last write, which this read may have missed.
      for (const { id } of ended) this.#outdated.add(id);
      isComplete = ended.length === 0;
    }
    this.#reading = undefined;
    for (const id of added) this.#unlisted.delete(id);
    if (this.#entries.size + this.#unlisted.size === 0) this.#unstored.clear();
    this.#listed = this.#withPhases();
    return this.records;
  });

  async #readChanges(stores: Stores): Promise<void> {
    const { requests, done } = stores;
    const entries = this.#entries;
    if (this.#source !== requests.transaction.db) {
      this.#reading = new Set(this.#listed.keys());
      entries.clear();
      this.#last = 0;
    }
    this.#source = this.#channel && requests.transaction.db;
    const ids = [...this.#outdated].filter((id) => entries.has(id));
    for (const id of ids) this.#reading?.add(id);
    const counting = this.#mustVerify && resultOf(requests.count());
    this.#outdated.clear();
    this.#mustVerify = false;
    const [count, firstDone, added, changed] = await Promise.all([
      counting,
      resultOf(done.getKey(IDBKeyRange.lowerBound(0))),
      resultOf<RequestRecord[]>(requests.getAll(IDBKeyRange.lowerBound(this.#last, true))),
      Promise.all(ids.map((id) => recordWith(stores, id))),
    ]);
    const found = await Promise.all(
      [...changed, ...added].flatMap((record) => (record ? entryOf(stores, record) : [])),
    );
    for (const [index, id] of ids.entries()) if (!changed[index]) entries.delete(id);
    for (const entry of found) entries.set(entry.record.id, entry);
    this.#last = added.at(-1)?.order ?? this.#last;
    this.hasDone = firstDone !== undefined;
    if (count === false || count === entries.size) return;
    this.#source = undefined;
    return this.#readChanges(stores);
  }

  #withPhases(): Map<string, Listed> {
    const listed = new Map<string, Listed>();
    const backlogs = new Set<string | undefined>();
    for (const [id, { record: stored, stage }] of this.#entries) {
      const record = this.withUnstored(stored);
      const { lease, lane } = record;
      let phase: Phase = stage;
      if (lease && stage !== "relayed" && !this.#leases.hasEnded(record)) {
        // A call behind a backlog gets "queued" at once, and its tab may have no room to store that.
        const isDirect = isCallerWaiting(record) && !this.#leases.mayBeLate(id, lease) && !backlogs.has(lane);
        phase = isDirect ? "direct" : "sending";
      }
      if (phase !== "direct") backlogs.add(lane);
      listed.set(id, { ...record, phase });
    }
    return listed;
  }

  /** The stored end of the lease, or a stored failure, is newer than any update that failed. */
  withUnstored(record: RequestRecord): RequestRecord {
    return record.lease && !isFailed(record) ? { ...record, ...this.#unstored.get(leaseIdOf(record)) } : record;
  }

  noteAdded(record: RequestRecord): void {
    this.#unlisted.set(record.id, record);
  }

  /** This page has deleted them, so they need not be read again. */
  noteRemoved(records: RequestRecord[]): void {
    for (const { id } of records) {
      this.#unlisted.delete(id);
      this.#entries.delete(id);
    }
  }

  noteUnstored(record: RequestRecord, changes: Partial<RequestRecord>): void {
    this.announce([record.id], [leaseIdOf(record), changes]);
    this.notify();
  }

  /** Call it before the commit, in case the tab dies then. The reads of all tabs wait for that commit. */
  announce(...notification: Notification): void {
    this.#note(notification);
    if (this.#database.isDeleted) return;
    safely((): void => {
      // A page that is closed or suspended may still end an attempt.
      const channel = this.#channel ?? new BroadcastChannel(this.#name);
      channel.postMessage(notification);
      if (channel !== this.#channel) channel.close();
    });
  }

  #note([ids, unstored]: Notification): void {
    for (const id of ids) if (this.#reading || this.#entries.has(id)) this.#outdated.add(id);
    if (unstored) this.#unstored.set(...unstored);
  }

  /** Ends each `nextChange`. */
  wake(): void {
    this.#changed.abort(0);
    this.#changed = new AbortController();
  }

  /** Tells this page of a change. */
  notify(): void {
    this.wake();
    // The usual online write is never listed, and its removal needs no read.
    if (this.#reading || this.#listed.size > 0) this.#onChange();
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
    this.#channel.onmessage = ({ data }: MessageEvent<Notification>): void => {
      this.#note(data);
      if (data[2]) this.#database.revive();
      this.notify();
      this.#onChange();
    };
  }

  disconnect(): void {
    this.#channel?.close();
    this.#channel = this.#source = undefined;
  }
}

// The relay's access to a staging store. It is connected only during a pass, and gives way to any upgrade.
import { idText, idTexts } from "../../body/messages.js";
import type { RelaySource } from "../../types/outbox.js";
import { unlessAborted } from "../../util/abort.js";
import { BrokerError, invalid, isBrokerError, safely, shown } from "../../util/errors.js";
import { completion, resultOf } from "../../util/indexed-db.js";
import { openExisting } from "../../util/open-existing.js";
import { CANCEL, CHECKED, type Staged, type StagedValue, stagedValue } from "../../util/staged.js";
import { Doubt, LOST, readFailure } from "./lost.js";

/** Records by key and message id, 16 bytes of `ids` each. A key alone is not enough, because a recreated store uses its keys again. */
export interface Receipts {
  keys: readonly number[];
  ids: Uint8Array;
}

export interface Entry {
  key: number;
  staged: Staged;
}

/** Staged records in key order. `isLast`: none comes after them. */
export interface Page {
  entries: Entry[];
  isLast: boolean;
}

/** A place in the store. It is valid while `anchor` is still there. */
export interface Position {
  after: number;
  anchor: { key: number; id: string };
}

/** Milliseconds to wait for a transaction. It may be behind one of the application's, or the browser may have lost it. */
const TIMEOUT = 30_000;
/** Milliseconds for which the application's writes wait for the copy of a large body to begin. */
const QUOTA_CHECK = 500;
/** A read counts for at most so many of them. Chromium's SQLite store answers none while it makes room for the copy. */
const LONGEST_READ = 20;
/** How many records are read at a time while none of them is a staged one. */
const FOREIGN_PAGE = 128;
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

const stagedIn = (value: unknown): Staged | undefined =>
  (value as Partial<StagedValue> | null | undefined)?.pocketBroker;

/** Whether only a newer build knows what to do with it. */
export const isTooNew = ({ format, action }: Staged): boolean =>
  format > CHECKED || (format === CANCEL && action !== "cancel");

/** Whether it is a staged record, of a known format or a newer one. */
function isStaged(key: IDBValidKey | undefined, value: unknown): boolean {
  const { format, messageId, stagedAt, queue }: Partial<Staged> = stagedIn(value) ?? {};
  if (typeof key !== "number" || typeof format !== "number") return false;
  return (
    isTooNew(stagedIn(value) as Staged) ||
    ([1, 2, CANCEL, CHECKED].includes(format) &&
      typeof messageId === "string" &&
      UUID.test(messageId) &&
      Number.isFinite(stagedAt) &&
      typeof queue === "string")
  );
}

function readRange(
  store: IDBObjectStore,
  range: IDBKeyRange | null,
  limit?: number,
): Promise<[IDBValidKey[], unknown[]]> {
  return Promise.all([resultOf(store.getAllKeys(range, limit)), resultOf(store.getAll(range, limit))]);
}

/** Deletes the chosen ones of all `keys` in a range, each run of neighbours with one request. */
function deleteChosen(store: IDBObjectStore, keys: readonly IDBValidKey[], chosen: readonly boolean[]): void {
  let first = 0;
  for (const [index, key] of keys.entries()) {
    if (!chosen[index]) first = index + 1;
    else if (!chosen[index + 1]) store.delete(IDBKeyRange.bound(keys[first], key));
  }
}

/** Replaces a lost record by a notice for the error queue. That has an id, so it arrives there exactly once. */
function stageNotice(store: IDBObjectStore, key: IDBValidKey): void {
  const notice = stagedValue("", LOST, undefined);
  notice.pocketBroker.isForeign = true;
  store.add(notice);
  store.delete(key);
}

export class Source {
  readonly #names: RelaySource;
  /** Undefined once it has been called. */
  #onForeign: ((error: BrokerError) => void) | undefined;
  #database: IDBDatabase | undefined;
  #doubt: Doubt | undefined;
  /** Only foreign records lie between `position` and `upTo`. That holds for one connection, because a recreated store uses its keys again. */
  #skipped: { db: IDBDatabase; position: Position | undefined; upTo: IDBValidKey } | undefined;

  /** `onForeign` is called for the first foreign record: one that `stage` did not write. */
  constructor(names: RelaySource, onForeign: (error: BrokerError) => void) {
    this.#names = names;
    this.#onForeign = onForeign;
  }

  /** The oldest staged records, or those after `position`. Only the last page can be empty. undefined: the position is no longer valid. */
  async read(position: Position | undefined, limit: number, signal?: AbortSignal): Promise<Page | undefined> {
    for (let count = limit; ; count = FOREIGN_PAGE) {
      signal?.throwIfAborted();
      const [{ entries, isLast }, anchor] = (await this.#transact("readonly", (store) =>
        Promise.all([this.#readPage(store, position, count), position && resultOf(store.get(position.anchor.key))]),
      )) ?? [{ entries: [], isLast: true }];
      if (stagedIn(anchor)?.messageId !== position?.anchor.id) return undefined;
      if (entries.length > 0 || isLast)
        return { entries: entries.slice(0, limit), isLast: isLast && entries.length <= limit };
    }
  }

  /** One record, if it is still there. */
  async get(key: number, messageId: string): Promise<Entry | undefined> {
    const staged = stagedIn(await this.#transact("readonly", (store) => resultOf(store.get(key))));
    return staged?.messageId === messageId ? { key, staged } : undefined;
  }

  /** Deletes one record, if it is still there. */
  async deleteOne(key: number, messageId: string): Promise<void> {
    await this.#transact("readwrite", async (store): Promise<void> => {
      if (stagedIn(await resultOf(store.get(key)))?.messageId === messageId) store.delete(key);
    });
  }

  /** Deletes the records of a batch, if they are still there. `waiting` has the ids of earlier records that stay. */
  async delete({ keys, ids }: Receipts, waiting: readonly unknown[]): Promise<void> {
    const last = keys.at(-1);
    if (last === undefined) return;
    await this.#transact("readwrite", async (store): Promise<void> => {
      const batch = IDBKeyRange.bound(keys[0], last);
      const [value, size] = await Promise.all([resultOf(store.get(last)), resultOf(store.count(batch))]);
      // One record shows that this is still the store that the batch came from. That saves reading the others again.
      if (stagedIn(value)?.messageId === idText(ids, keys.length - 1)) {
        // Records of a full queue, and foreign ones, may lie between those of the batch.
        const isAlone = size === keys.length && keys[0] === last - size + 1;
        const present = isAlone ? keys : await resultOf(store.getAllKeys(batch));
        const taken = new Set<IDBValidKey>(keys);
        return deleteChosen(
          store,
          present,
          present.map((key) => taken.has(key)),
        );
      }
      const relayed = new Set<string | undefined>(idTexts(ids));
      const isRelayed = (value: unknown): boolean => relayed.has(stagedIn(value)?.messageId);
      const [found, values] = await readRange(store, batch);
      deleteChosen(store, found, values.map(isRelayed));
      // A migration may have copied the records to new keys. They are then the first staged ones of the store.
      for (let range: IDBKeyRange | null = null, count = 1; ; count = FOREIGN_PAGE) {
        const [next, records]: [IDBValidKey[], unknown[]] = await readRange(store, range, count);
        deleteChosen(store, next, records.map(isRelayed));
        if (
          next.length < count ||
          records.some(
            (record, index) =>
              isStaged(next[index], record) && !isRelayed(record) && !waiting.includes(stagedIn(record)?.messageId),
          )
        )
          return;
        range = IDBKeyRange.lowerBound(next.at(-1), true);
      }
    });
  }

  /** After a failed read: finds the records that the browser has lost, and stages a notice for each. Returns whether any is gone now. */
  async replaceLost(): Promise<boolean> {
    const kinds = new Map<IDBValidKey, "staged" | "foreign" | ReturnType<typeof readFailure>>();
    // A failed read dooms its transaction, so each key gets its own.
    for (const key of (await this.#transact("readonly", (store) => resultOf(store.getAllKeys()))) ?? []) {
      const read = this.#transact("readonly", (store) => resultOf(store.get(key)));
      kinds.set(
        key,
        await read.then(
          (value) => (value === undefined ? undefined : isStaged(key, value) ? "staged" : "foreign"),
          readFailure,
        ),
      );
    }
    // Among foreign records only, an unreadable one is probably the application's too.
    const found = new Set(kinds.values());
    if (found.has("foreign") && !found.has("staged")) return false;
    let isReplaced = false;
    for (const [key, failure] of kinds) {
      if (failure !== "lost" && failure !== "doubtful") continue;
      if (failure === "doubtful") {
        if (this.#doubt?.key !== key) this.#doubt = new Doubt(key);
        if (!(await this.#doubt.fail())) return isReplaced;
        // The cause may have passed just before the probe.
        if (
          await this.#transact("readonly", (store) => resultOf(store.get(key))).then(
            () => true,
            () => false,
          )
        )
          return isReplaced;
      }
      await this.#transact("readwrite", async (store): Promise<void> => {
        // Another relay may have been first.
        if ((await resultOf(store.count(key))) > 0) stageNotice(store, key);
      });
      isReplaced = true;
    }
    this.trust();
    return isReplaced;
  }

  /**
   * Runs a large write to another database. If Chromium or Firefox refuses it for the quota, small ones that commit at that moment fail too.
   * So a read of the store holds back the application's transactions until the quota has been checked.
   */
  async withoutWriters<T>(write: () => Promise<T>): Promise<T> {
    if (!/(Chrome|Firefox)\//.test(globalThis.navigator?.userAgent)) return write();
    let written: Promise<T> | undefined;
    await this.#transact("readonly", async (store): Promise<void> => {
      await resultOf(store.count(0));
      let left = QUOTA_CHECK;
      const stop = (): void => {
        left = 0;
      };
      written ??= write();
      written.then(stop, stop);
      while (left > 0) {
        const began = performance.now();
        await resultOf(store.count(0));
        left -= Math.min(performance.now() - began, LONGEST_READ);
      }
    }).catch((error: unknown): void => {
      if (written === undefined) throw error;
    });
    return written ?? write();
  }

  get isConnected(): boolean {
    return this.#database !== undefined;
  }

  /** Forgets the failures of a doubtful record, because it could be read. */
  trust(): void {
    this.#doubt = undefined;
  }

  /** Closes the connection once its transactions have ended. The next call opens another. */
  readonly disconnect = (): void => {
    safely(() => this.#database?.close());
    this.#database = undefined;
  };

  /** The staged ones of the next `count` records. */
  async #readPage(store: IDBObjectStore, position: Position | undefined, count: number): Promise<Page> {
    const { db } = store.transaction;
    const after =
      this.#skipped?.db === db && this.#skipped.position === position ? this.#skipped.upTo : position?.after;
    const [keys, values] = await readRange(
      store,
      after === undefined ? null : IDBKeyRange.lowerBound(after, true),
      count,
    );
    const entries: Entry[] = [];
    for (const [index, key] of keys.entries()) {
      if (isStaged(key, values[index])) {
        entries.push({ key: key as number, staged: stagedIn(values[index]) as Staged });
        continue;
      }
      this.#onForeign?.(foreignError(this.#names));
      this.#onForeign = undefined;
      // Staged records have numbers as keys, and all other keys sort after those.
      if (typeof key !== "number") return { entries, isLast: true };
      if (entries.length === 0) this.#skipped = { db, position, upTo: key };
    }
    return { entries, isLast: keys.length < count };
  }

  /** Resolves after the commit. undefined: the database does not exist. */
  async #transact<T>(mode: IDBTransactionMode, work: (store: IDBObjectStore) => Promise<T>): Promise<T | undefined> {
    const late = new AbortController();
    const timer = setTimeout(
      (): void => late.abort(new Error(`it gave no answer for ${TIMEOUT / 1_000} seconds`)),
      TIMEOUT,
    );
    let transaction: IDBTransaction | undefined;
    let isInterrupted = false;
    // In WebKit, the transaction of a page in the back/forward cache would block the store for every other page.
    const interrupt = ({ persisted }: PageTransitionEvent): void => {
      if (!persisted || transaction === undefined) return;
      isInterrupted = true;
      safely(() => transaction?.abort());
    };
    globalThis.addEventListener?.("pagehide", interrupt);
    try {
      this.#database ??= await unlessAborted(this.#open(), late.signal, (database) => database?.close());
      if (this.#database === undefined) return undefined;
      if (!this.#database.objectStoreNames.contains(this.#names.store)) throw missingStore(this.#names, this.#database);
      // The next batch replaces the receipts, so a delete that a power failure undid would repeat messages.
      transaction = this.#database.transaction(this.#names.store, mode, { durability: "strict" });
      const store = transaction.objectStore(this.#names.store);
      if (!store.autoIncrement)
        throw invalid(
          "source.store",
          `names ${JSON.stringify(store.name)}, which has no auto-increment keys. Name the store that \`stage\` writes to`,
        );
      return (await unlessAborted(Promise.all([work(store), completion(transaction)]), late.signal))[0];
    } catch (cause) {
      // Work that was cut short must not commit in part, or block the application.
      safely(() => transaction?.abort());
      if (isInterrupted) return this.#transact(mode, work);
      throw isBrokerError(cause) ? cause : storageError(this.#names, cause, transaction !== undefined);
    } finally {
      clearTimeout(timer);
      globalThis.removeEventListener?.("pagehide", interrupt);
    }
  }

  async #open(): Promise<IDBDatabase | undefined> {
    const database = await openExisting(this.#names.database);
    return database && Object.assign(database, { onversionchange: this.disconnect, onclose: this.disconnect });
  }
}

function missingStore({ database, store }: RelaySource, { objectStoreNames }: IDBDatabase): BrokerError {
  const [own, name, others] = [database, store, [...objectStoreNames]].map((value) => JSON.stringify(value));
  const problem = `names ${name}, but the database ${own} has only the stores ${others}. Name the store that \`stage\` writes to`;
  return invalid("source.store", problem, { missing: true });
}

function foreignError({ database, store }: RelaySource): BrokerError {
  return new BrokerError(
    "InvalidArgument",
    `The store ${JSON.stringify(store)} of the database ${JSON.stringify(database)} has records that are not staged messages. ` +
      "The relay leaves them alone. Name the store that `stage` writes to, keep other data in another one, and let no add-on encrypt it.",
  );
}

function storageError({ database, store }: RelaySource, cause: unknown, hasBegun: boolean): BrokerError {
  const { name, message } = shown(cause);
  const code =
    name === "QuotaExceededError"
      ? "QuotaExceeded"
      : name === "AbortError" && hasBegun
        ? "StorageLost"
        : "StorageUnavailable";
  const text = `The relay can't use the store ${JSON.stringify(store)} of the database ${JSON.stringify(database)} (${message}). Nothing is lost, and it tries again.`;
  return new BrokerError(code, text, { details: { database, store }, retryable: true, cause });
}

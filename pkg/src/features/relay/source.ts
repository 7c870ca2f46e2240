// The relay's access to a staging store. It is connected only during a pass, and gives way to any upgrade.
import { idText, idTexts } from "../../body/messages.js";
import type { RelaySource } from "../../types/outbox.js";
import { unlessAborted } from "../../util/abort.js";
import { BrokerError, invalid, isBrokerError, safely, shown } from "../../util/errors.js";
import { FORMAT, type Staged, type StagedValue, stagedValue } from "../../util/staged.js";
import { Doubt, LOST, readFailure } from "./lost.js";

/** Records by key and message id, 16 bytes of `ids` each. A key alone is not enough, because a recreated store uses its keys again. */
export interface Receipts { keys: readonly number[]; ids: Uint8Array }

export interface Entry { key: number; staged: Staged }

/** A place in the store. It is valid while `anchor` is still there. */
export interface Position { after: number; anchor: { key: number; id: string } }

/** Milliseconds to wait for a transaction. It may be behind one of the application's, or the browser may have lost it. */
const TIMEOUT = 30_000;
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

const stagedIn = (value: unknown): Staged | undefined => (value as Partial<StagedValue> | null | undefined)?.pocketBroker;

/** Whether it is a staged record, of this format or a newer one. */
function isStaged(key: IDBValidKey | undefined, value: unknown): boolean {
  const { format, messageId, stagedAt, queue }: Partial<Staged> = stagedIn(value) ?? {};
  if (typeof key !== "number" || typeof format !== "number") return false;
  return format > FORMAT || (format === FORMAT && typeof messageId === "string" && UUID.test(messageId) && Number.isFinite(stagedAt) && typeof queue === "string");
}

function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  const result = new Promise<T>((resolve, reject): void => {
    request.onsuccess = (): void => resolve(request.result);
    request.onerror = (): void => reject(request.error);
  });
  // If a later request throws, this one is never awaited.
  result.catch((): void => {});
  return result;
}

function completion(transaction: IDBTransaction): Promise<unknown> {
  return new Promise((resolve, reject): void => {
    transaction.oncomplete = resolve;
    transaction.onabort = (): void => reject(transaction.error ?? new DOMException("the transaction was aborted", "AbortError"));
  });
}

function readRange(store: IDBObjectStore, range: IDBKeyRange | null, limit?: number): Promise<[IDBValidKey[], unknown[]]> {
  return Promise.all([resultOf(store.getAllKeys(range, limit)), resultOf(store.getAll(range, limit))]);
}

/** Deletes ascending keys, each run of consecutive ones with one request. */
function deleteKeys(store: IDBObjectStore, keys: readonly number[]): void {
  let first = keys[0];
  for (const [index, key] of keys.entries()) {
    if (keys[index + 1] === key + 1) continue;
    store.delete(IDBKeyRange.bound(first, key));
    first = keys[index + 1];
  }
}

/** Replaces a value by a record for the error queue. That has an id, so it arrives there exactly once. */
function restage(store: IDBObjectStore, key: IDBValidKey, body: unknown): void {
  const wrapped = stagedValue("", body, undefined);
  wrapped.pocketBroker.isForeign = true;
  store.add(wrapped);
  store.delete(key);
}

export class Source {
  readonly #names: RelaySource;
  #database: IDBDatabase | undefined;
  #doubt: Doubt | undefined;

  constructor(names: RelaySource) {
    this.#names = names;
  }

  /** The oldest records, or those after `position`. undefined: the position is no longer valid. */
  async read(position: Position | undefined, limit: number): Promise<Entry[] | undefined> {
    const range = position === undefined ? null : IDBKeyRange.lowerBound(position.after, true);
    for (;;) {
      const [[keys, values], anchor] = await this.#transact("readonly", (store) =>
        Promise.all([readRange(store, range, limit), position && resultOf(store.get(position.anchor.key))])) ?? [[[], []]];
      if (stagedIn(anchor)?.messageId !== position?.anchor.id) return undefined;
      if (values.every((value, index) => isStaged(keys[index], value))) {
        return values.map((value, index) => ({ key: keys[index] as number, staged: stagedIn(value) as Staged }));
      }
      await this.#wrapForeign(range, limit);
    }
  }

  /** Deletes the records of a batch, if they are still there. */
  async delete({ keys, ids }: Receipts): Promise<void> {
    const last = keys.at(-1);
    if (last === undefined) return;
    await this.#transact("readwrite", async (store): Promise<void> => {
      // One record shows that this is still the store that the batch came from. That saves reading the others again.
      if (stagedIn(await resultOf(store.get(last)))?.messageId === idText(ids, keys.length - 1)) return deleteKeys(store, keys);
      const relayed = new Set<string | undefined>(idTexts(ids));
      const isRelayed = (value: unknown): boolean => relayed.has(stagedIn(value)?.messageId);
      // A migration may have copied the records to new keys. They are then the first ones of the store.
      const isMoved = (await resultOf(store.getAll(null, 1))).some(isRelayed);
      for (const range of isMoved ? [null, IDBKeyRange.bound(keys[0], last)] : [IDBKeyRange.bound(keys[0], last)]) {
        const [found, values] = await readRange(store, range, range === null ? keys.length : undefined);
        deleteKeys(store, found.filter((_, index) => isRelayed(values[index])) as number[]);
      }
    });
  }

  /** After a failed read: finds the records that the browser has lost, and stages a notice for each. Returns whether any is gone now. */
  async replaceLost(): Promise<boolean> {
    let isReplaced = false;
    // A failed read dooms its transaction, so each key gets its own.
    for (const key of await this.#transact("readonly", (store) => resultOf(store.getAllKeys())) ?? []) {
      const failure = await this.#transact("readonly", (store) => resultOf(store.get(key))).then(() => undefined, readFailure);
      if (failure === undefined) continue;
      if (failure === "doubtful") {
        if (this.#doubt?.key !== key) this.#doubt = new Doubt(key);
        if (!this.#doubt.fail()) return isReplaced;
      }
      await this.#transact("readwrite", async (store): Promise<void> => {
        // Another relay may have been first.
        if (await resultOf(store.count(key)) > 0) restage(store, key, LOST);
      });
      isReplaced = true;
    }
    this.trust();
    return isReplaced;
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

  /** Stages each value that is no staged record as the body of one. */
  async #wrapForeign(range: IDBKeyRange | null, limit: number): Promise<void> {
    await this.#transact("readwrite", async (store): Promise<void> => {
      const [keys, values] = await readRange(store, range, limit);
      for (const [index, key] of keys.entries()) if (!isStaged(key, values[index])) restage(store, key, values[index]);
    });
  }

  /** Resolves after the commit. undefined: the database or the store does not exist. */
  async #transact<T>(mode: IDBTransactionMode, work: (store: IDBObjectStore) => Promise<T>): Promise<T | undefined> {
    const late = new AbortController();
    const timer = setTimeout((): void => late.abort(new Error(`it gave no answer for ${TIMEOUT / 1_000} seconds`)), TIMEOUT);
    let transaction: IDBTransaction | undefined;
    try {
      this.#database ??= await unlessAborted(this.#open(), late.signal, (database) => database?.close());
      if (!this.#database?.objectStoreNames.contains(this.#names.store)) return undefined;
      // The next batch replaces the receipts, so a delete that a power failure undid would repeat messages.
      transaction = this.#database.transaction(this.#names.store, mode, { durability: "strict" });
      const store = transaction.objectStore(this.#names.store);
      if (!store.autoIncrement) throw invalid("source.store", `names ${JSON.stringify(store.name)}, which has no auto-increment keys. Name the store that \`stage\` writes to`);
      return (await unlessAborted(Promise.all([work(store), completion(transaction)]), late.signal))[0];
    } catch (cause) {
      // Work that was cut short must not commit in part, or block the application.
      safely(() => transaction?.abort());
      throw isBrokerError(cause) ? cause : storageError(this.#names, cause, transaction !== undefined);
    } finally {
      clearTimeout(timer);
    }
  }

  async #open(): Promise<IDBDatabase | undefined> {
    // Opening a missing database starts to create it. The abort below undoes that, but WebKit goes on listing the name.
    if ((await indexedDB.databases?.())?.some(({ name }) => name === this.#names.database) === false) return undefined;
    const request = indexedDB.open(this.#names.database);
    let isMissing = false;
    request.onupgradeneeded = (): void => {
      isMissing = true;
      request.transaction?.abort();
    };
    return new Promise((resolve, reject): void => {
      request.onsuccess = (): void => resolve(Object.assign(request.result, { onversionchange: this.disconnect, onclose: this.disconnect }));
      request.onerror = (event): void => {
        // Firefox would report it as an uncaught error.
        event.preventDefault();
        if (isMissing) resolve(undefined);
        else reject(request.error);
      };
    });
  }
}

function storageError({ database, store }: RelaySource, cause: unknown, hasBegun: boolean): BrokerError {
  const { name, message } = shown(cause);
  const code = name === "QuotaExceededError" ? "QuotaExceeded" : name === "AbortError" && hasBegun ? "StorageLost" : "StorageUnavailable";
  const text = `The relay can't use the store ${JSON.stringify(store)} of the database ${JSON.stringify(database)} (${message}). Nothing is lost, and it tries again.`;
  return new BrokerError(code, text, { details: { database, store }, retryable: true, cause });
}

// The connection to the entry's own database. Relays of the outbox know nothing of leases, so it can't share theirs.
import type { BrokerErrorCode } from "../../shared/types/errors.js";
import { BrokerError, safely, shown, withName } from "../../shared/errors.js";
import { resultOf, completion } from "../../shared/indexed-db.js";
import { openDatabase } from "../../shared/opening.js";
import { recount } from "../../shared/recount.js";
import { within } from "../../shared/waiting.js";
import type { Entry, RequestRecord } from "./record.js";

/** The database's version. A build refuses a higher one. In 5, a request may have a presumed owner, which older builds would ignore. */
const FORMAT = 5;
const STORES: (keyof Stores)[] = ["requests", "unrelayed", "state", "done"];
/** Milliseconds after which a browser that does not answer counts as failed. */
const TIME_LIMIT = 10_000;
/** The slowest disk that the time limit allows for. */
const BYTES_PER_MS = 1_000;

const ERRORS: Record<string, [code: BrokerErrorCode, text: string]> = {
  QuotaExceededError: ["QuotaExceeded", "The browser gives this site no more space. Free some, and try again."],
  VersionError: ["VersionTooNew", "The stored requests belong to a newer version of pocket-broker. Reload the page."],
};

export interface Stores {
  /** Each `RequestRecord`, with the indexes "id" and "lane". */
  requests: IDBObjectStore;
  /**
   * A queued request has two keys here, its *marks*: `queuedMark` until it is offered, and its id until it is relayed.
   * So each step of a hand-over is a delete, which needs no room. The value under the id is a large body, or null.
   */
  unrelayed: IDBObjectStore;
  /** It has the key "closed" from a page's `close` until a page uses the name again, and the last user of each origin. */
  state: IDBObjectStore;
  /** Each `Done`, oldest first. */
  done: IDBObjectStore;
}

/** Commits without waiting for the results of the last requests. WebKit keeps the database locked if a worker ends after that. */
export function commit({ state }: Stores): void {
  if ("document" in globalThis) state.transaction.commit?.();
}

export const queuedMark = (id: string): string => `${id} queued`;

export const marksOf = (id: string): IDBKeyRange => IDBKeyRange.bound(id, queuedMark(id));

export async function entryOf({ unrelayed }: Stores, record: RequestRecord): Promise<Entry> {
  const marks = await resultOf(unrelayed.count(marksOf(record.id)));
  return { record, stage: marks > 1 ? "queued" : marks ? "offered" : "relayed" };
}

export const recordWith = ({ requests }: Stores, id: string): Promise<RequestRecord | undefined> =>
  resultOf(requests.index("id").get(id));

function upgrade({ result: database }: IDBOpenDBRequest, oldVersion: number): void {
  if (oldVersion < 3) database.createObjectStore("done", { keyPath: ["at", "order"] });
  if (oldVersion < 2) database.createObjectStore("state");
  if (oldVersion > 0) return;
  const requests = database.createObjectStore("requests", { keyPath: "order", autoIncrement: true });
  requests.createIndex("id", "id");
  requests.createIndex("lane", "lane");
  database.createObjectStore("unrelayed");
}

export class Database {
  /** `deleteBroker` has deleted it. Nothing is read or stored until `createOfflineFetch` resets this. */
  isDeleted = false;
  /** The page has closed its connection, and so could not hear of a deletion. */
  #wasAway = false;
  readonly #name: string;
  readonly #onLoss: () => void;
  readonly #running = new Set<IDBTransaction>();
  #connection: Promise<IDBDatabase> | undefined;

  constructor(name: string, onLoss: () => void) {
    this.#name = name;
    this.#onLoss = onLoss;
  }

  /** Resolves after the commit, or with undefined if the database is deleted. `work` may await only its own requests. */
  async transact<T>(
    mode: "readonly" | IDBTransactionDurability,
    work: (stores: Stores) => Promise<T>,
    bytes = 0,
    isRepeat = false,
  ): Promise<T | undefined> {
    if (this.isDeleted) return undefined;
    let transaction: IDBTransaction | undefined;
    const begin = (database: IDBDatabase): IDBTransaction =>
      mode === "readonly"
        ? database.transaction(STORES)
        : database.transaction(STORES, "readwrite", { durability: mode });
    try {
      const database = await this.#connect();
      transaction = safely(() => begin(database));
      if (transaction === undefined) {
        // The browser may close a connection without an event.
        this.disconnect();
        transaction = begin(await this.#connect());
      }
      this.#running.add(transaction);
      const stores = STORES.map((name) => [name, transaction?.objectStore(name)]);
      const result = work(Object.fromEntries(stores));
      const committed = Promise.all([result, completion(transaction)]);
      // In a page that was frozen, the timer may fire before the events of a transaction that has committed.
      return (await within(TIME_LIMIT + bytes / BYTES_PER_MS, committed).catch(() => within(TIME_LIMIT, committed)))[0];
    } catch (thrown) {
      if (this.isDeleted && !transaction) {
        this.disconnect();
        return undefined;
      }
      // `interrupt` has aborted it, and the page has resumed.
      if (transaction && !this.#running.has(transaction)) return this.transact(mode, work, bytes);
      // The requests of an aborted transaction only say that it was aborted.
      const cause = transaction?.error ?? thrown;
      safely(() => transaction?.abort());
      if (transaction && (await recount(transaction.db, cause)) && !isRepeat)
        return this.transact(mode, work, bytes, true);
      this.disconnect();
      const [code, text] = ERRORS[shown(cause).name ?? ""] ?? [
        "StorageUnavailable",
        `The browser's storage has failed (${withName(cause)}).`,
      ];
      throw new BrokerError(code, text, { cause, retryable: code === "StorageUnavailable" });
    } finally {
      this.#running.delete(transaction as IDBTransaction);
    }
  }

  /** A frozen page's transactions would block every other tab. Those that can still be aborted run again when it resumes. */
  interrupt(): void {
    for (const transaction of this.#running) {
      safely((): void => {
        transaction.abort();
        this.#running.delete(transaction);
      });
    }
  }

  /** For a page that is suspended. If the database is gone when the page returns, it counts as deleted. */
  leave(): void {
    this.#wasAway ||= this.#connection !== undefined;
    this.disconnect();
  }

  /** Lets the next transaction create the database. */
  revive(): void {
    this.isDeleted = this.#wasAway = false;
  }

  /** Running transactions finish, and the next one connects again. */
  disconnect(): void {
    this.#connection?.then((database) => database.close()).catch(() => {});
    this.#connection = undefined;
  }

  #connect(): Promise<IDBDatabase> {
    this.#connection ??= this.#open();
    return within(TIME_LIMIT, this.#connection);
  }

  async #open(): Promise<IDBDatabase> {
    const upgradeUnlessDeleted = (request: IDBOpenDBRequest, oldVersion: number): void => {
      this.isDeleted ||= this.#wasAway && oldVersion === 0;
      if (this.isDeleted) request.transaction?.abort();
      else upgrade(request, oldVersion);
    };
    const database = await openDatabase(this.#name, upgradeUnlessDeleted, FORMAT);
    this.#wasAway = false;
    database.onclose = database.onversionchange = (event: Partial<IDBVersionChangeEvent>): void => {
      this.isDeleted = event.newVersion === null;
      database.close();
      this.disconnect();
      this.#onLoss();
    };
    return database;
  }
}

import type { Definitions } from "../types/definitions.js";
import type { BrokerErrorCode } from "../../shared/types/errors.js";
import type { Outbox, OutboxOptions } from "../types/outbox.js";
import type { MessageId } from "../types/verbs.js";
import { oneOf, options as readOptions } from "../../shared/check.js";
import { BrokerError, reading } from "../../shared/errors.js";
import { persistSilently } from "../../shared/eviction.js";
import { openDatabase } from "../../shared/opening.js";
import { recount } from "../../shared/recount.js";
import { check, NAME } from "../../shared/rules.js";
import { OUTBOX_STORE, outboxDatabase, type StagedValue } from "../util/staged.js";
import { uuid } from "../../shared/uuid.js";
import { within } from "../../shared/waiting.js";
import { notify, register, takePlace } from "./notify.js";
import { recordOf } from "./record.js";

/** The database's version. */
const FORMAT = 1;

/** Milliseconds for which the first open waits for the broker's database, which a frozen tab may block. */
const REGISTRATION = 1_000;

const CODES: Record<string, BrokerErrorCode> = {
  QuotaExceededError: "QuotaExceeded",
  DataCloneError: "NotCloneable",
  VersionError: "VersionTooNew",
};

function createStore({ result }: IDBOpenDBRequest): void {
  result.createObjectStore(OUTBOX_STORE, { autoIncrement: true });
  // Its name tells this database from one that is created after a deletion.
  result.createObjectStore(uuid());
}

function refuse(cause: unknown): never {
  const code = CODES[(cause as Error | null)?.name as string] ?? "StorageUnavailable";
  const why = code === "QuotaExceeded" ? "the browser gives this site no more space. Free some, and try again." : cause;
  throw new BrokerError(code, `The outbox failed: ${why}`, { cause, retryable: code === "StorageUnavailable" });
}

/**
 * Opens the staging store of the broker `name`, for pages without a database of their own. Once a message is stored, every call of that broker finds it
 * as if it had been enqueued. The very first call tells open tabs of the store by a broadcast, and they find its messages once that has arrived.
 * `deleteBroker(name)` closes and deletes the store.
 *
 * Errors: InvalidArgument, StorageUnavailable, VersionTooNew.
 * @typeParam D The broker's definitions, as in `openOutbox<typeof shop>("shop")`.
 */
// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
export function openOutbox<D extends Definitions = any>(name: string, options?: OutboxOptions): Promise<Outbox<D>>;
export async function openOutbox(name: string, options?: OutboxOptions): Promise<Outbox> {
  check(name, "name", NAME);
  const { durability = "strict" } = reading(() =>
    readOptions(options, "options", {
      durability: (value, argument) => oneOf(value, argument, ["strict", "relaxed"] as const),
    }),
  );
  let database: IDBDatabase;
  let isClosed = false;
  let isNew = false;
  let opening: Promise<void> | undefined;
  /** The names of the stores when the page was frozen, until it has connected again. */
  let frozenStores: string | undefined;
  const stores = (): string => [...database.objectStoreNames].join();
  const listen = (method: "addEventListener" | "removeEventListener"): void => {
    for (const type of ["freeze", "resume"]) globalThis[method]?.(type, onLifecycle, true);
  };
  const close = (): void => {
    isClosed = true;
    listen("removeEventListener");
    database.close();
  };
  const open = async (): Promise<void> => {
    // A frozen page gets no event when the database is deleted.
    const upgrade = (request: IDBOpenDBRequest): void => {
      isNew = true;
      if (frozenStores === undefined) createStore(request);
      else {
        close();
        request.transaction?.abort();
      }
    };
    database = await openDatabase(outboxDatabase(name), upgrade, FORMAT).finally(
      (): undefined => (opening = undefined),
    );
    database.onversionchange = close;
    if (isClosed || (frozenStores ?? stores()) !== stores()) close();
    frozenStores = undefined;
  };
  const disconnect = (): void => {
    frozenStores = stores();
    database.close();
  };
  // A frozen page could not give way to `deleteBroker`. It disconnects after the application's own listeners.
  const onLifecycle = ({ type }: Event): void => {
    if (type === "freeze") document.addEventListener(type, disconnect, { once: true });
    else if (frozenStores !== undefined) {
      opening ??= open();
      opening.catch((): void => {});
    }
  };
  await open().catch(refuse);
  listen("addEventListener");
  // It fails if the broker does not exist yet.
  const registered = register(name).catch((): void => {});
  // Otherwise a page that is left at once could store a message that no broker looks for.
  if (isNew) await within(REGISTRATION, registered).catch((): void => {});
  persistSilently();

  const checkOpen = (): void => {
    if (isClosed) throw new BrokerError("Closed", "The outbox was closed or deleted.");
  };

  /** Issues one request and its commit at once: `add` if there is a record, else `count`. */
  const commit = (record?: StagedValue): Promise<unknown> => {
    checkOpen();
    let hasReconnected = false;
    return new Promise((resolve, reject): void => {
      const issue = (): void => {
        const transaction = database.transaction(OUTBOX_STORE, record && "readwrite", { durability });
        const store = transaction.objectStore(OUTBOX_STORE);
        const request = record ? store.add(record) : store.count();
        // After commit(), WebKit completes a transaction whose request has failed.
        transaction.oncomplete = (): void => (request.error ? reject(request.error) : resolve(request.result));
        transaction.onabort = (): void => reject(transaction.error);
        transaction.commit();
      };
      try {
        issue();
      } catch {
        // The connection may be lost. Closing it makes later calls wait behind this one.
        database.close();
        hasReconnected = true;
        opening ??= open();
        opening.then(issue).catch(reject);
      }
    }).catch(async (cause: unknown): Promise<never> => {
      if (hasReconnected) checkOpen();
      // The write is not repeated, because the caller may have changed the body or stored a later message.
      await recount(database, cause);
      refuse(cause);
    });
  };

  return {
    async enqueue(queue: unknown, body?: unknown, given?: unknown): Promise<MessageId> {
      const record = recordOf(queue, body, given);
      const committed = commit(record);
      takePlace(record, name);
      notify();
      await committed;
      return record.pocketBroker.messageId;
    },
    count: async (): Promise<number> => commit() as Promise<number>,
    close,
  };
}

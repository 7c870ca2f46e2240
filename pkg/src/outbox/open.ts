import type { Definitions } from "../types/definitions.js";
import type { BrokerErrorCode } from "../types/errors.js";
import type { Outbox, OutboxOptions } from "../types/outbox.js";
import type { MessageId } from "../types/verbs.js";
import { oneOf, options as readOptions } from "../util/check.js";
import { BrokerError, reading } from "../util/errors.js";
import { persistSilently } from "../util/eviction.js";
import { openDatabase } from "../util/opening.js";
import { recount } from "../util/recount.js";
import { check, NAME } from "../util/rules.js";
import { OUTBOX_STORE, outboxDatabase, type StagedValue } from "../util/staged.js";
import { notify } from "./notify.js";
import { recordOf } from "./record.js";

/** The database's version. */
const FORMAT = 1;

const CODES: Record<string, BrokerErrorCode> = {
  QuotaExceededError: "QuotaExceeded",
  DataCloneError: "NotCloneable",
  VersionError: "VersionTooNew",
};

function createStore({ result }: IDBOpenDBRequest): void {
  result.createObjectStore(OUTBOX_STORE, { autoIncrement: true });
}

function refuse(cause: unknown): never {
  const code = CODES[(cause as Error | null)?.name as string] ?? "StorageUnavailable";
  const why = code === "QuotaExceeded" ? "the browser gives this site no more space. Free some, and try again." : cause;
  throw new BrokerError(code, `The outbox failed: ${why}`, { cause, retryable: code === "StorageUnavailable" });
}

/**
 * Opens the staging store of the broker `name`, for pages without a database of their own. `broker.relay()` moves its messages into their queues, and
 * `deleteBroker(name)` closes and deletes it.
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
  let opening: Promise<void> | undefined;
  const close = (): void => {
    isClosed = true;
    database.close();
  };
  const open = async (): Promise<void> => {
    database = await openDatabase(outboxDatabase(name), createStore, FORMAT).finally(
      (): undefined => (opening = undefined),
    );
    database.onversionchange = close;
    if (isClosed) close();
  };
  await open().catch(refuse);
  persistSilently();

  /** Issues one request and its commit at once: `add` if there is a record, else `count`. */
  const commit = (record?: StagedValue): Promise<unknown> => {
    if (isClosed) throw new BrokerError("Closed", "The outbox was closed or deleted.");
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
        opening ??= open();
        opening.then(issue).catch(reject);
      }
    }).catch(async (cause: unknown): Promise<never> => {
      // The write is not repeated, because the caller may have changed the body or stored a later message.
      await recount(database, cause);
      refuse(cause);
    });
  };

  return {
    async enqueue(queue: unknown, body?: unknown, given?: unknown): Promise<MessageId> {
      const record = recordOf(queue, body, given);
      const committed = commit(record);
      notify();
      await committed;
      return record.pocketBroker.messageId;
    },
    count: async (): Promise<number> => commit() as Promise<number>,
    close,
  };
}

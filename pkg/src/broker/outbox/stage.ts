import type { Definitions } from "../types/definitions.js";
import type { StageArguments, StagingStore } from "../types/outbox.js";
import type { Sendable, SendArguments, SendsOn } from "../types/sending.js";
import type { ConversationRef, MessageId } from "../types/verbs.js";
import { invalid, safely } from "../../shared/errors.js";
import type { StagedValue } from "../util/staged.js";
import { notify, takePlace } from "./notify.js";
import { cancelRecordOf, recordOf, sendRecordOf } from "./record.js";

// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
type Untyped = any;

/** The fields that `stage` reads if they exist: those of an IndexedDB or `idb` store, and of a Dexie table. */
interface StoreFields extends Partial<Pick<IDBObjectStore, "name" | "autoIncrement" | "transaction">> {
  schema?: { primKey?: { auto?: boolean } };
  db?: { constructor: { currentTransaction?: { abort(): void } } };
  /** The transaction of a Dexie table that came from one. */
  _tx?: { abort(): void };
  /** Only a database or a transaction has this, so it was passed by mistake. */
  objectStoreNames?: unknown;
  abort?(): void;
}

/**
 * Adds a message to the application's own object store, inside the application's own transaction. After the commit, every call in every tab
 * finds it as if it had been enqueued, even beyond the queue's `maxLength`. That needs the store to have been given to `broker.relay` once.
 * The write is issued before the call returns, and awaiting the result keeps the transaction alive. `delay`, `timeToLive` and `dedupeWindow` count from this call.
 *
 * If it fails, it aborts the transaction, so that the change does not commit without its message.
 *
 * Errors: InvalidArgument, NotCloneable, and the store's own errors as they are. If `store` is neither a store nor a transaction, the call fails without aborting your transaction.
 *
 * @remarks
 * What `enqueue` would have refused is found only after your commit:
 *
 * | Cause | The staged message |
 * |---|---|
 * | Its body or an option is invalid | Goes on hold in its key, or without a key moves to the error queue. Give it a valid body with `retryWith`, or replace or cancel it |
 * | It is too large | The same, but it can also be retried as it is. From the error queue, that needs a higher `maxMessageBytes` |
 * | The queue is not defined | Stays staged until it is, or until `relay` is called. It then moves to the error queue. Define the queue, then call `returnToSource` |
 * | It is a duplicate by `dedupeId` | Is dropped. Its outcome is `"replaced"`, with the original's id in `by` |
 * | The codec's key or the validator is missing | Stays staged, and later messages for its queue are refused with the cause |
 * | Its store fails, or a newer version staged it | Stays staged with all later ones, and calls go on without them |
 * | The browser has lost its file | Is lost, and a notice goes to the error queue |
 *
 * For a message that stays staged, `critical-error` fires, `relay.idle()` rejects, and the relay tries again every 5 s. It skips records that `stage` did not
 * write, and reports the first in the same way.
 *
 * If the storage is too full for a copy of the body, the message enters its queue and only the body stays staged. Meanwhile:
 *
 * - No handler gets the message, later messages of its key, or those that wait for it with `after`.
 * - `pending` lists it with `QuotaExceeded` in `lastError`, and you can cancel or replace it.
 * - After handling everything else, `handleSync` fails its event.
 * - If you delete the staged record, the message fails without a body.
 *
 * If such a message is for a conversation or a custom delayed store, all of it stays staged, and later messages for it are refused.
 *
 * The record is stored in your database, which has these consequences:
 *
 * - Firefox can commit half of your transaction if the tab closes between two writes. If you call `stage` first, the server may then get a change that
 *   your database lacks. If you call it last, a change may never be sent.
 * - A restored backup of the store can send its messages again, so leave the store out of backups.
 * - The broker's codec encodes the body only when it is relayed. A body that the codec refuses moves to the error queue as it is.
 * - WebKit can't store Blobs in a private window, so stage an `ArrayBuffer` there. `toStoredRequest` turns a body of 1 MiB or more into a Blob.
 *
 * @typeParam D The broker's definitions, as in `stage<typeof shop>(…)`.
 * @param store A store with auto-increment keys that holds nothing else.
 * @param message The queue, the body and the options, as for `enqueue`.
 * @returns The id that the message will have.
 */
// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
export function stage<D extends Definitions = any>(
  store: StagingStore,
  ...message: StageArguments<D>
): Promise<MessageId>;
export function stage(store: StagingStore, queue: unknown, body?: unknown, options?: unknown): Promise<MessageId> {
  return add(
    store,
    () => recordOf(queue, body, options),
    (id) => id,
  );
}

/**
 * Adds a message of a conversation to the application's own object store, as `stage` adds one for a queue. After the commit, every call finds it as if
 * `send` had stored it. If `send` would have refused it, as on a conversation that has ended, it moves to the error queue and `message-failed` fires.
 *
 * If it fails, it aborts the transaction.
 *
 * Errors: InvalidArgument, NotCloneable, and the store's own errors as they are.
 * @param store The store that `stage` writes to.
 * @param conversation Your end of it. Begin it before the transaction, or keep its `handle` with your data.
 * @returns The id that the message will have.
 */
export function stageSend<To extends ConversationRef, N extends Sendable<SendsOn<Untyped, To>>>(
  store: StagingStore,
  conversation: To,
  messageType: N,
  ...message: SendArguments<SendsOn<Untyped, To>, N>
): Promise<MessageId>;
export function stageSend(
  store: StagingStore,
  conversation: unknown,
  messageType: unknown,
  body?: unknown,
  options?: unknown,
): Promise<MessageId> {
  return add(
    store,
    () => sendRecordOf(conversation, messageType, body, options),
    (id) => id,
  );
}

/**
 * Adds a cancel to the application's own object store, as `stage` adds a message. The relay runs it as `broker.cancel(queue, { key })`: it removes
 * the key's messages that were staged before it, but not those that are staged after it.
 *
 * If it fails, it aborts the transaction.
 *
 * Errors: InvalidArgument, and the store's own errors as they are.
 * @typeParam D The broker's definitions, as in `stageCancel<typeof shop>(…)`.
 * @param store The store that `stage` writes to.
 */
// biome-ignore lint/suspicious/noExplicitAny: `any` stands for no definitions, as in Broker
export function stageCancel<D extends Definitions = any>(
  store: StagingStore,
  queue: StageArguments<D>[0],
  filter: {
    /** The key that the messages were staged or enqueued with. */
    key: string | number;
  },
): Promise<void> {
  return add(
    store,
    () => cancelRecordOf(queue, filter),
    (): void => {},
  );
}

function add<T>(
  store: StagingStore & StoreFields,
  make: () => StagedValue,
  resultOf: (id: MessageId) => T,
): Promise<T> {
  const transaction = store?.transaction ?? store?._tx ?? store?.db?.constructor.currentTransaction ?? store;
  const fail = (error: unknown): Promise<never> => {
    // It throws if there is no transaction, or if that has ended.
    safely(() => transaction.abort?.());
    return Promise.reject(error);
  };
  try {
    if (!store?.add || store.objectStoreNames) throw invalid("store", "must be an object store or table");
    if ((store.autoIncrement ?? store.schema?.primKey?.auto) === false)
      throw invalid("store", `must have auto-increment keys, and "${store.name}" has none`);
    const record = make();
    takePlace(record);
    const result = resultOf(record.pocketBroker.messageId);
    const added = store.add(record) as Partial<Promise<unknown> & IDBRequest> | undefined;
    // Dexie's own `then` keeps the caller inside Dexie's transaction.
    if (added?.then) {
      return added.then((): T => {
        notify();
        return result;
      }, fail);
    }
    notify();
    const written = new Promise<T>((resolve, reject): void => {
      // A wrapper's `add` may return nothing to wait for.
      if (added?.readyState) {
        added.onsuccess = (): void => resolve(result);
        added.onerror = (): void => {
          reject(added.error);
          // A further request succeeds only if a listener has prevented the abort. Aborting now would leave `transaction.error` empty.
          safely((): void => {
            (added.source as IDBObjectStore).count().onsuccess = (): void => added.transaction?.abort();
          });
        };
      } else resolve(result);
    });
    // The transaction reports a failed request itself, so callers need not await this.
    written.catch((): void => {});
    return written;
  } catch (error) {
    return fail(error);
  }
}

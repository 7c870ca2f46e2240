import type { Definitions } from "../types/definitions.js";
import type { StageArguments, StagingStore } from "../types/outbox.js";
import type { MessageId } from "../types/verbs.js";
import { invalid, safely } from "../util/errors.js";
import type { StagedValue } from "../util/staged.js";
import { notify } from "./notify.js";
import { cancelRecordOf, recordOf } from "./record.js";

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
 * Adds a message to the application's own object store, inside the application's own transaction. `broker.relay` moves it into its queue after the commit.
 * The write is issued before the call returns, and awaiting the result keeps the transaction alive. `delay`, `timeToLive` and `dedupeWindow` count from this call.
 *
 * If it fails, it aborts the transaction, so that the change does not commit without its message.
 *
 * Errors: InvalidArgument, NotCloneable, and the store's own errors as they are. If `store` is neither a store nor a transaction, the call fails without aborting your transaction.
 *
 * @remarks
 * The relay may be unable to move the message at once:
 *
 * | Cause | The staged message |
 * |---|---|
 * | The relay's database does not exist | Is relayed once it does. `idle()` resolves |
 * | That database has no store of the relay's name | Is relayed once it has. `critical-error` fires, and `idle()` rejects with InvalidArgument |
 * | `broker.cancel` has named it since `stage` | Is dropped. Its outcome is `"cancelled"` |
 * | The queue is full | Stays staged, and `idle()` waits. The relay still moves other queues' messages, staged cancels, and replacements for failed messages |
 * | Its `after` names a queue whose earlier messages have to stay staged | Stays staged, with the later messages of its queue |
 * | Storage fails or is blocked for 30 s, the codec's key or the validator is missing, or a newer version staged it | Stays staged, and is retried within 5 s. `critical-error` fires, and `idle()` rejects |
 * | The queue is not defined | Moves to the error queue. Define the queue, then call `returnToSource` |
 * | It is too large | Moves to the error queue. Retry it on a broker with a higher `maxMessageBytes` |
 * | Its body or an option is invalid | Moves to the error queue, and can't be retried |
 * | A message that it waits for with `after` was cancelled since `stage` | Goes on hold with `DependencyCancelled`. That also happens if more than 1 024 other keys of the awaited queue were cancelled since `stage`, because a queue remembers no more than that |
 * | It is a duplicate by `dedupeId` | Is dropped. Its outcome is `"replaced"`, with the original's id in `by` |
 * | The browser has lost its file | Is lost, and a notice goes to the error queue |
 *
 * The relay skips records that `stage` did not write, and reports the first with `critical-error`.
 *
 * If the storage is too full for the relay to copy a body, the message enters its queue and the body stays staged. The relay tries again every 5 s. Meanwhile:
 *
 * - No handler gets the message, later messages of its key, or those that wait for it with `after`.
 * - `pending` lists it with `QuotaExceeded` in `lastError`, and you can cancel or replace it.
 * - `critical-error` fires once. After handling everything else, `idle()` rejects with QuotaExceeded, and `handleSync` fails its event.
 * - If you delete the staged record, the message moves to the error queue without a body.
 *
 * If such a message is for an undefined queue or a custom delayed store, the whole message stays staged, and so do the later messages of its queue.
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
 * Adds a cancel to the application's own object store, as `stage` adds a message. The relay runs it as `broker.cancel(queue, { key })`: it removes
 * the key's messages that were staged before it, but not those that are staged after it. It needs no room in the queue.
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

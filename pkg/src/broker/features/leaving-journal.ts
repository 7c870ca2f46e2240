// Browsers drop some IndexedDB commits of a page that is being left. So each batch that it stages is also copied to localStorage, which is
// synchronous. A batch's records commit together with its mark, so a copy without a mark is one that was dropped.
import { decodeBody, encodeBody } from "../body/encode.js";
import { safely } from "../../shared/errors.js";
import { completion, resultOf } from "../../shared/indexed-db.js";
import { itemsWith, removeItem, withStorage } from "../../shared/local-storage.js";
import { leavingPrefix, OUTBOX_STORE, type StagedValue } from "../util/staged.js";
import { uuid } from "../../shared/uuid.js";

/** The object store that says, by batch id, what has staged the batch. */
export const MARKS = "batches";
export type Mark = "page" | "journal";

/** Marks outlive their copies, because another tab sees a removal from localStorage late, and a crash can undo it. */
const KEPT_MARKS = 100;

let batches = 0;

/** Ids sort in the order in which they were made. */
export const batchId = (): string =>
  [Date.now(), ++batches].map((number) => `${String(number).padStart(15, "0")}-`).join("") + uuid();

export class LeavingJournal {
  readonly prefix: string;
  /** The batches that this broker is still committing. Staging their copies would let them overtake the calls before them. */
  readonly #committing = new Set<string>();

  constructor(broker: string) {
    this.prefix = leavingPrefix(broker);
  }

  get isEmpty(): boolean {
    return itemsWith(this.prefix).length === 0;
  }

  /** Copies a batch within this task, if it can be encoded and fits. `committed` settles when its transaction has ended. */
  async add(id: string, records: readonly StagedValue[], committed: Promise<unknown>): Promise<void> {
    this.#committing.add(id);
    void committed.then(() => this.#committing.delete(id));
    const encoded = await encodeBody(records).catch((): undefined => undefined);
    if (encoded !== undefined) withStorage((storage) => storage.setItem(this.prefix + id, JSON.stringify(encoded)));
  }

  remove(id: string): void {
    removeItem(this.prefix + id);
  }

  clear(): void {
    for (const key of itemsWith(this.prefix)) removeItem(key);
  }

  /** Stages the batches that were dropped, and removes the copies. Resolves with whether it has staged any. */
  async recover(database: IDBDatabase): Promise<boolean> {
    if (this.isEmpty) return false;
    const transaction = database.transaction([OUTBOX_STORE, MARKS], "readwrite", { durability: "strict" });
    const abort = (): void => safely(() => transaction.abort());
    // In WebKit, the transaction of a page in the back/forward cache would block the store for every other page.
    addEventListener("pagehide", abort);
    try {
      const [{ ids, hasStaged }] = await Promise.all([this.#stageDropped(transaction), completion(transaction)]);
      for (const id of ids) this.remove(id);
      return hasStaged;
    } catch (error) {
      abort();
      throw error;
    } finally {
      removeEventListener("pagehide", abort);
    }
  }

  async #stageDropped(transaction: IDBTransaction): Promise<{ ids: string[]; hasStaged: boolean }> {
    const marks = transaction.objectStore(MARKS);
    const marked = (await resultOf(marks.getAllKeys())) as string[];
    // Other tabs do the same, so the copies are read when this transaction has its turn.
    const copies = this.#list().filter(({ id }) => !this.#committing.has(id));
    const dropped = copies.filter(({ id }) => !marked.includes(id));
    for (const { id, records } of dropped) {
      for (const record of records) transaction.objectStore(OUTBOX_STORE).add(record);
      marks.add("journal" satisfies Mark, id);
    }
    const ids = copies.map(({ id }) => id);
    for (const id of marked.filter((id) => !ids.includes(id)).slice(0, -KEPT_MARKS)) marks.delete(id);
    return { ids, hasStaged: dropped.length > 0 };
  }

  /** Oldest first. An unreadable item stays, and holds up no other. */
  #list(): { id: string; records: StagedValue[] }[] {
    return itemsWith(this.prefix)
      .sort()
      .flatMap((key) => {
        const records = withStorage((storage) => decodeBody(JSON.parse(storage[key])));
        return Array.isArray(records) ? { id: key.slice(this.prefix.length), records } : [];
      });
  }
}

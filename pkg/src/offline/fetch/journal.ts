// Browsers drop some or all IndexedDB commits of a page that is being left. Its last requests go to localStorage, which is synchronous,
// and the next page moves them into the database. The storage promise covers these items.
import { encodeBytes } from "../../shared/base64.js";
import { journalPrefix } from "../../shared/databases.js";
import { itemsWith, removeItem, withStorage } from "../../shared/local-storage.js";
import { isText } from "../../shared/rules.js";
import type { NewRecord } from "./record.js";

export class Journal {
  readonly #prefix: string;

  constructor(broker: string) {
    this.#prefix = journalPrefix(broker);
  }

  /** Returns whether the request is stored. Its body must not be a Blob. One that is there already is replaced, and keeps its place. */
  add(record: NewRecord): boolean {
    const { body } = record.request;
    const all = this.list();
    const order = all.find(({ id }) => id === record.id)?.order ?? (all.at(-1)?.order ?? 0) + 1;
    const item = JSON.stringify([{ ...record, order }, body instanceof ArrayBuffer && encodeBytes(body)]);
    return (
      withStorage((storage): true => {
        storage.setItem(this.#prefix + record.id, item);
        return true;
      }) ?? false
    );
  }

  /** Oldest first. */
  list(): (NewRecord & { order: number })[] {
    const read = (item: string): NewRecord & { order: number } => {
      const [record, bytes] = JSON.parse(item);
      // Up to format 3, the bytes are an array of numbers.
      const numbers = isText(bytes) ? Array.from(atob(bytes), (byte) => byte.charCodeAt(0)) : bytes;
      if (numbers) record.request.body = new Uint8Array(numbers).buffer;
      return record;
    };
    return itemsWith(this.#prefix)
      .flatMap((key) => withStorage((storage) => read(storage[key])) ?? [])
      .sort((one, other) => one.order - other.order);
  }

  remove(id: string): void {
    removeItem(this.#prefix + id);
  }
}

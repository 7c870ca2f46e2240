/** An application's database with a store of staged records. */
import { stage } from "../pkg/dist/outbox.js";
import { completed, promised } from "./bare.mjs";

export class Staging {
  #db;

  static async filled(count, bodyOf, optionsOf) {
    const request = indexedDB.open(`bench-${crypto.randomUUID()}`, 1);
    request.onupgradeneeded = () => request.result.createObjectStore("outbox", { autoIncrement: true });
    const staging = new Staging();
    staging.#db = await promised(request);
    for (let from = 0; from < count; from += 1_000) {
      const store = staging.#store();
      for (let n = from; n < Math.min(count, from + 1_000); n += 1) stage(store, "rows", bodyOf(n), optionsOf?.(n));
      await completed(store.transaction);
    }
    return staging;
  }

  get source() {
    return { database: this.#db.name, store: "outbox" };
  }

  #store() {
    return this.#db.transaction("outbox", "readwrite", { durability: "strict" }).objectStore("outbox");
  }

  /** Reads and deletes pages until the store is empty, each in one transaction. `use` is awaited after each page. Resolves with the number of records. */
  async takeAll(page, use) {
    for (let taken = 0; ;) {
      const store = this.#store();
      const [keys, values] = await Promise.all([
        promised(store.getAllKeys(null, page)),
        promised(store.getAll(null, page)),
      ]);
      if (keys.length === 0) return taken;
      store.delete(IDBKeyRange.bound(keys[0], keys.at(-1)));
      await completed(store.transaction);
      await use?.(values.length);
      taken += values.length;
    }
  }

  count() {
    return promised(this.#store().count());
  }

  delete() {
    this.#db.close();
    return promised(indexedDB.deleteDatabase(this.#db.name));
  }
}

// The application's own database. Each change commits records and stages a message for each, or aborts all of that.

/** After a kill of its network process, WebKit may never answer a request. */
const APPLICATION_TIMEOUT = 20_000;

function resultOf(request) {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

globalThis.ApplicationDatabase = class {
  #name;

  constructor(name) {
    this.#name = name;
  }

  get source() {
    return { database: this.#name, store: "outbox" };
  }

  /** All messages share one lane, so they must be handled in the order of the records' keys, whichever context staged them. */
  async change(bodies, { aborts }) {
    const changed = this.#transact("readwrite", async (records, outbox) => {
      for (const body of bodies)
        await Promise.all([
          resultOf(records.add(body)),
          globalThis.PocketBroker.stage(outbox, "work", body, { key: "staged" }),
        ]);
      // Relays wait for this transaction, which gives kills a chance to fall between the commit of a batch and its delete.
      for (const end = performance.now() + Math.random() * 100; performance.now() < end;)
        await resultOf(outbox.count());
      if (aborts) outbox.transaction.abort();
    });
    const timeout = new Promise((_, reject) => {
      setTimeout(reject, APPLICATION_TIMEOUT, new DOMException("no answer", "TimeoutError"));
    });
    try {
      await Promise.race([changed, timeout]);
    } catch (error) {
      if (!(error instanceof DOMException)) throw error;
      // The transaction may have committed. The driver accepts this code only after a kill of the network process.
      throw Object.assign(new Error(`the application's database: ${error.name}: ${error.message}`), {
        code: "StorageLost",
        details: { outcome: "unknown" },
      });
    }
  }

  /** The committed records, in the order of their commits. */
  records() {
    return this.#transact("readonly", (records) => resultOf(records.getAll()));
  }

  countStaged() {
    return this.#transact("readonly", (_, outbox) => resultOf(outbox.count()));
  }

  /** Runs `work` on a connection of its own. Resolves with its result once the transaction has committed, or `work` has aborted it. */
  async #transact(mode, work) {
    const stores = ["records", "outbox"];
    const request = indexedDB.open(this.#name);
    request.onupgradeneeded = () => {
      for (const name of stores) request.result.createObjectStore(name, { autoIncrement: true });
    };
    const database = await resultOf(request);
    try {
      const transaction = database.transaction(stores, mode);
      const ended = new Promise((resolve, reject) => {
        transaction.oncomplete = resolve;
        transaction.onabort = () => (transaction.error === null ? resolve() : reject(transaction.error));
      });
      return (await Promise.all([work(...stores.map((name) => transaction.objectStore(name))), ended]))[0];
    } finally {
      database.close();
    }
  }
};

/**
 * The same queue on each library, the fastest way that its API allows. Each gives `add(value)`, `addMany(values)`, `take(count)` (the oldest
 * values, deleted when it resolves), `count()` and `close()`. Values are numbered by `n`, from 0 on without gaps.
 */
import { Bare } from "./bare.mjs";
import { perBuild } from "./builds.mjs";
import { Dexie } from "./peers/dexie.js";
import { openDB } from "./peers/idb.js";
import { localForage } from "./peers/localforage.js";
import { IndexedDBAdapter, OutboxManager } from "./peers/tanstack.js";
import { QueueStore } from "./peers/workbox.js";

export const BARE = "bare IndexedDB";
/** Its `add` resolves on the request's success, before the commit: it is shown, but is not the one to beat. */
const UNCOMMITTED = "TanStack outbox";

/** For libraries that have one value per call. */
const singly = ({ add, shift, ...rest }) => ({
  add,
  addMany: (values) => Promise.all(values.map(add)),
  take: async (count) => {
    const values = [];
    while (values.length < count) values.push(await shift());
    return values;
  },
  ...rest,
});

export const LIBRARIES = {
  ...perBuild(({ openBroker }) => async (name) => {
    const broker = await openBroker(name, { definitions: { queues: { rows: {} } } });
    return {
      add: (value) => broker.enqueue("rows", value),
      addMany: (values) => broker.enqueueMany("rows", values),
      take: async (top) => (await broker.receive("rows", { top })).map(({ body }) => body),
      count: () => broker.count("rows"),
      close: () => broker.close(),
    };
  }),

  async [BARE](name) {
    const bare = await Bare.open(name);
    return { add: (value) => bare.put(value), addMany: (values) => bare.putAll(values), take: (count) => bare.take(count), count: () => bare.count(), close: () => bare.close() };
  },

  async idb(name) {
    const db = await openDB(name, 1, { upgrade: (fresh) => fresh.createObjectStore("rows", { keyPath: "n" }) });
    return {
      add: (value) => db.add("rows", value),
      addMany: (values) => {
        const { store, done } = db.transaction("rows", "readwrite");
        return Promise.all([...values.map((value) => store.add(value)), done]);
      },
      take: async (count) => {
        const { store, done } = db.transaction("rows", "readwrite");
        const values = await store.getAll(null, count);
        await Promise.all([store.delete(IDBKeyRange.bound(values[0].n, values.at(-1).n)), done]);
        return values;
      },
      count: () => db.count("rows"),
      close: () => db.close(),
    };
  },

  async Dexie(name) {
    const db = new Dexie(name);
    db.version(1).stores({ rows: "n" });
    await db.open();
    return {
      add: (value) => db.rows.add(value),
      addMany: (values) => db.rows.bulkAdd(values),
      take: (count) => db.transaction("rw", db.rows, async () => {
        const values = await db.rows.limit(count).toArray();
        await db.rows.where("n").between(values[0].n, values.at(-1).n, true, true).delete();
        return values;
      }),
      count: () => db.rows.count(),
      close: () => db.close(),
    };
  },

  async localForage(name) {
    const store = localForage.createInstance({ name, driver: localForage.INDEXEDDB });
    let head = 0;
    return singly({
      add: (value) => store.setItem(String(value.n), value),
      shift: async () => {
        const value = await store.getItem(String(head));
        await store.removeItem(String(head++));
        return value;
      },
      count: () => store.length(),
      close: () => store.dropInstance({ name }),
    });
  },

  async Workbox(name) {
    const store = new QueueStore(name);
    return singly({
      add: (requestData) => store.pushEntry({ requestData, timestamp: Date.now() }),
      shift: async () => (await store.shiftEntry()).requestData,
      count: () => store.size(),
      // All of its queues share one database, and it has no way to close it.
      close: async () => {
        const db = await openDB("workbox-background-sync");
        await db.clear("requests");
        db.close();
      },
    });
  },

  async [UNCOMMITTED](name) {
    const storage = new IndexedDBAdapter(name);
    const outbox = new OutboxManager(storage, {});
    let head = 0;
    return singly({
      add: (metadata) => outbox.add({ id: String(metadata.n), mutationFnName: "send", mutations: [], keys: [], createdAt: new Date(), metadata }),
      shift: async () => {
        const { id, metadata } = await outbox.get(String(head++));
        await outbox.remove(id);
        return metadata;
      },
      count: () => outbox.count(),
      close: () => storage.db.close(),
    });
  },
};

/** Runs `work` with one durability for every transaction: most of the libraries have no option for it. */
export async function withDurability(durability, work) {
  const { transaction } = IDBDatabase.prototype;
  IDBDatabase.prototype.transaction = function (stores, mode) { return transaction.call(this, stores, mode, { durability }); };
  try {
    return await work();
  } finally {
    IDBDatabase.prototype.transaction = transaction;
  }
}

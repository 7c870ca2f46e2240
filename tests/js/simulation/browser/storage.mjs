// IndexedDB with a quota, and with connections that end with their tab. Only this file uses the private members of fake-indexeddb.
import * as fake from "fake-indexeddb";

/** @import { Tab } from "./tab.mjs" */

export const NATIVE = { setImmediate, structuredClone };
export const IDB_CLASSES = Object.fromEntries(Object.entries(fake).filter(([name]) => name.startsWith("IDB")));

/** @type {WeakMap<IDBDatabase, Storage>} */
const storageOf = new WeakMap();

for (const name of ["add", "put"]) {
  const write = fake.IDBObjectStore.prototype[name];
  fake.IDBObjectStore.prototype[name] = function (...values) {
    this.transaction.needsRoom = true;
    return write.apply(this, values);
  };
}

// As in Chromium, the quota is checked at the commit, and a transaction that only deletes passes.
const step = fake.IDBTransaction.prototype._start;
fake.IDBTransaction.prototype._start = function () {
  const isCommit = this._requests.length === 0 && this._state !== "finished";
  if (isCommit && this.needsRoom && storageOf.get(this.db)?.isFull) this._abort("QuotaExceededError");
  else step.call(this);
};

/** @type {<T>(value: T) => T} Quicker than `structuredClone` for records, which are mostly small arrays. */
const copy = (value) => {
  if (Object(value) !== value) return value;
  return Array.isArray(value) ? value.map(copy) : NATIVE.structuredClone.call(undefined, value);
};

/** @type {(queueTask: (work: () => void) => void) => () => void} Replaces the globals that fake-indexeddb uses. Returns what restores them. */
export const driveStorage = (queueTask) => {
  Object.assign(globalThis, { setImmediate: queueTask, structuredClone: copy });
  return () => Object.assign(globalThis, NATIVE);
};

/** @param {IDBDatabase} connection */
function disconnect(connection) {
  for (const transaction of connection._rawDatabase.transactions) {
    if (transaction.db === connection && transaction._state === "active") transaction.abort();
  }
  connection.close();
  connection._rawDatabase.processTransactions();
}

/** The databases of the origin. */
export class Storage {
  isFull = false;
  factory = new fake.IDBFactory();

  /** @type {(tab: Tab) => IDBFactory} */
  apiFor = (tab) => Object.assign(Object.create(this.factory), {
    open: (...values) => {
      if (tab.isClosed) return new fake.IDBOpenDBRequest();
      const request = this.factory.open(...values);
      request.addEventListener("success", () => {
        storageOf.set(request.result, this);
        tab.onClose(() => disconnect(request.result));
      });
      return request;
    },
  });
}

/** @type {<T>(request: IDBRequest<T>) => Promise<T>} */
export const resultOf = (request) => new Promise((resolve, reject) => {
  request.onsuccess = () => resolve(request.result);
  request.onerror = () => reject(request.error);
});

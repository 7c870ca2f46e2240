// IndexedDB with a quota, and with connections that freeze and end with their tab. Only this file uses the private members of fake-indexeddb.
import * as fake from "fake-indexeddb";

/** @import { Tab } from "./tab.mjs" */

export const NATIVE = { setImmediate, structuredClone };
export const IDB_CLASSES = Object.fromEntries(Object.entries(fake).filter(([name]) => name.startsWith("IDB")));

const SCRATCH = "pocket-broker:scratch:";

/** @type {WeakMap<IDBDatabase, Storage>} */
const storageOf = new WeakMap();
/** @type {WeakMap<IDBDatabase | IDBOpenDBRequest, Tab>} */
const tabOf = new WeakMap();

/** @type {(transaction: IDBTransaction, moment: string) => void} */
const reach = ({ db, mode }, moment) => tabOf.get(db)?.reach(`${db.name} ${mode} ${moment}`);

for (const name of ["add", "put"]) {
  const write = fake.IDBObjectStore.prototype[name];
  fake.IDBObjectStore.prototype[name] = function (...values) {
    this.transaction.written = new Set(this.transaction.written).add(this.name);
    return write.apply(this, values);
  };
}

const remove = fake.IDBObjectStore.prototype.delete;
fake.IDBObjectStore.prototype.delete = function (key) {
  this.transaction.deleted = new Set(this.transaction.deleted).add(this.name);
  return remove.call(this, key);
};

/** The commits that fit in the space of one block of the reserve. They are few, so that runs also use it up. */
const COMMITS_PER_BLOCK = 2;

// As in Chromium, the quota is checked at the commit, and a transaction that only deletes passes.
const step = fake.IDBTransaction.prototype._start;
fake.IDBTransaction.prototype._start = function () {
  const isCommit = () => this._requests.length === 0 && this._state !== "finished";
  const tab = tabOf.get(this.db);
  if (!this._started || isCommit()) reach(this, this._started ? "commits" : "begins");
  // fake-indexeddb keeps finished transactions in the list that it searches for each new one.
  const database = this.db._rawDatabase;
  if (!this._started) database.transactions = database.transactions.filter(({ _state }) => _state !== "finished");
  this._started = true;
  // A frozen tab could still add requests, so its transaction stays open and blocks others.
  if (tab?.isFrozen && this._state === "active") {
    storageOf.get(this.db).blockers.set(this, tab);
    tab.whenAwake(() => {
      storageOf.get(this.db).blockers.delete(this);
      this._start();
    });
  } else if (isCommit() && storageOf.get(this.db)?.refuses(this)) this._abort("QuotaExceededError");
  else step.call(this);
};

// The original polls for as long as a frozen tab's transaction is open. No run upgrades or deletes a database, so nothing waits for the rest of it.
fake.IDBDatabase.prototype.close = function () {
  this._closePending = true;
};

for (const { prototype } of [fake.IDBRequest, fake.IDBTransaction]) {
  const dispatch = prototype.dispatchEvent;
  prototype.dispatchEvent = function (event) {
    if (event.type === "complete") reach(this, "has committed");
    const tab = tabOf.get(this.db ?? this.transaction?.db ?? this);
    if (!tab?.isFrozen) return dispatch.call(this, event);
    // The compaction deletes this database, and fake-indexeddb would poll in a busy loop until the tab closes it.
    if (this instanceof fake.IDBOpenDBRequest && event.type === "success" && this.result.name.startsWith(SCRATCH))
      this.result.close();
    // fake-indexeddb starts the next transaction from this event.
    this.db?._rawDatabase.processTransactions();
    return tab.whenAwake(() => dispatch.call(this, event));
  };
}

/** @type {<T>(value: T) => T} Quicker than `structuredClone` for records, which are mostly small arrays, plain objects and bytes. */
const copy = (value) => {
  if (Object(value) !== value) return value;
  if (Array.isArray(value)) return value.map(copy);
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Uint8Array.prototype) return value.slice();
  if (prototype === ArrayBuffer.prototype) return value.slice(0);
  if (prototype !== Object.prototype) return NATIVE.structuredClone.call(undefined, value);
  const fields = { ...value };
  for (const name in fields) fields[name] = copy(fields[name]);
  return fields;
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
  /** @type {Map<IDBTransaction, Tab>} The open transactions of frozen tabs. */
  blockers = new Map();
  factory = new fake.IDBFactory();
  /** How many commits that only finish messages were refused in a row, although the reserve had a block. */
  needlessRefusals = 0;
  /** Whether the reserve has had at most its last block while the storage was full. */
  hasSpentReserve = false;
  #room = 0;

  /** @param {IDBTransaction} transaction one that is about to commit */
  refuses({ db, written, deleted }) {
    if (!this.isFull) return false;
    const blocks = db._rawDatabase.rawObjectStores.get("journal")?.count();
    if (blocks <= 1) this.hasSpentReserve = true;
    if (deleted?.has("journal")) {
      this.#room += COMMITS_PER_BLOCK;
      this.needlessRefusals = 0;
    }
    if (written === undefined) return false;
    if (this.#room > 0 && !written.has("journal")) {
      this.#room -= 1;
      return false;
    }
    const finishes = deleted?.has("messages") && !written.has("messages");
    if (finishes && blocks > 0) this.needlessRefusals += 1;
    return true;
  }

  /** @type {(tab: Tab) => IDBFactory} */
  apiFor = (tab) =>
    Object.assign(Object.create(this.factory), {
      open: (...values) => {
        if (tab.isClosed) return new fake.IDBOpenDBRequest();
        const request = this.factory.open(...values);
        tabOf.set(request, tab);
        request.addEventListener("success", () => {
          storageOf.set(request.result, this);
          tabOf.set(request.result, tab);
          tab.onClose(() => disconnect(request.result));
        });
        return request;
      },
    });
}

/** @type {<T>(request: IDBRequest<T>) => Promise<T>} */
export const resultOf = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

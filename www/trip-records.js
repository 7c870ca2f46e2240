// @ts-check
// The suppliers' switches and ledger. They stand for remote servers, so they have a database apart from the broker's.

/** @typedef {"flight" | "hotel" | "payment"} Supplier */
/**
 * @typedef {object} Entry A request that has reached a supplier.
 * @property {Supplier} supplier
 * @property {string} tripId
 * @property {string} destination
 * @property {string} key The booking's idempotency key.
 * @property {"booked" | "refused" | "cancelled" | "kept" | "voided" | "repeated"} outcome
 */
/** @typedef {{ switches: Record<Supplier | "pace", string>, ledger: Entry[] }} Records */

const DATABASE = "pocket-broker-trip-suppliers";
const STORE = "records";
const KEY = "all";

/** @returns {Records} */
const initial = () => ({ switches: { flight: "works", hotel: "works", payment: "works", pace: "2000" }, ledger: [] });

/** @type {Promise<IDBDatabase> | undefined} */
let opening;

function open() {
  opening ??= new Promise((resolve, reject) => {
    const request = indexedDB.open(DATABASE);
    request.onupgradeneeded = () => request.result.createObjectStore(STORE);
    request.onerror = () => reject(request.error);
    request.onsuccess = () => {
      request.result.onversionchange = () => request.result.close();
      resolve(request.result);
    };
  });
  return opening;
}

/**
 * @template T
 * @param {IDBTransactionMode} mode
 * @param {(records: Records) => T} work
 * @returns {Promise<T>}
 */
async function transact(mode, work) {
  const transaction = (await open()).transaction(STORE, mode);
  const store = transaction.objectStore(STORE);
  return new Promise((resolve, reject) => {
    transaction.onabort = () => reject(transaction.error);
    const request = store.get(KEY);
    request.onsuccess = () => {
      const records = request.result ?? initial();
      const result = work(records);
      if (mode === "readwrite") store.put(records, KEY);
      transaction.oncomplete = () => resolve(result);
    };
  });
}

const changes = new BroadcastChannel(DATABASE);

export const readRecords = () => transact("readonly", (records) => records);

/**
 * Changes the records in one transaction, so that tabs can't overwrite each other.
 * @template T
 * @param {(records: Records) => T} change
 */
export async function changeRecords(change) {
  const result = await transact("readwrite", change);
  changes.postMessage(null);
  return result;
}

export const resetRecords = () => changeRecords((records) => Object.assign(records, initial()));

/** Calls `listener` after each change by any tab. @param {() => void} listener */
export function onRecordsChanged(listener) {
  // A channel does not get its own messages, so this is a second one.
  new BroadcastChannel(DATABASE).addEventListener("message", listener);
}

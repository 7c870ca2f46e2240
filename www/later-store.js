// @ts-check
// The page's store of its own: the worked one of docs/delayed-delivery.md, over a second database, which can be made to fail.
import { indexedDbStore } from "./indexed-db-store.js";

/** @typedef {import("./broker.js").DelayedMessageStore} DelayedMessageStore */

/** Where it keeps messages. */
export const ELSEWHERE = "pocket-broker-later-elsewhere";
/** Whether it is used: the same in all tabs, since a broker without it neither polls it nor shows what it has. */
export const CHOICE = "pocket-broker-later.store";

export const usesStore = () => localStorage.getItem(CHOICE) === "own";

/** @param {boolean} isOwn */
export function chooseStore(isOwn) {
  if (isOwn) localStorage.setItem(CHOICE, "own");
  else localStorage.removeItem(CHOICE);
}

let fails = false;

/** Its database can't be written to any more, in this tab. Looking at what it has goes on. @param {boolean} isOn */
export function failStore(isOn) {
  fails = isOn;
}

const WRITING = /** @type {const} */ (["store", "remove", "incrementFailureCount", "fetchNextDueTimeout", "release"]);

/** @param {() => number} now by the clock of the page @returns {DelayedMessageStore} */
export function ownStore(now) {
  const store = /** @type {any} */ (indexedDbStore(ELSEWHERE, { now }));
  for (const method of WRITING) {
    const original = store[method];
    store[method] = async (/** @type {unknown[]} */ ...given) => {
      if (fails) throw new DOMException("This tab pretends that the other database can’t be written to.", "UnknownError");
      return original(...given);
    };
  }
  return store;
}

/** Only for reading, beside the broker's own instance. */
const reader = indexedDbStore(ELSEWHERE);

/**
 * What the store holds while it is not in use. The broker then knows nothing of it.
 * @param {string} brokerName
 * @returns {Promise<import("./broker.js").DelayedMessage[]>}
 */
export async function leftElsewhere(brokerName) {
  if (usesStore()) return [];
  const { signal } = new AbortController();
  await reader.initialize(brokerName, "none", signal);
  return reader.select({ destination: undefined, before: undefined }, signal);
}

/** Deletes the other database, for every tab. @returns {Promise<void>} */
export const forgetElsewhere = () => new Promise((resolve, reject) => {
  const request = indexedDB.deleteDatabase(ELSEWHERE);
  request.onsuccess = () => resolve();
  request.onerror = () => reject(request.error);
});

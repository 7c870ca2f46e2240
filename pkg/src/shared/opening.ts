// A page that enters the back/forward cache while it creates or upgrades a database blocks that database for every other page.
// `src/store/indexed_db/cached_pages.rs` explains the remedy, and does the same for the engine's requests.
import { safely } from "./errors.js";

/** Of the channel and of the lock. */
const NAME = "pocket-broker:opening";
/** The length of a round, in milliseconds. */
const ROUND = 1_000;
/** A request that is never answered must not keep a timer and a lock for ever. */
const MOST_ROUNDS = 30;

type Upgrade = (request: IDBOpenDBRequest, oldVersion: number) => void;

/** Opens a database, without waiting for a cached page and without blocking others if this page is cached. */
export async function openDatabase(name: string, upgrade: Upgrade, version?: number): Promise<IDBDatabase> {
  const request = indexedDB.open(name, version);
  let wasCached = false;
  let isAbandoned = false;
  let end = (): void => {};
  const ended = new Promise<true>((resolve): void => {
    end = (): void => resolve(true);
  });
  const onHide = ({ persisted }: PageTransitionEvent): void => {
    wasCached ||= persisted;
    if (!persisted || request.readyState === "pending") return;
    isAbandoned = true;
    // It throws if the upgrade is committing.
    safely(() => request.transaction?.abort());
    safely(() => request.result.close());
    addEventListener("pageshow", end, { once: true });
  };
  request.onupgradeneeded = ({ oldVersion }): void => {
    if (!isAbandoned) upgrade(request, oldVersion);
  };
  request.onsuccess = end;
  request.onerror = (event): void => {
    // Firefox would report it as an uncaught error.
    event.preventDefault();
    end();
  };
  globalThis.addEventListener?.("pagehide", onHide);
  await evictCachedPages(ended);
  globalThis.removeEventListener?.("pagehide", onHide);
  if (isAbandoned || (wasCached && request.error)) return openDatabase(name, upgrade, version);
  if (request.error) throw request.error;
  return request.result;
}

async function evictCachedPages(settled: Promise<true>): Promise<void> {
  const channel = safely(() => new BroadcastChannel(NAME));
  let timer: ReturnType<typeof setTimeout> | undefined;
  for (let index = 0; index < MOST_ROUNDS; index += 1) {
    const needsLock = index > 0 || "DedicatedWorkerGlobalScope" in globalThis;
    // Timers, channels and locks may be missing or refused, and the request works without them.
    const elapsed = new Promise((resolve): void => {
      timer = safely(() => setTimeout(resolve, ROUND));
    });
    const round = Promise.race([settled, elapsed]);
    safely(() => channel?.postMessage(0));
    if (needsLock) safely(() => navigator.locks.request(NAME, {}, () => round).catch(() => {}));
    if (await round) break;
  }
  safely(() => clearTimeout(timer));
  safely(() => channel?.close());
  await settled;
}

/** Opens a database of the application at its current version. undefined: it does not exist, and is not created. */
export async function openExisting(database: string): Promise<IDBDatabase | undefined> {
  // Opening a missing database starts to create it. The abort below undoes that, but WebKit goes on listing the name.
  if ((await indexedDB.databases?.())?.some(({ name }) => name === database) === false) return undefined;
  let isMissing = false;
  return openDatabase(database, ({ transaction }): void => {
    isMissing = true;
    transaction?.abort();
  }).catch((error: unknown) => (isMissing ? undefined : Promise.reject(error)));
}

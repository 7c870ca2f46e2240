// Corrects Chromium's count of the origin's usage after a refused write. `src/store/indexed_db/recount.rs` describes the fault.
// It does without `completion` and `within`, which would put a page that uses `pocket-broker/outbox` over its size limit.
import { isChromium } from "./chromium.js";

/** Milliseconds to wait for the browser. */
const PATIENCE = 5_000;

/** NaN on plain HTTP. */
const usage = async (): Promise<number> => Number((await navigator.storage?.estimate())?.usage);

async function hasDropped(database: IDBDatabase): Promise<boolean> {
  const before = await usage();
  const empty = database.transaction(database.objectStoreNames[0] as string, "readwrite");
  await new Promise((resolve, reject): void => {
    empty.oncomplete = resolve;
    empty.onabort = reject;
  });
  return (await usage()) < before;
}

/** Resolves with whether the write that failed with `cause` is worth one more try. Never rejects. */
export async function recount(database: IDBDatabase, cause: unknown): Promise<boolean> {
  if ((cause as Error | null)?.name !== "QuotaExceededError" || !isChromium()) return false;
  return new Promise<boolean>((resolve, reject): void => {
    setTimeout(reject, PATIENCE);
    hasDropped(database).then(resolve, reject);
  }).catch(() => false);
}

// Corrects Chromium's count of the origin's usage after a refused write. `src/store/indexed_db/recount.rs` describes the fault.
import { completion } from "./indexed-db.js";
import { within } from "./waiting.js";

/** Milliseconds to wait for the browser. */
const PATIENCE = 5_000;

/** NaN on plain HTTP. */
const usage = async (): Promise<number> => Number((await navigator.storage?.estimate())?.usage);

async function hasDropped(database: IDBDatabase): Promise<boolean> {
  const before = await usage();
  await completion(database.transaction(database.objectStoreNames[0] as string, "readwrite"));
  return (await usage()) < before;
}

/** Resolves with whether the write that failed with `cause` is worth one more try. Never rejects. */
export async function recount(database: IDBDatabase, cause: unknown): Promise<boolean> {
  if ((cause as Error | null)?.name !== "QuotaExceededError") return false;
  return /Chrome\//.test(globalThis.navigator?.userAgent) && within(PATIENCE, hasDropped(database)).catch(() => false);
}

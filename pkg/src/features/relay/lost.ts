// Staged records that the browser has lost. `src/store/indexed_db/lost.rs` describes the fault, and treats the broker's own records alike.
import { shown } from "../../util/errors.js";
import { resultOf } from "../../util/indexed-db.js";
import { openDatabase } from "../../util/opening.js";

/** The body of the record that is staged in place of a lost one. */
export const LOST =
  "The browser has lost the file that held a staged message, and with it the queue and the body. Stage the message again if it has not arrived.";

/** A doubtful record is given up after this many failures, each at least `PAUSE` milliseconds after the last: about a minute of polls. */
const PATIENCE = 12;
const PAUSE = 4_000;

/** "lost": the file is gone. "doubtful": the cause may pass. undefined: the error is not about a record's file. */
export function readFailure(error: unknown): "lost" | "doubtful" | undefined {
  const { name, message } = shown((error as Error | undefined)?.cause);
  const isLarge = message.includes("read large IndexedDB value");
  if (name === "NotReadableError" || (isLarge && name === "NotFoundError")) return "lost";
  return isLarge ? "doubtful" : undefined;
}

/** The failures of one doubtful record. */
export class Doubt {
  #failures = 0;
  #last = performance.now();

  constructor(readonly key: IDBValidKey) {}

  /** Counts a failure, and returns whether the record is to be given up. */
  async fail(): Promise<boolean> {
    if (performance.now() - this.#last >= PAUSE) {
      this.#last = performance.now();
      this.#failures += 1;
    }
    if (this.#failures < PATIENCE) return false;
    this.#failures = 0;
    return canReadLargeValues();
  }
}

/** Writes and reads a value that gets a file of its own, in a temporary database. If that fails too, the record is not to blame. */
async function canReadLargeValues(): Promise<boolean> {
  const name = "pocket-broker:probe";
  let database: IDBDatabase | undefined;
  try {
    // Noise, because Chromium compresses a value first.
    database = await openDatabase(name, ({ result }) =>
      result.createObjectStore(name).put(Float64Array.from({ length: 1 << 17 }, Math.random), 0),
    );
    await resultOf(database.transaction(name).objectStore(name).get(0));
    return true;
  } catch {
    return false;
  } finally {
    database?.close();
    indexedDB.deleteDatabase(name);
  }
}

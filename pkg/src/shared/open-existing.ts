import { openDatabase } from "./opening.js";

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

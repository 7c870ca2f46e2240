/** Opens a database of the application at its current version. undefined: it does not exist, and is not created. */
export async function openExisting(database: string): Promise<IDBDatabase | undefined> {
  // Opening a missing database starts to create it. The abort below undoes that, but WebKit goes on listing the name.
  if ((await indexedDB.databases?.())?.some(({ name }) => name === database) === false) return undefined;
  const request = indexedDB.open(database);
  let isMissing = false;
  request.onupgradeneeded = (): void => {
    isMissing = true;
    request.transaction?.abort();
  };
  return new Promise((resolve, reject): void => {
    request.onsuccess = (): void => resolve(request.result);
    request.onerror = (event): void => {
      // Firefox would report it as an uncaught error.
      event.preventDefault();
      if (isMissing) resolve(undefined);
      else reject(request.error);
    };
  });
}

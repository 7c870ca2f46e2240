// IndexedDB's requests and transactions as promises.

export function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  const result = new Promise<T>((resolve, reject): void => {
    request.onsuccess = (): void => resolve(request.result);
    request.onerror = (): void => reject(request.error);
  });
  // If a later request throws, this one is never awaited.
  result.catch((): void => {});
  return result;
}

export function completion(transaction: IDBTransaction): Promise<unknown> {
  return new Promise((resolve, reject): void => {
    transaction.oncomplete = resolve;
    transaction.onabort = (): void =>
      reject(transaction.error ?? new DOMException("the transaction was aborted", "AbortError"));
  });
}

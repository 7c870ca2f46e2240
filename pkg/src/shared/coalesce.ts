/** `work`, one run at a time. Each call gets the result of a run that began after it, so calls during a run share the next one. */
export function coalesced<T>(work: () => Promise<T>): () => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | undefined;
  const run = (): Promise<T> => {
    next = undefined;
    return work();
  };
  return (): Promise<T> => {
    next ??= last.then(run, run);
    last = next;
    return next;
  };
}

/**
 * A value that follows the database: what `watch` gives. It costs nothing while nobody subscribes, so it needs no disposal.
 *
 * `for await` yields the current value and then each new one; a slow consumer skips to the newest. The loop throws when a read fails and
 * ends when the broker closes.
 */
export interface Live<T> extends AsyncIterable<T> {
  /** The last value that was read, the same object until there is another; undefined before the first. Needs no `this`. */
  getSnapshot(): T | undefined;
  /**
   * Calls `listener` with the snapshot whenever that or `error` has changed. Returns the function that unsubscribes. Needs no `this`.
   *
   * It is also called at once, which is Svelte's store contract. The exceptions are a listener with an empty parameter list, and a built-in or
   * bound function, such as the `resolve` of a promise.
   */
  subscribe(listener: ((value: T | undefined) => void) | (() => void)): () => void;
  /**
   * What the last read rejected with; undefined if it succeeded. The snapshot stays as it was, and the next commit tries again.
   * If the application never reads this property, a failure is logged on the console.
   */
  readonly error: unknown;
}

/**
 * Keeps calls in the order in which they were made. Most are issued at once; one whose body is not ready yet (a codec, blobs to be read)
 * is issued later, and the calls behind it then wait for it to be issued, not for its outcome.
 */
export class Line {
  #last: Promise<unknown> | undefined;
  readonly #waiting = new Set<Promise<unknown>>();

  get isEmpty(): boolean { return this.#last === undefined; }

  /** Puts what comes next behind all that waits in another line now. */
  follow(other: Line): void {
    if (!other.isEmpty) void this.run(undefined, async () => {}, other.#last);
  }

  /** Issues `task` on `target` in its turn. `ready`: what it must wait for itself. */
  run<R, T>(target: R | Promise<R>, task: (raw: R) => Promise<T>, ready?: Promise<unknown>): Promise<T> {
    if (ready === undefined && this.#last === undefined && !(target instanceof Promise)) return task(target);
    const issued = Promise.all([target, ready, this.#last]).then(([raw]) => raw);
    // First in line for `issued`, so that the task runs before the next one's turn comes.
    const done = issued.then(task);
    // A call that fails early still holds its place: the next one must not overtake those before it.
    const turn = Promise.allSettled([issued, this.#last]).then(() => {
      this.#waiting.delete(issued);
      if (this.#last === turn) this.#last = undefined;
    });
    this.#last = turn;
    this.#waiting.add(issued);
    return done;
  }

  /** Settles once all that waits now has had its turn; rejects if something could not be issued. */
  async idle(): Promise<void> {
    const last = this.#last;
    if (last !== undefined) await Promise.all(this.#waiting).finally(() => last);
  }
}

/** What a task waits for, when it is more than one thing; undefined when it is nothing. */
export function together(ready: readonly (Promise<unknown> | undefined)[]): Promise<unknown> | undefined {
  const waits = ready.filter((promise) => promise !== undefined);
  return waits.length === 0 ? undefined : Promise.all(waits);
}

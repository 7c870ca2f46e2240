// A transaction must not commit without a call that was refused, unless its work has caught that refusal.
import { safely } from "../../shared/errors.js";
import { nextTurn } from "../util/turns.js";

/** What a call's promise shares with those that `then` derives from it. */
interface Catching {
  isCaught: boolean;
}

/** A promise that notices a rejection handler. A subclass, because `await` does not call the `then` of a plain one. */
class Watched<T> extends Promise<T> {
  catching: Catching = { isCaught: false };

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then(...handlers: Parameters<Promise<T>["then"]>): Promise<never> {
    if (typeof handlers[1] === "function") this.catching.isCaught = true;
    return Object.assign(super.then(...handlers) as Promise<never>, { catching: this.catching });
  }

  /** It passes `then` a rejection handler, but catches nothing. */
  override finally(handler?: (() => void) | null): Promise<T> {
    const { isCaught } = this.catching;
    const next = super.finally(handler);
    this.catching.isCaught = isCaught;
    return next;
  }
}

/** The calls of one transaction. */
export class Refusals {
  readonly #running = new Set<Promise<void>>();
  readonly #refused: { readonly error: unknown; readonly catching: Catching }[] = [];

  /** The promise to give the application for a call. */
  watch<T>(call: Promise<T>): Promise<T> {
    const watched = new Watched<T>((resolve, reject) => {
      const settled: Promise<void> = call.then(
        (value) => {
          this.#running.delete(settled);
          resolve(value);
        },
        (error: unknown) => {
          if (this.#running.delete(settled)) this.#note(watched, error);
          reject(error);
        },
      );
      this.#running.add(settled);
    });
    return watched;
  }

  /** Waits for the running calls, and rejects with the first refusal that was not caught. Undefined if there is nothing to check. */
  check(): Promise<void> | undefined {
    return this.#running.size + this.#refused.length === 0 ? undefined : this.#check();
  }

  /** The transaction is over. */
  end(): void {
    if (this.#refused.splice(0).length > 0) safely(() => removeEventListener("unhandledrejection", this.#onUnhandled));
    this.#running.clear();
  }

  async #check(): Promise<void> {
    do {
      await Promise.all(this.#running);
      // A call that was not awaited may lead to another, and the browser reports an unhandled rejection in a later task.
      await nextTurn();
      if (this.#refused.length > 0) await nextTurn();
      const uncaught = this.#refused.find(({ catching }) => !catching.isCaught);
      if (uncaught !== undefined) throw uncaught.error;
    } while (this.#running.size > 0);
  }

  #note(watched: Watched<unknown>, error: unknown): void {
    // The transaction reports it. This bypasses the `then` above.
    Promise.prototype.then.call(watched, undefined, () => {});
    this.#refused.push({ error, catching: watched.catching });
    safely(() => addEventListener("unhandledrejection", this.#onUnhandled));
  }

  /** An `await` passes the refusal on, as in `rows.forEach(async (row) => await tx.enqueue(…))`. Only the browser sees where it ends. */
  readonly #onUnhandled = ({ reason }: PromiseRejectionEvent): void => {
    if (this.#refused.some(({ error }) => error === reason))
      this.#refused.push({ error: reason, catching: { isCaught: false } });
  };
}

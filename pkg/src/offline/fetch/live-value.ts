// A `Live` whose value is set from outside. `watch` needs a broker, and so the engine.
import type { Live } from "../../broker/index.js";
import { waitsForChange } from "../../shared/listener.js";
import { check, FUNCTION } from "../../shared/rules.js";
import { keepZone } from "../../shared/zones.js";

export type SetValue<T> = (value: T | undefined, error?: unknown) => void;

/** A `for await` loop ends when `closed` aborts. `onUse` is called whenever the application asks for the value. */
export function liveValue<T>(closed: AbortSignal, onUse?: () => void): [Live<T>, SetValue<T>] {
  const subscribers = new Set<() => void>();
  let current: T | undefined;
  let failure: unknown;
  const live: Live<T> = {
    get error(): unknown {
      return failure;
    },
    getSnapshot(): T | undefined {
      onUse?.();
      return current;
    },
    subscribe(listener): () => void {
      onUse?.();
      check(listener, "listener", FUNCTION);
      if (!waitsForChange(listener)) listener(current);
      // In a microtask of its own, a listener that throws stops no other.
      const notify: () => void = keepZone(() => queueMicrotask(() => subscribers.has(notify) && listener(current)));
      subscribers.add(notify);
      return (): void => void subscribers.delete(notify);
    },
    async *[Symbol.asyncIterator](): AsyncGenerator<T> {
      onUse?.();
      let resume = (): void => {};
      const wake = (): void => resume();
      subscribers.add(wake);
      closed.addEventListener("abort", wake);
      try {
        for (let last: T | undefined; !closed.aborted;) {
          if (failure !== undefined) throw failure;
          const isNew = current !== last;
          last = current;
          if (isNew && last !== undefined) yield last;
          else
            await new Promise<void>((resolve): void => {
              resume = resolve;
            });
        }
      } finally {
        subscribers.delete(wake);
        closed.removeEventListener("abort", wake);
      }
    },
  };
  return [
    live,
    (value, error): void => {
      [current, failure] = [value, error];
      for (const notify of subscribers) notify();
    },
  ];
}

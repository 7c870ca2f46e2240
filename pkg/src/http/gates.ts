// Limits how many requests of this context go to one origin at a time.

/** Browsers have six connections to an origin, and the page needs some. */
export const MOST_AT_ONCE = 4;

interface Gate { running: number; readonly waiting: Set<() => void> }

/** A first-come, first-served semaphore for each origin. */
export class Gates {
  readonly #gates = new Map<string, Gate>();
  readonly #limitOf: (origin: string) => number;

  constructor(limitOf: (origin: string) => number) {
    this.#limitOf = limitOf;
  }

  hasWaiting(origin: string): boolean {
    return (this.#gates.get(origin)?.waiting.size ?? 0) > 0;
  }

  /** Runs `work` when a place is free. Rejects with the signal's reason. */
  async run<T>(origin: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const gate = this.#gates.get(origin) ?? { running: 0, waiting: new Set() };
    this.#gates.set(origin, gate);
    await new Promise<void>((resolve, reject) => {
      const enter = (): void => {
        signal.removeEventListener("abort", abort);
        resolve();
      };
      const abort = (): void => {
        gate.waiting.delete(enter);
        reject(signal.reason);
      };
      signal.addEventListener("abort", abort, { once: true });
      gate.waiting.add(enter);
      this.#admit(origin, gate);
    });
    try {
      return await work();
    } finally {
      gate.running -= 1;
      this.#admit(origin, gate);
    }
  }

  #admit(origin: string, gate: Gate): void {
    for (const enter of gate.waiting) {
      if (gate.running >= this.#limitOf(origin)) return;
      gate.waiting.delete(enter);
      gate.running += 1;
      enter();
    }
    if (gate.running === 0) this.#gates.delete(origin);
  }
}

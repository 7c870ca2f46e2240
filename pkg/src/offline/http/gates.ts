// Limits how many requests of this context go to one origin at a time.

/** Browsers have six connections to an origin. The fifth is for a small request beside four uploads, and the sixth for the page. */
export const MOST_AT_ONCE = 4;

export interface Ticket {
  readonly origin: string;
  readonly size: number;
}

interface Gate {
  readonly running: Set<Ticket>;
  readonly waiting: Map<Ticket, () => void>;
}

/** A semaphore for each origin. Of the requests that `mayEnter` allows, the oldest goes first. */
export class Gates {
  readonly #gates = new Map<string, Gate>();
  readonly #mayEnter: (next: Ticket, running: Ticket[]) => boolean;

  constructor(mayEnter: (next: Ticket, running: Ticket[]) => boolean) {
    this.#mayEnter = mayEnter;
  }

  waitingFor(origin: string): Ticket[] {
    return [...(this.#gates.get(origin)?.waiting.keys() ?? [])];
  }

  /** Runs `work` when a place is free. Rejects with the signal's reason. */
  async run<T>(ticket: Ticket, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const { origin } = ticket;
    const gate: Gate = this.#gates.get(origin) ?? { running: new Set(), waiting: new Map() };
    this.#gates.set(origin, gate);
    await new Promise<void>((resolve, reject) => {
      const abort = (): void => {
        gate.waiting.delete(ticket);
        reject(signal.reason);
      };
      signal.addEventListener("abort", abort, { once: true });
      gate.waiting.set(ticket, (): void => {
        signal.removeEventListener("abort", abort);
        resolve();
      });
      this.#admit(origin, gate);
    });
    try {
      return await work();
    } finally {
      gate.running.delete(ticket);
      this.#admit(origin, gate);
    }
  }

  #admit(origin: string, { running, waiting }: Gate): void {
    for (const [ticket, enter] of waiting) {
      if (!this.#mayEnter(ticket, [...running])) continue;
      waiting.delete(ticket);
      running.add(ticket);
      enter();
    }
    if (running.size === 0) this.#gates.delete(origin);
  }
}

// Opens the engine, and again after it has failed to load or has closed.
import type { Engine, Host, OpenEngine } from "./host.js";

/** After each failure without progress, the next try waits so many milliseconds longer, up to the longest wait. */
const WAIT_STEP = 1_000;
const LONGEST_WAIT = 10_000;

export class EngineLoader {
  engine: Engine | undefined;
  /** Why the last load failed. */
  error: unknown;
  readonly #host: Host;
  readonly #open: OpenEngine;
  #loading: Promise<Engine> | undefined;
  #wait = 0;
  /** By `performance.now()`. */
  #dueAt = 0;

  constructor(host: Host, open: OpenEngine) {
    this.#host = host;
    this.#open = open;
  }

  load(): Promise<Engine> {
    this.#loading ??= this.#start().finally(() => void this.#host.refresh());
    return this.#loading;
  }

  /** Starts a load, unless the last one has only just failed. A failure shows in `error`. */
  loadIfDue(): void {
    if (performance.now() >= this.#dueAt) this.load().catch(() => {});
  }

  endWait(): void {
    this.#wait = this.#dueAt = 0;
  }

  async #start(): Promise<Engine> {
    try {
      const engine = await this.#open(this.#host);
      engine.broker.addEventListener("close", (): void => {
        this.#backOff();
        void this.#host.refresh();
      });
      this.engine = engine;
      this.error = undefined;
      this.endWait();
      return engine;
    } catch (error) {
      this.error = error;
      if ((error as { details?: { madeProgress?: boolean } } | undefined)?.details?.madeProgress) this.endWait();
      this.#backOff();
      throw error;
    }
  }

  #backOff(): void {
    this.engine = this.#loading = undefined;
    this.#wait = Math.min(this.#wait + WAIT_STEP, LONGEST_WAIT);
    this.#dueAt = performance.now() + this.#wait;
  }
}

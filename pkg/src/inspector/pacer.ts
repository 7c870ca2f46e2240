const MIN_REST = 200;
const MAX_REST = 5_000;
/** Reads hold up the application's commits, so a job rests this many times as long as it ran. */
const REST_FACTOR = 3;

/** Runs a job on request, one run at a time, with a rest after each. Requests that arrive meanwhile become one more run. */
export class Pacer {
  readonly #job: () => Promise<void>;
  readonly #signal: AbortSignal;
  #isBusy = false;
  #isWanted = false;
  #rest: number | undefined;

  /** `job` must not reject. */
  constructor(job: () => Promise<void>, signal: AbortSignal) {
    this.#job = job;
    this.#signal = signal;
    signal.addEventListener("abort", () => clearTimeout(this.#rest));
  }

  request(): void {
    this.#isWanted = true;
    if (!this.#isBusy && !this.#signal.aborted) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isBusy = true;
    this.#isWanted = false;
    const start = performance.now();
    await this.#job();
    if (this.#signal.aborted) return;
    this.#rest = setTimeout(() => {
      this.#isBusy = false;
      if (this.#isWanted) this.request();
    }, Math.min(MAX_REST, Math.max(MIN_REST, REST_FACTOR * (performance.now() - start))));
  }
}

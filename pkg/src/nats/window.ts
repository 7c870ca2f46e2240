// Flow control. The connection is one queue in each direction, so whatever is put into it delays everything behind it.

/** The size of a window before anything is measured, in bytes. A message that does not fit it is large. */
export const SMALLEST = 32 * 1024;
const LARGEST = 4 * 1024 * 1024;

/** How many bytes may be in flight: as many as the link has carried in the last `period` milliseconds, and a few more. */
export class Window {
  readonly #period: number;
  #carried: { readonly at: number; readonly bytes: number }[] = [];

  constructor(period: number) {
    this.#period = period;
  }

  add(bytes: number): void {
    this.#carried.push({ at: performance.now(), bytes });
  }

  size(): number {
    const since = performance.now() - this.#period;
    this.#carried = this.#carried.filter(({ at }) => at > since);
    const carried = this.#carried.reduce((sum, { bytes }) => sum + bytes, 0);
    return Math.min(SMALLEST + carried, LARGEST);
  }
}

/** About so many milliseconds of uploads are in flight. */
const UPLOAD_PERIOD = 1_000;
/** Fewer bytes take under a second on a slow link, and do not wait for other uploads. */
const SMALL = 16 * 1024;

/** Admits uploads in order, while the window has room. */
export class Uploads {
  readonly #window = new Window(UPLOAD_PERIOD);
  readonly #waiting: (() => void)[] = [];
  #inFlight = 0;

  /** Calls `upload` in its turn. That resolves with whether its bytes have arrived. `whole`: the bytes of its batch. */
  async run(bytes: number, upload: () => Promise<boolean>, whole: number = bytes): Promise<void> {
    if (whole < SMALL) return void (await upload());
    await new Promise<void>((resolve) => {
      this.#waiting.push((): void => {
        this.#inFlight += bytes;
        resolve();
      });
      this.#admit();
    });
    try {
      if (await upload()) this.#window.add(bytes);
    } finally {
      this.#inFlight -= bytes;
      this.#admit();
    }
  }

  #admit(): void {
    const size = this.#window.size();
    while (this.#waiting.length > 0 && this.#inFlight < size) this.#waiting.shift()?.();
  }
}

// The pauses that servers ask for with `Retry-After`, for one activation or route. The engine stores them for other tabs and reloads.
import type { RawHistory } from "../wasm/raw.js";
import { type Core, openRaw } from "./core.js";

/** In milliseconds: how much the clocks of two tabs may differ, and how long to wait before a failed write is repeated. */
const BLUR = 1_000;
const RETRY = 1_000;

/** The broker's clock, for the instants that are stored, and one that is never set back, for waits in memory. */
export interface Clock {
  now(): number;
  monotonic(): number;
}

/** `since` is by the broker's clock, the other times by the monotonic one. */
interface Pause {
  readonly queue: string;
  readonly end: number;
  since: number;
  storeAt: number;
}

export class Pauses {
  readonly #core: Core;
  readonly #clock: Clock;
  readonly #byDestination = new Map<string, Pause>();

  constructor(core: Core, clock: Clock) {
    this.#core = core;
    this.#clock = clock;
  }

  /** A server has asked for a pause of `ms` milliseconds. A route names the queue by its service. */
  begin(queue: string, destination: string, ms: number): void {
    this.#add(queue, destination, ms, -Infinity);
    this.left(destination);
  }

  /** Adds the stored pauses that came with a message. */
  load(queue: string, stored: RawHistory["pauses"]): void {
    const now = this.#clock.now();
    for (const [destination, since, until] of stored)
      this.#add(queue, destination, until - (since > now + BLUR ? since : now), Infinity);
  }

  /** The milliseconds that are left. Stores the pause if the engine lacks it, or ignores it because the clock was set back. */
  left(destination: string): number {
    const pause = this.#byDestination.get(destination);
    if (pause === undefined) return 0;
    const time = this.#clock.monotonic();
    const left = Math.max(0, Math.round(pause.end - time));
    if (left > 0 && (pause.storeAt <= time || pause.since > this.#clock.now() + BLUR))
      void this.#store(destination, pause, left);
    return left;
  }

  clear(): void {
    this.#byDestination.clear();
  }

  /** A pause never shortens an earlier one. */
  #add(queue: string, destination: string, ms: number, storeAt: number): void {
    const known = this.#byDestination.get(destination);
    const end = this.#clock.monotonic() + ms;
    if (known === undefined || end > known.end)
      this.#byDestination.set(destination, { queue, end, since: this.#clock.now(), storeAt });
  }

  async #store(destination: string, pause: Pause, left: number): Promise<void> {
    pause.since = this.#clock.now();
    pause.storeAt = Infinity;
    try {
      await openRaw(this.#core).pauseDestination(pause.queue, destination, pause.since + left);
    } catch {
      pause.storeAt = this.#clock.monotonic() + RETRY;
    }
  }
}

// The back-off of a whole backlog: a circuit breaker per destination, in the memory of one activation or route.
import { safely } from "../util/errors.js";
import { monotonic } from "../util/waiting.js";
import type { Core } from "./core.js";

/** So many different messages must fail in a row before a destination counts as down. Fewer may be at fault themselves. */
const THRESHOLD = 5;
/** The wait after the first failed probe, in milliseconds. It doubles up to the longest. */
const FIRST_WAIT = 2_000;
export const LONGEST_WAIT = 60_000;
/** A new message may probe ahead of the back-off, at most once in so many milliseconds. */
const EARLY_PROBES = 10_000;
const NO_PAUSE = { since: 0, until: 0, end: 0, isUnstored: false };
const MOST_SUSPECTS = 10_000;

/** The random fraction by which a wait is shortened, so that devices that failed together do not retry together. */
export const jitter = (): number => Math.random() * 0.3;

/** The broker's clock, for the instants that are stored, and one that is never set back, for waits in memory. */
interface Clock { now(): number; monotonic(): number }

/** `isDeferral`: a callback has thrown, and no request has failed. */
interface Cause { readonly isProbe: boolean; readonly isDeferral: boolean }

/** The state of one destination. */
export class Backoff {
  /** Probes that have failed since it went down. */
  probes = 0;
  /** The attempt that probes it now. */
  prober: object | undefined;
  /** The conversations that were postponed since the last success. */
  readonly postponed: Set<string> = new Set();
  readonly #clock: Clock;
  /** When the next probe may begin; undefined while the destination is up. */
  #nextProbe: number | undefined;
  #nextEarlyProbe = -Infinity;
  /** A copy of the stored pause, by the broker's clock, and its end by the monotonic one. */
  #pause = NO_PAUSE;
  /** The messages that have failed since the last success, and how often in all. */
  readonly #failed = new Set<string>();
  #failures = 0;
  /** Not all of those failures were deferrals. */
  #hasFailedRequest = false;
  /** Messages that failed while others succeeded. Their failures say nothing about the destination. */
  readonly #suspects = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isDown(): boolean { return this.#nextProbe !== undefined; }

  /** Whether messages have failed since the last success. */
  get isFailing(): boolean { return this.#failures > 0; }

  /** What is left of the pause that the server asked for. */
  get pauseLeft(): number { return this.#isPauseVoid() ? 0 : Math.max(0, Math.min(this.#pause.until - this.#clock.now(), this.#pause.end - this.#clock.monotonic())); }

  /** How long until the next probe, or 0. */
  get probeIn(): number { return Math.max(0, (this.#nextProbe ?? 0) - this.#clock.monotonic()); }

  /** How long until a new message may probe, or 0. */
  get earlyProbeIn(): number { return Math.max(0, this.#nextEarlyProbe - this.#clock.monotonic()); }

  probeEarly(): void {
    this.#nextEarlyProbe = this.#clock.monotonic() + EARLY_PROBES;
    if (this.isDown) this.#nextProbe = 0;
  }

  pause(until: number): void {
    const since = this.#clock.now();
    const left = this.#pause.isUnstored ? this.#pause.end - this.#clock.monotonic() : this.pauseLeft;
    if (until - since > Math.max(0, left)) this.#pause = { since, until, end: this.#clock.monotonic() + until - since, isUnstored: false };
  }

  endPause(): void { this.#pause = NO_PAUSE; }

  /** The pause could not be stored. The next message then renews it, and stores it for all tabs. */
  losePause(): void { this.#pause = { ...this.#pause, isUnstored: true }; }

  /** Begins a void pause again, for the time that it had left. Returns its new end, which is to be stored. */
  renewPause(): number | undefined {
    const left = Math.round(this.#pause.end - this.#clock.monotonic());
    if (left <= 0 || !this.#isPauseVoid()) return undefined;
    this.endPause();
    this.pause(this.#clock.now() + left);
    return this.#pause.until;
  }

  /** Whether the engine does not apply the pause: it was never stored, or it began in the future because the clock was set back. */
  #isPauseVoid(): boolean { return this.#pause.isUnstored || this.#pause.since > this.#clock.now() + 1_000; }

  fail(messageId: string, { isProbe, isDeferral }: Cause): void {
    if (!isDeferral && !this.#hasFailedRequest) {
      // The back-off of failed requests does not inherit the waits that callbacks have asked for.
      this.reset();
      this.#hasFailedRequest = true;
    }
    if (this.isDown && isProbe) {
      this.#nextProbe = this.#clock.monotonic() + Math.round(Math.min(FIRST_WAIT * 2 ** this.probes, LONGEST_WAIT) * (1 - jitter()));
      this.probes += 1;
    }
    if (this.#suspects.has(messageId)) return;
    this.#failed.add(messageId);
    this.#failures += 1;
    if (this.#failed.size >= THRESHOLD) this.#nextProbe ??= 0;
  }

  /** If this ends an outage that was long enough to leave messages with long waits, returns their conversations. */
  succeed(messageId: string): string[] | undefined {
    const waiting = Math.max(this.#failures, this.postponed.size) >= THRESHOLD ? [...this.postponed] : undefined;
    if (this.#suspects.size > MOST_SUSPECTS) this.#suspects.clear();
    for (const id of this.#failed) this.#suspects.add(id);
    this.#suspects.delete(messageId);
    this.postponed.clear();
    this.reset();
    return waiting;
  }

  /** The destination counts as up again. A pause goes on. */
  reset(): void {
    this.#nextProbe = undefined;
    this.prober = undefined;
    this.probes = 0;
    this.#failures = 0;
    this.#hasFailedRequest = false;
    this.#failed.clear();
  }
}

const channelOf = (instanceId: string): BroadcastChannel | undefined => safely(() => new BroadcastChannel(`pocket-broker-resume:${instanceId}`));

/**
 * Tells the activations and routes of other contexts to try every destination again. Workers may get no `online` event of their own.
 * With `queue`, it is for `retryNow`: only that queue's activations are meant, and their pauses end too.
 */
export function resumeEverywhere(instanceId: string, queue: string | null = null): void {
  const channel = channelOf(instanceId);
  safely(() => channel?.postMessage(queue));
  safely(() => channel?.close());
}

/** What the back-offs need from their activation or route. */
export interface BackoffOwner {
  /** The activation's queue. A route has none. */
  readonly queue?: string;
  /** Stores a pause at once. Without this, it is stored only with a failure. */
  storePause?(destination: string, until: number): Promise<void>;
  /** A destination answers again after an outage, during which these conversations were postponed. */
  recovered(handles: string[]): void;
  /** Every destination counts as up again. */
  resumed(): void;
}

/** The destinations of one activation or route. */
export class Backoffs {
  readonly all: Map<string, Backoff> = new Map();
  readonly clock: Clock;
  /** The handler sends requests. Pauses mean nothing to any other. */
  hasRequests = false;
  readonly #instanceId: string;
  readonly #owner: BackoffOwner;
  /** Open from the first outage or pause on. */
  #channel: BroadcastChannel | undefined;
  #isClosed = false;

  constructor(core: Core, owner: BackoffOwner) {
    const now = (): number => safely(() => core.raw.now()) ?? Date.now();
    this.clock = { now, monotonic: monotonic(now, core.hasOwnClock ? () => 0 : () => performance.now()) };
    this.#instanceId = core.raw.instanceId;
    this.#owner = owner;
  }

  of(destination: string): Backoff {
    const backoff = this.all.get(destination) ?? new Backoff(this.clock);
    this.all.set(destination, backoff);
    return backoff;
  }

  fail(destination: string, messageId: string, cause: Cause): void {
    const backoff = this.of(destination);
    backoff.fail(messageId, cause);
    if (backoff.isDown) this.#listen();
  }

  /** A server has asked for a pause. */
  pause(destination: string, until: number): void {
    this.of(destination).pause(until);
    if (this.#owner.queue !== undefined) this.#listen();
  }

  /** `pause` for one that is not stored yet. */
  beginPause(destination: string, until: number): void {
    this.pause(destination, until);
    this.#owner.storePause?.(destination, until).catch(() => this.of(destination).losePause());
  }

  #listen(): void {
    if (this.#channel !== undefined || this.#isClosed) return;
    this.#channel = channelOf(this.#instanceId);
    safely(() => this.#channel?.addEventListener("message", ({ data }) => {
      if (data === null) this.resume();
      else if (data === this.#owner.queue) this.retryNow();
      else if (data?.queue === this.#owner.queue && this.all.get(data?.up)?.isDown) {
        this.succeed(data.up, "");
        this.#owner.resumed();
      }
    }));
  }

  succeed(destination: string, messageId: string): void {
    const waiting = this.all.get(destination)?.succeed(messageId);
    if (waiting !== undefined) this.#owner.recovered(waiting);
  }

  /** Tells the queue's other activations that a destination answers again, so that they need not wait for their own probes. */
  announceUp(destination: string): void {
    this.#listen();
    safely(() => this.#channel?.postMessage({ queue: this.#owner.queue, up: destination }));
  }

  resume(): void {
    const wasDown = [...this.all.values()].some(({ isDown }) => isDown);
    for (const backoff of this.all.values()) backoff.reset();
    if (wasDown) this.#owner.resumed();
  }

  /** For `retryNow`: `resume`, and the pauses that servers asked for end too. */
  retryNow(): void {
    for (const backoff of this.all.values()) {
      backoff.reset();
      backoff.endPause();
    }
    if (this.all.size > 0) this.#owner.resumed();
  }

  close(): void {
    this.#isClosed = true;
    safely(() => this.#channel?.close());
  }
}

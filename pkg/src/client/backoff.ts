// The back-off of a whole backlog: a circuit breaker per destination, in the memory of one activation or route.
import { safely } from "../util/errors.js";
import { doubled, monotonic } from "../util/waiting.js";
import type { Core } from "./core.js";
import { type Clock, Pauses } from "./pauses.js";

/** So many different messages must fail in a row before a destination counts as down. Fewer may be at fault themselves. */
const THRESHOLD = 5;
/** The same for failures whose cause is probably the message's own. It only limits the writes of a long backlog. */
const OWN_THRESHOLD = 100;
/** The wait after the first failed probe, in milliseconds. It doubles up to the longest. */
const FIRST_WAIT = 2_000;
export const LONGEST_WAIT = 60_000;
/** A new message may probe ahead of the back-off, at most once in so many milliseconds. */
const EARLY_PROBES = 10_000;
const MOST_SUSPECTS = 10_000;

/** The random fraction by which a wait is shortened, so that devices that failed together do not retry together. */
export const jitter = (): number => Math.random() * 0.3;

/** `isDeferral`: a callback has thrown, and no request has failed. `isOwn`: the cause is probably the message's own. */
export interface Cause {
  readonly isDeferral?: boolean;
  readonly isOwn?: boolean;
}

/** The state of one destination. */
export class Backoff {
  /** Probes that have failed since it went down. */
  probes = 0;
  /** Some of the failures were deferrals, so those messages may be waiting for an earlier one. */
  mayAwaitEarlier = false;
  /** The attempt that probes it now. */
  prober: object | undefined;
  /** The conversations that were postponed since the last success. */
  readonly postponed: Set<string> = new Set();
  readonly #clock: Clock;
  /** When the next probe may begin; undefined while the destination is up. */
  #nextProbe: number | undefined;
  #nextEarlyProbe = -Infinity;
  /** The messages that have failed since the last success, and how often in all. */
  readonly #failed = new Set<string>();
  readonly #failedOwn = new Set<string>();
  #failures = 0;
  /** Not all of those failures were deferrals. */
  #hasFailedRequest = false;
  /** Messages that failed while others succeeded. Their failures say nothing about the destination. */
  readonly #suspects = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isDown(): boolean {
    return this.#nextProbe !== undefined;
  }

  /** Whether messages have failed since the last success. */
  get isFailing(): boolean {
    return this.#failures > 0;
  }

  /** How long until the next probe, or 0. */
  get probeIn(): number {
    return Math.max(0, (this.#nextProbe ?? 0) - this.#clock.monotonic());
  }

  /** How long until a new message may probe, or 0. */
  get earlyProbeIn(): number {
    return Math.max(0, this.#nextEarlyProbe - this.#clock.monotonic());
  }

  probeEarly(): void {
    this.#nextEarlyProbe = this.#clock.monotonic() + EARLY_PROBES;
    if (this.isDown) this.#nextProbe = 0;
  }

  fail(messageId: string, { isDeferral, isOwn }: Cause, isProbe: boolean): void {
    if (!isDeferral && !this.#hasFailedRequest) {
      // The back-off of failed requests does not inherit the waits that callbacks have asked for.
      this.reset();
      this.#hasFailedRequest = true;
    }
    if (isDeferral) this.mayAwaitEarlier = true;
    if (this.isDown && isProbe) {
      this.#nextProbe =
        this.#clock.monotonic() + Math.round(doubled(FIRST_WAIT, this.probes, LONGEST_WAIT) * (1 - jitter()));
      this.probes += 1;
    }
    if (this.#suspects.has(messageId)) return;
    (isOwn ? this.#failedOwn : this.#failed).add(messageId);
    this.#failures += 1;
    if (this.#failed.size >= THRESHOLD || this.#failedOwn.size >= OWN_THRESHOLD) this.#nextProbe ??= 0;
  }

  /** If this ends an outage that was long enough to leave messages with long waits, returns their conversations. */
  succeed(messageId: string): string[] | undefined {
    const waiting = Math.max(this.#failures, this.postponed.size) >= THRESHOLD ? [...this.postponed] : undefined;
    if (this.#suspects.size > MOST_SUSPECTS) this.#suspects.clear();
    for (const id of [...this.#failed, ...this.#failedOwn]) this.#suspects.add(id);
    this.#suspects.delete(messageId);
    this.postponed.clear();
    this.reset();
    return waiting;
  }

  /** The destination counts as up again. */
  reset(): void {
    this.#nextProbe = undefined;
    this.prober = undefined;
    this.probes = 0;
    this.#failures = 0;
    this.#hasFailedRequest = false;
    this.mayAwaitEarlier = false;
    this.#failed.clear();
    this.#failedOwn.clear();
  }
}

const channelOf = (instanceId: string): BroadcastChannel | undefined =>
  safely(() => new BroadcastChannel(`pocket-broker-resume:${instanceId}`));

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
  /** A destination answers again after an outage, during which these conversations were postponed. */
  recovered(handles: string[]): void;
  /** Every destination counts as up again. */
  resumed(): void;
}

/** The destinations of one activation or route. */
export class Backoffs {
  readonly all: Map<string, Backoff> = new Map();
  readonly clock: Clock;
  readonly pauses: Pauses;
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
    this.pauses = new Pauses(core, this.clock);
    this.#instanceId = core.raw.instanceId;
    this.#owner = owner;
  }

  of(destination: string): Backoff {
    const backoff = this.all.get(destination) ?? new Backoff(this.clock);
    this.all.set(destination, backoff);
    return backoff;
  }

  fail(destination: string, messageId: string, cause: Cause, isProbe: boolean): void {
    const backoff = this.of(destination);
    backoff.fail(messageId, cause, isProbe);
    if (backoff.isDown) this.#listen();
  }

  /** A destination is paused, so `retryNow` in another context must be heard. */
  notePause(destination: string): void {
    this.of(destination);
    if (this.#owner.queue !== undefined) this.#listen();
  }

  #listen(): void {
    if (this.#channel !== undefined || this.#isClosed) return;
    this.#channel = channelOf(this.#instanceId);
    safely(() =>
      this.#channel?.addEventListener("message", ({ data }) => {
        if (data === null) this.resume();
        else if (data === this.#owner.queue) this.retryNow();
        else if (data?.queue === this.#owner.queue && this.all.get(data?.up)?.isDown) {
          this.succeed(data.up, "");
          this.#owner.resumed();
        }
      }),
    );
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
    for (const backoff of this.all.values()) backoff.reset();
    this.pauses.clear();
    if (this.all.size > 0) this.#owner.resumed();
  }

  close(): void {
    this.#isClosed = true;
    safely(() => this.#channel?.close());
  }
}

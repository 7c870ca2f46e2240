// The back-off of a whole backlog: a circuit breaker per destination, in the memory of one activation or route.
import { safely } from "../util/errors.js";

/** The destination of a handler that names none: all of its messages. */
export const EVERYWHERE = "";

/** So many different messages must fail in a row before a destination counts as down. Fewer may be at fault themselves. */
const THRESHOLD = 5;
/** The wait after the first failed probe, in milliseconds. It doubles up to the longest. */
const FIRST_WAIT = 2_000;
export const LONGEST_WAIT = 60_000;
const MOST_SUSPECTS = 10_000;

/** The random fraction by which a wait is shortened, so that devices that failed together do not retry together. */
export const jitter = (): number => Math.random() * 0.3;

/** The state of one destination. */
export class Backoff {
  /** When the next probe may begin; undefined while the destination is up. */
  nextProbe: number | undefined;
  /** Probes that have failed since it went down. */
  probes = 0;
  /** The attempt that probes it now. */
  prober: object | undefined;
  #pause = { since: 0, until: 0 };
  /** The messages that have failed since the last success, and how often in all. */
  readonly #failed = new Set<string>();
  #failures = 0;
  /** Messages that failed while others succeeded. Their failures say nothing about the destination. */
  readonly #suspects = new Set<string>();

  get isDown(): boolean { return this.nextProbe !== undefined; }

  /** Whether messages have failed since the last success. */
  get isFailing(): boolean { return this.#failures > 0; }

  /** What is left of the pause that the server asked for. A pause that began in the future is over: the clock was set back. */
  pauseLeft(now: number): number {
    return this.#pause.since > now + 1_000 ? 0 : Math.max(0, this.#pause.until - now);
  }

  /** How long until the next probe, or 0. */
  probeIn(now: number): number {
    const left = (this.nextProbe ?? now) - now;
    return left > LONGEST_WAIT ? 0 : Math.max(0, left);
  }

  pause(now: number, until: number): void {
    if (until - now > this.pauseLeft(now)) this.#pause = { since: now, until };
  }

  endPause(): void { this.#pause = { since: 0, until: 0 }; }

  fail(messageId: string, isProbe: boolean, now: number): void {
    if (this.isDown && isProbe) {
      this.nextProbe = now + Math.round(Math.min(FIRST_WAIT * 2 ** this.probes, LONGEST_WAIT) * (1 - jitter()));
      this.probes += 1;
    }
    if (this.#suspects.has(messageId)) return;
    this.#failed.add(messageId);
    this.#failures += 1;
    if (this.#failed.size >= THRESHOLD) this.nextProbe ??= now;
  }

  /** Returns whether this ends an outage that was long enough to leave messages with long waits. */
  succeed(messageId: string): boolean {
    const wasOutage = this.#failures >= THRESHOLD;
    if (this.#suspects.size > MOST_SUSPECTS) this.#suspects.clear();
    for (const id of this.#failed) this.#suspects.add(id);
    this.#suspects.delete(messageId);
    this.reset();
    return wasOutage;
  }

  /** The destination counts as up again. A pause goes on. */
  reset(): void {
    this.nextProbe = undefined;
    this.prober = undefined;
    this.probes = 0;
    this.#failures = 0;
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
  readonly instanceId: string;
  /** The activation's queue. A route has none. */
  readonly queue?: string;
  now(): number;
  /** A destination answers again after an outage. */
  recovered(destination: string): void;
  /** Every destination counts as up again. */
  resumed(): void;
}

/** The destinations of one activation or route. */
export class Backoffs {
  readonly all: Map<string, Backoff> = new Map();
  readonly #owner: BackoffOwner;
  /** Open from the first outage or pause on. */
  #channel: BroadcastChannel | undefined;
  #isClosed = false;

  constructor(owner: BackoffOwner) {
    this.#owner = owner;
  }

  now(): number { return this.#owner.now(); }

  of(destination: string): Backoff {
    const backoff = this.all.get(destination) ?? new Backoff();
    this.all.set(destination, backoff);
    return backoff;
  }

  fail(destination: string, messageId: string, isProbe: boolean): void {
    const backoff = this.of(destination);
    backoff.fail(messageId, isProbe, this.now());
    if (backoff.isDown) this.#listen();
  }

  /** A server has asked for a pause. */
  pause(destination: string, until: number): void {
    this.of(destination).pause(this.now(), until);
    if (this.#owner.queue !== undefined) this.#listen();
  }

  #listen(): void {
    if (this.#channel !== undefined || this.#isClosed) return;
    this.#channel = channelOf(this.#owner.instanceId);
    safely(() => this.#channel?.addEventListener("message", ({ data }) => {
      if (data === null) this.resume();
      else if (data === this.#owner.queue) this.retryNow();
    }));
  }

  succeed(destination: string, messageId: string): void {
    if (this.all.get(destination)?.succeed(messageId)) this.#owner.recovered(destination);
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

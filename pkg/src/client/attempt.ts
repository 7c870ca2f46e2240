// One call of a handler or a transport: gives it the stored history, and turns what it says into back-offs and a report to store.
import type { AttemptHook, AttemptResult, Hold, Past } from "../util/attempt-hook.js";
import type { Backoff, Backoffs } from "./backoff.js";
import type { RawHistory, RawReport } from "../wasm/raw.js";

export class Attempt implements AttemptHook {
  /** By message id, in the order of sending. */
  readonly results: Map<string, AttemptResult> = new Map();
  /** When the time that `extend` asked for is over, by `performance.now()`. */
  deadline = 0;
  readonly #backoffs: Backoffs;
  readonly #messages: readonly { messageId: string }[];
  readonly #history: RawHistory | undefined;
  /** The destinations that were down when it began, or that it probes. Only for these does its failure lengthen the wait. */
  readonly #probed: Backoff[];
  #isOver = false;

  constructor(backoffs: Backoffs, messages: readonly { messageId: string }[], history: RawHistory | undefined) {
    this.#backoffs = backoffs;
    this.#messages = messages;
    this.#history = history;
    this.#probed = [...backoffs.all.values()].filter(({ isDown }) => isDown);
    for (const [destination, , until] of history?.pauses ?? []) backoffs.pause(destination, until);
  }

  now(): number { return this.#backoffs.now(); }

  past(messageId: string): Past {
    const index = this.#indexOf(messageId);
    return { isRepeated: index < (this.#history?.sent ?? 0), refusedSince: index === 0 ? this.#history?.refusedSince ?? undefined : undefined };
  }

  hold(destination: string): Hold | undefined {
    const backoff = this.#backoffs.of(destination);
    const now = this.now();
    const pause = backoff.pauseLeft(now);
    if (pause > 0) return { pause };
    if (!backoff.isDown || backoff.prober === this) return undefined;
    if (backoff.prober !== undefined || backoff.probeIn(now) > 0 || this.#isOver) return { pause: undefined };
    backoff.prober = this;
    this.#probed.push(backoff);
    return undefined;
  }

  finish(messageId: string, result: AttemptResult): void {
    if (this.#isOver) return;
    const { destination, health, pause } = result;
    this.results.set(messageId, result);
    if (pause !== undefined) this.#backoffs.pause(destination, this.now() + pause);
    if (health === "up") this.#backoffs.succeed(destination, messageId);
    if (health === "down") this.fail(destination, messageId);
  }

  extend(ms: number): void {
    this.deadline = Math.max(this.deadline, performance.now() + ms);
  }

  /** Counts a failure against a destination. */
  fail(destination: string, messageId: string): void {
    this.#backoffs.fail(destination, messageId, this.#probed.includes(this.#backoffs.of(destination)));
  }

  /** What is stored with a failure. Empty if the handler or transport has said nothing. */
  report(): RawReport {
    let report: RawReport = {};
    let sent = this.#history?.sent ?? 0;
    for (const [messageId, { destination, isRepeated, refusedSince, isFirm, pause, headers }] of this.results) {
      if (isRepeated) sent = Math.max(sent, this.#indexOf(messageId) + 1);
      report = { sent, refusedSince, isFirm, headers, ...(pause !== undefined && { destination, pausedUntil: this.now() + pause }) };
    }
    return report;
  }

  /** Lets another attempt probe. A handler that was given up on may still be running, and is ignored from here on. */
  end(): void {
    this.#isOver = true;
    for (const backoff of this.#probed) if (backoff.prober === this) backoff.prober = undefined;
  }

  #indexOf(messageId: string): number {
    return Math.max(0, this.#messages.findIndex((message) => message.messageId === messageId));
  }
}

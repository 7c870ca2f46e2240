// One call of a handler or a transport: gives it the stored history, and tells the engine what its requests have shown.
import type { AttemptContext, AttemptResult, Evidence, Past, Retry } from "../hooks/attempts.js";
import { fromRaw, safely } from "../../shared/errors.js";
import type { Core } from "./core.js";
import { fallbackMarks } from "./fallback-marks.js";
import type { TurnWait } from "./turn.js";
import { Verdicts } from "./verdicts.js";
import { pauseText } from "./wait-reasons.js";
import type { RawBackoffs, RawEvidence } from "../wasm/raw-activation.js";
import type { RawAssessment, RawHistory, RawPrecedents, RawReport } from "../wasm/raw.js";

const WITHHELD = { kind: "retry", effect: "unsent", health: "unknown", isDeferral: true } as const;

/** What is known before the call. */
export interface Earlier {
  readonly history?: RawHistory | undefined;
  readonly precedents?: RawPrecedents | undefined;
  /** Of an activation: whether the database had room for the mark of this attempt. */
  readonly isMarked?: boolean;
  /** Results that stand although they were not stored, by message id. */
  readonly results?: ReadonlyMap<string, AttemptResult>;
}

/** The activation or route that makes an attempt. A route names the queue by its service. */
export interface Maker {
  readonly core: Core;
  readonly queue: string;
  readonly backoffs: RawBackoffs;
}

export class Attempt implements AttemptContext {
  /** By message id, in the order of sending. */
  readonly results: Map<string, AttemptResult> = new Map();
  readonly verdicts: Verdicts;
  /** Of the last request that carried all the messages. */
  batchResult: AttemptResult | undefined;
  /** When the time that `extend` asked for is over, by `performance.now()`. */
  deadline = 0;
  replayed: Map<string, unknown> | undefined;
  /** The id of the message whose request is under way. */
  sending: string | undefined;
  /** Where each request went, or was about to go, by message id. */
  readonly destinations: Map<string, string> = new Map();
  mayRewrite = false;
  openBatches = 0;
  declare presume: NonNullable<AttemptContext["presume"]>;
  declare failures: NonNullable<AttemptContext["failures"]>;
  /** Only in an activation. */
  turn: TurnWait | undefined;
  readonly #maker: Maker;
  /** Its number for the back-offs. */
  readonly #number: number;
  readonly #ids: readonly string[];
  readonly #earlier: Earlier;
  /** Each call of `run` or `recall`, by the index of its message. A request that is under way may take effect. */
  readonly #effects: { readonly index: number; effect: Evidence["effect"] }[] = [];
  #isOver = false;

  constructor(maker: Maker, number: number, messages: readonly { messageId: string }[], earlier: Earlier) {
    this.#maker = maker;
    this.#number = number;
    this.#ids = messages.map(({ messageId }) => messageId);
    this.verdicts = new Verdicts(this.#ids);
    this.#earlier = earlier;
  }

  now(): number {
    return safely(() => this.#maker.core.raw.now()) ?? Date.now();
  }

  awaitTurn(messageId: string): void {
    // Once a request of the batch has been sent, its mark must stay.
    if (this.destinations.size + this.results.size > 0) return;
    this.#note(messageId, "unsent");
    this.turn?.begin();
  }

  /** A commit has touched these queues. */
  notify(queues: readonly string[]): void {
    if (queues.includes(this.#maker.queue)) this.turn?.check();
  }

  async run<T>(
    messageId: string,
    destination: string,
    send: (past: Past) => AttemptResult<T> | Promise<AttemptResult<T>>,
  ): Promise<AttemptResult<T>> {
    this.destinations.set(messageId, destination);
    const marking = this.turn?.end();
    const unmarked =
      marking &&
      (await marking.then(
        () => undefined,
        (error: unknown): Retry => ({
          ...WITHHELD,
          reason: `Not sent yet: ${fromRaw(error).message}`,
          why: { kind: "waiting" },
        }),
      ));
    this.#noteFallbackMark(messageId);
    const past = this.#past(messageId);
    const needsMark = this.#earlier.isMarked === false;
    if (needsMark) fallbackMarks.add(messageId, 1);
    const noted = this.#note(messageId, "possible");
    this.sending = messageId;
    const result = unmarked ?? this.#withhold(destination) ?? (await send(past));
    this.sending = undefined;
    if (this.#isOver) return result;
    if (needsMark && result.effect !== "possible") fallbackMarks.add(messageId, -1);
    noted.effect = result.effect;
    this.results.set(messageId, result);
    const { backoffs } = this.#maker;
    const { isDeferral = false, isOwn = false } = result.kind === "retry" ? result : {};
    if (result.health === "up") backoffs.succeed(destination, messageId);
    if (result.health === "down") backoffs.fail(destination, messageId, isDeferral, isOwn, this.#number);
    return result;
  }

  async runBatch<T>(destination: string, send: (past: Past) => Promise<AttemptResult<T>>): Promise<AttemptResult<T>> {
    const past = this.#past(this.#ids[0] ?? "");
    const noted = this.#note(this.#ids.at(-1) ?? "", "possible");
    const result = this.#paused(destination) ?? (await send(past));
    noted.effect = result.effect;
    this.batchResult = result;
    return result;
  }

  hasTimedOut(messageId: string): boolean {
    return this.#indexOf(messageId) === 0 && this.#earlier.precedents?.hasTimedOut === true;
  }

  recall(messageId: string): AttemptResult | undefined {
    const result = this.#earlier.results?.get(messageId);
    if (result === undefined) return undefined;
    this.#note(messageId, result.effect);
    this.results.set(messageId, result);
    return result;
  }

  pause(destination: string, ms: number): void {
    this.#maker.backoffs.pause(this.#maker.queue, destination, ms);
  }

  extend(ms: number): void {
    this.deadline = Math.max(this.deadline, performance.now() + ms);
  }

  /** What is stored with the failure of a message, by default the last that was sent. Empty if the handler or transport is not that of the HTTP entry. */
  report(messageId: string = [...this.results.keys()].at(-1) ?? ""): RawReport & RawAssessment {
    if (this.#effects.length === 0) return {};
    // Another tab may have taken the message over since it was sent.
    for (const id of this.results.keys()) this.#noteFallbackMark(id);
    const applied = this.#effects.reduce(
      (count, { index, effect }) => (effect === "possible" ? Math.max(count, index + 1) : count),
      0,
    );
    // A refused request counts as not sent, because a conversation takes each sent one as possibly applied.
    const counts = { sent: Math.max(this.#earlier.history?.sent ?? 0, applied), applied };
    const last = this.results.get(messageId) ?? this.batchResult;
    if (last?.kind === "fail") return { ...counts, headers: last.headers, reason: last.why };
    if (last?.kind !== "retry") return counts;
    const { isFirm, isDeferral = false, isServerFailure = false } = last;
    const refusedSince = last.effect === "unsent" ? this.#past(messageId).refusedSince : last.refusedSince;
    const hasTimedOut = last.effect === "unsent" ? this.hasTimedOut(messageId) : last.isTimeout === true;
    return { ...counts, refusedSince, isFirm, isDeferral, isServerFailure, hasTimedOut, reason: last.why };
  }

  /** What its requests have shown, for the activation. */
  evidence(): RawEvidence {
    const { results, batchResult } = this;
    const isUp = (id: string): boolean | undefined =>
      ({ up: true, down: false, unknown: undefined })[results.get(id)?.health ?? "unknown"];
    return {
      ...this.report(),
      requests: [...this.destinations].map(([id, destination]) => [id, destination, isUp(id)]),
      hasResults: results.size > 0,
      hasProgressed: [...results.values()].some(({ kind }) => kind !== "retry"),
      isBatchPostponed: batchResult?.kind === "retry",
      needsSmallerBatch: batchResult?.kind === "retry" && batchResult.isOwn === true,
    };
  }

  /** Whether the call has sent a request through the broker, or was about to. */
  get hasRequests(): boolean {
    return this.#effects.length > 0;
  }

  /** A handler that was given up on may still be running, and is ignored from here on. */
  end(): void {
    this.#isOver = true;
  }

  /** Why a destination must not be contacted now, if so. */
  #withhold(destination: string): Retry | undefined {
    const paused = this.#paused(destination);
    if (paused !== undefined) return paused;
    const reason = this.#maker.backoffs.claim(destination, this.#isOver ? 0 : this.#number);
    return reason === undefined ? undefined : { ...WITHHELD, reason, why: { kind: "outage" } };
  }

  #paused(destination: string): Retry | undefined {
    const after = this.#maker.backoffs.pauseLeft(destination);
    return after > 0
      ? { ...WITHHELD, after, isFirm: true, reason: pauseText(destination), why: { kind: "paused" } }
      : undefined;
  }

  #past(messageId: string): Past {
    const { history, precedents } = this.#earlier;
    const index = this.#indexOf(messageId);
    const mayBeApplied =
      precedents?.applied.includes(index) ||
      this.#effects.some((own) => own.index === index && own.effect === "possible");
    return {
      mayBeApplied,
      refusedSince: index === 0 ? (history?.refusedSince ?? undefined) : undefined,
      serverFailures: index === 0 ? (precedents?.serverFailures ?? 0) : 0,
    };
  }

  #note(messageId: string, effect: Evidence["effect"]): { effect: Evidence["effect"] } {
    const noted = { index: this.#indexOf(messageId), effect };
    this.#effects.push(noted);
    return noted;
  }

  #noteFallbackMark(messageId: string): void {
    if (this.#earlier.isMarked !== undefined && fallbackMarks.has(messageId)) this.#note(messageId, "possible");
  }

  #indexOf(messageId: string): number {
    return Math.max(0, this.#ids.indexOf(messageId));
  }
}

// Calls an activation's handler for the engine, and says how the call has ended.
import { expand } from "../body/messages.js";
import { Attempt } from "../client/attempt.js";
import { type Core, reasonOf } from "../client/core.js";
import { counting } from "../client/failure-events.js";
import { fallbackMarks } from "../client/fallback-marks.js";
import { NOTICEABLE } from "../client/hints.js";
import { retryWith } from "../client/retry-with.js";
import { UnitOfWork } from "../client/transaction.js";
import { TurnWait } from "../client/turn.js";
import type { Message } from "../types/messages.js";
import type { HandlerFailure, HandlerResult } from "../hooks/attempts.js";
import { BrokerError, rethrow } from "../../shared/errors.js";
import { isOffline } from "../../shared/retry-later.js";
import type { RawTask } from "../wasm/generated.js";
import type { RawBackoffs, RawHandled, RawHandler } from "../wasm/raw-activation.js";
import type { Batch, RawThrown, RawTransaction } from "../wasm/raw.js";
import { Destinations } from "./destinations.js";
import { failureOf, resultOfThrown, UnrecoverableError, type Work } from "./handlers.js";
import { Results } from "./results.js";

/** The most results that are remembered. Another tab may finish their messages, which leaves them behind. */
const MOST_UNSTORED = 1_000;

/** One call of the handler. */
interface Call extends RawHandled {
  readonly unit: UnitOfWork;
  rows: Message[];
  readonly beganOffline: boolean;
}

export class Handling implements RawHandler<RawTransaction, Batch, Call> {
  /** The engine has them only after it has got this object. */
  backoffs!: RawBackoffs;
  isStopping = false;
  /** Why the codec could not decode the last messages that it has refused. */
  undecodable: { readonly error: unknown } | undefined;
  readonly core: Core;
  readonly queue: string;
  readonly #open: Set<UnitOfWork>;
  readonly #work: Work;
  readonly #timeout: number | undefined;
  readonly #destinations = new Destinations();

  constructor(core: Core, open: Set<UnitOfWork>, queue: string, work: Work, timeout: number | undefined) {
    this.core = core;
    this.queue = queue;
    this.#open = open;
    this.#work = work;
    this.#timeout = timeout;
  }

  async handle(
    tx: RawTransaction,
    batches: Batch[],
    number: number,
    isAnnounced: boolean,
    poison: string | undefined,
    earlier: Call | null | undefined,
    task: RawTask | null,
  ): Promise<Call> {
    const { core, queue } = this;
    const unit = new UnitOfWork(core, tx);
    const call: Call = { kind: "unseen", unit, rows: [], beganOffline: isOffline() };
    this.#open.add(unit);
    if (earlier === undefined) core.activations += 1;
    try {
      // Outside of the wasm side.
      await undefined;
      // A body that the codec rejects fails as if the handler had, so that the queue moves on.
      const damage: BrokerError[] = [];
      const decoding = core.codec?.batches(batches, (error) => damage.push(error));
      const rows = await expand(decoding === undefined ? batches : await Promise.race([unit.stopped, decoding]));
      // The handler starts in this same microtask, so none starts after `stop`.
      if (this.isStopping || unit.isLost) return call;
      call.rows = rows;
      unit.received.push({ queue, rows: [...rows] });
      const attempt = this.#begin(call, batches, number, earlier);
      const results = core.raw.keepsOutcomes(queue) ? new Results(core, queue) : undefined;
      attempt.replayed = results?.replayed;
      const refusal = damage.at(-1) ?? (poison && new UnrecoverableError(poison));
      const result = refusal
        ? resultOfThrown(core, refusal)
        : await this.#run(call, attempt, results, isAnnounced, task);
      if (result.kind !== "done") return this.#fail(call, "failed", result);
      const body = result.result;
      if (body !== undefined) tx.setResult(rows[0]?.messageId ?? "", body.value, body.packing, body.size);
      // If they can't be encoded now, that is not the messages' fault.
      const trouble =
        results && (await results.addTo(unit).catch((error) => resultOfThrown(core, reasonOf(core, error))));
      if (trouble) return this.#fail(call, "interrupted", trouble);
      for (const messageId of attempt.verdicts.skipped) tx.skipMessage(messageId);
      await unit.prepare();
      // If the commit is refused, that failure is this context's to report.
      counting.set(rows[0]?.messageId ?? "", undefined);
      const failures = [...attempt.verdicts.errors].map(([id, error]) =>
        this.#failure(call, id, resultOfThrown(core, error), id),
      );
      return this.#conclude(call, "done", failures);
    } catch (error) {
      if (unit.attempt !== undefined) return this.#fail(call, "failed", resultOfThrown(core, error));
      if (unit.isLost) return call;
      this.undecodable = { error };
      return this.#conclude(call, "unseen", [
        failureOf(resultOfThrown(core, error), { messageId: "" }, queue, core.name),
      ]);
    }
  }

  #begin({ unit, rows }: Call, [first]: Batch[], number: number, earlier: Call | null | undefined): Attempt {
    const { core, queue } = this;
    const { isMarked } = unit.raw;
    // A request that its batch has sent is not sent again, but one that has failed is recalled only once.
    const ofBatch = earlier && earlier.rows.length > 1 ? earlier.unit.attempt?.results : undefined;
    const id = rows[0]?.messageId ?? "";
    const sent = ofBatch?.get(id);
    if (sent?.kind !== "done") ofBatch?.delete(id);
    const results = sent === undefined ? core.unstored : new Map([[id, sent]]);
    const attempt = new Attempt(this, number, rows, {
      results,
      history: first?.history,
      precedents: first?.precedents,
      isMarked,
    });
    attempt.turn = new TurnWait(() => unit.raw, isMarked);
    attempt.presume = core.users.presume;
    attempt.failures = {
      list: () => unit.facade.failed({ failedQueue: queue }).toArray(),
      retryWith: (messageId, body) => retryWith(core, queue, messageId, body),
    };
    unit.attempt = attempt;
    return attempt;
  }

  async #run(
    { unit, rows }: Call,
    attempt: Attempt,
    results: Results | undefined,
    isAnnounced: boolean,
    task: RawTask | null,
  ): Promise<HandlerResult> {
    const timeout = this.#timeout;
    const timers = isAnnounced ? [] : [setTimeout(() => this.core.hints.running(this.queue, rows), NOTICEABLE)];
    const contenders = [unit.stopped, this.#work.run([...rows], unit.facade, attempt, results, task)];
    if (task) {
      const limit = unit.raw.limitStep(this.#work.timeoutOf?.(task));
      contenders.push(limit.then(() => unit.stopped, rethrow));
    }
    if (timeout !== undefined) {
      const text = `The handler took longer than \`handlerTimeout\`, ${timeout} ms.`;
      const late = (): BrokerError => new BrokerError("Timeout", text, { retryable: true });
      contenders.push(new Promise((_, reject) => timers.push(setTimeout(() => reject(late()), timeout))));
    }
    try {
      return await Promise.race(contenders);
    } finally {
      for (const timer of timers) clearTimeout(timer);
    }
  }

  #fail(call: Call, kind: "failed" | "interrupted", result: HandlerFailure): Call {
    const { unit, rows } = call;
    if (unit.isLost) return this.#conclude(call, "interrupted", []);
    unit.abandon(result.error);
    for (const { messageId } of rows) counting.set(messageId, result.error);
    return this.#conclude(call, kind, [this.#failure(call, rows[0]?.messageId ?? "", result)]);
  }

  /** `sent`: the message whose request explains the failure, by default the last one. */
  #failure(
    { unit }: Call,
    messageId: string,
    result: HandlerFailure,
    sent?: string,
  ): NonNullable<Call["failures"]>[number] {
    counting.set(messageId, result.error);
    const failure = failureOf(result, { messageId }, this.queue, this.core.name);
    return {
      ...failure,
      applied: result.applied,
      ...unit.attempt?.report(sent),
      ...(result.reason && { reason: result.reason }),
    };
  }

  #conclude(call: Call, kind: Call["kind"], failures: NonNullable<Call["failures"]>): Call {
    const { attempt } = call.unit;
    attempt?.end();
    if (attempt !== undefined && (attempt.hasRequests || failures.length > 0)) {
      const hasNewDestinations = this.#destinations.note(attempt, call.rows[0] as Message);
      call.evidence = { ...attempt.evidence(), hasNewDestinations, isOffline: call.beganOffline || isOffline() };
    }
    return Object.assign(call, { kind, failures });
  }

  ended(call: Call | undefined, isStored: boolean, isCommitted: boolean, refusal: unknown): Promise<void> | undefined {
    if (call === undefined) return undefined;
    const { core, queue } = this;
    const { unit, rows } = call;
    const ids = rows.map(({ messageId }) => messageId);
    for (const id of ids) counting.delete(id);
    for (const id of isStored ? (unit.attempt?.results.keys() ?? []) : []) {
      core.unstored.delete(id);
      fallbackMarks.delete(id);
    }
    if (isStored) core.hints.stalls.end(queue, ids);
    else this.#remember(call);
    if (!isStored && unit.isLost) core.hints.running(queue, rows);
    const end = (): void => {
      this.#open.delete(unit);
      unit.release();
    };
    // The listeners of `tx.signal` are the application's.
    const more = isCommitted
      ? unit.committed()
      : Promise.resolve().then(() => unit.abandon(refusal && reasonOf(core, refusal)));
    if (more !== undefined) return more.then(end, end);
    end();
    return undefined;
  }

  stalled({ name, message, code }: RawThrown, call?: Call): void {
    if (call !== undefined) this.#remember(call);
    const ids = call?.rows.map(({ messageId }) => messageId);
    this.core.hints.stalls.begin(this.queue, `${code ?? name}: ${message}`, ids);
  }

  /** Keeps the results of requests that may have taken effect. Any other may be outdated by the next attempt, and is safe to repeat. */
  #remember({ unit }: Call): void {
    const { unstored } = this.core;
    if (unstored.size >= MOST_UNSTORED) unstored.clear();
    for (const [messageId, result] of unit.attempt?.results ?? [])
      if (result.effect === "possible") unstored.set(messageId, result);
  }

  async destinations(batches: Batch[]): Promise<string[] | undefined> {
    try {
      await undefined;
      const rows = await expand((await this.core.codec?.batches(batches, () => {})) ?? batches);
      return rows.map((row) => this.#destinations.of(row));
    } catch {
      return undefined;
    }
  }
}

// One attempt at the messages that a reader has received: it calls the handler, then commits or counts the failure.
import { NOTICEABLE } from "../client/hints.js";
import type { Attempt } from "../client/attempt.js";
import { reasonOf, type Core } from "../client/core.js";
import { whileCounting } from "../client/failure-events.js";
import { fallbackMarks } from "../client/fallback-marks.js";
import { retryWith } from "../client/retry-with.js";
import type { UnitOfWork } from "../client/transaction.js";
import { TurnWait } from "../client/turn.js";
import type { HandlerFailure, HandlerResult } from "../util/attempts.js";
import { BrokerError, isBrokerError } from "../util/errors.js";
import { sleep } from "../util/waiting.js";
import type { RawRecovered, RawTransaction } from "../wasm/raw.js";
import type { Message } from "../types/messages.js";
import type { Settings } from "./activation-settings.js";
import type { Backlog } from "./backlog.js";
import { failureOf, resultOfThrown, thrown, UnrecoverableError, type Work } from "./handlers.js";
import type { PoolEvent } from "./pool-state.js";
import { Results } from "./results.js";
import { refusalOf } from "./unknown-types.js";

/** From so many rollbacks of one message on there is a pause before the next attempt. */
const POISON = 5;
/** While the storage is full, a result is stored again after a second, then after two, up to so many. */
const LONGEST_WAIT_FOR_ROOM = 5;
/** The most results that are remembered. Another tab may finish their messages, which leaves them behind. */
const MOST_UNSTORED = 1_000;
const UNFINISHED = "Twenty attempts in a row began and never ended: the tab or worker closed or crashed each time.";

/** What the readers need from their pool. */
export interface Pool {
  readonly core: Core;
  /** The broker's open transactions, which `close` ends. */
  readonly open: Set<UnitOfWork>;
  readonly queue: string;
  readonly backlog: Backlog;
  readonly work: Work;
  readonly settings: Settings;
  readonly isDrain: boolean;
  readonly stopping: AbortSignal;
  /** Whether the pool is waiting after a storage failure. */
  isPaused(): boolean;
  dispatch(event: PoolEvent): void;
  /** Fires `critical-error`. */
  warn(error: unknown): void;
}

/** A transaction and the messages that it has received. */
export interface Taken {
  readonly unit: UnitOfWork;
  readonly rows: Message[];
  /** They were received in a commit, whose notification has told the live views. */
  readonly isAnnounced?: boolean;
}

/** `again`: the conversations of the messages that `tx.fail` has left for an immediate retry. */
interface Committed {
  readonly kind: "done";
  readonly again: string[];
}

/** "uncounted": the transaction lost its locks, or the storage could not commit it. Neither counts against the messages. */
type Ending = Committed | HandlerFailure | { readonly kind: "uncounted" };

/** The attempts of all readers of one pool. */
export class Handling {
  handled = 0;
  failed = 0;
  /** Transactions that received a body which the codec rejects. They fail as if the handler had, so that the queue moves on. */
  readonly damaged: WeakMap<UnitOfWork, BrokerError> = new WeakMap();
  readonly #pool: Pool;

  constructor(pool: Pool) {
    this.#pool = pool;
  }

  /** Reports a failure of the storage, and pauses the pool. */
  trouble(error: unknown): void {
    const { core, queue, warn, dispatch } = this.#pool;
    if (core.closed !== undefined) return;
    warn(error);
    core.hints.stalls.begin(queue, textOf(error));
    dispatch({ type: "failed" });
  }

  /** Ends the attempt at a batch without counting it. */
  withdraw(unit: UnitOfWork, reason: unknown): Promise<void> {
    unit.attempt?.end();
    this.#remember(unit);
    return unit.withdraw(unit.attempt?.report() ?? { applied: 0 }, reason);
  }

  /** How many more attempts may end with their tab. A request crashes no tab, and "rollback" leaves it to the poison rule. */
  attemptsLeft(unit: UnitOfWork): number {
    const { work, settings } = this.#pool;
    return work.isReplay || settings.policy.finally === "rollback"
      ? Infinity
      : (unit.earlier.precedents?.attemptsLeft ?? Infinity);
  }

  /** Calls the handler, and commits if it succeeds. */
  async attempt(taken: Taken, onCommit?: (committing: RawTransaction) => void): Promise<Ending> {
    const { core, queue, backlog, dispatch } = this.#pool;
    const { unit, rows } = taken;
    const attempt = backlog.begin(rows, { results: core.unstored, ...unit.earlier });
    unit.attempt = attempt;
    attempt.turn = new TurnWait(() => unit.raw, unit.earlier.isMarked === true);
    attempt.failures = {
      list: () => unit.facade.failed({ failedQueue: queue }).toArray(),
      retryWith: (messageId, body) => retryWith(core, queue, messageId, body),
    };
    unit.received.push({ queue, rows: [...rows] });
    try {
      const results = core.raw.keepsOutcomes(queue) ? new Results(core, queue) : undefined;
      attempt.replayed = results?.replayed;
      const result = await this.#call(taken, attempt, results);
      if (result.kind !== "done") return result;
      if (results !== undefined && !(await this.#addResults(unit, results))) return { kind: "uncounted" };
      if (attempt.verdicts.errors.size > 0) return await this.#commitVerdicts(taken, attempt);
      if (!(await this.#store(taken, (isFirst) => unit.commit(isFirst ? onCommit : undefined).then(() => true))))
        return { kind: "uncounted" };
      this.handled += rows.length;
      dispatch({ type: "committed" });
      backlog.succeed(attempt, rows[0] as Message);
      return { kind: "done", again: [] };
    } catch (error) {
      if (!unit.isLost) return resultOfThrown(error);
      this.#remember(unit);
      core.hints.running(queue, rows);
      return { kind: "uncounted" };
    }
  }

  /** Commits an attempt whose handler has called `tx.fail`. */
  async #commitVerdicts(taken: Taken, attempt: Attempt): Promise<Ending> {
    const { backlog, dispatch } = this.#pool;
    const { unit, rows } = taken;
    const { errors, unfinished } = attempt.verdicts;
    const done = rows.filter(({ messageId }) => !unfinished.has(messageId));
    this.#addFailures(taken, attempt, done.length === 0);
    try {
      if (!(await whileCounting(errors, () => this.#store(taken, () => unit.commit().then(() => true)))))
        return { kind: "uncounted" };
    } catch (refusal) {
      // A single message can't be split off, so its own error counts, as if it had been thrown.
      throw rows.length === 1 ? [...errors.values()][0] : refusal;
    }
    const counted = unit.countedFailures();
    const handles = (step: string): string[] => counted.filter(({ next }) => next === step).map(({ handle }) => handle);
    const again = handles("immediate");
    this.handled += done.length;
    this.failed += counted.length - again.length;
    dispatch({ type: counted.some(isPoison) ? "failed" : "committed" });
    if (done[0] === undefined) backlog.postponed(attempt, rows[0] as Message, handles("delayed"));
    else backlog.succeed(attempt, done[0]);
    return { kind: "done", again };
  }

  /** If no message is done, the first failure counts for the back-off, as a thrown one does. */
  #addFailures({ unit, rows: [first] }: Taken, attempt: Attempt, isNoneDone: boolean): void {
    const { core, queue, backlog, settings, isDrain } = this.#pool;
    for (const messageId of attempt.verdicts.skipped) unit.raw.skipMessage(messageId);
    for (const [messageId, error] of attempt.verdicts.errors) {
      const own = { ...failureOf(resultOfThrown(error), { messageId }, queue, core.name), jitter: backlog.jitter };
      const assessed = isNoneDone && messageId === first?.messageId ? backlog.fail(attempt, first, own, !isDrain) : own;
      const failure = { ...assessed, ...attempt.report(messageId) };
      unit.raw.assess(failure);
      unit.raw.failMessage(failure, settings.policy);
    }
  }

  async #call(
    { unit, rows, isAnnounced }: Taken,
    attempt: Attempt,
    results: Results | undefined,
  ): Promise<HandlerResult> {
    const {
      core,
      queue,
      work,
      settings: { handlerTimeout },
    } = this.#pool;
    if (this.damaged.has(unit)) return resultOfThrown(this.damaged.get(unit));
    const refusal = refusalOf(core, rows);
    if (refusal !== undefined) return resultOfThrown(refusal);
    if (this.attemptsLeft(unit) === 0) return resultOfThrown(new UnrecoverableError(UNFINISHED));
    const timers = isAnnounced ? [] : [setTimeout(() => core.hints.running(queue, rows), NOTICEABLE)];
    const contenders = [unit.stopped, work.run([...rows], unit.facade, attempt, results)];
    if (handlerTimeout !== undefined) {
      contenders.push(
        new Promise((_, reject) => {
          timers.push(
            setTimeout(
              () =>
                reject(
                  new BrokerError("Timeout", `The handler took longer than \`handlerTimeout\`, ${handlerTimeout} ms.`, {
                    retryable: true,
                  }),
                ),
              handlerTimeout,
            ),
          );
        }),
      );
    }
    try {
      return await Promise.race(contenders);
    } finally {
      for (const timer of timers) clearTimeout(timer);
    }
  }

  /** Returns false if they can't be encoded now. That is not the messages' fault, so the attempt is withdrawn. */
  async #addResults(unit: UnitOfWork, results: Results): Promise<boolean> {
    try {
      await results.addTo(unit);
      return true;
    } catch (thrownByRaw) {
      if (unit.isLost) throw thrownByRaw;
      const error = reasonOf(this.#pool.core, thrownByRaw);
      this.#remember(unit);
      this.trouble(error);
      await unit.withdraw(unit.attempt?.report() ?? {}, error);
      return false;
    }
  }

  /**
   * Stores a result with `write`. While the storage is full, the transaction keeps its group and only the write is repeated, so no tab
   * repeats the work. Returns null if it has given up.
   */
  async #store<T>({ unit, rows }: Taken, write: (isFirst: boolean) => Promise<T | null>): Promise<T | null> {
    const { core, queue, isDrain, stopping, warn } = this.#pool;
    const ids = rows.map(({ messageId }) => messageId);
    for (let tries = 1; ; tries += 1) {
      try {
        const stored = await write(tries === 1);
        if (stored === null) return null;
        for (const id of unit.attempt?.results.keys() ?? []) {
          core.unstored.delete(id);
          fallbackMarks.delete(id);
        }
        core.hints.stalls.end(queue, ids);
        return stored;
      } catch (error) {
        const needsRoom = isBrokerError(error, "QuotaExceeded") && unit.isOpen;
        this.#remember(unit);
        if (unit.isLost || !(needsRoom || unit.isUnstored)) throw error;
        // Sent at each try, because a tab may have opened since.
        core.hints.stalls.begin(queue, textOf(error), ids);
        if (!needsRoom || isDrain || stopping.aborted) {
          this.trouble(error);
          return null;
        }
        if (tries === 1) warn(error);
        await sleep(1_000 * Math.min(tries, LONGEST_WAIT_FOR_ROOM), stopping);
      }
    }
  }

  /** Keeps the results of requests that may have taken effect. Any other may be outdated by the next attempt, and is safe to repeat. */
  #remember({ attempt }: UnitOfWork): void {
    const { unstored } = this.#pool.core;
    if (unstored.size >= MOST_UNSTORED) unstored.clear();
    for (const [messageId, result] of attempt?.results ?? [])
      if (result.effect === "possible") unstored.set(messageId, result);
  }

  /** Counts a failure of the first message, or postpones a batch across keys. Returns whether it is to be tried again at once. */
  async isToBeTriedAgain(taken: Taken, result: HandlerFailure): Promise<boolean> {
    const { core, queue, backlog, settings, isDrain, dispatch } = this.#pool;
    const { unit } = taken;
    const message = taken.rows[0] as Message;
    const attempt = unit.attempt as Attempt;
    const failure = backlog.fail(attempt, message, failureOf(result, message, queue, core.name), !isDrain);
    const affected = settings.acrossKeys ? taken.rows : [message];
    const errors = new Map(affected.map(({ messageId }) => [messageId, result.error]));
    const recover = (): Promise<RawRecovered | null> =>
      unit.recover({ ...failure, ...attempt.report() }, settings.policy, result.error);
    const recovered = await whileCounting(errors, () => this.#store(taken, recover));
    if (recovered === null) {
      this.#remember(unit);
      return false;
    }
    if (recovered.next === "immediate") return true;
    if (failure.kind === "later")
      backlog.postponed(attempt, message, [
        recovered.handle,
        ...affected.slice(1).map((other) => other.conversationHandle),
      ]);
    if (isPoison(recovered)) dispatch({ type: "failed" });
    this.failed += affected.length;
    return false;
  }
}

/** If poison handling does not switch the queue off, only a pause of the pool slows such a message down. */
const isPoison = ({ next, attempts }: RawRecovered): boolean => next === "rollback" && attempts >= POISON;

function textOf(error: unknown): string {
  const [name, message, code] = thrown(error);
  return `${code ?? name}: ${message}`;
}

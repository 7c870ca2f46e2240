import { NOTICEABLE } from "./hints.js";
import type { Message } from "../types/messages.js";
import { unlisten } from "../../shared/abort.js";
import type { Attempt } from "./attempt.js";
import { abortSignal, describe, options } from "../../shared/check.js";
import { allDecoded } from "./codec-receive.js";
import { openRaw, reasonOf, rethrowOf, type Core } from "./core.js";
import { BrokerError, fromRaw, invalid, isBrokerError, reading } from "../../shared/errors.js";
import { awaited, throwIfFailed } from "../../shared/failed-response.js";
import { errorKind, isOffline } from "../../shared/retry-later.js";
import { Refusals } from "./refusals.js";
import { Line } from "./line.js";
import { ProgressThrottle, readProgress, type Received } from "./progress.js";
import type { RawTransaction, RawVerbs, RawViews } from "../wasm/raw.js";
import { release } from "../wasm/release.js";
import { TransactionFacade } from "./transaction-facade.js";
import type { Transaction } from "../types/broker.js";
import { VerbCalls } from "./verbs.js";
import { ViewCalls } from "./views.js";

type RawCalls = RawVerbs & RawViews;

/** A unit of work, from its begin to its outcome. */
export class UnitOfWork {
  readonly facade: TransactionFacade;
  /** Rejects when the work is stopped from outside: an abort, `close`, a lost lock, a cancelled message. */
  readonly stopped: Promise<never>;
  /** Only in an activation. */
  attempt: Attempt | undefined;
  /** The messages that `progress` reports on. */
  readonly received: Received[] = [];
  readonly #core: Core;
  readonly #raw: RawTransaction;
  readonly #line = new Line();
  readonly #refusals = new Refusals();
  /** What is left to do after a successful commit. */
  readonly #afterCommit: (() => unknown)[] = [];
  readonly #controller = new AbortController();
  #state: "open" | "committing" | "committed" | "rolled back" = "open";
  /** What verbs say after the end, when it is more than that it has ended. */
  #closed: BrokerError | undefined;
  #outcome: Promise<void> | undefined;
  #settle: (() => void) | undefined;
  #isWorkDone = false;
  #progress: ProgressThrottle | undefined;
  #notice: ReturnType<typeof setTimeout> | undefined;
  #stop!: (reason: unknown) => void;

  /** An activation gives the transaction that the engine has begun. */
  constructor(core: Core, raw?: RawTransaction) {
    this.#core = core;
    try {
      this.#raw = raw ?? openRaw(core).begin();
    } catch (error) {
      throw reasonOf(core, error);
    }
    this.stopped = new Promise((_, reject) => { this.#stop = reject; });
    this.stopped.catch(() => {});
    this.#raw.onLost((failure) => {
      const reason = fromRaw(failure);
      // Not here: whoever listens to the signal may call anything.
      queueMicrotask(() => this.stop(reason, reason));
    });
    const line = this.#line;
    line.follow(core.line);
    // Conversations go on with the broker afterwards; the transaction's own verbs do not.
    const afterwards = (): RawCalls | Promise<RawCalls> => {
      if (this.#state === "open") return this.#raw;
      const settled = this.#outcome;
      if (this.#state !== "committing" || settled === undefined) return openRaw(core);
      const later = settled.then(() => openRaw(core));
      // A call whose body is refused never awaits `later`, so its rejection would be unhandled.
      later.catch(() => {});
      return later;
    };
    const lineNow = (): Line => (line.isEmpty && (this.#state === "committed" || this.#state === "rolled back") ? core.line : line);
    const views: ViewCalls = new ViewCalls(core, () => conversations, (question) => lineNow().run(afterwards(), question));
    const route = { core, views, speaker: () => conversations };
    const watch = <T>(call: Promise<T>): Promise<T> => (this.#state === "open" ? this.#refusals.watch(call) : call);
    // A conversation outlives the work, so the commit does not wait for its later calls.
    const watchDuringWork = <T>(call: Promise<T>): Promise<T> => (this.#isWorkDone ? call : watch(call));
    const conversations: VerbCalls = new VerbCalls({ ...route, line: lineNow, target: afterwards, watch: watchDuringWork });
    const verbs = new VerbCalls({ ...route, line: () => line, target: () => this.#openRaw(), watch });
    // What the transaction shows ends with it; its conversations' own `info` does not.
    const ownViews = new ViewCalls(core, () => conversations, (question) => line.run(this.#openRaw(), question));
    this.facade = new TransactionFacade(this.#controller.signal, verbs, ownViews, views, this);
  }

  /** For the package's own readers. */
  get raw(): RawTransaction { return this.#openRaw(); }

  /** Whether it ended by nobody's doing: its locks were taken away, or its broker was closed. */
  get isLost(): boolean { return this.#closed !== undefined || this.#raw.isLost; }

  #openRaw(): RawTransaction {
    if (this.#state === "open") return this.#raw;
    throw this.#closed ?? new BrokerError("TransactionClosed", `This transaction is over (${this.#state}): its verbs work only until its work settles. Begin another with broker.transaction.`,
      { retryable: true, details: { state: this.#state } });
  }

  /** Frees its wasm memory, once it is over. */
  release(): void {
    clearTimeout(this.#notice);
    this.#progress?.end();
    this.#progress = undefined;
    this.#refusals.end();
    release(this.#raw, () => this.#openRaw());
  }

  /** No commit tells live values that these messages are running. */
  noteReceived(queue: string, rows: Message[]): void {
    this.received.push({ queue, rows });
    if (rows.length > 0) this.#notice ??= setTimeout(() => this.#announce(), NOTICEABLE);
  }

  #announce(): void {
    clearTimeout(this.#notice);
    this.#notice = undefined;
    for (const { queue, rows } of this.received) if (rows.length > 0) this.#core.hints.running(queue, rows);
  }

  /** A report that comes after the end is ignored, because an upload's callback can't know that it is late. */
  progress(given: unknown): void {
    const progress = reading(() => readProgress(given));
    if (this.#state !== "open") return;
    this.#raw.progress(progress.loaded);
    const { hints } = this.#core;
    // An activation announces its running messages itself.
    if (this.#progress === undefined && this.attempt === undefined) this.#announce();
    this.#progress ??= new ProgressThrottle(hints, this.#raw.reader);
    const only = this.attempt?.sending;
    for (const { queue, rows } of this.received) {
      for (const { messageId, key } of rows) if (only === undefined || only === messageId) this.#progress.add({ queue, messageId, key, ...progress });
    }
    this.#progress.send();
  }

  failMessage(message: unknown, error: unknown): void {
    const raw = this.#openRaw();
    if (this.attempt === undefined) throw invalid("message", "is not from a handler's batch: `tx.fail` works only in a handler of `activate` or `drain`");
    this.attempt.verdicts.fail(raw, message, error);
  }

  afterCommit(task: () => unknown): void { this.#afterCommit.push(task); }

  /** Rolls back from outside. Does nothing once the commit is on its way. */
  stop(reason: unknown, closed?: BrokerError): void {
    if (this.#state !== "open") return;
    this.#closed = closed;
    this.rollback(reason);
    this.#stop(reason);
  }

  rollback(reason: unknown): void {
    if (this.#state !== "open") return;
    this.#state = "rolled back";
    try {
      this.#raw.rollback();
    } catch {
      // It was over already.
    }
    this.#controller.abort(reason);
  }

  /** Rolls back because the work has failed. What it received counts as failed once, unless it only has to wait. After an abort it only waits until the groups are free. */
  async fail(reason: unknown): Promise<void> {
    this.abandon(reason);
    try {
      if (errorKind(reason) === "later" || isOffline()) await this.#raw.withdraw();
      else await this.#raw.fail(isBrokerError(reason) ? reason.code : undefined);
    } catch {
      // It was over already.
    }
  }

  /** Ends the work without a commit. The caller has the engine roll it back. */
  abandon(reason: unknown): void {
    if (this.#state === "committed" || this.#state === "rolled back") return;
    this.#state = "rolled back";
    this.#settle?.();
    this.#controller.abort(reason);
  }

  /** Waits for the calls of the work, and takes no more. Rejects with a refusal that the work has not caught. */
  async prepare(): Promise<void> {
    this.#isWorkDone = true;
    const checked = this.#refusals.check();
    if (checked !== undefined) await Promise.race([this.stopped, checked]);
    await Promise.race([this.stopped, this.#line.idle()]);
    const decoded = allDecoded(this.#raw);
    if (decoded !== undefined) await Promise.race([this.stopped, decoded]);
    this.#state = "committing";
    this.#outcome = new Promise((resolve) => { this.#settle = resolve; });
    this.#progress?.flush();
  }

  /** The engine has committed it. Returns a promise if there is more to do. */
  committed(): Promise<void> | undefined {
    this.#state = "committed";
    this.#settle?.();
    return this.#afterCommit.length === 0 ? undefined : this.#runTasks();
  }

  async #runTasks(): Promise<void> {
    for (const task of this.#afterCommit) await task();
  }

  async commit(): Promise<void> {
    await this.prepare();
    await this.#raw.commit().catch(rethrowOf(this.#core));
    await this.committed();
  }
}

/** Runs `work` in a transaction of the broker. `open` holds the ones that are open. `begun` gets the unit of work first. */
export async function transact<T>(core: Core, open: Set<UnitOfWork>, work: (tx: Transaction) => Promise<T> | T, settings: unknown, begun?: (unit: UnitOfWork) => void): Promise<T> {
  const { signal } = reading(() => {
    if (typeof work !== "function") throw invalid("work", `must be a function of the transaction, not ${describe(work)}`);
    return options(settings, "options", { signal: abortSignal });
  });
  if (signal?.aborted) throw signal.reason;
  const unit = new UnitOfWork(core);
  const abort = (): void => unit.stop(signal?.reason);
  open.add(unit);
  try {
    signal?.addEventListener("abort", abort, { once: true });
    begun?.(unit);
    const value = await Promise.race([unit.stopped, work(unit.facade)]);
    throwIfFailed(Array.isArray(value) ? await Promise.race([unit.stopped, awaited(value)]) : value);
    await unit.commit();
    return value;
  } catch (reason) {
    await unit.fail(reason);
    throw reason;
  } finally {
    unlisten(signal, abort);
    open.delete(unit);
    unit.release();
  }
}

// Activation: starts readers while there is work, up to `maxReaders`. pool-state.ts has its states, and readers.ts what each reader does.
import { unlisten } from "../util/abort.js";
import { activationSettings, type Settings } from "./activation-settings.js";
import { Backlog } from "./backlog.js";
import { bindMembers } from "../util/bind.js";
import { text } from "../util/check.js";
import { asyncDispose } from "../util/dispose.js";
import { closedError, openRaw, reasonOf, rethrowOf, type Core } from "../client/core.js";
import { isBrokerError, isLoss, reading } from "../util/errors.js";
import { fireCritical } from "../client/events.js";
import type { Source } from "../client/failure-events.js";
import { doneOf } from "../util/unheard.js";
import { doubled, sleep } from "../util/waiting.js";
import { keepZone, outsideAngular } from "../util/zones.js";
import { HandlerWaits } from "./handler-waits.js";
import { thrown, workOf, type Work } from "./handlers.js";
import { INITIAL, transition, type PoolEvent } from "./pool-state.js";
import { Readers } from "./readers.js";
import type { Message } from "../types/messages.js";
import type { UnitOfWork } from "../client/transaction.js";
import type { Activation, ActivationOptions } from "../types/activation.js";
import type { Views } from "../types/broker.js";

/** A queue that is off is checked this often, because a notification can be lost. All times are in milliseconds. */
const RECHECK = 15_000;
const FIRST_PAUSE = 1_000;
const LONGEST_PAUSE = 60_000;
const DEFERRAL = 250;

/** What an activation needs from its broker. */
export interface Owner {
  readonly core: Core;
  /** The open transactions, which `close` ends. */
  readonly open: Set<UnitOfWork>;
  readonly events: Source & Pick<Views, "select">;
  /** The running activations. */
  readonly activations: Set<ReaderPool>;
}

/** The result of `drain`. */
export interface Drained {
  handled: number;
  failed: number;
  remaining: number;
}

/** A call of `idle` or `idleHere`. */
interface Idler {
  readonly resolve: (result?: Promise<void>) => void;
  readonly isHereOnly: boolean;
}

/** The readers of one `activate` or `drain`. */
export class ReaderPool implements Activation {
  readonly queue: string;
  readonly done: Promise<void>;
  readonly backlog: Backlog;
  /** Settles as `done` does. Waiting for it does not count as handling its failure. */
  readonly #finished: Promise<void>;
  readonly #owner: Owner;
  readonly #readers: Readers;
  readonly #maxReaders: number;
  readonly #isDrain: boolean;
  /** The calls of `idle` that have not resolved, oldest first. */
  readonly #idlers: Idler[] = [];
  readonly #waits: HandlerWaits;
  readonly #stopping = new AbortController();
  #state = INITIAL;
  /** Aborts when the state that the present step has read is outdated. It stays aborted, so a wait that begins later can't miss it. */
  #wake = new AbortController();

  constructor(owner: Owner, queue: string, work: Work, settings: Settings, isDrain: boolean) {
    this.queue = queue;
    this.#owner = owner;
    this.#maxReaders = settings.maxReaders;
    this.#isDrain = isDrain;
    this.#waits = new HandlerWaits(owner.core, queue);
    this.backlog = new Backlog(owner.core, queue, owner.events, (event) => this.#dispatch(event));
    this.#readers = new Readers({
      core: owner.core,
      open: owner.open,
      queue,
      backlog: this.backlog,
      work: this.#waits.watching(work),
      settings,
      isDrain,
      stopping: this.#stopping.signal,
      isPaused: () => this.#state.phase === "paused",
      dispatch: (event) => this.#dispatch(event),
      warn: (error) => this.#warn(error),
    });
    owner.activations.add(this);
    const stop = (): void => this.#dispatch({ type: "stop" });
    settings.signal?.addEventListener("abort", stop, { once: true });
    if (settings.signal?.aborted) stop();
    this.#finished = this.#run().finally(() => {
      unlisten(settings.signal, stop);
      owner.activations.delete(this);
      for (const { resolve } of this.#idlers.splice(0)) resolve(this.#finished);
    });
    this.done = doneOf(this.#finished, `The activation of the queue "${queue}"`);
    bindMembers(this);
  }

  get readers(): number {
    return this.#state.readers;
  }

  idle(): Promise<void> {
    return this.#waits.warnIfStuck("idle", this.#idle(false));
  }

  /** `idle`, whatever other readers of the queue do. */
  idleHere(): Promise<void> {
    return this.#idle(true);
  }

  #idle(isHereOnly: boolean): Promise<void> {
    return new Promise((resolve) => {
      if (this.#state.phase === "stopping") return resolve(this.#finished);
      this.#idlers.push({ resolve, isHereOnly });
      // A look that is under way still answers the earlier calls, and another one follows it.
      if (this.#state.phase !== "looking") this.#dispatch({ type: "recheck" });
    });
  }

  stop(): Promise<void> {
    this.#dispatch({ type: "stop" });
    const stopped = this.#finished.catch(() => {});
    return this.#waits.warnIfStuck("stop", stopped);
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }

  async drained(): Promise<Drained> {
    await this.done;
    const { core } = this.#owner;
    const remaining = await openRaw(core)
      .count(this.queue, { status: [1] })
      .catch(rethrowOf(core));
    const { handled, failed } = this.#readers.handling;
    return { handled, failed, remaining };
  }

  /** The broker has closed. */
  close(): void {
    this.#dispatch({ type: "stop", fatal: { error: closedError(this.#owner.core) } });
  }

  #dispatch(event: PoolEvent): void {
    const before = this.#state;
    this.#state = transition(before, event, this.#isDrain);
    // `idle` waits for another reader, whose commit this may be. A waiting receive would not return for that.
    const isCommit = event.type === "change" || event.type === "work";
    if (isCommit && this.#idlers.length > 0 && this.#isResting())
      this.#state = transition(this.#state, { type: "recheck" }, this.#isDrain);
    const { phase, readers } = this.#state;
    if (phase === "stopping") {
      this.backlog.close();
      this.#stopping.abort(event);
    }
    if (phase !== before.phase || (readers < before.readers && phase !== "paused")) this.#wake.abort(event);
  }

  /** Whether its last look found nothing, and none of its handlers runs. */
  #isResting(): boolean {
    return this.readers === 0 && ["listening", "waiting", "off"].includes(this.#state.phase);
  }

  async #run(): Promise<void> {
    while (this.#state.phase !== "stopping" || this.#state.readers > 0) {
      this.#wake = new AbortController();
      await this.#step(this.#wake.signal).catch((error: unknown) => this.#recoverFrom(error));
    }
    if (this.#state.fatal) throw this.#state.fatal.error;
  }

  /** Steps run one after the other, so at most one receive waits for messages, however many readers are allowed. */
  async #step(wake: AbortSignal): Promise<void> {
    const { phase, readers } = this.#state;
    if (phase === "ready" && readers < this.#maxReaders) return this.#look();
    // For `idle`, it looks again in case the notification of another reader's last commit is lost.
    const timeout = this.#idlers.length > 0 ? RECHECK : Infinity;
    if (phase === "listening") await this.#startReader((unit) => this.#readers.receive(unit, { timeout }, wake));
    else await sleep(this.#duration(), wake);
    if (!wake.aborted) this.#dispatch({ type: "elapsed" });
  }

  /** How long the present phase lasts if no event ends it. */
  #duration(): number {
    switch (this.#state.phase) {
      case "waiting":
        return this.#isDrain ? Infinity : this.backlog.sleep;
      case "deferred":
        return DEFERRAL;
      case "off":
        return RECHECK;
      case "paused":
        return doubled(FIRST_PAUSE, this.#state.failures - 1, LONGEST_PAUSE);
      default:
        return Infinity;
    }
  }

  async #look(): Promise<void> {
    const { backlog } = this;
    const wasRestricted = backlog.isRestricted;
    const asked = this.#idlers.length;
    this.#dispatch({ type: "look" });
    try {
      if (
        await this.#startReader((unit) =>
          backlog.take((group) =>
            this.#readers.receive(unit, group === undefined ? {} : { group }, this.#stopping.signal),
          ),
        )
      )
        return;
      const isOutdated = backlog.isRestricted !== wasRestricted || backlog.hasNews;
      this.#dispatch(
        isOutdated ? { type: "recheck" } : { type: "empty", next: wasRestricted ? "waiting" : "listening" },
      );
    } catch (error) {
      if (!isBrokerError(reasonOf(this.#owner.core, error), "QueueDisabled")) throw error;
      this.#dispatch({ type: "empty", next: "off" });
    }
    if (this.#isResting()) await this.#answerIdlers(asked);
  }

  /** The look that the first `asked` calls have waited for has found nothing. But it passes over the groups of other readers. */
  async #answerIdlers(asked: number): Promise<void> {
    const { phase } = this.#state;
    const hasLaterCalls = this.#idlers.length > asked;
    const isBusy =
      this.#idlers.slice(0, asked).some(({ isHereOnly }) => !isHereOnly) &&
      (await openRaw(this.#owner.core).isBusy(this.queue, phase === "listening"));
    const left = [];
    for (const idler of this.#idlers.splice(0, asked)) {
      if (isBusy && !idler.isHereOnly) left.push(idler);
      else idler.resolve();
    }
    this.#idlers.unshift(...left);
    if (hasLaterCalls) this.#dispatch({ type: "recheck" });
  }

  /** Returns whether `receive` has found messages for it. */
  async #startReader(receive: (unit: UnitOfWork) => Promise<Message[]>): Promise<boolean> {
    const unit = this.#readers.begin();
    let rows: Message[] = [];
    try {
      rows = await receive(unit);
    } finally {
      if (rows.length === 0) this.#readers.putBack(unit);
    }
    if (rows.length === 0) return false;
    this.#dispatch({ type: "reader-started" });
    void this.#readers.run({ unit, rows }).finally(() => this.#dispatch({ type: "reader-ended" }));
    return true;
  }

  /** A receive has failed. */
  #recoverFrom(thrownByRaw: unknown): void {
    // The wake signal has ended it, so the phase has changed already.
    if ((thrownByRaw as { code?: unknown } | null)?.code === "Aborted") return;
    const { core } = this.#owner;
    const error = reasonOf(core, thrownByRaw);
    if (isLoss(error) || isBrokerError(error, "QueueDisabled")) {
      // If the page is suspended, the next look waits until it is back.
      this.#dispatch({ type: "recheck" });
    } else if (this.#isDrain || isBrokerError(error, "QueueNotFound", "Closed", "Terminated", "VersionTooNew")) {
      this.#dispatch({ type: "stop", fatal: { error } });
    } else {
      this.#readers.handling.trouble(error);
    }
  }

  /** Fires `critical-error` in every broker. */
  #warn(error: unknown): void {
    const { core, events } = this.#owner;
    const [name, message, code] = thrown(error);
    try {
      core.raw.warn("recovery", name, message, code);
    } catch {
      // The wasm instance has stopped, so only this broker can be told.
      fireCritical(events, "recovery", { name, message, code });
    }
  }
}

/** Reads the arguments, and starts a pool. */
export function activate(
  owner: Owner,
  queue: unknown,
  handler: unknown,
  given: ActivationOptions | undefined,
  isDrain: boolean,
): ReaderPool {
  return reading(() => {
    const [name, work, settings] = [text(queue, "queue"), workOf(handler), activationSettings(given, handler)] as const;
    openRaw(owner.core);
    const run = keepZone(work.run);
    return outsideAngular(() => new ReaderPool(owner, name, { ...work, run }, settings, isDrain));
  });
}

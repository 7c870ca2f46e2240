// Activation: starts readers while there is work, up to `maxReaders`. readers.ts has what each of them does.
import { unlisten } from "../util/abort.js";
import { activationSettings, type Settings } from "./activation-settings.js";
import { ONE_AT_A_TIME } from "../util/attempt-hook.js";
import { Backlog } from "./backlog.js";
import { bindMembers } from "../util/bind.js";
import { text } from "../util/check.js";
import { asyncDispose } from "../util/dispose.js";
import { openRaw, reasonOf, rethrowOf, type Core } from "../client/core.js";
import { isBrokerError, isLoss, reading } from "../util/errors.js";
import { fireCritical } from "../client/events.js";
import type { Source } from "../client/failure-events.js";
import { doneOf } from "../util/unheard.js";
import { thrown, workOf, type Work } from "./handlers.js";
import { Readers, type Taken } from "./readers.js";
import type { UnitOfWork } from "../client/transaction.js";
import type { Activation, ActivationOptions } from "../types/activation.js";
import type { Views } from "../types/broker.js";
import type { Message } from "../types/messages.js";

/** A queue that is off is looked at this often by itself, and trouble with the storage is waited for at most so long, in milliseconds. */
const SLOW = 15_000;
const FIRST_PAUSE = 1_000;
const LONGEST_PAUSE = 60_000;
/** While the readers stay in their groups and no other group is free, the pool looks for one this often, in milliseconds. */
const DEFERRAL = 250;

const QUEUE_EVENTS = ["changed", "message-enqueued"];

/** What an activation needs of its broker. */
export interface Owner {
  readonly core: Core;
  /** Transactions that are open: `close` ends them. */
  readonly open: Set<UnitOfWork>;
  /** Where events come from and go to. */
  readonly events: Source & Pick<Views, "select">;
  /** Activations that run. */
  readonly activations: Set<ReaderPool>;
}

/** How a drained queue was left. */
export interface Drained { handled: number; failed: number; remaining: number }

/** The readers of one `activate` or `drain`. */
export class ReaderPool implements Activation {
  readonly queue: string;
  readonly done: Promise<void>;
  readonly backlog: Backlog;
  /** Settles as `done` does. Waiting for it does not count as handling its failure. */
  readonly #finished: Promise<void>;
  readonly #owner: Owner;
  readonly #readers: Readers;
  readonly #settings: Settings;
  /** Ends when there is nothing more, instead of waiting for it. */
  readonly #isDrain: boolean;
  readonly #idlers: (() => void)[] = [];
  #running = 0;
  /** How many batches readers have finished: what a look found held meanwhile may be free. */
  #ended = 0;
  /** The last look has found nothing so far, and nothing was enqueued or released here since it began. */
  #isExhausted = false;
  /** The next look waits, because one after each commit would double the storage transactions. */
  #isDeferred = false;
  #stopping = false;
  #failures = 0;
  /** Epoch milliseconds: the storage is left alone until then. */
  #troubledUntil = 0;
  /** Ends the present wait: for a message, a reader's end, a queue that is off. */
  #wake: () => void = () => {};

  constructor(owner: Owner, queue: string, work: Work, settings: Settings, isDrain: boolean) {
    this.queue = queue;
    this.#owner = owner;
    this.#settings = settings;
    this.#isDrain = isDrain;
    this.backlog = new Backlog(owner.core, queue, owner.events, () => this.#wake());
    this.#readers = new Readers({
      core: owner.core, open: owner.open, queue, backlog: this.backlog, work, settings, isDrain,
      isStopping: () => this.#stopping,
      isPaused: () => this.#troubledUntil > Date.now(),
      trouble: (error) => this.#trouble(error),
      backOff: () => this.#backOff(),
      succeeded: () => { this.#failures = 0; },
      wentOn: (hasKeptGroup) => this.#wentOn(hasKeptGroup),
    });
    const notify = (event: Event): void => {
      const { detail } = event as CustomEvent<{ queue?: string; queues?: readonly string[] } | undefined>;
      if (detail?.queue !== queue && !detail?.queues?.includes?.(queue)) return;
      const isEnqueued = event.type === "message-enqueued";
      this.backlog.notify(isEnqueued);
      if (isEnqueued) this.#endDeferral();
      if (this.backlog.isRestricted && this.backlog.hasNews) this.#wake();
    };
    for (const type of QUEUE_EVENTS) owner.events.addEventListener(type, notify);
    owner.activations.add(this);
    const stop = (): void => this.#stop();
    settings.signal?.addEventListener("abort", stop, { once: true });
    if (settings.signal?.aborted) this.#stopping = true;
    this.#finished = this.#run().finally(() => {
      unlisten(settings.signal, stop);
      for (const type of QUEUE_EVENTS) owner.events.removeEventListener(type, notify);
      this.backlog.close();
      owner.activations.delete(this);
    });
    this.done = doneOf(this.#finished, `The activation of the queue "${queue}"`);
    bindMembers(this);
  }

  get readers(): number { return this.#running; }

  idle(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#idlers.push(resolve);
      this.#finished.then(resolve, reject);
      this.#wake();
    });
  }

  async stop(): Promise<void> {
    this.#stop();
    await this.#finished.catch(() => {});
  }

  [asyncDispose](): Promise<void> { return this.stop(); }

  async drained(): Promise<Drained> {
    await this.done;
    const { core } = this.#owner;
    const remaining = await openRaw(core).count(this.queue, { status: [1] }).catch(rethrowOf(core));
    return { handled: this.#readers.handled, failed: this.#readers.failed, remaining };
  }

  /** The broker is closed: it finds out at once. */
  close(): void { this.#wake(); }

  #stop(): void {
    this.#stopping = true;
    this.backlog.close();
    this.#wake();
  }

  /** Whoever has asked is told that there is nothing to do. */
  #rest(asking: (() => void)[]): void {
    for (const resolve of asking.splice(0)) resolve();
  }

  /** Whether a look would tell somebody something. */
  get #isAsked(): boolean {
    return this.#idlers.length > 0 && this.#running === 0;
  }

  /** Resolves at the next wake, after `ms` milliseconds at the latest. */
  #pause(ms: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === undefined ? undefined : setTimeout(resolve, ms);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** One after the other: takes what there is and gives it to a reader. So at most one waits for messages, however many are allowed. */
  async #run(): Promise<void> {
    try {
      while (!this.#stopping) {
        const trouble = this.#troubledUntil - Date.now();
        if (trouble > 0 && this.#isDrain) break;
        if (trouble > 0) await this.#pause(trouble);
        else if (this.#running >= this.#settings.maxReaders) await this.#pause(undefined);
        else if (this.#isDeferred) await this.#pause(DEFERRAL).then(() => { this.#isDeferred = false; });
        else if (!await this.#take()) break;
      }
    } finally {
      this.#stopping = true;
      while (this.#running > 0) await this.#pause(undefined);
    }
  }

  /** Starts a reader with what comes next. Gives whether to go on. */
  async #take(): Promise<boolean> {
    const unit = this.#readers.begin();
    let rows: Message[] = [];
    // Who asks from here on wants to know of a later look.
    const asking = this.#idlers.splice(0);
    const ended = this.#ended;
    this.#isExhausted = true;
    try {
      const wasRestricted = this.backlog.isRestricted;
      rows = await this.backlog.take((group) => this.#readers.receive(unit, group === undefined ? {} : { group }));
      const { isRestricted } = this.backlog;
      const isOld = this.#ended !== ended || isRestricted !== wasRestricted || (isRestricted && this.backlog.hasNews);
      if (rows.length > 0 || this.#running > 0 || isOld) this.#idlers.push(...asking.splice(0));
      if (rows.length === 0 && (isOld || this.#isDeferred)) return true;
      if (rows.length === 0) {
        this.#rest(asking);
        if (this.#isDrain) {
          if (this.#running === 0) return false;
          await this.#pause(undefined);
          return true;
        }
        // Somebody has asked since the look began.
        if (this.#isAsked) return true;
        if (isRestricted) {
          if (!this.#stopping && this.#owner.core.closed === undefined) await this.#pause(this.backlog.sleep);
          return true;
        }
        const sleeping = new AbortController();
        this.#wake = () => sleeping.abort();
        rows = this.#stopping ? [] : await this.#readers.receive(unit, { timeout: Infinity }, sleeping.signal);
      }
    } catch (error) {
      return await this.#recoverFrom(error, asking);
    } finally {
      if (rows.length === 0) this.#readers.discard(unit);
    }
    if (rows.length > 0) this.#start({ unit, rows });
    return true;
  }

  /** What stops a reader before it has messages. Gives whether to go on. */
  async #recoverFrom(error: unknown, asking: (() => void)[]): Promise<boolean> {
    if ((error as { code?: unknown } | null)?.code === "Aborted") return true;
    const failure = reasonOf(this.#owner.core, error);
    if (isLoss(failure)) {
      // If the page is away, the next look waits until it is back.
      this.#idlers.push(...asking);
      return true;
    }
    if (isBrokerError(failure, "QueueDisabled")) {
      if (this.#running === 0) this.#rest(asking);
      else this.#idlers.push(...asking);
      if (this.#isDrain) return false;
      if (!this.#isAsked) await this.#untilChanged();
      return true;
    }
    if (this.#isDrain || isBrokerError(failure, "QueueNotFound", "Closed", "Terminated", "VersionTooNew")) throw failure;
    this.#idlers.push(...asking);
    this.#trouble(failure);
    return true;
  }

  /** The queue is off, or its activation: until somebody changes something about it. */
  async #untilChanged(): Promise<void> {
    const { events } = this.#owner;
    const heard = (event: Event): void => {
      if ((event as CustomEvent<{ queues: readonly string[] }>).detail.queues.includes(this.queue)) this.#wake();
    };
    events.addEventListener("changed", heard);
    await this.#pause(SLOW);
    events.removeEventListener("changed", heard);
  }

  /** Nobody's fault but the storage's: nothing is taken for a while, longer each time. */
  #trouble(error: unknown): void {
    const { core, events } = this.#owner;
    if (core.closed !== undefined) return;
    const [name, message, code] = thrown(error);
    try {
      core.raw.warn("recovery", name, message, code);
    } catch {
      // The instance has stopped: only this broker can still be told.
      fireCritical(events, "recovery", { name, message, code });
    }
    this.#backOff();
  }

  #backOff(): void {
    this.#troubledUntil = Date.now() + Math.min(FIRST_PAUSE * 2 ** this.#failures, LONGEST_PAUSE);
    this.#failures = Math.min(this.#failures + 1, 16);
  }

  #start(taken: Taken): void {
    this.#running += 1;
    this.#endDeferral();
    void this.#readers.run(taken).finally(() => {
      this.#running -= 1;
      this.#ended += 1;
      this.#endDeferral();
      this.#wake();
    });
  }

  #wentOn(hasKeptGroup: boolean): void {
    if (!hasKeptGroup || this.backlog.isRestricted) {
      this.#ended += 1;
      this.#endDeferral();
      // A receive that waits for messages notices the released group by itself.
      if (this.#isDrain || this.backlog.isRestricted) this.#wake();
    } else if (!this.#isDeferred) {
      this.#isDeferred = this.#isExhausted;
      this.#wake();
    }
  }

  /** A look may find something now. */
  #endDeferral(): void {
    if (this.#isDeferred) this.#wake();
    this.#isExhausted = this.#isDeferred = false;
  }
}

/** Reads the arguments and begins. */
export function activate(owner: Owner, queue: unknown, handler: unknown, given: ActivationOptions | undefined, isDrain: boolean): ReaderPool {
  return reading(() => {
    const [name, work, settings] = [text(queue, "queue"), workOf(handler), activationSettings(given)] as const;
    openRaw(owner.core);
    return new ReaderPool(owner, name, work, ONE_AT_A_TIME in work ? { ...settings, top: 1 } : settings, isDrain);
  });
}

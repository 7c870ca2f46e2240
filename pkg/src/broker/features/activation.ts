// The handle of an activation. The engine runs its loop (src/activation), and handling.ts calls the handler.
import { unlisten } from "../../shared/abort.js";
import { activationSettings, type Settings } from "./activation-settings.js";
import { bindMembers } from "../util/bind.js";
import { text } from "../../shared/check.js";
import { asyncDispose } from "../../shared/symbols.js";
import { closedError, openRaw, rethrowOf, type Core } from "../client/core.js";
import { reading } from "../../shared/errors.js";
import { doneOf } from "../../shared/unheard.js";
import { keepZone, outsideAngular } from "../../shared/zones.js";
import { release } from "../wasm/release.js";
import { HandlerWaits } from "./handler-waits.js";
import { workOf, type Work } from "./handlers.js";
import { Handling } from "./handling.js";
import type { UnitOfWork } from "../client/transaction.js";
import type { Activation, ActivationOptions } from "../types/activation.js";
import type { RawActivation } from "../wasm/raw-activation.js";

/** What an activation needs from its broker. */
export interface Owner {
  readonly core: Core;
  /** The open transactions, which `close` ends. */
  readonly open: Set<UnitOfWork>;
  /** The running activations. */
  readonly activations: Set<ReaderPool>;
}

/** How `saga` reaches the owner of a broker. */
export const OWNER: unique symbol = Symbol();

/** What a saga leaves out, the engine sets. */
type PoolSettings = { [Name in keyof Settings]?: Settings[Name] | undefined };

/** The result of `drain`. */
export interface Drained {
  handled: number;
  failed: number;
  remaining: number;
}

/** The readers of one `activate` or `drain`. */
export class ReaderPool implements Activation {
  readonly queue: string;
  readonly isSaga: boolean;
  readonly done: Promise<void>;
  /** Settles as `done` does. Waiting for it does not count as handling its failure. */
  readonly #finished: Promise<void>;
  readonly #core: Core;
  readonly #waits: HandlerWaits;
  readonly #handling: Handling;
  /** Undefined once it has finished. */
  #raw: RawActivation | undefined;
  #counts = { handled: 0, failed: 0 };
  /** The broker has closed while it was running. */
  #closed: Error | undefined;

  constructor({ core, open, activations }: Owner, queue: string, work: Work, settings: PoolSettings, isDrain: boolean) {
    const { maxReaders, top = 1, acrossKeys, policy, handlerTimeout, signal } = settings;
    this.queue = queue;
    this.isSaga = work.plan !== undefined;
    this.#core = core;
    this.#waits = new HandlerWaits(core, queue);
    this.#handling = new Handling(core, open, queue, this.#waits.watching(work), handlerTimeout);
    const options = { acrossKeys, policy, plan: work.plan, isReplay: work.isReplay, isDrain };
    // The engine takes 32 bits, and no batch comes near that.
    const raw = core.raw.activate(queue, maxReaders, Math.min(top, 2 ** 32 - 1), options, this.#handling);
    this.#raw = raw;
    this.#handling.backoffs = raw.backoffs();
    activations.add(this);
    const stopAsking = work.askUser && core.users.follow(queue, work.askUser);
    const stop = (): void => this.#stop();
    signal?.addEventListener("abort", stop, { once: true });
    if (signal?.aborted) stop();
    this.#finished = this.#run(raw).finally(() => {
      unlisten(signal, stop);
      activations.delete(this);
      stopAsking?.();
      this.#raw = undefined;
      release(raw);
      release(this.#handling.backoffs);
    });
    this.done = doneOf(this.#finished, `The activation of the queue "${queue}"`);
    bindMembers(this);
  }

  get readers(): number {
    return this.#raw?.readers() ?? 0;
  }

  /** In how many milliseconds a probe is due or a pause ends. */
  get dueIn(): number {
    return this.#raw?.dueIn() ?? Infinity;
  }

  idle(): Promise<void> {
    return this.#waits.warnIfStuck("idle", this.#idle(false));
  }

  /** `idle`, whatever other readers of the queue do. */
  idleHere(): Promise<void> {
    return this.#idle(true);
  }

  async #idle(isHereOnly: boolean): Promise<void> {
    if (!(await this.#raw?.idle(isHereOnly).catch(() => false))) await this.#finished;
  }

  stop(): Promise<void> {
    this.#stop();
    const stopped = this.#finished.catch(() => {});
    return this.#waits.warnIfStuck("stop", stopped);
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }

  async drained(): Promise<Drained> {
    await this.done;
    if (this.#handling.undecodable) throw this.#handling.undecodable.error;
    const remaining = await openRaw(this.#core)
      .count(this.queue, { status: [1] })
      .catch(rethrowOf(this.#core));
    return { ...this.#counts, remaining };
  }

  /** The broker has closed. */
  close(): void {
    if (!this.#handling.isStopping) this.#closed = closedError(this.#core);
    this.#stop();
  }

  #stop(): void {
    this.#handling.isStopping = true;
    this.#raw?.stop();
  }

  async #run(raw: RawActivation): Promise<void> {
    const [handled, failed] = await raw.run().catch(rethrowOf(this.#core));
    this.#counts = { handled, failed };
    if (this.#closed !== undefined) throw this.#closed;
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
    return startPool(owner, name, work, settings, isDrain);
  });
}

export function startPool(
  owner: Owner,
  queue: string,
  work: Work,
  settings: PoolSettings,
  isDrain: boolean,
): ReaderPool {
  openRaw(owner.core);
  const [run, askUser] = [keepZone(work.run), work.askUser && keepZone(work.askUser)];
  return outsideAngular(() => new ReaderPool(owner, queue, { ...work, run, askUser }, settings, isDrain));
}

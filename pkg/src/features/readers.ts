// What a reader of an activation does with the messages that it has received: it calls the handler, then commits or counts the failure.
import type { Attempt } from "../client/attempt.js";
import { reasonOf, type Core } from "../client/core.js";
import { counting } from "../client/failure-events.js";
import { UnitOfWork } from "../client/transaction.js";
import { expand } from "../body/messages.js";
import { BrokerError, isBrokerError } from "../util/errors.js";
import { nextTurn } from "../util/turns.js";
import type { Batch, RawTransaction } from "../wasm/raw.js";
import type { Message } from "../types/messages.js";
import type { Settings } from "./activation-settings.js";
import type { Backlog } from "./backlog.js";
import { failureOf, type Work } from "./handlers.js";

/** From so many rollbacks of one message on there is a pause before the next attempt. */
const POISON = 5;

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
  isStopping(): boolean;
  /** Whether the pool is waiting after a storage failure. */
  isPaused(): boolean;
  /** Reports a storage failure, and pauses. */
  trouble(error: unknown): void;
  backOff(): void;
  succeeded(): void;
  /** A reader has finished one batch and has the next. */
  wentOn(hasKeptGroup: boolean): void;
}

/** A transaction and the messages that it has received. */
export interface Taken { readonly unit: UnitOfWork; readonly rows: Message[] }

/** A transaction whose first receive is under way. */
interface Successor { readonly unit: UnitOfWork; readonly batches: Promise<Batch[]> }

/** The work of all readers of one pool. */
export class Readers {
  handled = 0;
  failed = 0;
  readonly #pool: Pool;
  /** Transactions that received a body which the codec rejects. They fail as if the handler had, so that the queue moves on. */
  readonly #damaged = new WeakMap<UnitOfWork, BrokerError>();
  /** How many of the next messages are taken one at a time, because another reader got a failed batch before it was split. */
  #suspects = 0;

  constructor(pool: Pool) {
    this.#pool = pool;
  }

  begin(): UnitOfWork {
    const unit = new UnitOfWork(this.#pool.core);
    this.#pool.open.add(unit);
    return unit;
  }

  discard(unit: UnitOfWork): void {
    unit.attempt?.end();
    unit.rollback(undefined);
    this.#pool.open.delete(unit);
    unit.release();
  }

  async receive(unit: UnitOfWork, more: { timeout?: number; conversation?: string; group?: string; top?: number }, signal?: AbortSignal): Promise<Message[]> {
    const { queue, settings } = this.#pool;
    return this.#decode(unit, await unit.raw.receive(queue, { top: this.#suspects > 0 ? 1 : settings.top, activated: true, ...more }, signal));
  }

  /** One reader. It handles `first`, and goes on for as long as each commit brings it the next messages. */
  async run(first: Taken): Promise<void> {
    const pool = this.#pool;
    for (let taken: Taken | undefined = first; taken !== undefined;) {
      const { unit, rows }: Taken = taken;
      // The handler starts in this same microtask, so none starts after `stop`.
      if (pool.isStopping()) return this.#putBack(unit);
      let successor = undefined as Successor | undefined;
      if (this.#suspects > 0) this.#suspects -= 1;
      pool.core.activations += 1;
      await this.#read(taken, (committing) => { successor = this.#follow(committing); }).catch((error: unknown) => pool.trouble(reasonOf(pool.core, error)));
      this.discard(unit);
      pool.backlog.released(rows[0] as Message);
      taken = successor && await this.#takeOver(successor);
      if (taken !== undefined) pool.wentOn(taken.rows[0]?.conversationGroupId === rows[0]?.conversationGroupId);
    }
  }

  #decode(unit: UnitOfWork, batches: Batch[]): Message[] | Promise<Message[]> {
    const { codec } = this.#pool.core;
    if (batches.length === 0) return [];
    unit.history = batches[0]?.history;
    if (codec === undefined) return expand(batches);
    return Promise.race([unit.stopped, codec.batches(batches, (error) => this.#damaged.set(unit, error)).then(expand)]);
  }

  /** Receives in the storage transaction of a commit. After any kind of failure the pool chooses the next message instead. */
  #follow(committing: RawTransaction): Successor | undefined {
    const { core, backlog, queue, settings, isStopping, isPaused } = this.#pool;
    if (isStopping() || isPaused() || this.#suspects > 0 || !backlog.isHealthy || core.closed !== undefined) return undefined;
    const unit = this.begin();
    // The pool's own receive meets the same error, and knows what to do about it.
    return { unit, batches: unit.raw.receiveAfter(committing, queue, settings.top, nextTurn).catch(() => []) };
  }

  async #takeOver({ unit, batches }: Successor): Promise<Taken | undefined> {
    try {
      const rows = await this.#decode(unit, await batches);
      if (rows.length > 0 && !unit.isLost) return { unit, rows };
    } catch {
      // As in `#follow`.
    }
    this.#putBack(unit);
    return undefined;
  }

  #putBack(unit: UnitOfWork): void {
    unit.putBack();
    this.discard(unit);
  }

  /** Handles one batch. If it fails, its messages are tried one at a time. */
  async #read({ unit, rows }: Taken, onCommit: (committing: RawTransaction) => void): Promise<void> {
    const memo = rows.length > 1 ? new Map<string, unknown>() : undefined;
    const failed = await this.#attempt(unit, rows, memo, onCommit);
    const [first] = rows;
    if (failed === undefined || first === undefined || this.#isUncounted(unit, failed.reason)) return;
    // Requests that were sent before the failure are to commit, even if the rest has to wait.
    const hasProgressed = [...unit.attempt?.results.values() ?? []].some(({ isRetried }) => !isRetried);
    if (rows.length > 1 && (hasProgressed || failureOf(failed.reason, first, this.#pool.queue, "").kind !== "later")) {
      unit.attempt?.end();
      unit.rollback(failed.reason);
      const counts = new Map<string, number>();
      for (const { conversationHandle: handle } of rows) counts.set(handle, (counts.get(handle) ?? 0) + 1);
      for (const [handle, count] of counts) await this.#singly(handle, count, memo);
    } else if (await this.#isToBeTriedAgain(unit, first, failed.reason)) {
      await this.#singly(first.conversationHandle, 1);
    }
  }

  /** Handles the next messages of a conversation one at a time, up to one that has to wait. */
  async #singly(conversation: string, count: number, memo?: Map<string, unknown>): Promise<void> {
    for (let left = count; left > 0 && !this.#pool.isStopping();) {
      const unit = this.begin();
      try {
        const [message] = await this.receive(unit, { conversation, top: 1 });
        // Tabs would otherwise pass the whole batch back and forth, and its failure would never be counted.
        if (message === undefined) this.#suspects = Math.max(this.#suspects, left);
        // Another reader has it, or has failed with it.
        if (message === undefined || message.retryAt !== null) return;
        if (this.#pool.isStopping()) return unit.putBack();
        const failed = await this.#attempt(unit, [message], memo);
        if (failed === undefined) left -= 1;
        else if (this.#isUncounted(unit, failed.reason) || !await this.#isToBeTriedAgain(unit, message, failed.reason)) return;
      } catch (error) {
        const failure = reasonOf(this.#pool.core, error);
        if (unit.isLost || isBrokerError(failure, "ConversationNotFound", "QueueDisabled", "QueueNotFound")) return;
        throw error;
      } finally {
        this.discard(unit);
      }
    }
  }

  /** Calls the handler and commits. Returns the reason if either fails. */
  async #attempt(unit: UnitOfWork, rows: Message[], memo: Map<string, unknown> | undefined, onCommit?: (committing: RawTransaction) => void): Promise<{ reason: unknown } | undefined> {
    const { backlog, work, settings: { handlerTimeout } } = this.#pool;
    unit.attempt = backlog.begin(rows, unit.history, memo);
    if (this.#damaged.has(unit)) return { reason: this.#damaged.get(unit) };
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      const contenders: unknown[] = [unit.stopped, (async () => work(rows, unit.facade))()];
      if (handlerTimeout !== undefined) {
        contenders.push(new Promise((_, reject) => {
          timer = setTimeout(() => reject(new BrokerError("Timeout", `The handler took longer than \`handlerTimeout\`, ${handlerTimeout} ms.`, { retryable: true })), handlerTimeout);
        }));
      }
      await Promise.race(contenders);
      clearTimeout(timer);
      await unit.commit(onCommit);
      this.handled += rows.length;
      this.#pool.succeeded();
      backlog.succeed(rows[0] as Message);
      return undefined;
    } catch (reason) {
      return { reason };
    } finally {
      clearTimeout(timer);
    }
  }

  /** Whether a failure does not count against the message: the transaction lost its locks, or the storage could not commit it. */
  #isUncounted(unit: UnitOfWork, reason: unknown): boolean {
    if (unit.isLost) return true;
    if (unit.isUnstored) this.#pool.trouble(reason);
    return unit.isUnstored;
  }

  /** Counts a failure. Returns whether the message is to be tried again at once. */
  async #isToBeTriedAgain(unit: UnitOfWork, message: Message, reason: unknown): Promise<boolean> {
    const { core, queue, backlog, settings, isDrain } = this.#pool;
    const attempt = unit.attempt as Attempt;
    const failure = backlog.fail(attempt, message, failureOf(reason, message, queue, core.name), !isDrain);
    counting.set(message.messageId, reason);
    const recovered = await unit.recover(failure, settings.policy, reason).finally(() => counting.delete(message.messageId));
    // It was lost a moment ago.
    if (recovered === null) return false;
    if (recovered.next === "immediate") return true;
    if (failure.kind === "later") backlog.postponed(attempt, message, recovered.handle);
    // If poison handling does not switch the queue off, nothing else would make it pause.
    if (recovered.next === "rollback" && recovered.attempts >= POISON) this.#pool.backOff();
    this.failed += 1;
    return false;
  }
}

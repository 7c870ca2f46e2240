// What the readers of an activation receive: the next messages, or the parts of a batch that has failed. handling.ts has one attempt.
import { reasonOf } from "../client/core.js";
import { UnitOfWork } from "../client/transaction.js";
import { expand } from "../body/messages.js";
import type { AttemptResult, HandlerFailure } from "../util/attempts.js";
import { isBrokerError } from "../util/errors.js";
import type { Batch, RawTransaction } from "../wasm/raw.js";
import type { Message } from "../types/messages.js";
import { Handling, type Pool, type Taken } from "./handling.js";

/** A transaction whose first receive is under way. */
interface Successor {
  readonly unit: UnitOfWork;
  readonly batches: Promise<Batch[]>;
}

/** The work of all readers of one pool. */
export class Readers {
  readonly handling: Handling;
  readonly #pool: Pool;
  /** How many of the next messages are taken one at a time, because another reader got a failed batch before it was split. */
  #suspects = 0;

  constructor(pool: Pool) {
    this.#pool = pool;
    this.handling = new Handling(pool);
  }

  begin(): UnitOfWork {
    const unit = new UnitOfWork(this.#pool.core);
    unit.raw.forReader(this.#pool.settings.policy.finally !== "rollback");
    this.#pool.open.add(unit);
    return unit;
  }

  /** Ends a transaction whose messages no handler has seen. */
  putBack(unit: UnitOfWork): void {
    unit.putBack();
    this.#discard(unit);
  }

  #discard(unit: UnitOfWork): void {
    unit.attempt?.end();
    unit.rollback(undefined);
    this.#pool.open.delete(unit);
    unit.release();
  }

  async receive(
    unit: UnitOfWork,
    more: { timeout?: number; conversation?: string; group?: string; top?: number },
    signal?: AbortSignal,
  ): Promise<Message[]> {
    const {
      queue,
      settings: { acrossKeys, top: most },
    } = this.#pool;
    const isNamed = (more.conversation ?? more.group) !== undefined;
    // With `acrossKeys`, only a probe or a retry names its group.
    const top = this.#suspects > 0 || (acrossKeys && isNamed) ? 1 : most;
    const batches =
      acrossKeys && !isNamed
        ? unit.raw.receiveBatch(queue, top, more.timeout, signal)
        : unit.raw.receive(queue, { top, activated: true, ...more }, signal);
    return this.#decode(unit, await batches);
  }

  /** One reader. It handles `first`, and goes on for as long as each commit brings it the next messages. */
  async run(first: Taken): Promise<void> {
    const pool = this.#pool;
    for (let taken: Taken | undefined = first; ; ) {
      const { unit, rows }: Taken = taken;
      // The handler starts in this same microtask, so none starts after `stop`.
      if (pool.stopping.aborted) return this.putBack(unit);
      let successor = undefined as Successor | undefined;
      if (this.#suspects > 0) this.#suspects -= 1;
      pool.core.activations += 1;
      await this.#read(taken, (committing) => {
        successor = this.#follow(committing);
      }).catch((error: unknown) => this.handling.trouble(reasonOf(pool.core, error)));
      this.#discard(unit);
      pool.backlog.released(rows[0] as Message);
      taken = successor && (await this.#takeOver(successor));
      if (taken === undefined) return;
      const hasKeptGroup = taken.rows[0]?.conversationGroupId === rows[0]?.conversationGroupId;
      pool.dispatch({ type: pool.backlog.isRestricted ? "recheck" : hasKeptGroup ? "reader-kept-group" : "work" });
    }
  }

  #decode(unit: UnitOfWork, batches: Batch[]): Message[] | Promise<Message[]> {
    const { codec } = this.#pool.core;
    if (batches.length === 0) return [];
    unit.earlier = { history: batches[0]?.history, precedents: batches[0]?.precedents, isMarked: unit.isMarked };
    if (codec === undefined) return expand(batches);
    return Promise.race([
      unit.stopped,
      codec.batches(batches, (error) => this.handling.damaged.set(unit, error)).then(expand),
    ]);
  }

  /** Receives in the storage transaction of a commit. After any kind of failure the pool chooses the next message instead. */
  #follow(committing: RawTransaction): Successor | undefined {
    const { core, backlog, queue, settings, stopping, isPaused } = this.#pool;
    if (
      settings.acrossKeys ||
      stopping.aborted ||
      isPaused() ||
      this.#suspects > 0 ||
      !backlog.isHealthy ||
      core.closed !== undefined
    )
      return undefined;
    const unit = this.begin();
    // The pool's own receive meets the same error, and knows what to do about it.
    return { unit, batches: unit.raw.receiveAfter(committing, queue, settings.top).catch(() => []) };
  }

  async #takeOver({ unit, batches }: Successor): Promise<Taken | undefined> {
    try {
      const rows = await this.#decode(unit, await batches);
      if (rows.length > 0 && !unit.isLost) return { unit, rows, isAnnounced: true };
    } catch {
      // As in `#follow`.
    }
    this.putBack(unit);
    return undefined;
  }

  /** Handles one batch. If it fails, its messages are tried one at a time, or with `acrossKeys` in halves. */
  async #read(taken: Taken, onCommit: (committing: RawTransaction) => void): Promise<void> {
    const { unit, rows } = taken;
    const first = rows[0] as Message;
    // Any message of a batch may have crashed the tab, so the last attempt is made with one.
    if (rows.length > 1 && this.handling.attemptsLeft(unit) <= 1) return this.#split(taken, undefined);
    const ending = await this.handling.attempt(taken, onCommit);
    // A batch across keys keeps retries apart from other messages by itself.
    if (ending.kind === "done" && !this.#pool.settings.acrossKeys)
      for (const conversation of ending.again) await this.#singly(conversation, 1);
    if (ending.kind === "done" || ending.kind === "uncounted") return;
    if (this.#isToBeHalved(taken, ending)) return this.#halve(taken, ending.error);
    // Requests that were sent before the failure are to commit, even if the rest has to wait.
    const hasProgressed = [...(unit.attempt?.results.values() ?? [])].some(({ kind }) => kind !== "retry");
    if (rows.length > 1 && (hasProgressed || unit.attempt?.needsSmallerBatch || ending.kind !== "later"))
      await this.#split(taken, ending.error);
    else if (await this.handling.isToBeTriedAgain(taken, ending)) await this.#singly(first.conversationHandle, 1);
  }

  /** `RetryLater` is about the whole batch, unless it comes from a `replay` that the handler wraps, or `fetchBatch` asks for a smaller one. */
  #isToBeHalved({ unit, rows }: Taken, { kind }: HandlerFailure): boolean {
    return (
      this.#pool.settings.acrossKeys &&
      rows.length > 1 &&
      (kind !== "later" || Boolean(unit.attempt?.results.size || unit.attempt?.needsSmallerBatch))
    );
  }

  /** Handles a failed batch across keys in halves, and those that fail in halves again. What it leaves goes into a new batch. */
  async #halve(failed: Taken, reason: unknown): Promise<void> {
    const reservation = this.begin();
    try {
      failed.unit.reserveIn(reservation);
      await this.handling.withdraw(failed.unit, reason);
      // If other messages are failing too, a single one shows whether the server is down.
      const mayBeOutage = failed.unit.attempt?.needsSmallerBatch && !this.#pool.backlog.isHealthy;
      const sizes = mayBeOutage ? [1] : halves(failed.rows);
      for (let size = sizes.pop(); size !== undefined && reservation.isOpen; size = sizes.pop()) {
        const next = await this.#readPart(reservation, size);
        if (next === undefined) return;
        sizes.push(...next);
      }
    } finally {
      this.#discard(reservation);
    }
  }

  /** Returns the sizes of the parts to try next, the first one last. Undefined: no further part is to be tried. */
  async #readPart(reservation: UnitOfWork, size: number): Promise<number[] | undefined> {
    const unit = this.begin();
    try {
      const rows = await this.#decode(unit, await unit.raw.receivePart(reservation.raw, this.#pool.queue, size));
      if (rows.length === 0 || this.#pool.stopping.aborted) return void unit.putBack();
      const ending = await this.handling.attempt({ unit, rows });
      if (ending.kind === "done") return [];
      if (ending.kind === "uncounted") return undefined;
      if (this.#isToBeHalved({ unit, rows }, ending))
        return await this.handling.withdraw(unit, ending.error).then(() => halves(rows));
      if (await this.handling.isToBeTriedAgain({ unit, rows }, ending)) return [1];
      return ending.kind === "later" || this.#pool.isPaused() ? undefined : [];
    } catch (error) {
      if (this.#isGone(unit, error)) return undefined;
      throw error;
    } finally {
      this.#discard(unit);
    }
  }

  /** Whether the messages of a split batch are out of this reader's reach. */
  #isGone(unit: UnitOfWork, error: unknown): boolean {
    return (
      unit.isLost ||
      isBrokerError(reasonOf(this.#pool.core, error), "ConversationNotFound", "QueueDisabled", "QueueNotFound")
    );
  }

  async #split({ unit, rows }: Taken, reason: unknown): Promise<void> {
    const { attempt } = unit;
    await this.handling.withdraw(unit, reason);
    const counts = new Map<string, number>();
    for (const { conversationHandle: handle } of rows) counts.set(handle, (counts.get(handle) ?? 0) + 1);
    for (const [handle, count] of counts) await this.#singly(handle, count, attempt?.results);
  }

  /** Handles the next messages of a conversation one at a time, up to one that has to wait. `results`: those of the batch that they were in. */
  async #singly(conversation: string, count: number, results?: Map<string, AttemptResult>): Promise<void> {
    for (let left = count; left > 0 && !this.#pool.stopping.aborted; ) {
      const unit = this.begin();
      try {
        const rows = await this.receive(unit, { conversation, top: 1 });
        const [message] = rows;
        // Tabs would otherwise pass the whole batch back and forth, and its failure would never be counted.
        if (message === undefined) this.#suspects = Math.max(this.#suspects, left);
        // Another reader has it, or has failed with it.
        if (message === undefined || message.retryAt !== null || this.#pool.stopping.aborted) return unit.putBack();
        if (results?.has(message.messageId)) unit.earlier = { ...unit.earlier, results };
        const ending = await this.handling.attempt({ unit, rows });
        if (results?.get(message.messageId)?.kind !== "done") results?.delete(message.messageId);
        if (ending.kind === "done") left -= ending.again.length > 0 ? 0 : 1;
        else if (ending.kind === "uncounted" || !(await this.handling.isToBeTriedAgain({ unit, rows }, ending))) return;
      } catch (error) {
        if (this.#isGone(unit, error)) return;
        throw error;
      } finally {
        this.#discard(unit);
      }
    }
  }
}

/** The sizes of the second and the first half. */
const halves = ({ length }: Message[]): number[] => [Math.floor(length / 2), Math.ceil(length / 2)];

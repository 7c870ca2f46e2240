import { text } from "../../shared/check.js";
import { SpokenConversation } from "./conversation.js";
import { openRaw, reasonOf, rethrowOf, type Core } from "./core.js";
import { reading, refuse, type BrokerError } from "../../shared/errors.js";
import { archiveFilter, delayedFilter, endpointFilter, failedFilter, groupFilter, outcomeFilter, pendingFilter, rowFilter, transmissionFilter } from "./filters.js";
import { AS_IS } from "../body/blobs.js";
import { brokerStats, dateOrNull, delayedMessage, endpoint, expand, expandArchive, expandFailed, outcomeRow, pendingMessage, stuck, transmissionRow } from "../body/messages.js";
import type { Batch, Page, RawFailedFilter, RawOutcome, RawOutcomeFilter, RawPending, RawPendingFilter, RawViews, Token } from "../wasm/raw.js";
import { conversationHandle } from "./refs.js";
import { applied, currentRow, type PendingList } from "./pending-list.js";
import { batchesWithStagedBodies, withStagedBodies } from "./placeholders.js";
import { type ListReader, listReaders, RowPages } from "./rows.js";
import { fallbackMarks } from "./fallback-marks.js";
import { waitReason } from "./wait-reasons.js";
import { copied, copyAt } from "../util/copy.js";
import { inSlices } from "../util/turns.js";
import { wasAttempted } from "../hooks/attempts.js";
import type { Views } from "../types/broker.js";
import type { DelayedMessage } from "../types/delayed.js";
import type { BrokerStats, ConversationEndpoint, ConversationGroup, FailedMessage, Message, PendingRows, QueueInfo, Rows } from "../types/messages.js";
import type { Outcome } from "../types/outcomes.js";
import type { PendingMessage } from "../types/pending.js";
import type { ConversationRef } from "../types/verbs.js";
import type { VerbCalls } from "./verbs.js";

/** Puts a question to the broker or to a transaction. Throws when nothing may be asked any more. */
type Asker = <T>(question: (raw: RawViews) => Promise<T>) => Promise<T>;

/** `outcomes` are by stamp, oldest first. */
interface OutcomeList { outcomes: ReadonlyMap<number, Outcome>; version: number[] }

/** The engine has not seen the mark of an attempt that began while the storage was full. */
function withFallbackMark<R>(outcome: Outcome<R>): Outcome<R> {
  return outcome.state === "cancelled" && fallbackMarks.has(outcome.messageId) ? { ...outcome, mayBeApplied: true } : outcome;
}

function isMeant(row: FailedMessage, { messageId, failedQueue, failedBefore }: RawFailedFilter): boolean {
  return (messageId === undefined || row.messageId === messageId) && (failedQueue === undefined || row.failedQueue === failedQueue)
    && (failedBefore === undefined || Number(row.timeOfFailure) < failedBefore);
}

/** The key of a transaction's own views. */
export const VIEWS: unique symbol = Symbol();

/** The methods of `ViewCalls` that a broker and a transaction both have. */
export const VIEW_NAMES = [
  "select", "count", "pending", "outcomes", "queues", "conversation", "conversations", "groups", "stats", "transmissionQueue", "failed", "archive",
] as const;
export type ForwardedViews = Pick<ViewCalls, (typeof VIEW_NAMES)[number]>;

/** The views of a Broker and of its transactions. */
export class ViewCalls implements Omit<Views, "delayed"> {
  /** What conversations that are looked up here speak through. */
  readonly #speaker: () => VerbCalls;
  readonly #asker: Asker;
  readonly #core: Core;

  constructor(core: Core, speaker: () => VerbCalls, asker: Asker = (question) => question(openRaw(core))) {
    this.#core = core;
    this.#speaker = speaker;
    this.#asker = asker;
  }

  select<B = any>(queue: string, filter?: unknown): Rows<Message<B>> {
    return this.#rows(() => [text(queue, "queue"), rowFilter(filter)] as const,
      (raw, [name, given], token, all, one) => raw.select(name, one ? { ...given, limit: Math.min(1, given.limit ?? 1) } : given, token, all),
      async (batches) => expand(await this.#decodedBatches(batches)));
  }

  /**
   * Rows that are read at once. If nothing but `first()` has been called when `read` asks `isOne`, the other rows are read
   * only when they are asked for. Each walk gets bodies of its own.
   */
  snapshot(read: (token: Token, isOne: () => boolean) => Promise<Page<Batch>>): Rows<Message> {
    let wantsOne: boolean | undefined;
    let hasOne = false;
    let whole: Promise<Page<Batch>> | undefined;
    const early = read(null, () => {
      hasOne = wantsOne === true;
      return hasOne;
    });
    // An error shows when the rows are asked for.
    early.catch(() => {});
    return new RowPages(async (_token, _all, one) => {
      wantsOne = one && wantsOne !== false;
      const { next } = await early;
      if (!one) whole ??= hasOne ? read(next, () => false) : early;
      const rows = await expand(await this.#decodedBatches((await (whole ?? early)).rows));
      return { rows: await inSlices(rows, (slice) => slice.map((row) => copyAt(row, "body"))), next: null };
    });
  }

  pending(queue: string, filter?: unknown): PendingRows<any> {
    let checked: [string, RawPendingFilter] | undefined;
    const check = (): [string, RawPendingFilter] => {
      checked = [text(queue, "queue"), pendingFilter(filter)];
      return checked;
    };
    const rows = this.#rows(check, (raw, [name, given], token, all) => raw.pending(name, given, token, all),
      (page) => inSlices(page, async (slice) => this.#explained(queue, await this.#decodedPending(slice))));
    if (checked !== undefined) listReaders.set(rows, this.#pendingReader(...checked));
    return Object.assign(rows, { count: () => this.#ask((raw) => raw.countPending(...(checked ?? check()))) });
  }

  outcomes<R>(queue: string, filter?: unknown): Rows<Outcome<R>> {
    let checked: [string, RawOutcomeFilter] | undefined;
    const check = (): [string, RawOutcomeFilter] => {
      checked = [text(queue, "queue"), outcomeFilter(filter)];
      return checked;
    };
    const rows = this.#rows(check, (raw, [name, given], token, all) => raw.outcomes(name, given, token, all),
      async (page) => (await this.#decodedOutcomes(page)).map(outcomeRow<R>).map(withFallbackMark));
    if (checked !== undefined && checked[1].messageId === undefined) listReaders.set(rows, this.#outcomeReader(...checked));
    return rows;
  }

  archive(filter?: unknown): ReturnType<Views["archive"]> {
    return this.#rows(() => archiveFilter(filter),
      (raw, given, token, all, one) => raw.archive(one ? { ...given, limit: Math.min(1, given.limit ?? 1) } : given, token, all),
      async (batches) => expandArchive(await this.#decodedBatches(batches)));
  }

  failed(filter?: unknown): ReturnType<Views["failed"]> {
    return this.#rows(() => failedFilter(filter), async (raw, given, token, all) => {
      const [inner, left] = (token ?? [null, given.limit ?? Infinity]) as [unknown, number];
      const { limit: _, ...wanted } = given;
      const page = await raw.select(undefined, wanted, inner, all);
      const rows = (await expandFailed(await this.#decodedBatches(page.rows))).filter((row) => isMeant(row, given)).slice(0, left);
      return { rows, next: page.next == null || rows.length === left ? null : [page.next, left - rows.length] };
    }, (rows) => rows);
  }

  conversations(filter?: unknown): Rows<ConversationEndpoint> {
    return this.#rows(() => endpointFilter(filter), (raw, given, token, all) => raw.conversations(given, token, all), (rows) => rows.map(endpoint));
  }

  groups(filter?: unknown): Rows<ConversationGroup> {
    return this.#rows(() => groupFilter(filter), (raw, given, token, all) => raw.groups(given, token, all), (rows) => rows);
  }

  transmissionQueue(filter?: unknown): ReturnType<Views["transmissionQueue"]> {
    return this.#rows(() => transmissionFilter(filter), (raw, given, token, all) => raw.transmissionQueue(given, token, all),
      async (rows) => (await this.#decoded(await withStagedBodies(this.#core, rows))).map(transmissionRow));
  }

  delayed(filter?: unknown): Rows<DelayedMessage> {
    return this.#rows(() => delayedFilter(filter), (raw, given, token, all, one) => raw.delayed(one ? { ...given, limit: Math.min(1, given.limit ?? 1) } : given, token, all),
      async (rows) => (await this.#decoded(await withStagedBodies(this.#core, rows))).map(delayedMessage));
  }

  /** Whether every message of a queue is on hold, waits for its `after`, or is behind such a one. */
  async isAllOnHold(queue: string): Promise<boolean> {
    const held = new Set<string>();
    for await (const message of this.select(queue, { status: 1 })) {
      if (stuck.has(message)) held.add(message.conversationHandle);
      if (!held.has(message.conversationHandle)) return false;
    }
    return true;
  }

  countDelayed(): Promise<number> {
    return this.#ask((raw) => raw.countDelayed());
  }

  nextDelayed(): Promise<Date | null> {
    return this.#ask((raw) => raw.nextDelayed().then(dateOrNull));
  }

  count(queue: string, filter?: unknown): Promise<number> {
    try {
      // A transaction may put the question later.
      const given = [text(queue, "queue"), rowFilter(filter)] as const;
      return this.#ask((raw) => raw.count(...given));
    } catch (error) {
      return refuse(error);
    }
  }

  queues(): Promise<QueueInfo[]> {
    return this.#ask(async (raw) => (await raw.queues()).map((queue) => ({ ...queue, readers: this.#core.readers(queue.name) })));
  }

  stats(): Promise<BrokerStats> {
    return this.#ask((raw) => raw.stats().then((stats) => brokerStats(stats, this.#core.activations)));
  }

  info(handle: string): Promise<ConversationEndpoint | null> {
    return this.#ask((raw) => raw.info(handle).then((row) => (row == null ? null : endpoint(row))));
  }

  conversation(conversation: ConversationRef): SpokenConversation {
    return new SpokenConversation(reading(() => conversationHandle(conversation)), this.#speaker(), this);
  }

  #decoded<R extends { body: unknown; packing: number }>(rows: R[]): R[] | Promise<R[]> {
    const { codec } = this.#core;
    return codec === undefined ? rows : Promise.all(rows.map((row) => codec.row(row)));
  }

  #pendingReader(queue: string, filter: RawPendingFilter): ListReader<PendingList, PendingMessage> {
    return {
      read: async (earlier) => {
        const changes = await this.#ask(() => openRaw(this.#core).pendingChanges(queue, filter, earlier?.version ?? null));
        return applied(earlier, changes, await inSlices(changes.rows, (slice) => this.#decodedPending(slice)));
      },
      rows: ({ entries, obstacles }) => inSlices(entries, (slice) =>
        this.#explained(queue, slice.map((entry) => currentRow(entry, obstacles))).map((message) => copyAt(message, "body"))),
    };
  }

  /** `OutcomeChanges::apply` does the same in Rust. */
  #outcomeReader(queue: string, { key }: RawOutcomeFilter): ListReader<OutcomeList, Outcome> {
    return {
      read: async (earlier) => {
        const { added, deleted, version } = await this.#ask(() => openRaw(this.#core).outcomeChanges(queue, key, earlier?.version ?? null));
        const outcomes = new Map(deleted ? earlier?.outcomes : []);
        for (const stamp of deleted ?? []) outcomes.delete(stamp);
        for (const row of await this.#decodedOutcomes(added)) outcomes.set(row.stamp, outcomeRow(row));
        return { outcomes, version };
      },
      rows: ({ outcomes }) => inSlices([...outcomes.values()], (slice) => slice.map(copied).map(withFallbackMark)),
    };
  }

  async #decodedOutcomes(rows: RawOutcome[]): Promise<(RawOutcome & { body: unknown })[]> {
    return this.#decoded(rows.map((row) => ({ ...row, body: row.detail })));
  }

  #explained(queue: string, rows: RawPending[]): PendingMessage[] {
    const { hints } = this.#core;
    const sent = fallbackMarks.all();
    return rows.map((row) => {
      const message = pendingMessage(row);
      Object.assign(message, waitReason(message, row.obstacles, hints.stallOf(queue, message)));
      if (row.reader !== undefined) message.progress = hints.progressOf(row.reader, message.messageId);
      message.mayBeApplied ||= wasAttempted(message.headers) || sent.includes(message.messageId) || hints.isUnstored(message.messageId);
      return message;
    });
  }

  /** A failed message with a damaged body is shown as it is stored, so that it can be found and cancelled. */
  async #decodedPending(stored: RawPending[]): Promise<RawPending[]> {
    const rows = await withStagedBodies(this.#core, stored);
    const { codec } = this.#core;
    return codec === undefined ? rows : Promise.all(rows.map((row) => codec.row(row).catch((error: BrokerError) => {
      if (error.retryable || row.state !== "failed") throw error;
      return { ...row, packing: AS_IS };
    })));
  }

  /** Damaged bodies end up in the error queue or on hold. Their queue must stay readable, so it shows them as they are stored. */
  async #decodedBatches(stored: Batch[]): Promise<Batch[]> {
    const batches = await batchesWithStagedBodies(this.#core, stored);
    return this.#core.codec?.batches(batches, (error, { failed, isOnHold }) => { if (failed === undefined && !isOnHold) throw error; }) ?? batches;
  }

  /** For a saga's `get` and `list`. */
  runs(...given: Parameters<RawViews["runs"]>): ReturnType<RawViews["runs"]> {
    return this.#ask((raw) => raw.runs(...given));
  }

  #ask<T>(question: (raw: RawViews) => Promise<T>): Promise<T> {
    try {
      return this.#asker(question).then(undefined, rethrowOf(this.#core));
    } catch (error) {
      return refuse(error);
    }
  }

  /** `check` reads the arguments, now; what is wrong with them shows when the rows are asked for. */
  #rows<A, C, R>(check: () => A, read: (raw: RawViews, argument: A, token: unknown, all: boolean, one: boolean) => Promise<Page<C>>, expandPage: (rows: C[]) => R[] | Promise<R[]>): Rows<R> {
    let argument: A;
    try {
      argument = check();
    } catch (error) {
      return new RowPages<R>(() => refuse(error));
    }
    return new RowPages<R>(async (token, all, one) => {
      try {
        const page = await this.#asker((raw) => read(raw, argument, token, all, one));
        return { rows: await expandPage(page.rows), next: page.next };
      } catch (error) {
        throw reasonOf(this.#core, error);
      }
    });
  }
}

// Views that note what they are asked for, so that `watch` knows which commits concern it.
import type { Views } from "../types/broker.js";
import type { DelayedFilter } from "../types/delayed.js";
import type { BrokerEvents } from "../types/events.js";
import type { Rows } from "../types/messages.js";
import type { PendingMessage, Progress } from "../types/pending.js";
import { trackedRead } from "../util/direct-reads.js";

export type Changed = BrokerEvents["changed"];
type Topic = Exclude<keyof Changed, "queues"> | "everything";

/** The latest progress events, by queue and message id. */
export type Reported = Map<string, Map<string, Progress>>;

/** What one read has looked at. */
export class Footprint {
  readonly queues = new Set<string>();
  readonly topics = new Set<Topic>();
  /** The pending messages that were running, each with the progress event that it showed. */
  readonly running: { queue: string; key: string | null; messageId: string; shown: Progress | undefined }[] = [];
  /** The calls of views whose rows were not read, such as `pending("changes")`. */
  readonly unread = new Map<Rows<unknown>, string>();

  isEmpty(): boolean {
    return this.queues.size === 0 && this.topics.size === 0;
  }

  isTouchedBy(changed: Changed): boolean {
    return changed.queues.some((queue) => this.queues.has(queue)) || [...this.topics].some((topic) => topic === "everything" || changed[topic]);
  }

  hasProgressed(reported: Reported): boolean {
    return this.running.some(({ queue, messageId, shown }) => (reported.get(queue)?.get(messageId) ?? shown) !== shown);
  }

  /** Whether a running message has ceased to run. A failure counts, so that the next read reports it. */
  async hasStopped(views: Views): Promise<boolean> {
    const rows = await Promise.all(this.running.map(({ queue, key, messageId }) => trackedRead(() => views.pending(queue, { key, messageId })).first().catch(() => undefined)));
    return rows.some((row) => !row?.running);
  }
}

/** The same views. Each leaves its mark before it reads, so a commit during the read is not missed. */
export function tracked(views: Views, { queues, topics, running, unread }: Footprint, reported: Reported): Views {
  const ofQueue = (queue: string): Views => (queues.add(queue), views);
  const of = (topic: Topic): Views => (topics.add(topic), views);
  const noted = <R>(view: string, rows: Rows<R>, queue?: string): Rows<R> => {
    unread.set(rows, `${view}(${typeof queue === "string" ? JSON.stringify(queue) : ""})`);
    const read = (): Rows<R> => (unread.delete(rows), rows);
    return { toArray: () => read().toArray(), first: () => read().first(), [Symbol.asyncIterator]: () => read()[Symbol.asyncIterator]() };
  };
  return {
    select: (queue, filter) => noted("select", ofQueue(queue).select(queue, filter), queue),
    count: (queue, filter) => ofQueue(queue).count(queue, filter),
    pending: (queue, filter) => {
      topics.add("delayed");
      const all = ofQueue(queue).pending(queue, filter);
      const rows = observed(all, (row: PendingMessage) => {
        if (!row.running) return;
        const shown = reported.get(queue)?.get(row.messageId);
        if (shown !== undefined) row.progress = { ...shown };
        running.push({ queue, key: row.key, messageId: row.messageId, shown });
      });
      const count = (): Promise<number> => {
        unread.delete(rows);
        return all.count();
      };
      return { ...noted("pending", rows, queue), count };
    },
    outcomes: (queue, filter) => noted("outcomes", ofQueue(queue).outcomes(queue, filter), queue),
    conversation: (conversation) => of("conversations").conversation(conversation),
    conversations: (filter) => noted("conversations", of("conversations").conversations(filter)),
    transmissionQueue: (filter) => noted("transmissionQueue", of("transmission").transmissionQueue(filter)),
    archive: (filter) => noted("archive", of("archive").archive(filter)),
    get delayed() {
      const { select, count, next, cancel, reschedule } = of("delayed").delayed;
      return { select: (filter?: DelayedFilter) => noted("delayed.select", select(filter)), count, next, cancel, reschedule };
    },
    queues: () => of("everything").queues(),
    groups: (filter) => noted("groups", of("everything").groups(filter)),
    // Any queue may be the error queue of some context.
    failed: (filter) => noted("failed", of("everything").failed(filter)),
    stats: () => of("everything").stats(),
  };
}

/** The same rows. `see` is called with each one that is read. */
function observed<R>(rows: Rows<R>, see: (row: R) => void): Rows<R> {
  const seen = (row: R): R => {
    see(row);
    return row;
  };
  return {
    toArray: () => rows.toArray().then((all) => all.map(seen)),
    first: () => rows.first().then((row) => row && seen(row)),
    async *[Symbol.asyncIterator]() {
      for await (const row of rows) yield seen(row);
    },
  };
}

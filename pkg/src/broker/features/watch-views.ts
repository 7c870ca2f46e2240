// Views that note what they are asked for, so that `watch` knows which commits concern it.
import { conversationHandle } from "../client/refs.js";
import type { Views } from "../types/broker.js";
import type { DelayedFilter } from "../types/delayed.js";
import type { BrokerEvents } from "../types/events.js";
import type { Rows } from "../types/messages.js";
import type { PendingMessage, Progress } from "../types/pending.js";
import { trackedRead } from "../util/direct-reads.js";
import { safely } from "../../shared/errors.js";
import type { Particulars } from "../hooks/hooks.js";

export type Changed = BrokerEvents["changed"];
type Topic = Exclude<keyof Changed, "queues"> | "failures" | "everything";

/** What one call of a view depends on: its queue, a topic or both. A subject limits that to the commits that name it. */
interface Interest { queue?: string; topic?: Topic; subject?: string | undefined }

/** The key, handle, group or id that a filter is limited to. The view itself refuses a wrong filter. */
function subjectOf(filter: unknown, ...ids: ("conversation" | "group" | "messageId")[]): string | undefined {
  return safely(() => {
    const given = filter as Record<string, unknown>;
    if (given["key"] != null) return String(given["key"]);
    const id = ids.map((name) => given[name]).find((value) => value != null);
    return id === undefined ? undefined : conversationHandle(id).toLowerCase();
  });
}

/** The latest progress events, by queue and message id. */
export type Reported = Map<string, Map<string, Progress>>;

/** What one read has looked at. */
export class Footprint {
  readonly interests: Interest[] = [];
  /** The pending messages that were running, each with the progress event that it showed. */
  readonly running: { queue: string; key: string | null; messageId: string; shown: Progress | undefined }[] = [];
  /** It has shown a group's holder. A lock ends without a commit. */
  hasHeldGroup = false;
  /** The calls of views whose rows were not read, such as `pending("changes")`. */
  readonly unread = new Map<Rows<unknown>, string>();

  isEmpty(): boolean {
    return this.interests.length === 0;
  }

  isTouchedBy(changed: Changed, { subjects, failures }: Particulars = { subjects: null, failures: true }): boolean {
    const names = (subject: string | undefined): boolean => subject === undefined || (subjects?.includes(subject) ?? true);
    return this.interests.some(({ queue, topic, subject }) => {
      if (topic === "failures") return failures && names(subject);
      const hasTopic = topic === "everything" || (topic !== undefined && changed[topic] && names(queue));
      return (hasTopic || (queue !== undefined && changed.queues.includes(queue))) && names(subject);
    });
  }

  hasProgressed(reported: Reported): boolean {
    return this.running.some(({ queue, messageId, shown }) => (reported.get(queue)?.get(messageId) ?? shown) !== shown);
  }

  /** Whether a running message may have ceased to run, or a group to be held. A failure counts, so that the next read reports it. */
  async hasStopped(views: Views): Promise<boolean> {
    if (this.hasHeldGroup) return true;
    const rows = await Promise.all(this.running.map(({ queue, key, messageId }) => trackedRead(() => views.pending(queue, { key, messageId })).first().catch(() => undefined)));
    return rows.some((row) => !row?.running);
  }
}

/** By the views that `tracked` has made. */
const footprints: WeakMap<object, Footprint> = /* @__PURE__ */ new WeakMap();

/** Makes a watch depend on a queue or one of its keys. Returns false unless `views` are those of a watch. */
export function follow(views: Views | undefined, queue: string, subject: string | undefined): boolean {
  return footprints.get(views as Views)?.interests.push({ queue, subject }) !== undefined;
}

/** The same views. Each leaves its mark before it reads, so a commit during the read is not missed. */
export function tracked(views: Views, footprint: Footprint, reported: Reported): Views {
  const { interests, running, unread } = footprint;
  const ofQueue = (queue: string, subject: string | undefined): Views => (interests.push({ queue, subject }), views);
  const of = (topic: Topic, subject?: string): Views => (interests.push({ topic, subject }), views);
  const noted = <R>(view: string, rows: Rows<R>, queue?: string): Rows<R> => {
    unread.set(rows, `${view}(${typeof queue === "string" ? JSON.stringify(queue) : ""})`);
    const read = (): Rows<R> => (unread.delete(rows), rows);
    return { toArray: () => read().toArray(), first: () => read().first(), [Symbol.asyncIterator]: () => read()[Symbol.asyncIterator]() };
  };
  const tracking: Views = {
    select: (queue, filter) => noted("select", ofQueue(queue, subjectOf(filter, "conversation", "group")).select(queue, filter), queue),
    count: (queue, filter) => ofQueue(queue, subjectOf(filter, "conversation", "group")).count(queue, filter),
    pending: (queue, filter) => {
      const [state, messageId] = safely(() => [filter?.state, filter?.messageId]) ?? [];
      // Without Web Locks, a lease shows in its key's messages, and comes and goes with the commits of other keys.
      const isNarrow = safely(() => navigator.locks) !== undefined;
      const interest: Interest = { queue, topic: state === "failed" ? "failures" : "delayed", subject: isNarrow ? subjectOf(filter) : undefined };
      interests.push(interest);
      const all = views.pending(queue, filter);
      const rows = observed(all, (row: PendingMessage) => {
        // A message keeps its key.
        if (messageId != null && isNarrow) interest.subject ??= row.key ?? undefined;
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
    outcomes: (queue, filter) => noted("outcomes", ofQueue(queue, subjectOf(filter, "messageId")).outcomes(queue, filter), queue),
    conversation: (conversation) => of("conversations", subjectOf({ conversation }, "conversation")).conversation(conversation),
    conversations: (filter) => noted("conversations", of("conversations", subjectOf(filter, "group")).conversations(filter)),
    transmissionQueue: (filter) => noted("transmissionQueue", of("transmission").transmissionQueue(filter)),
    archive: (filter) => noted("archive", of("archive").archive(filter)),
    get delayed() {
      const { select, count, next, cancel, reschedule } = of("delayed").delayed;
      return { select: (filter?: DelayedFilter) => noted("delayed.select", select(filter)), count, next, cancel, reschedule };
    },
    queues: () => of("everything").queues(),
    groups: (filter) => noted("groups", observed(of("everything").groups(filter), ({ heldBy }) => { footprint.hasHeldGroup ||= heldBy !== null; })),
    failed: (filter) => noted("failed", of("failures", subjectOf(filter)).failed(filter)),
    stats: () => of("everything").stats(),
  };
  footprints.set(tracking, footprint);
  return tracking;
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

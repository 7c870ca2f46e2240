// Views that note what they are asked for, so that `watch` knows which commits concern it.
import type { Views } from "../types/broker.js";
import type { BrokerEvents } from "../types/events.js";

export type Changed = BrokerEvents["changed"];
type Topic = Exclude<keyof Changed, "queues"> | "everything";

/** What one read has looked at. */
export class Footprint {
  readonly queues = new Set<string>();
  readonly topics = new Set<Topic>();

  isTouchedBy(changed: Changed): boolean {
    return changed.queues.some((queue) => this.queues.has(queue)) || [...this.topics].some((topic) => topic === "everything" || changed[topic]);
  }
}

/** The same views. Each leaves its mark before it reads, so a commit during the read is not missed. */
export function tracked(views: Views, { queues, topics }: Footprint): Views {
  const ofQueue = (queue: string): Views => (queues.add(queue), views);
  const of = (topic: Topic): Views => (topics.add(topic), views);
  return {
    select: (queue, filter) => ofQueue(queue).select(queue, filter),
    count: (queue, filter) => ofQueue(queue).count(queue, filter),
    pending: (queue, filter) => {
      topics.add("delayed");
      return ofQueue(queue).pending(queue, filter);
    },
    conversation: (conversation) => of("conversations").conversation(conversation),
    conversations: (filter) => of("conversations").conversations(filter),
    transmissionQueue: (filter) => of("transmission").transmissionQueue(filter),
    archive: (filter) => of("archive").archive(filter),
    get delayed() { return of("delayed").delayed; },
    queues: () => of("everything").queues(),
    groups: (filter) => of("everything").groups(filter),
    // Any queue may be the error queue of some context.
    failed: (filter) => of("everything").failed(filter),
    stats: () => of("everything").stats(),
  };
}

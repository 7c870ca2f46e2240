// The groups of a queue by the destination of their messages, so that a backlog can receive them by name.
import { stuck } from "../body/messages.js";
import type { Message } from "../types/messages.js";

/** The groups that have messages for one destination. A keyed lane counts by its first message, which the others can't overtake. */
export interface Groups {
  readonly ready: Set<string>;
  /** Locked or waiting when they were last seen. */
  readonly busy: Set<string>;
  /** Keyed lanes whose first message was for another destination. It may be cancelled, replaced or expire. */
  readonly behind: Set<string>;
  /** For groups without a key, the queuing order of their last such message. With `ordered: false`, those before it can step aside. */
  readonly last: Map<string, number>;
  /** The group of the newest message that has come since the last probe. */
  arrival?: string | undefined;
  /** The group of the oldest message that is neither on hold nor blocked. */
  oldest?: string;
}

export const isReceivable = (message: Message): boolean => message.retryAt === null && !stuck.has(message);

export class GroupIndex {
  readonly byDestination: Map<string, Groups> = new Map();
  /** The destinations that were blocked when it was made. Their lists are not kept up to date. */
  readonly blocked: readonly string[];
  /** The queuing order of the last message that was added. */
  cursor: number | undefined;
  /** The destination of each group's first message. */
  readonly #first = new Map<string, string>();

  constructor(blocked: readonly string[]) {
    this.blocked = blocked;
  }

  of(destination: string): Groups {
    const groups = this.byDestination.get(destination) ?? {
      ready: new Set(),
      busy: new Set(),
      behind: new Set(),
      last: new Map(),
    };
    this.byDestination.set(destination, groups);
    return groups;
  }

  /** `isNew`: it has come since the queue was first read. */
  add(message: Message, destination: string, isNew: boolean): void {
    const { conversationGroupId: group, key, lastError, queuingOrder } = message;
    const groups = this.of(destination);
    const first = this.#first.get(group);
    if (isNew && lastError === null) groups.arrival = group;
    if (first === undefined && !stuck.has(message)) groups.oldest ??= group;
    if (key === null) groups.last.set(group, queuingOrder);
    if (key === null || first === undefined) (isReceivable(message) ? groups.ready : groups.busy).add(group);
    else if (first !== destination) groups.behind.add(group);
    this.#first.set(group, first ?? destination);
    this.cursor = queuingOrder;
  }

  /** The group no longer exists. */
  remove(group: string): void {
    this.#first.delete(group);
  }
}

// `drain` skips a group that another reader holds. That reader's page may close at any moment, so a `sync` event has to outlast it.
import type { Broker, QueueInfo } from "../../broker/index.js";

/** Milliseconds between looks. A page that closes releases its locks without a notification. */
const POLL = 500;
/** Looks after which the caller drains anyway: retries fall due, and only a receive starts the takeover from a page that hangs. */
const POLLS = 30;

/** What is going on in some queues. */
export interface Activity {
  /** Their numbers of messages, as text to compare. */
  readonly counts: string;
  /** The first group with messages that a reader holds. */
  readonly heldGroup: string | undefined;
}

export const isSame = (one: Activity, other: Activity): boolean =>
  one.counts === other.counts && one.heldGroup === other.heldGroup;

/** Those of the named queues that have messages, and are neither off nor paused. */
export async function waitingQueues(broker: Broker, names: readonly string[]): Promise<QueueInfo[]> {
  if (names.length === 0) return [];
  return (await broker.queues()).filter(
    (queue) => names.includes(queue.name) && queue.isReceiveEnabled && queue.isActivationEnabled && queue.ready > 0,
  );
}

export async function activityIn(broker: Broker, names: readonly string[]): Promise<Activity> {
  try {
    const queues = await waitingQueues(broker, names);
    const counts = JSON.stringify(queues.map(({ name, ready }) => [name, ready]));
    for await (const { conversationGroupId, queue, ready, heldBy } of queues.length > 0 ? broker.groups() : []) {
      if (heldBy !== null && ready > 0 && queues.some(({ name }) => name === queue))
        return { counts, heldGroup: conversationGroupId };
    }
    return { counts, heldGroup: undefined };
  } catch {
    // A failed view must not stop the sending. If storage is broken, `drain` reports it.
    return { counts: "", heldGroup: undefined };
  }
}

/** Waits until another `drain` may find something, or `isOver` returns true. */
export async function untilChanged(
  broker: Broker,
  names: readonly string[],
  from: Activity,
  isOver: () => boolean,
): Promise<void> {
  for (let polls = 0; polls < POLLS; polls += 1) {
    await new Promise((resolve) => setTimeout(resolve, POLL));
    if (isOver() || !isSame(from, await activityIn(broker, names))) return;
  }
}

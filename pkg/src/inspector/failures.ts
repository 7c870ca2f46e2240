// The failed messages without their bodies, and the dialogs that they failed in. The broker has no index by dialog.
import type { BrokerHooks } from "../broker/add-on.js";
import type { Broker, FailedMessage } from "../broker/index.js";
import { conversationsOf } from "./conversations.js";

export interface Failure extends Omit<FailedMessage, "body"> {
  /** The handle of the endpoint where it failed. Null if it came from `enqueue`, or is on hold and has not left its endpoint. */
  failedAt: string | null;
}

/** A message that could not be sent has failed at its sender, whose handle stands for the queue. */
export const isOutgoing = ({ failedQueue, failedAt }: Failure): boolean => failedQueue === failedAt;

/** Otherwise it is in an error queue. */
export const isOnHold = ({ lastError }: Pick<Failure, "lastError">): boolean => lastError !== null;

export interface FailureIndex {
  all: Failure[];
  /** By `failedAt`. */
  byEndpoint: ReadonlyMap<string, Failure[]>;
}

export class Failures {
  readonly #broker: Broker;
  readonly #hook: BrokerHooks;
  /** The queues that have held a failed message. `delayedDelivery.errorQueue` can name any. */
  readonly #queues = new Set(["error"]);
  #cached: { count: number; index: Promise<FailureIndex> } | undefined;

  constructor(broker: Broker, hook: BrokerHooks, signal: AbortSignal) {
    this.#broker = broker;
    this.#hook = hook;
    broker.addEventListener(
      "changed",
      ({ detail }) => {
        if (detail.queues.some((queue) => this.#queues.has(queue))) this.#cached = undefined;
      },
      { signal },
    );
  }

  /** Reads the error queue only if it has changed. */
  async read(): Promise<FailureIndex> {
    const count = (await this.#broker.stats()).failed;
    if (this.#cached?.count !== count) this.#cached = { count, index: this.#index() };
    try {
      return await this.#cached.index;
    } catch (error) {
      this.#cached = undefined;
      throw error;
    }
  }

  async #index(): Promise<FailureIndex> {
    const all: Failure[] = [];
    for await (const { body: _, ...row } of this.#broker.failed()) {
      // A message on hold is still in the queue where it failed.
      this.#queues.add(isOnHold(row) ? row.failedQueue : row.serviceName);
      all.push({ ...row, failedAt: null });
    }
    const byEndpoint = new Map<string, Failure[]>();
    const lanes = all.map((row) => row.conversationHandle);
    for (const [index, lane] of (await conversationsOf(this.#hook, lanes)).entries()) {
      const failure = all[index];
      if (failure === undefined || !lane?.failedAt) continue;
      failure.failedAt = lane.failedAt;
      const others = byEndpoint.get(lane.failedAt);
      if (others === undefined) byEndpoint.set(lane.failedAt, [failure]);
      else others.push(failure);
    }
    return { all, byEndpoint };
  }
}

// Counters, readers and circuit breakers live in each Broker's memory, so an inspector has to ask every Broker for them.
// It asks on the channel that carries commit notices: a Broker that nobody inspects opens and sends nothing extra.
import { broadcast } from "../../shared/broadcast.js";
import type { BrokerStats } from "../types/messages.js";

/** What one Broker tells an inspector. */
export interface Report {
  /** Identifies the window or worker. */
  context: number;
  /** Identifies the Broker within its context. */
  broker: number;
  /** The path of the page or worker script. */
  path: string;
  /** Epoch milliseconds. */
  openedAt: number;
  /** Epoch milliseconds, in the report that a Broker sends as it closes; null before that. */
  closedAt: number | null;
  stats: BrokerStats;
  /** Running handlers, one entry per activation. */
  readers: [queue: string, count: number][];
  /** The services that it has routes for, "*" included. */
  routes: string[];
  /** Why messages were dropped, in any tab, while it was open: the last time for each cause. */
  drops: Drop[];
}

/** Nothing of a dropped message is stored, and its conversation may be gone before anyone opens an inspector. */
export interface Drop {
  reason: string;
  /** Epoch milliseconds. */
  at: number;
  conversationId?: string | undefined;
  serviceName?: string | undefined;
  serviceContractName?: string | undefined;
}

export const reportChannel = (instanceId: string): string => `pocket-broker-reports:${instanceId}`;

/** An inspector that has not asked for this many milliseconds is taken to be gone. */
const WATCHED_FOR = 5_000;
/** How many different drops a Broker remembers. */
const DROPS = 20;

let context: number | undefined;
let brokers = 0;

/** Answers inspectors on behalf of one Broker. */
export class Reporter {
  readonly #identity = { context: context ??= Math.random(), broker: ++brokers, openedAt: Date.now() };
  readonly #instanceId: string;
  readonly #measure: () => Promise<Pick<Report, "stats" | "readers" | "routes">>;
  readonly #drops = new Map<string, Drop>();
  #askedAt = -Infinity;

  constructor(instanceId: string, measure: () => Promise<Pick<Report, "stats" | "readers" | "routes">>) {
    this.#instanceId = instanceId;
    this.#measure = measure;
  }

  get isWatched(): boolean {
    return Date.now() - this.#askedAt < WATCHED_FOR;
  }

  dropped(reason: string, { conversationId, serviceName, serviceContractName }: Omit<Drop, "reason" | "at">): void {
    const key = `${serviceName} ${serviceContractName} ${reason}`;
    this.#drops.delete(key);
    this.#drops.set(key, { reason, at: Date.now(), conversationId, serviceName, serviceContractName });
    for (const oldest of this.#drops.keys()) if (this.#drops.size > DROPS) this.#drops.delete(oldest);
  }

  async read(isLast: boolean): Promise<Report> {
    return { ...this.#identity, path: globalThis.location?.pathname ?? "", closedAt: isLast ? Date.now() : null, drops: [...this.#drops.values()], ...await this.#measure() };
  }

  async send(isLast: boolean): Promise<void> {
    this.#askedAt = Date.now();
    try {
      broadcast(reportChannel(this.#instanceId), await this.read(isLast));
    } catch {
      // Being inspected must not cause errors in the application. The counters are cumulative: the next report catches up.
    }
  }
}

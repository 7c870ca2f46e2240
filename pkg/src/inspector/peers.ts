// Adds up the reports of every Broker that has the database open, in any tab or worker.
import type { BrokerHooks, Drop, Report } from "../broker/add-on.js";

/** A Broker that has missed this many questions is no longer listed: its tab was closed or frozen. */
const MISSED = 6;

export interface Totals { enqueued: number; received: number; transmitted: number; rollbacks: number }

interface Peer {
  /** The counters when the inspector started; undefined for a Broker that opened later. */
  baseline: Report["stats"] | undefined;
  report: Report;
  missed: number;
}

export class Peers {
  readonly #startedAt = Date.now();
  readonly #contexts = new Map<number, Map<number, Peer>>();
  readonly #hook: BrokerHooks;

  constructor(hook: BrokerHooks, signal: AbortSignal) {
    this.#hook = hook;
    hook.onReport((report) => this.add(report), signal);
  }

  ask(): void {
    for (const peer of this.#all()) peer.missed += 1;
    this.#hook.askForReports();
  }

  add(report: Report): void {
    const peers = this.#contexts.get(report.context) ?? new Map<number, Peer>();
    const known = peers.get(report.broker) ?? { baseline: report.openedAt <= this.#startedAt ? report.stats : undefined };
    this.#contexts.set(report.context, peers.set(report.broker, { ...known, report, missed: 0 }));
  }

  /** The latest report of each Broker that is still open. */
  open(): Report[] {
    return this.#all().filter(({ report, missed }) => report.closedAt === null && missed < MISSED).map(({ report }) => report);
  }

  /** Also those that Brokers have reported before they closed. */
  drops(): Drop[] {
    return this.#all().flatMap(({ report }) => report.drops);
  }

  /** Whether an open Broker has activated the queue. */
  isActivated(queue: string | null): boolean {
    return this.open().some(({ readers }) => readers.some(([name]) => name === queue));
  }

  /** Whether an open Broker has a route to the service. */
  hasRoute(service: string): boolean {
    return this.open().some(({ routes }) => routes.includes(service) || routes.includes("*"));
  }

  /** The work done since the inspector started, including that of Brokers that have closed. */
  totals(): Totals {
    const totals = { enqueued: 0, received: 0, transmitted: 0, rollbacks: 0 };
    for (const peers of this.#contexts.values()) {
      for (const together of overlapping([...peers.values()])) {
        const growth = (read: (stats: Report["stats"]) => number) => together.map(({ baseline, report }) => read(report.stats) - (baseline ? read(baseline) : 0));
        // A context's background work is counted by every Broker that is open in it, and must be counted once here.
        const due = growth((stats) => stats.delayedDispatched + stats.timers);
        const enqueued = growth((stats) => stats.enqueued);
        totals.enqueued += Math.max(...enqueued, sum(enqueued) - sum(due) + Math.max(...due));
        totals.transmitted += Math.max(...growth((stats) => stats.transmitted));
        totals.received += sum(growth((stats) => stats.receives));
        totals.rollbacks += sum(growth((stats) => stats.rollbacks));
      }
    }
    return totals;
  }

  #all(): Peer[] {
    return [...this.#contexts.values()].flatMap((peers) => [...peers.values()]);
  }
}

export const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0);

/** Splits a context's Brokers into sets that were open at the same time. A service worker opens one after another. */
function overlapping(peers: Peer[]): Peer[][] {
  const sets: Peer[][] = [];
  let openUntil = -Infinity;
  for (const peer of peers.sort((one, other) => one.report.openedAt - other.report.openedAt)) {
    if (peer.report.openedAt >= openUntil) sets.push([]);
    sets.at(-1)?.push(peer);
    openUntil = Math.max(openUntil, peer.report.closedAt ?? Infinity);
  }
  return sets;
}

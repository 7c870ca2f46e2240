// Keeps the figures that all views share up to date, and records their history for the plots.
import type { Broker, BrokerEvents, BrokerStats, QueueInfo } from "../broker/index.js";
import { type BrokerHooks, hooksOf } from "../broker/add-on.js";
import { Failures } from "./failures.js";
import { errorText } from "./format.js";
import { Holds } from "./holds.js";
import { Pacer } from "./pacer.js";
import { Peers, sum, type Totals } from "./peers.js";

const SAMPLE_EVERY = 1_000;
/** How far back the plots reach, in milliseconds. */
const HISTORY = 120_000;
/** With up to so many messages, the first figures wait until those on hold are counted. */
const FEW_MESSAGES = 1_000;
/** Marks a message in an error queue, whatever that queue is called. */
export const FAILED_HEADER = "FailedQ";

export interface Queue extends QueueInfo {
  /** When its first ready message was sent. Null if there is none, in a saga's queue, and in an error queue, where messages don't wait for a reader. */
  oldestReady: Date | null;
  /** How many of its `ready` messages have failed and are on hold. */
  onHold: number;
  /** How many runs are stuck, if it is a saga's. */
  stuck: number;
}

export interface Snapshot {
  stats: BrokerStats;
  /** `readers` counts those of every tab and worker. */
  queues: Queue[];
  /** The context that the inspector runs in. */
  context: number;
  /** Epoch milliseconds. */
  readAt: number;
}

export interface Sample {
  at: number;
  totals: Totals;
  /** Milliseconds that the oldest message has waited for a reader, and for transmission. */
  readyWait: number;
  transmissionWait: number;
}

export class Monitor {
  readonly broker: Broker;
  readonly hook: BrokerHooks;
  readonly failures: Failures;
  readonly peers: Peers;
  readonly holds: Holds;
  snapshot: Snapshot | undefined;
  samples: Sample[] = [];
  error: string | undefined;
  closed: BrokerEvents["close"]["reason"] | undefined;
  lastCritical: (BrokerEvents["critical-error"] & { at: Date }) | undefined;

  readonly #notify: () => void;
  readonly #stop = new AbortController();
  /** Finding a queue's oldest message reads a body, so the answer is kept until the queue changes. */
  readonly #oldest = new Map<string, Promise<Date | undefined>>();

  constructor(broker: Broker, notify: () => void) {
    const { signal } = this.#stop;
    this.broker = broker;
    this.#notify = notify;
    this.hook = hooksOf(broker).broker as BrokerHooks;
    this.failures = new Failures(broker, this.hook, signal);
    this.peers = new Peers(this.hook, signal);
    const pacer = new Pacer(() => this.#read(), signal);
    this.holds = new Holds(broker, this.hook, () => pacer.request(), signal);
    let changedAt = -Infinity;
    const tick = () => {
      this.peers.ask();
      pacer.request();
    };
    const timer = setInterval(() => {
      // In step with the questions, so that each sample holds one more round of answers.
      if (this.snapshot !== undefined && this.error === undefined) this.#sample(this.snapshot);
      tick();
      notify();
    }, SAMPLE_EVERY);
    signal.addEventListener("abort", () => clearInterval(timer));

    broker.addEventListener("changed", ({ detail }) => {
      for (const queue of detail.queues) this.#oldest.delete(queue);
      // A service worker that has just woken up may be gone by the next tick.
      if (performance.now() - changedAt > SAMPLE_EVERY) this.peers.ask();
      changedAt = performance.now();
      pacer.request();
    }, { signal });
    this.hook.addEventListener("critical-error", ({ detail }) => { this.lastCritical = { ...detail, at: new Date() }; }, { signal });
    broker.addEventListener("close", ({ detail }) => {
      this.closed = detail.reason;
      this.stop();
      notify();
    }, { signal });
    tick();
  }

  stop(): void {
    this.#stop.abort();
  }

  async #read(): Promise<void> {
    try {
      // Asked directly, because a broker with memory storage is on no channel.
      const own = await this.hook.report();
      this.peers.add(own);
      const stored = await this.broker.queues();
      if (sum(stored.map(({ ready }) => ready)) <= FEW_MESSAGES) await this.holds.searched;
      const queues = await Promise.all(stored.map((queue) => this.#complete(queue)));
      this.snapshot = { stats: own.stats, queues, context: own.context, readAt: Date.now() };
      this.error = undefined;
    } catch (error) {
      this.#oldest.clear();
      this.error = errorText(error);
    }
    this.#notify();
  }

  async #complete(queue: QueueInfo): Promise<Queue> {
    // In a saga's queue, the search would read the history of every ended run.
    if (queue.ready === 0 || queue.isSaga) {
      this.#oldest.delete(queue.name);
    } else if (!this.#oldest.has(queue.name)) {
      // One unreadable message must not blank every view. The Messages view reports it, and the next read tries again.
      const first = this.broker.select(queue.name, { status: 1 }).first().catch(() => void this.#oldest.delete(queue.name));
      this.#oldest.set(queue.name, first.then((row) => (row && !(FAILED_HEADER in row.headers) ? row.messageEnqueueTime : undefined)));
    }
    const readers = this.peers.open().flatMap((report) => report.readers).filter(([name]) => name === queue.name);
    const onHold = Math.min(queue.ready, this.holds.in(queue.name).size);
    return { ...queue, onHold, stuck: this.holds.stuckIn(queue.name), readers: sum(readers.map(([, count]) => count)), oldestReady: await this.#oldest.get(queue.name) ?? null };
  }

  #sample({ stats, queues, readAt }: Snapshot): void {
    const at = Date.now();
    const wait = (since: Date | null | undefined) => Math.max(0, readAt - Number(since ?? readAt));
    this.samples = [...this.samples.filter((sample) => sample.at >= at - HISTORY && sample.at < at), {
      at, totals: this.peers.totals(),
      readyWait: Math.max(0, ...queues.map((queue) => wait(queue.oldestReady))), transmissionWait: wait(stats.oldestTransmission),
    }];
  }
}

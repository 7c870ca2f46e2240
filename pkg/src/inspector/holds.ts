// Finds the messages that are on hold. The broker keeps no count of them by queue, and a search reads the whole queue, so it is repeated only when needed.
import type { BrokerHooks } from "../broker/add-on.js";
import type { Broker } from "../broker/index.js";
import { Pacer } from "./pacer.js";

/** By message id: whether a cancelled dependency is the cause. `failed()` lists the others. */
type OnHold = ReadonlyMap<string, boolean>;

const NONE: OnHold = new Map();
/** Rows that are read before the page gets a turn. Memory storage never yields on its own. */
const SLICE = 1_000;

export class Holds {
  /** Resolves when every queue has been searched once. */
  readonly searched: Promise<void>;
  readonly #broker: Broker;
  readonly #hook: BrokerHooks;
  readonly #signal: AbortSignal;
  readonly #pacer: Pacer;
  readonly #ids = new Map<string, OnHold>();
  /** By saga. A stuck run that waits for its deadline has no message on hold. */
  readonly #stuck = new Map<string, number>();
  /** Queues that may have a hold that is not known yet. */
  readonly #suspected = new Set<string>();
  /** Queues that have changed since their last search began. */
  readonly #changed = new Set<string>();

  constructor(broker: Broker, hook: BrokerHooks, notify: () => void, signal: AbortSignal) {
    this.#broker = broker;
    this.#hook = hook;
    this.#signal = signal;
    let done = (): void => {};
    this.searched = new Promise((resolve) => {
      done = resolve;
    });
    // The monitor reads the list of queues too, and shows that error.
    this.#pacer = new Pacer(() => this.#update(notify).then(done, done), signal);
    hook.addEventListener(
      "message-failed",
      ({ detail }) => {
        if (detail.next !== "hold") return;
        this.#suspected.add(detail.queue);
        this.#pacer.request();
      },
      { signal },
    );
    broker.addEventListener(
      "changed",
      ({ detail }) => {
        for (const queue of detail.queues) this.#changed.add(queue);
        this.#pacer.request();
      },
      { signal },
    );
    this.#pacer.request();
  }

  /** A queue's messages on hold. */
  in(queue: string): OnHold {
    return this.#ids.get(queue) ?? NONE;
  }

  /** How many of a saga's runs are stuck. */
  stuckIn(saga: string): number {
    return this.#stuck.get(saga) ?? 0;
  }

  async #update(notify: () => void): Promise<void> {
    for (const { name, isSaga } of await this.#broker.queues()) {
      const hasChanged = this.#changed.delete(name);
      const hasAny = this.in(name).size + this.stuckIn(name) > 0;
      if (!this.#suspected.delete(name) && this.#ids.has(name) && !(hasChanged && hasAny)) continue;
      try {
        this.#ids.set(name, await (isSaga ? this.#searchSaga(name) : this.#search(name)));
        notify();
      } catch {
        // The Pending view shows why this queue can't be read. The next change tries again.
        this.#suspected.add(name);
      }
    }
  }

  /** A search of a saga's queue would read the history of every ended run. */
  async #searchSaga(saga: string): Promise<OnHold> {
    const ids = new Map<string, boolean>();
    const stuck = await this.#hook.runs(saga).list({ state: "stuck" }).toArray();
    this.#stuck.set(saga, stuck.length);
    for (const { id } of stuck) {
      if (this.#signal.aborted) break;
      const row = await this.#broker.pending(saga, { key: id }).first();
      if (row?.onHold) ids.set(row.messageId, false);
    }
    return ids;
  }

  async #search(queue: string): Promise<OnHold> {
    if (this.#signal.aborted || (await this.#broker.count(queue, { status: 1 })) === 0) return NONE;
    const ids = new Map<string, boolean>();
    let rows = 0;
    // The filter `state` would search in one storage transaction, and hold up the application's commits for that long.
    for await (const { messageId, state, onHold, reason } of this.#broker.pending(queue)) {
      if (state === "delayed" || this.#signal.aborted) break;
      if (onHold) ids.set(messageId, reason?.kind === "dependencyCancelled");
      rows += 1;
      if (rows % SLICE === 0) await new Promise((resume) => setTimeout(resume));
    }
    return ids;
  }
}

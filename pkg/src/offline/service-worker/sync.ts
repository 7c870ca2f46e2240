// What a service worker does at a `sync` event.
import { unlessAborted } from "../../shared/abort.js";
import { describe } from "../../shared/check.js";
import { type ActivationOptions, type Broker, BrokerError, type Handler, isBrokerError, type RelaySource } from "../../broker/index.js";
import { report } from "../../shared/unheard.js";
import { sleep } from "../../shared/waiting.js";
import { nextDue } from "./delayed.js";
import { activityIn, isSame, untilChanged, waitingQueues } from "./other-readers.js";
import type { SyncManager } from "./register.js";
import { hooksOf } from "../../broker/add-on.js";
import { offlineHooksOf } from "../hooks.js";

/** Chromium kills a worker whose event lasts three minutes. The rest of them is for requesting the next event. */
const TIME_LIMIT = 165_000;

/** The browsers' event, which TypeScript does not know. */
export interface SyncEvent extends Event {
  readonly tag: string;
  /** The browser will not try again by itself. */
  readonly lastChance: boolean;
  waitUntil(work: Promise<unknown>): void;
}

/** Returns whether the browser will send another event as soon as this one ends. */
async function requestEvent(tag: string): Promise<boolean> {
  const manager = (globalThis as { registration?: { sync?: SyncManager } }).registration?.sync;
  try {
    await manager?.register(tag);
    return manager !== undefined;
  } catch {
    // Chromium refuses while no page of the origin is open. Then only a failed event brings another.
    return false;
  }
}

/**
 * The attempts of one `handleSync`: one at a time, however many events there are. The browser may end the worker at any moment: nothing that matters is here, and what has not been
 * committed is done again, with the same ids.
 */
export class SyncAttempts {
  readonly #open: () => Promise<Broker>;
  readonly #queues: ReadonlyMap<string, Handler>;
  readonly #draining: ActivationOptions;
  readonly #relay: boolean | RelaySource;
  /** Why the relay failed in the last round. */
  #relayFailure: PromiseRejectedResult | undefined;
  #broker: Promise<Broker> | undefined;
  /** The broker is that of an offline fetch, whose user may change while the worker lives. */
  #isPerUser = false;
  #running: Promise<readonly string[] | "out of time"> | undefined;
  /** The last `drain` of each queue. Its handler may outlast its event. */
  readonly #drains = new Map<string, Promise<unknown>>();
  /** An event has come, or a delayed message is due, since the last round began. */
  #isAsked = false;
  /** The next round tries at once what has failed before. */
  #endsWaits = false;
  /** A round of the current `#work` has done so. */
  #hasEndedWaits = false;
  /** Ends the wait for a delayed message. */
  #wake = new AbortController();
  #isOver = false;

  constructor(open: () => Promise<Broker>, queues: ReadonlyMap<string, Handler>, draining: ActivationOptions, relay: boolean | RelaySource) {
    this.#open = open;
    this.#queues = queues;
    this.#draining = draining;
    this.#relay = relay;
  }

  /** Rejects while anything is left that could go, unless the browser has accepted a request for another event. */
  async answer({ tag, lastChance }: SyncEvent, endsWaits: boolean): Promise<void> {
    this.#isAsked = true;
    this.#endsWaits ||= endsWaits;
    this.#wake.abort();
    const left = await (this.#running ??= this.#attempt());
    if (left === "out of time" ? await requestEvent(tag) : left.length === 0) return;
    const next = lastChance ? "This was the browser's last attempt: it waits until a page is open, or for the next commit that asks for one." : "The browser tries again.";
    throw new Error(`Not everything could go: ${left === "out of time" ? "the event ran out of time" : left.join(", ")}. ${next}`);
  }

  /** Nothing more is begun, and the broker is closed. */
  end(): void {
    this.#isOver = true;
    this.#wake.abort();
    // What fails to open is told by the event that wanted it.
    this.#broker?.then((broker) => broker.close()).catch(() => {});
    this.#broker = undefined;
  }

  /** Gives what is left, in words. */
  async #attempt(): Promise<readonly string[] | "out of time"> {
    // What it comes to is known by `#running` from here on.
    await undefined;
    const limit = new AbortController();
    const { signal } = limit;
    const timer = setTimeout(() => limit.abort(), TIME_LIMIT);
    const deadline = Date.now() + TIME_LIMIT;
    try {
      let broker = await unlessAborted(this.#opened(), signal);
      let left: readonly string[] = [];
      // At the limit no more handlers start. A running one goes on: if it were aborted, a long upload would never finish.
      for (let polled = -Infinity; this.#isAsked;) {
        // A message that falls due during the work may come too late for it.
        const early = this.#nextDue(broker, polled);
        left = await unlessAborted(this.#work(broker, signal), signal);
        this.#wake = new AbortController();
        const [dueBefore, dueNext] = await unlessAborted(Promise.all([early, this.#nextDue(broker, polled)]), signal);
        const due = dueBefore <= Date.now() ? dueBefore : dueNext;
        if (due >= deadline && due !== Infinity) left = [...left, "delayed messages"];
        else if (due < deadline && !this.#isAsked) {
          await unlessAborted(sleep(due - Date.now(), this.#wake.signal), signal);
          polled = Date.now();
          await unlessAborted(this.#telling(broker, "transmission", broker.poll()), signal);
          this.#isAsked = true;
        }
        if (this.#isAsked && this.#isPerUser && !this.#isOver) broker = await unlessAborted(this.#opened(), signal);
      }
      return left;
    } catch (error) {
      if (signal.aborted) return "out of time";
      // It can't be used any more. The next event opens another one.
      if (isBrokerError(error, "Closed", "Terminated")) this.#broker = undefined;
      throw error;
    } finally {
      clearTimeout(timer);
      this.#isAsked = this.#endsWaits = false;
      this.#running = undefined;
    }
  }

  /** When the next delayed message that this worker could send is due. Infinity: there is none. */
  async #nextDue(broker: Broker, after: number): Promise<number> {
    try {
      const names = this.#names(broker);
      const others = (await broker.queues()).filter(({ name, isReceiveEnabled, isActivationEnabled }) => !(names.includes(name) && isReceiveEnabled && isActivationEnabled));
      return await nextDue(broker, (destination) => others.every(({ name }) => name !== destination), after) ?? Infinity;
    } catch {
      // A failed view must not stop the sending. The broker reports a store that fails.
      return Infinity;
    }
  }

  /** Returns what is left when neither this worker nor another reader gets any further. */
  async #work(broker: Broker, signal: AbortSignal): Promise<string[]> {
    this.#hasEndedWaits = false;
    if (await this.#rounds(broker, signal) && this.#hasEndedWaits && (await this.#left(broker)).length > 0 && !signal.aborted) {
      // The other reader's attempt may have failed only because its page was closing, so end that back-off too.
      this.#endsWaits = true;
      await this.#rounds(broker, signal);
    }
    const requests = await offlineHooksOf(broker).backlog?.send(signal, this.#hasEndedWaits);
    if (this.#relayFailure !== undefined) throw this.#relayFailure.reason;
    return [...await this.#left(broker), ...(requests ? [`${requests} queued by createOfflineFetch`] : [])];
  }

  /** Runs rounds until nothing moves and no group is held. Returns whether it met another reader. */
  async #rounds(broker: Broker, signal: AbortSignal): Promise<boolean> {
    const names = this.#names(broker);
    for (let hasMetReader = false; ;) {
      // A reader may release its group after `drain` has skipped it.
      const before = await activityIn(broker, names);
      signal.throwIfAborted();
      // What is handled may send, and what is sent may be answered.
      if (await this.#round(broker, signal)) continue;
      const after = await activityIn(broker, names);
      hasMetReader ||= (before.heldGroup ?? after.heldGroup) !== undefined;
      if (after.heldGroup !== undefined) await untilChanged(broker, names, after, () => this.#isAsked || signal.aborted);
      else if (isSame(before, after)) return hasMetReader;
    }
  }

  /** The queues that it works on. */
  #names(broker: Broker): string[] {
    return [...this.#queues.keys(), ...hooksOf(broker).broker?.sagas().map(({ queue }) => queue) ?? []];
  }

  #opened(): Promise<Broker> {
    if (this.#isPerUser) this.#broker = undefined;
    const opening = this.#broker ??= (async () => {
      const broker = await this.#open();
      const has = (method: "transmit" | "drain" | "close"): boolean => typeof (broker as Partial<Broker> | null | undefined)?.[method] === "function";
      if (!has("transmit") || !has("drain") || !has("close")) throw new BrokerError("InvalidArgument", `\`open\` must resolve with an open broker, not with ${describe(broker)}.`, { details: { argument: "open" } });
      broker.addEventListener("close", () => { if (this.#broker === opening) this.#broker = undefined; }, { once: true });
      broker.addEventListener("changed", ({ detail }) => { if (detail.delayed) this.#wake.abort(); });
      const { backlog } = offlineHooksOf(broker);
      this.#isPerUser = backlog !== undefined;
      if (backlog) backlog.isCurrent = async () => await this.#open() === broker;
      return broker;
    })();
    opening.catch((error: unknown) => {
      if (this.#broker === opening) this.#broker = undefined;
      // There is no broker to fire an event, and the browser does not show why a `sync` event failed.
      report("handleSync could not open the broker", error, "The next `sync` event calls `open` again.");
    });
    return opening;
  }

  /** Transmits and drains, side by side, so that nothing waits for a server that does not answer. Gives whether there may be more to do. */
  async #round(broker: Broker, signal: AbortSignal): Promise<boolean> {
    const isFull = this.#endsWaits;
    this.#hasEndedWaits ||= isFull;
    this.#isAsked = this.#endsWaits = false;
    const hook = hooksOf(broker).broker;
    // If the relay fails, what is in the queues still goes. That may make room for the next round.
    const [relayed] = await Promise.allSettled([this.#relayStaged(broker)]);
    this.#relayFailure = relayed.status === "rejected" ? relayed : undefined;
    if (isFull && this.#names(broker).length > 0) await this.#telling(broker, "transmission", hook?.resume([...this.#queues.keys()]));
    const moved = await Promise.allSettled([
      this.#telling(broker, "transmission", isFull ? broker.transmit().then(({ sent }) => sent) : broker.poll()),
      ...[...this.#queues].map(([queue, handler]) => this.#telling(broker, "recovery", this.#drain(broker, queue, handler, signal))),
      ...hook?.sagas().map((saga) => hook.idleHere(saga).then(() => 0)) ?? [],
    ]);
    for (const outcome of moved) if (outcome.status === "rejected") throw outcome.reason;
    return moved.some((outcome) => outcome.status === "fulfilled" && outcome.value > 0) && !this.#isOver;
  }

  /** Waits for a handler that an earlier event left running, so that uploads do not pile up on a slow link. Returns how many messages were handled. */
  async #drain(broker: Broker, queue: string, handler: Handler, signal: AbortSignal): Promise<number> {
    const drain = Promise.allSettled([this.#drains.get(queue)]).then(() => broker.drain(queue, handler, { ...this.#draining, signal }));
    this.#drains.set(queue, drain);
    return (await drain).handled;
  }

  async #relayStaged(broker: Broker): Promise<void> {
    if (this.#relay === false) return;
    const source = this.#relay === true ? undefined : this.#relay;
    const hook = hooksOf(broker).broker;
    if (hook === undefined) {
      const relay = broker.relay(source);
      return relay.idle().finally(() => relay.stop());
    }
    await this.#telling(broker, "relay", hook.relayStaged(source));
  }

  /** What could still go, in words. */
  async #left(broker: Broker): Promise<string[]> {
    const hook = hooksOf(broker).broker;
    const [isTransmittable, waiting] = await this.#telling(broker, "transmission", Promise.all([
      // Any other broker knows no more than that something waits.
      hook === undefined ? broker.stats().then(({ transmissionQueued }) => transmissionQueued > 0) : hook.isTransmittable(),
      waitingQueues(broker, this.#names(broker)),
    ]));
    // If a queue can't be read, its messages count as waiting.
    const isOnHold = await Promise.all(waiting.map(({ name }) => hook?.isAllOnHold(name).catch(() => false)));
    return [...(isTransmittable ? ["messages for other brokers"] : []), ...waiting.filter((_, index) => !isOnHold[index]).map(({ name, ready }) => `${ready} in the queue ${JSON.stringify(name)}`)];
  }

  /** What fails is told to whoever listens, here and in pages: the browser tells nobody why an event has failed. */
  async #telling<T>(broker: Broker, source: "recovery" | "relay" | "transmission", work: Promise<T> | undefined): Promise<T> {
    try {
      return await work as T;
    } catch (error) {
      if (!this.#isOver && !isBrokerError(error, "Closed")) hooksOf(broker).broker?.warn(source, error);
      throw error;
    }
  }
}

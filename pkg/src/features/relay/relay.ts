// `broker.relay`: runs a pass whenever something is staged, a full queue changes, or the poll is due.
import { type Core, closedError } from "../../client/core.js";
import type { BrokerEvents } from "../../types/events.js";
import type { Relay, RelaySource } from "../../types/outbox.js";
import { bindMembers } from "../../util/bind.js";
import { options, text } from "../../util/check.js";
import { asyncDispose } from "../../util/dispose.js";
import { BrokerError, invalid, isBrokerError, safely } from "../../util/errors.js";
import { CHANNEL, OUTBOX_STORE, outboxDatabase, stagingMark } from "../../util/staged.js";
import { doneOf } from "../../util/unheard.js";
import { sleep, within } from "../../util/waiting.js";
import { outsideAngular } from "../../util/zones.js";
import { thrown } from "../handlers.js";
import { type Passed, Passes } from "./pass.js";

/** Milliseconds between passes without a notification. It finds records whose tab died before it could send one, and retries after a failure. */
const POLL = 5_000;
/** Milliseconds for which a call waits for a pass. The application's transaction or upgrade may be waiting for that very call. */
const CATCH_UP = 2_000;

/** A call of `idle`. `last` is the highest key that it waits for, known after the first pass that began after the call. */
interface Waiter {
  resolve: () => void;
  reject: (error: unknown) => void;
  last?: number;
}

/** Checks the argument of `relay`. */
export function relaySource(value: unknown, broker: string): RelaySource {
  if (value === undefined || value === null) return { database: outboxDatabase(broker), store: OUTBOX_STORE };
  const { database, store } = options(value, "source", { database: text, store: text });
  if (database === undefined)
    throw invalid("source.database", "is missing: the name of the application's IndexedDB database");
  if (store === undefined)
    throw invalid("source.store", "is missing: the name of the object store that `stage` writes to");
  if (database === broker)
    throw invalid(
      "source.database",
      "is the broker's own database. Give the broker and the application's database different names",
    );
  return { database, store };
}

export class RunningRelay implements Relay {
  readonly done: Promise<void>;
  /** Settles as `done` does. Waiting for it does not count as handling its failure. */
  readonly #finished: Promise<void>;
  readonly #core: Core;
  readonly #passes: Passes;
  readonly #stopped = new AbortController();
  readonly #waiters = new Set<Waiter>();
  /** The queues that have changed since the last pass began. */
  readonly #changed = new Set<string>();
  #blocked: readonly string[] = [];
  #channel: BroadcastChannel | undefined;
  #isDue = true;
  /** When bodies without room were last offered, by `performance.now()`. That may copy them, so not every pass does it. */
  #retriedAt = -Infinity;
  #endSleep: (() => void) | undefined;
  /** The text of the failure that was reported last, so that one cause is reported once. */
  #reported: string | undefined;
  /** The `stagingMark` when `caughtUp` last asked for a pass, and the wait for that pass. */
  #mark = Number.NaN;
  #catchingUp: Promise<void> | undefined;

  constructor(core: Core, events: EventTarget, source: RelaySource) {
    this.#core = core;
    this.#passes = new Passes(core, source);
    this.#listen(events);
    core.relays.add(this);
    this.#finished = this.#run();
    this.done = doneOf(this.#finished, `The relay from the database "${source.database}"`);
    bindMembers(this);
  }

  idle(): Promise<void> {
    if (this.#stopped.signal.aborted) return this.#finished.then((): Promise<never> => Promise.reject(stoppedError()));
    return new Promise((resolve, reject): void => {
      this.#waiters.add({ resolve, reject });
      this.#wake();
    });
  }

  /** Resolves after a pass over what this context has staged so far, whatever that leaves staged. undefined: there is nothing to wait for. */
  caughtUp(): Promise<void> | undefined {
    const mark = stagingMark();
    if (mark !== this.#mark) {
      this.#mark = mark;
      const passed = new Promise<void>((resolve, reject) => this.#waiters.add({ resolve, reject, last: -Infinity }));
      const end = (): void => {
        if (this.#catchingUp === wait) this.#catchingUp = undefined;
      };
      const wait = outsideAngular(() => within(CATCH_UP, passed)).then(end, end);
      this.#catchingUp = wait;
      this.#wake();
    }
    return this.#catchingUp;
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#wake();
    await this.#finished.catch((): void => {});
  }

  /** Stops once what is staged now has been relayed, however many attempts that takes. Never rejects. */
  async stopWhenIdle(): Promise<void> {
    this.done.catch((): void => {});
    for (let isIdle = false; !isIdle && !this.#stopped.signal.aborted;) {
      isIdle = await this.idle().then(
        () => true,
        () => sleep(POLL, this.#stopped.signal).then(() => false),
      );
    }
    await this.stop();
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }

  #listen(events: EventTarget): void {
    const on = (target: Partial<EventTarget> | undefined, type: string, listener: (event: Event) => void): void =>
      target?.addEventListener?.(type, listener, { signal: this.#stopped.signal });
    const connect = (): void => {
      this.#channel ??= safely(() => Object.assign(new BroadcastChannel(CHANNEL), { onmessage: this.#wake }));
      this.#wake();
    };
    // A message to a page in the back/forward cache would evict it.
    const disconnect = (): void => {
      safely(() => this.#channel?.close());
      this.#channel = undefined;
      this.#passes.disconnect();
    };
    connect();
    on(globalThis, "pageshow", connect);
    on(globalThis, "pagehide", disconnect);
    on(globalThis.document, "resume", connect);
    on(globalThis.document, "freeze", disconnect);
    this.#stopped.signal.addEventListener("abort", disconnect);
    on(events, "close", this.#wake);
    on(events, "changed", (event): void => {
      for (const queue of (event as CustomEvent<BrokerEvents["changed"]>).detail.queues) this.#changed.add(queue);
      this.#wakeIfRoom();
    });
  }

  readonly #wake = (): void => {
    this.#isDue = true;
    this.#endSleep?.();
  };

  #wakeIfRoom(): void {
    if (this.#blocked.some((queue) => this.#changed.has(queue))) this.#wake();
  }

  async #run(): Promise<void> {
    let ended: unknown = stoppedError();
    // An `idle` right after `relay` then needs no second pass.
    await undefined;
    try {
      while (!this.#stopped.signal.aborted) {
        if (this.#core.closed !== undefined) throw closedError(this.#core);
        await this.#pass();
        if (!this.#isDue) await this.#sleep();
      }
    } catch (error) {
      ended = error;
      throw error;
    } finally {
      this.#stopped.abort();
      this.#core.relays.delete(this);
      for (const { reject } of this.#waiters) reject(ended);
    }
  }

  #sleep(): Promise<void> {
    return new Promise((resolve): void => {
      const timer = setTimeout(resolve, POLL);
      this.#endSleep = (): void => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Throws only what no later pass can get over. */
  async #pass(): Promise<void> {
    const waiters = [...this.#waiters];
    const retriesBodies = waiters.length > 0 || !this.#isDue || performance.now() - this.#retriedAt >= POLL;
    if (retriesBodies) this.#retriedAt = performance.now();
    this.#isDue = false;
    this.#changed.clear();
    try {
      this.#settle(waiters, await this.#passes.run(retriesBodies, this.#stopped.signal));
      this.#reported = undefined;
    } catch (error) {
      if (this.#stopped.signal.aborted || this.#core.closed !== undefined) return this.#wake();
      const [name, message, code] = thrown(error);
      if (message !== this.#reported) this.#core.raw.warn("relay", name, message, code);
      this.#reported = message;
      // The application's upgrade may still create a missing store.
      if (isBrokerError(error, "InvalidArgument") && error.details["missing"] !== true) throw error;
      for (const waiter of waiters) if (this.#waiters.delete(waiter)) waiter.reject(error);
    }
  }

  #settle(waiters: readonly Waiter[], { last, firstLeft, blocked }: Passed): void {
    for (const waiter of waiters) {
      waiter.last ??= last;
      if (firstLeft > waiter.last && this.#waiters.delete(waiter)) waiter.resolve();
    }
    this.#blocked = [...blocked.keys()];
    this.#wakeIfRoom();
    for (const error of blocked.values()) if (error !== undefined) throw error;
  }
}

function stoppedError(): BrokerError {
  return new BrokerError("Closed", "The relay was stopped. Records that are still staged wait for the next one.");
}

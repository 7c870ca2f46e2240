import { bindMembers } from "../util/bind.js";
import { describe } from "../../shared/check.js";
import { directReads } from "../util/direct-reads.js";
import { invalid, isBrokerError, reading, safely } from "../../shared/errors.js";
import { waitsForChange } from "../../shared/listener.js";
import { report } from "../../shared/unheard.js";
import { keepZone, outsideAngular } from "../../shared/zones.js";
import type { Broker, Views } from "../types/broker.js";
import type { Definitions } from "../types/definitions.js";
import type { Live } from "../types/live.js";
import { Answers, remembering } from "./watch-answers.js";
import { warnOfUnread } from "./watch-hint.js";
import { Footprint, tracked, type Changed, type Reported } from "./watch-views.js";
import { HOOKS } from "../../shared/symbols.js";
import { type BrokerHooks, type Hooks, hooksOf } from "../hooks/hooks.js";

/** How often a running message, a held group or a failing custom store is checked, in milliseconds. No notification says that a tab has died or a store is back. */
const RECHECK = 3_000;

/**
 * A live value: runs `read`, and runs it again after each commit of any tab that touches what it read through `views`. Commits that come
 * during a read cause one more read, however many they are. While the broker is busy, it rests 15 times as long as its last read took.
 * It also runs again when a pending message that it read reports progress. It is a Svelte store, and fits React's `useSyncExternalStore`.
 *
 * A `read` that uses the broker itself, or nothing of `views`, runs again after every commit. It does not follow progress.
 *
 * `read` must read the rows of a view itself, as with `toArray()`. Rows that it leaves unread cause a warning on the console.
 *
 * Nothing is read until the value is first asked for. Errors: throws InvalidArgument; what `read` rejects with is in {@link Live.error}.
 */
export function watch<T, D extends Definitions = any>(broker: Broker<D>, read: (views: Views<D>) => Promise<T>): Live<T>;
export function watch<T>(broker: Broker, read: (views: Views) => Promise<T>): Live<T> {
  if (reading(() => typeof broker?.addEventListener !== "function" || typeof broker.select !== "function")) {
    throw invalid("broker", `must be what openBroker resolves with, not ${describe(broker)}`);
  }
  if (typeof read !== "function") throw invalid("read", `must be a function such as (views) => views.count("orders"), not ${describe(read)}`);
  return reading(() => new Watch(broker, read));
}

/** What a broker has told so far. A watch without subscribers looks here, and so needs no listener that would keep it alive. */
interface Heard { commits: number; isClosed: boolean; reported: Reported }
const heardOf = new WeakMap<Broker, Heard>();

function listenTo(broker: Broker): Heard {
  const heard: Heard = { commits: 0, isClosed: false, reported: new Map() };
  broker.addEventListener("changed", ({ detail }) => {
    heard.commits += 1;
    // These queues are read again, and their rows have the progress.
    for (const queue of detail.queues) heard.reported.delete(queue);
  });
  broker.addEventListener("progress", ({ detail: { queue, messageId, loaded, total } }) => {
    heard.reported.set(queue, (heard.reported.get(queue) ?? new Map()).set(messageId, { loaded, total }));
  });
  broker.addEventListener("close", () => { heard.isClosed = true; });
  heardOf.set(broker, heard);
  return heard;
}

class Watch<T> implements Live<T> {
  readonly #broker: Broker;
  readonly #read: (views: Views) => Promise<T>;
  readonly #heard: Heard;
  readonly #hook: BrokerHooks | undefined;
  readonly #subscribers = new Set<{ listener: () => void; schedule: (task: () => void) => void }>();
  #footprint = new Footprint();
  /** Those of the last read. */
  #answers = new Answers();
  /** How many commits the running or last read accounts for; undefined when another read is due. */
  #asOf: number | undefined;
  #reading: Promise<void> | undefined;
  /** The next read waits for it. */
  #rest: Promise<void> | undefined;
  #recheck: ReturnType<typeof setTimeout> | undefined;
  #snapshot: { value: T } | undefined;
  #failure: { error: unknown; isThrown?: true } | undefined;
  /** The application has read `error`, so failures need no report. */
  #isChecked = false;
  /** Running `for await` loops, which get a failure thrown. */
  #loops = 0;
  /** Set while `reread` waits for its read to begin. */
  #isSame: Parameters<NonNullable<Hooks["reread"]>>[0] | undefined;

  constructor(broker: Broker, read: (views: Views) => Promise<T>) {
    this.#broker = broker;
    this.#hook = hooksOf(broker).broker;
    this.#read = keepZone(read);
    this.#heard = heardOf.get(broker) ?? outsideAngular(() => listenTo(broker));
    bindMembers(this);
  }

  get error(): unknown {
    this.#isChecked = true;
    return this.#failure?.error;
  }

  readonly getSnapshot = (): T | undefined => {
    if (this.#subscribers.size === 0) this.#catchUp();
    return this.#snapshot?.value;
  };

  readonly subscribe = (listener: (value: T | undefined) => void): (() => void) => {
    if (typeof listener !== "function") throw invalid("listener", `must be a function, not ${describe(listener)}`);
    const subscriber = { listener: () => listener(this.#snapshot?.value), schedule: keepZone((task: () => void) => queueMicrotask(task)) };
    if (!waitsForChange(listener)) subscriber.listener();
    this.#subscribers.add(subscriber);
    outsideAngular(() => {
      if (!this.#heard.isClosed) this.#listen("addEventListener");
      this.#catchUp();
      this.#recheckLater();
    });
    return () => {
      this.#subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) this.#stopListening();
    };
  };

  readonly [HOOKS]: Hooks = { reread: async (isSame) => {
    await this.#reading;
    const before = this.#snapshot;
    if (this.#subscribers.size === 0 || this.#heard.isClosed) return true;
    this.#isSame = isSame;
    this.#catchUp();
    await this.#reading;
    return this.#snapshot === before;
  } };

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    this.#loops += 1;
    let wake = (): void => {};
    const changed = (): void => wake();
    const unsubscribe = this.subscribe(changed);
    this.#broker.addEventListener("close", changed);
    try {
      // What an earlier subscriber has left may be old.
      await this.#reading;
      for (let given: object | undefined; !this.#heard.isClosed;) {
        const snapshot = this.#snapshot;
        if (this.#failure !== undefined) {
          this.#failure.isThrown = true;
          throw this.#failure.error;
        }
        if (snapshot === undefined || snapshot === given) await new Promise<void>((resolve) => { wake = resolve; });
        else yield snapshot.value;
        given = snapshot;
      }
    } finally {
      this.#loops -= 1;
      unsubscribe();
      this.#broker.removeEventListener("close", changed);
    }
  }

  #listen(method: "addEventListener" | "removeEventListener"): void {
    const broker: EventTarget = this.#broker;
    broker[method]("changed", this.#changed);
    broker[method]("progress", this.#catchUp);
    broker[method]("close", this.#stopListening);
    // A tab that died right after its commit has told nobody: whoever comes back to this one sees the truth.
    globalThis.document?.[method]("visibilitychange", this.#shown);
  }

  readonly #stopListening = (): void => {
    clearTimeout(this.#recheck);
    this.#listen("removeEventListener");
  };

  #recheckLater(): void {
    clearTimeout(this.#recheck);
    const isStoreDown = isBrokerError(this.#failure?.error, "DelayedStoreFailed");
    if ((this.#footprint.running.length === 0 && !this.#footprint.hasHeldGroup && !isStoreDown) || this.#subscribers.size === 0 || this.#heard.isClosed) return;
    this.#recheck = setTimeout(async () => {
      if (isStoreDown || await this.#footprint.hasStopped(this.#broker)) this.#asOf = undefined;
      this.#catchUp();
      this.#recheckLater();
    }, RECHECK);
  }

  readonly #changed = (event: Event): void => {
    const isCurrent = this.#asOf === this.#heard.commits - 1 && this.#failure === undefined;
    const { detail } = event as CustomEvent<Changed>;
    if (isCurrent && !this.#footprint.isTouchedBy(detail, this.#hook?.particulars(detail))) this.#asOf = this.#heard.commits;
    this.#catchUp();
  };

  readonly #shown = (): void => {
    if (document.hidden) return;
    this.#asOf = undefined;
    this.#catchUp();
  };

  readonly #catchUp = (): void => {
    const { commits, reported } = this.#heard;
    if (this.#reading !== undefined || (this.#asOf === commits && !this.#isSame && !this.#footprint.hasProgressed(reported))) return;
    // In a microtask: `read` is the application's, and must not run inside of its render.
    this.#reading = Promise.resolve(this.#rest).then(async () => {
      const began = Date.now();
      const isNews = await this.#readOnce();
      this.#rest = outsideAngular(() => this.#hook?.rest(Date.now() - began, this.#asOf !== this.#heard.commits));
      this.#reading = undefined;
      this.#recheckLater();
      if (isNews) this.#tell();
      if (this.#subscribers.size > 0) this.#catchUp();
    });
  };

  /** Whether subscribers have something new to see. */
  async #readOnce(): Promise<boolean> {
    const answers = new Answers();
    const views = remembering(this.#broker, answers, this.#answers, this.#asOf === this.#heard.commits);
    // After a commit, values that only look the same may differ, as two Blobs do.
    const isSame = (this.#asOf === this.#heard.commits && this.#isSame) || Object.is;
    this.#isSame = undefined;
    this.#asOf = this.#heard.commits;
    this.#footprint = new Footprint();
    this.#answers = new Answers();
    const hadFailed = this.#failure !== undefined;
    const [commits, readsBefore] = [this.#heard.commits, directReads(this.#broker.name)];
    try {
      const value = await this.#read(tracked(views, this.#footprint, this.#heard.reported));
      warnOfUnread(this.#footprint.unread.values());
      if (directReads(this.#broker.name) !== readsBefore || this.#footprint.isEmpty()) this.#followEverything(commits);
      // Only the progress of a running message repeats a read without a commit.
      if (this.#footprint.running.length === 0) answers.values.clear();
      this.#answers = answers;
      this.#failure = undefined;
      if (this.#snapshot !== undefined && isSame(this.#snapshot.value, value)) return hadFailed;
      this.#snapshot = { value };
    } catch (error) {
      // As from `views.pending(queue).map(…)`. Any other error may have come before the rows were needed.
      if (safely(() => error instanceof TypeError)) warnOfUnread(this.#footprint.unread.values());
      // Closing the broker ends a watch; it does not fail it.
      if (this.#snapshot !== undefined && isBrokerError(error, "Closed")) return false;
      this.#failure = { error };
    }
    return true;
  }

  /** The query may have read past its argument, so any commit may concern it, even one since `commits`, when the read began. */
  #followEverything(commits: number): void {
    this.#footprint.interests.push({ topic: "everything" });
    if (this.#heard.commits !== commits) this.#asOf = undefined;
  }

  #tell(): void {
    // Each in a microtask of its own: one that throws is reported as uncaught, and stops no other.
    for (const subscriber of this.#subscribers) subscriber.schedule(() => { if (this.#subscribers.has(subscriber)) subscriber.listener(); });
    queueMicrotask(() => {
      const failure = this.#failure;
      if (failure === undefined || failure.isThrown || this.#loops > 0 || this.#isChecked) return;
      if (!isBrokerError(failure.error, "Closed")) report("A watch failed to read", failure.error, "To handle this, check its `error`.");
    });
  }
}

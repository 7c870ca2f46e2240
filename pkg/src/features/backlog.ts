// Which message an activation takes next while a destination is down or has asked for a pause.
//
// Messages for that destination stay untouched, except for one probe at a time, so an outage costs no write per message. To reach the
// others, the queue is read once, its groups are listed by destination, and they are received by name.
import { Attempt } from "../client/attempt.js";
import { Backoffs, EVERYWHERE, jitter, LONGEST_WAIT, type Backoff } from "../client/backoff.js";
import { openRaw, type Core } from "../client/core.js";
import { onHold } from "../body/messages.js";
import { safely } from "../util/errors.js";
import type { RawFailure, RawHistory } from "../wasm/raw.js";
import { isOffline } from "../util/retry-later.js";
import type { Views } from "../types/broker.js";
import type { Message } from "../types/messages.js";

/** A new message may probe ahead of the back-off, at most once in so many milliseconds. */
const ARRIVALS = 10_000;
/** The queue is read again after so many milliseconds without an event, because a hint from another tab can be lost. */
const REFRESH = 30_000;
/** With more groups than this to ask again, reading the queue anew is cheaper. */
const MOST_BUSY = 16;
/** So many groups are asked for a probe before their list counts as outdated. */
const MISSES = 3;
/** Multiples of this spread evenly over [0, 1), so successive probes sample the whole backlog. */
const GOLDEN_RATIO = 0.618034;

/** Receives from one group, or from whichever is next. Gives nothing if the group is locked or waits. */
export type Receive = (group?: string) => Promise<Message[]>;

/** The groups that have messages for one destination. A keyed lane counts by its first message, which the others can't overtake. */
interface Groups {
  readonly ready: Set<string>;
  /** Locked or waiting when they were last seen. */
  readonly busy: Set<string>;
  /** Keyed lanes whose first message was for another destination. It may be cancelled, replaced or expire. */
  readonly behind: Set<string>;
  /** For groups without a key, the queuing order of their last such message. With `ordered: false`, those before it can step aside. */
  readonly last: Map<string, number>;
  /** The group of the newest message that has come since the last probe. */
  arrival?: string | undefined;
}

export class Backlog {
  readonly backoffs: Backoffs;
  readonly #queue: string;
  readonly #views: Pick<Views, "select">;
  #destinationOf: ((message: Message) => string) | undefined;
  /** By destination, the conversations that were postponed since its last success. */
  readonly #postponed = new Map<string, Set<string>>();
  #resuming: Promise<unknown> | undefined;
  /** One for the whole activation: messages that failed together are then woken by one storage transaction. */
  readonly #jitter = jitter();
  #arrivalProbedAt = -Infinity;
  #isClosed = false;

  readonly #groups = new Map<string, Groups>();
  /** The destination of each listed group's first message. */
  readonly #listed = new Map<string, string>();
  /** The queuing order up to which the queue has been read, and when, by `Date.now()`. */
  #cursor: number | undefined;
  #readAt = 0;
  #wasListedAsOne = false;
  /** When reading the queue last failed. For a while after that, nothing is passed over. */
  #unreadableAt = -Infinity;
  /** Something may have become receivable since the last `take` began. */
  #hasNews = false;
  /** A commit has touched the queue since it was last read. It may have removed a message that others waited behind. */
  #hasChanged = false;
  /** The destinations whose probe is due and had no message, until there is news. */
  readonly #exhausted = new Set<string>();

  constructor(core: Core, queue: string, views: Pick<Views, "select">, wake: () => void) {
    this.#queue = queue;
    this.#views = views;
    this.backoffs = new Backoffs({
      instanceId: core.raw.instanceId,
      queue,
      now: () => safely(() => core.raw.now()) ?? Date.now(),
      recovered: (destination) => {
        const handles = [...this.#postponed.get(destination) ?? []];
        // If this fails, they are retried at their own times.
        this.#resuming = safely(() => openRaw(core).resumeConversations(handles).catch(() => {}));
      },
      resumed: wake,
    });
  }

  /** Whether some messages must be passed over. */
  get isRestricted(): boolean { return this.#blocked().length > 0; }

  /** Whether no destination is failing or paused, so that the next message in order may be taken without `take`. */
  get isHealthy(): boolean {
    return this.#resuming === undefined && !this.isRestricted && ![...this.backoffs.all.values()].some(({ isFailing }) => isFailing);
  }

  /** A change counts only when there is nothing else to take, so that handling many messages does not read the queue after each. */
  get hasNews(): boolean {
    if (this.#hasNews || !this.#hasChanged) return this.#hasNews;
    const open = this.#open();
    return open.every(({ ready }) => ready.size === 0) && (this.#exhausted.size > 0 || open.some(({ busy, behind }) => busy.size + behind.size > 0));
  }

  /** When a probe is due or a pause ends next, by the broker's clock; Infinity if only an event can change anything. */
  get dueAt(): number {
    const now = this.backoffs.all.size === 0 ? 0 : this.backoffs.now();
    return now + Math.min(...this.#blocked().map(([destination, backoff]) => backoff.pauseLeft(now) || this.#probeIn(destination, backoff, now)));
  }

  /** For how many milliseconds the activation may sleep if no event comes. */
  get sleep(): number { return Math.max(0, Math.min(this.dueAt - this.backoffs.now(), REFRESH)); }

  /** A commit has touched the queue. `isReady`: a message has become ready. */
  notify(isReady: boolean): void {
    this.#hasChanged = true;
    this.#hasNews ||= isReady;
  }

  close(): void {
    this.#isClosed = true;
    this.backoffs.close();
  }

  /** The next messages that may be tried now. Does not wait for any. */
  async take(receive: Receive): Promise<Message[]> {
    if (this.#resuming !== undefined) await this.#resuming;
    this.#resuming = undefined;
    const blocked = this.#blocked();
    const isOne = this.#isAllDown();
    if (blocked.length === 0 || isOne !== this.#wasListedAsOne) this.#forget();
    this.#wasListedAsOne = isOne;
    if (blocked.length === 0) return receive();
    for (const [destination, backoff] of blocked) {
      const rows = backoff.probes === 0 && this.#cursor === undefined && this.#isDue(destination, backoff) ? await this.#takeNewest(destination, receive) : [];
      if (rows.length > 0) return rows;
    }
    if (!await this.#update()) return receive();
    for (const [destination, backoff] of blocked) {
      const rows = this.#isDue(destination, backoff) ? await this.#takeProbe(destination, backoff, receive) : [];
      if (rows.length > 0) return rows;
    }
    return this.isRestricted ? this.#takeOther(receive) : receive();
  }

  /** Begins an attempt. If its destination is down and a probe is due, it is the probe. */
  begin(rows: Message[], history: RawHistory | undefined, memo: Map<string, unknown> | undefined): Attempt {
    const classify = (destinationOf: (message: Message) => string): void => { this.#destinationOf = destinationOf; };
    const attempt = Object.assign(new Attempt(this.backoffs, rows, history), { classify, memo });
    if (rows[0] !== undefined && this.isRestricted) attempt.hold(this.#destination(rows[0]));
    return attempt;
  }

  /** The handler has succeeded. */
  succeed(message: Message): void {
    this.backoffs.succeed(EVERYWHERE, message.messageId);
    for (const destination of this.#postponed.keys()) if (!this.backoffs.of(destination).isFailing) this.#postponed.delete(destination);
  }

  /** The handler has failed. Returns the failure to store. `isLasting`: the activation will be there to end long waits when a probe succeeds. */
  fail(attempt: Attempt, message: Message, failure: RawFailure, isLasting: boolean): RawFailure {
    // A handler that names a time means this message, unless the device is offline.
    if (attempt.results.size === 0 && failure.kind === "later" && (failure.after === undefined || isOffline())) attempt.fail(EVERYWHERE, message.messageId);
    else this.succeed(message);
    // The back-off decides when a probe's message is tried again. A short wait of its own would only cost storage transactions.
    const waitsLong = isLasting && (this.backoffs.all.get(this.#destination(message))?.probes ?? 0) > 0;
    return { ...(waitsLong && { after: Math.round(LONGEST_WAIT * (1 - this.#jitter)) }), ...failure, ...attempt.report(), jitter: this.#jitter };
  }

  /** A message was postponed, and waits in the conversation `handle`. */
  postponed(attempt: Attempt, message: Message, handle: string): void {
    const destination = attempt.results.get(message.messageId)?.destination ?? EVERYWHERE;
    if (this.backoffs.all.get(destination)?.isFailing) this.#postponed.set(destination, (this.#postponed.get(destination) ?? new Set<string>()).add(handle));
  }

  /** A reader has released a group, which may have more messages. */
  released(message: Message): void {
    const { conversationGroupId: group, queuingOrder } = message;
    for (const [destination, { ready, last }] of this.#groups) {
      const mayHaveMore = destination === this.#destination(message) || (last.get(group) ?? 0) > queuingOrder;
      if (mayHaveMore && !this.#isBlocked(destination)) ready.add(group);
    }
  }

  #isAllDown(): boolean { return this.backoffs.all.get(EVERYWHERE)?.isDown === true; }

  #destination(message: Message): string {
    return this.#isAllDown() ? EVERYWHERE : this.#destinationOf?.(message) ?? EVERYWHERE;
  }

  #blocked(): [string, Backoff][] {
    if (this.backoffs.all.size === 0 || Math.abs(Date.now() - this.#unreadableAt) < REFRESH) return [];
    if (this.#isAllDown()) return [[EVERYWHERE, this.backoffs.of(EVERYWHERE)]];
    if (this.#destinationOf === undefined) return [];
    return [...this.backoffs.all].filter(([, backoff]) => backoff.isDown || backoff.pauseLeft(this.backoffs.now()) > 0);
  }

  #isBlocked(destination: string): boolean { return this.#blocked().some(([other]) => other === destination); }

  /** The groups of the destinations that are not blocked. */
  #open(): Groups[] { return [...this.#groups].filter(([destination]) => !this.#isBlocked(destination)).map(([, groups]) => groups); }

  #probeIn(destination: string, backoff: Backoff, now: number): number {
    if (backoff.prober !== undefined || this.#exhausted.has(destination)) return Infinity;
    const forArrival = this.#groups.get(destination)?.arrival === undefined ? Infinity : Math.max(0, this.#arrivalProbedAt + ARRIVALS - now);
    return Math.min(backoff.probeIn(now), forArrival);
  }

  #isDue(destination: string, backoff: Backoff): boolean {
    const now = this.backoffs.now();
    return backoff.isDown && backoff.pauseLeft(now) === 0 && this.#probeIn(destination, backoff, now) === 0;
  }

  #groupsOf(destination: string): Groups {
    const groups = this.#groups.get(destination) ?? { ready: new Set(), busy: new Set(), behind: new Set(), last: new Map() };
    this.#groups.set(destination, groups);
    return groups;
  }

  #forget(): void {
    if (this.#cursor === undefined) return;
    this.#groups.clear();
    this.#listed.clear();
    this.#exhausted.clear();
    this.#cursor = undefined;
  }

  /** Lists the groups of the messages that were not read yet. Returns false if the queue can't be read: a plain receive then reports why. */
  async #update(): Promise<boolean> {
    if (this.#cursor !== undefined && !this.hasNews && Math.abs(Date.now() - this.#readAt) < REFRESH) return true;
    this.#hasNews = false;
    this.#hasChanged = false;
    this.#exhausted.clear();
    const open = this.#open();
    if (open.some(({ busy, behind }) => busy.size + behind.size > MOST_BUSY)) this.#forget();
    for (const { ready, busy } of open) {
      for (const group of busy) ready.add(group);
      busy.clear();
    }
    const after = this.#cursor;
    let cursor = after ?? 0;
    try {
      for await (const message of this.#views.select(this.#queue, { status: 1, ...(after !== undefined && { after }) })) {
        if (this.#isClosed) break;
        const { conversationGroupId: group, key, retryAt, lastError } = message;
        const destination = this.#destination(message);
        const groups = this.#groupsOf(destination);
        const first = this.#listed.get(group);
        if (after !== undefined && lastError === null) groups.arrival = group;
        if (key === null) groups.last.set(group, message.queuingOrder);
        if (key === null || first === undefined) (retryAt === null && !onHold.has(message) ? groups.ready : groups.busy).add(group);
        else if (first !== destination) groups.behind.add(group);
        this.#listed.set(group, first ?? destination);
        cursor = message.queuingOrder;
      }
      if (after !== undefined) await this.#relistBehind();
      return true;
    } catch {
      this.#unreadableAt = Date.now();
      return false;
    } finally {
      this.#cursor = cursor;
      this.#readAt = Date.now();
    }
  }

  /** Lists as ready the lanes whose first message is no longer for a blocked destination. */
  async #relistBehind(): Promise<void> {
    for (const { ready, behind } of this.#open()) {
      for (const group of behind) {
        const first = await this.#views.select(this.#queue, { status: 1, group, limit: 1 }).first();
        if (first === undefined) behind.delete(group);
        else if (!this.#isBlocked(this.#destination(first))) ready.add(group);
      }
    }
  }

  /** The first probe is the newest message. If only the oldest few are at fault, it succeeds, and the queue need not be read. */
  async #takeNewest(destination: string, receive: Receive): Promise<Message[]> {
    const newest = await this.#views.select(this.#queue, { status: 1, reverse: true }).first().catch(() => undefined);
    const isFit = newest !== undefined && newest.retryAt === null && !onHold.has(newest) && this.#destination(newest) === destination;
    return isFit ? this.#receiveFrom(newest.conversationGroupId, receive) : [];
  }

  /** Each probe takes another group, so that messages which always fail can't keep a destination down. */
  async #takeProbe(destination: string, backoff: Backoff, receive: Receive): Promise<Message[]> {
    const groups = this.#groupsOf(destination);
    const { arrival } = groups;
    groups.arrival = undefined;
    if (arrival !== undefined) {
      this.#arrivalProbedAt = this.backoffs.now();
      groups.ready.delete(arrival);
      const rows = await this.#receiveFrom(arrival, receive);
      if (rows.length > 0 && backoff.isDown) backoff.nextProbe = this.backoffs.now();
      if (rows.length > 0 || !this.#isDue(destination, backoff)) return rows;
    }
    const rows = await this.#sample(groups, backoff, receive);
    if (rows.length > 0) return rows;
    this.#forget();
    if (!await this.#update()) return [];
    const fresh = this.#groups.get(destination);
    // Without a message for it there is nothing to hold back.
    if (fresh === undefined) backoff.reset();
    const again = fresh === undefined ? [] : await this.#sample(fresh, backoff, receive);
    if (again.length === 0) this.#exhausted.add(destination);
    return again;
  }

  async #sample({ ready }: Groups, backoff: Backoff, receive: Receive): Promise<Message[]> {
    for (let misses = 0; misses < MISSES && ready.size > 0; misses += 1) {
      const group = [...ready][Math.floor(ready.size * (backoff.probes * GOLDEN_RATIO % 1))] as string;
      ready.delete(group);
      const rows = await this.#receiveFrom(group, receive);
      if (rows.length > 0) return rows;
    }
    return [];
  }

  async #takeOther(receive: Receive): Promise<Message[]> {
    for (const [destination, { ready, busy }] of this.#groups) {
      for (const group of ready) {
        if (this.#isBlocked(destination)) break;
        ready.delete(group);
        const rows = await this.#receiveFrom(group, receive, busy);
        if (rows.length > 0) return rows;
      }
    }
    return [];
  }

  async #receiveFrom(group: string, receive: Receive, busy?: Set<string>): Promise<Message[]> {
    try {
      const rows = await receive(group);
      if (rows.length === 0) busy?.add(group);
      return rows;
    } catch (error) {
      if ((error as { code?: unknown } | null)?.code === "GroupNotFound") {
        this.#listed.delete(group);
        return [];
      }
      // The group is in no list any more.
      this.#forget();
      throw error;
    }
  }
}

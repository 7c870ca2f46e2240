// Which message an activation takes next while a destination is down or has asked for a pause. backlog-state.ts has its states.
//
// Messages for that destination stay untouched, except for one probe at a time, so an outage costs no write per message. To reach the
// others, the queue is read once, its groups are listed by destination, and they are received by name.
import { Attempt, type Earlier } from "../client/attempt.js";
import { Backoffs, type Backoff } from "../client/backoff.js";
import { openRaw, type Core } from "../client/core.js";
import { EVERYWHERE } from "../util/attempts.js";
import { safely } from "../util/errors.js";
import type { Notice, RawAssessment, RawFailure } from "../wasm/raw.js";
import { BacklogHealth } from "./backlog-health.js";
import { transition, UNLISTED, type BacklogEvent, type Listed } from "./backlog-state.js";
import { Destinations } from "./destinations.js";
import { GroupIndex, isReceivable, type Groups } from "./group-index.js";
import type { PoolEvent } from "./pool-state.js";
import type { Views } from "../types/broker.js";
import type { Message } from "../types/messages.js";

/** The queue is read again after so many milliseconds without an event, because a hint from another tab can be lost. */
const REFRESH = 30_000;
/** A timer does not count the time for which the device has slept, so the clock is read this often. That needs no storage. */
const LONGEST_SLEEP = 4_000;
/** With more groups than this to ask again, reading the whole queue is cheaper. */
const MOST_BUSY = 16;
/** So many groups are asked for a probe before their list counts as outdated. */
const MISSES = 3;
/** Multiples of this spread evenly over [0, 1), so successive probes sample the whole backlog. */
const GOLDEN_RATIO = 0.618034;

/** Receives from one group, or from whichever is next. Gives nothing if the group is locked or waits. */
export type Receive = (group?: string) => Promise<Message[]>;

export class Backlog {
  readonly backoffs: Backoffs;
  readonly #core: Core;
  readonly #queue: string;
  readonly #views: Pick<Views, "select">;
  readonly #tellPool: (event: PoolEvent) => void;
  readonly #health: BacklogHealth;
  readonly #destinations = new Destinations();
  #state = UNLISTED;

  constructor(core: Core, queue: string, views: Pick<Views, "select">, tellPool: (event: PoolEvent) => void) {
    this.#tellPool = tellPool;
    this.#core = core;
    this.#queue = queue;
    this.#views = views;
    this.backoffs = new Backoffs(core, {
      queue,
      recovered: (handles) => this.#resume(handles),
      resumed: () => tellPool({ type: "recheck" }),
    });
    this.#health = new BacklogHealth(core, queue, this.backoffs);
  }

  get jitter(): number {
    return this.#health.jitter;
  }

  /** Whether some messages must be passed over. */
  get isRestricted(): boolean {
    return this.#blocked().length > 0;
  }

  /** Whether no destination is failing or paused, so that the next message in order may be taken without `take`. */
  get isHealthy(): boolean {
    return (
      this.#state.name !== "resuming" &&
      !this.isRestricted &&
      ![...this.backoffs.all.values()].some(({ isFailing }) => isFailing)
    );
  }

  /** Whether it is restricted, and `take` may find more than last time. */
  get hasNews(): boolean {
    const listed = this.#listed;
    if (!this.isRestricted) return false;
    if (listed === undefined || !this.#isIndexCurrent()) return true;
    if (listed.news !== "change") return listed.news === "work";
    // A change counts only when there is nothing else to take, so that handling many messages does not read the queue after each.
    const open = this.#open();
    return (
      open.every(({ ready }) => ready.size === 0) &&
      (listed.exhausted.length > 0 || open.some(({ busy, behind }) => busy.size + behind.size > 0))
    );
  }

  /** In how many milliseconds a probe is due or a pause ends; Infinity if only an event can change anything. */
  get dueIn(): number {
    return Math.min(
      ...this.#blocked().map(
        ([destination, backoff]) => this.backoffs.pauses.left(destination) || this.#probeIn(destination, backoff),
      ),
    );
  }

  /** For how many milliseconds the activation may sleep if no event comes. */
  get sleep(): number {
    return this.isRestricted ? Math.min(Math.ceil(this.dueIn), LONGEST_SLEEP) : 0;
  }

  /** Some context has committed. */
  notify({ queues, enqueued }: Notice): void {
    const isEnqueued = enqueued.includes(this.#queue);
    if (!isEnqueued && !queues.includes(this.#queue)) return;
    this.#dispatch({ type: isEnqueued ? "work" : "change" });
    this.#tellPool({ type: isEnqueued || this.hasNews ? "work" : "change" });
  }

  close(): void {
    this.#dispatch({ type: "close" });
    this.backoffs.close();
  }

  /** The next messages that may be tried now. Does not wait for any. */
  async take(receive: Receive): Promise<Message[]> {
    while (this.#state.name === "resuming") await this.#state.commit;
    const blocked = this.#blocked();
    if (!this.#isIndexCurrent()) this.#dispatch({ type: "outdated" });
    if (blocked.length === 0) return receive();
    for (const [destination, backoff] of blocked) {
      const rows =
        backoff.probes === 0 && !this.#listed && this.#isDue(destination, backoff)
          ? await this.#takeNewest(destination, receive)
          : [];
      if (rows.length > 0) return rows;
    }
    await this.#update();
    for (const [destination, backoff] of blocked) {
      const rows = this.#isDue(destination, backoff) ? await this.#takeProbe(destination, backoff, receive) : [];
      if (rows.length > 0) return rows;
    }
    return this.isRestricted ? this.#takeOther(receive) : receive();
  }

  /** Begins an attempt. If its destination is down and a probe is due, it is the probe. */
  begin(rows: Message[], earlier: Earlier): Attempt {
    const attempt = new Attempt(this.backoffs, this.#queue, rows, earlier);
    if (rows[0] !== undefined && this.isRestricted) attempt.claim(this.#destination(rows[0]));
    return attempt;
  }

  /** A message is done. */
  succeed(attempt: Attempt, message: Message): void {
    this.#learn(attempt, message, undefined);
    this.#health.noteUp(attempt, message);
  }

  #learn(attempt: Attempt, message: Message, failedAt: string | undefined): void {
    if (this.#destinations.note(attempt, message, failedAt)) this.#dispatch({ type: "outdated" });
  }

  /** The handler has failed. Returns the failure to store. `isLasting`: the activation will be there to end long waits when a probe succeeds. */
  fail(attempt: Attempt, message: Message, failure: RawFailure, isLasting: boolean): RawFailure & RawAssessment {
    const destination = this.#health.noteFailure(attempt, message, failure);
    this.#learn(attempt, message, destination);
    const oldest = this.#groups.get(destination)?.oldest;
    return this.#health.assess(attempt, message, failure, { destination, isLasting, oldest });
  }

  /** A message was postponed, or the batch that it is the first of. They wait in these conversations. */
  postponed(attempt: Attempt, message: Message, handles: string[]): void {
    const backoff = this.backoffs.all.get(attempt.destinations.get(message.messageId) ?? EVERYWHERE);
    if (backoff?.isFailing) for (const handle of handles) backoff.postponed.add(handle);
  }

  /** A reader has released a group, which may have more messages. */
  released(message: Message): void {
    const { conversationGroupId: group, queuingOrder } = message;
    // The attempt may have shown a destination that the index lacks.
    const own = this.#listed?.index.of(this.#destination(message));
    for (const [destination, { ready, last }] of this.#groups) {
      const mayHaveMore = ready === own?.ready || (last.get(group) ?? 0) > queuingOrder;
      if (mayHaveMore && !this.#isBlocked(destination)) ready.add(group);
    }
  }

  #dispatch(event: BacklogEvent): void {
    this.#state = transition(this.#state, event);
  }

  get #listed(): Listed | undefined {
    return this.#state.name === "listed" ? this.#state : undefined;
  }

  get #groups(): ReadonlyMap<string, Groups> {
    return this.#listed?.index.byDestination ?? new Map();
  }

  #resume(handles: string[]): void {
    // If this fails, they are retried at their own times.
    const resumed = (): void => this.#dispatch({ type: "resumed", commit });
    const commit: Promise<void> = Promise.resolve(safely(() => openRaw(this.#core).resumeConversations(handles))).then(
      resumed,
      resumed,
    );
    this.#dispatch({ type: "resume", commit });
  }

  #isRecent(at: number): boolean {
    return this.backoffs.clock.monotonic() - at < REFRESH;
  }

  #isIndexCurrent(): boolean {
    const [then, now] = [this.#listed?.index.blocked, this.#blocked()];
    return now.length > 0 && then?.length === now.length && now.every(([destination]) => then.includes(destination));
  }

  #isAllDown(): boolean {
    return this.backoffs.all.get(EVERYWHERE)?.isDown === true;
  }

  #destination(message: Message): string {
    return this.#destinations.of(message, this.#isAllDown());
  }

  #blocked(): [string, Backoff][] {
    if (this.#state.name === "unreadable" && this.#isRecent(this.#state.at)) return [];
    const { all, hasRequests, pauses } = this.backoffs;
    return [...all].filter(([destination, { isDown }]) => isDown || (hasRequests && pauses.left(destination) > 0));
  }

  #isBlocked(destination: string): boolean {
    return this.#blocked().some(([other]) => other === destination);
  }

  /** The groups of the destinations that are not blocked. */
  #open(): Groups[] {
    return [...this.#groups].filter(([destination]) => !this.#isBlocked(destination)).map(([, groups]) => groups);
  }

  #probeIn(destination: string, backoff: Backoff): number {
    if (backoff.prober !== undefined || this.#listed?.exhausted.includes(destination)) return Infinity;
    return Math.min(
      backoff.probeIn,
      this.#groups.get(destination)?.arrival === undefined ? Infinity : backoff.earlyProbeIn,
    );
  }

  #isDue(destination: string, backoff: Backoff): boolean {
    return backoff.isDown && this.backoffs.pauses.left(destination) === 0 && this.#probeIn(destination, backoff) === 0;
  }

  /** Brings the index up to date. */
  async #update(): Promise<void> {
    const listed = this.#listed;
    if (listed && !this.hasNews && this.#isRecent(listed.at)) return;
    const open = this.#open();
    if (open.some(({ busy, behind }) => busy.size + behind.size > MOST_BUSY)) {
      // Each handled message may release a blocked one, so the listed groups go before the queue is read again.
      const canWait = listed && this.#isRecent(listed.at) && open.some(({ ready }) => ready.size > 0);
      return canWait ? undefined : this.#read(undefined, []);
    }
    for (const { ready, busy } of open) {
      for (const group of busy) ready.add(group);
      busy.clear();
    }
    return this.#read(listed?.index, []);
  }

  /** Adds the messages that `known` lacks. Without it, reads the whole queue into a new index. */
  async #read(known: GroupIndex | undefined, exhausted: readonly string[]): Promise<void> {
    const index = known ?? new GroupIndex(this.#blocked().map(([destination]) => destination));
    const at = this.backoffs.clock.monotonic();
    this.#dispatch({ type: "read", index, at, exhausted });
    try {
      for await (const message of this.#views.select(this.#queue, {
        status: 1,
        ...(index.cursor !== undefined && { after: index.cursor }),
      })) {
        if (!this.#listed) return;
        index.add(message, this.#destination(message), known !== undefined);
      }
      if (known) await this.#relistBehind();
    } catch {
      this.#dispatch({ type: "read-failed", at });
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
    const newest = await this.#views
      .select(this.#queue, { status: 1, reverse: true })
      .first()
      .catch(() => undefined);
    const isFit = newest !== undefined && isReceivable(newest) && this.#destination(newest) === destination;
    return isFit ? this.#receiveFrom(newest.conversationGroupId, receive) : [];
  }

  /** Each probe takes another group, so that messages which always fail can't keep a destination down. */
  async #takeProbe(destination: string, backoff: Backoff, receive: Receive): Promise<Message[]> {
    const groups = this.#listed?.index.of(destination);
    if (groups === undefined) return [];
    const { arrival } = groups;
    groups.arrival = undefined;
    if (arrival !== undefined) {
      groups.ready.delete(arrival);
      const rows = await this.#receiveFrom(arrival, receive);
      if (rows.length > 0) backoff.probeEarly();
      if (rows.length > 0 || !this.#isDue(destination, backoff)) return rows;
    }
    const rows = await this.#sample(groups, backoff, receive);
    if (rows.length > 0) return rows;
    // Two exhausted destinations would otherwise make each other read the queue without end.
    await this.#read(undefined, this.#listed?.news === "none" ? this.#listed.exhausted : []);
    if (!this.#listed) return [];
    const fresh = this.#groups.get(destination);
    // Without a message for it there is nothing to hold back.
    if (fresh === undefined) backoff.reset();
    const again = fresh === undefined ? [] : await this.#sample(fresh, backoff, receive);
    if (again.length === 0) this.#dispatch({ type: "exhausted", destination });
    return again;
  }

  async #sample({ ready, oldest }: Groups, backoff: Backoff, receive: Receive): Promise<Message[]> {
    // If the others wait for the oldest message, no other probe can succeed.
    if (oldest !== undefined && backoff.mayAwaitEarlier && backoff.probes % 2 === 1) {
      const rows = await this.#receiveFrom(oldest, receive);
      if (rows.length > 0) return rows;
    }
    for (let misses = 0; misses < MISSES && ready.size > 0; misses += 1) {
      const group = [...ready][Math.floor(ready.size * ((backoff.probes * GOLDEN_RATIO) % 1))] as string;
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
        this.#listed?.index.remove(group);
        return [];
      }
      // The group is in no list any more.
      this.#dispatch({ type: "outdated" });
      throw error;
    }
  }
}

// Early attempts: until the engine is ready, the page sends the oldest queued request of each key under a lease.
// After that, it sends only those for which the engine has no room.
import { MOST_AT_ONCE } from "../http/gates.js";
import { timeLimit } from "../http/settings.js";
import { notYet, SIGNED_OUT } from "../util/failures.js";
import { uuid } from "../../shared/uuid.js";
import { doubled } from "../../shared/waiting.js";
import { attempt, type Outgoing } from "./attempt.js";
import { conclude, isForEngine } from "./conclude.js";
import type { EngineLoader } from "./engine-loader.js";
import type { Host } from "./host.js";
import { isLive, leaseLength } from "./leases.js";
import { isBacklog, isFailed, isLeased, type Listed, pauseLeft, sizeOf } from "./record.js";
import { supersede } from "./supersede.js";

/** Milliseconds from one attempt to the next. The wait doubles up to the longest. */
const FIRST_WAIT = 1_000;
const LONGEST_WAIT = 10_000;

const lastAttemptOf = ({ id, tries }: Listed): string => id + tries;
const originOf = ({ request }: Listed): string => new URL(request.url).origin;

export class EarlyAttempts {
  readonly #host: Host;
  readonly #loader: EngineLoader;
  readonly #running = new Set<string>();
  /** What `endWaits` has asked of the next list. */
  #toEnd: "waits" | "pauses" | undefined;
  /**
   * When this page first saw each attempt, by `performance.now()`, because an application's tests may stop `Date`.
   * -Infinity ends the wait after that attempt.
   */
  #seenAt = new Map<string, number>();
  /** The attempts whose pauses were ended. */
  #endedPauses = new Set<string>();
  /** After a failure of the storage, no attempt begins before this time by `performance.now()`. */
  #resumeAt = 0;

  constructor(host: Host, loader: EngineLoader) {
    this.#host = host;
    this.#loader = loader;
  }

  /** `pauses`: also those that servers have asked for. */
  endWaits(pauses?: boolean): void {
    this.#toEnd = pauses ? "pauses" : (this.#toEnd ?? "waits");
  }

  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** Whether the engine is missing, or does not take the request. */
  readonly lacksEngine = ({ key }: Listed): boolean => this.#loader.engine?.hasRefused(key) ?? true;

  canSend(record: Listed): boolean {
    return this.#isSendable(record) && this.lacksEngine(record) && !this.#isForEngine;
  }

  get #isForEngine(): boolean {
    return isForEngine(this.#host.settings) && !this.#host.attemptForm;
  }

  /** `attemptForm` also judges a stored answer. */
  #isSendable(record: Listed): boolean {
    const { phase, answer, isDone } = record;
    return phase === "queued" && (isDone || !answer || (this.#host.attemptForm !== undefined && !isFailed(record)));
  }

  /** Whether no early attempt will send the request soon. */
  readonly needsEngine = (record: Listed): boolean =>
    isBacklog(record) &&
    (this.#isForEngine || (!isLeased(record) && (!this.#isSendable(record) || this.#pauseLeft(record) > LONGEST_WAIT)));

  /** Takes all the records, begins the attempts that are due, and returns whether there are any. */
  start(records: Listed[]): boolean {
    const { closed, left } = this.#host;
    const seenAt = (id: string): number => (this.#toEnd ? -Infinity : (this.#seenAt.get(id) ?? performance.now()));
    this.#seenAt = new Map(records.map(lastAttemptOf).map((id) => [id, seenAt(id)]));
    if (this.#toEnd === "pauses")
      this.#endedPauses = new Set(records.filter(({ retryAfter }) => retryAfter).map(lastAttemptOf));
    this.#toEnd = undefined;
    if (this.#isForEngine || closed.aborted || left.aborted) return false;
    const due = performance.now() < this.#resumeAt ? [] : this.#due(records);
    for (const record of due) void this.#run(record);
    return due.length > 0;
  }

  #due(records: Listed[]): Listed[] {
    const paused = new Set(records.filter((record) => this.#pauseLeft(record) > 0).map(originOf));
    const firstOfLane = new Map<string | undefined, Listed>();
    for (const record of records) if (!firstOfLane.has(record.lane)) firstOfLane.set(record.lane, record);
    // While a request was failed, a later one of its lane may have begun.
    for (const { lane } of records.filter(isLeased)) if (firstOfLane.get(lane)?.failure) firstOfLane.delete(lane);
    const free = [...firstOfLane.values()].filter(
      (record) => this.canSend(record) && !this.#running.has(record.id) && !paused.has(originOf(record)),
    );
    // A failed attempt counts toward the limit during its wait, so an outage costs few requests however many keys there are.
    const taken = this.#running.size + free.filter((record) => record.tries && this.#isWaiting(record)).length;
    return free
      .filter((record) => !this.#isWaiting(record))
      .sort((one, other) => (one.tries ?? 0) - (other.tries ?? 0))
      .slice(0, Math.max(0, MOST_AT_ONCE - taken));
  }

  #isWaiting(record: Listed): boolean {
    const { tries = 0, triedAt = 0 } = record;
    const seenFor = performance.now() - (this.#seenAt.get(lastAttemptOf(record)) ?? 0);
    return Math.max(seenFor, Math.abs(Date.now() - triedAt)) < doubled(FIRST_WAIT, tries, LONGEST_WAIT);
  }

  #pauseLeft(record: Listed): number {
    return this.#endedPauses.has(lastAttemptOf(record)) ? 0 : pauseLeft(record);
  }

  async #run(record: Listed): Promise<void> {
    const { store, closed } = this.#host;
    const abort = new AbortController();
    const over = new AbortController();
    closed.addEventListener("abort", () => abort.abort(), { signal: over.signal });
    this.#running.add(record.id);
    const isStuck = await this.#attempt(record, abort, over.signal).catch((): boolean => {
      this.#resumeAt = performance.now() + FIRST_WAIT;
      return true;
    });
    this.#running.delete(record.id);
    abort.abort();
    over.abort();
    if (closed.aborted) return store.disconnect();
    // The download begins only now, so that it does not get the link first when that returns.
    if (isStuck) this.#loader.loadIfDue();
    store.cache.notify();
    this.start(await store.list().catch(() => []));
  }

  /** Resolves with whether the request has failed repeatedly. */
  async #attempt(seen: Listed, abort: AbortController, over: AbortSignal): Promise<boolean> {
    const { store, left, settings, attemptForm } = this.#host;
    if (seen.isDone) return store.finish(seen).then(() => false);
    const leaseId = uuid();
    const tries = (seen.tries ?? 0) + 1;
    const [stored = seen.request, hasLock] = await Promise.all([
      store.requestOf(seen),
      store.leases.hold(leaseId, left, over),
    ]);
    const ms = leaseLength(timeLimit(settings, sizeOf(stored)), hasLock);
    const lease = { id: leaseId, since: Date.now(), ms, hasLock, queuedAt: 0 };
    const began = performance.now();
    const past = await store.claim(seen, { lease, tries, mayBeApplied: true, retryAfter: undefined });
    if (past === undefined) return false;

    const checkUser = async (): Promise<void> => {
      if (await store.isSignedOut()) throw notYet("signIn", SIGNED_OUT);
    };
    const { url, method, headers } = stored;
    const request = new Request(url, { method, headers });
    const outgoing: Outgoing = {
      id: seen.id,
      request,
      init: {},
      settings: { ...settings, checkUser, presume: store.users.presume },
      left,
      abort,
      retryKey: past.failure?.["HttpRetryKey"],
    };
    const leased = { ...past, lease, tries };
    const maySend = (): boolean => !left.aborted && isLive(lease, began);
    // The lease ends when the page is left.
    if (attemptForm) left.addEventListener("abort", () => abort.abort(), { signal: over });
    const conclusion = attemptForm
      ? await attemptForm(outgoing.settings, past, stored, left.aborted ? left : abort.signal)
      : await conclude(settings, leased, await attempt(outgoing, stored, maySend, past), past.mayBeApplied);
    if (conclusion.isDone) await supersede(this.#host, past).catch(() => {});
    await store.update(leased, conclusion);
    return tries > 1 && !conclusion.isDone;
  }
}

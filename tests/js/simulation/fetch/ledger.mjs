// What these runs add to the ledger.
import { Change, isSuccess, mayBeCancelled, precedes } from "../ledger.mjs";

/** @import { Tab } from "../browser/tab.mjs" */
/** @import { Attempt } from "../ledger.mjs" */
/** @import { FetchWorld } from "./world.mjs" */

/**
 * @typedef {object} Span A time in which a tab was frozen, its transaction blocked others, or it ran `retry` or `flush`.
 * @property {"frozen" | "blocking" | "hurrying"} kind
 * @property {Tab} tab
 * @property {number} beganAt
 * @property {number} endedAt
 */

/** Milliseconds in which a tab stores what it has learned, and the others read that. */
export const BRIEFLY = 2_000;

/** One call of `fetch`. It also has the facts `tab` and `body`. */
export class Write extends Change {
  /** @type {"queued" | "answered" | "rejected" | undefined} What its caller got. */
  result;
  settledAt = Infinity;
  /** It was sent as by plain `fetch`. */
  isUnstored = false;
  /** @type {AbortSignal | undefined} That of the Request which the entry has made of the call. */
  requestSignal;
  /** A `flush` has given 0 since it was stored. */
  isFlushed = false;
  /** @type {Set<Tab>} The tabs whose `unsent` has had it. */
  listedIn = new Set();
}

/** @type {<T>(world: FetchWorld, kind: Span["kind"], tab: Tab, work: Promise<T>) => Promise<T>} */
export const during = ({ spans, clock }, kind, tab, work) => {
  const span = { kind, tab, beganAt: clock.now, endedAt: Infinity };
  spans.push(span);
  return work.finally(() => {
    span.endedAt = clock.now;
  });
};

/** @type {(world: FetchWorld, kind: Span["kind"], since: number, tab?: Tab) => boolean} */
export const was = ({ spans }, kind, since, tab) =>
  spans.some((span) => span.kind === kind && span.endedAt >= since && span.tab === (tab ?? span.tab));

/** @type {(world: FetchWorld, since: number) => boolean} */
export const wasBlocked = (world, since) => world.storage.blockers.size > 0 || was(world, "blocking", since);

/** @type {(world: FetchWorld, since: number) => boolean} */
export const hadBadStorage = (world, since) => world.fullUntil >= since || wasBlocked(world, since);

/** @type {(world: FetchWorld, tab: Tab, since: number) => boolean} Whether it has been able to run and to read all that time. */
export const wasFree = (world, tab, since) => !was(world, "frozen", since, tab) && !wasBlocked(world, since);

/** @type {(world: FetchWorld, since: number) => boolean} */
export const hasJumped = ({ jumps }, since) => jumps.some((at) => at >= since);

/** @type {(attempt: Attempt) => boolean} Only that attempt has the caller's `Authorization`. */
export const isDirect = ({ init }) => new Headers(init.headers).get("authorization") === "caller";

/** @type {(attempt: Attempt) => boolean} Whether it is direct or early. The engine does not pass `keepalive`. */
export const hasLease = ({ init }) => "keepalive" in init;

/** @type {(world: FetchWorld, attempt: Attempt) => number} The earliest start of its lease. A tab may be held up between that and the sending. */
export const leasedAt = ({ spans }, attempt) => {
  if (isDirect(attempt)) return attempt.change.madeAt;
  let at = attempt.beganAt - BRIEFLY;
  for (const { kind, beganAt, endedAt } of spans.toReversed())
    if (kind === "frozen" && endedAt >= at) at = Math.min(at, beganAt - BRIEFLY);
  return at;
};

/** @type {(world: FetchWorld) => number} The default of `timeout`. */
export const timeoutOf = ({ settings }) => Math.max(30_000, settings.wait);

/** @type {(world: FetchWorld, writes: Write[]) => number} */
export const transferTime = ({ settings }, writes) =>
  writes.reduce((sum, { bytes }) => sum + bytes / settings.bytesPerMs + settings.roundTrip, 0);

/** @type {(world: FetchWorld, attempt: Attempt) => boolean} Whether the engine began it on full storage. */
const beganFull = ({ fullUntil }, attempt) => !hasLease(attempt) && fullUntil >= attempt.beganAt - BRIEFLY;

/** @type {(world: FetchWorld, attempt: Attempt) => boolean} Without Web Locks the engine stores its lock, and goes on if there is no room. */
export const mayLackLock = (world, attempt) => !world.settings.hasLocks && beganFull(world, attempt);

/** @type {(world: FetchWorld, attempt: Attempt) => boolean} The mark of a running attempt takes its room from the reserve, and counts only with a lock. */
export const mayLackMark = (world, attempt) =>
  mayLackLock(world, attempt) || (world.storage.hasSpentReserve && beganFull(world, attempt));

/** @type {(attempt: Attempt) => boolean} Whether its answer is one for the caller. */
export const isFinal = (attempt) =>
  isDirect(attempt) && attempt.answer !== undefined && ![408, 429, 502, 503, 504].includes(attempt.answer.status);

/** @type {(write: Write) => boolean} Whether it must still be stored. */
export const isOwed = (write) =>
  write.storedAt < Infinity &&
  !mayBeCancelled(write) &&
  !write.attempts.some((attempt) => isSuccess(attempt) || (isFinal(attempt) && write.result !== "queued"));

/** @type {(world: FetchWorld, one: Write, other: Write) => boolean} Calls of different tabs have an order only once the first is stored. */
export const isBefore = ({ changes }, one, other) =>
  precedes(one, other) ||
  (one.options.key === other.options.key && one.tab === other.tab && changes.indexOf(one) < changes.indexOf(other));

/** @type {(world: FetchWorld, write: Write) => void} */
export const noteStored = ({ clock }, write) => {
  write.storedAt = Math.min(write.storedAt, clock.now);
};

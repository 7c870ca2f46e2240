// What happened to each request, as seen from outside the package, and what follows from that. Times are those of `Clock.now`.

/** @import { Outcome } from "../../../pkg/src/broker/index.js" */
/** @import { Tab } from "./browser/tab.mjs" */
/** @import { Answer } from "./server.mjs" */
/** @import { World } from "./world.mjs" */

/**
 * @typedef {object} Attempt One call of `fetch`.
 * @property {Change} change
 * @property {Tab} tab
 * @property {RequestInit} init
 * @property {string} key the idempotency key
 * @property {number} beganAt
 * @property {number} [endedAt]
 * @property {"answer" | "network error" | "timeout" | "cancel" | "closed tab"} [end]
 * @property {Answer} [answer] if the tab got it
 * @property {boolean[]} onLine `navigator.onLine` before and after it
 */

/**
 * @typedef {object} Call A call of `cancel` or `retryNow`.
 * @property {number} beganAt
 * @property {number} endedAt
 * @property {number} [count] absent while its effect is unknown
 * @property {boolean} running it has that option
 * @property {boolean} isById its filter is a `messageId`
 * @property {boolean} [hasResolved]
 */

/** Milliseconds in which a handler in any tab learns that its message was cancelled. */
export const NOTICE = 1_000;

/** One request of the user's. */
export class Change {
  /** @type {string | undefined} */
  messageId;
  /** When it was first known to be stored. */
  storedAt = Infinity;
  /** Its `enqueue` rejected, or its staging transaction aborted. */
  isRefused = false;
  /** When it was first known to have been enqueued, or to have left the staging store. */
  enteredAt = Infinity;
  /** @type {string[]} The keys in its `after`. No two queues have the same key. */
  after = [];
  /** @type {Outcome | undefined} The first final one that was read. */
  outcome;
  /** A `cancel` of this message alone has counted it. */
  isCancelled = false;
  /** A handler has run for it, and has ended before `fetch`. */
  hasLackedToken = false;
  /** How often the server has applied it. */
  applied = 0;
  /** The last `loaded` that a handler has reported. */
  loaded = 0;
  /** @type {Attempt[]} */
  attempts = [];
  /** @type {Call[]} */
  cancels = [];
  /** @type {Call[]} */
  retries = [];
  /** @type {Change[]} If it could not be stored: the changes that its tab could not know of when it sent it. */
  unknown = [];

  /**
   * @param {{name: string, queue: string, url: string, method: string, bytes: number, madeAt: number, isStaged: boolean, after: string[],
   *   options: {key: string, delay?: number, replace?: boolean, after?: unknown}}} facts
   */
  constructor(facts) {
    Object.assign(this, facts);
  }
}

/** @type {(world: World, change: Change) => void} A staged change enters its queue after those that were staged for that queue before it. */
export const noteEntry = ({ changes, clock }, change) => {
  const earlier = changes
    .slice(0, changes.indexOf(change))
    .filter(({ isStaged, queue }) => isStaged && change.isStaged && queue === change.queue);
  for (const each of [...earlier, change]) each.enteredAt = Math.min(each.enteredAt, clock.now);
};

/** @type {(one: Change, other: Change) => boolean} */
export const precedes = (one, other) =>
  one.options.key === other.options.key && one.storedAt < other.madeAt && !other.unknown.includes(one);

/** @type {(one: Change, other: Change) => boolean} */
export const mayReplace = (one, other) =>
  one !== other && Boolean(one.options.replace) && one.options.key === other.options.key && !precedes(one, other);

/** @type {(child: Change, parent: Change) => boolean} Whether it must wait while the parent is pending. `enqueue` does not see staged messages. */
export const awaits = (child, parent) =>
  child.after.includes(parent.options.key) &&
  parent.storedAt < child.madeAt &&
  (child.isStaged || parent.enteredAt < child.madeAt);

/** @type {(world: World, child: Change, parent: Change) => boolean} Either may have taken the place of another change. */
export const mayAwait = ({ changes }, child, parent) =>
  child !== parent &&
  changes.some(
    (named) =>
      (named === child || mayReplace(child, named)) &&
      named.after.includes(parent.options.key) &&
      (parent.madeAt <= named.enteredAt || parent.options.replace),
  );

/** @type {(attempt: Attempt) => boolean} */
export const isSuccess = ({ answer }) => answer?.status < 300 && !answer.isPage && !answer.isCut;

/** @type {(attempt: Attempt) => boolean} */
export const isDirect4xx = ({ answer }) => answer?.status >= 400 && answer.status < 500 && !answer.redirect;

/** @type {(attempt: Attempt) => boolean} */
export const seemsUnsent = ({ end, onLine }) => end === "network error" && !onLine.includes(true);

/** @type {(attempt: Attempt) => boolean} */
export const isConflict = ({ answer }) => answer?.status === 409 && !answer.retryAfter;

/** @type {(attempt: Attempt) => boolean} Whether it must set `mayBeApplied`. */
export const isAmbiguous = (attempt) => {
  const { end, answer } = attempt;
  if (isConflict(attempt)) return false;
  return answer
    ? answer.status >= 500 || Boolean(answer.redirect || answer.isCut) || [409, 423].includes(answer.status)
    : end !== undefined && !seemsUnsent(attempt);
};

/** @type {(attempt: Attempt) => boolean} Whether it may count for `maxServerFailures`. */
export const isServerFailure = ({ end, answer, onLine }) =>
  onLine.includes(true) && (answer ? answer.status >= 500 && !answer.retryAfter : end !== undefined);

/** @type {(world: World, change: Change) => boolean} */
export const mayHaveFailed = ({ settings, jumps }, { attempts }) =>
  attempts.some(({ answer }) => answer?.redirect || [400, 422].includes(answer?.status)) ||
  attempts.some(isConflict) ||
  attempts.filter(isServerFailure).length >= settings.maxServerFailures ||
  // These are retried for an hour by the device's clock.
  attempts.some(
    ({ answer, beganAt }) => [403, 409, 419, 423].includes(answer?.status) && jumps.some((at) => at > beganAt),
  );

/** @type {(world: World, change: Change) => boolean} Whether so many requests have failed that its origin may back off as a whole. */
export const mayBeDown = ({ changes }, { url }) =>
  changes.filter(
    (other) =>
      new URL(other.url).origin === new URL(url).origin &&
      !other.attempts.every((one) => isSuccess(one) || one.end === "cancel"),
  ).length >= 5;

/** @type {(call: Call) => boolean} A cancel does not count a running message, but makes its attempt the last. */
export const mayHaveCancelled = ({ count, hasResolved }) => count !== 0 || hasResolved === true;

/** @type {(change: Change) => boolean} */
export const mayBeCancelled = ({ cancels }) => cancels.some(mayHaveCancelled);

/** @type {(change: Change) => boolean} Whether it may have been cancelled with `running: true`. */
export const mayBeStopped = ({ cancels }) => cancels.some(({ running, count }) => running && count !== 0);

/** @type {(call: Call, change: Change) => boolean} A staged change may enter its queue before anybody sees it there. */
const hasReached = ({ beganAt, isById, count }, { enteredAt }) => enteredAt < beganAt || (isById && count > 0);

/** @type {(change: Change, isMeant?: (call: Call) => boolean) => number} Since when it is done or cancelled, because `running: true` leaves nothing. */
export const stoppedAt = (change, isMeant = () => true) =>
  Math.min(
    ...change.cancels
      .filter((call) => call.running && call.hasResolved && hasReached(call, change) && isMeant(call))
      .map(({ endedAt }) => endedAt),
  );

/** @type {(world: World, attempt: Attempt) => boolean} Full storage can take no mark, and a jump of the clock can end a lease. */
export const mustBeHeld = ({ fullUntil, settings, jumps }, { beganAt }) =>
  beganAt > 1_000 + Math.max(fullUntil, ...(settings.hasLocks ? [] : jumps));

/** @type {(world: World, change: Change) => boolean} Whether the later changes of its key wait for it. */
export const keepsItsPlace = (world, change) =>
  !change.options.delay && (world.settings.policy === "hold" || !mayHaveFailed(world, change));

/** @type {(error: string | null) => boolean} */
export const isDependencyCancelled = (error) => /(^|The last failure: )DependencyCancelled/.test(error);

/** @type {(world: World, change: Change, error: string | null) => boolean} */
export const mayHaveFailedWith = (world, change, error) =>
  isDependencyCancelled(error)
    ? world.changes.some((parent) => mayAwait(world, change, parent) && mayBeCancelled(parent))
    : mayHaveFailed(world, change);

/** @type {(change: Change) => boolean} */
const mayHaveEntered = (change) =>
  !change.isRefused && (!change.isStaged || change.enteredAt < Infinity || mayBeCancelled(change));

/** @type {(world: World, change: Change) => boolean} Whether it has a reason to leave `pending`. */
export const mayBeGone = ({ changes }, change) =>
  change.applied > 0 ||
  mayBeCancelled(change) ||
  changes.some((other) => mayReplace(other, change) && mayHaveEntered(other));

/** @type {(attempt: Attempt) => string} */
export const endOf = ({ end = "running", answer }) =>
  answer
    ? `${answer.redirect ? `redirect to ${answer.redirect} ` : ""}${answer.status}${answer.isPage ? " page" : ""}${answer.isCut ? " cut off" : ""}` +
      `${answer.retryAfter ? ` Retry-After ${answer.retryAfter}` : ""}`
    : end;

/** @type {(change: Change) => string} */
export const describe = ({ name, method, attempts }) =>
  `${method} ${name} [${attempts.length > 5 ? `${attempts.length - 5} more, ` : ""}${attempts.slice(-5).map(endOf).join(", ")}]`;

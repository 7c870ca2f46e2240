// What happened to each request, as seen from outside the package, and what follows from that. Times are those of `Clock.now`.

/** @import { Tab } from "./browser/tab.mjs" */
/** @import { Answer } from "./server.mjs" */
/** @import { World } from "./world.mjs" */

/**
 * @typedef {object} Attempt One call of `fetch`.
 * @property {Change} change
 * @property {Tab} tab
 * @property {string} key the idempotency key
 * @property {number} beganAt
 * @property {number} [endedAt]
 * @property {"answer" | "network error" | "timeout" | "closed tab"} [end]
 * @property {Answer} [answer] if the tab got it
 * @property {boolean[]} onLine `navigator.onLine` before and after it
 */

/** @typedef {{endedAt: number, count?: number}} Call A call of `cancel` or `retryNow`. It has no count while its effect is unknown. */

/** One request of the user's. */
export class Change {
  /** @type {string | undefined} */
  messageId;
  /** When it was first known to be stored. */
  storedAt = Infinity;
  /** Its `enqueue` rejected, or its staging transaction aborted. */
  isRefused = false;
  /** It has been in `pending`, or has left the staging store. */
  hasEntered = false;
  /** A `cancel` of this message alone has counted it. */
  isCancelled = false;
  /** How often the server has applied it. */
  applied = 0;
  /** @type {Attempt[]} */
  attempts = [];
  /** @type {Call[]} */
  cancels = [];
  /** @type {Call[]} */
  retries = [];

  /** @param {{name: string, url: string, method: string, bytes: number, madeAt: number, isStaged: boolean, options: {key: string, delay?: number, replace?: boolean}}} facts */
  constructor(facts) {
    Object.assign(this, facts);
  }
}

/** @type {(world: World, change: Change) => void} A staged change enters its queue after those that were staged before it. */
export const noteEntry = ({ changes }, change) => {
  change.hasEntered = true;
  for (const earlier of changes.slice(0, changes.indexOf(change))) earlier.hasEntered ||= earlier.isStaged && change.isStaged;
};

/** @type {(one: Change, other: Change) => boolean} */
export const precedes = (one, other) => one.options.key === other.options.key && one.storedAt < other.madeAt;

/** @type {(attempt: Attempt) => boolean} */
export const isSuccess = ({ answer }) => answer?.status < 300 && !answer.isPage;

/** @type {(attempt: Attempt) => boolean} */
export const isDirect4xx = ({ answer }) => answer?.status >= 400 && answer.status < 500 && !answer.redirect;

/** @type {(attempt: Attempt) => boolean} */
export const seemsUnsent = ({ end, onLine }) => end === "network error" && !onLine.includes(true);

/** @type {(attempt: Attempt) => boolean} Whether it must set `mayBeApplied`. */
export const isAmbiguous = (attempt) => {
  const { end, answer } = attempt;
  return answer ? answer.status >= 500 || Boolean(answer.redirect) || [409, 423].includes(answer.status) : end !== undefined && !seemsUnsent(attempt);
};

/** @type {(attempt: Attempt) => boolean} Whether it may count for `maxServerFailures`. */
export const isServerFailure = ({ end, answer, onLine }) => onLine.includes(true) && (answer ? answer.status >= 500 && !answer.retryAfter : end !== undefined);

/** @type {(world: World, change: Change) => boolean} */
export const mayHaveFailed = ({ settings, jumps }, { attempts }) => attempts.some(({ answer }) => answer?.redirect || [400, 422].includes(answer?.status))
  || attempts.filter(isServerFailure).length >= settings.maxServerFailures
  // These are retried for an hour by the device's clock.
  || attempts.some(({ answer, beganAt }) => [409, 423].includes(answer?.status) && jumps.some((at) => at > beganAt));

/** @type {(world: World, change: Change) => boolean} Whether so many requests have failed that its origin may back off as a whole. */
export const mayBeDown = ({ changes }, { url }) =>
  changes.filter((other) => new URL(other.url).origin === new URL(url).origin && !other.attempts.every(isSuccess)).length >= 5;

/** @type {(change: Change) => boolean} */
const mayBeCancelled = ({ cancels }) => cancels.some(({ count }) => count !== 0);

/** @type {(change: Change) => boolean} */
const mayHaveEntered = (change) => !change.isRefused && (!change.isStaged || change.hasEntered || mayBeCancelled(change));

/** @type {(world: World, change: Change) => boolean} Whether it has a reason to leave `pending`. */
export const mayBeGone = ({ changes }, change) => change.applied > 0 || mayBeCancelled(change)
  || changes.some((other) => other !== change && other.options.replace && other.options.key === change.options.key && !precedes(other, change) && mayHaveEntered(other));

/** @type {(attempt: Attempt) => string} */
export const endOf = ({ end = "running", answer }) => (answer
  ? `${answer.redirect ? `redirect to ${answer.redirect} ` : ""}${answer.status}${answer.isPage ? " page" : ""}${answer.retryAfter ? ` Retry-After ${answer.retryAfter}` : ""}`
  : end);

/** @type {(change: Change) => string} */
export const describe = ({ name, method, attempts }) => `${method} ${name} [${attempts.length > 5 ? `${attempts.length - 5} more, ` : ""}${attempts.slice(-5).map(endOf).join(", ")}]`;

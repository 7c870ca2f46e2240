// Each message gets one final outcome, which says what has happened to it, and is the same wherever it is read.
import { isDeepStrictEqual } from "node:util";
import {
  describe,
  isAmbiguous,
  isSuccess,
  mayBeCancelled,
  mayBeStopped,
  mayHaveFailedWith,
  mayReplace,
} from "../ledger.mjs";
import { contentOf } from "../server.mjs";

/** @import { Outcome } from "../../../../pkg/src/broker/index.js" */
/** @import { App } from "../app.mjs" */
/** @import { Change } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */
/** @import { Row } from "./observer.mjs" */

/** @type {(world: World, id: string) => Change[]} The id of a change stays unknown if its tab closes during `enqueue`, and nobody sees it. */
const candidatesFor = ({ changes, changeWith }, id) =>
  changeWith(id) ? [changeWith(id)] : changes.filter(({ messageId }) => messageId === undefined);

/** @type {Record<Outcome["state"], (world: World, change: Change, outcome: Outcome) => boolean>} */
const IS_POSSIBLE = {
  done: (_, { url, attempts, isCancelled }, { result }) =>
    !isCancelled &&
    attempts.some((attempt) => isSuccess(attempt) && isDeepStrictEqual(result, contentOf(url, attempt.answer))),
  failed: (world, change, { error }) => mayHaveFailedWith(world, change, error),
  cancelled({ apps, jumps, fullUntil }, change, { mayBeApplied }) {
    if (!mayBeCancelled(change)) return false;
    if (!mayBeApplied) return !change.attempts.some((attempt) => isAmbiguous(attempt) || isSuccess(attempt));
    // A handler that was cut off may have sent it, for all that the broker knows.
    return (
      change.attempts.length > 0 ||
      mayBeStopped(change) ||
      apps.some(({ tab }) => tab.isClosed) ||
      jumps.length > 0 ||
      fullUntil > 0
    );
  },
  replaced: (world, change, { by }) =>
    !change.isCancelled && candidatesFor(world, by).some((other) => mayReplace(other, change)),
};

export class Outcomes {
  /** @type {Outcome[]} */
  #listed = [];
  /** @type {Map<Change, App>} The calls of `outcome` that have not settled. */
  #waiting = new Map();
  /** @type {Map<Change, number>} When the last look began that found no outcome. */
  #missedAt = new Map();
  #world;

  /** @param {World} world */
  constructor(world) {
    this.#world = world;
  }

  /** @param {Outcome} outcome as some tab has read it */
  note(outcome) {
    const world = this.#world;
    const change = world.changeWith(outcome.messageId);
    const text = `${change ? describe(change) : "an unknown message"} has the outcome ${JSON.stringify(outcome)}`;
    const fits = (one) =>
      !one.isRefused && one.options.key === outcome.key && IS_POSSIBLE[outcome.state](world, one, outcome);
    if (!candidatesFor(world, outcome.messageId).some(fits))
      return world.violate(`outcome: wrongly ${outcome.state}`, text);
    if (change === undefined || outcome.state === "failed") return;
    if (change.outcome === undefined) world.log(text);
    change.outcome ??= outcome;
    if (!isDeepStrictEqual(change.outcome, outcome))
      world.violate("outcome: changed", `${text}, after ${JSON.stringify(change.outcome)}`);
  }

  /** @param {Outcome[]} listed those of all queues */
  noteAll(listed) {
    this.#listed = listed;
    for (const outcome of listed) this.note(outcome);
  }

  /** @type {(state: Outcome["state"]) => number} At the last look. */
  countOf = (state) => this.#listed.filter((outcome) => outcome.state === state).length;

  /** @type {(app: App, change: Change) => void} */
  waitFor = (app, change) => {
    const { violate } = this.#world;
    this.#waiting.set(change, app);
    app.broker.outcome(change.queue, change.messageId).then(
      (outcome) => {
        if (outcome.messageId === change.messageId) this.#waiting.delete(change);
        this.note(outcome);
      },
      (error) => app.tab.isClosed || violate("error: rejected", `outcome of ${change.name}: ${error}`),
    );
  };

  /**
   * @param {Change} change
   * @param {Row | undefined} row its row in `pending`
   * @param {boolean} isGone whether it was stored, and is neither staged nor pending
   * @param {number} began when the look began
   * @returns {Iterable<[rule: string, text: string, mayNeedPoll?: boolean]>}
   */
  *doubtsAbout(change, row, isGone, began) {
    const states = this.#listed.filter(({ messageId }) => messageId === change.messageId).map(({ state }) => state);
    const text = `is ${row?.state ?? "not pending"}, with the outcomes [${states}]`;
    if (states.length > 1) yield ["outcome: several", text];
    if (isGone && states.every((state) => state === "failed")) yield ["outcome: missing", text];
    if (row && states.join() !== (row.state === "failed" ? "failed" : "")) yield ["outcome: contradicts pending", text];
    if (states.length === 0) this.#missedAt.set(change, began);
    if (states.length === 0 || this.#waiting.get(change)?.tab.isClosed !== false) return;
    // A tab that closes right after its commit sends no notification.
    const since = this.#missedAt.get(change) ?? change.madeAt;
    yield ["outcome: still awaited", text, this.#world.apps.some(({ tab }) => tab.isClosed && tab.closedAt >= since)];
  }
}

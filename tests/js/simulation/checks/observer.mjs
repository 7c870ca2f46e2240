// Reads `pending` and `outcomes` in a random tab, and compares them with the ledger.
import { SOURCE, totalOf } from "../app.mjs";
import { resultOf } from "../browser/storage.mjs";
import {
  awaits,
  describe,
  isAmbiguous,
  mayAwait,
  mayBeCancelled,
  mayBeDown,
  mayBeGone,
  mayHaveFailedWith,
  mustBeHeld,
  noteEntry,
  stoppedAt,
} from "../ledger.mjs";

/** @import { PendingMessage } from "../../../../pkg/src/broker/types/pending.js" */
/** @import { App } from "../app.mjs" */
/** @import { Change } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */
/** @typedef {PendingMessage & {change: Change}} Row */

/** After so many milliseconds, a message counts as not advancing. A reader that has missed a notification polls sooner. */
const STANDSTILL = 20_000;
/** For so many milliseconds, two views may disagree, and a tab may not have heard of a commit. */
const BRIEFLY = 2_000;

/** @type {(row: Row) => string} */
export const show = ({ state, running, progress, blockedBy, mayBeApplied, lastError }) =>
  [
    state,
    running && "running",
    progress && `at ${progress.loaded}`,
    blockedBy && "blocked",
    mayBeApplied && "mayBeApplied",
    lastError && JSON.stringify(lastError),
  ]
    .filter(Boolean)
    .join(" ");

export class Observer {
  /** @type {Row[]} */
  rows = [];
  /** @type {Change[]} */
  staged = [];
  /** @type {Map<string, number>} Since when each suspicion has held at every look. */
  #suspicions = new Map();
  /** @type {App[]} Those that were active at the last look. */
  #apps = [];
  #shown = "";
  #world;

  /** @param {World} world */
  constructor(world) {
    this.#world = world;
  }

  async look() {
    const { clock, changes, changeAt, database, outcomes, settings, log } = this.#world;
    const app = await this.#world.someApp();
    const began = clock.now;
    // In the order in which messages move, so that none is missed.
    const records = await resultOf(database.transaction(SOURCE.store).objectStore(SOURCE.store).getAll());
    const list = async (view) =>
      (await Promise.all(settings.queues.map((queue) => app.broker[view](queue).toArray()))).flat();
    const { value, error } = await app.call("listing", () =>
      Promise.all([list("pending"), settings.keepOutcomes ? list("outcomes") : []]),
    );
    if (error) throw error;
    if (value === undefined) return this.look();
    this.staged = records.map(({ pocketBroker }) => changeAt(pocketBroker.body.url));
    const [pending, ended] = value;
    this.rows = pending.map((row) => ({ ...row, change: changeAt(row.body.url) }));
    for (const { change, messageId } of this.rows)
      Object.assign(change, { messageId, storedAt: Math.min(change.storedAt, clock.now) });
    const unstaged = changes.filter((change) => change.storedAt < began && !this.staged.includes(change));
    for (const { change } of this.rows) noteEntry(this.#world, change);
    for (const change of unstaged) {
      // `cancel` takes a record from behind those that wait for a full queue.
      if (mayBeCancelled(change)) change.enteredAt = Math.min(change.enteredAt, clock.now);
      else noteEntry(this.#world, change);
    }
    outcomes.noteAll(ended);

    const shown = [
      ...this.rows.map((row) => `${row.change.name} ${show(row)}`),
      ...this.staged.map(({ name }) => `${name} staged`),
    ].join("; ");
    if (shown !== this.#shown) log(`${app.tab.name} lists: ${shown || "nothing"}`);
    this.#shown = shown;
    this.#check(began);
  }

  /** @param {number} began when the look began */
  #check(began) {
    const world = this.#world;
    const { clock, changes, violate } = world;
    const before = this.#suspicions;
    this.#suspicions = new Map();
    // A look is not atomic, so a suspicion must last for more than `ms`, and for two looks, with no new attempt.
    const suspect = (rule, change, text, ms = 0) => {
      const id = `${rule} ${change.name} ${change.attempts.length}`;
      const since = before.get(id) ?? clock.now;
      this.#suspicions.set(id, since);
      if (clock.now - since > ms) violate(rule, `${describe(change)} ${text}`);
    };

    for (const change of changes) {
      const rows = this.rows.filter((row) => row.change === change);
      const isGone = rows.length === 0 && change.storedAt < began && !this.staged.includes(change);
      if (rows.length > (change.isCancelled || change.isRefused ? 0 : 1))
        suspect("once: surplus message", change, `is listed ${rows.length} times`);
      if (rows.length > 0 && stoppedAt(change) < began)
        violate("cancel: still pending", `${describe(change)} is ${show(rows[0])}`);
      if (isGone && !mayBeGone(world, change))
        suspect("once: lost", change, "has left pending, but was not applied, cancelled or replaced");
      if (!world.settings.keepOutcomes) continue;
      for (const [rule, text, mayNeedPoll] of world.outcomes.doubtsAbout(change, rows[0], isGone, began))
        suspect(rule, change, text, mayNeedPoll ? STANDSTILL : BRIEFLY);
    }
    // If all tabs of the last look have closed, there may have been no reader in between.
    const hadReaders = this.#apps.some(({ tab }) => !tab.isClosed);
    this.#apps = world.activeApps();
    for (const row of this.rows) {
      const { change, progress, running } = row;
      const text = `${describe(change)} is ${show(row)}, with ${JSON.stringify(progress)}`;
      if (progress && !running) violate("progress: not running", text);
      if (progress && (progress.total !== totalOf(world, change) || progress.loaded > change.loaded))
        violate("progress: never reported", text);
      for (const [rule, ms] of this.#doubtsAbout(row, hadReaders && this.#isReaderFree(row.change.queue)))
        suspect(rule, row.change, `is ${show(row)}`, ms);
    }
  }

  /** @type {(row?: Row) => Row | undefined} */
  blockerOf = (row) => this.rows.find(({ messageId }) => messageId === row?.blockedBy);

  /** @type {(row: Row) => boolean} */
  #waitsForItself = (row) => {
    const chain = new Set();
    for (let next = this.blockerOf(row); next && !chain.has(next); next = this.blockerOf(next)) chain.add(next);
    return chain.has(row);
  };

  /** @type {(queue: string) => boolean} A message that only waits for a reader is advancing. */
  #isReaderFree = (queue) => {
    const { changes, clock, settings, activeApps } = this.#world;
    const sending = changes.filter(({ attempts }) =>
      attempts.some(({ endedAt = Infinity }) => endedAt > clock.now - 1_000),
    );
    const busy = new Set([
      ...sending,
      ...this.rows
        .filter(({ running, lastError }) => running || lastError?.includes("waits for its turn"))
        .map(({ change }) => change),
    ]);
    return [...busy].filter((change) => change.queue === queue).length < activeApps().length * settings.maxReaders;
  };

  /**
   * @param {Row} row
   * @param {boolean} isReaderFree
   * @returns {Iterable<[rule: string, toleratedMs?: number]>}
   */
  *#doubtsAbout(row, isReaderFree) {
    const world = this.#world;
    const { change, state, running, blockedBy, lastError, dueAt } = row;
    const last = change.attempts.at(-1);
    const isSending = last !== undefined && last.end === undefined;
    const others = this.rows.filter((other) => other !== row && other.key === row.key);

    if (state === "ready" && !isSending && !running && !blockedBy && !lastError && isReaderFree)
      yield ["silence: no reason", STANDSTILL];
    if (["retrying", "failed"].includes(state) && !lastError) yield ["silence: no lastError"];
    if (lastError?.includes("[object ")) yield ["silence: unreadable lastError"];
    const causes = [...others, ...this.rows.filter((other) => mayAwait(world, change, other.change))];
    if (blockedBy && !causes.some(({ messageId }) => messageId === blockedBy)) yield ["silence: wrong blockedBy"];
    if (state === "ready" && !blockedBy && this.rows.some((other) => awaits(change, other.change)))
      yield ["after: not blocked"];
    if (this.#waitsForItself(row)) yield ["after: deadlock"];
    if (state === "failed" && !mayHaveFailedWith(world, change, lastError)) yield ["soon: failed without cause"];
    const isHeld = isSending && mustBeHeld(world, last);
    if (isHeld && running === false) yield ["silence: not shown as running"];
    if (isHeld && (row.progress?.loaded ?? 0) !== change.loaded) yield ["progress: not the latest", BRIEFLY];
    if (row.mayBeApplied === false && !running && !world.storage.isFull && change.attempts.some(isAmbiguous))
      yield ["once: mayBeApplied is false"];

    const isBackingOff =
      state === "retrying" &&
      last?.answer &&
      isAmbiguous(last) &&
      !last.answer.retryAfter &&
      lastError?.includes(`answered ${last.answer.status}`);
    const earned = 1_000 * 2 ** (change.attempts.length - 1);
    if (
      isBackingOff &&
      !mayBeDown(world, change) &&
      world.jumps.every((at) => at < last.beganAt) &&
      dueAt - world.clock.wall() > earned
    )
      yield ["soon: inflated back-off"];
  }
}

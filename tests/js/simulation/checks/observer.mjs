// Reads `pending` in a random tab, and compares it with the ledger.
import { QUEUE, SOURCE } from "../app.mjs";
import { resultOf } from "../browser/storage.mjs";
import { describe, isAmbiguous, mayBeDown, mayBeGone, mayHaveFailed, precedes } from "../ledger.mjs";

/** @import { PendingMessage } from "../../../../pkg/src/types/pending.js" */
/** @import { Change } from "../ledger.mjs" */
/** @import { World } from "../world.mjs" */
/** @typedef {PendingMessage & {change: Change}} Row */

/** After so many milliseconds, a message counts as not advancing. A reader that has missed a notification polls sooner. */
const STANDSTILL = 20_000;

/** @type {(row: Row) => string} */
export const show = ({ state, running, blockedBy, mayBeApplied, lastError }) =>
  [state, running && "running", blockedBy && "blocked", mayBeApplied && "mayBeApplied", lastError && JSON.stringify(lastError)].filter(Boolean).join(" ");

export class Observer {
  /** @type {Row[]} */
  rows = [];
  /** @type {Change[]} */
  staged = [];
  /** @type {Map<string, number>} Since when each suspicion has held at every look. */
  #suspicions = new Map();
  #shown = "";
  #world;

  /** @param {World} world */
  constructor(world) {
    this.#world = world;
  }

  async look() {
    const { clock, changes, changeAt, database, log } = this.#world;
    const app = await this.#world.someApp();
    const began = clock.now;
    // In the order in which messages move, so that none is missed.
    const records = await resultOf(database.transaction(SOURCE.store).objectStore(SOURCE.store).getAll());
    const { value, error } = await app.call("pending", () => app.broker.pending(QUEUE).toArray());
    if (error) throw error;
    if (value === undefined) return this.look();
    this.staged = records.map(({ pocketBroker }) => changeAt(pocketBroker.body.url));
    this.rows = value.map((row) => ({ ...row, change: changeAt(row.body.url) }));
    for (const { change, messageId } of this.rows) Object.assign(change, { messageId, hasEntered: true, storedAt: Math.min(change.storedAt, clock.now) });
    for (const change of changes) change.hasEntered ||= change.storedAt < began && !this.staged.includes(change);

    const shown = [...this.rows.map((row) => `${row.change.name} ${show(row)}`), ...this.staged.map(({ name }) => `${name} staged`)].join("; ");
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
      const count = this.rows.filter((row) => row.change === change).length;
      if (count > (change.isCancelled || change.isRefused ? 0 : 1)) suspect("once: surplus message", change, `is listed ${count} times`);
      if (count === 0 && change.storedAt < began && !this.staged.includes(change) && !mayBeGone(world, change)) {
        suspect("once: lost", change, "has left pending, but was not applied, cancelled or replaced");
      }
    }
    const isReaderFree = this.#isReaderFree();
    for (const row of this.rows) {
      for (const [rule, ms] of this.#doubtsAbout(row, isReaderFree)) suspect(rule, row.change, `is ${show(row)}`, ms);
    }
  }

  /** @returns {boolean} A message that only waits for a reader is advancing. */
  #isReaderFree() {
    const { changes, clock, settings, activeApps } = this.#world;
    const sending = changes.filter(({ attempts }) => attempts.some(({ endedAt = Infinity }) => endedAt > clock.now - 1_000));
    const busy = new Set([...sending, ...this.rows.filter(({ running }) => running).map(({ change }) => change)]);
    return busy.size < activeApps().length * settings.maxReaders;
  }

  /**
   * @param {Row} row
   * @param {boolean} isReaderFree
   * @returns {Iterable<[rule: string, toleratedMs?: number]>}
   */
  *#doubtsAbout(row, isReaderFree) {
    const world = this.#world;
    const { change, state, lastError, dueAt } = row;
    const last = change.attempts.at(-1);
    const isSending = last !== undefined && last.end === undefined;
    const others = this.rows.filter((other) => other !== row && other.key === row.key);
    // A build without `blockedBy` is judged by what that would say.
    const { running, blockedBy = others.find((other) => !precedes(change, other.change) || change.options.delay)?.messageId } = row;

    if (state === "ready" && !isSending && !running && !blockedBy && !lastError && isReaderFree) yield ["silence: no reason", STANDSTILL];
    if (["retrying", "failed"].includes(state) && !lastError) yield ["silence: no lastError"];
    if (blockedBy && !others.some(({ messageId }) => messageId === blockedBy)) yield ["silence: wrong blockedBy"];
    if (state === "failed" && !mayHaveFailed(world, change)) yield ["soon: failed without cause"];
    // Full storage can take no mark, and a jump of the clock can end a lease.
    const isHeld = isSending && last.beganAt > 1_000 + Math.max(world.fullUntil, ...(world.settings.hasLocks ? [] : world.jumps));
    if (isHeld && running === false) yield ["silence: not shown as running"];
    if (row.mayBeApplied === false && !running && !world.storage.isFull && change.attempts.some(isAmbiguous)) yield ["once: mayBeApplied is false"];

    const isBackingOff = state === "retrying" && last?.answer && isAmbiguous(last) && !last.answer.retryAfter && lastError?.includes(`answered ${last.answer.status}`);
    const earned = 1_000 * 2 ** (change.attempts.length - 1);
    if (isBackingOff && !mayBeDown(world, change) && world.jumps.every((at) => at < last.beganAt) && dueAt - world.clock.wall() > earned) yield ["soon: inflated back-off"];
  }
}

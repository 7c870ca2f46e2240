// For batches-world.mjs: a server that answers for each item, and a handler that passes the failures to `tx.fail`.
// In some runs the handler also enqueues a receipt for each item that is done, or that it has skipped.
import { QUEUE } from "./app.mjs";

/** @import { BatchesWorld, Item } from "./batches-world.mjs" */
/** @import { Tab } from "./browser/tab.mjs" */

export const RECEIPTS = "receipts";

export class Verdicts {
  #world;
  #hasReceipts;
  /** @type {Map<Item, {tab: Tab, signal: AbortSignal}>} The last attempt that has reported each item as done. */
  #reported = new Map();

  /** @param {BatchesWorld} world */
  constructor(world) {
    this.#world = world;
    this.#hasReceipts = world.chance.odds(0.5);
  }

  /** @type {(tab: Tab, tx: object, batch: Item[], messages: object[]) => {done: Item[], report: () => Promise<string>}} */
  answer = (tab, tx, batch, messages) => {
    const { log, violate } = this.#world;
    const [done, errors] = [[], new Map()];
    for (const [index, item] of batch.entries()) {
      const earlier = this.#reported.get(item);
      if (earlier && !earlier.tab.isClosed && !earlier.tab.isFrozen && !earlier.signal.aborted)
        violate("done, and run again", item.name);
      if (item.key && [...errors.keys()].some(({ key }) => key === item.key)) continue;
      const error = this.#errorOf(tab, item, messages[index].attempts);
      if (error) errors.set(item, error);
      else done.push(item);
    }
    const report = async () => {
      for (const [item, error] of errors) {
        log(`${tab.name} fails ${item.name}: ${error.name}`);
        tx.fail(messages[batch.indexOf(item)], error);
      }
      for (const item of batch) if (this.#hasReceipts && !errors.has(item)) await tx.enqueue(RECEIPTS, item.name);
      for (const item of done) this.#reported.set(item, { tab, signal: tx.signal });
      // A commit that is refused without a reason would also run them again.
      tx.signal.addEventListener("abort", () => {
        const mayBeRefused = this.#hasReceipts && done.length + errors.size < batch.length;
        if (tx.signal.reason?.code === "InvalidArgument" && !mayBeRefused) violate("refused", tx.signal.reason.message);
      });
      return done.map(({ name }) => name).join(" ");
    };
    return { done, report };
  };

  /** @type {(tab: Tab, item: Item, attempts: number) => Error | undefined} Only a bad item uses up its four attempts. */
  #errorOf = ({ api }, { name, isBad }, attempts) => {
    const { odds, pick } = this.#world.chance;
    if (odds(0.1)) return new api.RetryLater(pick([undefined, 300, 5_000]), name);
    if (isBad && odds(0.3)) return new api.UnrecoverableError(name);
    return isBad || (attempts < 3 && odds(0.15)) ? new Error(name) : undefined;
  };

  /** @type {(broker: object, items: Item[]) => Promise<void>} At the end: an item has a receipt if it is done, and no error of another. */
  check = async (broker, items) => {
    const { violate } = this.#world;
    const [outcomes, receipts] = [await broker.outcomes(QUEUE).toArray(), await broker.pending(RECEIPTS).toArray()];
    for (const { id, name } of items) {
      const { state, error } = outcomes.find(({ messageId }) => messageId === id) ?? {};
      const count = receipts.filter(({ body }) => body === name).length;
      if (count !== Number(this.#hasReceipts && state === "done"))
        violate("receipts", `${name} is ${state}, with ${count}`);
      if (state === "failed" && error !== name && !error.startsWith("DependencyCancelled"))
        violate("wrong error", `${name}: ${error}`);
    }
  };
}

// A run of `acrossKeys`. Tabs send batches to a bulk endpoint that refuses bad items and large batches, while it has outages,
// tabs close or freeze, and users cancel. The server applies an id once, and checks the order of what it applies.
import { QUEUE } from "./app.mjs";
import { BaseWorld } from "./base-world.mjs";
import { Tab, WASM } from "./browser/tab.mjs";
import { Chance } from "./chance.mjs";
import { RECEIPTS, Verdicts } from "./verdicts.mjs";

/**
 * @typedef {object} Item
 * @property {string} name
 * @property {string} [key]
 * @property {number} bytes
 * @property {boolean} isBad
 * @property {Item[]} before those that the server must have got first
 * @property {string} [id]
 * @property {boolean} [isApplied]
 * @property {boolean} [mayBeCancelled]
 * @property {{tab: Tab, signal: AbortSignal}} [sender]
 */

const MOST_BYTES = 1024 * 1024;
/** Enough for a dead tab's leases to expire and for every retry. */
const SETTLING = 400_000;

export class BatchesWorld extends BaseWorld {
  label = "batches: ";
  network = { seemsOnline: true };
  /** @type {Item[]} */
  #items = [];
  /** @type {Tab[]} */
  #tabs = [];
  #isDown = false;

  /** @type {Verdicts | undefined} */
  #verdicts;

  /**
   * @param {number} seed
   * @param {boolean} [hasVerdicts] the server answers for each item, and the handler calls `tx.fail`
   */
  constructor(seed, hasVerdicts = false) {
    super();
    this.chance = new Chance(seed);
    const { pick, odds } = this.chance;
    this.settings = {
      hasLocks: odds(0.75),
      userAgent: "Firefox",
      storageStep: pick([0.05, 2]),
      keys: pick([3, 12, 40]),
      top: pick([4, 16, 100]),
      maxReaders: pick([1, 3]),
      limit: pick([3, 10, Infinity]),
      finally: pick(["error-queue", "hold"]),
      acrossKeys: !hasVerdicts || odds(0.7),
      keyed: hasVerdicts ? pick([0.85, 0.3]) : 0.85,
    };
    if (hasVerdicts) [this.label, this.#verdicts] = ["verdicts: ", new Verdicts(this)];
  }

  async story() {
    const { chance, clock } = this;
    const user = await this.#open();
    for (let count = chance.between(10, 40); count > 0; count -= 1) await this.#save(user);
    for (let tabs = chance.between(1, 3); tabs > 0; tabs -= 1) await this.#activate();
    const events = [
      () => this.#save(user),
      () => this.#save(user),
      () => this.#cancel(user),
      () => this.#outage(),
      () => this.#reload(),
      () => this.#freeze(),
    ];
    for (let count = chance.between(0, 20); count > 0; count -= 1) {
      await clock.sleep(chance.pick([5, 100, 1_000]));
      await chance.pick(events)();
    }
    while (this.isBusy) await clock.sleep(1_000);
    for (const end = clock.now + SETTLING; clock.now < end && (await this.#unexplained(user));)
      await clock.sleep(20_000);
    const problem = await this.#unexplained(user);
    if (problem) this.violate("soon", problem);
    await this.#verdicts?.check(user.broker, this.#items);
  }

  async #open() {
    const tab = new Tab(this, `tab ${this.#tabs.length}`);
    this.#tabs.push(tab);
    return {
      tab,
      broker: await tab.api.openBroker("field", {
        wasm: WASM,
        definitions: { queues: { [QUEUE]: { keepOutcomes: Infinity }, ...(this.#verdicts && { [RECEIPTS]: {} }) } },
      }),
    };
  }

  async #activate() {
    const { top, maxReaders, acrossKeys, finally: last } = this.settings;
    const { tab, broker } = await this.#open();
    const recoverability = { immediateRetries: 1, delayedRetries: 1, timeIncrease: 2_000, finally: last };
    broker.activate(QUEUE, (messages, tx) => this.#send({ tab, signal: tx.signal }, messages, tx), {
      acrossKeys,
      top,
      maxReaders,
      recoverability,
    });
  }

  /** @param {{broker: object}} user */
  async #save({ broker }) {
    const { chance, settings } = this;
    const someKey = () => `k${chance.between(1, settings.keys)}`;
    const [key, after] = [
      chance.odds(settings.keyed) ? someKey() : undefined,
      chance.odds(0.15) ? someKey() : undefined,
    ];
    const before = this.#items.filter((other) => other.key !== undefined && [key, after].includes(other.key));
    const item = {
      name: `m${this.#items.length}`,
      key,
      bytes: chance.odds(0.1) ? 300_000 : 0,
      isBad: chance.odds(0.05),
      before,
    };
    this.#items.push(item);
    const body = { name: item.name, file: new Uint8Array(item.bytes) };
    item.id = await broker.enqueue(QUEUE, body, { ...(key ? { key } : { ordered: false }), after });
    this.log(`saved ${item.name}: ${JSON.stringify({ key, after, isBad: item.isBad })}`);
  }

  /** @param {{broker: object}} user */
  async #cancel({ broker }) {
    const item = this.chance.pick(this.#items);
    item.mayBeCancelled = true;
    this.log(
      `cancel of ${item.name}: ${await broker.cancel(QUEUE, { messageId: item.id }, { running: this.chance.odds(0.5) })}`,
    );
  }

  #outage() {
    this.#isDown = true;
    this.later(this.chance.pick([500, 20_000]), () => {
      this.#isDown = false;
    });
  }

  /** @returns {Tab} */
  #someSender() {
    return this.chance.pick(this.#tabs.slice(1).filter((tab) => !tab.isClosed));
  }

  async #reload() {
    const tab = this.#someSender();
    this.log(`${tab.name} closes`);
    tab.close();
    await this.#activate();
  }

  #freeze() {
    const tab = this.#someSender();
    if (tab.isFrozen) return;
    this.log(`${tab.name} freezes`);
    tab.freeze(true);
    this.later(3_000, () => tab.thaw());
  }

  /** @type {(sender: Item["sender"], messages: object[], tx: object) => Promise<string>} */
  #send = async (sender, messages, tx) => {
    const { tab } = sender;
    const { settings, violate } = this;
    const batch = messages.map(({ body }) => this.#items.find(({ name }) => name === body.name));
    const names = batch.map(({ name }) => name).join(" ");
    this.log(`${tab.name} sends ${names}`);
    if (
      batch.length > settings.top ||
      (settings.acrossKeys && batch.length > 1 && batch.reduce((sum, { bytes }) => sum + bytes, 0) > MOST_BYTES)
    )
      violate("too large", names);
    for (const item of batch) {
      const other = item.sender;
      if (other && !other.tab.isClosed && !other.tab.isFrozen && !other.signal.aborted)
        violate("sent twice at once", `${item.name} by ${tab.name} and ${other.tab.name}`);
      item.sender = sender;
    }
    const error = this.#refusal(tab, batch);
    const answer = error ? undefined : this.#verdicts?.answer(tab, tx, batch, messages);
    if (!error) this.#apply(answer?.done ?? batch);
    await new Promise((resolve) => tab.after(this.chance.pick([20, 400]), resolve));
    for (const item of batch) if (item.sender === sender) item.sender = undefined;
    if (error) throw error;
    return answer ? answer.report() : names;
  };

  /** @type {(tab: Tab, batch: Item[]) => Error | undefined} */
  #refusal = (tab, batch) => {
    if (this.#isDown) return new tab.api.RetryLater("503");
    if (batch.length > this.settings.limit) return new tab.api.UnrecoverableError("413");
    if (!this.#verdicts && batch.some(({ isBad }) => isBad)) return new Error("422");
  };

  /** @type {(batch: Item[]) => void} */
  #apply = (batch) => {
    for (const item of batch.filter(({ isApplied }) => !isApplied)) {
      const mayBeSkipped = (other) =>
        other.mayBeCancelled || (other.isBad && other.key === item.key && this.settings.finally === "error-queue");
      const missing = item.before.find((other) => !other.isApplied && !mayBeSkipped(other));
      if (missing) this.violate("order", `${item.name} came before ${missing.name}`);
      item.isApplied = true;
    }
  };

  /** @type {(user: {broker: object}) => Promise<string | undefined>} What is wrong with the first item that has not ended as it should. */
  #unexplained = async ({ broker }) => {
    // In the other order, a commit between the reads would make a row seem blocked by an item that is done.
    const [outcomes, pending] = [await broker.outcomes(QUEUE).toArray(), await broker.pending(QUEUE).toArray()];
    for (const { name, id, isBad, isApplied, mayBeCancelled } of this.#items) {
      const [row, outcome] = [pending, outcomes].map((rows) => rows.find(({ messageId }) => messageId === id));
      const isFine =
        {
          done: () => isApplied && outcome.result.split(" ").includes(name),
          cancelled: () => mayBeCancelled && (!isApplied || outcome.mayBeApplied),
          failed: () => isBad || row.lastError.startsWith("DependencyCancelled"),
        }[outcome?.state]?.() ?? Boolean(row?.blockedBy);
      if (!isFine)
        return `${name}: ${JSON.stringify({ isApplied, state: row?.state, lastError: row?.lastError, outcome })}`;
    }
  };
}

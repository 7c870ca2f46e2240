// The application that each tab runs: a broker, a relay, and an activation of `replay` for each queue.
import { resultOf } from "./browser/storage.mjs";
import { Tab, WASM } from "./browser/tab.mjs";
import { readParents } from "./checks/after.mjs";
import { quirkyOptions, withoutToken } from "./quirks.mjs";

/** @import { Transaction } from "../../../pkg/src/broker/types/broker.js" */
/** @import { Change } from "./ledger.mjs" */
/** @import { World } from "./world.mjs" */

export const QUEUE = "changes";
export const SOURCE = { database: "app", store: "outbox" };

/** No injected fault holds up a call for so many milliseconds, not even the takeover of a lease. */
const HUNG = 300_000;

/** @type {(world: World, change: Change) => number} The `total` of its progress, which no other change has. */
export const totalOf = ({ changes }, change) => 1_000_000 + changes.indexOf(change);

export class App {
  /** Whether its activations run. */
  isActive = false;
  #world;

  /** @param {World} world */
  constructor(world) {
    this.#world = world;
    this.tab = new Tab(world, `tab ${world.apps.length + 1}`);
    world.apps.push(this);
    this.started = this.#start();
  }

  async #start() {
    const { api, window } = this.tab;
    const {
      settings: { queues, maxLength, keepOutcomes },
      log,
    } = this.#world;
    const definitions = {
      queues: Object.fromEntries(queues.map((queue) => [queue, { maxLength, ...(keepOutcomes && { keepOutcomes }) }])),
    };
    const { error } = await this.call("opening", async () => {
      this.database ??= await resultOf(window.indexedDB.open(SOURCE.database));
      this.broker = await api.openBroker("field", { wasm: WASM, definitions });
      this.#mustLast("the relay", this.broker.relay(SOURCE));
      this.activate();
      log(`${this.tab.name} has opened`);
    });
    if (error) this.tab.after(5_000, () => this.#start());
  }

  activate() {
    const {
      settings: {
        queues,
        faults,
        readsParents,
        reportsProgress,
        maxReaders,
        top,
        policy,
        maxServerFailures,
        hasQuirks,
      },
      violate,
    } = this.#world;
    const request =
      readsParents || reportsProgress || faults.includes("a callback that asks for waits")
        ? ({ url }, _, tx) => this.#prepare(url, tx)
        : undefined;
    const options = !hasQuirks
      ? { request }
      : {
          ...quirkyOptions(this.#world, this.tab),
          headers: { authorization: "token", accept: "*/*" },
          request: (given, { body }, tx) => this.#prepare(given.url, tx).then(() => withoutToken(given, body.body)),
        };
    let handler = this.tab.api.replay(options);
    try {
      if (maxServerFailures) handler = this.tab.api.replay({ ...options, maxServerFailures });
    } catch (error) {
      // The run goes on, to show what a build without the option does.
      violate("error: option refused", error.message);
    }
    this.activations = queues.map((queue) =>
      this.broker.activate(queue, handler, { maxReaders, top, recoverability: { finally: policy } }),
    );
    for (const activation of this.activations) this.#mustLast("an activation", activation);
    this.isActive = true;
  }

  /** @type {(url: string, tx: Transaction) => Promise<void>} The `request` callback. */
  #prepare = async (url, tx) => {
    const { changeAt, settings, isTokenMissing, log } = this.#world;
    if (settings.reportsProgress) this.#report(changeAt(url), tx);
    if (settings.readsParents) await readParents(this.#world, changeAt(url), tx);
    if (this.tab.isClosed || !isTokenMissing) return;
    log(`${this.tab.name} has no token for ${changeAt(url).name}`);
    changeAt(url).hasLackedToken = true;
    throw new this.tab.api.RetryLater(1_000, "There is no token yet.");
  };

  /** @type {(change: Change, tx: Transaction) => void} The second report has to wait for the throttle. The third may come after the end. */
  #report = (change, tx) => {
    if (this.tab.isClosed) return;
    const total = totalOf(this.#world, change);
    change.loaded += 2;
    const { loaded } = change;
    tx.progress({ loaded: loaded - 1, total });
    tx.progress({ loaded, total });
    this.tab.after(5_000, () => tx.progress({ loaded, total }));
  };

  /** @type {(what: string, task: {done: Promise<void>}) => void} */
  #mustLast = (what, { done }) => {
    done.catch(
      (error) => this.tab.isClosed || this.#world.violate("error: stopped", `${what} of ${this.tab.name}: ${error}`),
    );
  };

  /**
   * Makes a call that must settle, and may fail only for lack of room. The result is empty if the tab closes first.
   * @type {<T>(what: string, work: () => Promise<T>) => Promise<{value?: T, error?: Error}>}
   */
  call = (what, work) =>
    new Promise((resolve) => {
      const { clock, log, violate } = this.#world;
      const limit = this.tab.after(HUNG, () => {
        violate("error: hung", `${what} in ${this.tab.name}`);
        resolve({});
      });
      this.tab.onClose(() => resolve({}));
      work()
        .then(
          (value) => resolve({ value }),
          (error) => {
            if (this.tab.isClosed) return;
            log(`${this.tab.name}: ${what} fails with ${error}`);
            if (!["QuotaExceeded", "QueueFull"].includes(error.code)) violate("error: rejected", `${what}: ${error}`);
            resolve({ error });
          },
        )
        .finally(() => clock.cancel(limit));
    });

  /** @param {number} pause milliseconds until another tab opens in its place */
  reload(pause) {
    if (this.tab.isClosed) return;
    this.#world.log(`${this.tab.name} closes`);
    this.tab.close();
    this.#world.later(pause, () => new App(this.#world).started);
  }
}

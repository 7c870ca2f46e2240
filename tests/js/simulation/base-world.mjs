// What every kind of run has: the browser, the ledger and the trace.
import { EventEmitter } from "node:events";
import { Locks } from "./browser/locks.mjs";
import { driveStorage, Storage } from "./browser/storage.mjs";
import { Clock } from "./clock.mjs";

/** @import { App } from "./app.mjs" */
/** @import { Call, Change } from "./ledger.mjs" */

/** A subclass adds `chance`, `settings`, `network`, `server` and `story()`. */
export class BaseWorld {
  /** Emits the name of each step at which a tab may be stopped, with that tab. */
  steps = new EventEmitter();
  clock = new Clock();
  storage = new Storage();
  locks = new Locks();
  broadcasts = new Set();
  /** @type {Record<string, string>} The content of localStorage. */
  localItems = {};
  /** @type {App[]} Closed ones too. */
  apps = [];
  /** @type {Change[]} */
  changes = [];
  /** @type {Call[]} */
  cancels = [];
  /** @type {Set<(change: Change) => void>} Calls under way, which may also affect a change that is made now. */
  openCalls = new Set();
  /** @type {Set<string>} The names of the changes that always get 500. */
  broken = new Set();
  isCalm = false;
  fullUntil = -Infinity;
  /** @type {number[]} When the clock was set. */
  jumps = [];
  /** @type {string[]} */
  trace = [];
  /** @type {Map<string, string>} The first violation of each rule. */
  violations = new Map();
  #unfinished = 0;

  /** @returns {boolean} Whether any work of `later` is left. */
  get isBusy() {
    return this.#unfinished > 0;
  }

  /** @type {(text: string) => void} */
  log = (text) => void this.trace.push(`${(this.clock.now / 1_000).toFixed(3).padStart(8)}  ${text}`);

  /** @type {(rule: string, text: string) => void} */
  violate = (rule, text) => {
    if (this.violations.has(rule)) return;
    this.violations.set(rule, text);
    this.log(`VIOLATION ${rule}: ${text}`);
  };

  /** @type {(url: string) => Change} */
  changeAt = (url) => this.changes.find((change) => change.url === url);

  /** @type {(id: string) => Change | undefined} */
  changeWith = (id) => this.changes.find(({ messageId }) => messageId === id);

  /** @type {() => App[]} */
  activeApps = () => this.apps.filter(({ tab, isActive }) => !tab.isClosed && isActive);

  /** @returns {Promise<App>} */
  async someApp() {
    while (this.activeApps().length === 0) await this.clock.sleep(500);
    return this.chance.pick(this.activeApps());
  }

  /** @type {(ms: number, work: () => unknown) => void} Plans work that must finish before the faults count as ended. */
  later = (ms, work) => {
    this.#unfinished += 1;
    this.clock
      .sleep(ms)
      .then(work)
      .finally(() => {
        this.#unfinished -= 1;
      });
  };

  /** @returns {Promise<this>} Only one world may run at a time. */
  async run() {
    const crash = (error) => this.violate("error: uncaught", error?.stack ?? String(error));
    const restore = driveStorage((work) => this.clock.after(this.settings.storageStep, work));
    process.on("uncaughtException", crash);
    await this.clock.run(this.story()).catch(crash);
    restore();
    // Node reports unhandled rejections in this turn.
    await new Promise((resolve) => setImmediate(resolve));
    process.off("uncaughtException", crash);
    return this;
  }
}

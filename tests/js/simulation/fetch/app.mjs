// The application that each tab runs: an offline fetch, and a list of what is unsent.
import { Tab } from "../browser/tab.mjs";
import { quirkyOptions } from "../quirks.mjs";
import { watchUnsent } from "./checks/unsent.mjs";
import { hadBadStorage, hasJumped, was } from "./ledger.mjs";

/** @import { FetchWorld } from "./world.mjs" */

const NAME = "notes";
export const DATABASES = { entry: `pocket-broker:fetch:${NAME}`, engine: NAME };

/** No injected fault holds up a call for so many milliseconds. */
const HUNG = 600_000;

export class App {
  /** @type {boolean | undefined} Whether its last download worked. */
  hasEngine;
  #world;

  /**
   * @param {FetchWorld} world
   * @param {boolean} getsEngine if false, its downloads fail even after the faults have ended
   */
  constructor(world, getsEngine) {
    this.#world = world;
    this.getsEngine = getsEngine;
    this.tab = new Tab(world, `tab ${world.apps.length + 1}`);
    world.apps.push(this);
    world.log(`${this.tab.name} opens`);
    this.offline = this.tab.api.createOfflineFetch(NAME, {
      ...quirkyOptions(world, this.tab),
      match: "/r",
      wait: world.settings.wait,
      key: ({ url, signal }) => Object.assign(world.changeAt(url), { requestSignal: signal }).options.key,
      headers: async () => {
        await new Promise(this.tab.soon);
        return { authorization: "current", ...(world.settings.hasQuirks && { accept: "*/*" }) };
      },
    });
    watchUnsent(world, this);
    if (world.chance.odds(world.settings.eagerShare)) this.offline.broker().catch(() => {});
  }

  /** @returns {boolean} */
  get isActive() {
    return !this.tab.isFrozen;
  }

  /** @returns {object[] | undefined} */
  get rows() {
    return this.offline.unsent.getSnapshot();
  }

  /**
   * Makes a call that must settle, and may fail only for an injected cause. The result is empty if the tab closes first.
   * @type {<T>(what: string, work: () => Promise<T>) => Promise<{value?: T, error?: Error}>}
   */
  call = (what, work) =>
    new Promise((resolve) => {
      const [world, { tab }] = [this.#world, this];
      const began = world.clock.now;
      const limit = tab.after(HUNG, () => resolve({}, world.violate("error: hung", `${what} in ${tab.name}`)));
      world.log(`${tab.name} calls ${what}`);
      tab.onClose(() => resolve({}));
      work()
        .then(
          (value) => {
            if (!tab.isClosed) world.log(`${tab.name}: ${what} gives ${value.status ?? value}`);
            resolve({ value });
          },
          (error) => {
            if (tab.isClosed) return;
            world.log(`${tab.name}: ${what} fails with ${error}`);
            const hasCause =
              error.name === "AbortError" ||
              (error.code === "LoadFailed" && !this.hasEngine) ||
              (error.code === "StorageLost" && hasJumped(world, began)) ||
              hadBadStorage(world, began) ||
              was(world, "frozen", began, tab);
            if (!hasCause) world.violate("error: rejected", `${what}: ${error}`);
            resolve({ error });
          },
        )
        .finally(() => world.clock.cancel(limit));
    });

  /** @param {number} pause milliseconds until another tab opens in its place */
  reload(pause) {
    this.#world.log(`${this.tab.name} closes`);
    this.tab.close();
    this.#world.later(pause, () => new App(this.#world, this.getsEngine));
  }
}

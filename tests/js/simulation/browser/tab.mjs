// A tab evaluates the classic bundle with globals of its own, and has its own instance of the wasm.
import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { compileFunction } from "node:vm";
import { ROOT } from "../../support/paths.mjs";
import { channelsFor } from "./channels.mjs";
import { IDB_CLASSES, NATIVE } from "./storage.mjs";

/** @import { World } from "../world.mjs" */
/** @import { Task } from "../clock.mjs" */

const PACKAGE = resolve(process.env.PACKAGE || join(ROOT, "pkg"));
const BUNDLE = join(PACKAGE, "dist/classic.js");
export const WASM = new WebAssembly.Module(readFileSync(join(PACKAGE, "wasm/pocket_broker_bg.wasm")));

// Each running call of an offline fetch listens to one signal of its page, and Node warns from the eleventh listener on.
setMaxListeners(200);

/** The bundle as a function of its globals. Unlike a context for each tab, this is compiled and optimized once. */
let evaluate;

/** @type {(base: object, own: object) => object} */
const extend = (base, own) => Object.create(base, Object.getOwnPropertyDescriptors(own));

/** A visible page. Once it is closed, its code can reach nothing outside it. */
export class Tab {
  closedAt = Infinity;
  events = new EventTarget();
  isFrozen = false;
  /** @type {(() => void)[]} What came due while it was frozen. */
  #held = [];
  #world;
  #latency;
  /** @type {(() => void)[]} */
  #cleanups = [];

  /**
   * @param {World} world
   * @param {string} name
   */
  constructor(world, name) {
    this.#world = world;
    this.#latency = world.chance.pick([0.1, 1, 4]);
    this.name = name;
    this.openedAt = world.clock.now;
    const globals = this.#globals();
    this.window = extend(globalThis, globals);
    for (const alias of ["globalThis", "self", "window", "global"]) globals[alias] = this.window;
    evaluate ??= compileFunction(
      `${readFileSync(BUNDLE, "utf8")}\nreturn globalThis.PocketBroker;`,
      Object.keys(globals),
      {
        filename: BUNDLE,
      },
    );
    this.api = evaluate(...Object.values(globals));
  }

  /** @returns {boolean} */
  get isClosed() {
    return this.closedAt !== Infinity;
  }

  /** @type {(ms: number, work: () => void) => Task} */
  after = (ms, work) => {
    const task = this.#world.clock.after(ms, () => this.whenAwake(() => this.isClosed || task.isCancelled || work()));
    return task;
  };

  /** @type {(work: () => void) => Task} After one trip between the tab and the browser. */
  soon = (work) => this.after(this.#latency, work);

  /** @type {(work: () => void) => Task} As `soon`, for the browser's own work, which goes on while the tab is frozen. */
  inBrowser = (work) => this.#world.clock.after(this.#latency, () => this.isClosed || work());

  /** @type {(work: () => void) => void} */
  whenAwake = (work) => void (this.isFrozen ? this.#held.push(work) : work());

  /** @type {(step: string) => void} The tab may be closed or frozen when this returns, so none of its code may be running. */
  reach = (step) => void (this.isClosed || this.isFrozen || this.#world.steps.emit(step, this));

  /** @param {boolean} isAnnounced whether it gets "freeze" and "resume". A tab that hangs gets neither. */
  freeze(isAnnounced) {
    const announce = (type) => isAnnounced && this.window.document.dispatchEvent(new Event(type));
    announce("freeze");
    this.isFrozen = true;
    this.whenAwake(() => this.isClosed || announce("resume"));
  }

  thaw() {
    this.isFrozen = false;
    for (const work of this.#held.splice(0)) this.#world.clock.after(0, () => this.whenAwake(work));
  }

  /** @param {() => void} cleanup */
  onClose(cleanup) {
    if (this.isClosed) cleanup();
    else this.#cleanups.push(cleanup);
  }

  close() {
    this.closedAt = this.#world.clock.now;
    this.thaw();
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
  }

  /** @returns {Record<string, unknown>} */
  #globals() {
    const { clock, network, storage, locks, broadcasts, localItems, settings, log } = this.#world;
    const chance = this.#world.chance.fork();
    const timeOrigin = clock.wall();
    const print = (...values) => this.isClosed || log(`${this.name} logs: ${values.join(" ").replaceAll("\n", "")}`);
    return {
      ...IDB_CLASSES,
      ...channelsFor(this, broadcasts),
      structuredClone: NATIVE.structuredClone,
      indexedDB: storage.apiFor(this),
      fetch: (url, init) => network.fetch(this, url, init),
      navigator: {
        userAgent: settings.userAgent,
        locks: settings.hasLocks ? locks.apiFor(this) : undefined,
        get onLine() {
          return network.seemsOnline;
        },
      },
      location: new URL("https://app.test/"),
      document: Object.assign(new EventTarget(), { hidden: false, visibilityState: "visible" }),
      addEventListener: this.events.addEventListener.bind(this.events),
      removeEventListener: this.events.removeEventListener.bind(this.events),
      console: { error: print, warn: print },
      setTimeout: (work, ms) => this.after(Math.max(1, ms | 0), work),
      clearTimeout: clock.cancel,
      queueMicrotask: (work) => void Promise.resolve().then(work),
      performance: { timeOrigin, now: () => clock.now - this.openedAt },
      Date: new Proxy(Date, {
        get: (_, name) => (name === "now" ? clock.wall : Date[name]),
        construct: (_, values) => (values.length > 0 ? new Date(...values) : new Date(clock.wall())),
      }),
      Math: extend(Math, { random: () => chance.next() }),
      crypto: {
        getRandomValues(array) {
          for (let index = 0; index < array.length; index += 1) array[index] = chance.next() * 2 ** 32;
          return array;
        },
      },
      // The real ones depend on Node's event loop, its garbage collector or its version.
      WebAssembly: extend(WebAssembly, {
        compile: async () => WASM,
        instantiate: async (module, imports) => new WebAssembly.Instance(module, imports),
      }),
      FinalizationRegistry: class {
        register() {}
        unregister() {}
      },
      localStorage: new Proxy(localItems, {
        get: (_, method) =>
          ({
            getItem: (key) => localItems[key] ?? null,
            setItem: (key, value) => this.isClosed || Reflect.set(localItems, key, value),
            removeItem: (key) => this.isClosed || delete localItems[key],
          })[method],
      }),
      process: undefined,
    };
  }
}

// A run of the relay alone. Messages and cancels are staged while tabs die and the broker has no room for large bodies.
// After each round, the queue must be as if every call had gone straight to the broker, and all that waits for no large body must run.
import { QUEUE, SOURCE } from "./app.mjs";
import { BaseWorld } from "./base-world.mjs";
import { IDB_CLASSES, resultOf } from "./browser/storage.mjs";
import { Tab, WASM } from "./browser/tab.mjs";
import { Chance } from "./chance.mjs";

/** @typedef {{name: string, key: string, lacksBody: boolean, parents: Expected[], isHeld: boolean}} Expected */

/** Each key with the one that its messages name in `after`. */
const PARENTS = { a: undefined, b: "a", c: "b", d: undefined };
const ROUNDS = 3;

export class StagingWorld extends BaseWorld {
  label = "staging: ";
  network = { seemsOnline: true };
  /** @type {Expected[]} The pending messages, in staging order. */
  #model = [];
  #count = 0;
  #hasRoom = false;

  /** @param {number} seed */
  constructor(seed) {
    super();
    this.chance = new Chance(seed);
    this.settings = { hasLocks: true, userAgent: "Firefox", storageStep: this.chance.pick([0.05, 2]) };
  }

  async run() {
    const [{ prototype }, hasRoom] = [IDB_CLASSES.IDBObjectStore, () => this.#hasRoom];
    const { put } = prototype;
    prototype.put = function (...values) {
      if (this.name === "bodies" && !hasRoom()) throw new DOMException("Full.", "QuotaExceededError");
      return put.apply(this, values);
    };
    return super.run().finally(() => {
      prototype.put = put;
    });
  }

  async story() {
    const { chance, clock, settings } = this;
    const opening = this.storage.factory.open(SOURCE.database);
    opening.onupgradeneeded = () => opening.result.createObjectStore(SOURCE.store, { autoIncrement: true });
    this.database = await resultOf(opening);
    const user = await this.#open("the user's tab");
    for (let round = 1; round <= ROUNDS; round += 1) {
      this.#hasRoom = chance.odds(round === ROUNDS ? 1 : 0.2);
      this.log(`round ${round}, ${this.#hasRoom ? "with" : "without"} room`);
      for (let relays = chance.pick([0, 1, 2]); relays > 0; relays -= 1) {
        const { tab, broker } = await this.#open(`relay ${round}.${relays}`);
        broker.relay(SOURCE);
        this.later(chance.next() * 400 * settings.storageStep, () => tab.close());
      }
      const stagedKeys = new Set();
      for (let calls = chance.between(2, 8); calls > 0; calls -= 1) await this.#act(user, stagedKeys);
      while (this.isBusy) await clock.sleep(100);
      await this.#check(user.broker);
      if (round === ROUNDS || chance.odds(0.5)) await this.#drain(user.broker);
    }
  }

  /** @param {string} name */
  async #open(name) {
    const tab = new Tab(this, name);
    return { tab, broker: await tab.api.openBroker("field", { wasm: WASM, definitions: { queues: { [QUEUE]: {} } } }) };
  }

  /** @type {(mode: IDBTransactionMode) => IDBObjectStore} */
  #store = (mode) => this.database.transaction(SOURCE.store, mode).objectStore(SOURCE.store);

  /** @type {(user: {tab: Tab, broker: object}, stagedKeys: Set<string>) => Promise<unknown>} */
  #act = ({ tab: { api }, broker }, stagedKeys) => {
    const { chance, log } = this;
    const key = chance.pick(Object.keys(PARENTS));
    if (chance.odds(0.3)) {
      // `cancel` does not see staged messages.
      const isStaged = stagedKeys.has(key) || chance.odds(0.3);
      if (isStaged) stagedKeys.add(key);
      log(`${isStaged ? "stageCancel" : "cancel"} of ${key}`);
      for (const child of this.#remove(key)) child.isHeld = true;
      return isStaged ? api.stageCancel(this.#store("readwrite"), QUEUE, { key }) : broker.cancel(QUEUE, { key });
    }
    const [name, isLarge, replace, after] = [
      `${key}${++this.#count}`,
      chance.odds(0.35),
      chance.odds(0.2),
      PARENTS[key],
    ];
    log(`stage of ${JSON.stringify({ name, isLarge, replace })}`);
    const message = {
      name,
      key,
      lacksBody: isLarge,
      parents: this.#model.filter((other) => other.key === after),
      isHeld: false,
    };
    if (replace) for (const child of this.#remove(key)) child.parents = [message];
    this.#model.push(message);
    stagedKeys.add(key);
    return api.stage(this.#store("readwrite"), QUEUE, name.padEnd(isLarge ? 70_000 : 0), { key, replace, after });
  };

  /** @type {(key: string) => Expected[]} Returns the messages that waited for a removed one. */
  #remove = (key) => {
    const removed = this.#model.filter((message) => message.key === key);
    this.#model = this.#model.filter((message) => message.key !== key);
    return this.#model.filter(({ parents }) => parents.some((parent) => removed.includes(parent)));
  };

  /** @type {(rule: string, found: string[], expected: string[]) => void} Each text begins with its key. Only the order within a key counts. */
  #compare = (rule, ...lists) => {
    const [found, expected] = lists.map((list) =>
      list.sort((one, other) => one.charCodeAt(0) - other.charCodeAt(0)).join(", "),
    );
    if (found !== expected) this.violate(rule, `${found} instead of ${expected}`);
  };

  /** @param {object} broker */
  async #check(broker) {
    const relay = broker.relay(SOURCE);
    const result = await relay.idle().then(
      () => "idle",
      ({ code }) => code,
    );
    await relay.stop();
    for (const message of this.#model) message.lacksBody &&= !this.#hasRoom;
    const waiting = this.#model.filter(({ lacksBody }) => lacksBody).map(({ name }) => name);
    this.#compare("idle", [result], [waiting.length > 0 ? "QuotaExceeded" : "idle"]);
    this.#compare(
      "still staged",
      (await resultOf(this.#store("readonly").getAll())).map(({ pocketBroker }) => String(pocketBroker.body).trim()),
      waiting,
    );
    const reasonOf = ({ isHeld, lacksBody }) =>
      (isHeld && "DependencyCancelled") || (lacksBody && "QuotaExceeded") || "ready";
    const rows = (await broker.pending(QUEUE).toArray()).map(
      ({ body, lastError }) => `${body.trim()} ${lastError?.split(":")[0] ?? "ready"}`,
    );
    this.#compare(
      "pending",
      rows,
      this.#model.map((message) => `${message.name} ${reasonOf(message)}`),
    );
  }

  /** @param {object} broker */
  async #drain(broker) {
    const [handled, expected] = [[], []];
    await broker.drain(QUEUE, ([{ body }]) => {
      handled.push(body.trim());
    });
    const canRun = (message, index, all) =>
      !message.isHeld &&
      !message.lacksBody &&
      !message.parents.some((parent) => all.includes(parent)) &&
      all.findIndex(({ key }) => key === message.key) === index;
    while (this.#model.some(canRun)) expected.push(this.#model.splice(this.#model.findIndex(canRun), 1)[0].name);
    this.#compare("handled", handled, expected);
  }
}

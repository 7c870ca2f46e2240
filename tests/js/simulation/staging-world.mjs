// A run of the outbox alone. Tabs stage in two stores, enqueue and cancel, while other tabs die and the broker has no room for large bodies.
// The model knows no staging. Right after each commit, any tab must see its queue, and all that waits for no large body must run.
import { QUEUE, SOURCE } from "./app.mjs";
import { BaseWorld } from "./base-world.mjs";
import { IDB_CLASSES, resultOf } from "./browser/storage.mjs";
import { Tab, WASM } from "./browser/tab.mjs";
import { Chance } from "./chance.mjs";

/** @typedef {{name: string, key: string, way: string, lacksBody: boolean, parents: Expected[], isHeld: boolean}} Expected */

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
    // The other tabs learn of the store from the broker.
    await this.#relayOnce(user.broker, SOURCE);
    const users = [user, await this.#open("a second tab")];
    const outbox = await user.tab.api.openOutbox("field");
    // Tabs that are open already learn of a new store by a broadcast.
    await clock.sleep(100);
    for (let round = 1; round <= ROUNDS; round += 1) {
      this.#hasRoom = chance.odds(round === ROUNDS ? 1 : 0.2);
      this.log(`round ${round}, ${this.#hasRoom ? "with" : "without"} room`);
      for (let relays = chance.pick([0, 1, 2]); relays > 0; relays -= 1) {
        const { tab, broker } = await this.#open(`relay ${round}.${relays}`);
        broker.relay(SOURCE);
        this.later(chance.next() * 400 * settings.storageStep, () => tab.close());
      }
      for (let calls = chance.between(2, 8); calls > 0; calls -= 1) {
        await this.#act(chance.pick(users), outbox);
        if (chance.odds(0.2)) {
          users[1].tab.close();
          users[1] = await this.#open("a later visit");
        }
        if (chance.odds(0.4)) await this.#look(chance.pick(users).broker);
      }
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

  /** @type {(stage: (store: IDBObjectStore) => unknown) => Promise<unknown>} Resolves after the commit. */
  #commit = (stage) => {
    const store = this.#store("readwrite");
    stage(store);
    return new Promise((resolve) => store.transaction.addEventListener("complete", resolve));
  };

  /** @type {(user: {tab: Tab, broker: object}, outbox: object) => Promise<unknown>} */
  #act = async ({ tab: { api }, broker }, outbox) => {
    const { chance, log } = this;
    const key = chance.pick(Object.keys(PARENTS));
    if (chance.odds(0.3)) {
      const isStaged = chance.odds(0.5);
      const expected = this.#model.filter((message) => message.key === key).length;
      log(`${isStaged ? "stageCancel" : "cancel"} of ${key}`);
      for (const child of this.#remove(key)) child.isHeld = true;
      if (isStaged) return this.#commit((store) => api.stageCancel(store, QUEUE, { key }));
      return this.#compare("cancelled", [String(await broker.cancel(QUEUE, { key }))], [String(expected)]);
    }
    const way = chance.pick(["stage", "stage", "outbox", "enqueue"]);
    const [name, isLarge, replace, after] = [
      `${key}${++this.#count}`,
      way !== "enqueue" && chance.odds(0.35),
      chance.odds(0.2),
      PARENTS[key],
    ];
    log(`${way} of ${JSON.stringify({ name, isLarge, replace })}`);
    const message = {
      name,
      key,
      way,
      lacksBody: isLarge,
      parents: this.#model.filter((other) => other.key === after),
      isHeld: false,
    };
    if (replace) for (const child of this.#remove(key)) child.parents = [message];
    this.#model.push(message);
    const call = [QUEUE, name.padEnd(isLarge ? 70_000 : 0), { key, replace, after }];
    if (way === "stage") return this.#commit((store) => api.stage(store, ...call));
    if (way === "enqueue") return broker.enqueue(...call);
    // Only the clock orders the records of two stores, and tabs share none that is finer than a millisecond.
    await this.clock.sleep(1);
    await outbox.enqueue(...call);
    await this.clock.sleep(1);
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

  /** @type {(broker: object, source?: object) => Promise<string>} */
  #relayOnce = (broker, source) => {
    const relay = broker.relay(source);
    const result = relay.idle().then(
      () => "idle",
      ({ code }) => code,
    );
    return result.finally(() => relay.stop());
  };

  /** @param {object} broker */
  async #look(broker) {
    const rows = await broker.pending(QUEUE).toArray();
    this.#compare(
      "listed",
      rows.map(({ body, state }) => `${body.trim()} ${state}`),
      this.#model.map(({ name, isHeld }) => `${name} ${isHeld ? "failed" : "ready"}`),
    );
    this.#compare("counted", [String(await broker.count(QUEUE))], [String(this.#model.length)]);
  }

  /** @param {object} broker */
  async #check(broker) {
    const results = [await this.#relayOnce(broker, SOURCE), await this.#relayOnce(broker)];
    const result = results.find((code) => code !== "idle") ?? "idle";
    for (const message of this.#model) message.lacksBody &&= !this.#hasRoom;
    const waiting = this.#model.filter(({ lacksBody }) => lacksBody).map(({ name }) => name);
    this.#compare("idle", [result], [waiting.length > 0 ? "QuotaExceeded" : "idle"]);
    this.#compare(
      "still staged",
      (await resultOf(this.#store("readonly").getAll())).map(({ pocketBroker }) => String(pocketBroker.body).trim()),
      this.#model.filter(({ lacksBody, way }) => lacksBody && way === "stage").map(({ name }) => name),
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

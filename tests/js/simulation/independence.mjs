// A run in which some requests are in lasting trouble. Unrelated ones must arrive as soon as they would without them.
import { BaseWorld } from "./base-world.mjs";
import { Tab, WASM } from "./browser/tab.mjs";
import { Chance } from "./chance.mjs";

/** Milliseconds for an unrelated request, with one retry and a wait behind the other unrelated ones. */
const PROMPTLY = 5_000;
/** Each trouble, with the most requests that have it. Five failures of one origin would count as its outage. */
const TROUBLES = { upload: 7, child: 25, "paused-bucket": 8, "down-bucket": 12, refused: 6, broken: 2 };

export class IndependenceWorld extends BaseWorld {
  label = "independence: ";
  network = { seemsOnline: true, fetch: (_, url) => this.#answer(new URL(url).pathname.slice(1)) };
  /** @type {Map<string, number>} How often each key was sent. */
  #sent = new Map();
  #isOver = false;

  /** @param {number} seed */
  constructor(seed) {
    super();
    this.chance = new Chance(seed);
    const { pick, odds } = this.chance;
    const troubles = Object.keys(TROUBLES).filter(() => odds(0.5));
    this.settings = {
      troubles,
      hasLocks: odds(0.9),
      userAgent: "Firefox",
      storageStep: pick([0.05, 0.5]),
      maxReaders: pick([1, 2, 4]),
    };
  }

  /** @type {(key: string) => Promise<Response>} */
  #answer = async (key) => {
    const [kind] = key.split("/");
    this.#sent.set(key, (this.#sent.get(key) ?? 0) + 1);
    this.log(`${key} is sent`);
    do await this.clock.sleep(kind === "upload" ? 1_000 : 20);
    while (kind === "upload" && !this.#isOver);
    const statuses = {
      "paused-bucket": 429,
      "down-bucket": 503,
      refused: 422,
      broken: 500,
      parent: this.#sent.get(key) === 1 ? 503 : 204,
    };
    const status = (!this.#isOver && statuses[kind]) || 204;
    return new Response(null, { status, headers: status === 429 ? { "Retry-After": "60" } : {} });
  };

  async story() {
    const { chance, clock, settings, violate } = this;
    this.log(JSON.stringify(settings));
    const { api } = new Tab(this, "tab");
    const broker = await api.openBroker("field", { wasm: WASM, definitions: { queues: { changes: {}, uploads: {} } } });
    const send = api.replay({
      request: (_, { key }) => {
        if (key.startsWith("child") && !this.#isOver) throw new api.RetryLater();
        if (!key.includes("bucket")) return undefined;
        // Node reads a real Request's body in real time.
        return Object.assign(new Request(`https://${key.split("/")[0]}.test/${key}`), {
          blob: async () => Object.assign(new Blob(), { arrayBuffer: async () => new ArrayBuffer(0) }),
        });
      },
    });
    broker.activate("changes", send, { maxReaders: settings.maxReaders });
    broker.activate("uploads", api.replay(), { maxReaders: 8 });

    const counts = [
      ...settings.troubles.map((kind) => [kind, chance.between(1, TROUBLES[kind])]),
      ["note", 4],
      ["parent", 1],
    ];
    for (const [kind, count] of counts) {
      for (let n = 0; n < count; n += 1)
        this.later(chance.pick([0, 4_000]) + chance.next() * 100, () => this.#save(broker, kind, `${kind}/${n}`));
    }
    while (this.isBusy) await clock.sleep(1_000);
    await clock.sleep(1_000);
    const cancelled = await this.#cancelUnsent(broker);
    this.#isOver = true;
    await clock.sleep(120_000);
    for (const key of cancelled) if (this.#sent.has(key)) violate("sent though cancelled", key);
    for (const queue of ["changes", "uploads"]) {
      for (const { key, state, lastError } of await broker.pending(queue).toArray())
        if (state !== "failed") violate("late", `${key} is ${state}: ${lastError}`);
    }
  }

  /** @type {(broker: object, kind: string, key: string) => Promise<void>} */
  #save = async (broker, kind, key) => {
    const request = {
      url: `https://app.test/${key}`,
      method: "POST",
      headers: {},
      ...(kind === "upload" && { body: new ArrayBuffer(50_000) }),
    };
    await broker.enqueue(kind === "upload" ? "uploads" : "changes", request, { key });
    if (kind in TROUBLES) return;
    await this.clock.sleep(PROMPTLY);
    const row = await broker.pending("changes", { key }).first();
    if (row !== undefined) this.violate("held up", `${key} is ${row.state}: ${row.lastError}`);
  };

  /** @type {(broker: object) => Promise<string[]>} Checks the uploads that wait for their turn, and cancels some. */
  #cancelUnsent = async (broker) => {
    const cancelled = [];
    for (const { key, running, mayBeApplied, lastError } of await broker.pending("uploads").toArray()) {
      if (this.#sent.has(key)) continue;
      if (running || mayBeApplied || lastError === null) this.violate("shown as sent", key);
      if (this.chance.odds(0.5)) continue;
      if ((await broker.cancel("uploads", { key })) === 1) cancelled.push(key);
      else this.violate("not cancelled", key);
    }
    return cancelled;
  };
}

/**
 * After random changes in three tabs, each live list of `pending` comes to equal a fresh read. The changes are in fixtures/live-list-tab.mjs.
 * SEED=17 runs one seed, and SEEDS=50 the first fifty. A seed fixes the choices, but not the order of changes that are made at once.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { browserName, inPage, newPage, scripts, withoutLocks, withPages } from "../../fixtures/harness.mjs";
import { Chance } from "../../simulation/chance.mjs";

const TABS = 3;
const SEEDS = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: Number(process.env.SEEDS || 1) }, (_, index) => index + 1);
const DEADLINE = 30_000;
const REPORTED_LINES = 60;

assert.ok(SEEDS.length > 0 && SEEDS.every(Number.isInteger), "SEED and SEEDS take a whole number");
scripts.set("/simulation/chance.mjs", readFileSync(new URL("../../simulation/chance.mjs", import.meta.url), "utf8"));

/** Calls an export of fixtures/live-list-tab.mjs in a page. */
const ask = (page, name, ...args) =>
  page.step(async (_h, _pb, { name, args }) => (await import("/fixtures/live-list-tab.mjs"))[name](...args), {
    name,
    args,
  });

class Run {
  database = `live-list-${crypto.randomUUID()}`;
  now = Date.UTC(2026, 0, 1);
  log = [];
  rounds = 0;
  /** For each kind of row, the number of rounds after which a list showed one. */
  kinds = {};

  constructor(pages, seed) {
    this.pages = pages;
    this.chance = new Chance(seed);
  }

  askAll = (name, ...args) => Promise.all(this.pages.map((page) => ask(page, name, ...args)));
  someTab = () => this.chance.between(0, TABS - 1);

  /** Makes the changes at once, each in `tab` or in a random one. Then it checks the lists. */
  async round(names, tab = undefined) {
    const changes = names.map((name) => ({ name, tab: tab ?? this.someTab(), seed: this.chance.between(0, 2 ** 31) }));
    this.rounds += 1;
    this.log.push(`round ${this.rounds}: ${names.join(", ")}`);
    const results = await Promise.all(
      this.pages.map((page, index) =>
        ask(
          page,
          "change",
          changes.filter((change) => change.tab === index),
        ),
      ),
    );
    this.log.push(...results.flatMap(({ calls }, index) => calls.map((call) => `  tab ${index}: ${call}`)));
    const errors = results.flatMap((result) => result.errors);
    if (errors.length > 0) assert.fail(errors.join("\n"));
    await this.check();
  }

  async check() {
    const stale = (await this.askAll("differences", DEADLINE)).flatMap((found, index) =>
      found.map((text) => `  tab ${index}, ${text}`),
    );
    if (stale.length > 0)
      assert.fail(`${stale.length} live lists differ from a fresh read:\n${stale.slice(0, 3).join("\n")}`);
    for (const kind of await ask(this.pages[0], "kindsShown")) this.kinds[kind] = (this.kinds[kind] ?? 0) + 1;
  }

  /** The clocks stand still otherwise, so no commit repairs a stale list while the test waits for it. */
  async passTime(ms = this.chance.pick([1_000, 2_000, 5_000])) {
    this.now += ms;
    this.log.push(`${ms} ms pass`);
    await this.askAll("setTime", this.now);
    await this.round(["poll"]);
  }

  async closeRunningTab() {
    const tab = this.someTab();
    await this.round(["holdNew"], tab);
    this.log.push(`tab ${tab} is closed`);
    const [closed] = this.pages.splice(tab, 1);
    await closed.close();
    await this.check();
    this.log.push(`tab ${tab} is opened again`);
    this.pages.splice(tab, 0, await newPage());
    await ask(this.pages[tab], "open", this.database, this.now);
    // Without Web Locks, this ends the leases of the closed tab.
    await this.passTime(120_000);
  }

  async switchOffAndOn() {
    await this.round(["switchOff"]);
    await this.round(["enqueue", "changeDelayed", "cancelId"]);
    await this.passTime();
    await this.round(["switchOn"]);
  }

  async burst(name) {
    await this.round(["unsubscribe", name]);
    await this.round(["subscribeAll", "enqueue", "handle"]);
    await this.passTime();
    await this.round(["clearBurst"]);
  }

  /** Plays a shuffled deck, so that each seed has each kind of change. A card is a change's name, or a function that plays several rounds. */
  async play() {
    for (const page of this.pages) await ask(page, "open", this.database, this.now);
    const deck = await ask(this.pages[0], "deck");
    const cards = [
      ...deck,
      ...Array(8).fill(() => this.passTime()),
      () => this.switchOffAndOn(),
      () => this.closeRunningTab(),
      () => this.burst("burst"),
      () => this.burst("burstAtLimit"),
    ]
      .map((card) => ({ card, place: this.chance.next() }))
      .sort((one, other) => one.place - other.place)
      .map(({ card }) => card);
    while (cards.length > 0) {
      const hand = cards.splice(0, this.chance.odds(0.75) ? 1 : this.chance.between(2, 5));
      const names = hand.filter((card) => typeof card === "string");
      if (names.length > 0) await this.round(names);
      for (const card of hand) if (typeof card === "function") await card();
    }
    for (let tab = 0; tab < TABS; tab += 1) await this.round(["subscribeAll", "releaseAll"], tab);
  }
}

for (const seed of SEEDS) {
  withPages(
    `live lists in three tabs equal a fresh read after random changes (seed ${seed})`,
    TABS,
    async (pages, context) => {
      const run = new Run(pages, seed);
      try {
        await run.play();
      } catch (error) {
        const repeat = `SEED=${seed} make test-js BROWSER=${browserName} FILES=live-list-property`;
        assert.fail(
          `Seed ${seed} failed${withoutLocks ? " without Web Locks" : ""}. Repeat it with: ${repeat}\n${run.log.slice(-REPORTED_LINES).join("\n")}\n${error.message}`,
        );
      }
      context.diagnostic(`${run.rounds} rounds; rounds with each kind of row: ${JSON.stringify(run.kinds)}`);
      // The last page deletes the database, after the others have closed it.
      for (const page of pages) await page.cleanUp();
      await pages.at(-1).step((h, _, database) => h.forget(database), run.database);
    },
    { timeout: 800_000 },
  );
}

inPage(
  "a live list shows `mayBeApplied` after a batch has failed and its activation has stopped",
  async (h, { watch }) => {
    const broker = await h.open({ definitions: { queues: { q: {} } } });
    await broker.enqueueMany("q", [1, 2], { key: "a" });
    const live = watch(broker, (views) => views.pending("q").toArray());
    h.afterwards(live.subscribe(() => {}));
    await h.until(() => live.getSnapshot());
    const activation = broker.activate(
      "q",
      () => {
        void activation.stop();
        throw new Error("broken");
      },
      { top: 2 },
    );
    await activation.done;
    // After the deadline, the comparison says what the list shows instead.
    await h.until(() => live.getSnapshot().every((row) => row.mayBeApplied && !row.running)).catch(() => {});
    h.equal(live.getSnapshot(), await broker.pending("q").toArray());
  },
);

inPage(
  "a read that changes a body or headers does not affect the value after a progress event",
  async (h, { watch }) => {
    const { broker, tx, finish } = await (await import("/fixtures/running.mjs")).running();
    await broker.enqueue("q", { n: 1 }, { headers: { n: "1" } });
    const live = watch(broker, async (views) => {
      const rows = await views.pending("q").toArray();
      const copy = structuredClone(rows);
      for (const { body, headers } of rows.slice(1)) [body.n, headers.n] = [2, "2"];
      return copy;
    });
    const unsubscribe = live.subscribe(() => {});
    await h.until(() => live.getSnapshot());
    tx.progress({ loaded: 1, total: 2 });
    const [, { body, headers }] = await h.until(() => live.getSnapshot()[0].progress && live.getSnapshot());
    unsubscribe();
    await finish();
    h.equal([body, headers], [{ n: 1 }, { n: "1" }]);
  },
);

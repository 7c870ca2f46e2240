// One run: its settings, its parts, and its story.
import { App, QUEUE, SOURCE } from "./app.mjs";
import { BaseWorld } from "./base-world.mjs";
import { Network } from "./browser/network.mjs";
import { resultOf } from "./browser/storage.mjs";
import { Chance } from "./chance.mjs";
import { checkDependencies } from "./checks/after.mjs";
import { checkCancels } from "./checks/cancel.mjs";
import { Observer } from "./checks/observer.mjs";
import { Outcomes } from "./checks/outcomes.mjs";
import { checkReplacements } from "./checks/replace.mjs";
import { checkSending } from "./checks/sending.mjs";
import { settle } from "./checks/soon.mjs";
import { FAULTS } from "./faults.mjs";
import { noteEntry } from "./ledger.mjs";
import { withQuirks } from "./quirks.mjs";
import { MISHAPS, Server } from "./server.mjs";
import { ACTIONS, interrupt, press, save, saveFamily } from "./user.mjs";

/** Actions and faults begin within so many milliseconds. */
const BUSY = 12_000;
const BETWEEN_LOOKS = 4_000;

/**
 * Each seed has only some kinds of fault and action, because one kind can hide another: Retry ends a stall, for example.
 * @param {Chance} chance
 */
function settingsOf({ pick, odds }) {
  const some = (table, share) => Object.keys(table).filter(() => odds(share));
  return {
    faults: some(FAULTS, pick([0.1, 0.25])),
    actions: some(ACTIONS, 0.5),
    mishaps: some(MISHAPS, 0.3),
    mishapRate: pick([0.2, 0.5, 0.9]),
    tabs: pick([1, 1, 2, 2, 3]),
    hasLocks: odds(0.93),
    // The engine calls `commit()` early only in some browsers.
    userAgent: pick(["AppleWebKit Chrome", "Firefox"]),
    storageStep: pick([0.05, 0.5, 2]),
    bytesPerMs: pick([12, 1_000]),
    roundTrip: pick([20, 300, 2_000]),
    origins: pick([1, 1, 2]),
    records: pick([2, 3, 8]),
    stagedThirds: pick([0, 2, 3]),
    maxLength: odds(0.2) ? pick([1, 1, 3]) : undefined,
    maxReaders: pick([1, 2, 4, 4]),
    top: pick([1, 1, 5]),
    policy: pick(["hold", "error-queue"]),
    maxServerFailures: odds(0.2) ? pick([1, 3]) : undefined,
  };
}

/** @param {Chance} chance */
function relationsOf({ pick, odds }) {
  return {
    queues: odds(0.3) ? [QUEUE, "details"] : [QUEUE],
    // Longer than any jump of the clock.
    keepOutcomes: 365 * 86_400_000,
    afterRate: pick([0, 0.3, 0.7]),
    readsParents: odds(0.5),
    cutsBodies: odds(0.2),
    cancelsRunning: odds(0.4),
    reportsProgress: odds(0.3),
  };
}

export class World extends BaseWorld {
  network = new Network(this);
  server = new Server(this);
  observer = new Observer(this);
  outcomes = new Outcomes(this);
  isTokenMissing = false;

  /**
   * @param {number} seed
   * @param {boolean} isPlain a run without `after` and `keepOutcomes`
   */
  constructor(seed, isPlain) {
    super();
    this.chance = new Chance(seed);
    this.settings = withQuirks(
      { ...settingsOf(this.chance), ...(isPlain ? { queues: [QUEUE] } : relationsOf(this.chance)) },
      seed,
      this.chance,
    );
    this.network.on("send", (attempt) => {
      attempt.change.messageId ??= attempt.key;
      noteEntry(this, attempt.change);
      checkSending(this, attempt);
    });
  }

  async story() {
    const { clock, observer, settings, log } = this;
    log(JSON.stringify(settings));
    const opening = this.storage.factory.open(SOURCE.database);
    opening.onupgradeneeded = () => opening.result.createObjectStore(SOURCE.store, { autoIncrement: true });
    this.database = await resultOf(opening);
    for (let count = 0; count < settings.tabs; count += 1) await new App(this).started;

    this.#plan();
    while (this.isBusy) {
      await clock.sleep(BETWEEN_LOOKS);
      await observer.look();
    }
    this.isCalm = true;
    log("the faults have ended");
    await this.#clearUp();
    // A loss counts when two looks have shown it.
    await clock.sleep(BETWEEN_LOOKS);
    await observer.look();
    checkDependencies(this);
    checkCancels(this);
    checkReplacements(this);
  }

  #plan() {
    const { chance, settings, later, log } = this;
    const actions = [save, ...settings.actions.map((name) => ACTIONS[name])];
    const times = Array.from({ length: chance.between(2, 7) }, () => chance.between(0, BUSY));
    // Races need things to happen at nearly the same time.
    const moment = () => chance.pick(times) + chance.next() * chance.pick([50, 500, 5_000]);
    for (const index of times.keys()) {
      const act = index === 0 && settings.keepOutcomes ? saveFamily : chance.pick(actions);
      later(moment(), async () => act(this, await this.someApp()));
    }
    if (settings.cancelsRunning) later(0, () => interrupt(this, BUSY));
    for (const name of settings.faults) {
      later(moment(), async () => {
        log(`fault begins: ${name}`);
        await FAULTS[name](this);
        log(`fault ends: ${name}`);
      });
    }
  }

  /** The user retries each failed request once, and cancels it if it fails again. */
  async #clearUp() {
    const verbsLeft = new Map(this.changes.map((change) => [change, ["retryNow", "cancel"]]));
    while ((await settle(this)) && this.observer.rows.length > 0) {
      for (const { change, messageId } of this.observer.rows.filter(({ state }) => state === "failed")) {
        const verb = verbsLeft.get(change).shift();
        if (verb === undefined) return this.violate("soon: not cancelled", `${change.name} is still failed`);
        await press(this, await this.someApp(), verb, { messageId });
      }
    }
  }
}

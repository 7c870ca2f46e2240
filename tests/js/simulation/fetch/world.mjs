// One run of `pocket-broker/fetch`: its settings, its parts, and its story.
import { BaseWorld } from "../base-world.mjs";
import { Chance } from "../chance.mjs";
import { SOON, startOf } from "../checks/soon.mjs";
import { mayBeCancelled } from "../ledger.mjs";
import { withQuirks } from "../quirks.mjs";
import { MISHAPS } from "../server.mjs";
import { App } from "./app.mjs";
import { checkDrains } from "./checks/early.mjs";
import { checkEnd, checkOutcomes, settle } from "./checks/end.mjs";
import { checkSending, checkTimeLimit } from "./checks/sending.mjs";
import { FAULTS } from "./faults.mjs";
import { BRIEFLY, hasJumped, hasLease, leasedAt, mayLackMark } from "./ledger.mjs";
import { networkOf, serverOf } from "./network.mjs";
import { ACTIONS, flush, press, save, saveOffline } from "./user.mjs";

/** @import { Attempt } from "../ledger.mjs" */
/** @import { Span } from "./ledger.mjs" */

/** Actions and faults begin within so many milliseconds. */
const BUSY = 12_000;

/** @param {Chance} chance */
function settingsOf({ pick, odds }) {
  const some = (table, share) => Object.keys(table).filter(() => odds(share));
  const tabs = pick([1, 2, 2, 3]);
  return {
    faults: [
      ...some(FAULTS, pick([0.05, 0.2])),
      pick(["a tab dies", "a tab dies", "a tab freezes", "a tab freezes, and the clock jumps"]),
    ],
    actions: some(ACTIONS, 0.5),
    mishaps: [...some(MISHAPS, 0.2), pick(["lost answer", "Retry-After"])],
    mishapRate: pick([0.2, 0.4, 0.7]),
    lateRate: pick([0, 0, 0.4]),
    tabs,
    hasTabWithoutEngine: tabs > 1 && odds(0.25),
    downloadTime: pick([5, 300, 4_000]),
    hasLocks: odds(0.8),
    userAgent: pick(["AppleWebKit Chrome", "Firefox"]),
    storageStep: pick([0.05, 0.5, 2]),
    bytesPerMs: pick([12, 1_000]),
    roundTrip: pick([20, 300, 2_000]),
    keys: pick([[null], ["a", "b"], ["a", "b", "c"]]),
    wait: pick([1_000, 1_000, 1_000, 5_000, 5_000, 5_000, 45_000]),
    sizes: [100, 100, pick([20_000, 20_000, 70_000])],
    // The entry paces its reads of more than 10 requests.
    backlog: pick([0, 0, 0, 0, 3, 3, 3, 13]),
    // The share of the tabs that load the engine when they open.
    eagerShare: pick([0, 0.5, 0.5, 1]),
    withholdsEngine: odds(0.2),
  };
}

export class FetchWorld extends BaseWorld {
  label = "fetch, ";
  network = networkOf(this);
  server = serverOf(this);
  isEngineMissing = false;
  /** No download works until early attempts have sent all that they can. */
  isEngineWithheld;
  /** @type {Span[]} */
  spans = [];

  /** @param {number} seed */
  constructor(seed) {
    super();
    this.chance = new Chance(seed).fork();
    this.settings = withQuirks(settingsOf(this.chance), seed, this.chance);
    this.isEngineWithheld = this.settings.withholdsEngine;
    this.network.on("send", (attempt) => checkSending(this, attempt));
    this.network.on("end", (attempt) => checkTimeLimit(this, attempt));
  }

  /** @type {(attempt: Attempt) => boolean} `cancel` spares an attempt only while it has a mark and a lock or a lease, which a clock jump can end. */
  mayBeCancelledInFlight = (attempt) => {
    const { change, beganAt } = attempt;
    const hasLostLease = hasLease(attempt)
      ? hasJumped(this, leasedAt(this, attempt))
      : !this.settings.hasLocks && hasJumped(this, beganAt - BRIEFLY);
    return mayBeCancelled(change) && (hasLostLease || mayLackMark(this, attempt));
  };

  async story() {
    const { clock, settings, log } = this;
    log(`fetch: ${JSON.stringify(settings)}`);
    for (let index = 0; index < settings.tabs; index += 1) new App(this, index > 0 || !settings.hasTabWithoutEngine);
    if (this.isEngineWithheld) await this.#firstVisit();
    this.#plan();
    while (this.isBusy) await clock.sleep(1_000);
    this.isCalm = true;
    log("the faults have ended");
    if (this.isEngineWithheld) await checkDrains(this, startOf(this) + SOON);
    this.isEngineWithheld = false;

    const app = this.activeApps().find(({ getsEngine }) => getsEngine);
    for (const verb of ["retry", "cancel"]) {
      if (!(await settle(this))) return;
      for (const { messageId } of app.rows) await press(this, app, verb, { messageId });
    }
    if (!(await settle(this))) return;
    await checkOutcomes(this, app);
    checkEnd(this, await flush(this, await this.someApp()));
  }

  /** With no other fault, the backlog goes within a second of the link's return. */
  async #firstVisit() {
    this.isCalm = true;
    await saveOffline(this);
    await checkDrains(this, this.clock.now + 1_000);
    this.isCalm = false;
  }

  #plan() {
    const { chance, settings, later, log } = this;
    const actions = [save, ...settings.actions.map((name) => ACTIONS[name])];
    const times = Array.from({ length: chance.between(3, 7) }, () => chance.between(0, BUSY));
    // Races need things to happen at nearly the same time.
    const moment = () => chance.pick(times) + chance.next() * chance.pick([50, 500, 5_000]);
    for (const _ of times) later(moment(), async () => chance.pick(actions)(this, await this.someApp()));
    if (settings.backlog > 0) later(moment(), () => saveOffline(this));
    for (const name of new Set(settings.faults)) {
      later(moment(), async () => {
        log(`fault begins: ${name}`);
        await FAULTS[name](this);
        log(`fault ends: ${name}`);
      });
    }
  }
}

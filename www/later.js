// @ts-check
// Opens the queues by one clock or the other, and wires the controls.
import * as actions from "./actions.js";
import { testClock } from "./broker.js";
import { byId, setText } from "./dom.js";
import { wireErrorQueue } from "./error-queue.js";
import { failDelivering, failFetching } from "./later-fault.js";
import * as later from "./later-messages.js";
import { CHOICE, chooseStore, failStore, usesStore } from "./later-store.js";
import { liveLater, showPart, showParts } from "./later-view.js";
import { wireQueueNotices } from "./queue-notices.js";
import { log, logDropped, logRefusal, logResult } from "./view-log.js";
import { counted, moment, reason } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("./broker.js").TestClock} TestClock */
/** @typedef {{ broker: Broker, clock: TestClock | undefined, view: ReturnType<typeof liveLater> }} Open */

/** For whoever waits for the page: "done" once it can be used. */
const outcome = document.documentElement.dataset;
const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
/** @type {Record<string, { ms: number, name: string }>} */
const JUMPS = { minute: { ms: MINUTE, name: "a minute" }, hour: { ms: HOUR, name: "an hour" }, day: { ms: 24 * HOUR, name: "a day" } };
const ENDED = "The series has ended: no more occurrences follow.";

/** What is open now: while the clock is switched, the next one. @type {Promise<Open>} */
let current;

/** What is due by a clock that stands still is done right after the action. @param {(open: Open) => Promise<void>} action */
async function withOpen(action) {
  const open = await current;
  await action(open);
  await open.clock?.advance(0);
}

/** @param {string} what @param {(open: Open) => Promise<void>} action */
const act = (what, action) => actions.act(what, () => withOpen(action));
/** @type {typeof act} */
const actInTurn = (what, action) => actions.actInTurn(what, () => withOpen(action));
/** @param {string} id @param {string} what @param {(open: Open) => Promise<void>} action */
const onPress = (id, what, action) => actions.onPress(id, what, () => withOpen(action));
/** @param {string} id */
const valueOf = (id) => /** @type {HTMLInputElement | HTMLSelectElement} */ (byId(id)).value;
/** @param {Open} open */
const nowOf = ({ clock }) => clock ? clock.now() : Date.now();

// ── what is scheduled ──

/** What `datetime-local` takes. @param {number} instant */
const localText = (instant) => new Date(instant - new Date(instant).getTimezoneOffset() * MINUTE).toISOString().slice(0, 19);

function wireSchedule() {
  const when = byId("when");
  const instant = /** @type {HTMLInputElement} */ (byId("instant"));
  when.addEventListener("change", () => void act("When", async (open) => {
    const isInstant = valueOf("when") === "at";
    byId("instant-field").hidden = !isInstant;
    instant.disabled = !isInstant;
    if (isInstant && !instant.value) instant.value = localText(nowOf(open) + HOUR);
  }));
  actions.onSubmit("text", "Schedule", (text) => withOpen(async (open) => {
    const delay = Number(valueOf("when"));
    const at = valueOf("when") === "at" ? new Date(instant.value) : new Date(nowOf(open) + delay);
    await later.schedule(open.broker, valueOf("destination"), text, valueOf("when") === "at" ? { deliverAt: at } : { delay });
    log(`“${text}” is stored, and is due ${at.getTime() > nowOf(open) ? `at ${moment(at, nowOf(open))}` : "now"}.`);
  }));
  byId("waiting").addEventListener("click", (event) => {
    const { row, action } = pressed(event);
    const messageId = row?.dataset.message;
    if (!row || !messageId || !action) return;
    const what = `“${row.dataset.what}”`;
    void actInTurn(action === "cancel" ? `Cancel ${what}` : `Reschedule ${what}`, async (open) => {
      const { delayed } = open.broker;
      const tooLate = `${what} is not waiting any more, so nothing has changed.`;
      if (action === "cancel") {
        logResult(await delayed.cancel(messageId), row.dataset.series ? ENDED : `${what} is cancelled: it will not be delivered.`, tooLate);
        return;
      }
      // The row may not show the last click yet.
      const stored = (await delayed.select().toArray()).find((message) => message.messageId === messageId);
      const at = action === "now" ? nowOf(open) : Math.max(stored?.time.getTime() ?? 0, nowOf(open)) + (JUMPS[action]?.ms ?? 0);
      logResult(await delayed.reschedule(messageId, at), `${row.dataset.series ? "The next occurrence of " : ""}${what} is rescheduled to ${moment(new Date(at), nowOf(open))}.`, tooLate);
    });
  });
  onPress("take", "Receive all", async ({ broker }) => {
    const queues = (await broker.queues()).map(({ name }) => name).filter((name) => name === later.REMINDERS || name === later.OFFICE.queue);
    const count = await later.takeArrived(broker, queues);
    logResult(count, `${counted(count, "message")} received.`, "There is no message to receive.");
  });
}

function wireSeries() {
  byId("series-form").addEventListener("submit", (event) => {
    event.preventDefault();
    void act("Start the series", async ({ broker }) => {
      await later.startSeries(broker, valueOf("rule"));
      log("The series is stored. Wait for it, or move the clock.");
    });
  });
  onPress("stop-series", "Stop the series", async ({ broker }) => logResult(await later.stopSeries(broker), ENDED, "There is no series that this tab can stop."));
}

/** The button that was pressed in a table, and its row. @param {Event} event */
function pressed(event) {
  const button = /** @type {HTMLElement} */ (event.target).closest("button");
  return { action: button?.dataset.action, row: button?.closest("tr") };
}

// ── the clock ──

function wireClock() {
  const isMine = /** @type {HTMLInputElement} */ (byId("own-clock"));
  isMine.addEventListener("change", () => {
    const clock = isMine.checked ? testClock() : undefined;
    byId("jumps").hidden = !clock;
    reopen(() => clock);
    void act("Switch the clock", async () => log(clock
      ? "The clock stands still in this tab until you press a Jump button."
      : "Back on the real clock. Delivered messages stay delivered."));
  });
  byId("jumps").addEventListener("click", (event) => {
    const jump = JUMPS[pressed(event).action ?? ""];
    if (jump) void actInTurn(`Jump ${jump.name}`, async ({ broker, clock, view }) => {
      if (!clock) return;
      const before = (await broker.stats()).delayedDispatched;
      await clock.advance(jump.ms);
      const count = (await broker.stats()).delayedDispatched - before;
      log(`The clock jumped ${jump.name}. ${count === 0 ? "Nothing was dispatched on the way." : `On the way ${counted(count, "message was", "messages were")} dispatched.`}`);
      view.tick();
    });
  });
}

/** Closes what is open, and opens it anew. @param {(clock: TestClock | undefined) => TestClock | undefined} next */
function reopen(next) {
  current = current.then(async ({ broker, clock, view }) => {
    view.stop();
    await broker.close();
    return open(next(clock));
  });
}

// ── where messages wait ──

function wireStore() {
  const isOwn = /** @type {HTMLInputElement} */ (byId("own-store"));
  const change = () => {
    showParts(usesStore());
    mendParts();
    reopen((clock) => clock);
    void act("Switch the store", async () => log(usesStore()
      ? "New messages wait in the custom store."
      : "New messages wait in the broker’s own database. Those scheduled for the custom store are not delivered until you use it again."));
  };
  isOwn.addEventListener("change", () => {
    chooseStore(isOwn.checked);
    change();
  });
  // In another tab. `null`: all of it was cleared.
  addEventListener("storage", ({ key }) => {
    if ((key === CHOICE || key === null) && isOwn.checked !== usesStore()) change();
  });
}

// ── what can be broken ──

/** What this tab pretends. @type {Record<"fetch" | "store" | "deliver", { fail: (fails: boolean) => void, states: readonly [string, string], broken: string, mended: string }>} */
const FAULTS = {
  fetch: {
    fail: failFetching,
    states: ["works", "fails"],
    broken: "This tab can’t read due messages now. Schedule one, and watch the circuit breakers.",
    mended: "This tab can read due messages again, and retries within 10 s.",
  },
  store: {
    fail: failStore,
    states: ["works", "fails"],
    broken: "This tab can’t write to the custom store now. New messages wait in the broker’s own database.",
    mended: "The custom store works again, and is retried within 10 s.",
  },
  deliver: {
    fail: failDelivering,
    states: ["works", "fails"],
    broken: "This tab simulates a full disk. Due messages are retried, then move to the error queue.",
    mended: "The disk has room again. You can retry the messages in the error queue.",
  },
};

/** @param {keyof typeof FAULTS} name @param {boolean} isWhole */
function setFault(name, isWhole) {
  FAULTS[name].fail(!isWhole);
  showPart(name, isWhole, FAULTS[name].states, ["Make it fail", "Repair it"]);
}

const mendParts = () => FAULT_NAMES.forEach((name) => setFault(name, true));
const FAULT_NAMES = /** @type {(keyof typeof FAULTS)[]} */ (Object.keys(FAULTS));

function wireBreaking() {
  const isMending = (/** @type {string} */ id) => byId(id).dataset.action === "mend";
  onPress("reminders-switch", "The queue reminders", async ({ broker }) => {
    if (isMending("reminders-switch")) {
      await later.defineReminders(broker);
      log("The queue reminders exists again. You can retry its failed messages.");
    } else {
      const unread = await later.dropReminders(broker);
      const along = unread === 0 ? "" : ` with ${counted(unread, "message")} that nobody had received`;
      log(`The queue reminders was dropped${along}. Messages for it move to the error queue when they are due.`);
    }
  });
  onPress("desk-switch", "The queue desk", async ({ broker }) => {
    const isOn = isMending("desk-switch");
    await later.switchDesk(broker, isOn);
    log(isOn ? "The queue desk is on." : "The queue desk is off. Due messages of the conversation are retried until it is on.");
  });
  for (const name of FAULT_NAMES) {
    const part = `${name}-switch`;
    onPress(part, "Simulate a fault", async () => {
      const isWhole = isMending(part);
      setFault(name, isWhole);
      log(isWhole ? FAULTS[name].mended : FAULTS[name].broken);
    });
  }
  wireQueueNotices((action) => withOpen(({ broker }) => action(broker)));
  // The view logs a retried message as it is delivered.
  wireErrorQueue((action) => withOpen(({ broker }) => action(broker)));
}

// ── the page ──

/** @param {TestClock} [clock] @returns {Promise<Open>} */
async function open(clock) {
  const broker = await later.openLater(clock, usesStore());
  const view = liveLater(broker, () => clock ? clock.now() : Date.now(), (error) => logRefusal("Reading the queues", error));
  broker.addEventListener("message-failed", ({ detail }) => {
    const error = /** @type {{ message?: string }} */ (detail.error);
    log(`A message could not be delivered. ${error?.message}`, { kind: "note" });
  });
  broker.addEventListener("critical-error", ({ detail }) => {
    const error = /** @type {{ message?: string }} */ (detail.error);
    log(`The breaker “${detail.source}” has triggered after 10 s of failures. ${error?.message}`, { kind: "note" });
    view.refresh();
  });
  broker.addEventListener("message-dropped", logDropped);
  broker.addEventListener("close", ({ detail }) => {
    if (detail.reason === "closed") return;
    view.stop();
    byId("panels").inert = true;
    setText(byId("state"), `The broker was closed (${detail.reason}). Reload the page to go on.`);
  });
  await view.showNow();
  return { broker, clock, view };
}

async function start() {
  try {
    current = open();
    const { broker } = await current;
    showParts(usesStore());
    mendParts();
    wireSchedule();
    wireSeries();
    wireClock();
    wireStore();
    wireBreaking();
    onPress("start-over", "Start over", async (open) => {
      await later.forgetEverything(open.broker);
      location.reload();
    });
    const { count } = await later.readWaiting(broker, 1);
    if (count > 0) log(`${counted(count, "message was", "messages were")} still waiting from an earlier visit.`, { kind: "note" });
    setText(byId("state"), "");
    const panels = byId("panels");
    panels.inert = false;
    panels.removeAttribute("aria-busy");
    outcome.opened = "done";
  } catch (error) {
    setText(byId("state"), `The page could not start. ${reason(error)}`);
    outcome.opened = `failed: ${reason(error)}`;
  }
}

void start();

// @ts-check
// Opens the saga of the trips, and wires the controls.
import { act, onPress, onSubmit } from "./actions.js";
import { deleteBroker, openBroker } from "./broker.js";
import { byId, setText } from "./dom.js";
import { afterClick } from "./input.js";
import { keepLooking } from "./live.js";
import { showQueueNotices, wireQueueNotices } from "./queue-notices.js";
import { changeRecords, onRecordsChanged, readRecords, resetRecords } from "./trip-records.js";
import { openTrips, watchUnconfirmed } from "./trip-saga.js";
import { showPrompts, showRecords, showRuns, tripName } from "./trip-view.js";
import { log, logRefusal } from "./view-log.js";
import { reason } from "./words.js";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {Awaited<ReturnType<typeof openTrips>>} Trips */

const DATABASE = "pocket-broker-trip";
const TICK = 250;

/** For whoever waits for the page: "done" once it can be used. */
const outcome = document.documentElement.dataset;

/** @param {Trips} trips */
function wireBooking(trips) {
  onSubmit("destination", "Book", async (destination) => {
    const id = crypto.randomUUID();
    await trips.start(id, { destination });
    log(`${tripName(destination, id)} is stored, and its booking begins.`);
  });
}

/** @param {Trips} trips */
function wireRuns(trips) {
  byId("trips").addEventListener("click", (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    const id = button?.closest("li")?.dataset.key;
    if (!button || !id || button.getAttribute("aria-disabled") === "true") return;
    const action = /** @type {"confirm" | "decline" | "cancel" | "retry" | "abandon"} */ (button.dataset.action);
    const what = button.getAttribute("aria-label") ?? action;
    void act(what, async () => {
      const isAnswer = action === "confirm" || action === "decline";
      const isInTime = await (isAnswer ? trips.signal(id, "confirm", action === "confirm") : trips[action](id));
      if (!isInTime) log(`${what}: too late, the trip has moved on.`, { kind: "note" });
    });
  });
}

function wireSwitches() {
  byId("switches").addEventListener("change", ({ target }) => {
    const { id, value } = /** @type {HTMLSelectElement} */ (target);
    changeRecords(({ switches }) => Object.assign(switches, { [id]: value })).catch((error) =>
      logRefusal("Changing a supplier", error),
    );
  });
}

/** @param {Broker} broker */
function wirePage(broker) {
  onPress("start-over", "Start over", async () => {
    await broker.close();
    await deleteBroker(DATABASE);
    await resetRecords();
    location.reload();
  });
  wireQueueNotices((action) => action(broker));
  broker.addEventListener("message-failed", ({ detail }) => {
    // A refused undo is logged as its trip gets stuck.
    if (detail.next === "hold") return;
    log(`${/** @type {Error} */ (detail.error).message} The request will be repeated.`, { kind: "note" });
  });
  broker.addEventListener("close", ({ detail }) => {
    byId("panels").inert = true;
    setText(byId("state"), `The broker was closed (${detail.reason}). Reload the page to go on.`);
  });
}

/**
 * Shows the runs and the suppliers from now on, whichever tab changes them. Both are read together, so that the steps
 * keep up with the ledger.
 * @param {Broker} broker
 * @param {Trips} trips
 */
async function follow(broker, trips) {
  /** @type {import("./trip-view.js").Run[]} */
  let runs = [];
  let isClosed = false;
  const view = keepLooking(
    broker,
    async () => ({ found: await trips.list().toArray(), records: await readRecords(), queues: await broker.queues() }),
    ({ found, records, queues }) => {
      showQueueNotices(queues);
      runs = found;
      showRuns(runs);
      showRecords(records);
    },
    (error) => {
      if (!isClosed) logRefusal("Reading the trips", error);
    },
  );
  onRecordsChanged(view.refresh);
  const countdown = setInterval(() => {
    if (runs.some((run) => run.retryAt !== null)) showRuns(runs);
  }, TICK);
  broker.addEventListener("close", () => {
    isClosed = true;
    clearInterval(countdown);
  });
  await view.showNow();
}

try {
  const broker = await openBroker(DATABASE);
  wirePage(broker);
  const trips = await openTrips(broker);
  wireBooking(trips);
  wireRuns(trips);
  wireSwitches();
  watchUnconfirmed(broker, trips).subscribe(async (runs) => {
    await afterClick();
    showPrompts(runs ?? []);
  });
  await follow(broker, trips);
  setText(byId("state"), "");
  byId("panels").inert = false;
  byId("panels").removeAttribute("aria-busy");
  outcome.opened = "done";
} catch (error) {
  setText(byId("state"), `The page could not start. ${reason(error)}`);
  outcome.opened = `failed: ${reason(error)}`;
}

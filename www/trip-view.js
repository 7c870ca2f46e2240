// @ts-check
// Shows the runs, their prompts, and the suppliers' switches and ledger. What a visitor has typed is put in as text.
import { byId, cell, el, fillTable, keyed, noteMore, setText } from "./dom.js";
import { isDeclined } from "./trip-saga.js";
import { log } from "./view-log.js";
import { counted, remaining, shortId } from "./words.js";

/** @typedef {{ euros: number }} Booking */
/** @typedef {import("../pkg/dist/index.js").Run<import("./trip-saga.js").Trip, { flight: Booking, hotel: Booking }>} Run */
/** @typedef {import("./trip-records.js").Entry} Entry */

const ENDED_RUNS = 10;
const ENTRIES = 50;

/** @type {Record<string, string>} */
const STEPS = { flight: "Flight", hotel: "Hotel", confirm: "Price", payment: "Payment" };
const OUTCOMES = {
  booked: "booked",
  refused: "booking refused",
  cancelled: "cancelled",
  kept: "cancellation refused",
  voided: "nothing to cancel",
  repeated: "repeat, no change",
};
/** @type {Record<string, { label: string, applies: (run: Run) => boolean }>} */
const ACTIONS = {
  cancel: { label: "Cancel", applies: (run) => run.state === "running" },
  retry: { label: "Retry", applies: (run) => run.state === "stuck" || untilRetry(run) > 0 },
  abandon: { label: "Abandon", applies: (run) => run.endedAt === null },
};

/** @param {string} destination @param {string} id */
export const tripName = (destination, id) => `${destination} (${shortId(id)})`;
/** @param {Run} run */
const nameOf = (run) => tripName(run.input.destination, run.id);
/** @param {Run} run */
const untilRetry = ({ retryAt }) => (retryAt ? retryAt.getTime() - Date.now() : 0);
/** @param {Element} parent @param {string} selector */
const part = (parent, selector) => /** @type {HTMLElement} */ (parent.querySelector(selector));

/** The step that is being booked. After a cancel, its attempt finishes first. @param {Run} run */
function bookingStep({ endedAt, step, history }) {
  return endedAt === null && !history.some((event) => event.step === step) ? step : null;
}

/** The step that waits books nothing, so it has no undo either. @param {Run} run */
function confirmState({ waitingFor, results, cause, state }) {
  if (waitingFor !== null) return "asking";
  if (Object.hasOwn(results, "confirm")) return isDeclined({ results }) ? "declined" : "confirmed";
  if (cause === "expired") return "expired";
  return state === "running" ? "waiting" : "skipped";
}

/** @param {Run} run @param {string} step */
function stepState(run, step) {
  if (step === "confirm") return confirmState(run);
  // That step refuses a declined price itself, and does not ask the bank.
  if (step === "payment" && isDeclined(run)) return "skipped";
  // An abandon waits for no answer, so the booking or its cancellation may have reached the supplier.
  // No field of an abandoned run says whether it was stuck, or had been retried since.
  if (run.state === "abandoned" && step === run.step) return "unknown";
  const booking = bookingStep(run);
  if (step === booking) return "booking";
  if (step === run.step && booking === null) {
    if (run.state === "compensating") return "undoing";
    if (run.state === "stuck") return "stuck";
  }
  const outcome = run.history.findLast((event) => event.step === step)?.outcome;
  if (outcome === "done") return "booked";
  if (outcome === "refused" || outcome === "undone") return outcome;
  if (outcome === "unanswered") return "unknown";
  return run.state === "running" ? "waiting" : "skipped";
}

/** What the run waits for, or how it has ended. @param {Run} run */
function status(run) {
  if (run.state === "done") return "Everything is booked.";
  if (run.state === "abandoned") {
    const isUnknown = run.steps.some((step) => stepState(run, step) === "unknown");
    const doubt = ` The trip does not record whether a request was under way, so only the ledger tells what became of the ${run.step}.`;
    return `${run.lastError} Nothing more is booked or undone.${isUnknown ? doubt : ""}`;
  }
  if (run.state === "stuck") return `${run.lastError} Waits for Retry or Abandon.`;
  if (untilRetry(run) > 0) return `${run.lastError} Next attempt ${remaining(untilRetry(run))}.`;
  if (run.state === "running" && isDeclined(run)) return "You declined the price.";
  if (run.state === "running" && run.step === "confirm") return "Waits for you to confirm the price.";
  if (run.state === "running") return `Waits for the ${run.step} to be confirmed.`;
  const refusal = run.history.find((event) => event.outcome === "refused");
  const causes = {
    cancelled: "The trip was cancelled.",
    expired: "The price was not confirmed in time.",
    refused: refusal?.error,
  };
  const cause = run.cause && causes[run.cause];
  if (run.state === "undone") return `${cause} Nothing stays booked.`;
  const booking = bookingStep(run);
  if (booking !== null) return `${cause} Waits for the answer about the ${booking}.`;
  return `${cause} Waits for the ${run.step ?? "trip"} to be undone.`;
}

/** @param {Run} run */
function createRun(run) {
  const name = nameOf(run);
  const buttons = Object.entries(ACTIONS).map(([action, { label }]) =>
    el("button", { type: "button", class: "small", "data-action": action, "aria-label": `${label}: ${name}` }, label),
  );
  const steps = run.steps.map((step) =>
    el("li", { "data-step": step }, el("strong", {}, STEPS[step] ?? step), " ", el("span")),
  );
  const title = el("h3", { tabindex: "-1" }, run.input.destination, " ", el("code", {}, shortId(run.id)));
  return el(
    "li",
    {},
    el("div", { class: "run-head" }, title, el("p", { class: "run-actions" }, ...buttons)),
    el("ol", { class: "run-steps" }, ...steps),
    el("p", { class: "run-foot" }, el("span", { class: "chip" }), " ", el("span", { class: "run-status" })),
  );
}

/** @param {HTMLElement} row @param {Run} run */
function updateRun(row, run) {
  if (row.dataset.state && row.dataset.state !== run.state)
    log(`${nameOf(run)} is ${run.state}. ${status(run)}`, { kind: "note" });
  row.dataset.state = run.state;
  setText(part(row, ".chip"), run.state);
  setText(part(row, ".run-status"), status(run));
  for (const step of run.steps) {
    const item = part(row, `[data-step="${step}"]`);
    item.dataset.state = stepState(run, step);
    setText(part(item, "span"), item.dataset.state);
  }
  // A button that does not apply keeps its place and the focus, so that no other comes under the pointer.
  for (const [action, { applies }] of Object.entries(ACTIONS)) {
    part(row, `[data-action="${action}"]`).setAttribute("aria-disabled", String(!applies(run)));
  }
  if (run.endedAt === null) return;
  const actions = part(row, ".run-actions");
  if (actions.contains(document.activeElement)) part(row, "h3").focus({ preventScroll: true });
  actions.hidden = true;
}

/** Shows every run that has not ended, and those that ended last. @param {Run[]} runs oldest first */
export function showRuns(runs) {
  const ended = runs.filter((run) => run.endedAt !== null).sort((a, b) => Number(b.endedAt) - Number(a.endedAt));
  const omitted = new Set(ended.slice(ENDED_RUNS));
  const shown = runs.filter((run) => !omitted.has(run)).reverse();
  keyed(byId("runs"), shown, { key: (run) => run.id, create: createRun, update: updateRun, rest: byId("trips") });
  byId("no-runs").hidden = runs.length > 0;
  setText(byId("runs-more"), omitted.size > 0 ? `Not shown: ${counted(omitted.size, "trip")} that ended earlier.` : "");
}

/** @param {Run} run */
function createPrompt(run) {
  const { flight, hotel } = run.results;
  const name = nameOf(run);
  const price = `${name} costs €${(flight?.euros ?? 0) + (hotel?.euros ?? 0)}.`;
  log(`${price} Confirm or decline it.`, { kind: "note" });
  /** @param {string} action @param {string} label @param {string} look */
  const button = (action, label, look) =>
    el("button", { type: "button", class: look, "data-action": action, "aria-label": `${label}: ${name}` }, label);
  return el(
    "li",
    { class: "tray" },
    el("p", {}, el("strong", {}, price), " Unless you confirm within two minutes of the offer, the trip is undone."),
    el("p", { class: "actions" }, button("confirm", "Confirm", "primary"), button("decline", "Decline", "")),
  );
}

/** @param {Run[]} runs those that wait for the visitor */
export function showPrompts(runs) {
  keyed(byId("prompts"), runs, { key: (run) => run.id, create: createPrompt, update() {}, rest: byId("trips") });
}

/** @param {Entry & { number: number }} entry */
function createEntry({ number, supplier, destination, tripId, outcome }) {
  return el(
    "tr",
    { role: "row", class: "fresh", "data-supplier": supplier, "data-outcome": outcome },
    cell("t-number", String(number)),
    cell("t-trip", destination, " ", el("code", {}, shortId(tripId))),
    cell("t-step", STEPS[supplier] ?? supplier),
    cell("t-outcome", OUTCOMES[outcome]),
  );
}

/** @param {import("./trip-records.js").Records} records */
export function showRecords({ switches, ledger }) {
  for (const [id, value] of Object.entries(switches)) {
    const select = /** @type {HTMLSelectElement} */ (byId(id));
    // Only a stored change moves a switch: an older read would put back one that the visitor has just moved.
    if (select.dataset.stored !== value) select.value = value;
    select.dataset.stored = value;
  }
  const shown = ledger.map((entry, index) => ({ ...entry, number: index + 1 })).slice(-ENTRIES);
  fillTable("ledger", shown.reverse(), {
    key: ({ number, key }) => `${number} ${key}`,
    create: createEntry,
    update() {},
  });
  noteMore("ledger", ledger.length > ENTRIES, ENTRIES, ledger.length);
}

// @ts-check
// Three simulated servers. `book` and `cancel` show what a real one does so that a saga's requests are safe to repeat.
import { UnrecoverableError } from "./broker.js";
import { changeRecords, readRecords } from "./trip-records.js";

/** @typedef {import("./trip-records.js").Entry} Entry */
/** @typedef {import("./trip-records.js").Supplier} Supplier */
/** @typedef {import("./trip-saga.js").Trip} Trip */
/** @typedef {{ id: string, idempotencyKey: string, signal: AbortSignal }} Step */
/** @typedef {(earlier: Entry["outcome"][], mode: string) => { outcome: Entry["outcome"], refusal?: string }} Rule */

/** A key gets one answer, however often it is sent. @type {Rule} */
function book(earlier, mode) {
  if (earlier.includes("voided")) return { outcome: "refused", refusal: "had the cancellation first" };
  if (earlier.includes("booked")) return { outcome: "repeated" };
  if (earlier.includes("refused") || mode === "refuses-bookings") {
    return { outcome: "refused", refusal: "refused the booking" };
  }
  return { outcome: "booked" };
}

/** Without a booking it succeeds, and voids the key: the booking may still be on its way. @type {Rule} */
function cancel(earlier, mode) {
  if (earlier.includes("cancelled") || earlier.includes("voided")) return { outcome: "repeated" };
  if (!earlier.includes("booked")) return { outcome: "voided" };
  if (mode === "refuses-cancellations") return { outcome: "kept", refusal: "refused the cancellation" };
  return { outcome: "cancelled" };
}

/** @param {number} milliseconds @param {AbortSignal} signal */
async function travel(milliseconds, signal) {
  await new Promise((resolve) => setTimeout(resolve, milliseconds));
  signal.throwIfAborted();
}

/** @param {Supplier} supplier @param {string} title @param {number} rate in euros for each letter of the destination */
function simulate(supplier, title, rate) {
  /**
   * A request takes effect half way, so a tab that closes after that loses only the answer.
   * @param {Rule} rule @param {Trip} trip @param {string} key @param {Step} step
   */
  async function send(rule, { destination }, key, { id, signal }) {
    const oneWay = Number((await readRecords()).switches.pace) / 2;
    await travel(oneWay, signal);
    const answer = await changeRecords(({ switches, ledger }) => {
      if (switches[supplier] === "offline") return undefined;
      const earlier = ledger.filter((entry) => entry.key === key).map((entry) => entry.outcome);
      const answer = rule(earlier, switches[supplier]);
      ledger.push({ supplier, tripId: id, destination, key, outcome: answer.outcome });
      return answer;
    });
    if (answer === undefined) throw new Error(`${title} is offline.`);
    await travel(oneWay, signal);
    if (answer.refusal) throw new UnrecoverableError(`${title} ${answer.refusal}.`);
  }

  return {
    /** @param {Trip} trip @param {Step} step */
    async book(trip, step) {
      await send(book, trip, step.idempotencyKey, step);
      return { euros: rate * trip.destination.length };
    },
    /** @param {Trip} trip @param {string} key of the booking @param {Step} step */
    cancel: (trip, key, step) => send(cancel, trip, key, step),
  };
}

export const flight = simulate("flight", "The airline", 31);
export const hotel = simulate("hotel", "The hotel", 47);
export const payment = simulate("payment", "The bank", 0);

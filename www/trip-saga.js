// @ts-check
// The saga of trip.html. Every tab defines it, and `trips.start(id, { destination })` books a trip.
import { saga, UnrecoverableError, waitFor, watch } from "./broker.js";
import { flight, hotel, payment } from "./trip-suppliers.js";

/** @typedef {{ destination: string }} Trip */

/**
 * The trips of an earlier release lack the step `confirm`. A step that reads a missing result makes its run stuck.
 * @param {{ results: Record<string, unknown> }} run or the context of a step
 */
export const isDeclined = ({ results }) => Object.hasOwn(results, "confirm") && results.confirm === false;

/**
 * A supplier that refuses throws `UnrecoverableError`. After any other error, the call is repeated with the same
 * `step.idempotencyKey`. An undo names its booking by `step.runKey`, which is known even if no answer came.
 * @param {import("./broker.js").Broker} broker
 */
export function openTrips(broker) {
  return saga(broker, "trips", {
    steps: {
      flight: {
        run: (/** @type {Trip} */ trip, step) => flight.book(trip, step),
        undo: (trip, step) => flight.cancel(trip, step.runKey, step),
      },
      hotel: {
        run: (trip, step) => hotel.book(trip, step),
        undo: (trip, step) => hotel.cancel(trip, step.runKey, step),
      },
      // `trips.signal(id, "confirm", isConfirmed)` stores the answer, in any tab, and only the first answer counts.
      // Without one, the trip is undone after two minutes.
      confirm: waitFor({ timeout: 120_000 }),
      payment: {
        run(trip, step) {
          // A wait goes on after any answer, so the next step refuses a "no". That undoes the earlier steps.
          if (isDeclined(step)) throw new UnrecoverableError("You declined the price.");
          return payment.book(trip, step);
        },
        undo: (trip, step) => payment.cancel(trip, step.runKey, step),
      },
    },
  });
}

/**
 * The trips whose price the visitor has to confirm, live in every tab.
 * @param {import("./broker.js").Broker} broker
 * @param {Awaited<ReturnType<typeof openTrips>>} trips
 */
export const watchUnconfirmed = (broker, trips) =>
  watch(broker, (views) => trips.list({ waitingFor: "confirm" }, views).toArray());

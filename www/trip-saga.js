// @ts-check
// The saga of trip.html. Every tab defines it, and `trips.start(id, { destination })` books a trip.
import { saga, waitFor, watch } from "./broker.js";
import { flight, hotel, payment } from "./trip-suppliers.js";

/** @typedef {{ destination: string }} Trip */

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
      // `trips.signal(id, "confirm")` ends the wait, in any tab. Without that, the trip is undone after two minutes.
      confirm: waitFor({ timeout: 120_000 }),
      // It does not read the result of `confirm`, which the trips of an earlier release lack.
      payment: {
        run: (trip, step) => payment.book(trip, step),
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

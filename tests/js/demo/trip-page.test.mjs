/** The page of the saga, driven as a person would, and judged by the suppliers' ledger. */
import assert from "node:assert/strict";
import { resize } from "../support/browsers.mjs";
import {
  MARKUP,
  pageTests,
  press,
  shows,
  showsMarkupAsText,
  sticksOut,
  stopClock,
  until,
} from "../support/on-page.mjs";

const { onPage, opened } = pageTests({ path: "trip.html", outcome: "opened" });

const BOOK = "#trip-form button";
const FAST = "200";
const SLOW = "6000";

const statesOf = (page, selector) => page.$$eval(selector, (all) => all.map(({ dataset }) => dataset.state));
const showsRuns = (page, states) => shows(() => statesOf(page, "#runs > li"), states, "the runs");
const showsSteps = (page, states) => shows(() => statesOf(page, "#runs [data-step]"), states, "the steps");
const ledger = (page) =>
  page.$$eval("#ledger tbody tr", (all) =>
    all.map(({ dataset }) => `${dataset.supplier} ${dataset.outcome}`).reverse(),
  );
const showsLedger = (page, entries) => shows(() => ledger(page), entries, "the ledger");
const button = (action) => `#runs [data-action="${action}"][aria-disabled="false"]`;
const CONFIRM = '#prompts [data-action="confirm"]';
const showsPrompts = (page, count) => shows(() => page.$$eval("#prompts > li", (all) => all.length), count);

async function confirm(page) {
  await showsPrompts(page, 1);
  await press(page, CONFIRM);
}

async function set(page, switches) {
  for (const [id, value] of Object.entries(switches)) {
    await page.select(`#${id}`, value);
    await until(page, (id, value) => document.getElementById(id).dataset.stored === value, id, value);
  }
}

const fill = (page, text) => page.$eval("#destination", (field, value) => Object.assign(field, { value }).id, text);

async function book(page, destination = "Oslo") {
  await fill(page, destination);
  await press(page, BOOK);
}

onPage("a trip whose tab closes before an answer goes on, and is booked once", async (page, open) => {
  await set(page, { pace: SLOW });
  const other = await open();
  await book(page);
  await until(page, () => document.querySelector("#ledger tbody tr") !== null);
  // Either tab may have the step, so neither stays as it is.
  await Promise.all([page.close(), other.reload()]);
  await opened(other);
  await set(other, { pace: FAST });
  await confirm(other);
  await showsRuns(other, ["done"]);
  await showsLedger(other, ["flight booked", "flight repeated", "hotel booked", "payment booked"]);
});

onPage("every tab asks for the price, also after a reload, and declining undoes the trip", async (page, open) => {
  await set(page, { pace: FAST });
  await book(page);
  const other = await open();
  await showsPrompts(other, 1);
  await other.reload();
  await opened(other);
  await showsPrompts(other, 1);
  await showsPrompts(page, 1);
  await press(other, '#prompts [data-action="decline"]');
  await showsPrompts(page, 0);
  await showsLedger(other, ["flight booked", "hotel booked", "hotel cancelled", "flight cancelled"]);
  await showsSteps(page, ["undone", "undone", "declined", "skipped"]);
  assert.ok(await other.$("#trips:focus"), "the focus stays in the panel");
});

onPage("a trip from before the price had to be confirmed is booked without a prompt", async (page) => {
  await set(page, { pace: FAST });
  await page.evaluate(async () => {
    const { openBroker, saga } = await import("./broker.js");
    const step = { run() {}, undo() {} };
    const old = await saga(await openBroker("pocket-broker-trip"), "trips", {
      steps: { flight: step, hotel: step, payment: step },
    });
    await old.stop();
    await old.start("old", { destination: "Oslo" });
  });
  await showsRuns(page, ["done"]);
  await showsLedger(page, ["flight booked", "hotel booked", "payment booked"]);
});

onPage("a refusal undoes the trip last first, and a refused cancellation waits for Retry", async (page) => {
  await set(page, { pace: FAST, hotel: "refuses-cancellations", payment: "refuses-bookings" });
  await book(page, MARKUP);
  await showsMarkupAsText(page, "#prompts");
  await confirm(page);
  await showsRuns(page, ["stuck"]);
  await showsSteps(page, ["booked", "stuck", "confirmed", "refused"]);
  assert.equal(await page.$(button("cancel")), null);
  await showsMarkupAsText(page, "#runs", "#ledger", "#log");
  await resize(page, 360, 700);
  assert.deepEqual(await sticksOut(page), []);

  await set(page, { hotel: "works" });
  await press(page, button("retry"));
  await showsRuns(page, ["undone"]);
  const undos = ["hotel kept", "hotel cancelled", "flight cancelled"];
  await showsLedger(page, ["flight booked", "hotel booked", "payment refused", ...undos]);
  assert.ok(await page.$("#runs h3:focus"), "the focus stays in the row");
});

onPage("a trip that is cancelled while a supplier is offline voids the request without an answer", async (page) => {
  await set(page, { pace: FAST, hotel: "offline" });
  const startClock = await stopClock(page);
  await book(page);
  await until(page, (selector) => document.querySelector(selector) !== null, button("retry"));
  await press(page, button("cancel"));
  await showsSteps(page, ["booked", "undoing", "skipped", "skipped"]);
  await set(page, { hotel: "works" });
  await startClock();
  await showsRuns(page, ["undone"]);
  await showsLedger(page, ["flight booked", "hotel voided", "flight cancelled"]);

  const late = await page.evaluate(async () => {
    const { hotel } = await import("./trip-suppliers.js");
    const { readRecords } = await import("./trip-records.js");
    const entry = (await readRecords()).ledger[1];
    const step = { id: entry.tripId, idempotencyKey: entry.key, signal: new AbortController().signal };
    return hotel.book(entry, step).catch((error) => error.name);
  });
  assert.equal(late, "UnrecoverableError", "a booking that comes after its cancellation");
});

onPage("a cancel waits for the request that is under way, and undoes it too", async (page) => {
  await set(page, { pace: SLOW });
  await book(page);
  await showsLedger(page, ["flight booked"]);
  await page.$eval(button("cancel"), (cancel) => cancel.click());
  await showsRuns(page, ["compensating"]);
  assert.notEqual((await statesOf(page, "#runs [data-step]"))[0], "skipped");
  await set(page, { pace: FAST });
  await showsRuns(page, ["undone"]);
  await showsLedger(page, ["flight booked", "flight cancelled"]);
});

onPage("an abandoned trip stays where it is, and the others go on", async (page) => {
  await set(page, { pace: FAST, flight: "offline" });
  await book(page);
  await book(page, "Rome");
  await showsRuns(page, ["running", "running"]);
  await press(page, button("abandon"));
  await showsRuns(page, ["abandoned", "running"]);
  await set(page, { flight: "works" });
  await confirm(page);
  await showsRuns(page, ["abandoned", "done"]);
});

onPage("a trip that is abandoned before the answer to a cancellation does not know that step", async (page) => {
  await set(page, { pace: FAST });
  await book(page);
  await showsPrompts(page, 1);
  await set(page, { pace: SLOW });
  await press(page, button("cancel"));
  await showsLedger(page, ["flight booked", "hotel booked", "hotel cancelled"]);
  await page.$eval(button("abandon"), (abandon) => abandon.click());
  await showsRuns(page, ["abandoned"]);
  await showsSteps(page, ["booked", "unknown", "skipped", "skipped"]);
});

onPage("a stuck trip that is abandoned still shows its stored error", async (page) => {
  await set(page, { pace: FAST, flight: "refuses-cancellations", hotel: "refuses-bookings" });
  await book(page);
  await showsRuns(page, ["stuck"]);
  const error = await page.evaluate(async () => {
    const broker = await (await import("./broker.js")).openBroker("pocket-broker-trip");
    const trips = await (await import("./trip-saga.js")).openTrips(broker);
    return (await trips.list().first()).lastError;
  });
  await press(page, button("abandon"));
  await showsRuns(page, ["abandoned"]);
  const status = await page.$eval(".run-status", (status) => status.textContent);
  assert.ok(status.includes(error), status);
});

onPage("on a phone, stuck trips to one place differ by the ends of their ids", async (page) => {
  await resize(page, 360, 700);
  await set(page, { pace: FAST, flight: "refuses-cancellations", hotel: "refuses-bookings" });
  await page.evaluate(async () => {
    const broker = await (await import("./broker.js")).openBroker("pocket-broker-trip");
    const trips = await (await import("./trip-saga.js")).openTrips(broker);
    for (const id of ["short", "booking-10000001", "booking-20000001"]) await trips.start(id, { destination: "Oslo" });
  });
  await showsRuns(page, ["stuck", "stuck", "stuck"]);
  for (const list of ["#runs", "#ledger"]) {
    const ids = await page.$$eval(`${list} code`, (all) => all.map((code) => code.textContent));
    assert.deepEqual(new Set(ids), new Set(["short", "…10000001", "…20000001"]), list);
  }
  assert.deepEqual(await sticksOut(page), []);
});

onPage("long lists say that they are cut off, and Start over empties them", async (page) => {
  await set(page, { pace: FAST, flight: "refuses-bookings" });
  await page.$eval("#trip-form", (form) => {
    for (let trip = 0; trip < 11; trip += 1) {
      form.elements.destination.value = "Oslo";
      form.requestSubmit();
    }
  });
  await showsRuns(page, Array(10).fill("undone"));
  await until(page, () => /\b1\b/.test(document.getElementById("runs-more").textContent));
  await page.evaluate(async () => {
    const { changeRecords } = await import("./trip-records.js");
    await changeRecords(({ ledger }) => ledger.push(...Array(40).fill(ledger[0])));
  });
  await until(page, () => /\b51\b/.test(document.getElementById("ledger-more").textContent));
  await Promise.all([page.waitForNavigation(), press(page, "#start-over")]);
  await opened(page);
  await showsRuns(page, []);
  await showsLedger(page, []);
});

/** The inspector's view of sagas: the list, a run's timeline, and repairs. */
import assert from "node:assert/strict";
import { resize } from "../support/browsers.mjs";
import { inspect, inspectorTests, OFFERED, openShop, workOnTrips } from "../support/inspector.mjs";
import { MARKUP, shows, until } from "../support/on-page.mjs";

const { onPage } = inspectorTests();

const STUCK = { payment: "refuse", "undo car": "refuse" };

const start = (page, runs) =>
  page.evaluate(async (runs) => {
    for (const [id, input] of runs) await globalThis.trips.start(id, input);
  }, Object.entries(runs));
const draws = (ui, expected) => shows(async () => (await ui.text(".label")).split("|"), expected);
const offers = (ui, within, expected) =>
  shows(async () => (await ui.text(`${within} ${OFFERED}`)).split("|").filter(Boolean), expected);

async function openRun(ui, id) {
  await ui.view("Sagas");
  await ui.click("[role=row] .link", id);
}

onPage("runs are listed by urgency, drawn, and repaired while another tab works on them", async (app, open) => {
  const name = await openShop(app);
  const ui = await inspect(await open(), name);
  assert.equal(await ui.text("#tab-Sagas"), "");
  await workOnTrips(app);
  await start(app, { booked: {}, slow: { hotel: "hang" }, offline: { car: "fail" }, refund: STUCK });
  await ui.view("Sagas");
  await ui.hasRows(["Run", "State"], ["refund|Stuck", "slow|Running", "offline|Running", "booked|Done"]);
  await ui.set("[aria-label=State]", "done");
  await ui.hasRows(["Run"], ["booked"]);
  await ui.set("[aria-label=State]", "");
  await ui.set("[aria-label='Exact id']", "refund");
  await ui.hasRows(["Run"], ["refund"]);
  await ui.set("[aria-label='Exact id']", "");

  await openRun(ui, "refund");
  const forward = ["Started", "flight: Done", "hotel: Done", "car: Done", "payment: Refused"];
  await draws(ui, [...forward, "Undo car: Stuck", "Undo hotel: No undo", "Undo flight: Not undone"]);
  await offers(ui, ".toolbar", ["Download", "Retry", "Abandon"]);
  await ui.select("car: Done");
  await ui.says(".body", /car-1/);
  await app.evaluate(() => Object.assign(globalThis.suppliers, { isRepaired: true }));
  await ui.act("Retry", /refund/);
  await draws(ui, [...forward, "Undo car: Undone", "Undo hotel: No undo", "Undo flight: Undone", "Ended"]);
  await offers(ui, ".toolbar", ["Download"]);

  await openRun(ui, "slow");
  await offers(ui, ".toolbar", ["Download", "Cancel run", "Abandon"]);
  await ui.act("Cancel run", /slow/);
  const cancelled = ["Started", "flight: Done", "Cancelled"];
  const unreached = ["car: Not reached", "payment: Not reached"];
  await draws(ui, [...cancelled, "hotel: Under way", ...unreached, "Undo hotel: No undo", "Undo flight: Not undone"]);
  await app.evaluate(() => globalThis.suppliers.answer());
  await draws(ui, [
    ...cancelled,
    "hotel: Done",
    "car: Not done",
    unreached[1],
    "Undo hotel: No undo",
    "Undo flight: Undone",
    "Ended",
  ]);

  await openRun(ui, "offline");
  await offers(ui, ".toolbar", ["Download", "Retry", "Cancel run", "Abandon"]);
  await ui.act("Abandon", /offline/);
  await draws(ui, [
    "Started",
    "flight: Done",
    "hotel: Done",
    "car: Outcome unknown",
    "payment: Not reached",
    "Abandoned",
  ]);
});

onPage(
  "an undo that is abandoned before its answer has an unknown outcome, and no button moves meanwhile",
  async (page) => {
    await openShop(page);
    await workOnTrips(page);
    await start(page, { slow: { hotel: "hang", payment: "refuse", "undo car": "hang" } });
    const ui = await inspect(page);
    await resize(page, 360, 700);
    await openRun(ui, "slow");
    await ui.says(".label", /hotel: Under way/);
    const places = await ui.places();
    await page.evaluate(() => globalThis.suppliers.answer());
    await ui.says(".label", /Undo car: Under way/);
    assert.deepEqual(await ui.places(), places);
    await ui.act("Abandon", /slow/);
    await ui.says(".label", /Undo car: Outcome unknown\|Undo hotel: No undo\|Undo flight: Not undone\|Abandoned$/);
    assert.deepEqual(await ui.places(), places);
  },
);

onPage(
  "a step that was cut off is in doubt after a cancel, and only stored undos are left to do",
  async (app, open) => {
    const name = await openShop(app);
    await workOnTrips(app, ["hotel", "car"]);
    await start(app, { cut: { car: "hang" } });
    await until(app, () => globalThis.suppliers.answer !== undefined);
    await app.evaluate(() => globalThis.broker.close());
    const ui = await inspect(await open(), name);
    await openRun(ui, "cut");
    await ui.act("Cancel run", /cut/);
    const forward = ["Started", "hotel: Done", "Cancelled", "car: Outcome unknown"];
    const rows = [...forward, "Undo car: Not undone", "Undo hotel: No undo"];
    await draws(ui, rows);
    await ui.act("Abandon", /cut/);
    await draws(ui, [...rows, "Abandoned"]);
  },
);

onPage("a run's attempts have no number, and Discard all counts the run that it leaves out", async (page) => {
  await openShop(page);
  await workOnTrips(page);
  await start(page, { offline: { car: "fail" }, refund: STUCK });
  await page.evaluate(() => globalThis.shop.fail(globalThis.broker, ["ada"]));
  const ui = await inspect(page);
  await ui.view("Pending");
  await ui.set("[aria-label=Queue]", "trip");
  await ui.hasRows(["State", "Attempts"], ["Retrying|–", "On hold|–"]);
  await ui.view("Errors");
  await ui.hasRows(["Source", "Attempts"], ["emails|1", "trip|–"]);
  await ui.ask("Discard all");
  assert.deepEqual((await ui.text("dialog h2")).match(/\d+/g), ["1", "2"]);
});

onPage("an id is whole if it fits, and else shows its last 8 characters, by which it is found", async (page) => {
  const ids = ["trip-2027-01-10-00001234", "trip-2027-01-10-00005678", "trip-to-rome"];
  await openShop(page);
  await workOnTrips(page);
  await start(page, Object.fromEntries(ids.map((id) => [id, STUCK])));
  const ui = await inspect(page);
  // The characters that are on top at their own place.
  const visibleIds = () =>
    page.evaluate(() =>
      [...globalThis.root.querySelectorAll("[role=gridcell]:first-child")]
        .map((cell) => {
          const texts = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT);
          const range = new Range();
          let seen =
            Number.parseFloat(getComputedStyle(cell.querySelector(".id") ?? cell, "::before").width) > 0 ? "…" : "";
          for (let text = texts.nextNode(); text; text = texts.nextNode()) {
            for (const [index, character] of [...text.data].entries()) {
              range.setStart(text, index);
              range.setEnd(text, index + 1);
              const { x, y, width, height } = range.getBoundingClientRect();
              if (globalThis.root.elementFromPoint(x + width / 2, y + height / 2) === text.parentElement)
                seen += character;
            }
          }
          return seen;
        })
        .sort(),
    );
  await resize(page, 1800, 700);
  await ui.view("Sagas");
  await shows(visibleIds, ids);
  await resize(page, 360, 700);
  await shows(visibleIds, ["trip-to-rome", "…00001234", "…00005678"]);
  for (const [search, id] of [
    ["…00001234", ids[0]],
    ["00005678", ids[1]],
    [ids[0], ids[0]],
  ]) {
    await ui.set("[placeholder=Search]", search);
    await ui.hasRows(["Run"], [id]);
  }
});

onPage("a run says what it waits for", async (page) => {
  await openShop(page);
  await workOnTrips(page);
  await page.evaluate(async () => {
    await globalThis.trips.stop();
    await globalThis.trips.start("late", {}, { deadline: Date.now() - 1 });
    await globalThis.trips.start("waiting", { hotel: "fail" });
  });
  const ui = await inspect(page);
  await openRun(ui, "waiting");
  await ui.says(".wait", /no open one/);
  await page.evaluate(() => globalThis.broker.alterQueue("trip", { activation: "off" }));
  await ui.says(".wait", /paused/);
  await workOnTrips(page, ["flight"]);
  await page.evaluate(() => globalThis.broker.alterQueue("trip", { activation: "on" }));
  await ui.says(".wait", /release/);
  await offers(ui, ".toolbar", ["Download", "Retry", "Cancel run", "Abandon"]);
  await page.evaluate(() => globalThis.trips.stop());
  await workOnTrips(page);
  await ui.says(".wait", /“hotel”.*\d\d:\d\d:\d\d.*Sold out/);
  await openRun(ui, "late");
  const unreached = ["hotel", "car", "payment"].map((step) => `${step}: Not reached`);
  await draws(ui, ["Started", "Deadline passed", "flight: Not done", ...unreached, "Ended"]);
});

onPage("a run that waits gets its signal, with a value or without, unless it has moved on", async (page) => {
  await openShop(page);
  await workOnTrips(page, ["flight", "confirm", "car"]);
  await start(page, { valued: {}, empty: {}, gone: {} });
  const confirmed = (id) => page.evaluate(async (id) => typeof (await globalThis.trips.result(id)).results.confirm, id);
  const ui = await inspect(page);
  await ui.view("Sagas");
  await ui.says("[role=rowgroup]", /(“confirm”.*){3}/);
  await ui.select("empty");
  await ui.act("Send signal", /empty/);
  assert.equal(await confirmed("empty"), "undefined");

  await openRun(ui, "valued");
  await draws(ui, ["Started", "flight: Done", "confirm: Awaiting signal", "car: Not reached"]);
  await ui.act("Send signal", /valued/, async () => {
    await ui.set("textarea", "{ tip");
    await ui.click("dialog .primary");
    await ui.says("dialog [role=alert]", /JSON/);
    await ui.set("textarea", "200");
  });
  assert.equal(await confirmed("valued"), "number");
  await draws(ui, ["Started", "flight: Done", "confirm: Signalled", "confirm: Done", "car: Done", "Ended"]);

  await openRun(ui, "gone");
  await ui.act("Send signal", /“confirm”/, () => page.evaluate(() => globalThis.trips.cancel("gone")));
  const forward = ["Started", "flight: Done", "Cancelled", "confirm: No signal", "car: Not reached"];
  await draws(ui, [...forward, "Undo flight: Undone", "Ended"]);
});

onPage("a timeout, a pivot and a failing onEnd are drawn, and no cancel is offered in vain", async (page) => {
  await openShop(page);
  await workOnTrips(page, ["flight", "hurry", "onEnd"]);
  await start(page, { expired: { onEnd: "refuse" }, left: { flight: "fail", onEnd: "fail" } });
  await page.evaluate(() => globalThis.trips.abandon("left"));
  const ui = await inspect(page);
  await ui.view("Sagas");
  await ui.hasRows(["Run", "State"], ["expired|Stuck", "left|Abandoned"]);
  await openRun(ui, "expired");
  const expired = ["Started", "flight: Done", "hurry: Timed out", "hurry: Expired", "Undo flight: Undone"];
  await draws(ui, [...expired, "End: Stuck"]);
  await offers(ui, ".toolbar", ["Download", "Retry", "Abandon"]);

  await page.evaluate(() => globalThis.trips.stop());
  await workOnTrips(page, ["charge", "hurry", "confirm"]);
  await start(page, { charged: {} });
  await openRun(ui, "charged");
  const charged = ["Started", "charge: Done", "hurry: Timed out"];
  await draws(ui, [...charged, "hurry: Stuck", "confirm: Not reached"]);
  await offers(ui, ".toolbar", ["Download", "Retry", "Abandon"]);
  await page.evaluate(() => globalThis.trips.signal("charged", "confirm"));
  await ui.act("Retry", /charged/);
  await draws(ui, [...charged, "confirm: Signalled", "hurry: Timed out", "hurry: Stuck", "confirm: Not reached"]);
});

onPage("a stuck run is counted, also while its deadline is ahead", async (page) => {
  await openShop(page);
  await workOnTrips(page, ["flight", "hotel"]);
  const ui = await inspect(page);
  await page.evaluate(async () => {
    await globalThis.trips.stop();
    await globalThis.trips.start("old", {}, { deadline: Date.now() + 3_600_000 });
  });
  await workOnTrips(page, ["flight"]);
  await ui.says("#tab-Sagas", /1/);
  await page.evaluate(() => globalThis.trips.cancel("old"));
  await ui.says("#tab-Sagas", /^\D*$/);
});

onPage("other views lead to a run instead of changing it, and texts stay texts", async (page) => {
  await openShop(page);
  await workOnTrips(page, [MARKUP, "car", "payment"]);
  await page.evaluate((error) => Object.assign(globalThis.suppliers, { error }), MARKUP);
  await start(page, { [MARKUP]: { ...STUCK, note: MARKUP } });
  const ui = await inspect(page);
  await ui.says("#tab-Sagas", /1/);
  await ui.view("Queues");
  await ui.select("trip");
  await offers(ui, ".details", ["Pause activation"]);
  for (const [view, link] of Object.entries({ Pending: "Show run", Errors: "Show run", Messages: "Show timeline" })) {
    await ui.view(view);
    await ui.set("[aria-label=Queue]", "trip");
    await ui.select();
    await offers(ui, "#view", view === "Messages" ? ["Download"] : ["Download", "Retry all"]);
    await ui.click(".details .link", link);
    await offers(ui, "#view", ["Download", "Retry", "Abandon"]);
  }
  for (const selector of [".subject h2", ".wait", ".label", ".summary"]) await ui.says(selector, /<img/);
  assert.equal(await page.evaluate(() => globalThis.root.querySelectorAll("img").length), 0);
  await page.$eval("broker-inspector", (inspector) => inspector.toggleAttribute("readonly"));
  await offers(ui, "#view", ["Download"]);
});

onPage("runs can be seen and abandoned while the codec is locked", async (page) => {
  await page.evaluate(async () => {
    const encode = (body) => new TextEncoder().encode(JSON.stringify([body]));
    const decode = (bytes) => {
      if (globalThis.isLocked) throw new Error("locked");
      return JSON.parse(new TextDecoder().decode(bytes))[0];
    };
    const shop = await import("/inspected-shop.mjs");
    globalThis.broker = await shop.open(crypto.randomUUID(), { codec: { id: "json", encode, decode } });
  });
  await workOnTrips(page);
  await start(page, { refund: { city: "Lisbon", ...STUCK } });
  await page.evaluate(async () => {
    await globalThis.trips.result("refund");
    globalThis.isLocked = true;
  });
  const ui = await inspect(page);
  await openRun(ui, "refund");
  await ui.says(".label", /Undo car: Stuck$/);
  await ui.click("#back");
  await ui.select("Stuck");
  await ui.says(".body", /codec/);
  await ui.act("Abandon", /refund/);
  await ui.hasRows(["Run", "State"], ["refund|Abandoned"]);
  await page.evaluate(() => delete globalThis.isLocked);
  await ui.says(".body", /Lisbon/);
});

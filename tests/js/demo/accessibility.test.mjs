/** Layout and axe-core on the inspector and the demo pages, light and dark. Chromium only: its driver can switch the colour scheme. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { violations } from "../support/axe.mjs";
import { resize } from "../support/browsers.mjs";
import { driver, inspect, inspectorTests, openSaga, openShop, VIEWS, workOnTrips } from "../support/inspector.mjs";
import { pageTests, press, sticksOut, until } from "../support/on-page.mjs";
import { orderServer } from "../support/orders.mjs";
import { flip, listsUnsent, order } from "./form-driver.mjs";
import { formServer } from "./form-server.mjs";

const orders = orderServer({ pace: () => new Promise(() => {}) }); // a photo stays under way
process.once("exit", orders.close);
const { onPage, opened } = inspectorTests(orders.handle);

async function visit(page, path) {
  await page.goto(new URL(path, page.url()).href);
  await until(page, () => Object.values(document.documentElement.dataset).includes("done"));
}

const boxOf = (page, selector) => page.$eval(selector, (element) => element.getBoundingClientRect().toJSON());
const overlap = (one, other) => Math.min(one.right, other.right) - Math.max(one.left, other.left) > 0.5 && Math.min(one.bottom, other.bottom) - Math.max(one.top, other.top) > 0.5;

async function auditIn(schemes, page, what) {
  for (const scheme of schemes) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }, { name: "prefers-reduced-motion", value: "reduce" }]);
    assert.deepEqual(await violations(page), [], `${what}, ${scheme}`);
  }
}

const audit = (page, what) => auditIn(["light", "dark"], page, what);

// The colours do not depend on the width, so each scheme is checked at one.
for (const [width, scheme] of [[1280, "light"], [360, "dark"]]) {
  const audit = (page, what) => auditIn([scheme], page, what);

  onPage(`every view of the inspector, ${width} pixels wide`, async (page) => {
    await resize(page, width, 800);
    await openShop(page);
    await page.evaluate(() => shop.fill(broker));
    const ui = await inspect(page);
    for (const view of VIEWS) {
      await ui.view(view);
      if (view !== "Overview") await ui.select();
      await audit(page, view);
      const tooWide = await page.evaluate(() => [document.documentElement, ...root.querySelectorAll("#view, [role=grid], .details, .card")]
        .filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.className || box.role));
      assert.deepEqual(tooWide, [], view);
    }
    await ui.set("[type=search]", "no such row");
    await ui.says(".empty", /Nothing matches/);
    await audit(page, "an empty list");
    await ui.ask("Purge");
    await audit(page, "a dialog");
  });

  onPage(`a timeline with every kind of arrow, ${width} pixels wide`, async (page) => {
    await resize(page, width, 800);
    await openSaga(page);
    await page.evaluate(async () => {
      const { broker, saga } = globalThis;
      const [flight] = await saga.book(broker, { nights: "two" }, ["Flights", "Hotels", "Cars", "W".repeat(120)]);
      await broker.drain("suppliers", saga.suppliers);
      await flight.send("Cancel", {}, { delay: 3_600_000 });
    });
    const ui = await inspect(page);
    await ui.says(".drops", /Cars/);
    await audit(page, "a dropped message");
    await ui.view("Groups");
    await ui.click("[role=row] .link", "Trips");
    await ui.says(".states", /nights/);
    await audit(page, "the timeline");
    await ui.select("On hold");
    await audit(page, "its details");
    assert.equal(await page.evaluate(() => root.querySelector("#view").scrollWidth), width);
    await ui.ask("Edit and retry");
    await audit(page, "the editor");
  });

  onPage(`pending messages in every state, ${width} pixels wide`, async (page) => {
    await resize(page, width, 800);
    await openShop(page);
    await page.evaluate(() => shop.editNotes(broker));
    const ui = await inspect(page);
    await ui.view("Pending");
    await ui.select("refused");
    await audit(page, "a failed message");
    await ui.ask("Retry now");
    await audit(page, "its dialog");
  });

  onPage(`progress in the inspector and in orders.html, ${width} pixels wide`, async (page) => {
    await resize(page, width, 800);
    await visit(page, "orders.html");
    await press(page, "#sample-photo");
    await until(page, () => document.querySelector("#photos progress")?.value > 0 && document.querySelector("#offered-photos li"));
    await audit(page, "a photo under way");

    await visit(page, "inspector.html");
    await openShop(page);
    await page.evaluate(async () => {
      for (const total of [10, null]) await globalThis.broker.enqueue("jobs", total, { key: String(total) });
      globalThis.broker.activate("jobs", ([{ body }], tx) => new Promise(() => tx.progress({ loaded: 4, total: body })), { maxReaders: 2 });
    });
    const ui = await inspect(page);
    await ui.view("Pending");
    await ui.hasRows(["State"], ["Running 40%", "Running 4"]);
    await audit(page, "running messages");
  });
}

for (const path of ["index.html", "tabs.html", "later.html", "orders.html", "trip.html"]) {
  onPage(`${path} in use, and its link to the inspector`, async (page) => {
    await visit(page, path);
    const log = await page.$eval("#log", (list) => list.textContent);
    await press(page, "button[type=submit]");
    await until(page, (before) => document.querySelector("#log").textContent !== before, log);
    await audit(page, path);

    await page.goto(await page.$eval("a[href*='?db=']", (link) => link.href));
    await opened(page);
    await (await driver(page)).says(".figures", /Queued/);
  });

  onPage(`${path}: the log is always in view and covers nothing`, async (page) => {
    await visit(page, path);
    for (const [width, height] of [[1280, 800], [1024, 768], [375, 700]]) {
      await resize(page, width, height);
      for (const end of ["#pages", ".foot"]) {
        await page.$eval(end, (element) => element.scrollIntoView());
        const [log, where] = [await boxOf(page, ".log"), `${width} pixels wide, at ${end}`];
        assert.ok(log.top > -1 && log.bottom < height + 1, where);
        assert.equal(overlap(log, await boxOf(page, ".page")), false, where);
        assert.deepEqual(await sticksOut(page), [], where);
      }
    }
  });
}

onPage("a run that waits, in the inspector and in trip.html, 360 pixels wide", async (page) => {
  await resize(page, 360, 800);
  await openShop(page);
  await workOnTrips(page, ["confirm"]);
  await page.evaluate(() => globalThis.trips.start("waiting", {}));
  const ui = await inspect(page);
  await ui.view("Sagas");
  await ui.click("[role=row] .link", "waiting");
  await ui.ask("Send signal");
  await audit(page, "the signal's dialog");

  await visit(page, "trip.html");
  await page.select("#pace", "200");
  await press(page, "button[type=submit]");
  await until(page, () => document.querySelector("#prompts li") !== null);
  await audit(page, "the prompt");
  assert.deepEqual(await sticksOut(page), []);
});

onPage("at 1280 × 800 the first screen shows the rows of both queues", async (page) => {
  await resize(page, 1280, 800);
  await visit(page, "index.html");
  for (const table of ["#counter-rows", "#kitchen-rows"]) {
    const box = await boxOf(page, table);
    assert.ok(box.height > 0 && box.bottom <= 800, `${table} ends at ${box.bottom}`);
    assert.equal(overlap(box, await boxOf(page, ".log")), false, table);
  }
});

describe("form.html", () => {
  const form = pageTests({ path: "form.html", outcome: "form", handle: formServer(), allow: ["/form/orders"] });

  form.onPage("with an order in every state, and its link to the inspector", async (page) => {
    await audit(page, "the empty form");
    const long = "W".repeat(120);
    await order(page, long, "Sent");
    await flip(page, "online", "open");
    await order(page, long, "Saved");
    await flip(page, "online");
    await listsUnsent(page, "reason", ["The kitchen is closed."]);
    await flip(page, "online");
    await order(page, "Soup", "Saved");
    for (const width of [1280, 360]) {
      await resize(page, width, 800);
      await audit(page, `${width} pixels wide`);
      assert.deepEqual(await sticksOut(page), []);
    }
    await page.goto(await page.$eval("a[href*='?db=']", (link) => link.href));
    await opened(page);
    await (await driver(page)).says(".figures", /Queued/);
  });
});

onPage("the list of brokers", async (page) => {
  await openShop(page);
  await page.reload();
  await opened(page);
  await audit(page, "the list");
});

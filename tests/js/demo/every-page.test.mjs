/** What all demo pages have in common: double clicks, lists that change under the user, long lists, blank fields, actions that find nothing. */
import assert from "node:assert/strict";
import { afterEach, beforeEach } from "node:test";
import { pageTests, press, shows, until } from "../support/on-page.mjs";
import { orderServer } from "../support/orders.mjs";
import { formServer } from "./form-server.mjs";

let orders;
let form;
beforeEach(() => {
  orders = orderServer();
  form = formServer();
});
afterEach(() => orders.close());

const { onPage } = pageTests({
  path: "",
  outcome: "conversation",
  handle: (...exchange) => orders.handle(...exchange) || form(...exchange),
  allow: ["/orders/in"],
});

/** The form of each page: its text field, and the list that gets a row for each submit. */
const FORMS = {
  "index.html": { field: "#dish", submit: "#place", rows: "#counter-talks tbody tr" },
  "later.html": { field: "#text", submit: "#schedule-form button", rows: ":is(#waiting, #arrived) tbody tr" },
  "orders.html": { field: "#dish", submit: "#order-form button", rows: "#offered tbody tr" },
  "trip.html": { field: "#destination", submit: "#trip-form button", rows: "#runs > li" },
  "form.html": { field: "#dish", submit: "#place", rows: "#received li" },
};

const SERVE = '#kitchen-talks [data-action="ready"]';

async function visit(page, path) {
  await page.goto(new URL(path, page.url()).href);
  await until(page, () => Object.values(document.documentElement.dataset).includes("done"));
}

const count = (page, selector) => page.$$eval(selector, (all) => all.length);
const showsCount = (page, selector, expected) => shows(() => count(page, selector), expected, selector);
const fill = (page, selector, value) =>
  page.$eval(selector, (field, value) => void Object.assign(field, { value }), value);
const clickInPage = (page, selector) => page.$eval(selector, (button) => button.click());
const showsWaiting = (page, expected) =>
  shows(() => page.$$eval("#waiting tbody tr", (all) => all.map((row) => row.dataset.what)), expected);

/** Submits a page's form without the mouse, and waits for the row. */
async function add(page, path, text) {
  const { field, submit, rows } = FORMS[path];
  const before = await count(page, rows);
  await fill(page, field, text);
  await clickInPage(page, submit);
  await showsCount(page, rows, before + 1);
}

async function scheduleForLater(page, ...texts) {
  await visit(page, "later.html");
  await page.select("#when", "3600000");
  for (const text of texts) await add(page, "later.html", text);
}

/** Clicks where the mouse is. The number is the click's `detail`. */
async function click(page, clickCount) {
  await page.mouse.down({ clickCount });
  await page.mouse.up({ clickCount });
}

/** Counts the events that reach the page's own listeners from now on. */
const countEvents = (page, type) =>
  page.evaluate((type) => {
    globalThis.events = 0;
    document.addEventListener(type, () => globalThis.events++, { capture: true });
  }, type);
const events = (page) => page.evaluate(() => globalThis.events);

onPage("a double click is one action, even if the first has finished and another row has moved up", async (page) => {
  await scheduleForLater(page, "a", "b", "c", "d");
  await page.hover('#waiting [data-action="cancel"]');
  await click(page, 1);
  await showsWaiting(page, ["b", "c", "d"]);
  await click(page, 2);
  await page.focus('[data-what="d"] [data-action="cancel"]');
  await page.keyboard.press("Enter");
  await showsWaiting(page, ["b", "c"]);
  await click(page, 1);
  await showsWaiting(page, ["c"]);
});

onPage("a double click on Serve sends one Ready", async (page) => {
  await page.hover(SERVE);
  for (const clickCount of [1, 2]) await click(page, clickCount);
  // A second Ready would be stored before this order.
  await add(page, "index.html", "Tea");
  await showsCount(page, '#counter-rows [data-type="Ready"]', 1);
});

onPage(
  "a form sends its text once, after a double click or Enter twice, and keeps a text that is refused",
  async (page) => {
    const twice = {
      async click({ submit }) {
        await page.hover(submit);
        for (const clickCount of [1, 2]) await click(page, clickCount);
      },
      async enter({ field }) {
        await page.focus(field);
        await page.keyboard.press("Enter");
        await page.keyboard.press("Enter");
      },
    };
    for (const [path, form] of Object.entries(FORMS)) {
      await visit(page, path);
      let rows = await count(page, form.rows);
      for (const [how, submit] of Object.entries(twice)) {
        await fill(page, form.field, how);
        await submit(form);
        await until(page, (field) => document.querySelector(field).value === "", form.field);
        // A duplicate would be stored before this one.
        await fill(page, form.field, `after ${how}`);
        await clickInPage(page, form.submit);
        const isListed = (rows, text) =>
          [...document.querySelectorAll(rows)].some((row) => row.textContent.includes(text));
        await until(page, isListed, form.rows, `after ${how}`);
        rows += 2;
        assert.equal(await count(page, form.rows), rows, `${path}, ${how}`);
      }
    }

    await visit(page, "later.html");
    await press(page, "#reminders-switch");
    await showsCount(page, '#reminders-state[data-state="off"]', 1);
    await fill(page, "#text", "Tea");
    await press(page, FORMS["later.html"].submit);
    await showsCount(page, '#log > [data-kind="note"]:first-child', 1);
    assert.equal(await page.$eval("#text", (field) => field.value), "Tea");
  },
);

onPage("each quick click on a repeatable action counts", async (page) => {
  /** All before the page can answer the first, and numbered as the browser numbers a quick series. */
  async function clicks(selector, times) {
    await until(page, (selector) => document.querySelector(selector)?.checkVisibility(), selector);
    await page.$eval(
      selector,
      (control, times) => {
        for (let detail = 1; detail <= times; detail += 1) {
          control.dispatchEvent(new MouseEvent("click", { detail, bubbles: true, cancelable: true }));
        }
      },
      times,
    );
  }

  for (let served = 0; served < 3; served += 1) await clicks(SERVE, 1);
  await showsCount(page, '#counter-rows [data-type="Ready"][data-status="1"]', 3);
  await clicks("#counter-receive", 3);
  await showsCount(page, '#counter-rows [data-type="Ready"][data-status="0"]', 3);
  await clicks("#archive-copy", 2);
  assert.equal(await count(page, "#archive-copy:checked"), 0);

  await visit(page, "tabs.html");
  await press(page, "#paused");
  await clicks("#fail-once", 5);
  await shows(() => page.$eval("#rollbacks", (meter) => meter.value), 5);
  await clicks("#add-bad", 2);
  await clicks("#jobs-form button", 2);
  await until(page, () => document.querySelectorAll("#rows tbody tr").length === 2 + 2 * 9);

  await scheduleForLater(page, "a");
  const due = () => page.$eval("#waiting tbody tr", (row) => Number(row.dataset.time));
  const before = await due();
  await clicks('#waiting [data-action="minute"]', 3);
  await shows(due, before + 3 * 60_000);
  await press(page, "#own-clock");
  await showsCount(page, "#log > li", 5);
  const now = () => page.$eval("#clock", (face) => Date.parse(face.dateTime));
  const stopped = await now();
  await clicks('#jumps [data-action="minute"]', 3);
  await shows(now, stopped + 3 * 60_000);
});

onPage("a second press of Receive leaves the first message on the tray", async (page) => {
  await add(page, "index.html", "Tea");
  await page.$eval("#kitchen-receive", (button) => {
    button.click();
    button.click();
  });
  await press(page, '#tray [data-choice="confirm"]');
  await showsCount(page, '#counter-rows tr[data-status="1"]', 1);
  assert.equal(await count(page, '#log > [data-kind="note"]:not(:last-child)'), 0, "no second receive");
});

onPage("a click counts and the focus stays while the rows change", async (page) => {
  await scheduleForLater(page, "a", "b");
  await page.focus('[data-what="b"] [data-action="cancel"]');
  await page.keyboard.down(" ");
  await clickInPage(page, '[data-what="a"] [data-action="hour"]');
  await showsWaiting(page, ["b", "a"]);
  await page.keyboard.up(" ");
  await showsWaiting(page, ["a"]);

  await visit(page, "index.html");
  const { field, rows, submit } = FORMS["index.html"];
  const pressed = `${rows}[data-handle="${await page.$eval(rows, (row) => row.dataset.handle)}"]`;
  await page.hover(`${pressed} [data-action="end"]`);
  await page.mouse.down();
  // Each order puts a row above the pressed one. The later ones give the page time to read the first.
  for (let order = 0; order < 4; order += 1) {
    const entries = await count(page, "#log > li");
    await fill(page, field, "Tea");
    await clickInPage(page, submit);
    await showsCount(page, "#log > li", entries + 1);
    await page.evaluate(() => new Promise(requestAnimationFrame));
  }
  await page.mouse.up();
  await showsCount(page, pressed, 0);
  await showsCount(page, rows, 4);
});

onPage("a field with only spaces is refused", async (page) => {
  for (const [path, { field, submit }] of Object.entries(FORMS)) {
    await visit(page, path);
    await countEvents(page, "submit");
    await fill(page, field, "   ");
    await press(page, submit);
    assert.equal(await events(page), 0, path);
    assert.equal(await count(page, `${field}:invalid:focus`), 1, path);
  }
});

onPage("a list that is cut off says so", async (page) => {
  /** Runs in the page, and overfills the lists. */
  const overfill = {
    "index.html counter-rows kitchen-rows": async () => {
      const { openShop, placeOrder } = await import("./shop.js");
      const broker = await openShop();
      const handle = await placeOrder(broker, { dish: "Tea", count: 1 });
      await broker.transaction(async (tx) => {
        for (let count = 0; count < 100; count += 1) await tx.send(handle, "Order", { dish: "Tea", count });
      });
    },
    "later.html waiting arrived": async () => {
      const broker = await (await import("./later-messages.js")).openLater(undefined, false);
      for (const delay of [0, 3_600_000]) await broker.enqueueMany("reminders", Array(101).fill("Tea"), { delay });
    },
    "tabs.html rows done": async () => {
      const broker = await (await import("./tabs-jobs.js")).openJobs();
      await broker.alterQueue("jobs", { activation: "off" });
      for (const queue of ["jobs", "done"]) await broker.enqueueMany(queue, Array(101).fill({}));
    },
    "orders.html receipts": async () => {
      const broker = await (await import("./orders-book.js")).openBook();
      await broker.enqueueMany("book", Array(101).fill({}));
    },
    "form.html received": async () => {
      for (let key = 0; key < 21; key += 1) {
        await fetch("/form/orders", { method: "POST", headers: { "Idempotency-Key": key }, body: '{"dish":"Tea"}' });
      }
      dispatchEvent(new Event("focus"));
    },
  };
  for (const [names, inPage] of Object.entries(overfill)) {
    const [path, ...lists] = names.split(" ");
    await visit(page, path);
    assert.equal(await count(page, '[id$="-more"]:not(:empty)'), 0, path);
    await page.evaluate(inPage);
    for (const list of lists) await showsCount(page, `#${list}-more:not(:empty)`, 1);
  }
});

onPage("an action that finds nothing to do is logged as a note, not as done", async (page) => {
  /** Clicks twice before the page can change, as two tabs might. Only the first finds something. */
  async function actsOnce(selector) {
    await until(page, (selector) => document.querySelector(selector)?.checkVisibility(), selector);
    await page.$eval(selector, (button) => {
      document.getElementById("log").replaceChildren();
      button.click();
      button.click();
    });
    const kinds = () => page.$$eval("#log > li", (all) => all.map((entry) => entry.dataset.kind).sort());
    await shows(kinds, ["done", "note"], selector);
  }

  await press(page, "#archive-copy");
  await actsOnce('#counter-talks [data-action="end"]');
  await actsOnce("#purge");

  await scheduleForLater(page, "a", "b");
  await actsOnce('[data-what="a"] [data-action="cancel"]');
  await press(page, '[data-what="b"] [data-action="now"]');
  await actsOnce("#take");

  await visit(page, "orders.html");
  await add(page, "orders.html", "Tea");
  await page.select("#behaviour", "refuses");
  await showsCount(page, "#log > li", 3);
  await actsOnce("#take");
  await add(page, "orders.html", "Soup");
  await showsCount(page, '#log > [data-kind="note"]', 2);
  await actsOnce('#failed [data-action="discard"]');
});

onPage(
  "a queue that was stopped from outside is named, without a guess at the cause, and can be started",
  async (page) => {
    const stopped = [
      ["index.html", "demo", "KitchenQueue", "off"],
      ["tabs.html", "tabs", "jobs", "off"],
      ["later.html", "later", "office", "off"],
      ["orders.html", "orders", "photos", "off"],
      ["trip.html", "trip", "trips", "paused"],
    ];
    for (const [path, name, queue, state] of stopped) {
      await visit(page, path);
      await page.evaluate(
        async (name, queue, change) => {
          // Brokers on one database must agree on their delayed delivery.
          const broker = await (name === "later"
            ? (await import("./later-messages.js")).openLater(undefined, false)
            : (await import("./broker.js")).openBroker(`pocket-broker-${name}`));
          await broker.alterQueue(queue, change);
        },
        name,
        queue,
        state === "off" ? { status: "off" } : { activation: "off" },
      );
      await press(page, `[data-queues] [data-key="${queue}"][data-state="${state}"] button`);
      await showsCount(page, "[data-queues] > *", 0);
      if (["demo", "tabs"].includes(name)) await showsCount(page, '#log [data-reason="altered"]', 1);
    }
  },
);

/** The inspector's views and actions, mostly on a broker that an application runs in another tab. */
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { test } from "node:test";
import { driver, inspect, inspectorTests, openShop, VIEWS } from "../support/inspector.mjs";
import { press, shows, until } from "../support/on-page.mjs";
import { packedPackage } from "../support/packed.mjs";

const { onPage, opened } = inspectorTests();

function onShop(title, body, prepare) {
  onPage(title, async (app, open) => {
    const name = await openShop(app);
    await app.evaluate(() => shop.fill(broker));
    const page = await open();
    if (prepare) await page.evaluate(prepare);
    await body(await inspect(page, name), app, page);
  });
}

/** In the page: its clock moves one second with each sample, however late that is, so that a stall lowers no rate. */
function tickWithSamples() {
  const { setInterval } = globalThis;
  let now = Date.now();
  Date.now = () => now;
  globalThis.setInterval = (work, ms) => {
    let due = now;
    return setInterval(() => {
      due += ms;
      now = Math.max(now, due);
      work();
    }, ms);
  };
}

test("the entry can be imported in Node", async () => {
  const entry = await import(pathToFileURL(`${await packedPackage()}/dist/inspector.js`));
  await assert.rejects(entry.listBrokers(), { code: "StorageUnavailable" });
});

onPage("the page lists brokers only, creates no database and leaves foreign ones alone", async (page) => {
  assert.match(await page.$eval("#state", (state) => state.textContent), /none yet/);
  const name = await openShop(page, { name: `<b>&?#${crypto.randomUUID()}` });
  const foreignStores = () => page.evaluate(() => new Promise((resolve) => {
    const request = indexedDB.open("foreign", 1);
    request.onupgradeneeded = () => request.result.createObjectStore("messages");
    request.onsuccess = () => {
      resolve([...request.result.objectStoreNames]);
      request.result.close();
    };
  }));
  const visit = async (query) => {
    await page.goto(new URL(`inspector.html${query}`, page.url()).href);
    await opened(page);
  };
  await foreignStores();
  for (const [db, complaint] of [["typo", /no database named “typo”/], ["foreign", /“foreign” is not a broker/]]) {
    await visit(`?db=${db}`);
    await (await driver(page)).says("[role=alert]", complaint);
  }
  await visit("");
  assert.deepEqual(await page.$$eval("#brokers a", (links) => links.map((link) => link.textContent)), [name]);
  assert.deepEqual(await page.evaluate(async () => (await indexedDB.databases()).map((db) => db.name).sort()), [name, "foreign", `pocket-broker:leaving:${name}`]);
  assert.deepEqual(await foreignStores(), ["messages"]);

  await Promise.all([page.waitForNavigation(), press(page, "#brokers a")]);
  await opened(page);
  const ui = await driver(page);
  await ui.says(".figures", /Queued0/);
  await page.evaluate(async (name) => (await import("/pkg/dist/index.js")).deleteBroker(name), name);
  await ui.says("[role=alert]", /was deleted/);
  await ui.click("button", "Try again");
  await ui.says("[role=alert]", /no database named/);
  await openShop(page, { name, durability: "strict" });
  await ui.click("button", "Try again");
  await ui.says(".figures", /Queued0/);
});

onPage("the element closes the broker that it opened, and never one that it was given", async (page) => {
  const name = await openShop(page);
  await page.evaluate(() => broker.close());
  await inspect(page, name);
  await openShop(page, { storage: "memory" });
  await page.evaluate(async () => {
    await broker.enqueue("jobs", 1);
    // An element of another document is not upgraded yet, like one whose module is still loading.
    const early = Object.assign(document.implementation.createHTMLDocument().createElement("broker-inspector"), { broker });
    document.querySelector("main").replaceChildren(early);
  });
  const ui = await driver(page);
  await ui.says(".figures", /Queued1/);
  // Other options are refused for as long as the element's own broker is open.
  await until(page, (name) => shop.open(name).then(() => true, () => false), name);
  await page.evaluate(() => { root.host.broker = Promise.resolve(broker); });
  await ui.says("[role=alert]", /not a Broker/);
  assert.equal(await page.evaluate(() => broker.count("jobs")), 1);
});

onPage("every view keeps its choices, which only the inspector's own page writes to the address", async (page) => {
  const db = await openShop(page);
  await page.evaluate(() => shop.fill(broker));
  const choices = () => page.evaluate(() => [...root.querySelectorAll(".toolbar :is(input, select)")].map(({ value }) => value));
  const address = page.url();
  let ui = await inspect(page);
  await ui.view("Messages");
  await ui.set("[type=search]", "salad");
  await ui.view("Queues");
  await ui.view("Messages");
  await ui.hasRows(["Body"], ['{ dish: "salad" }']);
  assert.equal(page.url(), address);

  await page.goto(`${address}?db=${db}#view=Pending&state=typo`);
  await opened(page);
  ui = await driver(page);
  await ui.says(".total", /\d pending/);
  const chosen = new Map();
  for (const view of VIEWS.slice(1)) {
    await ui.view(view);
    await page.evaluate((view) => {
      for (const field of root.querySelectorAll(".toolbar :is(input, select)")) {
        field.value = field.options ? [...field.options].findLast(({ selected }) => !selected).value : `${view} &#%`;
        field.dispatchEvent(new Event(field.options ? "change" : "input"));
      }
    }, view);
    chosen.set(view, await choices());
    assert.equal(chosen.get(view)[0], `${view} &#%`);
  }
  const reload = async () => {
    await page.reload();
    await opened(page);
    ui = await driver(page);
  };
  await reload();
  await shows(choices, chosen.get("Archive"));
  await page.evaluate(() => history.back());
  await shows(choices, chosen.get("Errors"));
  for (const [view, values] of chosen) {
    await ui.view(view);
    await shows(choices, values, view);
  }

  await ui.view("Transmission");
  await ui.set("[type=search]", "flour");
  await ui.select("flour");
  await ui.click("button", "Show timeline");
  await reload();
  await ui.view("Queues");
  await ui.view("Conversations");
  await ui.says(".subject h2", /Supplier/);
  await ui.click(".subject button", "←");
  await shows(choices, chosen.get("Conversations"));
});

onShop("the overview shows the work, waits and breakers of other tabs, and the storage", async (ui, app, page) => {
  await ui.says(".figures dd", /^3\|3\|\d+\|3\|1\|4$/);
  await ui.says("[aria-label='Circuit breakers'] tbody", /\/inspector.html(disarmed){3}/);
  const totals = "[aria-label=Throughput] tbody td:last-child";
  await ui.says(totals, /^0\|0\|0\|0$/);
  await app.evaluate(async () => {
    globalThis.second = await shop.open(broker.name);
    await broker.enqueueMany("emails", Array(40).fill(0));
    await second.receive("emails", { top: Infinity });
  });
  await ui.says(totals, /^40\|40\|0\|0$/);
  // Both Brokers of that tab count the transmission, and one of them closes right after its last piece of work.
  await app.evaluate(async () => {
    shop.supplier.isUp = true;
    await broker.transmit();
    await broker.enqueue("emails", 0, { delay: 1 });
    await second.receive("emails", { top: Infinity, timeout: Infinity });
    await second.close();
  });
  await ui.says(totals, /^41\|41\|1\|0$/);
  await ui.says("[aria-label=Throughput] tbody td:nth-child(3)", /^[1-9][\d.]*\/s\|[1-9]/);
  const waits = "[aria-label='Longest wait'] tbody td:nth-child(2)";
  await ui.says(waits, /^[1-9][\d.]*s\|0ms$/);
  await app.evaluate(async () => {
    await broker.alterQueue("receipts", { status: "on" });
    for (const queue of ["receipts", "kitchen"]) await broker.receive(queue, { top: Infinity });
  });
  // The failed messages are still there, but they wait for no reader.
  await ui.says(waits, /^0ms\|0ms$/);

  await app.evaluate(async () => {
    (await import("/later-fault.js")).failFetching(true);
    await broker.enqueue("jobs", 0, { delay: 500 });
  });
  await ui.says("[aria-label='Circuit breakers'] tbody tr", /This tab(disarmed){3}\|\/inspector.htmldisarmedarmeddisarmed/);

  // Chromium grants persistence by itself once a site has been used enough, as after the tests before this one.
  await page.evaluate(() => { navigator.storage.persisted = async () => false; });
  await ui.says(".storage", /[\d.]+ [KM]iB of [\d.,]+ [MGT]iB used.*Best effort/);
  // The browser's own prompt can't be answered by a driver.
  await page.evaluate(() => { navigator.storage.persist = async () => false; });
  await ui.act("Request persistence", /denied/);
  await page.evaluate(() => { navigator.storage.persist = () => (navigator.storage.persisted = async () => true)(); });
  await ui.act("Request persistence", /granted/);
  await ui.says(".storage .badge", /Persistent/);
}, tickWithSamples);

onShop("queues and their messages; an action asks first, and works by keyboard", async (ui, app, page) => {
  const keys = async (...names) => { for (const name of names) await page.keyboard.press(name); };
  const receipts = () => app.evaluate(async () => (await broker.queues()).find(({ name }) => name === "receipts"));
  await ui.view("Overview");
  await keys("ArrowRight");
  await ui.hasRows(["Queue", "Status", "Queued", "Failed", "Retained", "Poison"], [
    "counter|On|0|0|2|0 of 5", "emails|On|0|4|–|0 of 5", "error|On|4|0|–|0 of 5", "jobs|On|0|0|–|0 of 5", "kitchen|On|2|0|1|0 of 5", "receipts|Off|1|0|–|5 of 5",
  ]);
  await keys("Tab", "Tab", "Tab", "End", "Tab", "Tab", "Tab");
  for (const declining of ["Escape", "Enter"]) {
    await keys("Enter");
    await ui.says("dialog h2", /Switch “receipts” on\?/);
    await keys(declining);
    await ui.says("dialog", /^$/);
    assert.equal(await ui.focused(), "Switch on");
    assert.equal((await receipts()).isReceiveEnabled, false);
  }
  await keys("Enter", "Tab", "Enter");
  await ui.says("[role=row][aria-selected=true]", /^receiptsOn.*0 of 5$/);
  for (const [label, field, value] of [
    ["Pause activation", "isActivationEnabled", false], ["Resume activation", "isActivationEnabled", true], ["Switch off", "isReceiveEnabled", false],
  ]) {
    await ui.act(label, /“receipts”/);
    assert.equal((await receipts())[field], value);
  }

  await ui.click("button", "Show messages");
  await ui.hasRows(["Body"], ["{ total: 18.5 }"]);
  await ui.set("[aria-label=Queue]", "kitchen");
  await ui.hasRows(["Status", "Type", "Body"], ['Received|Order|{ dish: "soup" }', 'Ready|Order|{ dish: "salad" }', "Ready|EndDialog|no body"]);
  await ui.set("[aria-label=Status]", "1");
  await ui.set("[aria-label=Order]", "newest");
  await ui.hasRows(["Type"], ["EndDialog", "Order"]);
  await ui.set("[type=search]", "SALAD");
  await ui.hasRows(["Type"], ["Order"]);
  await ui.select("salad");
  assert.equal(await ui.text(".body"), '{\n  dish: "salad"\n}');
  await ui.click("button", "Show timeline");
  await ui.says("[role=row][aria-selected=true]", /Order Counter → Kitchen: Ready.*salad/);
});

onPage("conversations by state and age, who holds their groups, ending them, and the archive", async (app, open) => {
  const name = await openShop(app);
  await app.evaluate(async () => {
    await shop.order(broker, "soup");
    await broker.close();
    globalThis.broker = await shop.open(broker.name, { clock: { now: () => Date.now() - 2.5 * 3_600_000 } });
    await broker.beginDialog({ from: "Counter", to: "Bakery" });
  });
  const page = await open();
  const ui = await inspect(page, name);
  await ui.view("Groups");
  await ui.hasRows(["Service", "Held by", "Unread"], ["Counter|Nobody|0", "Kitchen|Nobody|1", "Counter|Nobody|0"]);
  await ui.set("[aria-label=Show]", "held");
  await app.evaluate(() => { globalThis.cook = broker.activate("kitchen", () => new Promise((resolve) => { globalThis.release = resolve; })); });
  await ui.hasRows(["Service", "Held by"], ["Kitchen|Other tab or worker"]);
  await ui.view("Queues");
  await ui.hasRows(["Running handlers"], ["0", "0", "0", "0", "1", "0"]);
  await app.evaluate(() => Promise.all([cook.stop(), release()]));

  const openTimeline = async (text) => {
    await ui.view("Conversations");
    await ui.click("[role=row] .link", text);
  };
  await ui.view("Conversations");
  await ui.hasRows(["Conversation", "State"], ["Counter → Bakery|Nothing sent", "Counter → Kitchen|Other side"]);
  await ui.set("[aria-label=Age]", "3600000");
  await ui.hasRows(["Conversation"], ["Counter → Bakery"]);
  await ui.select("2h 3");
  await ui.click(".details button", "Show timeline");
  await ui.act("End side of Counter", /Ended/, () => ui.set("[name=how]", "cleanup"));
  await ui.says(".empty", /Nothing is stored/);
  assert.equal(await ui.focused(), "events", "the focus moves from the vanished button to the grid");
  await ui.view("Conversations");
  await ui.set("[aria-label=Age]", "");
  await openTimeline("Kitchen");
  await ui.act("End side of Kitchen", /2 archived/, async () => {
    await ui.set("[name=how]", "error");
    await ui.set("[name=description]", "  ");
    assert.equal(await page.evaluate(() => root.querySelector("form").checkValidity()), false);
    await ui.set("[name=description]", "Sold out");
    await ui.click("[name=archive]");
  });
  assert.deepEqual(await app.evaluate(async () => (await broker.select("counter", { status: 1 }).first()).body), { code: 1, description: "Sold out" });
  await ui.view("Conversations");
  await ui.set("[aria-label=State]", "Other side");
  await ui.says(".empty", /no such conversations/);
  await ui.set("[aria-label=State]", "Error");
  await openTimeline("Kitchen");
  await ui.act("End side of Counter", /1 unread message removed, 1 archived/);

  await app.evaluate(async () => { globalThis.late = await broker.beginDialog({ from: "Counter", to: "Dairy" }); });
  await ui.view("Conversations");
  await ui.set("[aria-label=State]", "");
  await openTimeline("Dairy");
  await ui.ask("End side of Counter");
  await app.evaluate(() => late.end());
  await ui.click("dialog .primary");
  await ui.says("dialog [role=alert]", /^ConversationNotFound: /);
  await ui.click("dialog button", "Back");

  await ui.view("Archive");
  await ui.says("[role=rowgroup]", /counter.*Sold out.*kitchen.*soup/);
  await ui.act("Purge", /^Nothing was purged/, () => ui.set("[name=time]", "2001-01-01T00:00"));
  await ui.act("Purge", /Purged \d messages/, () => ui.set("[name=time]", "2101-01-01T00:00"));
  await ui.says(".empty", /archive is empty/);
});

onShop("delayed, outgoing and failed messages, and what can be done with them", async (ui, app) => {
  const bodies = (queue) => app.evaluate(async (queue) => (await broker.select(queue).toArray()).map(({ body }) => body), queue);
  await ui.view("Delayed");
  const due = "[aria-rowindex='2'] > :first-child";
  await ui.says(due, /^in 5\dm \d+s$/);
  await ui.says(due, new RegExp(`^(?!${await ui.text(due)})in 5`));
  await ui.select("hours: 1");
  await ui.act("Reschedule", /Rescheduled/, () => ui.set("[name=time]", "2101-02-03T04:05:06"));
  await ui.hasRows(["Body"], ["{ hours: 2 }", "{ hours: 3 }", "{ hours: 1 }"]);
  await ui.select("hours: 3");
  await ui.act("Cancel message", /Cancelled/);
  await ui.select("hours: 2");
  await ui.act("Deliver now", /Rescheduled/);
  await ui.hasRows(["At", "Destination"], ["2101-02-03 04:05:06|jobs"]);
  await shows(() => bodies("jobs"), [{ hours: 2 }]);

  await ui.view("Transmission");
  await ui.hasRows(["To", "Reason, as this tab sees it", "Attempts", "Body"], ['Supplier|503 Service Unavailable|1|{ dish: "flour" }']);
  await ui.act("Retry now", /1 waiting/);
  await ui.hasRows(["Attempts"], ["2"]);
  await app.evaluate(() => { shop.supplier.isUp = true; });
  await ui.act("Retry now", /Retry requested/);
  await ui.says(".empty", /Nothing is waiting/);

  await ui.view("Errors");
  await ui.hasRows(["Source", "Kind", "Error"], Array(4).fill("emails|UnrecoverableError|Mailbox unavailable"));
  await ui.select("bob");
  await ui.says(".details pre", /inspected-shop\.mjs/);
  await ui.click(".details button", "Retry");
  await ui.click("dialog .primary");
  await ui.says("[role=status]", /^Retried 1 message\.$/);
  assert.deepEqual(await bodies("emails"), [{ to: "bob" }]);
  await ui.select("ada");
  await ui.click(".details button", "Discard");
  await ui.click("dialog .primary");
  await ui.hasRows(["Body"], ['{ to: "eve" }', '{ to: "joe" }']);
  await ui.says("#tab-Errors", /2$/);
  await ui.act("Discard all", /Discarded 2/, () => app.evaluate(() => shop.fail(broker, [{ to: "kim" }])));
  await ui.hasRows(["Body"], ['{ to: "bob" }', '{ to: "kim" }']);
  await ui.says("#tab-Errors", /2$/);
  await ui.act("Retry all", /^Retried 2 messages\.$/);
  assert.equal((await bodies("emails")).length, 2);
});

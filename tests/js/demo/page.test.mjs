/** The page of conversations, driven as a person would: mouse, keyboard, reload, a second tab, a phone's width. */
import assert from "node:assert/strict";
import { resize } from "../support/browsers.mjs";
import { isHidden, isVisible, isWebKit, logged, pageTests, press, shows, sticksOut, until } from "../support/on-page.mjs";

const { onPage, opened } = pageTests({ path: "", outcome: "conversation" });

// ── what the page shows ──

/** A table's rows, newest first: "status type sequence body". */
const rows = (page, table) => page.$$eval(`#${table} tbody tr`, (all) => all.map((row) =>
  `${row.dataset.status} ${row.dataset.type} ${row.dataset.sequence} ${row.querySelector(".c-body").textContent}`));

const states = (page, side) => page.$$eval(`#${side}-talks tbody tr`, (all) => all.map((row) => row.dataset.state));

const showsRows = (page, table, expected) => shows(() => rows(page, table), expected, `rows of ${table}`);
const showsStates = (page, side, expected) => shows(() => states(page, side), expected, `conversations of the ${side}`);

const focused = (page) => page.evaluate(() => document.activeElement?.id || document.activeElement?.dataset?.choice || "");

// ── what a person does ──

async function order(page, dish, count, { conversation } = {}) {
  await page.$eval("#order-form", (form, dish, count) => {
    form.elements.dish.value = dish;
    form.elements.count.value = String(count);
  }, dish, count);
  const value = conversation === undefined ? "" : await page.$$eval("#conversation option", (all, n) => all[n + 1].value, conversation);
  await page.select("#conversation", value);
  await press(page, "#place");
  await logged(page, "The counter sent an order");
}

async function onTray(page) {
  await press(page, "#kitchen-receive");
  await until(page, isVisible, "#tray");
  return page.$eval("#tray-what", (what) => what.textContent);
}

async function choose(page, choice) {
  await press(page, `#tray [data-choice="${choice}"]`);
  await until(page, isHidden, "#tray");
}

const FIRST_COUNTER = ["0 Confirmation 0 2 × Soup, in 10 minutes", "3 Order 0 2 × Soup"];
const FIRST_KITCHEN = ["3 Confirmation 0 2 × Soup, in 10 minutes", "0 Order 0 2 × Soup"];

// ── tests ──

onPage("the first visit plays one order and keeps its rows on both sides", async (page) => {
  await showsRows(page, "counter-rows", FIRST_COUNTER);
  await showsRows(page, "kitchen-rows", FIRST_KITCHEN);
  await showsStates(page, "counter", ["CO"]);
  await showsStates(page, "kitchen", ["CO"]);
});

onPage("conversations.html leads to this page", async (page) => {
  const home = await page.evaluate(() => location.href);
  await order(page, "Coffee", 1);
  await page.goto(new URL("conversations.html", home).href);
  await until(page, (home) => location.href === home, home);
  await opened(page);
  await showsRows(page, "kitchen-rows", ["1 Order 0 1 × Coffee", ...FIRST_KITCHEN]);
});

onPage("statuses and states are words, without codes that read as counts", async (page) => {
  const texts = (selector) => page.$$eval(selector, (all) => all.map((found) => found.textContent));
  await order(page, "Coffee", 1);
  await shows(() => texts("#kitchen-rows .chip"), ["ready", "sent", "received"], "statuses");
  assert.deepEqual(await texts(".legend .chip"), ["ready", "received", "sent"]);
  assert.deepEqual(await texts("#kitchen-talks .c-state"), ["open", "open"]);
});

onPage("the legend gives the number of each status", async (page) => {
  const entries = await page.$$eval(".legend dl > div", (all) => all.map((entry) => [entry.querySelector(".chip").dataset.status, ...entry.innerText.match(/\d+/g) ?? []]));
  assert.deepEqual(entries, [["1", "1"], ["0", "0"], ["3", "3"]]);
});

onPage("ending a conversation that an open transaction holds says what it waits for", async (page) => {
  await order(page, "Coffee", 1, { conversation: 0 });
  await onTray(page);
  await press(page, '#kitchen-talks [data-action="end"]');
  await logged(page, "It ends after you commit or roll back");
  await choose(page, "drop");
  await showsStates(page, "kitchen", []);
});

onPage("a dropped tray rolls back, a confirmed one commits, and the answer comes back", async (page) => {
  await order(page, "Dumplings", 3);
  await showsRows(page, "kitchen-rows", ["1 Order 0 3 × Dumplings", ...FIRST_KITCHEN]);
  assert.match(await onTray(page), /^Order: 3 × Dumplings/);
  assert.deepEqual((await rows(page, "kitchen-rows"))[0], "1 Order 0 3 × Dumplings", "not committed yet");
  await choose(page, "drop");
  await logged(page, "rolled back");
  await showsRows(page, "kitchen-rows", ["1 Order 0 3 × Dumplings", ...FIRST_KITCHEN]);

  assert.match(await onTray(page), /^Order: 3 × Dumplings/, "ready again");
  await choose(page, "confirm");
  await logged(page, "Confirmed, committed");
  await showsRows(page, "kitchen-rows", ["3 Confirmation 0 3 × Dumplings, in 10 minutes", "0 Order 0 3 × Dumplings", ...FIRST_KITCHEN]);
  await showsRows(page, "counter-rows", ["1 Confirmation 0 3 × Dumplings, in 10 minutes", "3 Order 0 3 × Dumplings", ...FIRST_COUNTER]);

  await press(page, "#counter-receive");
  await logged(page, "The counter received Confirmation");
  await showsRows(page, "counter-rows", ["0 Confirmation 0 3 × Dumplings, in 10 minutes", "3 Order 0 3 × Dumplings", ...FIRST_COUNTER]);
  await press(page, "#counter-receive");
  await logged(page, "Nothing is ready for the counter");
});

onPage("a reload with an order on the tray: rows, states and the order are still there", async (page) => {
  await order(page, "Coffee", 1);
  await onTray(page);
  await page.reload();
  await opened(page);
  await logged(page, "Found the queues of your last visit");
  await showsRows(page, "kitchen-rows", ["1 Order 0 1 × Coffee", ...FIRST_KITCHEN]);
  await showsRows(page, "counter-rows", ["3 Order 0 1 × Coffee", ...FIRST_COUNTER]);
  await showsStates(page, "counter", ["CO", "CO"]);
  assert.match(await onTray(page), /^Order: 1 × Coffee/, "the lock went with the page");
  await choose(page, "confirm");
  await showsRows(page, "kitchen-rows", ["3 Confirmation 0 1 × Coffee, in 10 minutes", "0 Order 0 1 × Coffee", ...FIRST_KITCHEN]);
});

onPage("archive and end: this side's rows go, the other side's stay, the copy survives a reload", async (page) => {
  await press(page, "#archive-copy");
  await press(page, '#counter-talks [data-action="end"]');
  await logged(page, "2 messages archived");
  await showsRows(page, "counter-rows", []);
  await showsStates(page, "counter", []);
  assert.equal(await focused(page), "counter-talks-title", "the focus went to the heading, not away");
  await showsStates(page, "kitchen", ["DI"]);
  const ended = ["1 EndDialog 1 no body", ...FIRST_KITCHEN];
  await showsRows(page, "kitchen-rows", ended);
  await shows(async () => (await rows(page, "archive-rows")).sort(), [...FIRST_COUNTER].sort(), "archive");

  await page.reload();
  await opened(page);
  await showsRows(page, "kitchen-rows", ended);
  await shows(async () => (await rows(page, "archive-rows")).length, 2, "archive");
  assert.match(await onTray(page), /^EndDialog/);
  await choose(page, "end");
  await showsRows(page, "kitchen-rows", []);
  await showsStates(page, "kitchen", []);
  await press(page, "#purge");
  await logged(page, "2 messages deleted from the archive");
  await showsRows(page, "archive-rows", []);
});

onPage("the archive shows an unread message as such, and the Error that a side sent as it ended", async (page) => {
  await order(page, "Coffee", 1);
  await showsStates(page, "kitchen", ["CO", "CO"]);
  await press(page, '#kitchen-talks [data-action="end"]');
  await showsRows(page, "archive-rows", ["1 Order 0 1 × Coffee"]);
  const chips = await page.$$eval('table .chip[data-status="1"]', (all) => all.map((chip) => chip.textContent));
  assert.equal(new Set(chips).size, 2, "a message that waits in a queue reads differently");
  const shown = await page.evaluate(async () => {
    const [{ openShop }, { showArchive }, { MessageStatus, SystemMessage }] = await Promise.all(["shop", "view-rows", "broker"].map((name) => import(`./${name}.js`)));
    const row = await (await openShop()).archive().first();
    const error = { ...row, status: MessageStatus.RetainedSent, messageTypeName: SystemMessage.Error, body: { code: 7, description: "No." } };
    showArchive([error, row]);
    showArchive([error, row]);
    return [...document.querySelectorAll("#archive-rows tbody tr")].map(({ dataset, cells }) => `${dataset.status} ${dataset.type} ${cells[4].textContent}`);
  });
  assert.deepEqual(shown, ["3 Error No. (error code 7)", "1 Order 1 × Coffee"]);
});

onPage("a conversation links to its timeline for as long as a queue or the archive has it", async (page) => {
  const links = () => page.$eval("main", (main) => [...main.querySelectorAll("table a")].map((link) => `${link.closest("table").id} ${link.pathname}${link.search}`));
  const id = await page.$eval("#counter-talks tbody tr", (row) => row.dataset.conversation);
  const linksIn = (...tables) => shows(links, tables.map((table) => `${table} /inspector.html?db=pocket-broker-demo&conversation=${encodeURIComponent(id)}`), "links");
  await linksIn("counter-talks", "counter-rows", "counter-rows", "kitchen-talks", "kitchen-rows", "kitchen-rows");
  await press(page, "#archive-copy");
  await press(page, '#counter-talks [data-action="end"]');
  await showsStates(page, "kitchen", ["DI"]);
  await press(page, '#kitchen-talks [data-action="end"]');
  await linksIn("archive-rows", "archive-rows");
  await press(page, "#purge");
  await linksIn();
});

onPage("an order in a conversation that the kitchen has ended is refused, and the log says why", async (page) => {
  await press(page, '#kitchen-talks [data-action="end"]');
  await showsStates(page, "counter", ["DI"]);
  await showsRows(page, "kitchen-rows", []);
  const handle = await page.$$eval("#conversation option", (all) => all[1].value);
  await page.select("#conversation", handle);
  await press(page, "#place");
  await logged(page, "refused. The conversation has ended.");
  assert.equal(await page.$eval("#log > li", (entry) => entry.dataset.kind), "note");
  await showsRows(page, "counter-rows", ["1 EndDialog 1 no body", ...FIRST_COUNTER]);
});

onPage("undo walks the kept rows newest first, also after retention is switched off, and ends with an error", async (page) => {
  await order(page, "Apple tart", 4, { conversation: 0 });
  await showsRows(page, "counter-rows", ["3 Order 1 4 × Apple tart", ...FIRST_COUNTER]);
  await press(page, "#counter-retention");
  await logged(page, "CounterQueue keeps no further messages");
  await press(page, '#counter-talks [data-action="undo"]');
  await until(page, isVisible, "#log > li:first-child .steps");
  assert.deepEqual(await page.$$eval("#log > li:first-child .steps li", (all) => all.map((step) => step.textContent)), [
    "Order #1: 4 × Apple tart off the bill",
    "Confirmation #0: 2 × Soup no longer expected",
    "Order #0: 2 × Soup off the bill",
  ]);
  await showsRows(page, "counter-rows", []);
  await showsStates(page, "kitchen", ["ER"]);
  await shows(async () => (await rows(page, "kitchen-rows")).filter((row) => row.startsWith("1 Error")).length, 1, "the Error row");
  assert.match(await onTray(page), /^Error: The counter took the orders back/, "the Error comes before the order");
  await choose(page, "end");
  await showsRows(page, "kitchen-rows", []);
});

onPage("the log tells of an Error only if one was sent", async (page) => {
  const saysSent = (expected) => shows(() => page.$$eval("#log [data-is-error-sent]", (all) => all.map(({ dataset }) => dataset.isErrorSent).reverse()), expected);
  await press(page, '#kitchen-talks [data-action="reject"]');
  await showsStates(page, "counter", ["ER"]);
  await press(page, '#counter-talks [data-action="undo"]');
  await saysSent(["true", "false"]);
  await order(page, "Tea", 1);
  await onTray(page);
  await press(page, '#counter-talks [data-action="end"]');
  await showsStates(page, "kitchen", ["DI"]);
  await choose(page, "reject");
  await saysSent(["true", "false", "false"]);
});

onPage("an order that is undone while the kitchen's queue is off is archived once, and the log counts the rows", async (page) => {
  await page.evaluate(async () => (await (await import("./shop.js")).openShop()).alterQueue("KitchenQueue", { status: "off" }));
  await until(page, isVisible, "#kitchen .notice");
  const TEA = "4 Order 0 1 × Tea";
  for (const expected of [[TEA], ["3 Error 1 The counter took the orders back. (error code 1)", TEA]]) {
    await order(page, "Tea", 1);
    await shows(async () => (await states(page, "counter")).filter((state) => state === "CO").length, 2);
    await press(page, '#counter-talks [data-action="undo"]');
    await shows(async () => (await rows(page, "archive-rows")).sort(), expected);
    await shows(() => page.$eval("#log > li", ({ dataset }) => Number(dataset.archived)), expected.length);
    await press(page, "#purge");
    await showsRows(page, "archive-rows", []);
    await press(page, "#archive-copy");
  }
});

onPage("the page opens with empty queues of which one is off", async (page) => {
  await page.evaluate(async () => {
    const broker = await (await import("./shop.js")).openShop();
    for (const { conversationHandle } of await broker.conversations().toArray()) await broker.endConversation(conversationHandle, { cleanup: true });
    await broker.alterQueue("KitchenQueue", { status: "off" });
  });
  await page.reload();
  await opened(page);
  await showsStates(page, "counter", []);
});

onPage("a rejected order reaches the counter as an Error", async (page) => {
  await order(page, "Soup", 9);
  await onTray(page);
  await choose(page, "reject");
  await logged(page, "Rejected");
  await showsRows(page, "kitchen-rows", FIRST_KITCHEN);
  await showsStates(page, "counter", ["ER", "CO"]);
  await press(page, "#counter-receive");
  await logged(page, "The kitchen can’t make it. (error code 86)");
});

onPage("with retention off a received message is gone; the switch survives a reload", async (page) => {
  await press(page, "#kitchen-retention");
  await logged(page, "KitchenQueue keeps no further messages");
  await page.reload();
  await opened(page);
  assert.equal(await page.$eval("#kitchen-retention", (input) => input.checked), false);
  assert.equal(await page.$eval("#counter-retention", (input) => input.checked), true);
  await order(page, "Coffee", 2);
  await onTray(page);
  await choose(page, "confirm");
  await showsRows(page, "kitchen-rows", FIRST_KITCHEN);
  await showsRows(page, "counter-rows", ["1 Confirmation 0 2 × Coffee, in 10 minutes", "3 Order 0 2 × Coffee", ...FIRST_COUNTER]);
});

onPage("what a message says is text, never HTML", async (page) => {
  const dish = `<img src="/nothing" onerror="document.title='run'"><b>x</b>`;
  await order(page, dish, 1);
  await showsRows(page, "kitchen-rows", [`1 Order 0 1 × ${dish}`, ...FIRST_KITCHEN]);
  assert.equal(await onTray(page).then((what) => what.startsWith(`Order: 1 × ${dish}`)), true);
  await choose(page, "confirm");
  await press(page, "#counter-receive");
  await logged(page, dish);
  assert.equal(await page.$$eval("main img, main b, main script", (all) => all.length), 0);
  assert.match(await page.title(), /^Conversations/);
});

onPage("one order with the keyboard alone", async (page) => {
  const tabTo = async (id, backwards = false) => {
    for (let n = 0; n < 80; n += 1) {
      if (await focused(page) === id) return;
      if (backwards) await page.keyboard.down("Shift");
      await page.keyboard.press("Tab");
      if (backwards) await page.keyboard.up("Shift");
    }
    assert.fail(`Tab never came to ${id}`);
  };
  await page.keyboard.press("Tab");
  assert.equal(await page.evaluate(() => document.activeElement.className), "skip", "the first stop skips to the counter");
  await page.keyboard.press("Enter");
  await tabTo("dish");
  await page.keyboard.type("Dumplings");
  await tabTo("portions");
  await page.keyboard.type("5");
  await page.keyboard.press("Enter");
  await showsRows(page, "kitchen-rows", ["1 Order 0 5 × Dumplings", ...FIRST_KITCHEN]);
  assert.equal(await focused(page), "portions", "the focus stayed");
  await tabTo("kitchen-receive");
  await page.keyboard.press("Enter");
  await until(page, () => document.activeElement.id === "tray");
  await tabTo("confirm");
  await page.keyboard.press(" ");
  await until(page, () => document.activeElement.id === "kitchen-receive");
  await tabTo("counter-receive", true);
  await page.keyboard.press("Enter");
  await showsRows(page, "counter-rows", ["0 Confirmation 0 5 × Dumplings, in 10 minutes", "3 Order 0 5 × Dumplings", ...FIRST_COUNTER]);
});

onPage("a second tab shows what the first one does, and keeps its own focus and text", async (page, open) => {
  const other = await open();
  await other.focus("#dish");
  await other.keyboard.type(" of the day");
  const text = await other.$eval("#dish", (input) => input.value);
  await order(page, "Coffee", 7);
  await showsRows(other, "kitchen-rows", ["1 Order 0 7 × Coffee", ...FIRST_KITCHEN]);
  assert.equal(await focused(other), "dish");
  await onTray(page);
  // A group has one reader over all tabs: the other tab gets nothing of it.
  await press(other, "#kitchen-receive");
  await logged(other, "Nothing is ready for the kitchen");
  await choose(page, "confirm");
  const answered = ["1 Confirmation 0 7 × Coffee, in 10 minutes", "3 Order 0 7 × Coffee", ...FIRST_COUNTER];
  await showsRows(other, "counter-rows", answered);
  assert.equal(await other.$eval("#dish", (input) => input.value), text);
});

onPage("320 pixels wide: nothing sticks out, and everything can be reached", async (page) => {
  const fits = async (when) => assert.deepEqual(await sticksOut(page), [], when);
  await resize(page, 500, 640);
  await fits("in the narrowest tables that keep their columns");
  await resize(page, 320, 640);
  await fits("at first");
  await order(page, "x".repeat(120), 99);
  await onTray(page);
  await fits("with an order on the tray");
  await choose(page, "reject");
  await press(page, "#archive-copy");
  await press(page, '#counter-talks [data-action="undo"]');
  await until(page, isVisible, "#log > li:first-child .steps");
  await fits("with a list of steps in the log and rows in the archive");
}, { skip: isWebKit && "its driver sizes windows, not viewports" });

onPage("start over makes a new database", async (page) => {
  const facts = () => page.$eval("#facts", (element) => element.textContent);
  const old = await facts();
  await order(page, "Coffee", 1);
  const loaded = page.waitForNavigation({ waitUntil: "load" });
  await press(page, "#start-over");
  await loaded;
  await opened(page);
  await logged(page, "The database was empty");
  await showsRows(page, "kitchen-rows", FIRST_KITCHEN);
  assert.notEqual(await facts(), old, "another broker instance");
});

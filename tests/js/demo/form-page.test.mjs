/** The offline form, driven as a person would: offline and back, a reload, refusals, a double click. */
import assert from "node:assert/strict";
import { beforeEach } from "node:test";
import { alarms, isWebKit, MARKUP, pageTests, press, shows } from "../support/on-page.mjs";
import { fill, flip, lists, listsUnsent, order } from "./form-driver.mjs";
import { formServer } from "./form-server.mjs";

let handle = formServer();
beforeEach(() => {
  handle = formServer();
});
const allow = ["/form/orders", "could not be stored"];
const { onPage, opened } = pageTests({
  path: "form.html",
  outcome: "form",
  handle: (...exchange) => handle(...exchange),
  allow,
});

onPage("orders placed offline survive a reload, stay text and arrive in order", async (page) => {
  await flip(page, "online");
  await order(page, "Soup", "Saved");
  await order(page, MARKUP, `Saved on this device: ${MARKUP}`);
  await page.reload();
  await opened(page);
  await listsUnsent(page, "label", ["Soup", MARKUP]);
  assert.deepEqual(await alarms(page), []);
  await flip(page, "online");
  await lists(page, "#received strong", [MARKUP, "Soup"]);
  await listsUnsent(page, "row", []);
});

onPage(
  "a double click or a repeated submit makes one order, without the engine",
  async (page) => {
    await fill(page, "Soup");
    await page.click("#place", { count: 2 });
    await lists(page, "#outcome", ["Sent: Soup"]);
    await fill(page, "Tea");
    await page.$eval("#order-form", (form) => {
      form.requestSubmit();
      form.requestSubmit();
    });
    await lists(page, "#outcome", ["Sent: Tea"]);
    // A duplicate would arrive before this one.
    await order(page, "Cake", "Sent");
    await lists(page, "#received strong", ["Cake", "Tea", "Soup"]);
    assert.equal(
      await page.evaluate(() => performance.getEntriesByType("resource").some(({ name }) => name.endsWith(".wasm"))),
      false,
    );
  },
  { skip: isWebKit && "webkit.mjs has no double click" },
);

onPage("a direct refusal gives the reason and leaves the dish in the form", async (page) => {
  await flip(page, "open");
  await order(page, "Soup", "Refused: The kitchen is closed.");
  assert.equal(await page.$eval("#dish", (input) => input.value), "Soup");
  await listsUnsent(page, "row", []);
  await lists(page, "#received li", []);
});

onPage("a queued order that is refused stays until Retry or Discard", async (page) => {
  await flip(page, "online", "open");
  await order(page, "Soup", "Saved");
  await order(page, "Tea", "Saved");
  await flip(page, "online");
  await listsUnsent(page, "reason", ["The kitchen is closed.", "The kitchen is closed."]);
  await page.reload();
  await opened(page);
  await flip(page, "open");
  await page.$eval("#unsent", ({ shadowRoot }) => {
    Object.assign(globalThis, { unsentRoot: shadowRoot, confirm: () => true });
  });
  await press(page, "[part~=discard]", { within: "unsentRoot" });
  await listsUnsent(page, "label", ["Tea"]);
  await press(page, "[part~=retry]", { within: "unsentRoot" });
  await listsUnsent(page, "row", []);
  await lists(page, "#received strong", ["Tea"]);
});

onPage("an order is called saved only while it waits, although another one stays listed", async (page) => {
  const showsOutcome = (state) => shows(() => page.$eval("#outcome", ({ dataset }) => dataset.state), state);
  await flip(page, "online", "open");
  await order(page, "Soup", "Saved");
  await flip(page, "online");
  await listsUnsent(page, "reason", ["The kitchen is closed."]);
  await showsOutcome("");

  await flip(page, "online", "open");
  await order(page, "Tea", "Saved");
  await showsOutcome("saved");
  await flip(page, "online");
  await lists(page, "#received strong", ["Tea"]);
  await listsUnsent(page, "label", ["Soup"]);
  await showsOutcome("");
});

onPage("an order that can be neither sent nor stored stays in the form, with a plain message", async (page) => {
  await flip(page, "online");
  await page.evaluate(() => {
    IDBDatabase.prototype.transaction = () => {
      throw new DOMException("Full", "QuotaExceededError");
    };
  });
  await order(page, "Soup", "The order could not be sent or saved.");
  assert.equal(await page.$eval("#dish", (input) => input.value), "Soup");
});

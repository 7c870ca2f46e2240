// Drives <broker-inspector> with real clicks and keys, under the Content Security Policy of on-page.mjs.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { pageTests, press, shows } from "./on-page.mjs";

export const VIEWS = ["Overview", "Queues", "Messages", "Pending", "Outcomes", "Conversations", "Groups", "Delayed", "Transmission", "Errors", "Archive"];

/** The buttons of the actions that apply now. */
export const OFFERED = "[aria-haspopup][aria-disabled=false]";

function serveShop({ url }, response) {
  if (!/^\/inspected-(shop|saga|trips)\.mjs$/.test(url)) return false;
  response.writeHead(200, { "Content-Type": "text/javascript" }).end(readFileSync(new URL(`../fixtures${url}`, import.meta.url)));
  return true;
}

/** `pageTests` for www/inspector.html. `handle` answers further requests, as in `serve`. */
export function inspectorTests(handle = () => false) {
  return pageTests({ path: "inspector.html", outcome: "opened", handle: (...exchange) => serveShop(...exchange) || handle(...exchange) });
}

/** Opens a broker in a page, and sets the globals `broker` and `shop` (fixtures/inspected-shop.mjs). Resolves with its name. */
export function openShop(page, { name = `shop-${crypto.randomUUID()}`, ...options } = {}) {
  return page.evaluate(async (name, options) => {
    globalThis.shop = await import("/inspected-shop.mjs");
    globalThis.broker = await shop.open(name, options);
    return name;
  }, name, options);
}

/** As `openShop`, with the global `saga` (fixtures/inspected-saga.mjs). */
export function openSaga(page) {
  return page.evaluate(async (name) => {
    globalThis.saga = await import("/inspected-saga.mjs");
    globalThis.broker = await saga.open(name);
    return name;
  }, `travel-${crypto.randomUUID()}`);
}

/** After `openShop`: works on the saga "trip", and sets the globals `trips` and `suppliers` (fixtures/inspected-trips.mjs). */
export function workOnTrips(page, steps) {
  return page.evaluate(async (steps) => {
    const { suppliers, work } = await import("/inspected-trips.mjs");
    Object.assign(globalThis, { suppliers, trips: await work(broker, steps ?? undefined) });
  }, steps);
}

/** Shows the database `db` in a page, or the page's own `broker` without it. */
export async function inspect(page, db) {
  await page.evaluate((db) => {
    document.querySelector("main").replaceChildren(Object.assign(document.createElement("broker-inspector"), db ? { db } : { broker }));
  }, db);
  const ui = await driver(page);
  await ui.says(".figures", /Queued/);
  return ui;
}

/** For a page that has an inspector. Sets the global `root` to its shadow root. */
export async function driver(page) {
  await page.bringToFront();
  await page.evaluate(() => { globalThis.root = document.querySelector("broker-inspector").shadowRoot; });
  const ui = {
    text: (selector) => page.evaluate((selector) => [...root.querySelectorAll(selector)].map((found) => found.textContent).join("|"), selector),

    /** Waits until that text matches. Not by polling, which would take the main thread away from a long read. */
    async says(selector, pattern) {
      const text = await page.evaluate((selector, source, flags) => new Promise((resolve) => {
        const read = () => [...root.querySelectorAll(selector)].map((found) => found.textContent).join("|");
        const finish = () => {
          observer.disconnect();
          clearTimeout(limit);
          resolve(read());
        };
        const check = () => new RegExp(source, flags).test(read()) && finish();
        const observer = new MutationObserver(check);
        const limit = setTimeout(finish, 45_000);
        observer.observe(root, { subtree: true, childList: true, characterData: true, attributes: true });
        check();
      }), selector, pattern.source, pattern.flags);
      assert.match(text, pattern);
    },

    /** Waits until the grid has exactly these rows, in the named columns. */
    hasRows: (titles, expected) => shows(() => page.evaluate((titles) => {
      const all = [...root.querySelectorAll("[role=columnheader]")].map((header) => header.textContent);
      return [...root.querySelectorAll("[role=rowgroup] > *")].map((row) => titles.map((title) => row.children[all.indexOf(title)]?.textContent).join("|"));
    }, titles), expected),

    async click(selector, text) {
      // Firefox counts two clicks as a double click unless the pointer has moved.
      await page.mouse.move(0, 0);
      await press(page, selector, { text, within: "root", block: "nearest" });
    },

    view: (name) => ui.click(`#tab-${name}`),
    select: (text) => ui.click("[role=row][id]", text),

    set: (selector, value) => page.evaluate((selector, value) => {
      const field = Object.assign(root.querySelector(selector), { value });
      for (const type of ["input", "change"]) field.dispatchEvent(new Event(type));
    }, selector, value),

    async ask(label) {
      await ui.click(OFFERED, label);
      await ui.says("dialog[open] h2", /\?$/);
    },

    /** Presses a button, fills in and confirms its dialog, and waits for the outcome. */
    async act(label, outcome, fill) {
      await ui.ask(label);
      await fill?.();
      await ui.click("dialog .primary");
      await ui.says("dialog", /^$/);
      await ui.says("[role=status]", outcome);
    },

    /** Where each action's button is, as "label x y", from the top of the view. */
    places: () => page.evaluate(() => [...root.querySelectorAll("[aria-haspopup]")].map((button) => {
      const { x, y } = button.getBoundingClientRect();
      return `${button.textContent} ${x} ${y + scrollY + root.querySelector("#view").scrollTop - root.querySelector("#view").offsetTop}`;
    })),

    focused: () => page.evaluate(() => root.activeElement?.ariaLabel ?? root.activeElement?.textContent),
  };
  return ui;
}

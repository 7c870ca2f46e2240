// @ts-check
// What users do to the examples, with the real mouse and the browser's history.
import assert from "node:assert/strict";

/** @import { Page } from "puppeteer-core" */

/**
 * A double click whose first action is over before the second click, which hits whatever is under the pointer by then.
 * @type {(page: Page, selector: string, isOver: () => Promise<unknown>) => Promise<void>}
 */
export async function doubleClick(page, selector, isOver) {
  await page.locator(selector).click();
  await isOver();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

/**
 * Presses the mouse on a button, and releases it after `update`. The button must keep its place and the focus.
 * @type {(page: Page, selector: string, update: () => Promise<unknown>) => Promise<void>}
 */
export async function clickDuring(page, selector, update) {
  const button = await page.locator(selector).waitHandle();
  await button.hover();
  const box = await button.boundingBox();
  await page.mouse.down();
  await update();
  assert.ok(await button.evaluate((element) => element === document.activeElement), "it keeps the focus");
  assert.deepEqual(await button.boundingBox(), box);
  await page.mouse.up();
}

/**
 * Leaves the page, runs `meanwhile` in another page of the site, and goes back. Resolves with the text that the
 * page has when it comes out of the back/forward cache, before any reload.
 * @type {(page: Page, other: string, meanwhile: () => Promise<unknown>) => Promise<string>}
 */
export async function textAfterBack(page, other, meanwhile) {
  await page.evaluate(() =>
    addEventListener("pageshow", () => {
      const typed = [...document.querySelectorAll("textarea")].map(({ value }) => value);
      sessionStorage.restored = document.body.checkVisibility() ? [document.body.textContent, ...typed].join() : "";
    }),
  );
  await page.goto(new URL(other, page.url()).href);
  await meanwhile();
  await page.evaluate(() => history.back());
  const restored = await page.waitForFunction(() => "restored" in sessionStorage && [sessionStorage.restored]);
  return /** @type {string[]} */ (await restored.jsonValue())[0];
}

/**
 * From now on, no time limit of `AbortSignal.timeout` ends by itself in the page. Resolves with the function that ends those that have begun.
 * @type {(page: Page) => Promise<() => Promise<unknown>>}
 */
export async function holdTimeouts(page) {
  await page.evaluate(() => {
    AbortSignal.timeout = () => {
      const controller = new AbortController();
      addEventListener("time-is-up", () => controller.abort(new DOMException("signal timed out", "TimeoutError")));
      return controller.signal;
    };
  });
  return () => page.evaluate(() => dispatchEvent(new Event("time-is-up")));
}

/**
 * Keeps the requests that match `urlPattern` from the server. `began` resolves at the first, and `end()` lets later ones through.
 * @param {Page} page
 * @param {string} urlPattern
 */
export async function stall(page, urlPattern) {
  const devtools = await page.createCDPSession();
  const began = new Promise((resolve) => devtools.once("Fetch.requestPaused", resolve));
  await devtools.send("Fetch.enable", { patterns: [{ urlPattern }] });
  return { began, end: () => devtools.detach() };
}

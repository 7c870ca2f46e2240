// Tests that drive a page of www as a person would: real clicks, and waiting for what is on the page.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { openPage, resize } from "./browsers.mjs";
import { packedPackage } from "./packed.mjs";
import { ROOT } from "./paths.mjs";
import { serve } from "./server.mjs";
import { connectOrLaunch } from "./shared-browser.mjs";

const TIMEOUT = 90_000;
/** How long what is waited for may take. */
const WAIT = 20_000;
/** Between two looks. Asking without a pause takes the processor from the page. */
const PAUSE = 15;
/** The pages keep to this: nothing inline, nothing from elsewhere. */
const POLICY = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; base-uri 'none'; form-action 'self'";

export const isWebKit = process.env.BROWSER === "webkit";

/** WebKit's driver hears of errors only from the page, so each page of www gets fixtures/errors.js before its own scripts. */
function addErrorRecorder({ url }, response) {
  const path = url.split("?")[0].replace(/\/$/, "/index.html");
  const send = (type, body) => Boolean(response.writeHead(200, { "Content-Type": type, "Content-Security-Policy": POLICY }).end(body));
  if (path === "/errors.js") return send("text/javascript", readFileSync(join(ROOT, "tests/js/fixtures/errors.js")));
  if (!path.endsWith(".html")) return false;
  return send("text/html; charset=utf-8", readFileSync(join(ROOT, "www", path), "utf8").replace("<head>", '<head><script src="/errors.js"></script>'));
}

/**
 * For the tests of one page of www.
 * @param {object} page
 * @param {string} page.path below www
 * @param {string} page.outcome the name in the document's dataset under which it says "done" once it can be used
 * @param {Parameters<typeof serve>[0]["handle"]} [page.handle] its server side, as `serve` takes it
 * @param {(string | RegExp)[]} [page.allow] errors that the tests mean to cause
 */
export function pageTests({ path, outcome, handle, allow = [] }) {
  let browser;
  let mounts;
  const answer = (request, response) => handle?.(request, response) || (isWebKit && addErrorRecorder(request, response));

  before(async () => {
    mounts = { "/pkg/": await packedPackage() };
    browser = await connectOrLaunch(process.env.BROWSER || "chromium", { webkit: { visible: true } });
  }, { timeout: 180_000 });

  // WebKit's contexts share their storage, so there each test gets an origin of its own. The servers stay so that no port comes twice.
  const servers = [];

  after(async () => {
    await browser?.close();
    for (const server of servers) await server.close();
  });

  async function opened(page) {
    await until(page, (name) => document.documentElement.dataset[name], outcome);
    assert.equal(await page.evaluate((name) => document.documentElement.dataset[name], outcome), "done");
  }

  /** A test with storage of its own. It fails, too, when a page logged an error, threw, or missed a file. */
  function onPage(name, body, { skip } = {}) {
    test(name, { timeout: TIMEOUT, skip }, async () => {
      if (isWebKit || servers.length === 0) servers.push(await serve({ mounts, headers: { "Content-Security-Policy": POLICY }, handle: answer }));
      const server = servers.at(-1);
      const context = await browser.createBrowserContext();
      const pages = [];
      const open = async () => {
        const page = await openPage(context, `${server.url}${path}`, { allow, before: (page) => isWebKit || resize(page, 1280, 900) });
        pages.push(page);
        await opened(page);
        return page;
      };
      try {
        await body(await open(), open);
        for (const page of pages) page.check();
      } finally {
        await context.close();
      }
    });
  }

  return { onPage, opened };
}

/** Waits by calling a function again and again. Puppeteer's own waiting makes one of text, which the page's CSP forbids in Firefox up to 140. */
export async function until(page, holds, ...given) {
  let cause;
  // A page that is being reloaded has no document to ask yet.
  const look = () => page.evaluate(holds, ...given).catch((error) => { cause = error; });
  for (const end = Date.now() + WAIT; !(await look()); await pause(PAUSE)) {
    if (Date.now() > end) throw new Error(`it never came true: ${holds} ${given}`, { cause });
  }
}

/** Waits until what is read is what is expected. */
export async function shows(read, expected, ...what) {
  const wanted = JSON.stringify(expected);
  const end = Date.now() + WAIT;
  for (;; await pause(PAUSE)) {
    const found = await read();
    if (JSON.stringify(found) === wanted) return;
    if (Date.now() > end) assert.deepEqual(found, expected, ...what);
  }
}

export const isVisible = (selector) => document.querySelector(selector)?.checkVisibility() === true;
export const isHidden = (selector) => document.querySelector(selector)?.checkVisibility() !== true;

/** Waits until the newest entry of the log contains this. */
export const logged = (page, text) => until(page, (text) => document.querySelector("#log > li")?.textContent.includes(text), text)
  .catch(async () => assert.fail(`the log never said ${JSON.stringify(text)} but:\n${await page.$eval("#log", (log) => log.innerText)}`));

/** In the page: finds where to click, and keeps the next click from everything but the element. Falsy while there is none to click. */
function aim(selector, { text, within, block }) {
  const find = () => [...(within ? globalThis[within] : document).querySelectorAll(selector)].find((found) => found.textContent.includes(text));
  const element = find();
  if (!element?.checkVisibility() || element.disabled) return false;
  element.scrollIntoView({ block, behavior: "instant" });
  const { x, y, width, height } = element.getBoundingClientRect();
  const shot = globalThis.shot = { at: [x + width / 2, y + height / 2], guard: new AbortController(), isOver: false, isHit: false };
  for (const type of ["pointerdown", "mousedown", "pointerup", "mouseup", "click"]) {
    addEventListener(type, (event) => {
      shot.isOver ||= type === "pointerup";
      if (!event.composedPath().includes(find())) {
        event.preventDefault();
        event.stopImmediatePropagation();
      } else if (type === "click") {
        shot.isHit = true;
        shot.guard.abort();
      }
    }, { capture: true, signal: shot.guard.signal });
  }
  return true;
}

/**
 * A real click in the middle of the element. The pages are live: when the element has moved away under the pointer, the click does nothing and is
 * made again. One that is covered is never hit, and fails the test.
 * @param {import("puppeteer-core").Page} page
 * @param {string} selector
 * @param {object} [where]
 * @param {string} [where.text] a part of the element's text
 * @param {string} [where.within] the name of a global that holds the shadow root to look in
 * @param {ScrollLogicalPosition} [where.block] where it is scrolled to
 */
export async function press(page, selector, { text = "", within, block = "center" } = {}) {
  await page.bringToFront(); // a tab behind another gets no frames
  for (const end = Date.now() + WAIT; Date.now() < end;) {
    await until(page, aim, selector, { text, within, block });
    await page.mouse.click(...await page.evaluate(() => shot.at));
    // There is no shot once the click has led to another document.
    await until(page, () => globalThis.shot?.isOver ?? true);
    const isHit = await page.evaluate(() => (globalThis.shot?.guard.abort(), globalThis.shot?.isHit ?? true)).catch(() => true);
    if (isHit) return;
  }
  assert.fail(`no click reached ${selector} ${text}`);
}

/** Stops the page's wall clock, so that a state of a few seconds lasts until the test has seen it. A reload starts it again, or the function that this gives. */
export async function stopClock(page) {
  await page.evaluate(() => {
    const [{ now }, instant] = [Date, Date.now()];
    Date.now = () => instant;
    globalThis.startClock = () => { Date.now = now; };
  });
  return () => page.evaluate(() => startClock());
}

/** What is wider than its box, in words: nothing should be. */
export const sticksOut = (page) => page.$$eval("html, .page, .scroll, #log", (boxes) => boxes
  .filter((box) => box.scrollWidth > box.clientWidth)
  .map((box) => `${box.id || box.firstElementChild.id || box.localName}: ${box.scrollWidth} in ${box.clientWidth}`));

/** Visible texts that look like a fault of the page: in the warning colour, or with a browser's raw error. Badges that name a state don't count. */
export const alarms = (page) => page.evaluate(() => {
  const probe = document.body.appendChild(document.createElement("span"));
  probe.style.color = "var(--warn)";
  const warning = getComputedStyle(probe).color;
  probe.remove();
  return [...document.querySelectorAll("p, td")]
    .filter((element) => element.checkVisibility() && (getComputedStyle(element).color === warning || /TypeError|CORS/.test(element.textContent)))
    .map((element) => element.textContent);
});

/** Makes an element and a failing request if a page takes it for HTML. It has no double quote, so it fits in a selector. */
export const MARKUP = "'><img class=injected src=/nothing>";

/** Waits until each of these elements shows MARKUP as text, and checks that it has become an element nowhere. */
export async function showsMarkupAsText(page, ...selectors) {
  for (const selector of selectors) await until(page, (selector, text) => document.querySelector(selector).textContent.includes(text), selector, MARKUP);
  assert.equal(await page.$(".injected"), null);
}

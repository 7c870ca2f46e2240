// One Chromium per test file, with empty storage for each visit.
import { after } from "node:test";
import { launch, openPage } from "../../js/support/browsers.mjs";
import { serve } from "../../js/support/server.mjs";

/** What every fixture shows at the end of its conversation. */
export const ANSWER = "Your soup is ready";

let launching;
after(async () => (await launching)?.close());

/** Serves a folder until the test ends and resolves with its URL. Takes the options of `serve`. */
export async function host(t, folder, { mounts, ...options } = {}) {
  const server = await serve({ mounts: { "/": folder, ...mounts }, ...options });
  t.after(server.close);
  return server.url;
}

/** Opens a page until the test ends. Takes the options of `openPage`. */
export async function open(t, url, options) {
  const context = await (await (launching ??= launch("chromium"))).createBrowserContext();
  t.after(() => context.close());
  return openPage(context, url, options);
}

/** Like `open`, but in a Chromium of its own with that store, because a private window has no choice of store. */
export async function openOn(store, t, url, options) {
  const browser = await launch("chromium", { store });
  t.after(() => browser.close());
  return openPage(browser, url, options);
}

/** Waits for the page to fill its `<output>`. An error on the page fails the test, and explains a timeout. */
export async function outputOf(page) {
  const output = await page.waitForSelector("output:not(:empty)", { timeout: 60_000 }).finally(page.check);
  return output.evaluate((element) => element.textContent);
}

/** What a page shows, and how many .wasm files it fetched. */
export async function visit(t, url, { allow } = {}) {
  let wasm = 0;
  const before = (page) => page.on("request", (request) => { if (request.url().endsWith(".wasm")) wasm += 1; });
  const page = await open(t, url, { allow, before });
  const text = await outputOf(page);
  await page.close();
  return { text, wasm };
}

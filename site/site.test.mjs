/** The built site in Chromium. Generated pages are checked by one of each kind, or all of TypeDoc's with ALL=1. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { violations } from "../tests/js/support/axe.mjs";
import { launch, openPage } from "../tests/js/support/browsers.mjs";
import { serve } from "../tests/js/support/server.mjs";
import { MOUNTS, OUTPUT } from "./content.mjs";
import { builtPages, deadLinks } from "./links.mjs";

const WIDE = 1400;
const NARROW = 375;
const TYPEDOC = ["index", "functions/openBroker", "classes/BrokerError", "interfaces/Conversation", "type-aliases/SendResult"]
  .map((name) => `api/pocket-broker/${name}.html`);
const RUSTDOC = ["index", "struct.Transaction"].map((name) => `rust/pocket_broker/${name}.html`);

let browser, server, page;
before(async () => {
  server = await serve({ mounts: MOUNTS, headers: { "Cache-Control": "max-age=600" } });
  browser = await launch("chromium");
  page = await openPage(browser, server.url);
});
after(async () => {
  await browser?.close();
  await server?.close();
});

async function visit(path, width) {
  await page.setViewport({ width, height: 900 });
  await page.goto(server.url + path);
  await page.waitForFunction(() => document.querySelector("#app")?.__vue_app__ !== undefined || document.body.matches(".rustdoc"));
}

async function assertAccessible() {
  for (const scheme of ["light", "dark"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }, { name: "prefers-reduced-motion", value: "reduce" }]);
    await page.waitForFunction((isDark) => (
      document.documentElement.matches(".dark, [data-theme=dark]") === isDark && document.getAnimations().length === 0
    ), {}, scheme === "dark");
    const found = await violations(page);
    assert.ok(found.length === 0, `${scheme}:\n${found.join("\n")}`);
  }
  assert.deepEqual(page.errors.splice(0), []);
}

const written = builtPages(OUTPUT).filter((path) => process.env.ALL || !path.startsWith("api/"));
for (const path of new Set([...written, ...TYPEDOC, ...RUSTDOC])) {
  test(`${path} is accessible, light and dark`, async () => {
    await visit(path, WIDE);
    await assertAccessible();
  });
}

test("on a narrow screen the page fits and is accessible, and so is its menu", async () => {
  await visit("docs/queues.html", NARROW);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  await assertAccessible();
  await page.click(".VPLocalNav .menu");
  await page.waitForSelector(".VPSidebar.open");
  await assertAccessible();
});

test("search finds written and generated pages, and is accessible", async () => {
  await visit("docs/testing.html", WIDE);
  await page.click("#local-search button");
  await page.locator("#localsearch-input").fill("dedupeWindow");
  await page.waitForSelector('.result[href*="/api/"]');
  const result = '.result[href$="queues.html#deduplication"]';
  await page.waitForSelector(result);
  await assertAccessible();
  await page.locator(result).click();
  await page.waitForSelector("main #deduplication");
});

test("a link to a missing file or anchor is noticed", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "pocket-broker-site-"));
  context.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "index.html"), '<a id="here" href="/#here"></a><a href="#gone"></a><a href="gone.html"></a>');
  assert.deepEqual(deadLinks(folder), ["index.html: #gone", "index.html: gone.html"]);
});

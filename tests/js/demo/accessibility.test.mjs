/** axe-core on the inspector and the demo pages, light and dark. Chromium only: its driver can switch the colour scheme. */
import assert from "node:assert/strict";
import { violations } from "../support/axe.mjs";
import { resize } from "../support/browsers.mjs";
import { driver, inspect, inspectorTests, openShop, VIEWS } from "../support/inspector.mjs";
import { press, until } from "../support/on-page.mjs";
import { orderServer } from "../support/orders.mjs";

const orders = orderServer();
process.once("exit", orders.close);
const { onPage, opened } = inspectorTests(orders.handle);

async function audit(page, what) {
  for (const scheme of ["light", "dark"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }, { name: "prefers-reduced-motion", value: "reduce" }]);
    assert.deepEqual(await violations(page), [], `${what}, ${scheme}`);
  }
}

for (const width of [1280, 360]) {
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
}

for (const path of ["index.html", "tabs.html", "later.html", "orders.html"]) {
  onPage(`${path} in use, and its link to the inspector`, async (page) => {
    await page.goto(new URL(path, page.url()).href);
    await until(page, () => Object.values(document.documentElement.dataset).includes("done"));
    const log = await page.$eval("#log", (list) => list.textContent);
    await press(page, "form button[type=submit]");
    await until(page, (before) => document.querySelector("#log").textContent !== before, log);
    await audit(page, path);

    await page.goto(await page.$eval("a[href*=inspector]", (link) => link.href));
    await opened(page);
    await (await driver(page)).says(".figures", /Ready/);
  });
}

onPage("the list of brokers", async (page) => {
  await openShop(page);
  await page.reload();
  await opened(page);
  await audit(page, "the list");
});

// docs/tutorial.md, as a reader follows it: the project is made of the page's blocks, and runs in Vite's dev server.
// SCREENSHOTS=folder saves a picture of each thing that the reader sees.
import assert from "node:assert/strict";
import { rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { test } from "node:test";
import { blocks, read } from "../js/support/code-blocks.mjs";
import { open } from "./support/browser.mjs";
import { project, start, VITE } from "./support/project.mjs";

const TUTORIAL = read("docs/tutorial.md");
const code = Object.fromEntries(
  blocks(TUTORIAL).map(({ marker, code }) => [basename(/^from: (\S+),/.exec(marker)[1]), code]),
);
const FILES = ["package.json", "vite.config.js", "index.html", "main.js"];

/** The texts in bold of each numbered step, in their order. */
const PROMISED = TUTORIAL.split(/^## /m)
  .filter((section) => /^\d/.test(section))
  .map((section) => [...section.matchAll(/\*\*(.+?)\*\*/g)].map(([, text]) => text));

/**
 * Does steps 1 to 3. git.test.mjs runs the page's install command, which takes minutes; the tarball has the same files.
 * @param {import("node:test").TestContext} t
 */
async function setUp(t) {
  assert.deepEqual(Object.keys(code).sort(), [...FILES, "install.sh", "start.sh"].sort());
  const folder = await project();
  for (const name of FILES) await writeFile(join(folder, name), code[name]);
  // Without npm in between, which would leave Vite running when it is killed.
  const { scripts, devDependencies } = JSON.parse(code["package.json"]);
  assert.equal(scripts[/^npm run (\w+)\n$/.exec(code["start.sh"])[1]], "vite");
  const { url } = await start(t, folder, `"${VITE[/\d+/.exec(devDependencies.vite)[0]]}" --host 127.0.0.1 --port 0`);

  let loads = 0;
  const page = await open(t, url, {
    allow: [/\/api\/orders.*(422|net::ERR_)|(422|net::ERR_).*\/api\/orders/],
    before: (tab) =>
      tab.on("load", () => {
        loads += 1;
      }),
  });
  const press = (label) => page.locator(`button::-p-text(${label})`).click();
  return {
    page,
    press,
    loads: () => loads,
    create: (name) => writeFile(join(folder, name), ""),
    remove: (name) => rm(join(folder, name)),
    async save(dish) {
      await page.type("input", dish);
      await press("Save");
    },
    /** Waits until each text is a whole line of the page, apart from the line's buttons. */
    shows: (...texts) =>
      page
        .waitForFunction(
          (wanted) => {
            const lines = [...document.querySelectorAll("p, li")].map((line) => line.firstChild?.textContent);
            return wanted.every((text) => lines.includes(text));
          },
          { polling: "mutation", timeout: 90_000 },
          texts,
        )
        .catch(async (cause) => {
          throw new Error(
            `Expected ${JSON.stringify(texts)}, but the page says:\n${await page.evaluate(() => document.body.textContent)}`,
            { cause },
          );
        })
        .finally(page.check),
  };
}

test("a reader who follows the tutorial sees every text that it promises", async (t) => {
  const { page, press, loads, create, remove, save, shows } = await setUp(t);
  const seen = PROMISED.map(() => []);
  async function sees(step, ...texts) {
    await shows(...texts);
    seen[step - 1].push(...texts);
    if (process.env.SCREENSHOTS)
      await page.screenshot({ path: join(process.env.SCREENSHOTS, `${step}-${seen[step - 1].length}.png`) });
  }
  const field = () => page.$eval("input", ({ value }) => value);
  const REFUSED = "cake was refused. We are sold out.";

  await sees(3, "On the server: nothing", "Unsent: 0");

  await save("soup");
  await sees(4, "The order for soup was saved.", "On the server: soup");

  await page.setOfflineMode(true);
  await save("tea");
  await sees(5, "The order for tea was queued.", "The server can't be reached.", "Unsent: 1", "tea is waiting.");
  await page.setOfflineMode(false);
  await sees(5, "Unsent: 0", "On the server: soup, tea");

  await create("api-down.txt");
  await save("bread");
  await sees(6, "Unsent: 1", "bread is waiting.");
  await page.reload();
  await sees(6, "bread is waiting.");
  await remove("api-down.txt");
  await sees(6, "Unsent: 0", "On the server: soup, tea, bread");

  await create("sold-out.txt");
  await save("cake");
  await sees(7, "Not saved. We are sold out.", "Unsent: 0");
  assert.equal(await field(), "cake");

  await page.setOfflineMode(true);
  await press("Save");
  await sees(7, "The order for cake was queued.", "cake is waiting.");
  assert.equal(await field(), "");
  await page.setOfflineMode(false);
  await sees(7, REFUSED);
  await page.reload();
  await sees(7, "Unsent: 1", REFUSED);

  // The text is the same before and after this retry, so only a new list item shows that it has ended.
  const item = await page.$("li");
  await Promise.all([page.waitForResponse((response) => response.status() === 422), press("Retry")]);
  await page.waitForFunction((old) => !old.isConnected, { polling: "mutation" }, item);
  await shows(REFUSED);
  await remove("sold-out.txt");
  await press("Retry");
  await sees(7, "Unsent: 0", "On the server: soup, tea, bread, cake");

  assert.deepEqual(seen, PROMISED);
  assert.equal(loads(), 3, "Vite reloaded the page by itself");
  await page.close();
});

test("the tutorial's app shows markup as text, discards a refused order, and stores a repeated order once", async (t) => {
  const { page, press, create, remove, save, shows } = await setUp(t);
  await shows("Unsent: 0");
  await create("sold-out.txt");
  await page.setOfflineMode(true);
  await save("<b>pie</b>");
  await shows("The order for <b>pie</b> was queued.", "<b>pie</b> is waiting.");
  await page.setOfflineMode(false);
  await shows("<b>pie</b> was refused. We are sold out.");

  await remove("sold-out.txt");
  const [request] = await Promise.all([page.waitForRequest((each) => each.method() === "POST"), save("<i>tea</i>")]);
  await shows("On the server: <i>tea</i>", "Unsent: 1");
  const headers = { "Idempotency-Key": request.headers()["idempotency-key"] };
  const repeat = await fetch(request.url(), { method: "POST", headers, body: JSON.stringify({ dish: "again" }) });
  assert.deepEqual([repeat.status, await repeat.json()], [201, { dish: "<i>tea</i>" }]);

  await press("Discard");
  await shows("Unsent: 0");
  assert.deepEqual(await (await fetch(request.url())).json(), [{ dish: "<i>tea</i>" }]);
  await page.close();
});

test("the manual's index names every entry of the package that has code", () => {
  const entries = Object.keys(JSON.parse(read("package.json")).exports).filter(
    (entry) => !["./wasm", "./package.json"].includes(entry),
  );
  const named = read("docs/README.md")
    .match(/(?<=`pocket-broker)[\w/-]*(?=`)/g)
    .map((path) => `.${path}`);
  assert.deepEqual(new Set(named), new Set(entries));
});

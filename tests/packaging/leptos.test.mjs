// examples/leptos with the commands of its README, and in Chromium over a faulty link.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, request as forward } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { host, open } from "./support/browser.mjs";
import { packed, run, start } from "./support/project.mjs";
import { doubleClick, holdTimeouts } from "./support/user.mjs";

const APP = join(ROOT, "examples/leptos");
const README = await readFile(join(APP, "README.md"), "utf8");

function runFromReadme(command) {
  assert.ok(README.includes(command), command);
  return run(APP, `${command} --locked`);
}

await runFromReadme("wasm-pack build --dev --target web --out-dir dist");

/**
 * Opens the app through a proxy. `link.fault(response, pass)` takes over the posts, and `link.keys` collects their idempotency keys.
 * `cooked()` gives the dishes that the server has accepted.
 */
async function openApp(t, options) {
  const server = await start(t, APP, "env PORT=0 node server.mjs");
  const npm = await host(t, APP, { mounts: { "/pkg/": (await packed()).root } });
  const link = { fault: null, keys: [] };
  const proxy = createServer((request, response) => {
    const { url: path, method, headers } = request;
    const pass = (onReply) =>
      request
        .pipe(forward(path.startsWith("/pkg/") ? npm : server.url, { path, method, headers, agent: false }, onReply))
        .on("error", () => response.destroy());
    if (method === "POST") link.keys.push(headers["idempotency-key"]);
    if (method === "POST" && link.fault) link.fault(response, pass);
    else pass((reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  const page = await open(t, `http://127.0.0.1:${proxy.address().port}/`, options);
  const cooked = async () => (await (await fetch(`${server.url}api/orders`)).json()).map(({ dish }) => dish);
  return { page, link, cooked };
}

// The crate logs each order that fails.
const FAILED_POSTS = {
  allow: [/^(request:|response:|console: Failed to load resource).*\/api\/orders/, /of the queue "orders" failed/],
};
const OFFLINE = "Will retry: No connection.";
const answer = (status, body) => (response) => response.writeHead(status).end(body);
const comeOnline = (page) => page.evaluate(() => dispatchEvent(new Event("online")));
const press = (page, name) => page.locator(`button::-p-text(${name})`).click();

async function order(page, dish) {
  await page.locator("input").fill(dish);
  await press(page, "Order");
  await page.waitForFunction(() => document.querySelector("input").value === "");
}

/** Waits until the list has exactly these titles, each with its status. */
async function shows(page, expected) {
  const read = () =>
    (document.querySelector("li") || document.querySelector("[role=status]")?.textContent.trim()) &&
    [...document.querySelectorAll("li div")].map((row) => [...row.children].map((part) => part.textContent));
  const rows = Object.entries(expected);
  await page
    .waitForFunction(`JSON.stringify((${read})()) === ${JSON.stringify(JSON.stringify(rows))}`)
    .catch(async (error) => {
      page.check();
      assert.deepEqual(await page.evaluate(read), rows);
      throw error;
    });
  page.check();
}

test("orders taken offline survive a reload, and arrive in sequence", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  await shows(page, {});
  await page.setOfflineMode(true);
  await page.select("select", "7");
  await order(page, "soup");
  await order(page, "cake");
  const waiting = { "Table 7: soup": OFFLINE, "Table 7: cake": "Waiting for an earlier order of this table." };
  await shows(page, waiting);

  // The page itself needs the network.
  link.fault = (response) => response.destroy();
  await page.setOfflineMode(false);
  await page.reload();
  await shows(page, waiting);
  assert.deepEqual(await cooked(), []);

  await page.setOfflineMode(true);
  link.fault = null;
  await page.setOfflineMode(false);
  await shows(page, {});
  assert.deepEqual(await cooked(), ["soup", "cake"]);
});

test("after a lost response, and a reload during a request, the server has the order once", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  link.fault = (response, pass) => pass((reply) => reply.resume().on("end", () => response.destroy()));
  await order(page, "soup");
  await shows(page, { "Table 1: soup": OFFLINE });
  assert.deepEqual(await cooked(), ["soup"]);

  await new Promise((hanging) => {
    link.fault = hanging;
  });
  await shows(page, { "Table 1: soup": "Sending…" });
  link.fault = null;
  await page.reload();
  await shows(page, {});
  assert.deepEqual(await cooked(), ["soup"]);
  assert.ok(link.keys.length >= 3);
  assert.equal(new Set(link.keys).size, 1);
});

test("an order is still sent after twenty reloads during its requests", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  const hang = () =>
    new Promise((hanging) => {
      link.fault = hanging;
    });
  await Promise.all([hang(), order(page, "soup")]);
  for (let reloads = 0; reloads < 20; reloads += 1) await Promise.all([hang(), page.reload()]);
  link.fault = null;
  await page.reload();
  await shows(page, {});
  assert.deepEqual(await cooked(), ["soup"]);
});

test("a login page, a 503 and a response that breaks off are retried", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  link.fault = answer(200, "<h1>Welcome to our Wi-Fi</h1>");
  await order(page, "soup");
  await shows(page, { "Table 1: soup": "Will retry: Unexpected reply (200). Does the Wi-Fi need a login?" });
  for (const [fault, list] of [
    [answer(503), { "Table 1: soup": "Will retry: The server is unavailable (503)." }],
    [(response) => response.writeHead(201).write("{", () => response.destroy()), { "Table 1: soup": OFFLINE }],
    [null, {}],
  ]) {
    link.fault = fault;
    await comeOnline(page);
    await shows(page, list);
  }
  assert.deepEqual(await cooked(), ["soup"]);
});

test("a request that hangs holds up no other table, times out and is retried", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  const endTimeouts = await holdTimeouts(page);
  await Promise.all([
    new Promise((hanging) => {
      link.fault = hanging;
    }),
    order(page, "soup"),
  ]);
  await page.select("select", "2");
  await Promise.all([
    new Promise((hanging) => {
      link.fault = hanging;
    }),
    order(page, "tea"),
  ]);
  await shows(page, { "Table 1: soup": "Sending…", "Table 2: tea": "Sending…" });

  link.fault = endTimeouts;
  await link.fault();
  const late = "Will retry: The server took too long.";
  await shows(page, { "Table 1: soup": late, "Table 2: tea": late });
  link.fault = null;
  await comeOnline(page);
  await shows(page, {});
  assert.deepEqual((await cooked()).sort(), ["soup", "tea"]);
});

test("after a 422, an order waits for Retry or Discard, and the later ones of its table wait for it", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  link.fault = answer(422, '{"error":"The kitchen is closed."}');
  await order(page, "soup");
  await shows(page, { "Table 1: soup": "Refused: The kitchen is closed." });
  link.fault = null;
  await press(page, "Retry");
  await shows(page, {});
  assert.deepEqual(link.keys, [link.keys[0], link.keys[0]]);

  await order(page, "lobster");
  await order(page, "cake");
  await page.reload();
  await shows(page, {
    "Table 1: lobster": "Refused: The lobster is sold out.",
    "Table 1: cake": "Waiting for an earlier order of this table.",
  });
  await press(page, "Discard");
  await shows(page, {});
  assert.deepEqual(await cooked(), ["soup", "cake"]);
});

test("a double click discards one order", async (t) => {
  const { page, link, cooked } = await openApp(t, FAILED_POSTS);
  const refused = "Refused: The kitchen is closed.";
  link.fault = answer(422, '{"error":"The kitchen is closed."}');
  await order(page, "soup");
  await page.select("select", "2");
  await order(page, "cake");
  await shows(page, { "Table 1: soup": refused, "Table 2: cake": refused });
  await doubleClick(page, "button::-p-text(Discard)", () => shows(page, { "Table 2: cake": refused }));
  link.fault = null;
  await press(page, "Retry");
  await shows(page, {});
  assert.deepEqual(await cooked(), ["cake"]);
});

test("a refused order's buttons keep their place while an earlier order is sent", async (t) => {
  const { page, link } = await openApp(t, FAILED_POSTS);
  const held = new Promise((resolve) => {
    link.fault = (response, pass) => resolve(() => pass((reply) => reply.pipe(response.writeHead(reply.statusCode))));
  });
  await order(page, "soup");
  const sendSoup = await held;
  link.fault = null;
  await page.select("select", "2");
  await order(page, "lobster");
  const refused = { "Table 2: lobster": "Refused: The lobster is sold out." };
  await shows(page, { "Table 1: soup": "Sending…", ...refused });
  const place = () => page.$eval(".refused button", (button) => button.getBoundingClientRect().top);
  const before = await place();
  sendSoup();
  await shows(page, refused);
  assert.equal(await place(), before);
});

test("the form keeps an order that was not stored, and a double submit stores it once", async (t) => {
  const { page, cooked } = await openApp(t);
  await shows(page, {});
  const makeRoom = await page.evaluateHandle(() => {
    const { add, put } = IDBObjectStore.prototype;
    const full = () => {
      throw new DOMException("The disk is full.", "QuotaExceededError");
    };
    Object.assign(IDBObjectStore.prototype, { add: full, put: full });
    return () => {
      Object.assign(IDBObjectStore.prototype, { add, put });
    };
  });
  await page.locator("input").fill("soup");
  await press(page, "Order");
  await page.waitForSelector("[role=alert]::-p-text(The order was not saved.)");
  assert.equal(await page.$eval("input", (input) => input.value), "soup");

  await makeRoom.evaluate((call) => call());
  await page.$eval("form", (form) => {
    form.requestSubmit();
    form.requestSubmit();
  });
  await page.waitForSelector("[role=alert]", { hidden: true });
  // After a reload, an empty list is not one from before the commit.
  await page.reload();
  await shows(page, {});
  assert.deepEqual(await cooked(), ["soup"]);
});

test("the page says so if the storage can't be opened", async (t) => {
  const before = (page) =>
    page.evaluateOnNewDocument(() => {
      IDBFactory.prototype.open = () => {
        throw new DOMException("Access is denied.", "SecurityError");
      };
    });
  const { page } = await openApp(t, { before });
  const alert = await page.waitForSelector("[role=alert]");
  assert.match(await alert.evaluate((element) => element.textContent), /^Orders can't be stored\. \S/);
  page.check();
});

test("the app hears JavaScript in another tab, sends its order and lists the one that it can't read", async (t) => {
  const { page, cooked } = await openApp(t, { allow: [/The body can't be read/] });
  await shows(page, {});
  const js = await openPage(page.browserContext(), `${page.url()}pkg/package.json`, { allow: ["favicon.ico"] });
  await js.evaluate(async () => {
    const broker = await (await import("/pkg/dist/index.js")).openBroker("restaurant");
    await broker.enqueue("orders", { table: 3, dish: "bread" });
    await broker.enqueue("orders", { table: "three", dish: "butter" });
  });
  await js.close();
  const row = await page.waitForSelector(".refused");
  assert.match(await row.evaluate((element) => element.textContent), /^Unreadable orderRefused: .*table: invalid type/);
  assert.deepEqual(await cooked(), ["bread"]);
  page.check();
});

test("the app's native tests pass", async () => {
  assert.match((await runFromReadme("cargo test")).stdout, /test result: ok\. 2 passed/);
});

test("the app's browser test passes", async () => {
  assert.match((await runFromReadme("wasm-pack test --headless --chrome")).stdout, /test result: ok\. 1 passed/);
});

// examples/nats with a real nats-server. packaging/readme.check.mjs runs `make nats` itself. NATS_SERVER selects another server.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { appendFile, mkdtemp, readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { decode } from "@nats-io/jwt";
import { permissions } from "../../examples/nats/server/permissions.js";
import { WEBSOCKET_ERRORS } from "../js/support/nats.mjs";
import { MARKUP, press, shows, showsMarkupAsText } from "../js/support/on-page.mjs";
import { open } from "../packaging/support/browser.mjs";
import { clickDuring, doubleClick } from "../packaging/support/user.mjs";
import { project, run, start } from "./support/project.mjs";

/** @import { TestContext } from "node:test" */
/** @import { Server } from "node:net" */

const LIMIT = { timeout: 120_000 };
const folder = await project("../../examples/nats");
await run(folder, "tsc");
await appendFile(join(folder, "src/kitchen.ts"), "Object.assign(window, { openBroker });");

const newData = () => mkdtemp(join(folder, "data-"));

/** @type {(variables: Record<string, string | number>) => string} */
const command = (variables) =>
  `env ${Object.entries(variables)
    .map(([name, value]) => `${name}="${value}"`)
    .join(" ")} node start.js`;

/**
 * SIGINT, as from Ctrl-C, lets the example end its nats-server.
 * @param {TestContext} t
 * @param {Record<string, string | number>} variables
 */
const startExample = (t, variables) => start(t, folder, command(variables), "SIGINT");

/** @type {(port: number | string) => Promise<Server>} */
async function listen(port) {
  const server = createServer().listen(Number(port), "127.0.0.1");
  await once(server, "listening");
  return server;
}

/** @type {(server: Server) => Promise<unknown>} */
const close = (server) => once(server.close(), "close");

/**
 * A free port whose successor is free too, because the example takes both.
 * @type {() => Promise<number>}
 */
async function freePorts() {
  const first = await listen(0);
  const { port } = first.address();
  const isFree = await listen(port + 1)
    .then(close)
    .catch(() => false);
  await close(first);
  return isFree ? port : freePorts();
}

/** @type {(url: string, account: string, id: string) => Promise<Response>} */
const ask = (url, account, id) =>
  fetch(`${url}api/credentials/${id}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${account}`, Connection: "close" },
  });

/**
 * Opens one of the pages with storage of its own.
 * @param {TestContext} t
 * @param {string} url
 * @param {(page: import("puppeteer-core").Page) => Promise<void>} [before]
 */
async function device(t, url, before) {
  const page = await open(t, url, { allow: [...WEBSOCKET_ERRORS, "/api/credentials/"], before });
  const states = (selector) => () => page.$$eval(selector, (all) => all.map(({ dataset }) => dataset.state));
  return {
    page,
    connection: (state) => shows(states("#connection"), [state]),
    orders: (...expected) => shows(states("li:not([inert] *)"), expected),
    getsCredentials: () =>
      page.waitForResponse((response) => response.url().includes("/api/credentials/") && response.ok(), LIMIT),
    markReady: () => press(page, "li button"),
    async order(dishes) {
      await page.waitForSelector("form:has(input:read-write) button:enabled");
      await page.type("#dishes", `${dishes}\n`);
    },
  };
}

/** Counts the answers that the kitchen has retained. */
const storedAnswers = (page) =>
  page.evaluate(async () => {
    const broker = await globalThis.openBroker("kitchen-1");
    const rows = await broker.select("kitchen").toArray();
    return rows.filter(({ messageTypeName }) => messageTypeName === "Ready").length;
  });

test("a basket goes from the device over the server to the kitchen, which answers each order", LIMIT, async (t) => {
  const { url } = await startExample(t, { PORT: 0, DATA: await newData() });
  let isServiceDown = true;
  const customer = await device(t, url, async (page) => {
    await page.setRequestInterception(true);
    page.on("request", (request) =>
      isServiceDown && request.url().includes("/api/") ? request.abort() : request.continue(),
    );
  });
  await customer.connection("closed");
  await customer.order(`soup, ${MARKUP}`);
  await customer.orders("device", "device");

  isServiceDown = false;
  await customer.orders("server", "server");
  await customer.page.reload();
  await customer.orders("server", "server");

  const kitchen = await device(t, `${url}kitchen.html`);
  await kitchen.orders("kitchen", "kitchen");
  await customer.orders("kitchen", "kitchen");
  for (const { page } of [customer, kitchen]) await showsMarkupAsText(page, "#baskets");
  await kitchen.markReady();
  await customer.orders("ready", "kitchen");
  await kitchen.orders("ready", "kitchen");
  await kitchen.markReady();
  await customer.orders("ready", "ready");

  await press(customer.page, "section header button");
  for (const { orders, page } of [customer, kitchen]) {
    await orders();
    page.check();
  }
});

test("a click counts while orders arrive, a double click acts once, and a blank order is refused", LIMIT, async (t) => {
  const { url } = await startExample(t, { PORT: 0, DATA: await newData() });
  const kitchen = await device(t, `${url}kitchen.html`);
  const customer = await device(t, url);
  await customer.order("soup");
  await kitchen.orders("kitchen");
  await clickDuring(kitchen.page, "li button", async () => {
    await customer.order("tea");
    await kitchen.orders("kitchen", "kitchen");
  });
  await kitchen.orders("ready", "kitchen");
  await kitchen.page.keyboard.press("Tab");
  await kitchen.page.keyboard.press("Enter");
  await customer.orders("ready", "ready");

  await doubleClick(customer.page, "section button", () => customer.orders("ready"));
  await customer.page.type("#dishes", "cake");
  await doubleClick(customer.page, "form button", () => customer.orders("kitchen", "ready"));
  assert.ok(await customer.page.$("form button:focus"));
  await clickDuring(customer.page, "section button", async () => {
    await kitchen.markReady();
    await customer.orders("ready", "ready");
  });
  await customer.orders("ready");

  await customer.order(" , ");
  assert.ok(await customer.page.$("#dishes:invalid"));
  for (const { page } of [customer, kitchen]) page.check();
});

test("a cleared basket keeps its place until the pointer leaves, and two presses answer once", LIMIT, async (t) => {
  const { url } = await startExample(t, { PORT: 0, DATA: await newData() });
  const kitchen = await device(t, `${url}kitchen.html`);
  const customer = await device(t, url);
  await customer.order("soup");
  await kitchen.orders("kitchen");
  await kitchen.markReady();
  await customer.order("tea, cake");
  await customer.orders("kitchen", "kitchen", "ready");
  await clickDuring(kitchen.page, "li button", async () => {
    await press(customer.page, "section header button");
    await kitchen.orders("kitchen", "kitchen");
  });
  await customer.orders("ready", "kitchen");
  await kitchen.page.hover("h1");
  await kitchen.page.waitForSelector("[inert]", { hidden: true });

  // As Enter twice does, before the page is drawn again.
  await kitchen.page.$eval("li button", (button) => {
    button.click();
    button.click();
  });
  await customer.orders("ready", "ready");
  assert.equal(await storedAnswers(kitchen.page), 2);
  for (const { page } of [customer, kitchen]) page.check();
});

test("the pages replace their route after a closed connection, and a restart keeps the streams", LIMIT, async (t) => {
  const variables = { PORT: await freePorts(), DATA: await newData() };
  const first = await startExample(t, { ...variables, CREDENTIALS_SECONDS: 3 });
  const kitchen = await device(t, `${first.url}kitchen.html`);
  const customer = await device(t, first.url);
  for (const { connection } of [kitchen, customer]) await connection("connected");
  // A page asks again only after its connection has closed, here because the credentials have expired.
  await Promise.all([kitchen.getsCredentials(), customer.getsCredentials()]);

  await first.stop();
  await customer.order("soup");
  await customer.orders("device");
  const renewed = Promise.all([kitchen.getsCredentials(), customer.getsCredentials()]);
  const second = await startExample(t, variables);
  await renewed;
  await kitchen.orders("kitchen");
  await kitchen.markReady();
  await customer.orders("ready");

  for (const { page } of [customer, kitchen]) page.check();
  await kitchen.page.close();
  await customer.order("tea");
  await customer.orders("server", "ready");
  await customer.page.close();
  await second.stop();
  const { url } = await startExample(t, variables);
  await (await device(t, `${url}kitchen.html?account=kitchen-2`)).orders("kitchen");
});

test("an open page resends its orders to a server whose data folder was replaced", LIMIT, async (t) => {
  const PORT = await freePorts();
  const first = await startExample(t, { PORT, DATA: await newData() });
  const customer = await device(t, first.url);
  await customer.order("soup, tea");
  await customer.orders("server", "server");

  await first.stop();
  // The new folder has new keys, so the server refuses the old credentials.
  const renewed = customer.getsCredentials();
  const { url } = await startExample(t, { PORT, DATA: await newData() });
  await renewed;
  await (await device(t, `${url}kitchen.html`)).orders("kitchen", "kitchen");
  await customer.orders("kitchen", "kitchen");
});

test("a kitchen whose account may serve twelve services with long names gets its orders", LIMIT, async (t) => {
  const others = Array.from({ length: 11 }, (_, index) => String(index).padStart(128, "Station"));
  const file = join(folder, "server/credentials.js");
  const source = await readFile(file, "utf8");
  const edited = source.replace('["Kitchen"]', JSON.stringify([...others, "Kitchen"]));
  assert.notEqual(edited, source);
  await writeFile(file, edited);
  t.after(() => writeFile(file, source));

  const { url } = await startExample(t, { PORT: 0, DATA: await newData() });
  const kitchen = await device(t, `${url}kitchen.html`);
  await kitchen.connection("connected");
  await (await device(t, url)).order("soup");
  await kitchen.orders("kitchen");
});

test("an instance id stays with the account that registered it, and only kitchens may serve", LIMIT, async (t) => {
  const variables = { PORT: 0, DATA: await newData() };
  const [customerId, kitchenId] = [randomUUID(), randomUUID()];
  const first = await startExample(t, variables);
  let nats;
  for (const [account, id, services] of [
    ["customer-1", customerId, []],
    ["kitchen-1", kitchenId, ["Kitchen"]],
  ]) {
    const { jwt, server } = await (await ask(first.url, account, id)).json();
    const { pub, sub } = decode(jwt).nats;
    assert.deepEqual({ publish: pub, subscribe: sub }, permissions(id, services));
    nats = new URL(server);
  }
  assert.equal(nats.hostname, "127.0.0.1");
  assert.equal((await ask(first.url, "customer-2", customerId)).status, 403);
  await first.stop();
  // The port is free again, so no nats-server is left.
  await close(await listen(nats.port));

  const { url } = await startExample(t, variables);
  for (const [account, id, status] of [
    ["customer-2", customerId, 403],
    ["customer-1", kitchenId, 403],
    ["kitchen-2", kitchenId, 403],
    ["customer-1", customerId, 200],
    ["unknown", randomUUID(), 401],
    ["customer-2", customerId.toUpperCase(), 400],
    ["customer-2", "*", 400],
    ["customer-2", `${randomUUID()}.x`, 400],
  ]) {
    assert.equal((await ask(url, account, id)).status, status, `${account} asks for ${id}`);
  }
});

test("the example does not start on a busy port or without nats-server, and names the cause", LIMIT, async () => {
  const [PORT, DATA] = [await freePorts(), await newData()];
  for (const port of [PORT, PORT + 1]) {
    const other = await listen(port);
    const starting = run(folder, command({ PORT, DATA })).finally(() => close(other));
    await assert.rejects(starting, new RegExp(`${port}\\b.*already in use`));
  }
  await assert.rejects(run(folder, command({ PORT, DATA, NATS_SERVER: "./absent" })), /absent was not found/);
});

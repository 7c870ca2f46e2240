// docs/recipes/tanstack-query.md, with React and TanStack Query in a Vite build.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { before, test } from "node:test";
import express from "express";
import { open } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

let folder;
before(async () => {
  folder = await project("fixtures/tanstack-query");
  await run(folder, "vite build");
});

/** The app and its API. `api.isDown` fails only POSTs. With `api.holdsLists`, a GET emits "list" with the function that answers it. */
async function setUp(t) {
  const api = Object.assign(new EventEmitter(), {
    todos: [{ id: "0", text: "bread" }],
    keys: new Set(),
    isDown: false,
    losesAnswers: false,
    holdsLists: false,
  });
  const applied = new Set();
  const app = express().use(express.static(join(folder, "dist")), express.json());
  app.get("/api/todos", (_, response) => {
    const list = [...api.todos];
    const answer = () => response.set("Cache-Control", "no-store").json(list);
    if (api.holdsLists) api.emit("list", answer);
    else answer();
  });
  app.post("/api/todos", (request, response) => {
    const key = request.get("Idempotency-Key");
    api.keys.add(key);
    if (api.isDown) return response.sendStatus(503);
    if (request.body.text === "spam") return response.status(422).type("text").send("No spam.");
    if (!applied.has(key)) api.todos.push(request.body);
    applied.add(key);
    response.sendStatus(api.losesAnswers ? 502 : 201);
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  const page = await open(t, `http://127.0.0.1:${server.address().port}/`, {
    allow: ["/api/todos", "favicon", "No spam."],
  });
  await shows(page, "bread");
  return { api, page };
}

const shows = (page, text) =>
  page.waitForFunction(
    (wanted) => [...document.querySelectorAll("li")].map((item) => item.textContent).join() === wanted,
    {},
    text,
  );
const stored = (page, count) =>
  page.waitForFunction(
    async (wanted) => (await globalThis.broker.pending("add").toArray()).length === wanted,
    {},
    count,
  );
const settled = (page) =>
  page.waitForFunction(() => globalThis.client.isMutating() + globalThis.client.isFetching() === 0);
const refetch = (page) => page.evaluate(() => globalThis.client.refetchQueries());
const alertOf = async (page) => (await page.waitForSelector("[role=alert]")).evaluate((element) => element.textContent);
const textsOf = (api) => api.todos.map(({ text }) => text);

/** Ends the back-off of a request that has failed, unless its own timer was first. */
const retry = (page) =>
  page.waitForFunction(async () => {
    await globalThis.broker.retryNow("add", { state: "retrying" });
    return globalThis.client.isMutating() === 0;
  });

async function add(page, text) {
  await page.type("input", `${text}\n`);
  await page.waitForFunction(() => document.querySelector("input").value === "");
}

/** Resolves with a function that gives the items removed from the list since. */
async function watchRemovals(page) {
  const removed = await page.evaluateHandle(() => {
    const texts = [];
    const note = (records) =>
      texts.push(...records.flatMap(({ removedNodes }) => [...removedNodes].map((node) => node.textContent)));
    new MutationObserver(note).observe(document.querySelector("ul"), { childList: true });
    return texts;
  });
  return () => removed.jsonValue();
}

test("offline, mutations are stored and shown; online, they arrive in order and never leave the list", async (t) => {
  const { api, page } = await setUp(t);
  const removed = await watchRemovals(page);
  await page.setOfflineMode(true);
  await page.waitForFunction(() => !navigator.onLine);
  await add(page, "milk");
  await add(page, "eggs");
  await stored(page, 2);
  await shows(page, "bread,milk,eggs");
  assert.equal(await page.evaluate(() => globalThis.client.isMutating()), 2);

  await page.setOfflineMode(false);
  await settled(page);
  await shows(page, "bread,milk,eggs");
  assert.deepEqual(textsOf(api), ["bread", "milk", "eggs"]);
  assert.deepEqual(await removed(), []);
  await page.close();
});

test("a refetch neither wipes a waiting todo nor doubles one whose answer was lost", async (t) => {
  const { api, page } = await setUp(t);
  api.isDown = true;
  await add(page, "milk");
  api.todos.push({ id: "1", text: "tea" });
  await refetch(page);
  await shows(page, "bread,tea,milk");

  Object.assign(api, { isDown: false, losesAnswers: true });
  await page.waitForFunction(async () => (await globalThis.broker.pending("add").first())?.lastError?.includes("502"));
  api.todos.push({ id: "2", text: "jam" });
  await refetch(page);
  await shows(page, "bread,tea,milk,jam");

  api.losesAnswers = false;
  await retry(page);
  assert.deepEqual(textsOf(api), ["bread", "tea", "milk", "jam"]);
  assert.equal(api.keys.size, 1);
  await page.close();
});

test("a refusal removes only its todo, is sent once, and is shown after each reload until it is cancelled", async (t) => {
  const { api, page } = await setUp(t);
  await page.setOfflineMode(true);
  await add(page, "spam");
  await add(page, "milk");
  await shows(page, "bread,spam,milk");
  await page.setOfflineMode(false);
  assert.match(await alertOf(page), /^spam: .*422.*No spam\./);
  await settled(page);
  await shows(page, "bread,milk");

  await page.reload();
  assert.match(await alertOf(page), /^spam: .*422.*No spam\./);
  await page.evaluate(() => globalThis.broker.cancel("add", { state: "failed" }));
  await page.reload();
  await shows(page, "bread,milk");
  assert.equal(await page.evaluate(() => globalThis.client.getMutationCache().getAll().length), 0);
  assert.equal(api.keys.size, 2);
  await page.close();
});

test("after a reload a waiting todo is shown, and is sent once; a list fetched before that does not wipe it", async (t) => {
  const { api, page } = await setUp(t);
  api.isDown = true;
  await add(page, "milk");
  await stored(page, 1);

  api.holdsLists = true;
  const listing = once(api, "list");
  await page.reload();
  const [answerWithOldList] = await listing;
  await shows(page, "milk");

  Object.assign(api, { isDown: false, holdsLists: false });
  await retry(page);
  answerWithOldList();
  await settled(page);
  await shows(page, "bread,milk");
  assert.deepEqual(textsOf(api), ["bread", "milk"]);
  assert.equal(api.keys.size, 1);
  await page.close();
});

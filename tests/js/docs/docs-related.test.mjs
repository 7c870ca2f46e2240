/** `remove` and `correct` of docs/recipes/related-records.md, taken from the page, against a server that loses answers. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch } from "../support/browsers.mjs";
import { plan, read } from "../support/code-blocks.mjs";
import { runExample } from "../support/example.mjs";

const [{ code: RECIPE }] = plan(read("docs/recipes/related-records.md")).programs;

let browser;
before(async () => {
  browser = await launch(process.env.BROWSER || "chromium");
});
after(() => browser?.close());

/** In the page: a server that remembers idempotency keys. `fault` is "lost", or the status that a gateway answers with. */
function mockServer() {
  const server = { rows: new Map(), applied: [], fault: undefined };
  const ids = new Map();
  globalThis.fetch = async (url, { method, headers, body }) => {
    const { fault } = server;
    if (typeof fault === "number") return new Response(null, { status: fault });
    const key = new Headers(headers).get("Idempotency-Key");
    if (!ids.has(key)) {
      const id = method === "POST" ? ids.size : Number(url.split("/").pop());
      if (method !== "DELETE") server.rows.set(id, await new Response(body).text());
      server.applied.push(`${method} ${server.rows.get(id)}`);
      if (method === "DELETE") server.rows.delete(id);
      ids.set(key, id);
    }
    if (fault) throw new TypeError("Failed to fetch");
    return Response.json({ id: ids.get(key) });
  };
  return server;
}

/** In the page: runs `steps`, sends what is left, and returns what the server has applied. */
async function play(steps, server, { broker, watch, ...recipe }) {
  async function until(isReached) {
    for await (const rows of watch(broker, (views) => views.pending("changes").toArray())) if (isReached(rows)) return;
  }
  /** Starts an attempt at `key` that meets `fault`, and waits for its end. */
  async function attempt(key, fault, start = () => broker.retryNow("changes", { key })) {
    server.fault = fault;
    await start();
    const state = fault === "lost" || fault === 401 ? "retrying" : "failed";
    await until((rows) => rows.some((row) => row.key === key && row.state === state));
  }
  async function create(key, fault, parent) {
    const start = () => recipe.save(key, "POST", "/api/records", key, parent);
    return fault ? attempt(key, fault, start) : broker.outcome("changes", await start());
  }
  const remove = (key, children) => recipe.remove(key, "/api/records/:id", children);
  await broker.cancel("changes", {}); // The page leaves a failed request.
  await steps({ ...recipe, broker, server, until, attempt, create, remove });
  server.fault = undefined;
  await broker.retryNow("changes");
  await until((rows) => rows.length === 0);
  return server.applied.join(", ");
}

const CASES = [
  [
    "a delete after a lost answer",
    "POST a, DELETE a",
    async ({ create, remove }) => {
      await create("a", "lost");
      await remove("a");
    },
  ],
  [
    "a delete after a lost answer and a gateway's refusal",
    "POST b, DELETE b",
    async ({ create, attempt, remove }) => {
      await create("b", "lost");
      await attempt("b", 404);
      await remove("b");
    },
  ],
  [
    "a delete of an unsent record with an edit and a child",
    "",
    async ({ create, save, remove }) => {
      await create("c", 401);
      await save("c", "PUT", "/api/records/:id", "edit", "c");
      await save("d", "POST", "/api/records", "d", "c");
      await remove("d");
      await remove("c", ["d"]);
    },
  ],
  [
    "a delete after an outage and the server's refusal",
    "",
    async ({ server, save, until, attempt, remove }) => {
      server.fault = 503;
      await save("e", "POST", "/api/records", "e");
      await until(([row]) => row?.state === "retrying");
      await attempt("e", 422);
      await remove("e");
    },
  ],
  [
    "a delete after a refused edit",
    "POST f, DELETE f",
    async ({ server, create, attempt, save, remove }) => {
      await create("f");
      await attempt("f", 422, () => save("f", "PUT", "/api/records/:id", "edit", "f"));
      server.fault = undefined;
      await remove("f");
    },
  ],
  [
    "a delete with a child whose answer is lost",
    "POST g, POST h, DELETE h, DELETE g",
    async ({ create, remove }) => {
      await create("g");
      await create("h", "lost", "g");
      await remove("h");
      await remove("g", ["h"]);
    },
  ],
  [
    "an attempt between `pending` and `cancel`",
    "",
    async ({ broker, server, create, remove }) => {
      await create("i", 401);
      broker.cancel = async (...given) => {
        delete broker.cancel;
        server.fault = "lost";
        await broker.retryNow("changes");
        const isBlocked = async () => (await navigator.locks.query()).pending.some(({ name }) => name === "record i");
        const hasEnded = async () => (await broker.pending("changes").first()).state === "retrying";
        while (!(await isBlocked()) && !(await hasEnded()));
        return broker.cancel(...given);
      };
      await remove("i");
      // The attempt gets the lock first.
      await navigator.locks.request("record i", () => broker.pending("changes").count());
    },
  ],
  [
    "a correction of a refused POST",
    "POST right",
    async ({ server, create, correct }) => {
      await create("j", 422);
      server.fault = undefined;
      await correct("j", "POST", "/api/records", "right");
    },
  ],
  [
    "a correction of a POST that was applied",
    "POST k, rejected",
    async ({ server, create, attempt, correct }) => {
      await create("k", "lost");
      await attempt("k", 404);
      server.fault = undefined;
      await correct("k", "POST", "/api/records", "twice").catch(() => server.applied.push("rejected"));
    },
  ],
];

test("deletes and corrections leave no record behind, and create none twice", async () => {
  const plays = CASES.map(
    ([title, , steps]) =>
      `print(${JSON.stringify(`${title}:`)}, await play(${steps}, mockServer(), { broker, watch, save, remove, correct }));`,
  );
  const start = 'import { watch } from "pocket-broker"; const print = console.log; console.log = () => {};';
  assert.deepEqual(
    await runExample(browser, [start, RECIPE, mockServer, play, ...plays].join("\n"), CASES.length),
    CASES.map(([title, applied]) => `${title}: ${applied}`.trim()),
  );
});

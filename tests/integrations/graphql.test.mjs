// The GraphQL section of docs/recipes/http-clients.md, against graphql-http.
import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { before, test } from "node:test";
import express from "express";
import { buildSchema, GraphQLError } from "graphql";
import { createHandler } from "graphql-http/lib/use/express";
import { open } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

let folder;
before(async () => {
  folder = await project("fixtures/graphql");
  await run(folder, "vite build");
});

const schema = buildSchema(`
  type Note { text: String!, preview: String, author: String! }
  type Query { notes: [Note!]! }
  type Mutation { addNote(text: String!): Note }
`);
const coded = (code, message) => new GraphQLError(message, { extensions: { code } });

/** The page and its server. The resolver throws `api.error`, and `api.intercept` answers before GraphQL does. */
async function setUp(t) {
  const api = { notes: [], keys: [], statuses: [], error: undefined, intercept: undefined };
  const applied = new Map();
  const broken = () => {
    throw new Error("The field is broken.");
  };
  function addNote({ text }, { key }) {
    if (applied.has(key)) return applied.get(key);
    if (api.error) throw api.error;
    api.notes.push(text);
    return applied.set(key, { text, preview: broken, author: broken }).get(key);
  }
  const app = express().use(express.static(join(folder, "dist")));
  app.post(
    "/graphql",
    (request, response, next) => {
      api.keys.push(request.get("Idempotency-Key"));
      response.on("finish", () => api.statuses.push(response.statusCode));
      if (api.intercept) api.intercept(response);
      else next();
    },
    createHandler({ schema, rootValue: { addNote }, context: ({ raw }) => ({ key: raw.get("Idempotency-Key") }) }),
  );
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  const page = await open(t, `http://127.0.0.1:${server.address().port}/`, { allow: ["favicon", "503"] });
  await page.evaluate(async () => {
    await globalThis.started;
    globalThis.broker.addEventListener("message-failed", () => {});
  });
  return { api, page };
}

const addNote = (page, fields = "text") =>
  page.evaluate(
    (query) => globalThis.mutate(globalThis.broker, query, { text: "milk" }),
    `mutation ($text: String!) { addNote(text: $text) { ${fields} } }`,
  );
const outcomeOf = (page, messageId) =>
  page.evaluate((id) => globalThis.broker.outcome("mutations", id, { timeout: 30_000 }), messageId);
const retryNow = (page) => page.evaluate(() => globalThis.broker.retryNow("mutations"));

/** The message's row in `pending` once an attempt has ended, or null if it is done. */
const afterAttempt = (page) =>
  page.evaluate(
    () =>
      new Promise((resolve) => {
        globalThis
          .watch(globalThis.broker, (views) => views.pending("mutations").toArray())
          .subscribe((rows) => {
            if (rows && (rows.length === 0 || ["retrying", "failed"].includes(rows[0].state))) resolve(rows[0] ?? null);
          });
      }),
  );

for (const [name, fields, data, errors] of [
  ["a result without errors", "text", { addNote: { text: "milk" } }, undefined],
  ["partial data", "text preview", { addNote: { text: "milk", preview: null } }, 1],
  ["a result that a non-null field's error has nulled", "text author", { addNote: null }, 1],
]) {
  test(`${name} is done, and is in the outcome`, async (t) => {
    const { api, page } = await setUp(t);
    const { state, result } = await outcomeOf(page, await addNote(page, fields));
    assert.deepEqual([state, result.body.data, result.body.errors?.length], ["done", data, errors]);
    assert.deepEqual([api.notes, api.statuses], [["milk"], [200]]);
    await page.close();
  });
}

test("a query that the schema rejects with 200 fails", async (t) => {
  const { api, page } = await setUp(t);
  await addNote(page, "colour");
  const { state, lastError } = await afterAttempt(page);
  assert.deepEqual([state, api.statuses], ["failed", [200]]);
  assert.match(lastError, /Cannot query field .*colour/);
  await page.close();
});

test("a permanent error fails with the server's text, and retryNow sends the same key", async (t) => {
  const { api, page } = await setUp(t);
  api.error = coded("FORBIDDEN", "The notebook is locked.");
  const id = await addNote(page);
  const { state, lastError, headers, mayBeApplied } = await afterAttempt(page);
  assert.deepEqual([state, mayBeApplied, api.statuses], ["failed", true, [200]]);
  assert.match(lastError, /The notebook is locked\./);
  assert.equal(JSON.parse(headers.HttpBody).errors[0].extensions.code, "FORBIDDEN");

  api.error = undefined;
  await retryNow(page);
  assert.equal((await outcomeOf(page, id)).state, "done");
  assert.deepEqual([api.notes, api.keys], [["milk"], [id, id]]);
  await page.close();
});

for (const [name, trouble, reason] of [
  ["UNAUTHENTICATED", { error: coded("UNAUTHENTICATED", "Sign in again.") }, /Sign in again\./],
  ["INTERNAL_SERVER_ERROR", { error: coded("INTERNAL_SERVER_ERROR", "Try later.") }, /Try later\./],
  ["a resolver's exception without a code", { error: new Error("The database is away.") }, /The database is away\./],
  ["an HTML page with 200", { intercept: (response) => response.send("<h1>Hotel Wi-Fi</h1>") }, /200.*retry/],
  ["an empty 200", { intercept: (response) => response.end() }, /200.*retry/],
  ["JSON that is not a GraphQL response", { intercept: (response) => response.json({ ok: true }) }, /200.*retry/],
  ["a 503", { intercept: (response) => response.sendStatus(503) }, /answered 503 \(Service Unavailable\)\.$/],
]) {
  test(`${name} is retried with the same key, and pending says why`, async (t) => {
    const { api, page } = await setUp(t);
    Object.assign(api, trouble);
    const id = await addNote(page);
    const { state, lastError, mayBeApplied } = await afterAttempt(page);
    assert.deepEqual([state, mayBeApplied, api.notes], ["retrying", true, []]);
    assert.match(lastError, reason);

    Object.assign(api, { error: undefined, intercept: undefined });
    await retryNow(page);
    assert.equal((await outcomeOf(page, id)).state, "done");
    assert.deepEqual([api.notes, new Set(api.keys)], [["milk"], new Set([id])]);
    await page.close();
  });
}

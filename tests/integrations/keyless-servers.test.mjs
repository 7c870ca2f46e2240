// The snippets of docs/recipes/backends.md (fixtures/your-server) for PocketBase and PostgREST. The servers are stand-ins; PocketBase's client is real.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ENTRIES, LIMIT, openClient } from "./support/backends.mjs";
import { pocketBase, postgRest } from "./support/stand-ins.mjs";

const SERVERS = {
  PocketBase: {
    start: pocketBase,
    options: "pocketbase",
    table: "/api/collections/notes/records",
    row: "/",
    refused: "404",
  },
  PostgREST: { start: postgRest, options: "postgrest", table: "/notes", row: "?id=eq.", refused: "422" },
};
const JSON_BODY = { "Content-Type": "application/json" };

async function open(t, name, entry, options = SERVERS[name].options) {
  const { start, table, row } = SERVERS[name];
  const server = await start(t);
  const client = await openClient(t, server.url, entry, options, table);
  const signIn = () => client.page.evaluate((token) => globalThis.signIn(token), server.token);
  await signIn();
  const write = (method, url, note) => [url, { method, headers: JSON_BODY, body: JSON.stringify(note) }];
  return {
    server,
    client,
    signIn,
    create: (id, text) => write("POST", table, { id, text }),
    update: (id, text) => write("PATCH", table + row + id, { text }),
    remove: (id) => [table + row + id, { method: "DELETE" }],
  };
}

for (const [name, { refused }] of Object.entries(SERVERS)) {
  for (const entry of ENTRIES) {
    test(
      `${name}, ${entry}: a create, an update and a delete whose responses are lost are each applied once, and done`,
      LIMIT,
      async (t) => {
        const { server, client, create, update, remove } = await open(t, name, entry);
        server.notes.set("old", "tea");
        for (const write of [create("a", "milk"), update("a", "oat milk"), remove("old")]) {
          await client.queue([write], () => client.link.steps.push("lose"));
          assert.deepEqual(await client.settled(), []);
        }
        assert.deepEqual([[...server.notes], client.link.steps], [[["a", "oat milk"]], []]);
      },
    );

    test(
      `${name}, ${entry}: with an expired token, a create, an update and a delete wait for the next sign-in`,
      LIMIT,
      async (t) => {
        const { server, client, signIn, create, update, remove } = await open(t, name, entry);
        server.notes.set("old", "tea");
        for (const write of [create("a", "milk"), update("a", "oat milk"), remove("old")]) {
          await client.queue([write], () => {
            server.token += "0";
          });
          await client.retrying(/401|authorization token/);
          await signIn();
          assert.deepEqual(await client.settled(), []);
        }
        assert.deepEqual([...server.notes], [["a", "oat milk"]]);
      },
    );

    test(`${name}, ${entry}: an update of a missing record fails`, LIMIT, async (t) => {
      const { client, update } = await open(t, name, entry);
      await client.queue([update("missing", "milk")]);
      assert.deepEqual(
        (await client.settled()).map(({ status }) => status),
        [refused],
      );
    });
  }

  test(`${name}: the caller of a direct create that the browser has sent twice gets a success`, LIMIT, async (t) => {
    const { server, client, create } = await open(t, name, "fetch");
    client.link.steps.push("resend");
    assert.equal(await client.send(...create("a", "milk")), name === "PocketBase" ? 204 : 201);
    assert.deepEqual([...server.notes], [["a", "milk"]]);
  });
}

for (const entry of ENTRIES) {
  test(`PocketBase, ${entry}: a delete that the rules forbid fails, also as a repeat`, LIMIT, async (t) => {
    const { server, client, remove } = await open(t, "PocketBase", entry);
    server.notes.set("theirs", "tea");
    client.link.steps.push({ status: 502 });
    await client.send(...remove("theirs"));
    await client.until((rows) => rows[0]?.state === "failed");
    assert.match((await client.rows())[0].lastError, /The record was not deleted/);
  });

  test(
    `PocketBase, ${entry}: under a second unique index, a repeated create is done, and another record with that value fails`,
    LIMIT,
    async (t) => {
      const { server, client, create } = await open(t, "PocketBase", entry, "pocketbase-unique");
      await client.queue([create("a", "unique"), create("b", "unique")], () => client.link.steps.push("lose"));
      assert.deepEqual(
        [(await client.settled()).map(({ status }) => status), [...server.notes.keys()]],
        [["400"], ["a"]],
      );
    },
  );

  test(`PostgREST, ${entry}: an update or a delete that row security ignores fails`, LIMIT, async (t) => {
    const { server, client, update, remove } = await open(t, "PostgREST", entry);
    server.notes.set("theirs", "tea");
    await client.queue([update("theirs", "milk"), remove("theirs")]);
    const failed = await client.settled();
    assert.deepEqual(
      failed.map(({ lastError }) => lastError.includes("No row was changed.")),
      [true, true],
    );
  });
}

test("reads and writes that do not match get the server's own answer", LIMIT, async (t) => {
  const pocket = await open(t, "PocketBase", "fetch");
  assert.equal(await pocket.client.send("/api/collections/notes/records/missing"), 404);
  assert.equal(
    await pocket.client.send("/api/collections/users/auth-with-password", { method: "POST", body: "{}" }),
    400,
  );
  const { client } = await open(t, "PostgREST", "fetch");
  assert.equal(await client.send("/notes?id=eq.missing"), 401);
  assert.equal(
    await client.send("/notes?id=eq.missing", { headers: { Authorization: "Bearer token-1", Prefer: "count=exact" } }),
    200,
  );
});

test("PostgREST: a request keeps its own preferences", LIMIT, async (t) => {
  const { server, client } = await open(t, "PostgREST", "fetch");
  server.notes.set("a", "tea");
  assert.equal(
    await client.send("/notes?id=eq.a", {
      method: "PATCH",
      headers: { Prefer: "return=representation" },
      body: '{"text":"milk"}',
    }),
    200,
  );
});

test(
  "PocketBase's client: saves that overlap all arrive, online and offline, and an invalid one rejects",
  LIMIT,
  async (t) => {
    const { server, client, signIn } = await open(t, "PocketBase", "fetch");
    const save = (...texts) =>
      client.page.evaluate(async (all) => {
        const { newId, sendOffline } = await globalThis.load("pocketbase-sdk");
        globalThis.offline = sendOffline("ann");
        const create = (text) => globalThis.pb.collection("notes").create({ text, id: newId() });
        return Promise.all(
          all.map((text) =>
            create(text).then(
              (saved) => saved.text ?? saved.queued,
              ({ status }) => status,
            ),
          ),
        );
      }, texts);
    assert.deepEqual(await save("milk", "tea", ""), ["milk", "tea", 400]);
    client.link.isDown = true;
    assert.deepEqual(await save("soup"), [true]);
    client.link.isDown = false;
    await client.settled();
    server.token = "token-2";
    assert.deepEqual(await save("bread"), [true], "a save with an expired token is queued");
    await signIn();
    assert.deepEqual([await client.settled(), [...server.notes.values()]], [[], ["milk", "tea", "soup", "bread"]]);
    for (const id of server.notes.keys()) assert.match(id, /^[a-z\d]{15}$/);
  },
);

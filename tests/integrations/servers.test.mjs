// `replay` against three idempotency packages, with the settings of docs/recipes/idempotency.md.
import assert from "node:assert/strict";
import { mkdir, symlink } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { read } from "../js/support/code-blocks.mjs";
import { ROOT } from "../js/support/paths.mjs";
import { copy, run } from "./support/project.mjs";
import { MINUTE, openClient, PACKAGES, startServer, upload } from "./support/servers.mjs";

/** Sends a note, with one more attempt after the steps. All attempts must have the same key. */
const survives =
  (steps, statuses, { form, text } = {}) =>
  async (client) => {
    await client.send({ steps, form });
    for (const _ of steps) await client.retry();
    assert.deepEqual(client.statuses, statuses);
    assert.equal(new Set(client.keys).size, 1);
    await client.assertSavedOnce(text);
  };

const photo = { form: upload(3_000_000), text: "photo with 3000000 bytes" };

const CASES = {
  "a lost answer": survives(["lose"], ["none", 201]),
  "an exception first": survives([500], [500, 201]),
  "a 503 first": survives([503], [503, 201]),
  "a 429 first": survives([429], [429, 201]),
  "a 400 to a repeat, whose cause is then removed": survives([503, 400], [503, 400, 201]),
  "an upload of 3 MB whose answer is lost": survives(["lose"], ["none", 201], photo),
  "an upload that is cut": survives(["cut"], ["none", 201], photo),

  async "a lost answer, and a repeat a week later"(client) {
    await client.send({ steps: ["lose"] });
    await client.control("pass-a-week");
    await client.retry();
    await client.assertSavedOnce();
  },
  async "a lost answer, and a repeat that the page does not see"(client) {
    await client.send({ steps: ["lose, resend"] });
    await client.assertSavedOnce();
  },
  async "a repeat while the first attempt is running"(client) {
    await client.send({ steps: ["leave"] });
    await client.retry();
    await client.release();
    await client.retry();
    assert.deepEqual(client.statuses, ["none", 409, 201]);
    await client.assertSavedOnce();
  },
  async "a 503, then a repeat while the second attempt is running"(client) {
    await client.send({ steps: [503, "leave"] });
    await client.retry();
    await client.retry();
    await client.release();
    await client.retry();
    assert.deepEqual(client.statuses, [503, "none", 409, 201]);
    await client.assertSavedOnce();
  },
  async "a repeat that the page does not see, while the first attempt is running"(client) {
    await client.send({ steps: ["leave, resend"] });
    assert.equal((await client.pending())[0].state, "retrying");
    await client.release();
    await client.retry();
    assert.deepEqual(client.statuses, [409, 201]);
    await client.assertSavedOnce();
  },
  async "a 401 and a renewed token"(client) {
    await client.control("expire");
    await client.send();
    await client.signIn();
    await client.retry();
    assert.deepEqual(client.statuses, [401, 201]);
    await client.assertSavedOnce();
  },
  async "a lost answer, a 401 and a renewed token"(client) {
    await client.send({ steps: ["lose"] });
    await client.control("expire");
    await client.retry();
    await client.signIn();
    await client.retry();
    assert.deepEqual(client.statuses, ["none", 401, 201]);
    await client.assertSavedOnce();
  },
  async "a 400 from the parser, one from the handler, and a corrected request under the same key"(client) {
    await client.send({ json: "{", key: client.user });
    await client.send({ text: "", key: client.user });
    assert.equal((await client.pending())[0].state, "failed");
    await client.send({ key: client.user });
    assert.deepEqual(client.statuses, [400, 400, 201]);
    await client.assertSavedOnce();
  },
  async "a 400 whose cause is removed"(client) {
    await client.send({ steps: [400] });
    assert.equal((await client.pending())[0].state, "failed");
    await client.retry();
    await client.assertSavedOnce();
  },
  async "a lost answer, and another body under the same key"(client, _, name) {
    await client.send({ steps: ["lose"], key: client.user });
    await client.send({ text: "eggs", key: client.user });
    assert.deepEqual(client.statuses, [
      "none",
      { "@node-idempotency/core": 422, "express-idempotency": 417 }[name] ?? 201,
    ]);
    assert.deepEqual(await client.control("notes"), ["milk"]);
  },
  async "two users with the same key"(client, t) {
    const other = await openClient(t, client.server);
    for (const each of [client, other]) await each.send({ key: client.user });
    for (const each of [client, other]) await each.assertSavedOnce();
  },
  async "a quoted key and a lost answer"({ server }, t) {
    const client = await openClient(t, server, { idempotencyKey: (key) => `"${key}"` });
    await survives(["lose"], ["none", 201])(client);
    assert.match(client.keys[0], /^"[\w-]+"$/);
  },
};

for (const name of PACKAGES) {
  test(`${name} saves a note once`, async (t) => {
    const server = await startServer(t, name, "settings");
    for (const [title, run] of Object.entries(CASES))
      await t.test(title, async (t) => run(await openClient(t, server), t, name));
  });
}

test("Django REST Framework with django-idempotency-key", async (t) => {
  const server = await startServer(t, "django-idempotency-key", "settings");
  const withSession = (t, options) =>
    openClient(t, server, { path: "/session/notes", credentials: "session", ...options });

  /** Loses the first answer, and stays signed out for `minutes`. Resolves with the pending request. */
  async function signOutFor(client, minutes) {
    await client.send({ steps: ["lose"] });
    await client.control("expire");
    await client.advance(minutes * MINUTE);
    return (await client.pending())[0];
  }

  async function assertWaitsForSignIn(client, minutes, status) {
    assert.equal((await signOutFor(client, minutes)).state, "retrying");
    assert.deepEqual(new Set(client.statuses), new Set(["none", status]));
    await client.signIn();
    await client.advance(MINUTE);
    await client.assertSavedOnce();
  }

  await t.test("an expired session gets 403, and a sign-in within the hour sends the request", async (t) =>
    assertWaitsForSignIn(await withSession(t), 58, 403),
  );

  await t.test("after an hour of 403 the request fails, and retryNow sends it under its key", async (t) => {
    const client = await withSession(t);
    const { state, headers } = await signOutFor(client, 62);
    assert.deepEqual([state, headers.HttpStatus], ["failed", "403"]);
    await client.signIn();
    await client.retry();
    await client.assertSavedOnce();
  });

  await t.test("with authenticate_header the answer is 401, and the request outlasts the hour", async (t) => {
    await assertWaitsForSignIn(await withSession(t, { path: "/session-401/notes" }), 70, 401);
  });

  await t.test("if onResponse retries a 403, the request outlasts the hour", async (t) => {
    await assertWaitsForSignIn(
      await withSession(t, { onResponse: ({ status }) => (status === 403 ? "retry" : undefined) }),
      70,
      403,
    );
  });

  await t.test("two sessions with the same key each save their upload", async (t) => {
    const clients = [await withSession(t), await withSession(t)];
    for (const client of clients) await client.send({ key: clients[0].user, form: photo.form });
    for (const client of clients) await client.assertSavedOnce(photo.text);
  });

  await t.test("a 423 from the package's lock is retried", async (t) => {
    const client = await openClient(t, server);
    await client.control("lock");
    await client.send();
    await client.control("unlock");
    await client.advance(MINUTE);
    assert.deepEqual(client.statuses, [423, 201]);
    await client.assertSavedOnce();
  });

  await t.test("another process knows the key, while it runs and afterwards", async (t) => {
    const client = await openClient(t, server);
    await client.send({ steps: ["leave"] });
    client.server = await startServer(t, "django-idempotency-key", "settings");
    await client.retry();
    await client.release();
    await client.retry();
    assert.deepEqual(client.statuses, ["none", 409, 201]);
    await client.assertSavedOnce();
  });
});

test("the JavaScript of docs/recipes/idempotency passes the type checker", async () => {
  const folder = await copy("../../docs/recipes/idempotency");
  await mkdir(join(folder, "node_modules"));
  await symlink(join(ROOT, "tests/js/node_modules/@types"), join(folder, "node_modules/@types"));
  await run(folder, "tsc");
});

test("each setting in the tables of docs/recipes/idempotency.md is in the file that its section links to", () => {
  const sections = read("docs/recipes/idempotency.md").split("\n### ").slice(1);
  assert.deepEqual(
    sections.map((section) => section.split(" ")[0]),
    PACKAGES,
  );
  for (const section of sections) {
    const [module, version] = section.split(/\s/);
    const settings = [...section.matchAll(/^\|.+\|(.+)\|$/gm)].map(([, cell]) => cell).join();
    const file = read(`docs/recipes/${/\]\((.+?)\)/.exec(section)[1]}`);
    const spans = [...settings.matchAll(/`(.+?)`/g)].map(([, code]) => code);
    assert.ok(spans.length > 0);
    assert.deepEqual(
      spans.filter((code) => !file.includes(code)),
      [],
      module,
    );
    const locked =
      JSON.parse(read("tests/integrations/package-lock.json")).packages[`node_modules/${module}`]?.version ??
      new RegExp(`^${module}==(.+)`, "m").exec(read("tests/integrations/requirements.txt"))[1];
    assert.equal(version, locked);
  }
});

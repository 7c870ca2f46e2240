// The faults that docs/recipes/idempotency.md names for each package's defaults. When one of these tests fails after an upgrade, shorten the table.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MINUTE, openClient, startServer, upload } from "./support/servers.mjs";

function withDefaults(name, cases) {
  test(`${name} by default`, async (t) => {
    const server = await startServer(t, name, "defaults");
    for (const [title, run] of Object.entries(cases))
      await t.test(title, async (t) => run(await openClient(t, server), t));
  });
}

const assertSavedTwice = async (client) => assert.deepEqual(await client.control("notes"), ["milk", "milk"]);

/** After `step`, the server answers `status` to repeats that it could apply or confirm. */
const staysAt =
  (step, status, notes = []) =>
  async (client) => {
    await client.send({ steps: [step] });
    await client.retry();
    await client.retry();
    assert.deepEqual(client.statuses.slice(1), [status, status]);
    assert.deepEqual(await client.control("notes"), notes);
  };

const sharesKeys =
  (options) =>
  async ({ server }, t) => {
    const [first, second] = [await openClient(t, server, options), await openClient(t, server, options)];
    for (const client of [first, second]) await client.send({ key: first.user });
    assert.deepEqual(await second.control("notes"), []);
    const [failed] = await second.pending();
    assert.equal(
      (failed ? JSON.parse(failed.headers.HttpBody) : (await second.result()).body).user,
      first.user,
      "the second user gets the first one's answer",
    );
  };

/** The 409 looks like a conflict, but `retryNow` keeps the key. */
async function assertPassesForConflict(client) {
  const [{ state, mayBeApplied }] = await client.pending();
  assert.deepEqual([client.statuses, state, mayBeApplied], [[409], "failed", false]);
  await client.retry();
  assert.deepEqual(await client.control("notes"), ["milk"]);
}

withDefaults("django-idempotency-key", {
  async "replays a success as 409, so the request fails after an hour"(client) {
    await client.send({ steps: ["lose"] });
    await client.advance(62 * MINUTE);
    assert.deepEqual(new Set(client.statuses), new Set(["none", 409]));
    assert.equal((await client.pending())[0].state, "failed");
    assert.deepEqual(await client.control("notes"), ["milk"]);
  },
  async "replays a success as 409, which passes for a conflict if the page did not see the repeat"(client) {
    await client.send({ steps: ["lose, resend"] });
    await assertPassesForConflict(client);
  },
  async "writes twice after a renewed token"(client) {
    await client.send({ steps: ["lose"] });
    await client.signIn();
    await client.retry();
    await assertSavedTwice(client);
  },
  async "writes twice, and does not answer 423, while the first attempt is running"(client) {
    await client.send({ steps: ["leave"] });
    await client.retry();
    await client.release();
    assert.deepEqual(client.statuses, ["none", 201]);
    await assertSavedTwice(client);
  },
  async "writes twice if another process gets the repeat"(client, t) {
    await client.send({ steps: ["lose"] });
    client.server = await startServer(t, "django-idempotency-key", "defaults");
    await client.retry();
    await assertSavedTwice(client);
  },
  async "refuses an upload above 2.5 MB"(client) {
    await client.send({ form: upload(2_000_000) });
    await client.send({ form: upload(2_700_000) });
    assert.deepEqual(client.statuses, [201, 400]);
  },
  "shares keys between users with sessions": sharesKeys({ path: "/session/notes", credentials: "session" }),
});

withDefaults("@node-idempotency/core", {
  "replays a 503": staysAt(503, 503),
  "replays a 429": staysAt(429, 429),
  "leaves a key running after an exception": staysAt(500, 409),
  "shares keys between users": sharesKeys(),
  async "forgets a key within a week"(client) {
    await client.send({ steps: ["lose"] });
    await client.control("pass-a-week");
    await client.retry();
    await assertSavedTwice(client);
  },
});

withDefaults("express-idempotency", {
  "leaves a key running after an exception": staysAt(500, 409),
  "shares keys between users": sharesKeys(),
  "leaves a key running after response.end": staysAt("end, lose", 409, ["milk"]),
  async "calls the handler for a repeat"(client) {
    await client.send({ steps: ["lose", "no isHit"] });
    await client.retry();
    await assertSavedTwice(client);
  },
  async "answers a bare 409 while the first attempt is running, which passes for a conflict if the page did not see the repeat"(
    client,
  ) {
    await client.send({ steps: ["leave, resend"] });
    await client.release();
    await assertPassesForConflict(client);
  },
});

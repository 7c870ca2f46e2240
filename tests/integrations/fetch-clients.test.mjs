// The setups of docs/recipes/http-clients.md, with the real clients in a Vite build. The server is a stand-in, also for Supabase.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { NETWORK_ERRORS, siteOf, untilUnsent } from "../js/fixtures/fetch-site.mjs";
import { host, open } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

const LIMIT = { timeout: 120_000 };
const folder = await project("fixtures/fetch-clients");
await run(folder, "vite build");

/** A page that is signed in. The server accepts only `server.token`, and answers `server.status` if that is set. */
async function visit(t, client) {
  const site = await siteOf(t, await host(t, join(folder, "dist")));
  const server = { token: "token-1", status: undefined };
  site.answer = ({ path, headers, body }) => {
    if (path.startsWith("/auth/"))
      return [200, { access_token: server.token, refresh_token: "refresh", expires_in: 3_600, user: { id: "ann" } }];
    if (server.status) return [server.status];
    if (headers.authorization !== `Bearer ${server.token}`) return [401];
    return JSON.parse(body).text ? [201, { id: 1 }] : [422, { message: "The text is empty." }];
  };
  const page = await open(t, site.url, { allow: [...NETWORK_ERRORS, "/notes"] });
  await page.evaluate(`use("${client}")`);
  const attempts = () => site.writes.filter(({ path }) => path.includes("/notes"));
  return { site, server, page, attempts };
}

async function assertDelivered(site, page, expected) {
  await untilUnsent(page, (rows) => rows.length === 0).finally(page.check);
  assert.deepEqual(
    site.accepted.map(({ body, headers }) => [JSON.parse(body).text, headers.authorization]),
    expected,
  );
}

for (const [client, messageOf] of [
  ["axios", (error) => error.response.data.message],
  ["ky", (error) => error.data.message],
  ["supabase-js", (error) => error.message],
]) {
  test(
    `${client}: online, the caller gets the server's answer, also a 422 or a 500, and nothing is repeated`,
    LIMIT,
    async (t) => {
      const { server, page, attempts } = await visit(t, client);
      assert.deepEqual(await page.evaluate('save({ text: "milk" })'), { id: 1 });
      assert.equal(await page.evaluate(`save({ text: "" }).catch(${messageOf})`), "The text is empty.");
      server.status = 500;
      assert.equal(await page.evaluate('save({ text: "tea" }).catch(() => "rejected")'), "rejected");
      assert.deepEqual([await page.evaluate("offline.flush()"), attempts().length], [0, 3]);
      page.check();
    },
  );

  test(
    `${client}: offline, writes are queued without their token, and arrive once with the current one`,
    LIMIT,
    async (t) => {
      const { site, server, page } = await visit(t, client);
      site.network.cut();
      for (const text of ["milk", "tea"]) assert.equal(await page.evaluate(`save({ text: "${text}" })`), "queued");
      await untilUnsent(page, (rows) => rows.length === 2);
      assert.doesNotMatch(await page.evaluate("JSON.stringify(offline.unsent.getSnapshot())"), /token-1/);
      server.token = "token-2";
      await site.network.restore();
      await page.evaluate("signIn()");
      await assertDelivered(site, page, [
        ["milk", "Bearer token-2"],
        ["tea", "Bearer token-2"],
      ]);
      for (const { headers } of site.accepted) {
        assert.deepEqual(
          [headers["content-type"], headers.apikey],
          ["application/json", client === "supabase-js" ? "public-key" : undefined],
        );
      }
    },
  );
}

test("axios: online, a 401 reaches the interceptor, and only its repeat is applied", LIMIT, async (t) => {
  const { site, server, page, attempts } = await visit(t, "axios");
  server.token = "token-2";
  assert.deepEqual(await page.evaluate('save({ text: "milk" })'), { id: 1 });
  await assertDelivered(site, page, [["milk", "Bearer token-2"]]);
  assert.equal(attempts().length, 2);
});

test(
  "axios: the 401 of a queued request reaches onResponse, and the next attempt has the new token and the same key",
  LIMIT,
  async (t) => {
    const { site, server, page, attempts } = await visit(t, "axios");
    server.status = 503;
    assert.equal(await page.evaluate('save({ text: "milk" })'), "queued");
    Object.assign(server, { token: "token-2", status: undefined });
    await assertDelivered(site, page, [["milk", "Bearer token-2"]]);
    assert.equal(new Set(attempts().map(({ key }) => key)).size, 1);
  },
);

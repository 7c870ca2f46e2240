// The snippets of docs/your-server.md (fixtures/your-server) and examples/offline-form, against real SvelteKit, Rails and Laravel servers.
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { shows } from "../packaging/support/offline-form.mjs";
import { built, ENTRIES, LIMIT, openClient, visit } from "./support/backends.mjs";
import { copy, project, run, start } from "./support/project.mjs";

const sveltekit = await project("fixtures/sveltekit-actions");
await run(sveltekit, "vite build");
const backends = await copy("fixtures/backends");
const SERVERS = {
  SvelteKit: [sveltekit, "vite preview --host 127.0.0.1 --port 0"],
  Rails: [backends, "ruby rails_app.rb"],
  Laravel: [backends, "php -S 127.0.0.1:0 laravel_app.php"],
};

async function startServer(t, name) {
  const { url } = await start(t, ...SERVERS[name]);
  return { url, saved: async () => (await fetch(`${url}saved`)).json() };
}

const FORM = { "Content-Type": "application/x-www-form-urlencoded" };
/** Its Rails token is from a session that has ended. */
const form = (message) => [
  "/notes",
  { method: "POST", headers: FORM, body: `authenticity_token=stale&message=${message}` },
];
const signIn = (page) => page.evaluate(() => fetch("/login", { method: "POST", body: new FormData() }));
const expire = async (page) => page.browserContext().deleteCookie(...(await page.browserContext().cookies()));

for (const [name, options] of [
  ["SvelteKit", "sveltekit"],
  ["Rails", "csrf"],
  ["Laravel", "csrf"],
]) {
  for (const entry of ENTRIES) {
    test(
      `${name}, ${entry}: queued forms wait for the next sign-in, then the valid ones are saved and an invalid one fails`,
      LIMIT,
      async (t) => {
        const server = await startServer(t, name);
        const client = await openClient(t, server.url, entry, options, "/notes");
        await signIn(client.page);
        await client.send(...form("online"));
        await client.settled();

        await client.queue(["one", "spam", "stay"].map(form), () => expire(client.page));
        await client.retrying(/401/);
        assert.deepEqual(await server.saved(), ["online"]);
        await signIn(client.page);
        const failed = await client.settled();
        assert.deepEqual([await server.saved(), failed.map(({ status }) => status)], [["one", "stay"], ["422"]]);
      },
    );
  }

  test(
    `${name}: a direct attempt gets 401 when signed out, 422 when invalid and 201 when saved, and a read is left alone`,
    LIMIT,
    async (t) => {
      const server = await startServer(t, name);
      const { page, send } = await openClient(t, server.url, "fetch", options, "/notes");
      assert.deepEqual(
        [await send(...form("one")), await send(name === "SvelteKit" ? "/notes" : "/notes/new")],
        [401, 200],
      );
      await signIn(page);
      assert.deepEqual(
        [await send(...form("spam")), await send(...form("two")), await server.saved()],
        [422, 201, ["two"]],
      );
    },
  );
}

test("SvelteKit without options: a form whose action fails or redirects stays in the list", LIMIT, async (t) => {
  const server = await startServer(t, "SvelteKit");
  const client = await openClient(t, server.url, "replay", undefined, "/notes");
  await client.send(...form("signed+out"));
  await client.until((rows) => rows[0]?.state === "failed");
  await signIn(client.page);
  for (const message of ["stay", "spam"]) await client.send(...form(message));
  await client.until((rows) => rows.filter(({ state }) => state === "failed").length === 2);
  const [redirected, refused] = await client.rows();
  assert.match(redirected.lastError, /"\/login".+may or may not have been applied/);
  assert.match(refused.lastError, /"status":422.+has failed/);
  assert.deepEqual(await server.saved(), ["stay"]);
});

test("SvelteKit: the example form keeps what the server has not saved, online and offline", LIMIT, async (t) => {
  const server = await startServer(t, "SvelteKit");
  const source = await copy("../../examples/offline-form");
  const html = join(source, "index.html");
  await writeFile(html, (await readFile(html, "utf8")).replace("/api/feedback", "/notes"));
  const { link, page } = await visit(t, server.url, await built(source));
  /** Resolves with what the field and the error say once the call has ended. */
  const submit = async (message) => {
    await page.evaluate((text) => {
      const [form] = document.forms;
      form.error.value = "";
      form.message.value = text;
      form.requestSubmit();
    }, message);
    await page.waitForFunction(() => !document.forms[0].inert);
    return page.evaluate(() => [document.forms[0].message.value, document.forms[0].error.value]);
  };

  assert.deepEqual(await submit("stay"), ["stay", `Check at ${link.url}login whether that was saved.`]);
  await signIn(page);
  assert.deepEqual(await submit("spam"), ["spam", "That was not saved. Please check it and try again."]);
  assert.deepEqual(await submit("stay"), ["", ""]);

  link.isDown = true;
  assert.deepEqual(await submit("stay later"), ["", ""]);
  await shows(page, 1);
  await expire(page);
  link.isDown = false;
  await page.waitForFunction(() => document.querySelector("output").value === "1 unsent, of which 1 failed", {
    timeout: 60_000,
  });
  assert.deepEqual(await server.saved(), ["stay"]);
  page.check();
});

// fixtures/your-server/forms.js and examples/offline-form against real servers. Each has the same site:
// - /login signs ann or bob in.
// - /notes/new has a form with a message and a photo. The message "spam" is refused. The message "stay" is saved, and
//   the form's page is shown again. Any other is saved, with a redirect to /thanks.
// - /saved returns and forgets the notes, each as [user, message, the photo in hex].
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { edit } from "../packaging/support/note-app.mjs";
import { shows } from "../packaging/support/offline-form.mjs";
import { built, LIMIT, moveTo, openClient, openFormClient, visit } from "./support/backends.mjs";
import { copy, project, run, start } from "./support/project.mjs";

const sveltekit = await project("fixtures/sveltekit-actions");
await run(sveltekit, "vite build");

const DJANGO = { command: "python django_app.py" };
const SVELTEKIT = { folder: sveltekit, command: "vite preview --host 127.0.0.1 --port 0" };
/** "more spam" is refused in a second way: by Rails with 422, and by Laravel with `back()->withErrors()`. */
const SERVERS = {
  Django: DJANGO,
  "Django, with replay": { ...DJANGO, entry: "replay" },
  "Flask-WTF": { command: "python flask_app.py" },
  Rails: { command: "ruby rails_app.rb", invalid: ["spam", "more spam"] },
  Laravel: { command: "php -S 127.0.0.1:0 laravel_app.php", invalid: ["spam", "more spam"] },
  SvelteKit: SVELTEKIT,
  "SvelteKit, with the headers of use:enhance": {
    ...SVELTEKIT,
    headers: { Accept: "application/json", "X-SvelteKit-Action": "true" },
  },
  // Nothing marks its message as an error.
  Express: { command: "node express-app.mjs", isUnsure: true },
};
const NAVIGATION = { Accept: "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8" };
/** Every byte, and then line breaks and the start of a multipart boundary. */
const PHOTO = [...Array(256).keys(), ...Buffer.from("\r\n--\n\r")];

async function startServer(t, { folder, command }) {
  const { url } = await start(t, folder ?? (await copy("fixtures/backends")), command);
  return { url, saved: async () => (await fetch(`${url}saved`)).json() };
}

const expire = async (page) => page.browserContext().deleteCookie(...(await page.browserContext().cookies()));

/** Starts a new session in another tab, which is online even if `page` is not. */
async function signIn(page, user = "ann") {
  await expire(page);
  const tab = await page.browserContext().newPage();
  await tab.goto(new URL("/login", page.url()).href);
  const fillIn = (form, name) => {
    form.username.value = name;
    if (form.password) form.password.value = "secret";
    form.submit();
  };
  await Promise.all([tab.waitForNavigation(), tab.$eval("main form", fillIn, user)]);
  await tab.close();
}

/** Runs in the page. Only a form with a photo is sent as multipart, so that both encodings are tested. */
async function submit(form, { message, photo, headers }) {
  form.querySelector("[name*=message]").value = message;
  const fields = new FormData(form);
  const { name } = form.querySelector("[type=file]");
  if (photo) fields.set(name, new File([Uint8Array.from(photo)], "photo.jpg"));
  else fields.delete(name);
  const body = photo ? fields : new URLSearchParams(fields);
  await globalThis.offline.send(form.action, { method: "POST", headers, body });
}

const unsent = (page) =>
  page.evaluate(async () => {
    for await (const rows of globalThis.offline.unsent) return rows;
  });

for (const [
  name,
  { entry = "fetch", headers = NAVIGATION, invalid = ["spam"], isUnsure = false, ...site },
] of Object.entries(SERVERS)) {
  test(name, async (t) => {
    const server = await startServer(t, site);

    /** Ann submits the form offline. `meanwhile(page)` runs before she is online again. */
    async function queue(t, note, meanwhile) {
      await server.saved();
      const client = await openFormClient(t, server.url, entry, signIn);
      await client.page.setOfflineMode(true);
      await client.page.$eval("main form", submit, { ...note, headers });
      await client.until((rows) => rows.length === 1);
      await meanwhile?.(client.page);
      await client.page.setOfflineMode(false);
      return client;
    }

    for (const [what, message] of [
      ["a valid form is saved once", "thé & 1+1"],
      ["a form that is saved and shown again is done", "stay"],
    ]) {
      await t.test(what, LIMIT, async (t) => {
        const client = await queue(t, { message });
        assert.deepEqual([await client.settled(), await server.saved()], [[], [["ann", message, ""]]]);
      });
    }

    for (const message of invalid) {
      await t.test(`the invalid form "${message}" fails with the server's reason`, LIMIT, async (t) => {
        const client = await queue(t, { message });
        assert.equal((await client.settled()).length, 1);
        const [row] = await unsent(client.page);
        assert.match(row.headers.HttpBody, /^[^<]*That looks like spam\.[^<]*$/);
        // A redirect proves no refusal.
        const isRedirected = name === "Laravel" && message === "more spam";
        assert.deepEqual([row.mayBeApplied, await server.saved()], [isUnsure || isRedirected, []]);
      });
    }

    await t.test("a file keeps its bytes when the token is replaced", LIMIT, async (t) => {
      const client = await queue(t, { message: "photo", photo: PHOTO }, signIn);
      assert.deepEqual(await client.settled(), []);
      assert.deepEqual(await server.saved(), [["ann", "photo", Buffer.from(PHOTO).toString("hex")]]);
    });

    for (const [what, meanwhile] of [
      ["the session has expired", expire],
      ["another user has signed in", (page) => signIn(page, "bob")],
    ]) {
      await t.test(`when ${what}, nothing is sent until the form's user is back`, LIMIT, async (t) => {
        const client = await queue(t, { message: "later" }, meanwhile);
        await client.retrying(/waits for its user/);
        assert.equal(client.link.writes.filter(({ url }) => url.startsWith("/notes")).length, 0);
        // Rails keeps the session in its cookie, which the answer to a concurrent attempt would overwrite.
        await client.page.setOfflineMode(true);
        await client.until((rows) => !rows[0].running);
        await signIn(client.page);
        await client.page.setOfflineMode(false);
        assert.deepEqual([await client.settled(), await server.saved()], [[], [["ann", "later", ""]]]);
      });
    }
  });
}

test("SvelteKit without options: a form whose action fails or redirects stays in the list", LIMIT, async (t) => {
  const server = await startServer(t, SVELTEKIT);
  const client = await openClient(t, server.url, "replay", undefined, "/notes");
  const headers = { "Content-Type": "application/x-www-form-urlencoded" };
  const send = (message) => client.send("/notes/new?/create", { method: "POST", headers, body: `message=${message}` });
  await send("signed+out");
  await client.until((rows) => rows[0]?.state === "failed");
  await signIn(client.page);
  for (const message of ["stay", "spam"]) await send(message);
  await client.until((rows) => rows.filter(({ state }) => state === "failed").length === 2);
  const [redirected, refused] = await client.rows();
  assert.match(redirected.lastError, /"\/login".+may or may not have been applied/);
  assert.match(refused.lastError, /answered 422.+looks like spam/);
  assert.deepEqual(await server.saved(), [["ann", "stay", ""]]);
});

test(
  "the example shows Django's refusal and its sign-in page, and queues the form of a page that it shows",
  LIMIT,
  async (t) => {
    const server = await startServer(t, DJANGO);
    const source = await copy("../../examples/offline-form");
    await edit(join(source, "src/main.ts"), "/api/feedback", "/notes/new");
    const { page } = await visit(t, server.url, await built(source));
    await signIn(page);
    await moveTo(page, "/notes/new");
    const send = async (message) => {
      await page.locator("form:not([inert]) [name=message]").fill(message);
      await page.keyboard.press("Enter");
    };

    await send("spam");
    await page.waitForSelector(".errorlist");
    assert.equal(await page.$eval("[name=message]", ({ value }) => value), "spam");
    await send("stay");
    await page.waitForSelector(".errorlist", { hidden: true });
    assert.deepEqual(await server.saved(), [["ann", "stay", ""]]);

    await page.setOfflineMode(true);
    for (const message of ["spam", "later"]) await send(message);
    await shows(page, 2);
    await page.setOfflineMode(false);
    await shows(page, 1);
    await page.waitForSelector("pocket-unsent >>> [data-state=refused]");

    const cookies = await page.browserContext().cookies();
    await page.browserContext().deleteCookie(cookies.find(({ name }) => name === "sessionid"));
    await send("signed out");
    await page.waitForSelector("[name=password]");
    assert.deepEqual([new URL(page.url()).pathname, await server.saved()], ["/login", [["ann", "later", ""]]]);
    page.check();
  },
);

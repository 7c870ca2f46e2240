// A form that is sent with `replay`, against Express with its usual habits: sessions, a CSRF token and a redirect after each POST.
import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFile, readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { csrfSync } from "csrf-sync";
import express from "express";
import session from "express-session";
import { ROOT } from "../js/support/paths.mjs";
import { open } from "./support/browser.mjs";
import { edit } from "./support/note-app.mjs";
import { project, run, VITE } from "./support/project.mjs";

/** Builds fixtures/replay-form, after `prepare` has changed its copy. */
async function build(prepare) {
  const folder = await project("fixtures/replay-form");
  await prepare?.(folder);
  await run(folder, `"${VITE[8]}" build`);
  return join(folder, "dist");
}

/** The server knows nothing of idempotency keys, so every repeat would show in `saved`. */
async function serveApp(t, dist) {
  const saved = [];
  const store = new session.MemoryStore();
  const { csrfSynchronisedProtection, generateToken } = csrfSync({
    getTokenFromRequest: (request) => request.body?._csrf,
  });
  const signedIn = (request, response, next) => (request.session.user ? next() : response.redirect("/login"));
  const html = await readFile(join(dist, "index.html"), "utf8");
  const app = express()
    .use(session({ store, secret: "test", resave: false, saveUninitialized: false }), express.urlencoded())
    .get("/login", (_, response) => response.send("<h1>Sign in</h1>"))
    .post("/login", (request, response) => {
      request.session.user = "user";
      response.redirect(303, "/");
    })
    .get("/", signedIn, (request, response) =>
      response.send(
        html.replace("</form>", `<input type="hidden" name="_csrf" value="${generateToken(request)}"></form>`),
      ),
    )
    .get("/csrf-token", (request, response) => response.type("text").send(generateToken(request)))
    .post("/api/feedback", signedIn, csrfSynchronisedProtection, (request, response) => {
      saved.push(request.body.message);
      response.redirect(303, "/thanks");
    })
    .post("/upload", express.raw({ type: "multipart/form-data" }), async (request, response) => {
      const fields = await new Response(request.body, { headers: request.headers }).formData();
      saved.push([
        fields.get("_csrf") === generateToken(request),
        ...new Uint8Array(await fields.get("file").arrayBuffer()),
      ]);
      response.redirect(303, "/thanks");
    })
    .get("/thanks", (_, response) => response.send("<h1>Thank you</h1>"))
    .use(express.static(dist));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  const url = `http://127.0.0.1:${server.address().port}`;
  const page = await open(t, `${url}/login`, { allow: ["/favicon.ico"] });
  const signIn = async () => {
    await page.evaluate(() => fetch("/login", { method: "POST" }));
    await page.goto(url);
    await page.waitForFunction(() => globalThis.broker);
  };
  await signIn();
  return {
    page,
    saved,
    signIn,
    expire: () =>
      new Promise((resolve) => {
        store.clear(resolve);
      }),
  };
}

async function submit(page, message) {
  await page.type("input", `${message}\n`);
  await page.waitForFunction(() => document.querySelector("input").value === "");
}

const emptied = (page) =>
  page
    .waitForFunction(async () => (await globalThis.broker.count("outbox")) === 0, { polling: 50 })
    .finally(page.check);
const failures = (page) =>
  page.evaluate(async () =>
    (await globalThis.broker.failed().toArray()).map(({ body, exceptionMessage }) => [
      new URLSearchParams(body.body).get("message"),
      /\/(\w+), which/.exec(exceptionMessage)?.[1],
    ]),
  );

test("the form as it is: each submission is saved once, and one with an expired session is kept", async (t) => {
  const { page, saved, expire } = await serveApp(t, await build());
  await submit(page, "one");
  await submit(page, "two & more");
  await emptied(page);
  await expire();
  await submit(page, "three");
  await emptied(page);
  assert.deepEqual(saved, ["one", "two & more"]);
  assert.deepEqual(await failures(page), [
    ["one", "thanks"],
    ["two & more", "thanks"],
    ["three", "login"],
  ]);
  await page.waitForFunction(() => /^3\. .*\/thanks/.test(document.querySelector("output").value));
});

test("a submission made while the engine loads is stored, not sent by the browser", async (t) => {
  const { page, saved } = await serveApp(t, await build());
  await page.setRequestInterception(true);
  const engine = new Promise((resolve) =>
    page.on("request", (request) => (request.url().endsWith(".wasm") ? resolve(request) : request.continue())),
  );
  await page.reload({ waitUntil: "domcontentloaded" });
  const held = await engine;
  await page.type("input", "early\n");
  await held.continue();
  await page.waitForFunction(() => document.querySelector("output")?.value.startsWith("1."));
  await emptied(page);
  assert.deepEqual([saved, await failures(page)], [["early"], [["early", "thanks"]]]);
});

for (const [fixture, reason] of [
  ["replay-forms.js", "waits for its user"],
  ["replay-own-options.js", "/login"],
]) {
  test(`with ${fixture}, a submission waits for the next sign-in and then goes through`, async (t) => {
    const dist = await build(async (folder) => {
      await copyFile(join(ROOT, "tests/js/fixtures", fixture), join(folder, "replay-forms.js"));
      await edit(join(folder, "main.js"), "replay())", "sendForms)");
      await edit(join(folder, "main.js"), /^import/m, 'import { sendForms } from "./replay-forms.js";\n$&');
    });
    const { page, saved, signIn, expire } = await serveApp(t, dist);
    await submit(page, "one");
    await emptied(page);
    await expire();
    await submit(page, "two");
    await submit(page, "three");
    await page.waitForFunction(
      async (text) => (await globalThis.broker.select("outbox").first())?.lastError?.includes(text),
      { polling: 50 },
      reason,
    );
    assert.deepEqual(saved, ["one"]);
    await signIn();
    await emptied(page);
    assert.deepEqual([saved, await failures(page)], [["one", "two", "three"], []]);

    await page.evaluate(async () => {
      const body = new FormData();
      body.set("_csrf", "stale");
      body.set("file", new Blob([Uint8Array.of(0, 255)]));
      await globalThis.broker.enqueue(
        "outbox",
        await globalThis.toStoredRequest(new Request("/upload", { method: "POST", body, referrer: location.href })),
      );
    });
    await emptied(page);
    assert.deepEqual(saved.at(-1), [true, 0, 255], "a form with a file");
  });
}

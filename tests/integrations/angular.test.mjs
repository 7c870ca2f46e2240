// The Angular app of docs/recipes/angular, with zone.js and Angular's service worker. tests/js/broker/api/zones.test.mjs has the details of zones.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { host, open } from "../packaging/support/browser.mjs";
import { edit, savesWithoutEngine, shows, versionsThatSend } from "../packaging/support/note-app.mjs";
import { project, run, start } from "./support/project.mjs";

const NG = "env NG_CLI_ANALYTICS=false NG_FORCE_AUTOCOMPLETE=false ng";
const LIMIT = { timeout: 120_000 };

const folder = await project("fixtures/angular", "../../docs/recipes/angular");
// Below a path, where a wrong URL of the wasm would show.
await run(folder, `${NG} build --base-href /notes/`);
const built = join(folder, "dist/notes/browser");

/** Refuses one request for an hour, and never answers the other. */
function api(request, response) {
  if (request.url === "/api/busy") response.writeHead(503, { "Retry-After": "3600" }).end();
  return request.url.startsWith("/api/");
}

const serveApp = async (t) => `${await host(t, built, { mounts: { "/notes/": built }, handle: api })}notes/`;

test("the only wasm in the build is the one from `assets`", () => {
  assert.deepEqual(
    readdirSync(built, { recursive: true }).filter((file) => file.endsWith(".wasm")),
    ["pocket_broker_bg.wasm"],
  );
});

test(
  "with background work, the app becomes stable and registers its service worker, which caches the wasm",
  LIMIT,
  async (t) => {
    const page = await open(t, `${await serveApp(t)}?background`, { allow: ["/api/busy"] });
    await shows(page, "0 unsent");
    const left = await page.evaluate(async () => {
      const { application, broker } = globalThis.app;
      await application.whenStable();
      await navigator.serviceWorker.ready;
      return [await broker.count("requests"), (await broker.pending("uploads").toArray())[0].running];
    });
    assert.deepEqual(left, [1, true]);
    await page.waitForFunction(async () => Boolean(await caches.match("pocket_broker_bg.wasm")), {
      timeout: 60_000,
      polling: 50,
    });
    page.check();
  },
);

for (const [mode, query] of [
  ["zone.js", ""],
  ["zoneless", "?zoneless"],
]) {
  test(
    `${mode} change detection: the app renders and saves while the wasm hangs or fails, and sends later`,
    LIMIT,
    async (t) => {
      await savesWithoutEngine(t, built, `notes/${query}`, { "/notes/": built });
    },
  );
}

for (const callback of ["subscribe", "event", "handler", "retry", "await"]) {
  test(
    `${callback}: a plain field updates the view after a delayed message, and after another tab's commit`,
    LIMIT,
    async (t) => {
      const url = await serveApp(t);
      const alone = await open(t, `${url}?field=${callback}`);
      await shows(alone, "waiting");
      await alone.evaluate(() => globalThis.app.broker.enqueue("outbox", "note", { delay: 100 }));
      await shows(alone, "arrived");

      const other = await open(t, `${url}?zones`);
      await shows(other, "0 unsent");
      const page = await openPage(other.browserContext(), `${url}?field=${callback}`);
      await shows(page, "waiting");
      await other.evaluate(() => globalThis.app.broker.enqueue("outbox", "note"));
      await shows(page, "arrived");
    },
  );
}

test("ng serve runs the same app, and after edits only the latest handler sends", { timeout: 300_000 }, async (t) => {
  const { url } = await start(t, folder, `${NG} serve --host 127.0.0.1 --port 0`);
  const page = await open(t, `${url}?field=handler`);
  await shows(page, "waiting");
  await page.evaluate(async () => {
    const { application, broker } = globalThis.app;
    await broker.enqueue("outbox", "tomorrow", { delay: 86_400_000 });
    await application.whenStable();
    await broker.enqueue("outbox", "note", { delay: 100 });
  });
  await shows(page, "arrived");
  await page.close();

  const edited = await open(t, url);
  await shows(edited, "0 unsent");
  await edit(join(folder, "src/note.ts"), ">Send<", ">Post<");
  await shows(edited, "Post", "button");
  await edit(
    join(folder, "src/outbox.ts"),
    /replay\(\)(.*)unsent/s,
    'replay({ headers: { Version: "2" } })$1unsent in 2',
  );
  await shows(edited, "0 unsent in 2");
  assert.deepEqual(await versionsThatSend(edited), ["2"]);
});

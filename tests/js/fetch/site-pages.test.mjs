// The copies that `offlineSite` keeps of pages and files.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { browserName } from "../fixtures/fetch-origins.mjs";
import { file, offlineSite } from "../fixtures/offline-site.mjs";
import { shows, until } from "../support/on-page.mjs";
import { onlyInTestAll } from "../support/quick.mjs";
import { serve } from "../support/server.mjs";

const SLOW = { skip: onlyInTestAll };
const IN_CHROMIUM = { skip: onlyInTestAll || (browserName !== "chromium" && "needs Chromium") };
const script = (body) => file("text/javascript", body);
const unavailable = (response) => response.writeHead(503).end();

test("a page in ahead has its scripts, styles and their imports offline", async (t) => {
  const site = await offlineSite(t, {
    markup: {
      "/edit": `<script type="importmap">{ "imports": { "c": "/c.js" } }</script>
        <link rel="stylesheet" href="a.css"><script type="module" src="/a.js?x=1&amp;y=2"></script>`,
    },
    routes: {
      "GET /a.css": file("text/css", '@import url("b.css");'),
      "GET /b.css": file("text/css", "p { order: 7 }"),
      "GET /a.js": script('import{b}from"./b.js";import { c } from "c"; window.sum = b + c'),
      "GET /b.js": script("export const b = 1"),
      "GET /c.js": script("export const c = 2"),
    },
  });
  site.network.cut();
  await site.go("/edit");
  await site.reads("[sum, getComputedStyle(said).order]", [3, "7"]);
});

test("an editor's copy reports a form that was saved online, until it is refreshed", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.go("/edit?from=list");
  site.routes["GET /edit"] = unavailable;
  await site.submit("save", "milk");
  await site.at("/list", "Saved");
  site.network.cut();
  await site.go("/edit");
  await site.misses("milk");
  await until(site.page, () => document.querySelector("pocket-unsent").shadowRoot.textContent.includes("milk"));

  delete site.routes["GET /edit"];
  await site.network.restore();
  await site.go("/list");
  await until(site.page, async () => (await (await caches.match("/edit")).text()).includes("milk"));
  site.network.cut();
  await site.go("/edit");
  await site.misses();
});

test("an editor's copy reports a queued form after its receipt was dismissed", SLOW, async (t) => {
  const site = await offlineSite(t);
  site.network.cut();
  await site.go("/edit");
  await site.submit("save", "milk");
  await site.at("/list");
  site.routes["GET /edit"] = (response) => site.saved.length > 0 && unavailable(response);
  await site.network.restore();
  await site.flush();
  await site.page.$eval("pocket-unsent", async ({ offline }) => {
    const { receipts } = offline[Symbol.for("pocket-broker.forms")];
    await receipts.dismiss((await receipts.list()).map(({ id }) => id));
  });
  site.network.cut();
  await site.go("/edit");
  await site.misses("milk");
});

test("an editor's fragment is withheld once a form was sent from its page", SLOW, async (t) => {
  const site = await offlineSite(t, { routes: { "GET /part": file("text/html", "<form></form>") } });
  const loads = (expected) =>
    site.reads('fetch("/part", { headers: { "HX-Request": "true" } }).then(({ ok }) => ok, () => false)', expected);
  await loads(true);
  site.routes["GET /part"] = unavailable;
  await loads(true);
  await site.post("save", "milk");
  await loads(false);
});

test("a slow page is waited for while the site answers", SLOW, async (t) => {
  const site = await offlineSite(t);
  site.flash = "Fresh";
  site.routes["GET /edit"] = () => shows(() => site.count("HEAD /sw.js") > 4, true);
  await site.go("/edit");
  await site.at("/edit", "Fresh");
});

test("an endless answer reaches its caller, and ends when that cancels", IN_CHROMIUM, async (t) => {
  const site = await offlineSite(t);
  for (const [method, type] of [
    ["GET", "text/csv"],
    ["GET", "text/html"],
    ["POST", "text/csv"],
  ]) {
    let closed;
    let megabytes = 0;
    site.routes[`${method} /export`] = (response) => {
      const write = () => {
        megabytes += 1;
        response.write("x".repeat(1e6));
      };
      closed = once(response.writeHead(200, { "Content-Type": type }).on("drain", write), "close");
      write();
      return true;
    };
    await site.page.evaluate(`fetch("/export", { method: "${method}" }).then(({ body }) => body.cancel())`);
    await closed;
    assert.ok(megabytes < 200, `${method} ${type}: ${megabytes} MB`);
  }
});

test("200 foreign images and 30 foreign scripts cost no page, and leave room for forms", IN_CHROMIUM, async (t) => {
  const cdn = await serve({ handle: (_, response) => script("")(response) });
  t.after(cdn.close);
  const tags = (length, tag) =>
    Array.from({ length }, (_, index) => `<${tag} src="${cdn.url}${tag}${index}"></${tag}>`).join("");
  const site = await offlineSite(t, { markup: { "/gallery": `${tags(200, "img")}${tags(30, "script")}` } });
  const session = await site.page.createCDPSession();
  await session.send("Storage.overrideQuotaForOrigin", { origin: site.network.url, quotaSize: 500e6 });
  await site.go("/gallery");
  await site.kept(`${cdn.url}script29`);
  assert.ok((await site.page.evaluate("navigator.storage.estimate().then(({ usage }) => usage)")) < 110e6);
  site.network.cut();
  await site.go("/edit");
  await site.submit("save", "milk");
  await site.at("/list");
  await site.unsent(1);
});

/** In the page: whether any cache or database has this text. */
async function isOnDisk(text) {
  const resultOf = (request) =>
    new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
  const found = [];
  for (const name of await caches.keys()) {
    for (const copy of await (await caches.open(name)).matchAll()) found.push(await copy.text());
  }
  for (const { name } of await indexedDB.databases()) {
    const database = await resultOf(indexedDB.open(name));
    for (const store of database.objectStoreNames)
      found.push(await resultOf(database.transaction(store).objectStore(store).getAll()));
    database.close();
  }
  return JSON.stringify(found).includes(text);
}

test("after a sign-out, no page is left in a cache or in an outcome of 0.3.0", SLOW, async (t) => {
  const site = await offlineSite(t, { markup: { "/edit": "Ann's diary" } });
  await site.page.$eval("pocket-unsent", async ({ offline }) => {
    const hook = (await offline.broker())[Symbol.for("pocket-broker.fetch")];
    const record = () =>
      hook.recordOutcome("requests", { id: crypto.randomUUID(), key: null, result: { body: "Ann's outcome" } });
    await Promise.all(Array.from({ length: 300 }, record));
  });
  const found = () => Promise.all(["Ann's diary", "Ann's outcome"].map((text) => site.page.evaluate(isOnDisk, text)));
  await shows(found, [true, true]);
  await site.submit("logout");
  await site.at("/login");
  await shows(found, [false, false]);
});

test("the cached engine of another version is replaced, and never loaded", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.page.evaluate(async () => {
    await caches.delete("pocket-broker:site-engine");
    await (await caches.open("pocket-broker:site-engine")).put("/pocket-broker-engine?v=old", new Response("old"));
  });
  await site.page.$eval("pocket-unsent", ({ offline }) => offline.broker().then(Boolean));
  await site.go("/edit");
  await site.kept("/pocket-broker-engine", "\0asm");
});

test("the module entry works as the page's script and as the worker", IN_CHROMIUM, async (t) => {
  const source =
    'import { offlineSite } from "/pkg/dist/site.js"; offlineSite({ match: "/", ahead: ["/edit"], worker: "/both.js" })';
  const site = await offlineSite(t, {
    scripts: '<script type="module" src="/both.js"></script>',
    routes: { "GET /both.js": script(source), "HEAD /both.js": script() },
  });
  site.network.cut();
  await site.go("/edit");
  await site.submit("save", "milk");
  await site.at("/edit");
  await site.network.restore();
  await site.flush();
  assert.deepEqual(site.saved, ["ann: milk"]);
});

test("a sign-out deletes the copies although the next page lacks the tags", SLOW, async (t) => {
  const site = await offlineSite(t, { routes: { "GET /login": file("text/html", '<p id="said">Bye</p>') } });
  await site.submit("logout");
  await site.at("/login", "Bye");
  assert.equal(await site.page.evaluate(isOnDisk, "<h1>"), false);
});

test("the editor of a deleted record loses its copy, and its warning gets into no other", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.go("/record");
  await site.kept("/record");
  site.routes["GET /record"] = (response) => {
    site.flash = "No such record";
    return response.writeHead(302, { Location: "/list" }).end();
  };
  await site.submit("save");
  await site.kept("/pocket-broker-refused");
  for (const text of ["<h1>/record", "No such record"]) assert.equal(await site.page.evaluate(isOnDisk, text), false);
});

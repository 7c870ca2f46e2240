// The copies that `offlineSite` keeps of pages and files.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { browserName } from "../../fixtures/fetch-origins.mjs";
import { stopWorker } from "../../fixtures/fetch-site.mjs";
import { file, isOnDisk, offlineSite } from "../../fixtures/offline-site.mjs";
import { shows, until } from "../../support/on-page.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";
import { serve } from "../../support/server.mjs";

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
    const { receipts } = offline[Symbol.for("pocket-broker.offline-hooks")].forms;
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

test("a copy answers only the request that it was made for", SLOW, async (t) => {
  const to = (path) => (response) => response.writeHead(302, { Location: path }).end();
  const varying = (Vary) => (response) => response.writeHead(200, { "Content-Type": "text/html", Vary }).end("<p>");
  const site = await offlineSite(t, {
    options: { ahead: ["/edit", "/home"] },
    routes: {
      "GET /toggle": to("/list"),
      "GET /home": to("/list"),
      "GET /own": varying("X-Tenant"),
      "GET /any": varying("*"),
    },
  });
  const get = (path, init = {}) =>
    site.page.evaluate(
      (...call) =>
        fetch(...call).then(
          ({ status }) => status,
          () => 0,
        ),
      path,
      init,
    );
  const htmx = (headers) => ({ headers: { "HX-Request": "true", ...headers } });
  for (const path of ["/moved", "/forbidden"]) {
    await site.go(path);
    await site.kept(path);
  }
  site.routes["GET /moved"] = to("/list");
  site.routes["GET /forbidden"] = (response) => response.writeHead(403).end("No");
  for (const path of ["/toggle", "/moved", "/forbidden", "/any", "/last"]) await site.go(path);
  await get("/toggle", htmx());
  await get("/part", htmx({ "HX-Target": "one" }));
  await get("/own", htmx({ "X-Tenant": "a" }));
  await get("/text");
  await site.kept("/last");

  site.network.cut();
  for (const [expected, path, init] of [
    [0, "/toggle", htmx()],
    [200, "/part", htmx({ "HX-Target": "one" })],
    [0, "/part", htmx({ "HX-Target": "two" })],
    [200, "/own", htmx({ "X-Tenant": "a" })],
    [0, "/own", htmx({ "X-Tenant": "b" })],
    [200, "/text"],
    [0, "/text", { cache: "reload" }],
    [0, "/text", { credentials: "omit" }],
    [0, "/list"],
    [200, "/list", htmx({ "HX-Boosted": "true" })],
  ])
    assert.equal(await get(path, init), expected, JSON.stringify([path, init]));
  await site.go("/home");
  await site.at("/list");
  for (const path of ["/toggle", "/moved", "/forbidden", "/any", "/text"]) await assert.rejects(site.go(path), path);
});

test("the copy of a module that was redirected finds its imports", SLOW, async (t) => {
  const site = await offlineSite(t, {
    markup: { "/edit": '<script type="module" src="/a.js"></script>' },
    routes: {
      "GET /a.js": (response) => response.writeHead(302, { Location: "/v2/a.js" }).end(),
      "GET /v2/a.js": script('import { b } from "./b.js"; window.sum = b'),
      "GET /v2/b.js": script("export const b = 1"),
    },
  });
  site.network.cut();
  await site.go("/edit");
  await site.reads("sum", 1);
});

test("a worker that has just started leaves a CDN's files to the page's policy", IN_CHROMIUM, async (t) => {
  const headers = { "Content-Type": "text/javascript", "Access-Control-Allow-Origin": "*" };
  const cdn = await serve({ handle: (_, response) => response.writeHead(200, headers).end("export default 7") });
  t.after(cdn.close);
  const site = await offlineSite(t, { policy: () => `default-src 'self'; script-src 'self' ${cdn.url}` });
  await stopWorker(site.context, site.network.url);
  assert.equal(await site.page.evaluate(`import("${cdn.url}late.js").then((module) => module.default)`), 7);
});

test("a page that a rate limit refuses is shown from its copy", SLOW, async (t) => {
  const site = await offlineSite(t);
  site.routes["GET /edit"] = (response) => response.writeHead(429).end("Too many");
  await site.go("/edit");
  await site.at("/edit");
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

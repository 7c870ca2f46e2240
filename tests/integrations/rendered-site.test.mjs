// docs/forms.md (fixtures/rendered-site), with plain forms, htmx, Turbo and jQuery.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { stopWorker } from "../js/fixtures/fetch-site.mjs";
import { proxyTo } from "../js/fixtures/tcp-proxy.mjs";
import { shows, until } from "../js/support/on-page.mjs";
import { open } from "../packaging/support/browser.mjs";
import { renderedSite } from "./fixtures/rendered-site/server.mjs";
import { project } from "./support/project.mjs";

const PACKAGE = `${await project()}/node_modules/pocket-broker`;
const WASM = "/static/pocket-broker/pocket_broker_bg.wasm";
const HX_POST = 'hx-post="/notes/new" hx-target="main"';
const AJAX = `<script>jQuery(document).on("submit", "#note", function () {
  jQuery.post(this.action, jQuery(this).serialize(), (html, _, { status }) => status === 202 || jQuery("main").html(html));
  return false;
})</script>`;
/** `isInPlace`: the answer replaces a part of the page. */
const CLIENTS = {
  "plain forms": {},
  "htmx 2": { script: "htmx.org/dist/htmx.js", form: HX_POST, isInPlace: true },
  "htmx 2, boosted": { script: "htmx.org/dist/htmx.js", body: 'hx-boost="true"' },
  "htmx 4": { script: "htmx4/dist/htmx.js", form: HX_POST, isInPlace: true },
  "htmx 4, boosted": { script: "htmx4/dist/htmx.js", body: 'hx-boost:inherited="true"' },
  Turbo: { script: "@hotwired/turbo/dist/turbo.es2017-umd.js", refusal: 422 },
  jQuery: { script: "jquery/dist/jquery.js", head: AJAX, isInPlace: true },
};

const copied = (name) => readFileSync(new URL(`fixtures/rendered-site/copied/${name}`, import.meta.url), "utf8");
const script = (text) => (_, response) => response.type("js").send(text);
/** The two files that sites copied from the recipe of 0.3.0. */
const copiedWorker = (more = "") => ({
  "/sw.js": script(copied("sw.js") + more),
  "/static/offline.js": script(copied("offline.js")),
});

async function listen(t, app) {
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const network = await proxyTo(`http://127.0.0.1:${server.address().port}`);
  t.after(() => network.close().then(() => server.close()));
  return network;
}

/** Opens the sign-in page. `routes` has middlewares by path, which run before the site. */
async function visit(t, client = {}, routes = {}) {
  const requests = [];
  const { app, notes } = renderedSite(PACKAGE, client, (request, response, next) => {
    requests.push(`${request.method} ${request.path}`);
    return routes[request.path] ? routes[request.path](request, response, next) : next();
  });
  const network = await listen(t, app);
  const allow = [/net::ERR_/, /^response: /, /Failed to load resource/];
  const page = await open(t, `${network.url}/login`, { allow });
  page.on("dialog", (dialog) => dialog.accept());
  // A page that is being replaced can't be read.
  const reads = (read, expected) => shows(() => page.evaluate(read).catch(String), expected).finally(page.check);
  const site = {
    page,
    network,
    notes,
    reads,
    count: (request) => requests.filter((other) => other === request).length,
    go: (path) => page.goto(network.url + path),
    click: (selector) => page.$eval(selector, (element) => element.click()),
    /** Waits for a whole page with its style sheet, on which htmx has finished. */
    at: (path, title) =>
      reads(() => {
        const heading = document.querySelector("body > nav + main > h1");
        const isReady = document.readyState === "complete" && !document.querySelector(".htmx-request, .htmx-settling");
        return [location.pathname, heading.textContent, getComputedStyle(heading).color, isReady];
      }, [path, title, "rgb(0, 128, 0)", true]),
    /** Waits for the unsent rows of `<pocket-unsent>`, each as its label and "waits", "signIn", "refused" or "unsure". */
    lists: (...rows) =>
      reads(() => {
        const { offline, shadowRoot } = document.querySelector("pocket-unsent");
        const describe = (row) =>
          `${row.querySelector("[part~=label]").textContent.split(": ")[1]} ${row.dataset.state.replace(/offline|sending|failing|behind/, "waits")}`;
        return (
          offline.unsent.getSnapshot() &&
          [...shadowRoot.querySelectorAll("[part~=row]:not([part~=sent])")].map(describe)
        );
      }, rows),
    async kept(...paths) {
      for (const path of paths)
        await until(page, (url) => caches.match(url, { ignoreSearch: true }).then(Boolean), path);
    },
    async submit(text) {
      await page.$eval(
        "main input:not([type])",
        (input, value) => {
          input.value = value;
          input.form.querySelector("button").click();
        },
        text,
      );
    },
    async signIn(user) {
      await site.submit(user);
      await site.at("/welcome", `Welcome ${user}`);
      await site.prepared(user, "/notes", "/notes/new");
    },
    /** Waits until that user's cache has this page, its assets and `paths`. */
    prepared: (user, ...paths) =>
      until(
        page,
        async (cacheName, user, more) => {
          const assets = [...document.querySelectorAll("script[src], [rel=stylesheet]")].map(
            (tag) => tag.src ?? tag.href,
          );
          const copies = await Promise.all(
            [location.href, ...assets, ...more].map((url) => caches.match(url, { cacheName })),
          );
          return copies.every(Boolean) && (await copies[0].text()).includes(`user" content="${user}"`);
        },
        routes["/sw.js"] ? `offline pages ${user}` : "pocket-broker:site-copies",
        user,
        paths,
      ),
    async signOut() {
      await site.click("#logout");
      await site.at("/login", "Sign in");
      await site.prepared("");
    },
    async openForm() {
      await (client.isInPlace ? site.go("/notes/new") : site.click("a[href='/notes/new']"));
      await site.at("/notes/new", "New");
    },
    async queue(text) {
      await site.submit(text);
      await until(
        page,
        (label) => document.querySelector("pocket-unsent").shadowRoot.textContent.includes(label),
        text,
      );
      await (client.isInPlace ? site.at("/notes/new", "New") : site.at("/notes", "Notes"));
    },
    async reconnect() {
      await network.restore();
      await page.$eval("pocket-unsent", ({ offline }) => offline.flush());
    },
    async fix(text) {
      await site.go("/notes");
      await site.lists(`${text} refused`);
      await site.click("pocket-unsent >>> [part~=fix]");
      await site.at("/notes/new", "New");
      await reads(() => document.querySelector("[name=text]").value, text);
    },
  };
  await site.prepared("");
  return site;
}

async function signedIn(...given) {
  const site = await visit(...given);
  await site.signIn("ann");
  await site.kept(given[2]?.["/sw.js"] ? WASM : "/pocket-broker-engine");
  return site;
}

for (const [name, client] of Object.entries(CLIENTS)) {
  const saved = (site, id) => site.at(client.isInPlace ? "/notes/new" : `/notes/${id}`, `Note ${id}`);

  test(`${name}: online forms get the server's answers, and the pages that were reached reload offline`, async (t) => {
    const site = await signedIn(t, client);
    await site.openForm();
    await site.page.evaluate("globalThis.isSameDocument = true");
    await site.submit("spam");
    await site.at("/notes/new", "Invalid");
    await site.submit("milk");
    await saved(site, 1);
    await site.lists();
    assert.equal(await site.page.evaluate("'isSameDocument' in globalThis"), "script" in client);
    assert.deepEqual([site.notes, site.count("POST /notes/new")], [["ann: milk"], 2]);

    if (!client.isInPlace) await site.kept("/notes/1");
    await site.click("a[href='/about']");
    await site.at("/about", "About");
    await site.kept("/about");
    site.network.cut();
    await site.page.reload();
    await site.at("/about", "About");
    if (client.isInPlace) return;
    await site.go("/notes/1");
    await saved(site, 1);
  });

  test(`${name}: offline forms survive a reload, wait for their user and arrive once`, async (t) => {
    const site = await signedIn(t, client);
    site.network.cut();
    for (const text of ["milk", "tea"]) {
      await site.openForm();
      await site.page.evaluate("globalThis.isSameDocument = true");
      await site.queue(text);
      if (client.isInPlace) assert.ok(await site.page.evaluate("globalThis.isSameDocument"));
    }
    await site.page.reload();
    await site.lists("milk waits", "tea waits");

    const context = site.page.browserContext();
    await context.deleteCookie(...(await context.cookies()));
    await site.network.restore();
    // Ann's page stays open while Bob gets the session.
    await site.page.evaluate(() =>
      fetch("/login", { method: "POST", body: new URLSearchParams("user=bob") }).then(Boolean),
    );
    await site.reconnect();
    await site.lists("milk signIn", "tea signIn");
    await site.go("/notes");
    await site.lists();
    await site.signOut();
    assert.equal(site.count("POST /notes/new"), 0);

    await site.signIn("ann");
    await site.reconnect();
    await site.lists();
    assert.deepEqual([site.notes, site.count(`GET ${WASM}`)], [["ann: milk", "ann: tea"], 1]);
  });

  test(`${name}: Fix keeps a refused form until its correction is queued or saved`, async (t) => {
    const site = await signedIn(t, client);
    site.network.cut();
    await site.openForm();
    await site.queue("spam");
    await site.reconnect();
    await site.lists("spam refused");

    site.network.cut();
    await site.fix("spam");
    await site.queue("spam again");
    await site.lists("spam again waits");
    await site.reconnect();

    await site.fix("spam again");
    await site.submit("spam still");
    await site.at("/notes/new", "Invalid");
    await site.lists("spam again refused");
    await site.submit("milk");
    await saved(site, 1);
    await site.lists();
    assert.deepEqual([site.notes, site.count("POST /notes/new")], [["ann: milk"], 4]);
  });
}

test("Turbo: a form that the next one aborts still arrives, once and first", async (t) => {
  const routes = {};
  const site = await signedIn(t, CLIENTS.Turbo, routes);
  await site.openForm();
  const arrived = new Promise((resolve) => {
    routes["/notes/new"] = (request) => resolve(request);
  });
  await site.submit("milk");
  await arrived;
  await site.page.$eval("#note", (form) => {
    form.text.value = "tea";
    form.requestSubmit();
  });
  site.network.cut();
  await site.at("/notes", "Notes");
  await site.lists("milk waits", "tea waits");
  delete routes["/notes/new"];
  await site.reconnect();
  await site.lists();
  assert.deepEqual(site.notes, ["ann: milk", "ann: tea"]);
});

test("Turbo follows a queued form to a page that a worker takes straight from caches.match", async (t) => {
  const worker = `
    networkFirst = ({ request }) => fetch(request).catch(() => caches.match(request, { ignoreVary: true }));
    keep = (cache, request, response) => request.method === "GET" && cache.put(request.url, response);`;
  const site = await signedIn(t, CLIENTS.Turbo, copiedWorker(worker));
  site.network.cut();
  await site.openForm();
  await site.queue("milk");
});

test("the first page and the page after a sign-in are kept with their assets, until the sign-out", async (t) => {
  const cdn = await listen(t, renderedSite(PACKAGE, {}, (_request, _response, next) => next()).app);
  const site = await visit(t, { head: `<script src="${cdn.url}/lib/jquery/dist/jquery.js"></script>` });
  async function reloadsOffline(path, title) {
    for (const network of [site.network, cdn]) network.cut();
    await site.page.reload();
    await site.at(path, title);
    assert.equal(await site.page.evaluate("typeof jQuery"), "function");
    for (const network of [site.network, cdn]) await network.restore();
  }
  await reloadsOffline("/login", "Sign in");
  assert.equal(site.count("GET /notes"), 0);
  await site.signIn("ann");
  await reloadsOffline("/welcome", "Welcome ann");
  await site.signOut();
  assert.equal(await site.page.evaluate(() => caches.match("/welcome").then(Boolean)), false);
});

test("fragments are kept apart from their pages, and no-store gets no copy", async (t) => {
  const site = await signedIn(t);
  const get = (url, init) =>
    site.page.evaluate(
      (...call) =>
        fetch(...call).then(
          (response) => response.text(),
          () => "failed",
        ),
      url,
      init,
    );
  const htmx = { headers: { "HX-Request": "true" } };
  await site.go("/");
  await get("/about", { headers: { "HX-Request": "true", "HX-Boosted": "true", "X-Fragment": "true" } });
  await get("/about", htmx);
  await site.kept("/about", "/pocket-broker-fragment");
  site.network.cut();
  await site.go("/about");
  await site.at("/about", "About");
  assert.deepEqual(
    [await get("/about", htmx), await get("/notes", htmx), await get("/about", { cache: "no-store" })],
    ["<h1>About</h1>", "failed", "failed"],
  );
});

test("the server's answer comes first, unless it is a gateway's error", async (t) => {
  const routes = {};
  const site = await signedIn(t, {}, routes);
  routes["/notes"] = (_, response) => response.sendStatus(503);
  await site.go("/notes");
  await site.at("/notes", "Notes");
  routes["/notes"] = (_, response) => response.sendStatus(404);
  assert.equal((await site.go("/notes")).status(), 404);
});

test("the worker leaves a form without this site's referrer to the browser", async (t) => {
  const site = await signedIn(t, {}, { "/pay": (_, response) => response.send("Paid") });
  for (const policy of ["same-origin", "no-referrer"]) {
    await site.go("/notes");
    const [response] = await Promise.all([
      site.page.waitForNavigation(),
      site.page.evaluate((policy) => {
        document.head.innerHTML = `<meta name="referrer" content="${policy}">`;
        document.body.innerHTML = '<form method="post" action="/pay"></form>';
        document.forms[0].submit();
      }, policy),
    ]);
    assert.equal(response.fromServiceWorker(), policy === "same-origin");
  }
});

test("a stalled download of the engine delays neither the worker nor an online form", async (t) => {
  const site = await visit(t, {}, { [WASM]: () => {} });
  await site.signIn("ann");
  await site.openForm();
  await site.submit("milk");
  await site.at("/notes/1", "Note 1");
  await site.signOut();
  assert.equal(site.count(`GET ${WASM}`), 1);
});

test("a form that gets 500 does not hold up the next", async (t) => {
  const site = await signedIn(t);
  site.network.cut();
  for (const text of ["crash", "milk"]) {
    await site.openForm();
    await site.queue(text);
  }
  await site.reconnect();
  await shows(() => site.notes, ["ann: milk"]);
  assert.equal(site.count("POST /notes/new"), 2);
});

test("a restarted worker sends with the cached engine after the last tab has closed", async (t) => {
  const site = await signedIn(t);
  site.network.cut();
  await site.openForm();
  await site.queue("milk");
  const context = site.page.browserContext();
  await site.page.close();
  const sync = await stopWorker(context, site.network.url);
  await site.network.restore();
  await sync();
  await shows(() => site.notes, ["ann: milk"]);
  assert.equal(site.count(`GET ${WASM}`), 1);
});

test("a copied worker still queues and sends a form", async (t) => {
  const site = await signedIn(t, {}, copiedWorker());
  site.network.cut();
  await site.openForm();
  await site.queue("milk");
  await site.reconnect();
  await site.lists();
  assert.deepEqual(site.notes, ["ann: milk"]);
});

test("a site that leaves the copied worker keeps its waiting forms, and loses the old caches", async (t) => {
  const routes = copiedWorker();
  const site = await signedIn(t, {}, routes);
  site.network.cut();
  await site.openForm();
  await site.queue("milk");
  for (const path of Object.keys(routes)) delete routes[path];
  routes["/notes/new"] = (_, response) => response.sendStatus(503);
  await site.network.restore();
  await site.go("/about");
  await site.page.evaluate(async () => void (await (await navigator.serviceWorker.ready).update()));
  await until(site.page, async () => !(await caches.keys()).some((name) => name.startsWith("offline ")));
  await site.lists("milk waits");
  delete routes["/notes/new"];
  await site.reconnect();
  await site.lists();
  await site.prepared("ann", "/notes", "/notes/new");
  assert.deepEqual(site.notes, ["ann: milk"]);
});

test("a new worker takes over although messages reach the old one while Chromium stops it", async (t) => {
  const routes = {};
  const site = await signedIn(t, {}, routes);
  routes["/sw.js"] = script('importScripts("/static/pocket-broker/classic.js", "/static/offline.js"); // new');
  await site.page.evaluate(async () => {
    const { active, installing } = await (await navigator.serviceWorker.ready).update();
    globalThis.newWorker = installing;
    await new Promise((resolve) => installing.addEventListener("statechange", resolve));
    for (let sent = 0; sent < 30; sent++) setTimeout(() => active.postMessage([]), sent * 5);
  });
  await site.reads(() => globalThis.newWorker.state, "activated");
});

test("Turbo 7, whose requests look like a script's, follows a queued form to afterQueued", async (t) => {
  const site = await signedIn(t, { script: "turbo7/dist/turbo.es2017-umd.js" });
  site.network.cut();
  await site.openForm();
  await site.queue("milk");
});

test("Turbo: a queued form leaves its frame as it is, and arrives", async (t) => {
  const site = await signedIn(t, CLIENTS.Turbo);
  await site.openForm();
  await site.page.$eval("#note", (form) => {
    form.outerHTML = `<turbo-frame id="editor">${form.outerHTML}</turbo-frame>`;
    addEventListener("turbo:submit-end", ({ detail }) => Object.assign(globalThis, { isSuccess: detail.success }));
  });
  site.network.cut();
  await site.submit("milk");
  await site.reads(() => [globalThis.isSuccess, document.querySelector("#editor [name=text]").value], [true, "milk"]);
  await site.lists("milk waits");
  await site.reconnect();
  await shows(() => site.notes, ["ann: milk"]);
});

for (const name of ["Turbo", "htmx 2, boosted", "htmx 4, boosted"]) {
  test(`${name}: a sign-in and a sign-out need no new document`, async (t) => {
    const site = await visit(t, { ...CLIENTS[name], sessionForm: "" });
    await site.page.evaluate("globalThis.isSameDocument = true");
    await site.signIn("ann");
    await site.signOut();
    await site.signIn("bob");
    site.network.cut();
    await site.openForm();
    assert.ok(await site.page.evaluate("globalThis.isSameDocument"));
    await site.queue("milk");
    await site.reconnect();
    await shows(() => site.notes, ["bob: milk"]);
  });
}

// What `offlineSite` deletes at a sign-out, and what counts as one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { file, isOnDisk, offlineSite } from "../../fixtures/offline-site.mjs";
import { shows } from "../../support/on-page.mjs";
import { serve } from "../../support/server.mjs";

const NO_NAVIGATION_API = "<script>navigation = undefined</script>";
const redirect = (Location) => (response) => response.writeHead(302, { Location }).end();
const html = (body) => file("text/html", `<link rel="icon" href="data:,">${body}`);
const click = (site, selector) => site.page.$eval(selector, (element) => element.click());

/** Ann's site, with a receipt for "rice". `markup` gets the URL of another origin. `disk` reads from a tab without our scripts. */
async function annsSite(t, markup = () => "") {
  const other = await serve({ handle: (_, response) => html("Bye")(response) });
  t.after(other.close);
  const site = await offlineSite(t, {
    markup: { "/edit": `Ann's diary ${markup(other.url)}` },
    routes: { "GET /blank": html(""), "GET /logout": redirect(other.url) },
  });
  const blank = await site.open("/blank");
  await site.page.bringToFront();
  site.network.cut();
  await site.go("/edit");
  await site.post("save", "rice");
  await site.network.restore();
  await site.flush();
  const disk = (...texts) => Promise.all(texts.map((text) => blank.page.evaluate(isOnDisk, text)));
  await shows(() => disk("Ann's diary", "rice"), [true, true]);
  return Object.assign(site, { disk });
}

const link = (url, more = "") => `<a id="out" href="${url}" ${more}>Go</a>`;
const form = (url, fields = "") => `<form method="post" action="${url}">${fields}<button id="out"></button></form>`;
const button = (code) => `<button id="out" onclick="${code}"></button>`;

for (const [way, network, markup] of [
  ["a link to another origin", "online", (other) => link(`${other}v2/logout?client_id=1`)],
  ["a link to another origin, in a new tab", "online", (other) => link(`${other}connect/endsession`, "target=_blank")],
  ["a form to another origin", "online", (other) => form(`${other}logout`)],
  ["a form to another origin, in an older browser", "online", (other) => NO_NAVIGATION_API + form(`${other}logout`)],
  ["a script that leaves for another origin", "online", (other) => button(`location = '${other}logout'`)],
  ["a script's POST to another origin", "online", (other) => button(`navigator.sendBeacon('${other}logout')`)],
  ["a link that redirects to another origin", "online", () => link("/logout")],
  ["a link", "cut", () => link("/index.php?action=logout")],
  ["a link", "stall", () => link("/logout")],
  ["a form", "cut", () => form("/logout")],
  ["a form", "stall", () => form("/logout")],
  ["a form without a referrer", "cut", () => `<meta name="referrer" content="no-referrer">${form("/logout")}`],
  ["a form that deletes the session", "cut", () => form("/session", '<input name="_method" value="delete">')],
]) {
  test(`a sign-out by ${way} (${network}) deletes the pages and the sent form, and keeps the unsent one`, async (t) => {
    const site = await annsSite(t, markup);
    site.routes["POST /save"] = (response) => response.writeHead(503).end();
    site.network.cut();
    await site.post("save", "milk");
    await site.network.restore();
    if (network !== "online") site.network[network]();
    await click(site, "#out");
    await shows(() => site.disk("Ann's diary", "rice"), [false, false]);

    delete site.routes["POST /save"];
    site.network.cut();
    await assert.rejects(site.open("/edit"));
    await site.network.restore();
    const next = await site.open("/list");
    await next.flush();
    assert.deepEqual(site.saved, ["ann: rice", "ann: milk"]);
  });
}

test("a second sign-out deletes what was sent after one that failed", async (t) => {
  const site = await annsSite(t, (other) => link(`${other}logout`));
  site.network.cut();
  await site.post("logout");
  await site.post("save", "milk");
  await site.network.restore();
  await site.flush();
  assert.deepEqual(await site.disk("rice", "milk"), [false, true]);
  await click(site, "#out");
  await shows(() => site.disk("milk"), [false]);
});

test("what only resembles a sign-out deletes nothing", async (t) => {
  const site = await annsSite(
    t,
    (other) => `${link(`${other}logout`, 'onclick="return false"')}<a id="search" href="${other}?q=logout">Go</a>`,
  );
  const { page } = site;
  const get = (path, headers) => page.evaluate((...call) => fetch(...call).then(Boolean, Boolean), path, { headers });
  await click(site, "#out");
  site.routes["GET /icons/logout.svg"] = file("image/svg+xml", "<svg/>");
  await get("/icons/logout.svg");
  // A page that asks for a confirmation still names its user.
  await site.go("/accounts/logout/");
  await site.kept("/accounts/logout/");

  site.network.cut();
  await site.go("/accounts/logout/");
  await get("/logout", { Accept: "text/html", "X-Sec-Purpose": "prefetch" });
  await page.evaluate('fetch("/session", { method: "POST", body: new URLSearchParams("alive=1") }).catch(Boolean)');
  await site.go("/edit");
  await Promise.all([page.waitForNavigation(), click(site, "#search")]);
  await site.go("/edit");
  assert.deepEqual(await site.disk("Ann's diary", "rice"), [true, true]);
});

test("after a sign-out, no page is left in a cache or in an outcome of 0.3.0", async (t) => {
  const site = await offlineSite(t, { markup: { "/edit": "Ann's diary" } });
  await site.page.$eval("pocket-unsent", async ({ offline }) => {
    const hook = (await offline.broker())[Symbol.for("pocket-broker.hooks")].broker;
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

test("a sign-out deletes the quotes and the input of sent forms, and keeps the input of failed ones", async (t) => {
  const site = await offlineSite(t, { markup: { "/list": "Ann's list" } });
  const refusals = [
    (response) => response.writeHead(422, { "Content-Type": "text/html" }).end("<p>Ann's page"),
    (response) => response.writeHead(409, { "Content-Type": "text/plain" }).end("Ann's text"),
  ];
  site.network.cut();
  await site.go("/edit");
  for (const text of ["milk", "tea", "rice"]) await site.post("save", text);
  site.routes["POST /save"] = (response) => refusals.shift()?.(response);
  await site.network.restore();
  const quotes = async () => (await site.parts("reason")).map((words) => /Ann's \w+/.exec(words)?.[0] ?? "");
  await shows(quotes, ["Ann's page", "Ann's text", "Ann's list"]);
  site.routes["GET /list"] = file("text/html", "");
  site.text = "water";
  await site.submit("logout");
  await site.at("/login");
  for (const text of ["Ann's", "rice"]) await shows(() => site.page.evaluate(isOnDisk, text), false);
  site.user = "ann";
  await site.go("/edit");
  await shows(
    async () => (await site.parts("label")).map((label) => /milk|tea|rice/.exec(label)?.[0]),
    ["milk", "tea"],
  );
});

test("a sign-out deletes the copies although the next page lacks the tags", async (t) => {
  const site = await offlineSite(t, { routes: { "GET /login": file("text/html", '<p id="said">Bye</p>') } });
  await site.submit("logout");
  await site.at("/login", "Bye");
  assert.equal(await site.page.evaluate(isOnDisk, "<h1>"), false);
});

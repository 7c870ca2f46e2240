// Queued forms on a site whose policy forbids the engine, or keeps scripts from following redirects.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browserName } from "../../fixtures/fetch-origins.mjs";
import { offlineSite } from "../../fixtures/offline-site.mjs";
import { helmetPolicy } from "../../fixtures/policies.mjs";
import { shows } from "../../support/on-page.mjs";

const NO_WASM = "script-src 'self'";
const WITH_HELMET = { user: "", options: { signIn: undefined }, policy: () => helmetPolicy() };
const IN_CHROMIUM = { skip: browserName !== "chromium" && "other browsers follow the redirect" };
const statesOf = (site) => () =>
  site.page.$eval("pocket-unsent", ({ shadowRoot }) =>
    [...shadowRoot.querySelectorAll("li")].map(({ dataset }) => dataset.state),
  );

async function queue(site, ...texts) {
  site.network.cut();
  for (const text of texts) {
    await site.go("/edit");
    await site.submit("save", text);
    await site.at("/list");
  }
}

for (const [name, policy] of [
  ["the site's policy", () => NO_WASM],
  ["only the pages' policy", (path) => path !== "/sw.js" && NO_WASM],
]) {
  test(`if ${name} forbids the engine, a page sends the forms and names the cause`, async (t) => {
    const site = await offlineSite(t, { policy });
    const logged = [];
    site.page.on("console", (message) => logged.push(message.text()));
    await queue(site, "refused", "milk");
    await shows(async () => /wasm-unsafe-eval/.test(await site.parts("problem")), true);
    assert.ok(logged.some((line) => line.startsWith("pocket-broker:") && line.includes("wasm-unsafe-eval")));
    const refusals = ["Too long"];
    site.routes["POST /save"] = (response) => refusals[0] && response.writeHead(422).end(`<p>${refusals.shift()}`);
    await site.network.restore();
    await shows(statesOf(site), ["refused", "sent"]);
    assert.equal((await site.parts("reason"))[0], "Too long");

    await site.submit("save", "tea");
    await site.at("/list", "Saved");
    await site.unsent(1);
    assert.equal(await site.page.$eval("pocket-unsent", ({ offline }) => offline.retry({})), 1);
    await site.unsent(0);
    assert.deepEqual(site.saved, ["ann: milk", "ann: tea", "ann: refused"]);
  });
}

test("a form of an engine that can no longer start is given back, and no later engine sends it", async (t) => {
  const site = await offlineSite(t, { policy: (path) => path === "/sw.js" && NO_WASM });
  site.routes["POST /save"] = (response) => response.writeHead(429).end();
  await site.post("save", "milk");
  await shows(() => site.count("POST /save") > 1, true);
  site.policy = () => NO_WASM;
  await site.go("/list");
  await shows(statesOf(site), ["unsure"]);
  delete site.routes["POST /save"];
  await site.submit("save", "tea");
  await site.at("/list", "Saved");

  site.policy = undefined;
  await site.go("/list");
  await site.page.$eval("pocket-unsent", ({ offline }) => offline.broker().then(() => offline.flush()));
  await site.page.$eval("pocket-unsent", ({ offline }) => offline.flush());
  await shows(statesOf(site), ["unsure"]);
  assert.deepEqual(site.saved, ["ann: tea"]);
});

test("a page that is too old for the broker's database leaves its forms to the newer build", async (t) => {
  const site = await offlineSite(t, { policy: (path) => path === "/sw.js" && NO_WASM });
  site.routes["POST /save"] = (response) => response.writeHead(429).end();
  await site.post("save", "milk");
  await shows(() => site.count("POST /save") > 1, true);
  await site.page.$eval("pocket-unsent", async ({ offline }) => {
    const upgrade = indexedDB.open((await offline.broker()).name, 99);
    await new Promise((resolve) => upgrade.addEventListener("success", resolve));
    upgrade.result.close();
  });
  await site.go("/list");
  const code = await site.page.$eval("pocket-unsent", ({ offline }) => offline.broker().catch(({ code }) => code));
  assert.equal(code, "VersionTooNew");
  await site.go("/list");
  await shows(statesOf(site), ["failing"]);
});

test("a form does not wait for an engine whose download is slow", async (t) => {
  const site = await offlineSite(t, { options: { wasm: "/pkg/wasm/pocket_broker_bg.wasm?slow" } });
  site.stalled = "?slow";
  await site.page.evaluate(() => caches.delete("pocket-broker:site-engine"));
  site.routes["POST /save"] = (response) => site.count("POST /save") === 1 && response.writeHead(503).end();
  assert.equal(await site.post("save", "milk"), 202);
  await shows(statesOf(site), ["sent"]);
  assert.deepEqual([site.saved, await site.parts("problem")], [["ann: milk"], [""]]);
});

test("under Helmet's policy on http, a form whose page is gone is sent once, and is unsure", IN_CHROMIUM, async (t) => {
  const site = await offlineSite(t, WITH_HELMET);
  await queue(site, "milk");
  site.routes["GET /edit"] = (response) => response.writeHead(404).end();
  site.routes["GET /list"] = site.routes["POST /save"] = (response) =>
    response.writeHead(302, { Location: "/home" }).end();
  await site.network.restore();
  await shows(statesOf(site), ["unsure"]);
  assert.equal(site.count("POST /save"), 1);
});

test("under Helmet's policy on http, each form is saved once, and none waits for a sign-in", async (t) => {
  const site = await offlineSite(t, WITH_HELMET);
  await queue(site, "milk", "tea");
  // As after a delete.
  site.routes["GET /edit"] = (response) => site.saved[0] && response.writeHead(302, { Location: "/list" }).end();
  await site.network.restore();
  await shows(statesOf(site), ["sent", "sent"]);
  assert.deepEqual([site.saved, site.count("POST /save")], [[": milk", ": tea"], 2]);
});

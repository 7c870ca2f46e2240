// The forms of a site that uses `offlineSite`. tests/integrations/rendered-site.test.mjs has htmx and Turbo.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browserName } from "../../fixtures/fetch-origins.mjs";
import { stopWorker } from "../../fixtures/fetch-site.mjs";
import { offlineSite } from "../../fixtures/offline-site.mjs";
import { packedPackage } from "../../support/packed.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const SLOW = { skip: onlyInTestAll };

test("a bad option throws at once, and is named", async () => {
  const entry = await import(`${await packedPackage()}/dist/site.js`);
  const bad = {
    match: undefined,
    signIn: 1,
    afterQueued: "",
    ahead: "/a",
    wasm: 1,
    maxServerFailures: 0,
    wait: -1,
    worker: {},
    user: "ann",
  };
  for (const [name, value] of [...Object.entries(bad), ["ahead", [1]], ["match", "/notes/*"]]) {
    assert.throws(
      () => entry.offlineSite({ match: "/", [name]: value }),
      ({ code, details }) => code === "InvalidArgument" && details.argument === name,
      name,
    );
  }
  entry.offlineSite({ match: "/" });
});

test("online, forms and the sign-out work although the worker's loads renew the token", async (t) => {
  const site = await offlineSite(t);
  for (const text of ["milk", "tea"]) {
    await site.submit("save", text);
    await site.at("/list", "Saved");
    await site.kept("/list", text);
    await site.kept("/list", '<p id="said"></p>');
  }
  await site.submit("logout");
  await site.at("/login");
  assert.deepEqual([site.saved, site.count("POST /save")], [["ann: milk", "ann: tea"], 2]);
});

test("a fresh page is loaded once, and a URL that was only posted to never", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.go("/other");
  await site.submit("preview");
  await site.at("/preview");
  assert.equal(site.count("GET /other"), 1);
  await site.submit("save", "milk");
  await site.at("/list", "Saved");
  await site.kept("/other", "milk");
  assert.deepEqual([site.count("GET /preview"), site.count("GET /save")], [0, 0]);
});

test("a form from a copy is saved after its token has expired and the link has returned", async (t) => {
  const site = await offlineSite(t);
  site.network.cut();
  await site.go("/edit");
  site.token += 1;
  await site.network.restore();
  await site.submit("save", "milk");
  await site.at("/list", "Saved");
  assert.deepEqual(site.saved, ["ann: milk"]);
});

test("a sign-out and a password are not queued, although they match", SLOW, async (t) => {
  const site = await offlineSite(t);
  site.network.cut();
  assert.deepEqual(
    [await site.post("logout"), await site.post("account", "secret"), await site.post("save")],
    [0, 0, 202],
  );
  await site.unsent(1);
});

test("a script's queued form gets 202, although it has some of Turbo's headers", SLOW, async (t) => {
  const site = await offlineSite(t);
  const stream = { Accept: "text/vnd.turbo-stream.html, text/html, application/xhtml+xml" };
  const id = { "X-Turbo-Request-Id": "1" };
  const post = (headers, n) =>
    fetch("/save", { method: "POST", headers, body: new URLSearchParams({ n }) }).then(({ status }) => status, String);
  site.network.cut();
  for (const [n, headers] of [
    { Accept: "text/vnd.turbo-stream.html, text/html" },
    stream,
    // `Turbo.fetch`, and @rails/request.js, which calls it.
    { ...id, Accept: "application/json" },
    { ...id, ...stream, "X-Requested-With": "XMLHttpRequest" },
  ].entries())
    assert.equal(await site.page.evaluate(post, headers, n), 202, JSON.stringify(headers));
  await site.unsent(4);
});

test("a form that takes over a minute shows the server's own answer", SLOW, async (t) => {
  const site = await offlineSite(t);
  const probe = (resolve, end) => (response) => {
    if (Date.now() > end) resolve();
    return response.end();
  };
  site.routes["POST /save"] = () =>
    new Promise((resolve) => {
      site.routes["HEAD /sw.js"] = probe(resolve, Date.now() + 65_000);
    });
  await Promise.all([site.page.waitForNavigation({ timeout: 90_000 }), site.submit("save", "milk")]);
  await site.at("/list", "Saved");
  assert.equal(site.count("POST /save"), 1);
});

test("an explicit wait queues a form while the site still answers", SLOW, async (t) => {
  const site = await offlineSite(t, { options: { wait: 500 }, routes: { "POST /save": () => true } });
  assert.equal(await site.post("save", "milk"), 202);
});

test("on a stalled link, a form reaches afterQueued after one silence", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.go("/edit");
  site.network.stall();
  const start = Date.now();
  await site.submit("save", "milk");
  await site.at("/list");
  assert.ok(Date.now() - start < 10_000);
  await site.unsent(1);
});

test("nothing is posted into a link that is known to be silent", SLOW, async (t) => {
  const site = await offlineSite(t);
  await site.go("/edit");
  site.network.stall();
  await site.open("/list");
  await site.submit("save", "milk");
  await site.at("/list");
  await site.network.restore();
  await site.flush();
  assert.deepEqual([site.saved, site.count("POST /save")], [["ann: milk"], 1]);
});

for (const link of ["offline", "online"]) {
  for (const way of ["post", "submit"]) {
    test(`${link}, a ${way} from Ann's tab waits for her after Bob has signed in`, SLOW, async (t) => {
      const site = await offlineSite(t);
      site.user = "bob";
      const bobs = await site.open("/list");
      await bobs.kept("/edit", "bob");
      if (browserName === "chromium") await stopWorker(site.context, site.network.url);
      if (link === "offline") site.network.cut();
      await site[way]("save", "milk");
      if (way === "submit") await site.at("/list");
      await site.network.restore();
      await bobs.flush();
      assert.equal(site.count("POST /save"), 0);
      site.user = "ann";
      await site.go("/list");
      await site.flush();
      assert.deepEqual(site.saved, ["ann: milk"]);
    });
  }
}

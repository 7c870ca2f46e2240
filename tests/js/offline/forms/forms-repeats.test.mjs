// A form reaches its server once, and holds up no other.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { untilUnsent } from "../../fixtures/fetch-site.mjs";
import { form, formSite, layout, redirect } from "../../fixtures/form-site.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const ONCE = { retryServerErrors: false };
const NO_TOKEN = '<!doctype html><meta name="pocket-broker-user" content="ann">';

test("without retries of server errors", async (t) => {
  const site = await formSite(t, {}, ONCE);
  const { page } = site;
  t.beforeEach(async () => {
    await page.evaluate("offline.cancel({})");
    Object.assign(site, { routes: {}, writes: [], reads: [] });
  });

  for (const [name, routes, kind, writes] of [
    ["a 500", { "POST /save": { status: 500 } }, "unsure", 1],
    ["a sign-in for a signed-in user", { "POST /save": redirect("/enter/") }, "refused", 1],
    ["the same for the form's page", { "GET /new": redirect("/enter/") }, "refused", 0],
    ["a 403 for the form and its page", { "GET /new": { status: 403 }, "POST /save": { status: 403 } }, "refused", 1],
    ["a second 403", { "POST /save": { status: 403 } }, "refused", 2],
  ]) {
    await t.test(`${name} fails the form as ${kind}`, async () => {
      site.routes = routes;
      await site.queue();
      await site.flush();
      const [{ state, reason }] = await page.evaluate("offline.unsent.getSnapshot()");
      assert.deepEqual([state, reason.kind, site.writes.length], ["failed", kind, writes]);
    });
  }

  await t.test("presses with the same values share one request, unless it was answered", async () => {
    site.routes = { "POST /save": () => String(site.writes.length) };
    const press = (...files) =>
      page.evaluate(async (contents) => {
        const send = async (content) => {
          const body = new FormData();
          body.set("photo", new File([content], "p.png"));
          return (await globalThis.offline.fetch("/save", { method: "POST", body })).text();
        };
        return (await Promise.all(contents.map(send))).join();
      }, files);
    assert.deepEqual([await press("a", "a", "a"), await press("a", "b", "a")], ["1,1,1", "2,3,4"]);
    site.isBusy = true;
    await press("a", "a", "a");
    site.isBusy = false;
    assert.deepEqual([await site.flush(), site.writes.length], [[], 5]);
  });

  await t.test(
    "a press that htmx holds back during a slow request is the same form",
    { skip: onlyInTestAll },
    async () => {
      site.routes = { "POST /save": () => (site.writes[1] ? redirect("/") : delay(1_100, { status: 429 })) };
      const press = `offline.fetch("/save", { method: "POST", headers: { "HX-Request": "true" }, body: new URLSearchParams("a=1") })
      .then(({ headers }) => headers.get("Pocket-Broker-Queued"))`;
      const [first, second] = await page.evaluate(`(async () => [await ${press}, await ${press}])()`);
      assert.deepEqual([second, await site.flush(), site.writes.length], [first, [], 2]);
    },
  );

  await t.test("a nonce is renewed from the same form", async () => {
    site.routes = { "GET /new": layout(form("<input type=hidden name=nonce value=new>")) };
    await site.queue('{ body: new URLSearchParams("title=Milk&nonce=old&token=own") }');
    await site.flush();
    assert.equal(site.writes[0].body, "title=Milk&nonce=new&token=own");
  });

  const header = '{ headers: { "X-CSRFToken": "old" } }';
  const field = '{ body: new URLSearchParams("_csrf=old") }';
  for (const [name, init, start, cookie, token, getsAction] of [
    ["another page", field, layout(""), "", "_csrf=other", false],
    ["nowhere", header, NO_TOKEN, "", "old", false],
    ["nowhere, for a mere button", field, NO_TOKEN, "", "_csrf=old", false],
    ["the form's action", undefined, NO_TOKEN, "", "_csrf=n%2Bw&title=Milk", true],
    ["a cookie", header, NO_TOKEN, "csrftoken=new", "new", false],
  ]) {
    await t.test(`a token that its page lacks comes from ${name}`, async () => {
      site.routes = { "GET /new": NO_TOKEN, "GET /": start, "GET /save": form() };
      await page.evaluate(`document.cookie = "${cookie}"`);
      await site.queue(init);
      await site.flush();
      await page.evaluate('document.cookie = "csrftoken=; max-age=0"');
      const [{ body, headers }] = site.writes;
      assert.deepEqual([headers["x-csrftoken"] ?? body, site.reads.includes("/save")], [token, getsAction]);
    });
  }

  await t.test("a page that was the answer to a POST gets no GET", async () => {
    await site.addWorker();
    site.routes = { "POST /save": layout("Toggled") };
    await site.submit("Milk");
    await site.queue();
    assert.deepEqual([await site.flush(), site.reads.includes("/save")], [[], false]);
  });

  await t.test("a 500 whose page was left is not repeated, also after a retry", async () => {
    await site.navigate('location.href = "/new"');
    for (const begin of [() => site.queue(), () => page.evaluate("void offline.retry()")]) {
      site.writes = [];
      await new Promise((resolve, reject) => {
        const crash = async () => {
          if (site.writes.length === 1) resolve(await page.reload());
          return { status: 500, body: "<h1>Crash" };
        };
        site.routes = { "POST /save": crash };
        begin().catch(reject);
      });
      await untilUnsent(page, ([row]) => row?.state === "failed");
      const [{ mayBeApplied, reason }] = await site.flush();
      assert.deepEqual([mayBeApplied, reason, site.writes.length], [true, "Crash", 1]);
    }
  });
});

test("a form that takes its server 40 s", { skip: onlyInTestAll, concurrency: true }, async (t) => {
  const send = 'offline.fetch("/save", { method: "POST", body: new URLSearchParams("title=Milk") }).then(Boolean)';
  const slow = (name, begin) =>
    t.test(`arrives once from ${name}`, async (t) => {
      const site = await formSite(t, { wait: 100 });
      const answered = new Promise((resolve) => {
        site.routes = { "POST /save": () => delay(40_000, redirect("/")).finally(resolve) };
      });
      await Promise.all([begin(site), answered]);
      assert.deepEqual([await site.flush(), (await site.receipts()).length, site.writes.length], [[], 1, 1]);
    });
  await Promise.all([
    slow("its caller", (site) => site.page.evaluate(send)),
    slow("the queue", (site) => site.queue()),
  ]);
});

test("an explicit timeout ends an attempt although the site answers", async (t) => {
  const site = await formSite(t, { timeout: 1_000 });
  site.routes = { "POST /save": () => (site.writes[1] ? redirect("/") : new Promise(() => {})) };
  await site.queue();
  await site.flush();
  await untilUnsent(site.page, (rows) => rows.length === 0);
  assert.ok(site.writes.length > 1);
});

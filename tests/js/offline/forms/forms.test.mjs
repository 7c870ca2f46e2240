// The rules of docs/forms.md and of the doc comment of `forms`. tests/integrations has the real servers and libraries.
import assert from "node:assert/strict";
import { test } from "node:test";
import { untilUnsent } from "../../fixtures/fetch-site.mjs";
import { form, formSite, layout, redirect } from "../../fixtures/form-site.mjs";

const ERROR = '<ul class="errorlist"><li>No &lt;b&gt; or caf&eacute;.</li></ul>';
const REASON = "Title: No <b> or café.";
const BADGE = '<span class="badge text-bg-danger">Urgent</span>';
const SIGN_IN = layout("<form method=post><input name=p type=password></form>");
const json = (value) => ({ body: JSON.stringify(value), headers: { "Content-Type": "application/json" } });
const failure = json({ type: "failure", status: 400, data: '[{},"Milk","Taken"]' });

function resultOf([row]) {
  if (!row) return "done";
  if (row.state !== "failed") return /waits for its user/.test(row.lastError) ? "waits for its user" : "retried";
  return row.mayBeApplied ? "in doubt" : `refused: ${row.reason}`;
}

async function resultWith(site, routes) {
  await site.page.evaluate("offline.cancel({})");
  Object.assign(site, { routes, writes: [] });
  await site.queue();
  return resultOf(await site.flush());
}

test("the answer to a queued form", async (t) => {
  const site = await formSite(t);
  const stream = { "Content-Type": "text/vnd.turbo-stream.html" };
  /** The form's page, which is `html` for so many loads after the write. */
  const afterWrite = (html, loads) => ({ "GET /new": () => layout(site.writes[0] && loads-- > 0 ? html : form()) });
  const expiring = { "GET /new": () => layout(form(), site.writes[0] ? "" : "ann") };
  for (const [name, answer, expected, routes] of [
    ["a redirect", redirect("/notes/5"), "done"],
    ["a redirect whose page breaks off", redirect("/"), "done", { "GET /": { isCut: true } }],
    ["a redirect to the sign-in", redirect("/enter?next=/new"), "waits for its user", expiring],
    ["a redirect to a similar path", redirect("/enterprise"), "done"],
    ["HX-Redirect", { headers: { "HX-Redirect": "/" } }, "done"],
    [
      "HX-Location to the sign-in",
      { headers: { "HX-Location": '{"path":"/enter/"}' } },
      "waits for its user",
      expiring,
    ],
    ["a redirect to an error", redirect("/"), "in doubt", { "GET /": { status: 500 } }],
    ["a 307 to a refusal", redirect("/v2", 307), "in doubt", { "POST /v2": layout(form(ERROR, "Milk")) }],
    ["a redirect that adds a slash", redirect("/save/", 301), "in doubt", { "GET /save/": layout(form()) }],
    ["a redirect back", redirect("/new"), "done"],
    ["a redirect back to the saved input", redirect("/new"), "done", afterWrite(form("", "Milk"), 2)],
    ["a redirect back to input that shows once", redirect("/new"), "in doubt", afterWrite(form("", "Milk"), 1)],
    ["a redirect back to errors", redirect("/new"), "in doubt", afterWrite(form(ERROR), 1)],
    ["a redirect back to a red badge", redirect("/new"), "done", afterWrite(form(BADGE), 2)],
    ["a redirect to a list with that form", redirect("/save"), "done", { "GET /save": layout(form(ERROR)) }],
    ["a redirect back to errors and the input", redirect("/new"), "in doubt", afterWrite(form(ERROR, "Milk"), 1)],
    ["the same form beside an error", layout(ERROR + form("", "Milk")), "in doubt"],
    ["an error in a label", layout(form().replace("</label>", "<b class=error>Taken</b>$&")), "refused: Title: Taken"],
    ["the same form", layout(form(ERROR, "Milk")), `refused: ${REASON}`],
    ["the same form after a long head", layout(`<!--${" ".repeat(99_000)}-->${form(ERROR)}`), `refused: ${REASON}`],
    ["the inside of the form", "<input name=title><i class=error>Taken</i>", "refused: Taken"],
    ["the inside of the form, without an error", "<input name=title><i>Taken</i>", "in doubt"],
    ["the same form without an error", layout(form("<i>Taken</i>")), "in doubt"],
    ["the same form with its page's error", layout(form(ERROR)), "in doubt", { "GET /new": layout(form(ERROR)) }],
    ["the same form with 422", { status: 422, body: layout(form(ERROR)) }, `refused: ${REASON}`],
    ["an empty form beside the input", `<li>Milk</li>${form()}`, "done"],
    ["the same in a Turbo Stream", { headers: stream, body: `<template><li>Milk</li>${form()}</template>` }, "done"],
    ["a page with other forms", layout('<form action="/save"><input name=q></form><!-- <form> -->'), "done"],
    ["the new record's form", form("", "Milk").replace("/save", "/notes/5"), "done"],
    ["an empty answer", "", "done"],
    ["only an error", ERROR, "in doubt"],
    ["a sign-in form", SIGN_IN, "in doubt", { "GET /new": SIGN_IN }],
    ["a page that breaks off", { isCut: true }, "in doubt"],
    ["JSON", json({ id: 5 }), "done"],
    ["SvelteKit 2's failure", failure, "refused: Taken"],
    ["SvelteKit 3's failure", { ...failure, status: 400 }, "refused: Taken"],
    ["500", { status: 500 }, "in doubt"],
    ["a firewall's challenge", { status: 202, headers: { "x-amzn-waf-action": "challenge" } }, "retried"],
    ["a 301 to a GET that answers 204", redirect("/v2", 301), "in doubt", { "GET /v2": { status: 204 } }],
  ]) {
    await t.test(`${name}: ${expected}`, async () => {
      assert.equal(await resultWith(site, { "POST /save": answer, ...routes }), expected);
      if (!/waits|retried/.test(expected)) assert.equal(site.writes.filter(({ url }) => url === "/save").length, 1);
    });
  }

  await t.test("a list with a form of checkboxes, after htmx has deleted a row: done", async () => {
    await site.page.evaluate("offline.cancel({})");
    site.routes = { "DELETE /notes/5": '<form><input type=checkbox name=id><a hx-delete="/notes/6"></a></form>' };
    await site.queue('{ method: "DELETE", headers: { "HX-Request": "true" } }', "/notes/5");
    assert.deepEqual(await site.flush(), []);
  });

  await t.test("a redirect from a delete to its own page: in doubt", async () => {
    site.routes = { "POST /notes/5/delete": redirect("/notes/5/delete") };
    await site.queue("{}", "/notes/5/delete");
    assert.equal(resultOf(await site.flush()), "in doubt");
  });

  await t.test("a write with JSON and its idempotency key, after a 500 or a whole page: retried", async () => {
    for (const answer of [{ status: 500 }, SIGN_IN]) {
      await site.page.evaluate("offline.cancel({})");
      site.routes = { "POST /save": answer };
      await site.queue('{ body: "{}", headers: { "Content-Type": "application/json" } }');
      assert.equal(resultOf(await site.flush()), "retried");
    }
  });

  await t.test("a redirect to a home page with the sign-in form: done if it names the user", async () => {
    const home = (user) => layout("<form method=post><input name=p type=password></form>", user);
    for (const signIn of ['"/"', "undefined"]) {
      const options = `{ match: "/save", ...PocketBroker.forms({ signIn: ${signIn} }) }`;
      await site.page.evaluate(`void PocketBroker.createOfflineFetch("site", ${options})`);
      assert.equal(await resultWith(site, { "POST /save": redirect("/"), "GET /": home("ann") }), "done");
      assert.equal(await resultWith(site, { "POST /save": redirect("/"), "GET /": home("") }), "in doubt");
      const denied = await resultWith(site, { "POST /save": redirect("/?next=/save"), "GET /": home("ann") });
      assert.match(denied, signIn === "undefined" ? /in doubt/ : /^refused/);
    }
  });

  await t.test("without signIn, a redirect to what looks like one: in doubt", async () => {
    await site.page.evaluate('void PocketBroker.createOfflineFetch("site", { match: "/", ...PocketBroker.forms() })');
    const nobodys = SIGN_IN.replace('content="ann"', 'content=""');
    for (const to of ["/users/sign_in", "/gate"])
      assert.equal(await resultWith(site, { "POST /save": redirect(to), "GET /gate": nobodys }), "in doubt");
  });
});

test("the form's page before an attempt", async (t) => {
  const site = await formSite(t);
  const gone = { status: 404 };
  for (const [name, page, expected, routes] of [
    ["leads to the sign-in", redirect("/enter/"), "waits for its user", { "GET /": redirect("/enter/") }],
    ["is another user's", layout(form(), "bob"), "waits for its user"],
    ["names no user", form(), "waits for its user"],
    ["is unavailable", { status: 503 }, "retried"],
    ["is a worker's script", { headers: { "Content-Type": "text/javascript" } }, "done"],
    ["is gone", gone, "done"],
    ["is gone for another user", gone, "waits for its user", { "GET /": layout("", "bob") }],
    ["is gone, and no page names a user", gone, "refused: undefined", { "GET /": gone }],
  ]) {
    await t.test(`${name}: ${expected}`, async () => {
      const result = await resultWith(site, { "GET /new": page, ...routes });
      assert.deepEqual([result, site.writes.length], [expected, Number(expected === "done")]);
    });
  }

  await t.test("gives its token to fields, headers and the query, and nothing else changes", async () => {
    site.routes = {};
    const sent = async (type, body) => {
      const bytes = `new Uint8Array([${[...Buffer.from(body, "latin1")]}])`;
      await site.queue(
        `{ body: ${bytes}, headers: { "Content-Type": "${type}", "X-CSRFToken": "old" } }`,
        "/save?_csrf=old",
      );
      await site.flush();
      const { url, headers, body: received } = site.writes.pop();
      assert.deepEqual([url, headers["x-csrftoken"]], ["/save?_csrf=n%2Bw", "n+w"]);
      return received;
    };
    const pairs = (token) => `title=old%20%E9&_csrf=${token}&api_token=old`;
    const text = (token) => `{"title": 12345678901234567890, "_csrf": "${token}"}`;
    const part = (name, value) => `--b\r\nContent-Disposition: form-data; name=${name}\r\n\r\n${value}\r\n`;
    const parts = (token) =>
      `${part('"title"; filename="\xc3\xa9"', "\xff\0\r\n\r\nold\n")}${part('"_csrf"', token)}${part('"x"', "")}--b--\r\n`;
    assert.equal(await sent("application/x-www-form-urlencoded", pairs("old")), pairs("n%2Bw"));
    assert.equal(await sent("application/json", text("old")), text("n+w"));
    assert.equal(await sent("multipart/form-data; boundary=b", parts("old")), parts("n+w"));
  });

  await t.test("a sign-in is never queued, and a bad option is named", async () => {
    site.isBusy = true;
    assert.equal(await site.page.evaluate('offline.fetch("/enter/", { method: "POST" }).then((r) => r.status)'), 429);
    for (const [name, value] of Object.entries({
      signIn: 5,
      user: {},
      afterQueued: "javascript:0",
      retryServerErrors: "no",
      login: "/",
    })) {
      const call = `try { PocketBroker.forms(${JSON.stringify({ [name]: value })}) } catch (e) { [e.code, e.details.argument] }`;
      assert.deepEqual(await site.page.evaluate(call), ["InvalidArgument", name]);
    }
  });
});

test("without the option user, a form waits for the user of its page, and holds up no other user's", async (t) => {
  const site = await formSite(t, {}, { user: null });
  const signIn = async (user) => {
    site.routes = { "GET /new": layout(form(), user), "GET /": layout("", user) };
    await site.navigate("location.reload()");
  };
  const titles = () => site.writes.map(({ body }) => new URLSearchParams(body).get("title"));
  site.routes = { "GET /new": { status: 503 } };
  await site.queue();
  await signIn("bob");
  assert.equal(resultOf(await site.flush()), "waits for its user");
  await site.page.evaluate(
    'offline.fetch("/save", { method: "POST", body: new URLSearchParams("title=Tea") }).then(() => {})',
  );
  assert.deepEqual(titles(), ["Tea"]);
  await signIn("ann");
  assert.deepEqual([await site.flush(), titles(), (await site.receipts()).length], [[], ["Tea", "Milk"], 1]);
});

test("a run of forms loads its page again only if a token or the user may have changed", async (t) => {
  const site = await formSite(t);
  const withToken = (token) => form().replace("n&#x2B;w", token);
  /** Each form uses up its token. */
  const oneTime = () => layout(withToken(site.writes.length));
  const shared = () => oneTime().replace("other", site.writes.length);
  const list = () => shared().replace("/save", "/search");
  const bobs = () => layout(form(), site.writes[0] ? "bob" : "ann");
  for (const [name, routes, loads, tokens] of [
    ["the same token each time", {}, 2, ["n+w", "n+w", "n+w", "n+w"]],
    ["a new token, and the form on the next page", { "GET /new": oneTime, "GET /": oneTime }, 1, ["0", "1", "2", "3"]],
    ["a new token for all forms", { "GET /new": shared, "GET /": list }, 1, ["0", "1", "2", "3"]],
    ["a new token for each form", { "GET /new": oneTime }, 4, ["0", "1", "2", "3"]],
    ["an answer to another user", { "GET /new": bobs, "GET /": bobs }, undefined, ["n+w"]],
  ]) {
    await t.test(name, async () => {
      // While the page is unavailable, the whole backlog builds up.
      site.routes = { "GET /new": { status: 503 } };
      for (const title of "abcd") await site.queue(`{ body: new URLSearchParams("_csrf=old&title=${title}") }`);
      await site.flush();
      Object.assign(site, { routes, writes: [], reads: [] });
      await site.flush();
      assert.deepEqual(
        site.writes.map(({ body }) => new URLSearchParams(body).get("_csrf")),
        tokens,
      );
      if (loads) assert.equal(site.reads.filter((path) => path === "/new").length, loads);
    });
  }
});

test("a worker's copy of the page is no evidence of its user, and a late redirect none of a save", async (t) => {
  const site = await formSite(t, { wait: 300 });
  await site.addWorker();
  await site.page.evaluate('caches.open("pages").then((cache) => cache.add("/new"))');
  assert.equal(await resultWith(site, { "GET /new": layout(form(), "bob") }), "waits for its user");
  site.routes = {};
  assert.deepEqual([await site.flush(), site.writes.length], [[], 1]);

  const queued = site.submit("Late");
  site.routes = { "POST /save": () => queued.then(() => redirect("/enter/")) };
  await queued;
  await untilUnsent(site.page, ([row]) => row?.state === "failed" && row.mayBeApplied);
  assert.deepEqual([await site.page.evaluate("location.pathname"), site.writes.length], ["/new", 2]);
});

test("under a worker, a form whose page is left during its attempt arrives once", async (t) => {
  const site = await formSite(t);
  await site.addWorker();
  await new Promise((resolve, reject) => {
    const leave = () => site.navigate('location.href = "/other"').then(resolve);
    site.routes = { "POST /save": () => (site.writes[1] ? redirect("/") : leave().then(() => redirect("/"))) };
    site.queue().catch(reject);
  });
  await untilUnsent(site.page, (rows) => rows.length === 0);
  assert.equal(site.writes.length, 1);
});

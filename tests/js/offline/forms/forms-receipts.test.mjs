// What is kept of a queued form: its input and the server's words. SAVE_SCHEMA=1 writes the fixture if it is missing.
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { form, formSite, layout, RECEIPTS, redirect } from "../../fixtures/form-site.mjs";
import { shows } from "../../support/on-page.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const typed = (type, body) => ({ headers: { "Content-Type": type }, body });
const BANNER = "<p role=alert>Maintenance</p>";
const latin = (text) => Buffer.from(text, "latin1");

test("each result has the server's words", async (t) => {
  const site = await formSite(t);
  const warning = layout(`<ul><li class=warning>Note <a href=/>5</a> is gone.</ul><h1>Home</h1>${BANNER}`);
  const gone = { "GET /new": redirect("/"), "GET /": warning };
  const why = `<h1>Delete</h1><p>It has books.</p>${BANNER}`;
  const back = () => layout((site.writes[0] ? "<p class=alert>Locked</p>" : "") + form());
  const rows = form('<p class=text-danger><a class="text-red error" href=/>Delete</a></p>'.repeat(10_000));
  const like = "<form hx-post=/save><button name=title class=btn-danger><i class=text-red>1</i></button></form>";
  for (const [name, answer, expected, routes] of [
    ["a confirmation", layout("<h1>Delete</h1><p>Are you sure?"), "sent: Delete\nAre you sure?"],
    ["a deleted record", redirect("/"), "sent: Maintenance\nHome\nNote 5 is gone. · New", gone],
    ["nothing new", layout(why), "sent: Maintenance\nDelete\nIt has books.", { "GET /new": layout(why) }],
    ["only a link", layout("<div class=error><a href=#title>Enter a title</a></div>"), "sent: Enter a title"],
    ["a redirect back", redirect("/new"), "sent: Locked", { "GET /new": back }],
    ["HX-Redirect", { headers: { "HX-Redirect": "/new" } }, "sent: Locked", { "GET /new": back }],
    ["an alert on a list", layout("<h1>Notes</h1><p>Tea<p role=alert>Thanks"), "sent: Thanks\nNotes\nTea"],
    ["a red fragment", "<p class=text-red-600>Too late", "sent: Too late"],
    ["a stream of red links", typed("text/vnd.turbo-stream.html", rows), "sent: Title: Delete"],
    ["a button that swaps itself", like, "sent: 1"],
    ["JSON", typed("application/json", '{"note":"Late","token":"x"}'), "sent: note: Late"],
    ["a long text", `<p>${"😀".repeat(3_000)}`, `sent: ${"😀".repeat(2_499)}…`],
    ["the same form", layout(form("<p class=flash>Taken")), "unsure: Taken"],
    ["an export", typed("text/csv", "a,b"), "unsure: "],
    ["a redirect to an export", redirect("/"), "unsure: ", { "GET /": typed("application/pdf", "%PDF") }],
    ["too much HTML", `<p>Start</p>${" ".repeat(2 ** 21)}<p>End`, "unsure: Start"],
    ["too deep HTML", `<p>Start</p>${"<div>".repeat(100_000)}End`, "unsure: Start"],
    ["entities", { status: 404, body: `<style>${" ".repeat(9_000)}</style>Gr&ouml;&szlig;e` }, "refused: Größe"],
    ["an encoding in the header", typed("text/html; charset=iso-8859-15", latin("<p>\xa45")), "sent: €5"],
    ["an encoding in the page", { body: latin('<meta charset="windows-1251"><p>\xc4\xe0') }, "sent: Да"],
    ["encoded plain text", { status: 400, ...typed("text/plain; charset=latin1", latin("Größe")) }, "refused: Größe"],
  ]) {
    await t.test(name, async () => {
      Object.assign(site, { routes: { "POST /save": answer, ...routes }, writes: [] });
      await site.queue();
      const failed = (await site.flush()).map((row) => `${row.mayBeApplied ? "unsure" : "refused"}: ${row.reason}`);
      const receipts = await site.receipts();
      await site.page.evaluate(`offline.cancel({}).then(() => ${RECEIPTS}.dismiss(["${receipts[0]?.id}"]))`);
      assert.deepEqual([...failed, ...receipts.map(({ said }) => `sent: ${said}`)], [expected]);
    });
  }

  await t.test("an outcome keeps JSON, but no page", async () => {
    const outcomes = await site.page.evaluate(
      'offline.broker().then((broker) => Array.fromAsync(broker.outcomes("requests")))',
    );
    assert.deepEqual(
      outcomes.flatMap(({ result }) => result?.body || []),
      [{ note: "Late", token: "x" }],
    );
  });

  await t.test("an endless download ends when its caller cancels, and leaves no receipt", async () => {
    let closed;
    const write = (response) => {
      closed = once(response, "close");
      // Firefox closes a cancelled download only when more of it arrives.
      const more = () => response.write("a".repeat(1e6));
      response.on("drain", more);
      more();
    };
    site.routes = { "POST /save": { ...typed("text/csv"), write } };
    await site.page.evaluate(
      'offline.fetch("/save", { method: "POST", body: new URLSearchParams("a=1") }).then(({ body }) => body.cancel())',
    );
    await closed;
    assert.deepEqual(await site.receipts(), []);
  });
});

const DATABASE = "pocket-broker:receipts:site";

/** Runs in the page. Returns the records, after it has stored `saved` in a database of that version. */
async function records(name, version, saved) {
  const { decodeBody, encodeBody } = globalThis.PocketBroker;
  const added = saved ? await decodeBody(saved) : [];
  const done = (request) =>
    new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
  if (saved) indexedDB.deleteDatabase(name);
  const opening = indexedDB.open(name, version);
  opening.onupgradeneeded = () => {
    const store = opening.result.createObjectStore("receipts", { keyPath: "order", autoIncrement: true });
    for (const index of ["id", "user", "filesUntil"]) store.createIndex(index, index);
    for (const record of added) store.add(record);
  };
  const database = await done(opening);
  const found = await done(database.transaction("receipts").objectStore("receipts").getAll());
  database.close();
  return encodeBody(found);
}

test("a receipt", async (t) => {
  const site = await formSite(t);
  const { page } = site;
  const fixture = new URL("../../fixtures/schemas/receipts-1.json", import.meta.url);
  const restore = (version) => page.evaluate(records, DATABASE, version, JSON.parse(readFileSync(fixture, "utf8")));
  const values = () =>
    page.evaluate(`${RECEIPTS}.list().then(([{ fields }]) => Promise.all(fields.map(([, v]) => v.text?.() ?? v)))`);

  await t.test("keeps fields and files over a reload, but no password or token", async () => {
    site.routes = { "GET /new": layout(form("<input type=password name=code>")) };
    await site.queue(
      `{ headers: { "X-CSRFToken": "SECRET" }, body: [["_csrf", "SECRET"], ["code", "SECRET"], ["title", "Milk"],
        ["photo", new File(["bytes"], "p.png")]].reduce((body, field) => (body.append(...field), body), new FormData()) }`,
      "/save?_csrf=SECRET",
    );
    await site.flush();
    await page.reload();
    assert.deepEqual(await values(), ["Milk", "bytes"]);
    const saved = JSON.stringify(await page.evaluate(records, DATABASE, 1));
    assert.doesNotMatch(saved, /SECRET/);
    if (process.env.SAVE_SCHEMA && !existsSync(fixture)) writeFileSync(fixture, `${saved}\n`);
  });

  await t.test("of format 1 opens, and keeps its files for a day", async () => {
    await page.evaluate("Date.now = () => 0");
    await restore(1);
    const [{ at }] = await site.receipts();
    await page.evaluate(`Date.now = () => ${at + 23 * 3_600_000}`);
    assert.deepEqual(await values(), ["Milk", "bytes"]);
    await page.evaluate(`Date.now = () => ${at + 25 * 3_600_000}`);
    assert.deepEqual([await values(), (await site.receipts())[0].droppedFiles], [["Milk"], [["photo", "p.png"]]]);
  });

  await t.test("has its values in the encoding of the form's page", async () => {
    site.routes = { "GET /new": typed("text/html; charset=windows-1251", layout(form())) };
    await site.queue('{ body: "title=%C4%E0", headers: { "Content-Type": "application/x-www-form-urlencoded" } }');
    await site.flush();
    assert.deepEqual((await site.receipts())[1].fields, [["title", "Да"]]);
  });

  await t.test("goes once there are 500 newer ones", { skip: onlyInTestAll }, async () => {
    await page.evaluate(`document.querySelector("pocket-unsent").remove();
      ${RECEIPTS}.list().then(async ([{ order, ...first }]) => {
        for (let n = 0; n < 500; n++) await ${RECEIPTS}.add({ ...first, id: String(n) });
      })`);
    assert.deepEqual(
      (await site.receipts()).map(({ id }) => Number(id)),
      [...Array(500).keys()],
    );
  });

  await t.test("is hidden from another user, whose page leaves only the id that prevents a repeat", async () => {
    const ids = (await site.receipts()).map(({ id }) => id);
    await page.evaluate(
      'void PocketBroker.createOfflineFetch("site", { match: "/", ...PocketBroker.forms({ user: "bob" }) })',
    );
    assert.deepEqual(await site.receipts(), []);
    await shows(async () => /Milk|Да/.test(JSON.stringify(await page.evaluate(records, DATABASE, 1))), false);
    await page.reload();
    assert.deepEqual([await site.receipts(), await page.evaluate(`${RECEIPTS}.has("${ids[0]}")`)], [[], true]);
  });

  await t.test("of a newer format is refused, and a form that can't get one stays", async () => {
    await restore(2);
    assert.equal(await page.evaluate(`${RECEIPTS}.list().catch(({ code }) => code)`), "VersionTooNew");
    await site.queue();
    const [{ state, mayBeApplied }] = await site.flush();
    assert.deepEqual([state, mayBeApplied, site.writes.length], ["failed", true, 3]);
  });

  await t.test("is deleted with its broker, as is the heading of its page", async () => {
    const [own, other] = ["site", "site:ann"].map((broker) => `pocket-broker:notes:"${broker}":ann`);
    for (const key of [own, other]) await page.evaluate((key) => localStorage.setItem(key, "[]"), key);
    await page.evaluate('offline.close().then(() => PocketBroker.deleteBroker("site"))');
    const keys = await page.evaluate("Object.keys(localStorage)");
    assert.deepEqual([keys.includes(own), keys.includes(other)], [false, true]);
    assert.deepEqual(await site.receipts(), []);
    const names = (await page.evaluate("indexedDB.databases()")).map(({ name }) => name);
    assert.ok(!names.includes("pocket-broker:receipts:site"));
  });
});

// <pocket-unsent>: receipts, long lists, labels and letters.
import assert from "node:assert/strict";
import { test } from "node:test";
import { form, layout } from "../../fixtures/form-site.mjs";
import { ELEMENT, panelSite, visible } from "../../fixtures/unsent-panel.mjs";
import { shows } from "../../support/on-page.mjs";

const pairs = (text) => `{ body: "${text}", headers: { "Content-Type": "application/x-www-form-urlencoded" } }`;

test("a receipt keeps its label and the server's words, opens again, and goes with its note", async (t) => {
  const site = await panelSite(t);
  const { page } = site;
  site.routes = {
    "GET /new": layout(`<nav><h1>Brand</h1></nav><h1>Compose</h1>${form("<input type=password name=p>")}`),
    "GET /": layout("<h1>Really &lt;b&gt;?</h1>"),
  };
  await site.addWorker();
  await site.go("/new");
  await site.saveQueued('f.title.value = "Milk"; f.p.value = "hunter2"');
  assert.match(String(await site.texts("label")), /^Compose\W+Save\W+Milk$/);
  const heading = await site.texts("heading");
  await site.send();
  await site.go("/other");
  await site.shows("sent");
  assert.match(String(await site.texts("label")), /^Compose\W+Save\W+Milk$/);
  assert.match(String(await site.texts("reason")), /Really <b>\?/);
  assert.notDeepEqual(await site.texts("heading"), heading);
  await page.evaluate(`${ELEMENT}.label = (row) => "Own " + new URLSearchParams(row.body.body).get("title")`);
  await site.until(`${visible("label")}[0].textContent === "Own Milk"`);

  await site.fix();
  await site.until('document.forms[0].title.value === "Milk"');
  site.routes["GET /new"] = layout("<p>Gone");
  await site.fix();
  await site.shows("sent");
  assert.deepEqual(await site.left(), ["Milk"]);
  await site.press("dismiss");
  await site.shows("");
  assert.doesNotMatch(await site.stored(), /Compose|Milk|hunter2/);
});

test("an online form leaves no note, and a label has no hidden value and no password", async (t) => {
  const site = await panelSite(t);
  site.routes["GET /new"] = layout(`<h1>Private</h1><form method=post action=/save>
    <input type=hidden name=post value=yes><input type=password name=p><button>Remove</button></form>`);
  await site.addWorker();
  await site.go("/new");
  await site.save();
  assert.doesNotMatch(await site.stored(), /Private|Remove/);
  await site.go("/new");
  await site.saveQueued('f.p.value = "hunter2"; f.p.click(); f.p.type = "text"');
  assert.match(String(await site.texts("label")), /^Private\W+Remove\W+save$/);
});

test("of 500 receipts and four requests, three rows show, with the failed one among them", async (t) => {
  const site = await panelSite(t);
  await site.page.evaluate(`{
    const HOOKS = Symbol.for("pocket-broker.offline-hooks");
    const request = { url: location.href, method: "POST", headers: {} };
    const rows = [0, 1, 2, 3].map((id) => ({ messageId: "m" + id, body: request, headers: {}, state: id < 3 ? "ready" : "failed" }));
    let all = Array.from({ length: 500 }, (_, id) => ({ id: "m" + id, request, fields: [], droppedFiles: [], said: "" }));
    let changed;
    const receipts = { list: async () => all, watch: (listener) => (changed = listener),
      async dismiss(ids) { all = all.filter(({ id }) => !ids.includes(id)); changed() } };
    ${ELEMENT}.offline = { unsent: { getSnapshot: () => rows, subscribe: (listener) => (listener(), () => {}) },
      [HOOKS]: { forms: { panel: offline[HOOKS].forms.panel, receipts } } };
  }; 0`);
  await site.shows("behind,behind,refused");
  assert.equal(await site.page.evaluate(`${ELEMENT}.shadowRoot.querySelectorAll("li").length`), 4);
  assert.match(String(await site.texts("more")), /500/);
  await site.press("more");
  assert.equal((await site.texts("sent")).length, 496);
  await site.page.evaluate(`for (const detail of [1, 2])
    ${visible("dismiss")}[detail].dispatchEvent(new MouseEvent("click", { detail }))`);
  await shows(async () => (await site.texts("sent")).length, 495);
  await site.press("dismiss-all");
  await site.shows("behind,behind,behind,refused");
  assert.ok(await site.page.evaluate(`${ELEMENT}.shadowRoot.activeElement === ${visible("list")}[0]`));
});

test("a list that can't be read shows the error, not an empty panel", async (t) => {
  const site = await panelSite(t);
  await site.queue();
  await site.page.evaluate(async () => {
    const { name, version } = (await indexedDB.databases()).find((database) => database.name.includes(":fetch:"));
    indexedDB.open(name, version + 1);
  });
  await site.until(`${visible("problem")}[0]?.textContent.endsWith(offline.unsent.error?.message)`);
  assert.deepEqual(await site.texts("row"), []);
});

test("an unsure row quotes the server, and opens its form", async (t) => {
  const site = await panelSite(t);
  site.routes["POST /save"] = layout(`<h1>Preview</h1>${form("", "Milk")}`);
  await site.queue();
  await site.send();
  await site.shows("unsure");
  assert.match(String(await site.texts("reason")), /Preview/);
  await site.fix();
  await site.until('document.forms[0].title.value === "Milk"');
});

test("a row shows the start of a long quote, and opens to the rest", async (t) => {
  const site = await panelSite(t);
  const words = `${"word ".repeat(150)}end`;
  site.routes["POST /save"] = `<p>${words}`;
  await site.queue();
  await site.send();
  await site.shows("sent");
  const [start] = await site.texts("reason");
  const isOpen = () => site.page.evaluate(`${ELEMENT}.shadowRoot.querySelector("[part=rest]").checkVisibility()`);
  assert.deepEqual([start.length, await isOpen()], [500, false]);
  await site.press("open");
  assert.deepEqual([start + (await site.texts("rest")), await isOpen()], [words, true]);
});

test("a list of validation errors shows each field and its message, also if it is cut off", async (t) => {
  const site = await panelSite(t);
  const error = (field, input) => ({ type: "string_too_long", loc: ["body", field], msg: 'At most "3"', input });
  for (const input of ["Milk", "x".repeat(9_000)]) {
    const body = JSON.stringify({ detail: [error("title", "Milk"), error("text", input)] });
    site.routes["POST /save"] = { status: 422, headers: { "Content-Type": "application/json" }, body };
    await site.queue();
    await site.send();
  }
  await site.shows("refused,refused");
  assert.deepEqual(await site.texts("reason"), Array(2).fill('title: At most "3"\ntext: At most "3"'));
});

test("only passwords, tokens and card numbers are secret", async (t) => {
  const site = await panelSite(t, { storePasswords: true });
  const plain =
    "card[title] passenger session[topic] keyword monkey author token[name] key session compass shipping".split(" ");
  const secret =
    `user[password_confirmation] password1 newPassword pass pwd csrfmiddlewaretoken _csrf authenticity_token
    apiKey client_secret card[number] cc-number card[cvc] _wpnonce pin plainPassword[first]`.split(/\s+/);
  site.routes = { "POST /save": { status: 422 } };
  await site.queue(pairs([...plain, ...secret].map((name) => `${name}=${name}`).join("&")));
  await site.send();
  await site.shows("refused");
  await site.fix();
  await site.shows("refused");
  assert.deepEqual(await site.left(), plain);
});

test("without forms(), a reason keeps the letters of every entity", async (t) => {
  const site = await panelSite(t);
  await site.page.evaluate(`void (${ELEMENT}.offline = offline = PocketBroker.createOfflineFetch("plain",
    { match: "/", wasm: "/pkg/wasm/pocket_broker_bg.wasm" }))`);
  site.routes["POST /save"] = { status: 422, body: "<p>Gr&ouml;&szlig;e &Zcaron; &#x20AC; &amp;lt; &lt;img&gt;" };
  await site.queue(pairs("title=Gr%F6%DFe+%26%231078%3B&more=%C3%A9+é%26%23233%3B"));
  await site.send();
  await site.shows("refused");
  assert.deepEqual(await site.texts("reason"), ["Größe Ž € &lt; <img>"]);
  assert.deepEqual(await site.texts("label"), ["Größe ж, é é&#233;"]);
});

for (const [charset, enctype, text] of [
  ["shift_jis", "application/x-www-form-urlencoded", "表示 ö"],
  ["windows-1251", "multipart/form-data", "Привет ö"],
])
  test(`a form in ${charset} keeps its letters`, async (t) => {
    const site = await panelSite(t);
    site.routes["GET /new"] = layout(form().replace("<form", `<form enctype=${enctype}`)).replace("utf-8", charset);
    await site.addWorker();
    await site.go("/new");
    await site.saveQueued(`f.title.value = "${text}"`);
    assert.ok(String(await site.texts("label")).endsWith(text));
  });

test("Discard says at once that a stalled attempt holds the request", async (t) => {
  const site = await panelSite(t, { wait: 50 });
  site.routes["POST /save"] = () => new Promise(() => {});
  await site.page.evaluate(`${ELEMENT}.texts = { held: "HELD" }; confirm = () => true;
    void offline.fetch("/save", { method: "POST", ...${pairs("title=Milk")} })`);
  await site.shows("sending");
  assert.equal(await site.page.evaluate(`${visible("discard")}[0].click(); ${visible("notice")}.length`), 1);
  await site.until(`${visible("notice")}[0].textContent === "HELD"`);
});

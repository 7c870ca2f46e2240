// <pocket-unsent> never loses input: corrections that lack a value, and pages that lack a change.
import assert from "node:assert/strict";
import { test } from "node:test";
import { form, layout, redirect } from "../../fixtures/form-site.mjs";
import { ELEMENT, panelSite, visible } from "../../fixtures/unsent-panel.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const RICH = "<p>Dear all</p>";

test("a correction", async (t) => {
  const site = await panelSite(t);
  const { page } = site;
  let loads = 0;
  const controls = () => `<input type=hidden name=rev value=${++loads}><input type=hidden name=rows value=1>
    <input type=hidden name=rich><input name=card[line]>`;
  site.routes = {
    "GET /new": () => layout(form(controls()).replace("<form", "<form enctype=multipart/form-data")),
    "POST /save": ({ body }) => (body.includes("Bad!") ? { status: 422 } : redirect("/")),
  };
  await site.addWorker();
  const fieldValue = (name) => page.evaluate(`document.forms[0]["${name}"].value`);
  async function refuseAndFix(source) {
    await page.evaluate("offline.cancel({})");
    await site.go("/new");
    await site.saveQueued(`f.title.value = "Bad!"; ${source}`);
    await site.send();
    await site.shows("refused");
    await site.fix();
    await site.until('document.forms[0].title.value === "Bad!"');
  }
  async function assertStays() {
    await site.until(`${visible("refused")}.length`);
    assert.equal((await site.flush())[0]?.state, "failed");
  }

  await t.test("gets hidden rich text but no old version, and then discards the refused form", async () => {
    await refuseAndFix(`f.rich.value = "${RICH}"; f["card[line]"].value = "one"`);
    assert.deepEqual(await Promise.all(["rich", "rev", "card[line]"].map(fieldValue)), [RICH, String(loads), "one"]);
    await site.save('f.title.value = "Good"');
    await site.until("offline.unsent.getSnapshot()?.length === 0");
  });
  await t.test("keeps it if an editor overwrites that text at the submit", { skip: onlyInTestAll }, async () => {
    await refuseAndFix(`f.rich.value = "${RICH}"`);
    await site.save('f.title.value = "Good"; f.onsubmit = () => void (f.rich.value = "")');
    await assertStays();
    assert.deepEqual(await site.left(), [RICH]);
  });
  await t.test("keeps it, and shows the rows and files that the page lacks", async () => {
    await refuseAndFix(`f.rows.value = 3; f["card[line]"].value = "one";
      f.insertAdjacentHTML("beforeend", "<input name=card[line] value=one><input name=card[line] value=three>");
      f.onformdata = ({ formData }) => formData.append("scan", new File(["bytes"], "scan.txt"))`);
    assert.equal(await fieldValue("rows"), "1");
    await site.save('f.title.value = "Good"');
    await assertStays();
    assert.deepEqual(await site.left(), ["3", "one", "three", "scan.txt"]);
    const download = `fetch(${visible("values")}[0].querySelector("a").href).then((file) => file.text())`;
    assert.equal(await page.evaluate(download), "bytes");
  });
  await t.test("keeps it if a blank form replaces the filled one", { skip: onlyInTestAll }, async () => {
    await refuseAndFix("");
    await page.evaluate("document.forms[0].outerHTML += ''");
    await site.save('f.title.value = "Other"');
    await assertStays();
  });
});

test("at phone width, Fix scrolls to its field below three rows", async (t) => {
  const site = await panelSite(t);
  await site.page.setViewport({ width: 360, height: 500 });
  site.routes["POST /save"] = { status: 422, body: "Too short. ".repeat(20) };
  for (let count = 0; count < 3; count += 1) await site.queue();
  await site.send();
  await site.shows("refused,refused,refused");
  await site.fix();
  await site.shows("refused,refused,refused");
  await site.until(() => {
    const { title } = document.forms[0];
    const { top, bottom } = title.getBoundingClientRect();
    return title.value === "Milk" && top >= 0 && bottom <= innerHeight;
  });
});

test("Fix and leaving keeps a form, although another has the same values", async (t) => {
  const site = await panelSite(t);
  site.routes["POST /save"] = { status: 422 };
  await site.queue();
  await site.queue();
  await site.send();
  await site.shows("refused,refused");
  await site.fix();
  await site.until('document.forms[0].title.value === "Milk"');
  await site.page.click("[name=title]");
  await site.go("/");
  await site.shows("refused,refused");
  assert.equal((await site.flush()).length, 2);
});

test("Fix opens the last visited page of a form that was in the answer to a POST", {
  skip: onlyInTestAll,
}, async (t) => {
  const site = await panelSite(t);
  site.routes["POST /save"] = { status: 422, body: layout(form()) };
  await site.addWorker();
  await site.save();
  await site.saveQueued('f.title.value = "Milk"');
  await site.send();
  await site.shows("refused");
  await site.fix();
  await site.until('location.pathname === "/new" && document.forms[0].title.value === "Milk"');
});

test("the warning that a page lacks a change", async (t) => {
  const site = await panelSite(t);
  const { page } = site;
  const editor = form("<textarea name=text>old</textarea>", "Title");
  site.routes = {
    "GET /notes/1": layout(editor),
    "GET /notes/2": layout(
      form("<input type=hidden name=row-0-id value=7><input name=row-0-text><input name=row-1-text>").replace(
        "<button",
        "<input name=size value=M>$&",
      ),
    ),
    "GET /": layout(form("<input type=checkbox name=open checked><select name=to><option>All</select>")),
    "GET /today": layout(form("<input name=day value=today>").replace('<input name="title"', "$& required")),
    "GET /notes/new": layout(editor),
  };
  await site.addWorker();
  const warns = (count) => site.until(`${visible("stale")}.length === ${count}`);
  const text = () => page.evaluate("document.forms[0].text.value");

  await t.test("offers a missed form in an empty panel, and shows what does not fit", async () => {
    await site.go("/notes/1");
    await page.evaluate(`offline[Symbol.for("pocket-broker.offline-hooks")].missedForms = async () => [{ id: "1", droppedFiles: [],
      request: { url: origin + "/save", method: "POST", headers: {} }, fields: [["text", "online"], ["extra", "row"]] }];
      void (${ELEMENT}.offline = offline)`);
    await warns(1);
    await site.press("fill");
    await site.until(`${visible("values")}.length`);
    assert.deepEqual([await text(), await site.left()], ["online", ["row"]]);
  });
  await t.test("is absent on a form that came empty, and after a submit in place", async () => {
    for (const path of ["/", "/today"]) {
      await page.evaluate("offline.cancel({})");
      await site.go(path);
      await site.saveQueued('f.title.value = "Milk"');
      assert.deepEqual(await site.texts("stale"), [], path);
    }
    await site.go("/notes/1");
    await site.until(`${visible("row")}.length`);
    await page.evaluate(`{ const f = document.forms[0]; f.text.value = "first";
      f.onsubmit = () => (fetch("/save", { method: "POST", body: new FormData(f) }), f.reset(), false); f.requestSubmit() }`);
    await site.until(`${visible("row")}.length === 2`);
    assert.deepEqual(await site.texts("stale"), []);
  });
  await t.test("offers the newest queued form, also in a new body, and outlasts its sending", async () => {
    await site.go("/notes/1");
    await site.saveQueued('f.text.value = "second"');
    await warns(1);
    await site.press("fill");
    await warns(0);
    assert.equal(await text(), "second");
    await page.evaluate(`document.body.innerHTML = ${JSON.stringify(`<pocket-unsent></pocket-unsent>${editor}`)}`);
    await warns(1);
    await site.send();
    await site.shows("sent,sent,sent");
    await warns(1);
  });
  await t.test("is shown whatever the URL is, and for fields of a record that were empty", async () => {
    await site.go("/notes/new");
    await site.saveQueued('f.title.value = "Milk"');
    await warns(1);
    await site.go("/notes/2");
    await site.saveQueued('f.title.value = f["row-0-text"].value = f["row-1-text"].value = "Milk"');
    await warns(1);
  });
  await t.test("fills in neither over new input nor a row that would be added twice", async () => {
    await page.type("[name=title]", "Tea");
    await site.press("fill");
    assert.deepEqual(await page.evaluate("[...new FormData(document.forms[0]).values()]"), [
      "n+w",
      "Tea",
      "7",
      "Milk",
      "",
      "M",
    ]);
  });
});

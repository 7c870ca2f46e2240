// <pocket-unsent>, on a real offline fetch.
import assert from "node:assert/strict";
import { test } from "node:test";
import { form, formSite, layout, redirect } from "../../fixtures/form-site.mjs";

const ELEMENT = 'document.querySelector("pocket-unsent")';
const part = (name) => `${ELEMENT}.shadowRoot.querySelector("[part~=${name}]")`;
const STATES = `[...${ELEMENT}.shadowRoot.querySelectorAll("[part~=row]")].map((row) => row.dataset.state).join()`;
const shows = (page, states) =>
  page.waitForFunction(`offline.unsent.getSnapshot() && ${STATES} === "${states}"`, { polling: 20 });
const textOf = (page, name) => page.evaluate(`${part(name)}.textContent`);

test("a row follows its request through each state, and shows no secret and no markup", async (t) => {
  const site = await formSite(t, { storePasswords: true }, { retryServerErrors: true });
  const { page } = site;
  site.routes = { "GET /new": { isCut: true } };
  await site.queue('{ body: new URLSearchParams("_csrf=old&user[password]=secret&title=<b>Milk&size=2&more=3") }');
  await shows(page, "offline");
  assert.equal(await textOf(page, "label"), "<b>Milk, 2");

  await page.evaluate(`${ELEMENT}.texts = { earlier: "DOUBT" }`);
  /** Whether Discard warns, and whether the request may have been applied. */
  const doubts = () =>
    page.evaluate(`confirm = (text) => void (window.question = text); ${part("discard")}.click();
      [question.includes("DOUBT"), offline.unsent.getSnapshot()[0].mayBeApplied]`);
  assert.equal(...(await doubts()));

  const json = { "Content-Type": "application/json" };
  for (const [answer, state, reason = ""] of [
    [redirect("/enter/"), "signIn"],
    [{ status: 403 }, "forbidden"],
    [layout(form("<i class=error>&lt;img src=x&gt;</i>")), "refused", "Title: <img src=x>"],
    [{ status: 422, headers: json, body: '{"errors":{"title":["<i>taken"]}}' }, "refused", "title: <i>taken"],
    [{ status: 404, body: "<h1>It&#x27;s &lt;gone</h1><script>1" }, "refused", "It's <gone"],
    [{ status: 500 }, "failing"],
    [{ isCut: true }, "unsure"],
  ]) {
    site.routes = { "POST /save": () => shows(page, "sending").then(() => answer) };
    if (state === "signIn") site.routes = { "GET /new": answer, "GET /": answer };
    await page.evaluate(`${part("retry")}.focus(); ${part("retry")}.click()`);
    await page.waitForFunction(
      `${STATES} === "${state}" && ${part("reason")}.textContent === ${JSON.stringify(reason)}`,
      { polling: 20 },
    );
    assert.ok(await page.evaluate(`${ELEMENT}.shadowRoot.activeElement === ${part("retry")}`));
    if (state === "failing") assert.deepEqual(await doubts(), [true, true]);
  }

  await page.evaluate(`Object.assign(${ELEMENT}, { texts: { retry: "Nochmal" }, label: (row) => row.body.method });
    void (document.body.innerHTML = "<pocket-unsent></pocket-unsent>")`);
  await shows(page, "unsure");
  assert.deepEqual([await textOf(page, "retry"), await textOf(page, "label")], ["Nochmal", "POST"]);
  for (const name of ["offline", "label", "texts"])
    assert.equal(await page.evaluate(`try { ${ELEMENT}.${name} = { a: 1 } } catch (e) { e.details.argument }`), name);

  await page.evaluate(`confirm = () => false; ${part("discard")}.click()`);
  assert.equal((await site.flush()).length, 1);
  await page.evaluate(`confirm = () => true; ${part("discard")}.click()`);
  await shows(page, "");
  assert.equal(await page.evaluate(`${ELEMENT}.offsetHeight`), 0);
});

test("Fix", async (t) => {
  const site = await formSite(t);
  const { page } = site;
  const CONTROLS = `<input type=checkbox name=urgent checked><select name=tag multiple><option>a<option>b<option>c</select>
    <textarea name=text></textarea><input type=file name=photo>`;
  const formWith = (more) => layout(form(CONTROLS + more).replace("<form", '<form enctype="multipart/form-data"'));
  const save = ({ body }) =>
    body.includes("Bad!") ? formWith("<p class=error>No") : redirect(body.includes("Expired") ? "/enter/" : "/");
  site.routes = { "GET /new": formWith(""), "POST /save": save };
  await site.addWorker();
  const fix = async () => {
    await shows(page, "refused");
    await site.navigate(`${part("fix")}.click()`);
    await page.waitForFunction('document.forms[0].title.value === "Bad!"', { polling: 20 });
  };
  const refuseOne = async () => {
    await site.navigate("document.links[0].click()");
    await site.queue(`{ body: [["_csrf", "old"], ["title", "Bad!"], ["tag", "a"], ["tag", "c"], ["text", "1\\n2"],
      ["photo", new File(["bytes"], "p.png")]].reduce((body, field) => (body.append(...field), body), new FormData()) }`);
    await site.flush();
    await fix();
  };
  const gone = () => page.waitForFunction("offline.unsent.getSnapshot()?.length === 0", { polling: 20 });

  await t.test("fills in every kind of field, and keeps the page's token", async () => {
    await refuseOne();
    const values = await page.evaluate(
      "Promise.all([...new FormData(document.forms[0]).values()].map((v) => v.text?.() ?? v))",
    );
    assert.deepEqual(values, ["n+w", "Bad!", "a", "c", "1\n2", "bytes"]);
  });
  await t.test("keeps the refused form after a redirect to the sign-in, and after another form", async () => {
    await site.submit("Expired");
    assert.equal((await site.flush()).length, 1);
    await fix();
    await site.navigate("document.links[0].click()");
    await shows(page, "refused");
    await site.submit("Another");
    assert.equal((await site.flush()).length, 1);
  });
  await t.test("keeps it after a second refusal, and discards it when a navigation saves", async () => {
    await fix();
    await site.submit("Bad!!");
    await shows(page, "refused");
    assert.equal((await site.flush()).length, 1);
    await site.submit("Good");
    await gone();
  });
  await t.test("discards it when a script saves", async () => {
    await refuseOne();
    await page.evaluate(`document.forms[0].onsubmit = ({ target }) => !fetch("/save", { method: "POST", body: new FormData(target) });
      document.forms[0].title.value = "Good"; document.forms[0].requestSubmit()`);
    await gone();
  });
  await t.test("discards it when the correction is queued", async () => {
    await refuseOne();
    site.isBusy = true;
    await site.submit("Later");
    await shows(page, "failing");
    assert.match(await textOf(page, "label"), /Later/);
  });
});

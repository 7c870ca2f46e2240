// docs/forms.md on the stock Django admin (fixtures/django-admin).
import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import { basename } from "node:path";
import { test } from "node:test";
import { proxyTo } from "../js/fixtures/tcp-proxy.mjs";
import { shows, until } from "../js/support/on-page.mjs";
import { open } from "../packaging/support/browser.mjs";
import { copy, project, start } from "./support/project.mjs";

const PACKAGE = `${await project()}/node_modules/pocket-broker`;
const NOTES = "/admin/notes/note/";

/** Signs in, and visits these pages of notes. */
async function openAdmin(t, ...paths) {
  const folder = await copy("fixtures/django-admin");
  for (const file of ["dist/classic.js", "wasm/pocket_broker_bg.wasm"])
    await cp(`${PACKAGE}/${file}`, `${folder}/static/pocket-broker/${basename(file)}`);
  const { url } = await start(t, folder, "python server.py");
  const network = await proxyTo(url);
  t.after(network.close);
  const page = await open(t, `${network.url}/admin/`, {
    allow: [/net::ERR_/, /^response: /, /Failed to load resource/],
  });
  const click = async (selector) =>
    (await page.waitForSelector(selector, { visible: true })).evaluate((element) => element.click());
  const follow = (selector) => Promise.all([page.waitForNavigation(), click(selector)]);
  const admin = {
    page,
    network,
    click,
    follow,
    go: (path) => page.goto(network.url + NOTES + path),
    saved: async () => (await fetch(`${url}saved`)).json(),
    /** The texts of a part of the panel. */
    texts: (part) => page.$$eval(`pocket-unsent >>> [part=${part}]`, (all) => all.map((each) => each.textContent)),
    lists: (states) =>
      shows(
        () =>
          page.$eval("pocket-unsent", ({ shadowRoot }) => {
            shadowRoot.querySelector("[aria-expanded=false]")?.click();
            const rows = [...shadowRoot.querySelectorAll("[part~=row]")];
            return rows.map((row) => row.dataset.state.replace(/offline|sending|behind/, "waits")).join(" ");
          }),
        states,
      ),
    async submit(values, button = "#content form [type=submit]") {
      for (const [name, value] of Object.entries(values))
        await page.$eval(`[name=${name}]`, (field, text) => void Object.assign(field, { value: text }), value);
      await follow(button);
    },
    async reconnect() {
      await network.restore();
      await page.$eval("pocket-unsent", ({ offline }) => offline.flush({ timeout: 60_000 }));
    },
    async fix(title) {
      await follow("pocket-unsent >>> [part=fix]");
      await until(page, (text) => document.querySelector("[name=title]").value === text, title);
    },
  };
  await until(page, () => navigator.serviceWorker.controller !== null);
  await admin.submit({ username: "ann", password: "secret" });
  const kept = (path) => until(page, (address) => caches.match(address).then(Boolean), path);
  for (const path of [NOTES, `${NOTES}add/`, "/admin/jsi18n/", "/static/admin/js/inlines.js"]) await kept(path);
  for (const path of paths) {
    await admin.go(path);
    await kept(NOTES + path);
  }
  return admin;
}

for (const fault of ["cut", "stall"]) {
  test(`after a ${fault}: create, correct, edit twice, delete and sign out`, async (t) => {
    const admin = await openAdmin(t, "1/change/", "2/delete/");
    const { page, go, submit, lists } = admin;
    admin.network[fault]();
    for (const title of ["Größe", "Rice"]) {
      await go("add/");
      await submit({ title, body: "new" });
    }
    await go("1/change/");
    await submit({ body: "edited" });
    await go("1/change/");
    await admin.click("pocket-unsent >>> [part=fill]");
    await submit({ title: "Cream" });
    await go("2/delete/");
    await submit({});
    await page.reload();
    await lists("waits waits waits waits waits");
    const labels = await admin.texts("label");
    assert.match(labels[0], /Add note.+Größe/);
    assert.match(labels[4], /I’m sure/);

    await admin.reconnect();
    await lists("refused sent sent sent sent");
    assert.match((await admin.texts("reason")).join(), /already exists.+“Tea” was deleted.+“Größe” was added/s);
    await admin.fix("Rice");
    await submit({ title: "Beans" });
    assert.match(await page.$eval(".messagelist", (list) => list.textContent), /Beans/);
    await lists("sent sent sent sent");
    assert.deepEqual(await admin.saved(), ["Cream: edited", "Rice: old", "Größe: new", "Beans: new"]);

    await admin.follow("#logout-form button");
    await until(page, async (path) => !(await caches.match(path)), NOTES);
    await lists("");
  });
}

test("a confirmation, a deleted record and added inline rows are not lost in silence", async (t) => {
  const admin = await openAdmin(t, "2/change/", "2/delete/");
  const { go, submit, click, lists } = admin;
  admin.network.cut();
  await go("");
  await click("[name=_selected_action]");
  await submit({ action: "delete_selected" }, "[name=index]");
  await go("2/delete/");
  await submit({});
  await go("2/change/");
  await submit({ body: "too late" });
  await go("add/");
  await click(".add-row a");
  await click(".add-row a");
  await submit({ title: "Milk", "item_set-0-text": "one", "item_set-1-text": "two", "item_set-2-text": "three" });

  await admin.reconnect();
  await lists("refused sent sent sent");
  assert.match((await admin.texts("reason")).join(), /already exists.+doesn’t exist.+Are you sure/s);
  await admin.fix("Milk");
  await submit({ title: "Beans" });
  await lists("refused sent sent sent");
  assert.match((await admin.texts("values")).join(), /two.+three/);
  assert.deepEqual(await admin.saved(), ["Milk: old", "Rice: old", "Beans: "]);
});

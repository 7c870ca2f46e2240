// Each fault that upgrades/from-0.3.md names is in the REST module of 0.3.0, and its fix removes it. .ci/released runs this.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { project, run } from "../tests/integrations/support/project.mjs";
import { untilUnsent } from "../tests/js/fixtures/fetch-site.mjs";
import { blocks, read } from "../tests/js/support/code-blocks.mjs";
import { ROOT } from "../tests/js/support/paths.mjs";
import { host, open } from "../tests/packaging/support/browser.mjs";

const DIFFS = ".ci/released-rest.diff";
const MODULE = "3c102d24:tests/integrations/fixtures/rest-app/offline-rest.js";
const fixes = new Map([...read(DIFFS).matchAll(/^# (.+)\n((?:.+\n)+)/gm)].map(([, title, diff]) => [title, diff]));

/** Applies a diff as a reader would: by the text of its lines, which must occur once. */
function patch(code, diff) {
  for (const hunk of diff.split(/^@@.*\n/m).slice(1)) {
    const [before, after] = [/^\+.*\n|^./gm, /^-.*\n|^./gm].map((dropped) => hunk.replace(dropped, ""));
    const parts = code.split(before);
    assert.equal(parts.length, 2, before);
    code = parts.join(after);
  }
  return code;
}

const released = execFileSync("git", ["show", MODULE], { cwd: ROOT, encoding: "utf8" });
const folder = await project();
const write = (name, text) => writeFileSync(join(folder, name), text);
const moduleOf = (title) => `./rest-${title.replace(/\W/g, "-")}.js`;
write(moduleOf("released"), released);
write(moduleOf("all"), [...fixes.values()].reduce(patch, released));
for (const [title, diff] of fixes) write(moduleOf(title), patch(released, diff));
write("main.js", 'globalThis.modules = import.meta.glob("./rest-*.js", { eager: true });');
write("index.html", '<link rel="icon" href="data:,"><script type="module" src="./main.js"></script>');
await run(folder, "vite build");

/** A server with one task. It drops the methods in `api.down`, and refuses a body that says "wrong". */
async function serveApi(t) {
  const api = Object.assign(new EventEmitter(), { down: [], tasks: [{ id: 1, title: "old" }] });
  async function answer(request, response) {
    const { method, url } = request;
    const body = await buffer(request);
    const send = (status, json = {}) =>
      response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(json));
    if (api.down.includes(method)) return response.destroy();
    if (url === "/api/import") return send(200, body.toString("hex"));
    if (body.includes("wrong")) return send(422);
    if (method === "GET") {
      const list = structuredClone(api.tasks);
      return api.emit("list", () => send(200, list)) || send(200, list);
    }
    if (method === "POST") {
      api.tasks.push({ ...JSON.parse(body), id: api.tasks.length + 1 });
      return send(201, api.tasks.at(-1));
    }
    const task = api.tasks.find(({ id }) => String(id) === url.split("/")[3]);
    if (!task) return send(404);
    Object.assign(task, JSON.parse(body));
    return send(200, api.answer ?? task);
  }
  const handle = (request, response) => request.url.startsWith("/api/") && answer(request, response);
  return Object.assign(api, { url: await host(t, join(folder, "dist"), { handle }) });
}

async function openApp(t, variant) {
  const api = await serveApi(t);
  const page = await open(t, api.url, { allow: ["/api/"] });
  async function load({ user = "ann", list = "/tasks" } = {}) {
    await page.reload();
    // The last line waits until a fixed module has got its own list of databases.
    await page.evaluate(`
      globalThis.rest = modules["${moduleOf(variant)}"]
        .offlineRest({ api: "/api", collections: { "${list}": {} }, user: () => "${user}" });
      globalThis.offline = rest.offline();
      indexedDB.databases()`);
  }
  const call = (method, path, json) =>
    page.evaluate(
      (url, init) =>
        globalThis.rest.fetch(url, init).then(
          (response) => response.json(),
          () => "rejected",
        ),
      `/api${path}`,
      { method, headers: { "Content-Type": "application/json" }, body: JSON.stringify(json) },
    );
  async function reconnect() {
    api.down = [];
    await page.evaluate("offline.flush()");
    await untilUnsent(page, '(rows) => rows.every(({ state }) => state === "failed")');
  }
  await load();
  return { api, page, load, call, reconnect };
}

const tested = [];
function fault(title, { before, after }, steps) {
  tested.push(title);
  for (const [variant, claim, expected] of [
    ["released", "the released module has the fault", before],
    [title, "its fix removes the fault", after],
    ["all", "all fixes together remove the fault", after],
  ])
    test(`${title}: ${claim}`, { timeout: 60_000 }, async (t) => {
      const app = await openApp(t, variant);
      assert.deepEqual(await steps(app), expected);
      app.page.check();
    });
}

const titles = (tasks) => tasks.map(({ title }) => title).join();

fault("Uploads", { before: ["4defbfbd6c", "4defbfbd6c"], after: ["4dfc6c", "4dfc6c"] }, ({ page }) => {
  async function upload(type) {
    const body = new Blob([Uint8Array.of(0x4d, 0xfc, 0x6c)], { type });
    return (await globalThis.rest.fetch("/api/import", { method: "POST", body })).json();
  }
  return Promise.all(["text/csv", "text/plain"].map((type) => page.evaluate(upload, type)));
});

fault("Refused edits", { before: undefined, after: "wrong" }, async ({ api, call, reconnect }) => {
  api.down = ["PATCH"];
  await call("PATCH", "/tasks/1", { address: { street: "wrong" } });
  await call("PATCH", "/tasks/1", { address: { city: "Ulm" } });
  await reconnect();
  return (await call("GET", "/tasks"))[0].address.street;
});

fault("Late lists", { before: ["old", "old"], after: ["new", "new"] }, async ({ api, call, reconnect }) => {
  api.down = ["PATCH"];
  await call("PATCH", "/tasks/1", { title: "new" });
  const late = call("GET", "/tasks");
  const [deliver] = await once(api, "list");
  await reconnect();
  deliver();
  const shown = await late;
  api.down = ["GET"];
  return [shown, await call("GET", "/tasks")].map(titles);
});

fault("Null ids", { before: "old,new", after: "old,edited" }, async ({ api, call, reconnect }) => {
  api.down = ["POST"];
  const { id } = await call("POST", "/tasks", { id: null, title: "new" });
  await call("PATCH", `/tasks/${id}`, { title: "edited" });
  await reconnect();
  return titles(api.tasks);
});

fault(
  "Trailing slashes",
  { before: ["old", "old,new"], after: ["edited,new", "edited,new"] },
  async ({ api, load, call, reconnect }) => {
    await load({ list: "/tasks/" });
    api.down = ["POST", "PATCH"];
    await call("POST", "/tasks/", { title: "new" });
    await call("PATCH", "/tasks/1/", { title: "edited" });
    const shown = await call("GET", "/tasks/");
    await reconnect();
    return [shown, api.tasks].map(titles);
  },
);

fault("Lists by id", { before: ["new", "new", "new"], after: ["old,new", "old,new", "new"] }, async ({ api, call }) => {
  api.down = ["POST"];
  const { id } = await call("POST", "/tasks", { title: "new" });
  const queries = [`id=1&id=${id}`, `id=${id}&id=1`, `sort=title&id=${id}`];
  return Promise.all(queries.map((query) => call("GET", `/tasks?${query}`).then(titles)));
});

fault("Status answers", { before: "success", after: "open" }, async ({ api, call }) => {
  await call("GET", "/tasks");
  Object.assign(api, { answer: { status: "success" }, down: ["GET"] });
  await call("PATCH", "/tasks/1", { status: "open" });
  return (await call("GET", "/tasks"))[0].status;
});

/** Runs in the page. A read waits for the deletions that were started before it. */
async function countCopies(user) {
  const resultOf = (request) => new Promise((done) => request.addEventListener("success", () => done(request.result)));
  const database = await resultOf(indexedDB.open(`rest-${location.origin}/api-${user}-records`));
  const keys = await resultOf(database.transaction("values").objectStore("values").getAllKeys());
  return keys.filter((key) => key.startsWith("copy ")).length;
}

fault("The last user's cache", { before: 1, after: 0 }, async ({ api, page, load, call, reconnect }) => {
  await call("GET", "/tasks");
  api.down = ["PATCH"];
  await call("PATCH", "/tasks/1", { title: "new" });
  await load();
  assert.equal(await page.evaluate(countCopies, "ann"), 1, "her own reload keeps the cache");
  await load({ user: "bob" });
  const left = await page.evaluate(countCopies, "ann");
  await load();
  await reconnect();
  assert.equal(titles(api.tasks), "new", "her waiting write is kept");
  return left;
});

test("the page shows each fix in full, and each is tested", () => {
  const shown = blocks(read("upgrades/from-0.3.md")).flatMap(({ marker, code }) =>
    marker.includes(DIFFS) ? [code] : [],
  );
  assert.deepEqual(shown, [...fixes.values()]);
  assert.deepEqual(tested, [...fixes.keys()]);
});

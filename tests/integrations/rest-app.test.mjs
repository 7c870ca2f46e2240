// The module of docs/recipes/rest-app.md, in a Vite build. Only the API is cut off, as if the app's files were cached.
import assert from "node:assert/strict";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { untilUnsent } from "../js/fixtures/fetch-site.mjs";
import { openPage } from "../js/support/browsers.mjs";
import { serve } from "../js/support/server.mjs";
import { host, open } from "../packaging/support/browser.mjs";
import { project, run } from "./support/project.mjs";

const folder = await project("fixtures/rest-app");
await run(folder, "vite build");

/** Tasks are bare. Posts and comments are wrapped, and a post's slug is its title. An empty title is refused. */
function answer(api, { method, url, headers }, body) {
  const [, list, kind, id] = /^\/api(.*\/(task|post|comment)s)(?:\/([^/?]+))?/.exec(url);
  const wrap = (value, key = kind) => (kind === "task" ? value : { [key]: value });
  if (kind === "comment" && !api.records.has(list.replace("/comments", ""))) return [404];
  if (method === "GET" && !id) return [200, wrap(url.includes("page=2") ? [] : api.list(list), `${kind}s`)];
  const old = api.records.get(`${list}/${id}`);
  if (id && !old) return [404];
  if (method === "GET") return [200, wrap(old.record), old.version];
  if (headers["if-match"] && headers["if-match"] !== `"${old?.version}"`) return [412];
  const fields = body && (kind === "task" ? JSON.parse(body) : JSON.parse(body)[kind]);
  if (fields.title === "") return [422, { message: "The title is empty." }];
  api.records.delete(`${list}/${id}`);
  if (method === "DELETE") return [204];
  const record = { ...old?.record, ...fields };
  if (kind === "post") record.slug = record.title;
  else record.id ??= ++api.lastId;
  const version = (old?.version ?? 0) + 1;
  api.records.set(`${list}/${record.slug ?? record.id}`, { record, version });
  return [old ? 200 : 201, wrap(record), version];
}

const signIn = (name) => `localStorage.session = '${JSON.stringify({ userId: name, token: name })}'`;

function tabOf(page, api) {
  const call = (...given) => page.evaluate((given) => globalThis.call(...given), given);
  const until = (failed) =>
    untilUnsent(page, `(rows) => rows.length === ${failed} && rows.every(({ state }) => state === "failed")`);
  return {
    page,
    call,
    until,
    get: async (path) => (await call("GET", path)).json,
    /** Waits until only so many refused writes are left. */
    async reconnect(failed = 0) {
      api.link = "up";
      await page.evaluate("offline.flush()");
      await until(failed);
    },
  };
}

/** A test that starts offline, after the app has read two tasks and no posts. The server remembers idempotency keys. */
function scenario(title, steps) {
  test(title, { timeout: 60_000 }, async (t) => {
    const api = { link: "up", lastId: 0, records: new Map(), requests: [] };
    api.list = (list) =>
      [...api.records].filter(([path]) => path.replace(/\/[^/]+$/, "") === list).map(([, { record }]) => record);
    api.write = (method, path, json) => answer(api, { method, url: `/api${path}`, headers: {} }, JSON.stringify(json));
    for (const title of ["one", "two"]) api.write("POST", "/tasks", { title });
    const files = await host(t, join(folder, "dist"));
    const answers = new Map();
    async function handle(request, response) {
      const { method, url, headers } = request;
      if (!url.startsWith("/api/")) {
        try {
          const file = await fetch(new URL(url, files));
          response.writeHead(file.status, { "Content-Type": file.headers.get("content-type") });
          return response.end(Buffer.from(await file.arrayBuffer()));
        } catch {
          // A test may end while the engine is downloading.
          return response.destroy();
        }
      }
      const body = await text(request);
      api.requests.push({ method, url, headers, body });
      if (api.link === "down" || (api.link === "reads" && method !== "GET")) return response.destroy();
      if (api.link === "misrouted") return response.writeHead(404).end();
      const key = headers["idempotency-key"] ?? {};
      if (!answers.has(key)) answers.set(key, answer(api, request, body));
      if (api.link === "losesAnswers" && method !== "GET") return response.destroy();
      const [status, json = {}, version] = answers.get(key);
      response.writeHead(status, { "Content-Type": "application/json", ...(version && { ETag: `"${version}"` }) });
      if (api.link === "cutsBodies") return response.write("[", () => response.socket.end());
      return response.end(JSON.stringify(json));
    }
    const server = await serve({ handle });
    t.after(server.close);
    const options = { allow: ["/api/"] };
    const page = await open(t, server.url, options);
    await page.evaluate(signIn("ann"));
    const tab = tabOf(page, api);
    for (const path of ["/tasks", "/tasks?page=2", "/tasks/1", "/posts"]) await tab.get(path);
    api.link = "down";
    await steps(tab, api, async () => tabOf(await openPage(page.browserContext(), server.url, options), api));
    assert.doesNotMatch(JSON.stringify(api.requests), /8999173\d{9}|local-stamp/);
    page.check();
  });
}

const titles = (records) => records.map(({ title }) => title);

scenario("unsent writes show after a reload, and the app refetches when they are sent", async (tab, api) => {
  const { status, json: task } = await tab.call("POST", "/tasks", { title: "new" });
  assert.deepEqual([status, typeof task.id], [201, "number"]);
  assert.deepEqual((await tab.call("PATCH", "/tasks/2", { done: true })).json, { id: 2, title: "two", done: true });
  await tab.call("PUT", `/tasks/${task.id}`, { ...task, title: "newer" });
  await tab.call("DELETE", "/tasks/1");
  await tab.page.reload();
  const expected = (id) => [
    { id: 2, title: "two", done: true },
    { id, title: "newer" },
  ];
  assert.deepEqual(await tab.get("/tasks"), expected(task.id));
  assert.deepEqual(await tab.get("/tasks?page=2"), []);
  assert.deepEqual(await tab.get(`/tasks/${task.id}`), expected(task.id)[1]);
  assert.equal((await tab.call("GET", "/tasks/1")).status, 404);
  await assert.rejects(tab.get("/tasks/99"));

  await tab.page.evaluate('addEventListener("refetch", () => { window.refetched = call("GET", "/tasks"); })');
  await tab.reconnect();
  assert.deepEqual(api.list("/tasks"), expected(3));
  assert.deepEqual((await tab.page.evaluate("refetched")).json, expected(3));
});

scenario("a temporary id works in URLs and JSON, also later and in another tab", async (tab, api, newTab) => {
  const { post } = (await tab.call("POST", "/posts", { post: { title: "hello" } })).json;
  assert.deepEqual([post.likes, typeof post.slug], [0, "string"]);
  const comments = `/posts/${post.slug}/comments`;
  await tab.call("POST", comments, { comment: { title: "queued" } });
  await tab.call("PATCH", "/tasks/1", { links: [post.slug] });
  const other = await newTab();
  assert.deepEqual(await other.get("/posts"), { posts: [post] });
  assert.deepEqual(titles((await other.get(comments)).comments), ["queued"]);
  await other.reconnect();
  await other.page.reload();
  assert.equal((await other.get(`/posts/${post.slug}`)).post.slug, "hello");
  const direct = await other.call("POST", comments, { comment: { title: "direct", on: post.slug } });
  assert.deepEqual(direct.json.comment, { id: 4, title: "direct", on: "hello" });
  assert.deepEqual(titles(api.list("/posts/hello/comments")), ["queued", "direct"]);
  assert.deepEqual(api.records.get("/tasks/1").record.links, ["hello"]);
});

scenario("a create whose answer is lost shows once, also offline after it is sent", async (tab, api) => {
  api.link = "losesAnswers";
  await tab.call("POST", "/tasks", { title: "new" });
  assert.equal(api.list("/tasks").length, 3);
  assert.deepEqual(titles(await tab.get("/tasks")), ["one", "two", "new"]);
  await tab.reconnect();
  api.link = "down";
  assert.deepEqual(await tab.get("/tasks"), api.list("/tasks"));
  assert.equal((await tab.get("/tasks/3")).title, "new");
});

for (const when of ["online", "offline", "before the refusal"])
  scenario(`an edit made ${when} corrects a refused create, and its dependents follow`, async (tab, api) => {
    const { json: task, etag } = await tab.call("POST", "/tasks", { title: "", note: "kept" });
    const { json: child } = await tab.call("POST", "/tasks", { title: "child", parent: task.id });
    await tab.call("POST", "/tasks", { title: "grandchild", parent: child.id });
    if (when !== "before the refusal") {
      await tab.reconnect(3);
      await tab.page.reload();
      assert.equal((await tab.call("PUT", `/tasks/${task.id}`, task)).status, 422);
      assert.deepEqual(await tab.get(`/tasks/${task.id}`), task);
      if (when === "offline") api.link = "down";
    }
    await tab.call("PATCH", `/tasks/${task.id}`, { title: "right" }, etag);
    assert.deepEqual(titles(await tab.get("/tasks")), ["one", "two", "right", "child", "grandchild"]);
    await tab.reconnect();
    assert.deepEqual(api.list("/tasks").slice(2), [
      { id: 3, title: "right", note: "kept" },
      { id: 4, title: "child", parent: 3 },
      { id: 5, title: "grandchild", parent: 4 },
    ]);
  });

for (const [method, json, left] of [
  ["DELETE", undefined, []],
  ["PATCH", { title: "newer" }, ["newer"]],
])
  scenario(`a ${method} does not take the place of a failed create that the server has applied`, async (tab, api) => {
    api.link = "losesAnswers";
    const path = `/tasks/${(await tab.call("POST", "/tasks", { title: "new" })).json.id}`;
    api.link = "misrouted";
    await tab.page.evaluate("offline.flush()");
    await tab.until(1);
    api.link = "up";
    assert.equal((await tab.call(method, path, json)).status, 424);
    await tab.page.evaluate("offline.retry()");
    await tab.reconnect();
    await tab.call(method, path, json);
    await tab.reconnect();
    assert.deepEqual(titles(api.list("/tasks")), ["one", "two", ...left]);
  });

scenario("a queued correction outlives the row of its refused create", async (tab, api) => {
  const { json: task } = await tab.call("POST", "/tasks", { title: "", note: "kept" });
  await tab.reconnect(1);
  api.link = "down";
  await tab.call("PATCH", `/tasks/${task.id}`, { title: "right" });
  await tab.page.evaluate('offline.cancel({ state: "failed" })');
  assert.deepEqual(titles(await tab.get("/tasks")), ["one", "two", "right"]);
  await tab.reconnect();
  assert.deepEqual(api.list("/tasks").slice(2), [{ id: 3, title: "right", note: "kept" }]);
});

scenario("if bodies break off, a read gets its copy, and an answered write is not queued", async (tab, api) => {
  api.link = "cutsBodies";
  assert.deepEqual(titles(await tab.get("/tasks")), ["one", "two"]);
  await tab.call("POST", "/tasks", { title: "new" }).catch(() => {});
  assert.deepEqual([await tab.page.evaluate("offline.flush()"), api.list("/tasks").length], [0, 3]);
});

scenario("a discarded or deleted create sends nothing that names it", async (tab, api) => {
  const create = async () => `/posts/${(await tab.call("POST", "/posts", { post: { title: "" } })).json.post.slug}`;
  const [discarded, deleted] = [await create(), await create()];
  await tab.call("POST", `${discarded}/comments`, { comment: { title: "orphan" } });
  await tab.reconnect(3);
  tab.page.once("dialog", (dialog) => dialog.accept());
  await tab.page.locator("pocket-unsent >>> [part~=discard]").click();
  await tab.call("DELETE", deleted);
  await tab.until(1);
  await tab.page.evaluate("offline.retry()");
  await tab.reconnect(1);
  assert.equal((await tab.call("GET", discarded)).status, 404);
  assert.equal((await tab.call("POST", `${discarded}/like`)).status, 424);
  await tab.call("PUT", discarded, { post: { title: "late" } });
  await tab.page.evaluate("offline.flush()");
  assert.deepEqual([await tab.get("/posts"), api.records.size], [{ posts: [] }, 2]);
});

scenario("a refused edit stays in the editor until its fields are saved", async (tab, api) => {
  await tab.call("PATCH", "/tasks/1", { title: "", note: "typed" });
  await tab.call("PATCH", "/tasks/1", { done: true });
  await tab.reconnect(1);
  await tab.call("PUT", "/tasks/1", { ...(await tab.get("/tasks/1")), title: "right" });
  assert.equal((await tab.get("/tasks/1")).title, "right");
  await tab.until(0);
  assert.deepEqual(api.records.get("/tasks/1").record, { id: 1, title: "right", note: "typed", done: true });
});

scenario("If-Match is carried through queued writes to the next direct one", async (tab, api) => {
  for (const title of ["a", "b"]) await tab.call("PUT", "/tasks/1", { title }, '"1"');
  const { json, etag } = await tab.call("POST", "/tasks", { title: "new" });
  await tab.call("PUT", `/tasks/${json.id}`, { title: "newer" }, etag);
  await tab.reconnect();
  assert.deepEqual(titles(api.list("/tasks")), ["two", "b", "newer"]);
  assert.equal(api.requests.at(-1).headers["if-match"], '"1"');
  await tab.page.reload();
  assert.equal((await tab.call("PUT", "/tasks/1", { title: "c" }, '"1"')).etag, '"4"');
  api.write("PUT", "/tasks/1", { title: "theirs" });
  assert.equal((await tab.call("PUT", "/tasks/1", { title: "d" }, '"1"')).status, 412);
  // Writes that were never queued conflict as they do without the module.
  for (const status of [200, 412]) assert.equal((await tab.call("PUT", "/tasks/2", {}, '"1"')).status, status);
});

scenario("an unsent edit does not hide someone else's", async (tab, api) => {
  await tab.call("PUT", "/tasks/1", { title: "mine" }, '"1"');
  api.write("PUT", "/tasks/1", { title: "theirs" });
  api.link = "reads";
  const { json, etag } = await tab.call("GET", "/tasks/1");
  await tab.call("PUT", "/tasks/1", json, etag);
  await tab.reconnect(2);
  assert.deepEqual(await tab.call("GET", "/tasks/1"), { status: 200, etag: '"2"', json: { id: 1, title: "theirs" } });
});

scenario("requests follow a slug that an edit has changed", async (tab, api) => {
  api.write("POST", "/posts", { post: { title: "a" } });
  for (const title of ["b", "c"]) await tab.call("PUT", "/posts/a", { post: { title } }, '"1"');
  await tab.call("POST", "/posts/a/comments", { comment: { title: "hi" } });
  await tab.reconnect();
  assert.deepEqual([titles(api.list("/posts")), titles(api.list("/posts/c/comments"))], [["c"], ["hi"]]);
  assert.equal((await tab.get("/posts/a")).post.slug, "c");
});

scenario("the next user neither sees nor sends what was left at sign-out", async (tab, api, newTab) => {
  await tab.call("POST", "/tasks", { title: "Ann's" });
  await tab.page.evaluate("window.anns = offline; 0");
  const other = await newTab();
  await other.page.waitForSelector("pocket-unsent >>> [part~=row]", { visible: true });
  other.page.once("dialog", (dialog) => dialog.accept());
  await other.page.evaluate("signOut()");
  await other.page.waitForSelector("pocket-unsent >>> [part~=row]", { hidden: true });
  await other.page.evaluate(signIn("bob"));
  await assert.rejects(other.get("/tasks"));
  api.link = "up";
  assert.equal(await tab.page.evaluate("anns.flush()"), 1);
  assert.deepEqual(titles(await other.get("/tasks")), ["one", "two"]);
  api.link = "down";
  await other.page.evaluate(signIn("ann"));
  await assert.rejects(other.get("/tasks"), "the copies are deleted");
  await other.reconnect();
  assert.deepEqual([api.list("/tasks").length, api.requests.at(-1).headers.authorization], [3, "Bearer ann"]);
});

scenario("settings for other wrappers, filters, order, and records that only a list has shown", async (tab, api) => {
  api.link = "up";
  api.write("POST", "/posts", { post: { title: "old" } });
  await tab.page.evaluate(`window.other = offlineRest({ api: "/api", collections: { "/posts": {
    id: "slug", type: String, one: "post", many: "posts", input: null, newestFirst: true, wholeInLists: true,
    belongs: (query, post) => query.get("tag") === post.tag,
  } } }); 0`);
  const call = (path, init = {}) =>
    tab.page.evaluate(async (...given) => (await globalThis.other.fetch(...given)).json(), `/api/posts${path}`, init);
  for (const tag of "ab") await call(`?tag=${tag}`);
  api.link = "down";
  await call("", { method: "POST", body: JSON.stringify({ title: "new", tag: "a" }) });
  assert.deepEqual(titles((await call("?tag=a")).posts), ["new", "old"]);
  assert.deepEqual(titles((await call("?tag=b")).posts), ["old"]);
  assert.deepEqual(await call("/old"), { post: { title: "old", slug: "old" } });
});

// examples/rest-app on its json-server. Its README quotes its api.ts, client.ts and tasks.ts.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { press } from "../js/support/on-page.mjs";
import { clickDuring, doubleClick, holdTimeouts, textAfterBack } from "../packaging/support/user.mjs";
import { DOWN, LOSES_ANSWERS, scenario, UP } from "./support/rest-app.mjs";

const WRITES_ONLY = ({ method }, forward) => method !== "GET" && forward();

scenario(
  "changes in airplane mode survive a reload, and arrive with the server's ids and versions",
  async (tab, server) => {
    await tab.page.setOfflineMode(true);
    await tab.add("new");
    await tab.edit(3, "newer");
    for (const title of ["a", "b"]) await tab.edit(2, title);
    await tab.click("Delete");
    await tab.lists("b", "newer");
    await tab.page.reload();
    await tab.lists("b", "newer");
    server.requests.length = 0;
    server.carry = UP;
    await tab.page.setOfflineMode(false);
    await tab.unsent();
    assert.deepEqual(await server.tasks(), [
      { id: 2, title: "b" },
      { id: 3, title: "newer" },
    ]);
    await tab.lists("b", "newer");
    assert.equal(server.requests.filter(({ headers }) => headers["if-match"]).length, 4);
    assert.doesNotMatch(JSON.stringify(server.requests), /pending-|local-/);
  },
);

scenario(
  "an editor that is open on a temporary id saves after another tab has got the real one",
  async (tab, server) => {
    await tab.add("new");
    await tab.click("Edit", "li:nth-child(3)");
    await tab.page.setOfflineMode(true);
    const other = await tab.another();
    await other.lists("one", "two", "new");
    await other.reconnect();
    await tab.page.bringToFront();
    await tab.unsent();
    await tab.lists("one", "two", "new");
    await tab.page.setOfflineMode(false);
    await tab.save("newer");
    await other.lists("one", "two", "newer");
    assert.deepEqual(await server.titles(), ["one", "two", "newer"]);
  },
);

scenario("a create whose answer is lost shows once, also offline after it is sent", async (tab, server) => {
  server.carry = async ({ method }, forward) => {
    const answer = await forward();
    if (method === "GET") return answer;
    await tab.page.evaluate("client.invalidateQueries()");
  };
  await tab.add("new");
  await tab.page.evaluate("client.invalidateQueries()");
  await tab.lists("one", "two", "new");
  server.carry = WRITES_ONLY;
  await tab.page.evaluate("rest.offline.flush()");
  await tab.hasCopy('"status":"error"');
  await tab.page.reload();
  await tab.lists("one", "two", "new");
  assert.deepEqual(await server.titles(), ["one", "two", "new"]);
});

for (const hasCopy of [true, false])
  scenario(
    `a list that was read before an edit and arrives after it is dropped, ${hasCopy ? "with" : "without"} a copy`,
    async (tab, server) => {
      const events = new EventEmitter();
      server.carry = async ({ method }, forward) => {
        if (method !== "GET") return undefined;
        const answer = await forward();
        events.emit("read");
        return once(events, "arrive").then(() => answer);
      };
      const query = "client.getQueryCache().getAll()[0]";
      if (!hasCopy) await tab.page.evaluate(`${query}.setState({ data: undefined })`);
      await Promise.all([once(events, "read"), tab.page.evaluate(`window.late = ${query}.fetch().catch(() => {}); 0`)]);
      await tab.call("PATCH", "/tasks/1", { title: "edited" });
      server.carry = hasCopy ? WRITES_ONLY : UP;
      await tab.page.evaluate("rest.offline.flush()");
      await tab.unsent();
      events.emit("arrive");
      await tab.page.evaluate("late");
      assert.notEqual(await tab.page.evaluate(`${query}.state.data?.[0].title`), "one");
      await tab.lists("edited", "two");
    },
  );

scenario(
  "a refused create stays until its correction is stored, and what needed it can be retried",
  async (tab, server) => {
    await tab.add("one");
    await press(tab.page, "li:nth-child(3) input");
    await tab.page.waitForSelector("input:checked");
    await tab.reconnect(422, 424);
    await tab.lists("one", "two");
    await tab.click("Fix");
    await tab.submit("two");
    await tab.page.waitForSelector("dialog [role=alert]");
    await tab.unsent(422, 424);
    server.carry = DOWN;
    await tab.save("three");
    await tab.reconnect(424);
    await tab.panel("retry");
    await tab.unsent();
    assert.deepEqual((await server.tasks()).slice(2), [{ id: 3, title: "three", done: true }]);
  },
);

scenario("a failed create that the server may have applied can be retried, but not corrected", async (tab, server) => {
  server.carry = LOSES_ANSWERS;
  await tab.add("new");
  server.carry = () => new Response(null, { status: 404 });
  await tab.unsent(404);
  assert.equal(await tab.page.$("main ::-p-text(Fix)"), null);
  server.carry = UP;
  await tab.panel("retry");
  await tab.unsent();
  assert.deepEqual(await server.titles(), ["one", "two", "new"]);
});

scenario("someone else's edit is replaced only after the user has seen it", async (tab, server) => {
  for (const title of ["a", "b"]) await tab.edit(1, title);
  await server.call("PATCH", "/tasks/1", { title: "theirs" });
  await tab.reconnect(412, 412);
  await tab.lists("theirs", "two");
  await tab.click("Fix “b”");
  await server.call("PATCH", "/tasks/1", { title: "again" });
  await tab.submit("mine");
  await tab.page.waitForSelector("dialog ::-p-text(again)");
  assert.deepEqual(await server.titles(), ["again", "two"]);
  await tab.submit("two");
  await tab.page.waitForFunction("client.getMutationCache().getAll().at(-1).state.error?.cause === 422");
  await tab.page.waitForSelector("dialog button:enabled");
  await tab.save("mine");
  await tab.unsent("superseded");
  assert.deepEqual(await server.titles(), ["mine", "two"]);
});

scenario("a saved edit leaves the refused edit of another nested field", async (tab, server) => {
  const { etag } = await server.call("GET", "/tasks/1");
  const first = await tab.call("PATCH", "/tasks/1", { title: "two", place: { city: "Ulm" } }, etag);
  await tab.call("PATCH", "/tasks/1", { title: "one", place: { room: 4 } }, first.etag);
  await tab.reconnect("superseded");
  assert.equal(server.requests.findLast(({ method }) => method === "PATCH").headers["if-match"], etag);
  assert.deepEqual((await server.tasks())[0].place, { room: 4 });
  await tab.page.reload();
  await tab.unsent("superseded");
});

scenario("a discarded create leaves the list, and its edit is never sent", async (tab, server) => {
  await tab.add("new");
  await tab.edit(3, "newer");
  await tab.page.waitForSelector("pocket-unsent >>> ::-p-text(“newer”)", { visible: true });
  await tab.panel("discard");
  await tab.lists("one", "two");
  await tab.reconnect(424);
  assert.deepEqual(
    server.requests.filter(({ method }) => method === "PATCH"),
    [],
  );
});

scenario(
  "a temporary id replaces `id: null`, and works in queries and JSON, but not within text",
  async (tab, server) => {
    const { id } = (await tab.call("POST", "/tasks", { id: null, title: "new" })).json;
    await tab.call("PUT", `/tasks/${id}`, { id, title: "newer" });
    await tab.call("PATCH", "/tasks/2", { links: [id], hours: { [id]: 1 }, note: `see "${id}` });
    const found = async () => (await tab.call("GET", `/tasks?id=1&id=${id}`)).json.map(({ title }) => title);
    server.carry = ({ method }, forward) => method === "GET" && forward();
    assert.deepEqual(await found(), ["one"]);
    await tab.reconnect();
    await tab.page.reload();
    assert.deepEqual(await found(), ["one", "newer"]);
    assert.deepEqual((await server.tasks())[1], {
      id: 2,
      title: "two",
      links: [3],
      hours: { 3: 1 },
      note: `see "${id}`,
    });
  },
);

scenario("collections and requests may end in a slash, and other writes are never queued", async (tab, server) => {
  await tab.page.evaluate(`window.rest = createRest({
    collections: ["/api/tasks/", "api/tasks/:task/notes"], user: () => 0, headers: { Authorization: "Bearer home" },
  }); 0`);
  const { id } = (await tab.call("POST", "/tasks/", { title: "a" })).json;
  await tab.call("POST", "/tasks", { title: "b" });
  await tab.call("PATCH", `/tasks/${id}/?notify=1`, { title: "c" });
  await tab.call("POST", `/tasks/${id}/notes`, {});
  await assert.rejects(tab.call("POST", "/tasks/search", {}));
  await tab.reconnect(404);
  assert.deepEqual(await server.titles(), ["one", "two", "c", "b"]);
  assert.equal(server.requests.findLast(({ method }) => method === "POST").url, "/api/tasks/3/notes");
});

scenario("a body without a temporary id keeps its bytes, queued or not", async (tab, server) => {
  const upload = (path, type) =>
    tab.page.evaluate(
      `rest.fetch("${path}", { method: "POST", headers: { "Content-Type": "${type}" }, body: new Uint8Array([0x4d, 0xfc, 0x6c]) })`,
    );
  await upload("/api/tasks", "text/csv");
  server.carry = ({ method }) => method === "POST" && Response.json({});
  await tab.unsent();
  for (const path of ["/api/tasks", "/api/import"])
    for (const type of ["text/csv", "application/json"]) await upload(path, type);
  const bodies = server.requests.filter(({ method }) => method === "POST").map(({ body }) => body.toString("hex"));
  assert.deepEqual([...new Set(bodies)], ["4dfc6c"]);
  await tab.lists("one", "two");
});

scenario("an answer gives a record only its id and version, and a portal's page gives nothing", async (tab, server) => {
  await tab.add("new");
  server.carry = () => new Response("<p>Accept the terms", { headers: { "Content-Type": "text/html" } });
  assert.equal(await tab.page.evaluate("rest.offline.flush()"), 1);
  const headers = { Location: "/api/tasks/a%20b/", ETag: '"7"', "Content-Type": "text/html" };
  server.carry = ({ method }) => method === "POST" && Response.json({ status: "success" }, { headers });
  await tab.page.evaluate("rest.offline.flush()");
  assert.deepEqual(await tab.page.evaluate('client.getQueryData(["tasks"]).slice(2)'), [
    { id: "a b", title: "new", etag: '"7"' },
  ]);
});

scenario("the next user neither sees nor sends what the last one has left", async (tab, server) => {
  await tab.add("private");
  await tab.page.evaluate('localStorage.user = "work"');
  server.carry = UP;
  assert.equal(await tab.page.evaluate("rest.offline.flush()"), 1);
  await assert.rejects(tab.call("GET", "/tasks"));
  await assert.rejects(tab.call("POST", "/tasks", { title: "the next user's" }));
  server.carry = DOWN;
  await tab.page.reload();
  await tab.hasCopy('"buster":"work"');
  assert.doesNotMatch(await tab.page.evaluate("JSON.stringify(localStorage) + document.body.innerText"), /two|private/);
  const other = await tab.another();
  await tab.reconnect();
  await tab.click("Sign out");
  await tab.click("Sign in as home");
  await other.lists("one", "two", "private");
  await tab.unsent();
  assert.deepEqual(await server.titles(), ["one", "two", "private"]);
  assert.deepEqual(await server.call("GET", "/tasks", undefined, { Authorization: "Bearer work" }), []);
});

scenario("Back shows nothing of a user who has signed out meanwhile", async (tab) => {
  const text = await textAfterBack(tab.page, "/?later", () => tab.page.evaluate('localStorage.user = "work"'));
  assert.doesNotMatch(text, /two/);
  await tab.page.waitForSelector("header ::-p-text(Sign out work)");
});

scenario("a double click deletes one task", async (tab, server) => {
  await doubleClick(tab.page, "li button:last-child", () => tab.lists("two"));
  await tab.add("new");
  await tab.reconnect();
  assert.deepEqual(await server.titles(), ["two", "new"]);
});

scenario("a row keeps its place and the focus while it is saved and gets its id", async (tab, server) => {
  await tab.add("new");
  await clickDuring(tab.page, "li:nth-child(3) input", () => tab.reconnect());
  await tab.page.waitForSelector("input:checked");
  await tab.reconnect();
  assert.deepEqual((await server.tasks())[2], { id: 3, title: "new", done: true });
  assert.ok(await tab.page.$("input:focus"));
});

scenario("a task that is deleted elsewhere keeps its place until the pointer leaves", async (tab, server) => {
  await clickDuring(tab.page, "li:nth-child(2) input", async () => {
    await server.call("DELETE", "/tasks/1");
    server.carry = UP;
    await tab.page.evaluate("client.invalidateQueries()");
    await tab.lists("two");
  });
  await tab.page.hover("h1");
  await tab.page.waitForSelector("li[inert]", { hidden: true });
});

scenario("a double click ticks and unticks a task, and a form that is submitted twice saves once", async (tab) => {
  const saved = (selector) => tab.page.waitForSelector(`li:first-child [aria-disabled=false] ${selector}`);
  await doubleClick(tab.page, "li input", () => saved("input:checked"));
  await saved("input:not(:checked)");
  await tab.click("Add");
  await tab.page.type("dialog input", "new");
  await tab.page.$eval("dialog form", (form) => {
    form.requestSubmit();
    form.requestSubmit();
  });
  await tab.page.waitForFunction("!document.querySelector('dialog') && client.isMutating() === 0");
  await tab.reconnect();
  await tab.lists("one", "two", "new");
});

scenario("a read without an answer ends, and a sign-out shows that it waits", async (tab, server) => {
  const endTimeouts = await holdTimeouts(tab.page);
  server.carry = () => endTimeouts().then(() => new Promise(() => {}));
  await tab.page.evaluate(() => {
    const [query] = globalThis.client.getQueryCache().getAll();
    query.fetch({ ...query.options, retry: false }).catch(() => {});
  });
  await tab.page.waitForSelector("[role=status]:not(:empty)");

  server.carry = DOWN;
  await tab.add("new");
  server.carry = () => new Promise(() => {});
  tab.page.removeAllListeners("dialog").once("dialog", (dialog) => dialog.dismiss());
  await tab.click("Sign out");
  for (const isWaiting of [true, false]) await tab.page.waitForSelector(`header [aria-disabled=${isWaiting}]`);
});

scenario("a blank title is refused, and an unchanged one is not queued", async (tab) => {
  await tab.click("Edit");
  await tab.submit("  ");
  assert.ok(await tab.page.$("dialog input:invalid"));
  await tab.save("one ");
  await tab.unsent();
});

scenario("a record costs no more storage transactions in a backlog of 80 than in one of 8", async (tab, server, t) => {
  await tab.page.evaluate(`{
    const { transaction } = IDBDatabase.prototype;
    IDBDatabase.prototype.transaction = function (...given) {
      window.names?.push(this.name);
      return transaction.apply(this, given);
    };
  }`);
  const costs = [];
  for (const size of [8, 80]) {
    await tab.page.setOfflineMode(true);
    await tab.page.evaluate("window.names = []");
    for (let index = 0; index < size; index++) {
      const { json, etag } = await tab.call("POST", "/tasks", { title: "new" });
      await tab.call("PATCH", `/tasks/${json.id}`, { title: `${index} of ${size}` }, etag);
    }
    server.carry = UP;
    await tab.page.setOfflineMode(false);
    await tab.reconnect();
    const names = await tab.page.evaluate("names");
    t.diagnostic(`${names.length / size} transactions for a create and an edit, in a backlog of ${size}`);
    assert.equal(names.filter((name) => name.endsWith("-answers")).length, 3 * size);
    costs.push(names.length / size);
  }
  assert.ok(costs[1] <= costs[0]);
});

scenario("the server applies simultaneous repeats once", async (_tab, server) => {
  const post = () => server.call("POST", "/tasks?_delay=20", { title: "new" }, { "Idempotency-Key": "same" });
  const [first, second] = await Promise.all([post(), post()]);
  assert.deepEqual([second, await server.titles()], [first, ["one", "two", "new"]]);
});

scenario("the server never reuses an id", async (_tab, server) => {
  await server.call("DELETE", "/tasks/2");
  assert.equal((await server.call("POST", "/tasks", { title: "new" })).id, 3);
});

scenario("Escape during a save does not hide its refusal", async (tab, server) => {
  server.carry = async ({ method }, forward) => {
    if (method !== "POST") return undefined;
    await tab.page.waitForSelector("dialog input[readonly]");
    await tab.page.keyboard.press("Escape");
    return forward();
  };
  await tab.click("Add");
  await tab.submit("one");
  await tab.page.waitForSelector("dialog[open] [role=alert]");
  assert.equal(await tab.page.$eval("dialog input", ({ value }) => value), "one");
});

scenario("two tabs that fix one refused create make one record", async (tab, server) => {
  await tab.add("one");
  await tab.reconnect(422);
  await tab.click("Fix");
  const other = await tab.another();
  await other.click("Fix");
  await other.save("first");
  await tab.page.bringToFront();
  await tab.lists("one", "two", "first");
  await tab.save("second");
  assert.deepEqual(await server.titles(), ["one", "two", "second"]);
});

scenario(
  "an empty answer is a success, and one without an ETag does not end the version checks",
  async (tab, server) => {
    server.carry = ({ method }, forward) =>
      method !== "GET" && forward().then(() => new Response(null, { status: 204 }));
    await tab.edit(1, "a");
    await server.call("PATCH", "/tasks/1", { title: "theirs" });
    server.carry = DOWN;
    await tab.edit(1, "b");
    await tab.reconnect(412);
    assert.deepEqual(await server.titles(), ["theirs", "two"]);
  },
);

scenario("a first read waits for the writes, but not for one that gets 500", async (tab, server) => {
  await tab.add("new");
  await tab.page.evaluate('window.loaded = client.fetchQuery({ queryKey: ["other"], queryFn: () => "read" }); 0');
  assert.equal(await tab.page.evaluate('client.getQueryState(["other"]).fetchStatus'), "paused");
  await server.call("POST", "/tasks", { title: "theirs" });
  server.carry = ({ method }, forward) => (method === "GET" ? forward() : new Response(null, { status: 500 }));
  assert.equal(await tab.page.evaluate("loaded"), "read");
  await tab.lists("one", "two", "theirs", "new");
});

/** The module of docs/recipes/offline-sync.md, taken from the page, in several tabs and against a server that refuses or stalls. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { launch, openPage } from "../support/browsers.mjs";
import { plan, read } from "../support/code-blocks.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

const [{ code: RECIPE }] = plan(read("docs/recipes/offline-sync.md")).programs;
/** Only the rule in `headers` keeps a tab that stays open from using the next user's token. */
const UNGUARDED = RECIPE.replace("current?.user !== user", "current === null");

let browser;
before(async () => {
  browser = await launch(process.env.BROWSER || "chromium");
});
after(() => browser?.close());

async function until(condition) {
  for (const end = Date.now() + 20_000; !(await condition()); await sleep(20))
    assert.ok(Date.now() < end, `still false: ${condition}`);
}

/** One tab of the app. Its methods are the recipe's functions, on the broker that the tab has open. */
async function openTab(url) {
  const page = await openPage(browser, `${url}fixtures/blank.html`, { allow: ["/api/notes/"] });
  const open = (user) =>
    page.evaluate(async (name) => {
      globalThis.notes = await import("/notes.js");
      globalThis.broker = await globalThis.notes.openNotes(name);
      globalThis.broker.addEventListener("message-failed", () => {});
      globalThis.states = globalThis.notes.watchStates(globalThis.broker);
      globalThis.states.subscribe(() => {});
      globalThis.questions = [];
      globalThis.confirm = (question) => globalThis.questions.push(question) && globalThis.agrees;
    }, user);
  const call = (name, ...rest) =>
    page.evaluate((method, values) => globalThis.notes[method](globalThis.broker, ...values), name, rest);
  return {
    page,
    open,
    call,
    async signIn(user) {
      await page.evaluate(async (name) => (await import("/notes.js")).signIn(name, name), user);
      await open(user);
      await call("resume");
    },
    pending: () =>
      page.evaluate(async () =>
        (await globalThis.broker.pending("changes").toArray())
          .map(({ body, state }) => `${body.body}: ${state}`)
          .join(", "),
      ),
    shows: (id, state) =>
      until(async () => (await page.evaluate((key) => globalThis.states.getSnapshot()?.(key), id)) === state),
    /** Another tab's write to localStorage arrives a moment later. */
    sees: (user) =>
      until(
        async () => (await page.evaluate(() => JSON.parse(localStorage.getItem("session"))?.user ?? null)) === user,
      ),
  };
}

/** A test on an origin of its own. `api.status` answers requests; while it is null, they wait in `api.stalled`. */
function withApp(title, body, code = RECIPE) {
  test(title, { timeout: 90_000 }, async () => {
    const api = { status: 204, requests: [], editedAt: [], stalled: [] };
    const handle = (request, response) => {
      if (request.url === "/notes.js")
        return response
          .writeHead(200, { "Content-Type": "text/javascript", "Set-Cookie": "session=any; path=/api; max-age=60" })
          .end(code);
      return (
        request.url.startsWith("/api/") &&
        text(request).then(
          (note) => {
            const { authorization, cookie } = request.headers;
            api.requests.push(
              `${request.method === "DELETE" ? "DELETE" : note} as ${authorization.replace("Bearer ", "")}${cookie ? ` with ${cookie}` : ""}`,
            );
            api.editedAt.push(Number(request.headers["edited-at"]));
            const answer = (status, headers) => response.writeHead(status, headers).end();
            if (api.status === null) api.stalled.push(answer);
            else answer(api.status);
          },
          () => response.destroy(),
        )
      );
    };
    const server = await serve({
      mounts: { "/pkg/": await packedPackage(), "/fixtures/": join(ROOT, "tests/js/fixtures") },
      handle,
    });
    const tabs = [];
    const newTab = async () => tabs[tabs.push(await openTab(server.url)) - 1];
    try {
      await body(await newTab(), api, newTab);
    } finally {
      try {
        await Promise.all(tabs.map(({ page }) => page.close()));
      } finally {
        await server.close();
      }
    }
  });
}

/** Saves a note, and returns when its request is at the server, unanswered. Later requests succeed. */
async function saveAndStall(tab, api, note) {
  api.status = null;
  await tab.call("saveNote", 1, note);
  await until(() => api.stalled.length === 1);
  api.status = 204;
  return api.stalled.pop();
}

withApp(
  "of quick edits only the last is sent, without cookies, and the note goes from pending to synced",
  async (tab, api) => {
    await tab.signIn("ada");
    api.status = null;
    await tab.page.evaluate(async () => {
      await Promise.all(["m", "mi", "milk"].map((note) => globalThis.notes.saveNote(globalThis.broker, 1, note)));
    });
    await tab.shows(1, "pending");
    await until(() => api.stalled.length === 1);
    api.stalled.pop()(204);
    await tab.shows(1, "synced");
    assert.deepEqual(api.requests, ["milk as ada"]);
  },
);

for (const [button, sent] of [
  ["retryNote", ["one as ada"]],
  ["discardEdits", []],
]) {
  withApp(`a refused edit stays held, also after resume, until ${button}`, async (tab, api) => {
    await tab.signIn("ada");
    (await saveAndStall(tab, api, "one"))(412);
    await tab.shows(1, "failed");
    await tab.call("resume");
    await tab.call("saveNote", 2, "other");
    await until(() => api.requests.length === 2);
    await tab.call(button, 1);
    await tab.shows(1, "synced");
    assert.deepEqual(api.requests, ["one as ada", "other as ada", ...sent]);
  });
}

withApp(
  "an edit that is refused after the next one was saved is dropped, and the next one is sent",
  async (tab, api) => {
    await tab.signIn("ada");
    const answer = await saveAndStall(tab, api, "one");
    await tab.call("saveNote", 1, "two");
    answer(412);
    await until(async () => (await tab.pending()) === "");
    assert.deepEqual(api.requests, ["one as ada", "two as ada"]);
  },
);

withApp(
  "the server can tell that an edit is older than one that replaced it, and a retry keeps its time",
  async (tab, api) => {
    await tab.signIn("ada");
    (await saveAndStall(tab, api, "old"))(412);
    await tab.shows(1, "failed");
    api.status = 412;
    await tab.call("retryNote", 1);
    await until(async () => api.requests.length === 2 && (await tab.pending()) === "old: failed");
    api.status = 204;
    await tab.call("saveNote", 1, "new");
    await until(() => api.requests.length === 3);
    assert.deepEqual(
      api.editedAt.map((time) => Math.sign(time - api.editedAt[0])),
      [0, 0, 1],
    );
  },
);

/** Saves and deletes a note in one task. Returns what was sent, once nothing is pending. */
async function saveAndDelete(tab, api, { awaited }) {
  await tab.signIn("ada");
  await tab.page.evaluate(async (waits) => {
    const { notes, broker } = globalThis;
    const now = Date.now;
    const stopped = now();
    // The edit stays delayed on a slow machine too.
    Date.now = () => stopped;
    const saved = notes.saveNote(broker, 1, "milk");
    if (waits) await saved;
    await Promise.all([saved, notes.deleteNote(broker, 1)]);
    Date.now = now;
  }, awaited);
  await until(async () => (await tab.pending()) === "");
  return api.requests;
}

for (const awaited of [true, false]) {
  withApp(`a delete drops an edit that is ${awaited ? "delayed" : "not stored yet"}`, async (tab, api) => {
    assert.deepEqual(await saveAndDelete(tab, api, { awaited }), ["DELETE as ada"]);
  });
}

withApp(
  "control: without replace, the delayed edit arrives after the delete",
  async (tab, api) => {
    assert.deepEqual(await saveAndDelete(tab, api, { awaited: true }), ["DELETE as ada", "milk as ada"]);
  },
  RECIPE.replace("{ key: id, replace: true }", "{ key: id }"),
);

withApp(
  "a delete is the last request of its note, whether the edit is in flight, retrying, held or expired",
  async (tab, api) => {
    await tab.signIn("ada");
    const remove = () => tab.call("deleteNote", 1);
    const becomes = (pending) => until(async () => (await tab.pending()) === pending);
    const cases = {
      "in flight, then applied": async (answer) => {
        await remove();
        answer(204);
      },
      "in flight, then unavailable": async (answer) => {
        await remove();
        answer(503);
      },
      "in flight, then refused": async (answer) => {
        await remove();
        answer(422);
      },
      retrying: async (answer) => {
        answer(401, { "Retry-After": "3600" });
        await becomes("retrying: retrying");
        await remove();
      },
      held: async (answer) => {
        answer(422);
        await becomes("held: failed");
        await remove();
      },
      async expired(answer) {
        answer(422);
        await becomes("expired: failed");
        await tab.page.evaluate(() => {
          const now = Date.now;
          Date.now = () => now() + 8 * 86_400_000;
          return globalThis.broker.poll();
        });
        await until(() => tab.page.evaluate(async () => Boolean(await globalThis.broker.failed().first())));
        await remove();
      },
    };
    for (const [name, run] of Object.entries(cases)) {
      await run(await saveAndStall(tab, api, name));
      await becomes("");
      assert.equal(await tab.call("retryNote", 1), 0);
      assert.deepEqual(api.requests.splice(0), [`${name} as ada`, "DELETE as ada"]);
      const [edited, deleted] = api.editedAt.splice(0);
      assert.ok(edited < deleted, name);
    }
  },
);

withApp("a 404 ends a delete, and fails an edit", async (tab, api) => {
  await tab.signIn("ada");
  api.status = 404;
  await tab.call("deleteNote", 1);
  await tab.call("saveNote", 2, "tea");
  await until(async () => (await tab.pending()) === "tea: failed");
  assert.deepEqual(api.requests.sort(), ["DELETE as ada", "tea as ada"]);
});

withApp(
  "signing out with discard asks about held, delayed and just saved edits, and keeps them and the session if the user declines",
  async (tab, api) => {
    await tab.signIn("ada");
    (await saveAndStall(tab, api, "old"))(422);
    await tab.shows(1, "failed");
    const seen = await tab.page.evaluate(async () => {
      const { notes, broker } = globalThis;
      const later = Date.now() + 8 * 86_400_000;
      Date.now = () => later;
      await broker.poll();
      await notes.saveNote(broker, 2, "delayed");
      const count = await broker.count("changes");
      const [, isSignedOut] = await Promise.all([
        notes.saveNote(broker, 3, "just saved"),
        notes.signOut(broker, { discard: true }),
      ]);
      return [count, Boolean(isSignedOut), globalThis.questions];
    });
    assert.deepEqual(seen, [1, false, ["Discard 3 unsent change(s)?"]]);
    await tab.sees("ada");
    assert.equal(await tab.pending(), "old: failed, delayed: delayed, just saved: delayed");
  },
);

withApp("signing out with discard asks nothing if everything is sent", async (tab) => {
  await tab.signIn("ada");
  assert.equal(await tab.call("signOut", { discard: true }), true);
  assert.deepEqual(await tab.page.evaluate(() => globalThis.questions), []);
});

withApp("resume ends the wait after a 401", async (tab, api) => {
  await tab.signIn("ada");
  // A wait that outlasts the test.
  await tab.page.evaluate(() => {
    const real = fetch;
    globalThis.fetch = async () => {
      globalThis.fetch = real;
      return new Response(null, { status: 401, headers: { "Retry-After": "3600" } });
    };
  });
  await tab.call("saveNote", 1, "milk");
  await until(async () => (await tab.pending()) === "milk: retrying");
  await tab.call("resume");
  await tab.shows(1, "synced");
  assert.deepEqual(api.requests, ["milk as ada"]);
});

withApp(
  "an edit in flight at sign-out waits for its user, through another's session and a reload",
  async (tab, api) => {
    await tab.signIn("ada");
    const answer = await saveAndStall(tab, api, "secret");
    await tab.call("signOut");
    await tab.signIn("bob");
    answer(503);
    await tab.page.reload();
    await tab.open("bob");
    assert.equal(await tab.pending(), "");
    await tab.call("saveNote", 1, "soup");
    await until(async () => (await tab.pending()) === "");
    await tab.call("signOut");
    await tab.signIn("ada");
    await until(async () => (await tab.pending()) === "");
    assert.deepEqual(api.requests, ["secret as ada", "soup as bob", "secret as ada"]);
  },
);

/** Ada's request is in flight in `stale` while Bob signs in in another tab. Then it fails. */
async function switchUserElsewhere(stale, api, newTab) {
  await stale.signIn("ada");
  const answer = await saveAndStall(stale, api, "secret");
  const other = await newTab();
  await other.open("ada");
  await other.call("signOut");
  await other.signIn("bob");
  await stale.sees("bob");
  answer(503);
  return other;
}

withApp(
  "a tab that stays open sends neither its retry nor a new edit with the next user's token",
  async (stale, api, newTab) => {
    const other = await switchUserElsewhere(stale, api, newTab);
    await stale.call("saveNote", 2, "late");
    await until(() =>
      stale.page.evaluate(
        async () =>
          (await globalThis.broker.pending("changes").toArray()).filter(({ lastError }) =>
            lastError?.includes("Signed out."),
          ).length === 2,
      ),
    );
    assert.deepEqual(api.requests, ["secret as ada"]);
    await other.call("signOut");
    await other.signIn("ada");
    await until(async () => (await other.pending()) === "");
    assert.deepEqual(api.requests.sort(), ["late as ada", "secret as ada", "secret as ada"]);
  },
);

withApp(
  "control: without the check of the user, that tab does use the next user's token",
  async (stale, api, newTab) => {
    await switchUserElsewhere(stale, api, newTab);
    await until(() => api.requests.includes("secret as bob"));
  },
  UNGUARDED,
);

withApp(
  "signing out with discard drops an edit that another tab is sending, and closes that tab's broker",
  async (stale, api, newTab) => {
    await stale.signIn("ada");
    const answer = await saveAndStall(stale, api, "secret");
    const other = await newTab();
    await other.open("ada");
    await other.page.evaluate(() => {
      globalThis.agrees = true;
    });
    assert.equal(await other.call("signOut", { discard: true }), true);
    answer(503);
    assert.equal(
      await stale.page.evaluate(() =>
        globalThis.notes.saveNote(globalThis.broker, 2, "late").catch(({ code }) => code),
      ),
      "Closed",
    );
    await other.signIn("ada");
    assert.equal(await other.pending(), "");
    assert.deepEqual(api.requests, ["secret as ada"]);
  },
);

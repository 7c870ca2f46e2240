// examples/notes, from type check to delivery.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { open } from "./support/browser.mjs";
import { project, run, start, VITE } from "./support/project.mjs";
import { clickDuring, doubleClick, holdTimeouts, stall, textAfterBack } from "./support/user.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */
/** @typedef {import("node:test").TestContext} TestContext */

const folder = await project("../../examples/notes");
const vite = `"${VITE[8]}"`;
await run(folder, `tsc && ${vite} build`);

const CARD = "#notes > :first-child";
const WAIT = { polling: "mutation", timeout: 30_000 };
/** Requests to the API fail on purpose. */
const allow = ["/api/notes"];

/**
 * Starts a server with no notes, and signs in to the account Home. `sent` collects the page's changes as they go out.
 * @param {TestContext} t
 * @param {{ mode?: string, allow?: string[], before?: (page: Page) => Promise<unknown> }} [options]
 */
async function begin(t, { mode = "preview", ...options } = {}) {
  const server = await start(t, folder, `${vite} ${mode} --host 127.0.0.1 --port 0`);
  const page = await open(t, server.url, { allow, ...options });
  const sent = [];
  page.on("request", (request) => {
    const { authorization, "idempotency-key": key } = request.headers();
    if (key) sent.push(`${authorization}: ${request.method()} ${new URL(request.url()).pathname}`);
  });
  await signIn(page, "Home");
  const notes = async (account = "Home") =>
    (await fetch(`${server.url}api/notes`, { headers: { Authorization: `Bearer ${account}` } })).json();
  return {
    page,
    sent,
    server,
    notes,
    texts: async (account) => (await notes(account)).map(({ text }) => text),
    openTab: () => openPage(page.browserContext(), server.url, { allow }),
  };
}

/** @type {(page: Page, selector: string) => Promise<void>} */
const click = async (page, selector) => (await page.waitForSelector(selector, { visible: true })).click();

/** @type {(page: Page, account: string) => Promise<void>} */
const signIn = (page, account) => click(page, `#signed-out [value=${account}]`);

/**
 * Waits until the notes on the page, newest first, are these, each as "State: text".
 * @type {(page: Page, ...expected: string[]) => Promise<void>}
 */
async function shows(page, ...expected) {
  const read = `JSON.stringify([...document.querySelectorAll("#notes > li")].map((card) => card.querySelector(".state").textContent + ": " + card.querySelector("textarea").value))`;
  await page
    .waitForFunction(`${read} === ${JSON.stringify(JSON.stringify(expected))}`, { ...WAIT, polling: 20 })
    .catch(async (error) => {
      page.check();
      assert.deepEqual(JSON.parse(await page.evaluate(read)), expected);
      throw error;
    });
  page.check();
}

/**
 * Appends to the newest note, with one input event for each character and no pause. Resolves with its state after each.
 * @type {(page: Page, text: string) => Promise<string[]>}
 */
const type = (page, text) =>
  page.$eval(
    CARD,
    (card, characters) =>
      characters.map((character) => {
        const editor = card.querySelector("textarea");
        editor.value += character;
        editor.dispatchEvent(new Event("input"));
        return card.dataset.state;
      }),
    [...text],
  );

/** @type {(page: Page, text: string) => Promise<void>} */
async function addNote(page, text) {
  const count = await page.$$eval("#notes > li", (cards) => cards.length);
  await click(page, "#new-note");
  await page.waitForSelector(`#notes > :nth-child(${count + 1})`);
  await type(page, text);
}

/**
 * What the account Home has committed: the texts of its notes, and the number of staged records.
 * @type {(page: Page) => Promise<{ texts: string[], staged: number }>}
 */
const stored = (page) =>
  page.evaluate(async () => {
    const result = (request) =>
      new Promise((resolve, reject) =>
        Object.assign(request, { onsuccess: () => resolve(request.result), onerror: reject }),
      );
    const database = await result(indexedDB.open("notes of Home"));
    const transaction = database.transaction(["notes", "outbox"]);
    const [notes, staged] = await Promise.all(
      [transaction.objectStore("notes").index("createdAt").getAll(), transaction.objectStore("outbox").count()].map(
        result,
      ),
    );
    database.close();
    return { texts: notes.map(({ text }) => text), staged };
  });

/**
 * Waits until every save so far has left the outbox table.
 * @param {Page} page
 */
async function relayed(page) {
  while ((await stored(page)).staged > 0);
}

/** @type {(page: Page) => Promise<void>} */
const failNextStaging = (page) =>
  page.evaluate(() => {
    const { add } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.add = function (...values) {
      if (this.name !== "outbox") return add.apply(this, values);
      IDBObjectStore.prototype.add = add;
      throw new DOMException("The disk is full.", "QuotaExceededError");
    };
  });

/**
 * Keeps responses to the page's changes from the page, after the server has applied them. `next()` resolves with the next one.
 * @param {Page} page
 */
async function holdResponses(page) {
  const devtools = await page.createCDPSession();
  const held = [];
  let arrived = () => {};
  devtools.on("Fetch.requestPaused", ({ requestId, request }) => {
    const release = () => devtools.send("Fetch.continueRequest", { requestId });
    if (request.method === "GET") return release().catch(() => {}); // The tab may have crashed.
    held.push({
      release,
      lose: () => devtools.send("Fetch.failRequest", { requestId, errorReason: "ConnectionReset" }),
    });
    arrived();
  });
  await devtools.send("Fetch.enable", { patterns: [{ urlPattern: "*/api/notes*", requestStage: "Response" }] });
  return {
    async next() {
      while (held.length === 0)
        await new Promise((resolve) => {
          arrived = resolve;
        });
      return held.shift();
    },
    stop: () => devtools.send("Fetch.disable"),
  };
}

/**
 * Kills the page's renderer process.
 * @type {(page: Page, devtools?: import("puppeteer-core").CDPSession) => Promise<void>}
 */
async function crash(page, devtools) {
  const crashed = new Promise((resolve) => page.once("error", resolve));
  (devtools ?? (await page.createCDPSession())).send("Page.crash").catch(() => {}); // It is never answered.
  await crashed;
  await assert.rejects(page.close(), /crashed/);
}

test("only src/sync.ts runs pocket-broker", async () => {
  const { stdout } = await run(
    folder,
    `grep -r '"pocket-broker' src | grep -v ':import type ' | cut -d: -f1 | sort -u`,
  );
  assert.equal(stdout, "src/sync.ts\n");
});

test("vite dev: a note typed on the keyboard reaches the server, and markup in it stays text", async (t) => {
  const { page, texts } = await begin(t, { mode: "dev" });
  const markup = "<img src=x><b>bold</b>";
  await click(page, "#new-note");
  await page.waitForSelector("textarea:focus");
  await page.keyboard.type(markup);
  await shows(page, `Synced: ${markup}`);
  assert.deepEqual(await texts(), [markup]);

  await page.waitForFunction(
    (text) => document.querySelector("#server-notes .text")?.textContent === text,
    WAIT,
    markup,
  );
  await click(page, "#server-notes button");
  await page.waitForSelector("#server-notes ::-p-text(Added on another device)");
  await type(page, "!");
  await shows(page, `Conflict: ${markup}!`);
  assert.equal(await page.$eval(".theirs", (element) => element.textContent), `${markup}\nAdded on another device.`);
  assert.equal(await page.$("li img, li b"), null);
});

test("saving needs no engine, a burst of edits is one request, and later edits use the server's id", async (t) => {
  let blocker;
  const { page, sent, notes } = await begin(t, {
    allow: [...allow, ".wasm"],
    async before(loading) {
      blocker = await loading.createCDPSession();
      await blocker.send("Network.enable");
      await blocker.send("Network.setBlockedURLs", { urls: ["*.wasm"] });
    },
  });
  await page.waitForSelector("#problem ::-p-text(Sync could not start)");
  await addNote(page, "milk");
  assert.deepEqual(await stored(page), { texts: ["milk"], staged: 5 });
  await shows(page, "Waiting: milk");

  await blocker.send("Network.setBlockedURLs", { urls: [] });
  await page.reload();
  await shows(page, "Synced: milk");
  assert.deepEqual(await stored(page), { texts: ["milk"], staged: 0 });
  assert.deepEqual(sent, ["Bearer Home: POST /api/notes"]);

  const typedAt = Date.now();
  const sentAt = page.waitForRequest((request) => request.method() === "PUT").then(() => Date.now());
  assert.deepEqual(await type(page, ", eggs"), Array(6).fill("waiting"));
  assert.ok((await sentAt) - typedAt >= 500, "the request waits for the delay");
  await shows(page, "Synced: milk, eggs");
  const [{ id, text }, ...others] = await notes();
  assert.deepEqual([text, others], ["milk, eggs", []]);
  assert.deepEqual(sent.slice(1), [`Bearer Home: PUT /api/notes/${id}`]);
  assert.equal(await page.$eval(`${CARD} .name`, (name) => name.textContent), `Note ${id}`);
});

test("a note is not stored if its message cannot be staged, and a refused edit shows as failed", async (t) => {
  // The app does not listen to `message-failed`, so the refusal is logged.
  const refusal = "UnrecoverableError: The server answered 413";
  const { page, texts } = await begin(t, { allow: [...allow, refusal] });
  const logged = new Promise((resolve) =>
    page.on("console", (message) => message.text().includes(refusal) && resolve(message.text())),
  );
  await addNote(page, "a");
  await shows(page, "Synced: a");
  await failNextStaging(page);
  await type(page, "b");
  await shows(page, "Not saved: ab");
  assert.deepEqual(await stored(page), { texts: ["a"], staged: 0 });
  await click(page, ".retry");
  await shows(page, "Synced: ab");

  const long = "x".repeat(10_001);
  await page.locator("textarea").fill(long);
  await shows(page, `Failed: ${long}`);
  assert.match(await page.$eval(".reason", (reason) => reason.textContent), /at most 10000 characters/);
  assert.match(await logged, /queue "changes" failed/);
  assert.deepEqual(await texts(), ["ab"]);
  await page.locator("textarea").fill("c");
  await shows(page, "Synced: c");
  assert.deepEqual(await texts(), ["c"]);
});

test("edits are retried offline and arrive on reconnect, with the app's switch and with the browser's", async (t) => {
  const { page, texts } = await begin(t);
  await click(page, "#offline");
  await page.waitForSelector("#offline-banner", { visible: true });
  await addNote(page, "one");
  await shows(page, "Retrying: one");
  assert.deepEqual(await texts(), []);
  await click(page, "#offline");
  await shows(page, "Synced: one");

  await page.setOfflineMode(true);
  await page.waitForSelector("#offline-banner", { visible: true });
  await type(page, "!");
  await addNote(page, "two");
  await shows(page, "Retrying: two", "Retrying: one!");
  assert.deepEqual(await texts(), ["one"]);
  await page.setOfflineMode(false);
  await shows(page, "Synced: two", "Synced: one!");
  assert.deepEqual(await texts(), ["one!", "two"]);
});

test("a lost response causes no second note and no conflict, and an older edit's response does not mark a newer one as synced", async (t) => {
  const { page, texts } = await begin(t);
  await click(page, "#offline");
  await addNote(page, "");
  // First the creation, then an update: the server applies each, and a newer edit replaces it before it is repeated.
  for (const text of ["ab", "abcd"]) {
    const held = await holdResponses(page);
    await type(page, text.at(-2));
    await relayed(page);
    if (text === "ab") await click(page, "#offline");
    const applied = await held.next();
    await click(page, "#offline");
    await applied.lose();
    await held.stop();
    await shows(page, `Retrying: ${text.slice(0, -1)}`);
    await type(page, text.at(-1));
    await relayed(page);
    await click(page, "#offline");
    await shows(page, `Synced: ${text}`);
    assert.deepEqual(await texts(), [text]);
  }

  const responses = await holdResponses(page);
  await type(page, "e");
  const older = await responses.next();
  await type(page, "f");
  await older.release();
  const newer = await responses.next();
  await shows(page, "Waiting: abcdef");
  await newer.release();
  await shows(page, "Synced: abcdef");
  assert.deepEqual(await texts(), ["abcdef"]);
});

test("a conflict survives a reload, Retry sends the newest edit, and Discard keeps the server's text", async (t) => {
  const { page, notes, texts } = await begin(t);
  async function causeConflict(text) {
    await page.waitForFunction(
      (shown) => document.querySelector("#server-notes .text")?.textContent === shown,
      WAIT,
      text,
    );
    await click(page, "#server-notes button");
    await page.waitForSelector("#server-notes ::-p-text(Added on another device)");
    await type(page, "1");
    await shows(page, `Conflict: ${text}1`);
    assert.deepEqual(await texts(), [`${text}\nAdded on another device.`]);
  }
  await addNote(page, "plan");
  await causeConflict("plan");
  await page.reload();
  await shows(page, "Conflict: plan1");
  await type(page, "2");
  await click(page, ".retry");
  await shows(page, "Synced: plan12");
  assert.deepEqual(await texts(), ["plan12"]);

  await causeConflict("plan12");
  const [theirs] = await notes();
  await click(page, "#offline");
  await type(page, "3");
  await click(page, ".discard");
  await shows(page, `Retrying: ${theirs.text}`);
  await click(page, "#offline");
  await shows(page, `Synced: ${theirs.text}`);
  const [{ text, version }] = await notes();
  assert.deepEqual({ text, version }, { text: theirs.text, version: theirs.version });
});

test("sign-out warns about unsent changes, which the next account neither sees nor sends, in any tab", async (t) => {
  const { page, sent, texts, openTab } = await begin(t);
  await addNote(page, "private");
  await shows(page, "Synced: private");
  const other = await openTab();
  await shows(other, "Synced: private");
  await click(other, "#offline");
  await page.bringToFront();
  await click(page, "#offline");
  await type(page, "!");

  await click(page, "#sign-out");
  await page.waitForSelector("dialog[open] ::-p-text(1 note has unsent changes)");
  await click(page, "#stay");
  await shows(page, "Retrying: private!");
  await click(page, "#sign-out");
  await click(page, "#sign-out-anyway");
  await signIn(page, "Work");
  await other.bringToFront();
  await other.waitForSelector("#account::-p-text(Work)");
  sent.length = 0;
  await click(other, "#offline");
  await page.bringToFront();
  await click(page, "#offline");
  await addNote(page, "agenda");
  await shows(page, "Synced: agenda");
  await other.bringToFront();
  await shows(other, "Synced: agenda");
  for (const tab of [page, other]) assert.doesNotMatch(await tab.content(), /private/);
  await other.close();
  assert.deepEqual([await texts("Home"), await texts("Work")], [["private"], ["agenda"]]);
  assert.deepEqual(
    sent.filter((line) => !line.startsWith("Bearer Work")),
    [],
  );

  // Everything is synced, so there is no warning.
  await click(page, "#sign-out");
  await signIn(page, "Home");
  await shows(page, "Synced: private!");
  assert.deepEqual([await texts("Home"), await texts("Work")], [["private!"], ["agenda"]]);
});

test("Back shows nothing of an account that has signed out meanwhile", async (t) => {
  const { page } = await begin(t);
  await addNote(page, "private");
  await shows(page, "Synced: private");
  const text = await textAfterBack(page, "/?later", () => page.evaluate('localStorage["notes account"] = "Work"'));
  assert.doesNotMatch(text, /private/);
  await page.waitForSelector("#account::-p-text(Work)");
});

test("a double click adds one note, and a click counts while the server's list changes", async (t) => {
  const { page, texts } = await begin(t);
  await doubleClick(page, "#new-note", () => page.waitForSelector("textarea:focus"));
  await page.keyboard.type("a");
  await shows(page, "Synced: a");
  await page.waitForSelector("#server-notes .text::-p-text(a)");
  await clickDuring(page, "#server-notes button", async () => {
    await type(page, "b");
    await page.waitForSelector("#server-notes .text::-p-text(ab)");
  });
  await page.waitForSelector("#server-notes ::-p-text(Added on another device)");
  assert.deepEqual(await texts(), ["ab\nAdded on another device."]);
});

test("a repeatable button counts both clicks, keeps its place, and its wait for the server ends", async (t) => {
  const { page } = await begin(t);
  await page.setViewport({ width: 1280, height: 900 });
  const listed = (lines) =>
    page.waitForFunction(
      (count) => document.querySelector("#server-notes .text")?.textContent.split("\n").length === count,
      WAIT,
      lines,
    );
  await addNote(page, "a");
  await shows(page, "Synced: a");
  await doubleClick(page, "#server-notes button", () => listed(2));
  await listed(3);

  const button = await page.$("#server-notes button");
  const box = await button.boundingBox();
  await addNote(page, "b");
  await page.waitForSelector("#server-notes > :nth-child(2)");
  assert.deepEqual(await button.boundingBox(), box);

  const endTimeouts = await holdTimeouts(page);
  const link = await stall(page, "*/change-elsewhere");
  await click(page, "#server-notes button");
  await link.began;
  assert.ok(await page.$("#server-status[data-list=waiting]"));
  await endTimeouts();
  await page.waitForSelector("#server-status[data-list=unknown]");
});

test("the warning that a note was not created goes when the next one is", async (t) => {
  const { page } = await begin(t);
  await failNextStaging(page);
  await click(page, "#new-note");
  await page.waitForSelector("[role=alert]:not(:empty)");
  await addNote(page, "a");
  assert.equal(await page.$("[role=alert]:not(:empty)"), null);
});

test("after crashes in the middle of saving and sending, the app and the server agree, and no edit is applied twice", async (t) => {
  const { page: first, server, notes, texts, openTab } = await begin(t);

  // The server has created the note, and the tab dies before it learns the id.
  const responses = await holdResponses(first);
  await addNote(first, "a");
  await responses.next();
  await crash(first);
  const second = await openTab();
  await shows(second, "Synced: a");
  await server.printed(/ignored a repeat/);
  assert.deepEqual(await texts(), ["a"]);

  // The tab dies inside the fourth save's transaction, after the note is written and before its message is.
  const devtools = await second.createCDPSession();
  await devtools.send("Debugger.enable");
  await second.evaluate(() => {
    const { add } = IDBObjectStore.prototype;
    let saves = 0;
    IDBObjectStore.prototype.add = function (...values) {
      // biome-ignore lint/suspicious/noDebugger: it keeps the transaction open until the crash
      if (this.name === "outbox" && ++saves === 4) debugger;
      return add.apply(this, values);
    };
  });
  const paused = new Promise((resolve) => devtools.once("Debugger.paused", resolve));
  await type(second, "bcdef");
  await paused;
  await crash(second, devtools);
  const third = await openTab();
  await shows(third, "Synced: abcd");
  assert.deepEqual(await texts(), ["abcd"]);

  // The tab dies at an arbitrary point in an endless run of saves.
  await addNote(third, "");
  await third.$eval("textarea", (editor) =>
    setInterval(() => {
      editor.value += "x";
      editor.dispatchEvent(new Event("input"));
    }, 5),
  );
  while ((await stored(third)).texts[1].length < 20);
  await crash(third);
  const last = await openTab();
  await last.waitForFunction(() => document.querySelectorAll("[data-state=synced]").length === 2, WAIT);
  const local = await stored(last);
  assert.match(local.texts.join(), /^abcd,x{20,}$/);
  assert.deepEqual(await texts(), local.texts);
  await shows(last, ...local.texts.toReversed().map((text) => `Synced: ${text}`));

  const { id, edit } = (await notes()).at(-1);
  const { input: log } = await server.printed(new RegExp(`applied edit ${edit} to note ${id}\n`));
  const applied = log.match(/applied edit \d+ to note \w+/g);
  assert.deepEqual(applied, [...new Set(applied)]);
});

// examples/inspections, from its start script to the rows in SQLite.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { ROOT } from "../js/support/paths.mjs";
import { STORES } from "../js/support/stores.mjs";
import { openOn } from "../packaging/support/browser.mjs";
import { clickDuring, doubleClick, holdTimeouts, stall } from "../packaging/support/user.mjs";
import {
  all,
  begin,
  folder,
  IN_DOUBT,
  OFFLINE,
  SENT,
  SIGNED_OUT,
  scripts,
  UNREACHABLE,
  WRONG_FORMAT,
} from "./support/inspections-app.mjs";
import { add, addPhoto, click, holdAnswer, itemOf, shows, signIn } from "./support/inspections-page.mjs";
import { run } from "./support/project.mjs";

/** @typedef {import("./support/inspections-page.mjs").Page} Page */

const AXE = await readFile(createRequire(join(ROOT, "tests/js/")).resolve("axe-core/axe.min.js"), "utf8");

/** @type {(bytes: Buffer) => string} */
const digest = (bytes) => createHash("sha256").update(bytes).digest("hex");

/** @type {(page: Page) => Promise<void>} */
async function assertAccessible(page) {
  await page.evaluate(AXE);
  assert.deepEqual(
    await page.evaluate("axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html]))"),
    [],
  );
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth > innerWidth), false);
}

/** Replaces the served files with a build that has another schema version and heading. */
async function deploy() {
  const changes = [
    ["src/database.ts", `version(1).stores({ entries: "key,`, `version(2).stores({ entries: "key, kind,`],
    ["index.html", "</h1>", " 2</h1>"],
  ];
  const originals = new Map();
  for (const [name, from, to] of changes) {
    const source = await readFile(join(folder, name), "utf8");
    assert.ok(source.includes(from), name);
    originals.set(name, source);
    await writeFile(join(folder, name), source.replace(from, to));
  }
  await run(folder, "vite build");
  for (const [name, source] of originals) await writeFile(join(folder, name), source);
}

test("the types check, and no other file imports pocket-broker", async () => {
  await run(folder, "tsc");
  assert.equal((await run(folder, `grep -rl '"pocket-broker' src`)).stdout, "src/sync.ts\n");
});

test("the start script says how to install missing Python packages", async () => {
  await run(folder, "python -m venv --without-pip empty");
  await assert.rejects(
    run(folder, `PYTHON=empty/bin/python ${scripts.start}`),
    /lacks Django.*pip install -r server\/requirements.txt/s,
  );
});

test("every record arrives once and in order, after a day on which everything goes wrong", async (t) => {
  const { page, network, sql, expireSessions, inspections, findings } = await begin(t);
  const SITE = "Depot <b>roof</b>";
  const LATER = ["Leak", "leak.jpeg", "Crack", "scan.webp", "crack.png", "Rust"];
  const photos = [];
  /** Each step needs the one before it. */
  async function step(name, body) {
    let hasPassed = false;
    await t.test(name, () =>
      body().then(() => {
        hasPassed = true;
      }),
    );
    assert.ok(hasPassed, name);
  }

  await step("offline, the user creates related records", async () => {
    network.cut();
    await page.setOfflineMode(true);
    await add(page, SITE);
    await add(page, "Leak", SITE);
    photos.push(["Leak", digest(await addPhoto(page, "Leak", { folder, name: "leak.jpeg" }))]);
    await add(page, "Crack", SITE);
    await addPhoto(page, "Crack", { folder, name: "scan.webp" });
    const large = await addPhoto(page, "Crack", { folder, name: "crack.png", side: 600 });
    assert.ok(large.length > 2 ** 20, "a body of this size is stored as a Blob");
    photos.push(["Crack", digest(large)]);
    await add(page, "Rust", SITE);
    await shows(page, all(OFFLINE, SITE, ...LATER));
    await assertAccessible(page);
  });

  await step("the app and its engine load without the server", async () => {
    await page.setOfflineMode(false);
    await (await page.createCDPSession()).send("Network.clearBrowserCache");
    await page.reload();
    // Only the engine knows these reasons.
    const waitsFor = (parent, ...texts) => all(`Waiting. Will be sent after its ${parent}.`, ...texts);
    await shows(page, [
      ...all(UNREACHABLE, SITE),
      ...waitsFor("inspection", "Leak"),
      ...waitsFor("finding", "leak.jpeg"),
      ...waitsFor("inspection", "Crack"),
      ...waitsFor("finding", "scan.webp", "crack.png"),
      ...waitsFor("inspection", "Rust"),
    ]);
    assert.deepEqual(await inspections(), []);
  });

  await step("the answer to the first finding is lost, and the session expires before the retry", async () => {
    const { arrived } = await holdAnswer(page, "*/api/inspections/*/findings");
    await page.setOfflineMode(true);
    await network.restore();
    await page.setOfflineMode(false);
    const answer = await arrived;
    assert.equal(answer.status, 201);
    await expireSessions();
    const refused = page.waitForResponse((response) => response.status() === 403);
    await answer.lose();
    await refused;
    await page.waitForSelector("#expired", { visible: true });
    await shows(page, [...all(SENT, SITE), ...all(SIGNED_OUT, ...LATER)]);
    assert.deepEqual(await findings(), [[SITE, "Leak"]]);
    await assertAccessible(page);
  });

  await step("a new build takes over while six requests wait", async () => {
    const script = () => page.$eval("script[type=module]", ({ src }) => src);
    const old = await script();
    await deploy();
    await page.reload();
    assert.equal(await script(), old, "the service worker still serves the old build");
    await Promise.all([page.waitForNavigation(), click(page, "#update button")]);
    await page.waitForSelector("h1::-p-text(Inspections 2)");
    assert.notEqual(await script(), old);
    await shows(page, [...all(SENT, SITE), ...all(SIGNED_OUT, ...LATER)]);
  });

  await step("after sign-in the queue goes on, and a refused photo holds up nothing", async () => {
    await signIn(page, "inspector", "wrong");
    await page.waitForSelector("#problem::-p-text(password is wrong)");
    await signIn(page, "inspector");
    await shows(page, [
      ...all(SENT, SITE, "Leak", "leak.jpeg", "Crack"),
      ...all(WRONG_FORMAT, "scan.webp"),
      ...all(SENT, "crack.png", "Rust"),
    ]);
    await assertAccessible(page);
  });

  await step("the refused photo is retried, then discarded", async () => {
    await Promise.all([
      page.waitForResponse((response) => response.status() === 415),
      click(page, "[aria-label='Retry scan.webp']"),
    ]);
    await page.reload();
    await click(page, "[aria-label='Discard scan.webp']");
    await shows(page, all(SENT, SITE, ...LATER.filter((text) => text !== "scan.webp")));
    await page.waitForSelector("#summary ::-p-text(Everything is sent)");
  });

  assert.deepEqual(await inspections(), [["inspector", SITE]]);
  assert.deepEqual(await findings(), [
    [SITE, "Leak"],
    [SITE, "Crack"],
    [SITE, "Rust"],
  ]);
  const stored = await sql(
    "select text, content from inspections_photo join inspections_finding f on f.id = finding_id order by f.id",
  );
  assert.deepEqual(
    stored.map(([text, hex]) => [text, digest(Buffer.from(hex, "hex"))]),
    photos,
  );

  const [response] = await Promise.all([page.waitForNavigation(), click(page, "a[href^='/api/']")]);
  assert.equal((await response.json())[0].site, SITE, "the service worker leaves /api to the server");
});

for (const store of STORES) {
  test(`a photo that was queued offline arrives whole on Chromium's ${store} store`, async (t) => {
    const { page, network, sql } = await begin(t, (...args) => openOn(store, ...args));
    network.cut();
    await add(page, "Depot");
    await add(page, "Crack", "Depot");
    const photo = await addPhoto(page, "Crack", { folder, name: "crack.png", side: 800 });
    assert.ok(photo.length > 2 ** 20, "a body of this size is stored as a Blob");
    // Only the engine knows this reason, so the photo is in its database.
    await page.waitForSelector("::-p-text(Will be sent after its finding)");
    await page.setOfflineMode(true);
    await network.restore();
    await page.setOfflineMode(false);
    await shows(page, all(SENT, "Depot", "Crack", "crack.png"));
    const [[hex]] = await sql("select content from inspections_photo");
    assert.equal(digest(Buffer.from(hex, "hex")), digest(photo));
  });
}

test("a session that stays expired for hours fails nothing, and sign-in ends the back-off", async (t) => {
  const { page, expireSessions, inspections } = await begin(t);
  await expireSessions();
  await add(page, "Depot");
  await shows(page, all(SIGNED_OUT, "Depot"));

  // Two hours later the user signs in, and that session is over before its first request.
  await page.evaluate(() => {
    const { now } = Date;
    const { fetch } = window;
    Date.now = () => now() + 2 * 3_600_000;
    window.fetch = async (url, init) => {
      const response = await fetch(url, init);
      if (url === "/api/session" && init.method === "POST") await window.afterSignIn();
      return response;
    };
  });
  let afterSignIn = expireSessions;
  await page.exposeFunction("afterSignIn", () => afterSignIn());
  await Promise.all([page.waitForResponse((response) => response.status() === 403), signIn(page, "inspector")]);
  await shows(page, all(SIGNED_OUT, "Depot"));

  // With the clock stopped, no retry ever becomes due by itself.
  await page.evaluate(() => {
    const stopped = Date.now();
    Date.now = () => stopped;
  });
  afterSignIn = () => {};
  await signIn(page, "inspector");
  await shows(page, all(SENT, "Depot"));
  assert.deepEqual(await inspections(), [["inspector", "Depot"]]);
});

test("a sign-in without an answer shows that it waits, ends, and can be repeated", async (t) => {
  const { page, expireSessions } = await begin(t);
  await expireSessions();
  await add(page, "Depot");
  await shows(page, all(SIGNED_OUT, "Depot"));
  const endTimeouts = await holdTimeouts(page);
  const link = await stall(page, "*/api/session");
  await signIn(page, "inspector");
  await link.began;
  assert.ok(await page.$("#sign-in button[aria-disabled]"));
  await endTimeouts();
  await page.waitForSelector("#problem", { visible: true });
  await link.end();
  await click(page, "#sign-in button:not([aria-disabled])");
  await shows(page, all(SENT, "Depot"));
  assert.equal(await page.$("#problem:not(:empty)"), null);
});

test("a button keeps its place while the record above it is sent", async (t) => {
  const { page, network } = await begin(t);
  await add(page, "Depot");
  await shows(page, all(SENT, "Depot"));
  network.cut();
  await page.setOfflineMode(true);
  await add(page, "Office");
  await shows(page, [...all(OFFLINE, "Office"), ...all(SENT, "Depot")]);
  await clickDuring(page, "#inspections > :last-child .add button", async () => {
    await network.restore();
    await page.setOfflineMode(false);
    await shows(page, all(SENT, "Office", "Depot"));
  });
});

test("without the engine, a refused record is not shown as waiting", async (t) => {
  const { page, sql } = await begin(t);
  await add(page, "Depot");
  await shows(page, all(SENT, "Depot"));
  await sql("delete from inspections_inspection");
  await add(page, "Leak", "Depot");
  await page.waitForSelector("[data-state=Refused]");
  await page.evaluateOnNewDocument(() => {
    WebAssembly.instantiate = WebAssembly.instantiateStreaming = () => new Promise(() => {});
  });
  await page.reload();
  const record = await page.waitForSelector(".finding .record");
  assert.equal(await record.evaluate(({ dataset }) => dataset.state), "Saved");
});

test("a double click retries one photo", async (t) => {
  const { page } = await begin(t);
  await add(page, "Depot");
  await add(page, "Leak", "Depot");
  await shows(page, all(SENT, "Depot", "Leak"));
  await addPhoto(page, "Leak", { folder, name: "scan.webp" });
  const refused = () => shows(page, [...all(SENT, "Depot", "Leak"), ...all(WRONG_FORMAT, "scan.webp")]);
  await refused();
  let attempts = 0;
  page.on("request", (request) => {
    if (request.url().includes("/photos")) attempts += 1;
  });
  const answered = page.waitForResponse((response) => response.status() === 415);
  await doubleClick(page, "[data-state=Refused] .retry", () => answered.then(refused));
  await add(page, "Crack", "Depot");
  await shows(page, [...all(SENT, "Depot", "Leak"), ...all(WRONG_FORMAT, "scan.webp"), ...all(SENT, "Crack")]);
  assert.equal(attempts, 1);
});

test("a refused finding holds up later ones, until a retry succeeds or it is discarded with its photos", async (t) => {
  const { page, sql, findings } = await begin(t);
  const BEHIND = "Waiting. Will be sent after the previous finding.";
  await add(page, "Depot");
  await shows(page, all(SENT, "Depot"));
  await sql("update inspections_inspection set id = -id");
  await add(page, "Leak", "Depot");
  await add(page, "Crack", "Depot");
  await shows(page, ["Depot: Sent.", "Leak: Refused. No Inspection matches the given query.", ...all(BEHIND, "Crack")]);
  await sql("update inspections_inspection set id = -id");
  await click(page, "[aria-label='Retry Leak']");
  await shows(page, all(SENT, "Depot", "Leak", "Crack"));

  const long = "x".repeat(501);
  await (await itemOf(page, "Depot")).$eval(
    ".add input",
    (input, value) => {
      input.removeAttribute("maxlength");
      input.value = value;
      input.form.requestSubmit();
    },
    long,
  );
  await addPhoto(page, long, { folder, name: "long.png" });
  await add(page, "Rust", "Depot");
  await shows(page, [
    ...all(SENT, "Depot", "Leak", "Crack"),
    `${long}: Refused. Ensure this field has no more than 500 characters.`,
    "long.png: Waiting. Will be sent after its finding.",
    ...all(BEHIND, "Rust"),
  ]);
  await click(page, "[data-state=Refused] .discard");
  await shows(page, all(SENT, "Depot", "Leak", "Crack", "Rust"));
  assert.deepEqual(await findings(), [
    ["Depot", "Leak"],
    ["Depot", "Crack"],
    ["Depot", "Rust"],
  ]);
  assert.deepEqual(await sql("select id from inspections_photo"), []);
});

test("a record that the server may have can be retried, but is not discarded without a warning", async (t) => {
  const { page, inspections } = await begin(t);
  // A gateway loses the first answer, and refuses the repeat.
  const statuses = [502, 404];
  const devtools = await page.createCDPSession();
  devtools.on("Fetch.requestPaused", ({ requestId }) => {
    const responseCode = statuses.shift();
    if (!responseCode) return devtools.send("Fetch.continueRequest", { requestId });
    return devtools.send("Fetch.fulfillRequest", { requestId, responseCode, body: btoa("Gateway") });
  });
  await devtools.send("Fetch.enable", { patterns: [{ urlPattern: "*/api/inspections*", requestStage: "Response" }] });
  await add(page, "Depot");
  await shows(page, all(IN_DOUBT, "Depot"));
  await click(page, "[aria-label='Retry Depot']");
  await shows(page, all(SENT, "Depot"));

  // As if another tab had retried it while this one asked for confirmation.
  await page.evaluate(`document.querySelector("[aria-label='Discard Depot']").click()`);
  await page.waitForSelector("#problem:not(:empty)", { visible: true });
  await shows(page, all(SENT, "Depot"));
  assert.deepEqual(await inspections(), [["inspector", "Depot"]]);
});

// examples/inspections with two users in one browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openPage } from "../js/support/browsers.mjs";
import { textAfterBack } from "../packaging/support/user.mjs";
import { all, allow, begin, SENT, SIGNED_OUT, UNREACHABLE } from "./support/inspections-app.mjs";
import { add, click, shows, signIn } from "./support/inspections-page.mjs";

test("one user's records are never shown to or sent as another, whichever tab signs in", async (t) => {
  const { page, inspections } = await begin(t);
  // The cookie changes and the app is not told, as after a sign-in on another page of the site.
  await page.evaluate(() =>
    fetch("/api/session", {
      method: "POST",
      headers: { "X-CSRFToken": document.cookie.match(/csrftoken=(\w+)/)[1] },
      body: new URLSearchParams({ username: "supervisor", password: "supervisor" }),
    }),
  );
  await add(page, "Depot");
  await shows(page, all(SIGNED_OUT, "Depot"));
  assert.deepEqual(await inspections(), []);

  const other = await openPage(page.browserContext(), page.url(), { allow });
  await Promise.all([page.waitForNavigation(), other.waitForNavigation(), signIn(other, "supervisor")]);
  await add(other, "Office");
  await shows(other, all(SENT, "Office"));
  await other.close();
  await shows(page, all(SENT, "Office"));
  assert.deepEqual(await inspections(), [["supervisor", "Office"]]);

  await Promise.all([page.waitForNavigation(), click(page, "#sign-out")]);
  await shows(page, []);
  await signIn(page, "inspector");
  await shows(page, all(SENT, "Depot"));
  assert.deepEqual(await inspections(), [
    ["supervisor", "Office"],
    ["inspector", "Depot"],
  ]);
});

test("Back shows nothing of a user who has signed out meanwhile", async (t) => {
  const { page } = await begin(t);
  const switchTo = (user) =>
    Promise.all([page.waitForNavigation(), click(page, "#sign-out")])
      .then(() => signIn(page, user))
      .then(() => page.waitForSelector("#work", { visible: true }));
  await add(page, "Depot");
  await shows(page, all(SENT, "Depot"));
  await page.type("#new-inspection input", "Depot, half typed");
  assert.doesNotMatch(await textAfterBack(page, "/?later", () => switchTo("supervisor")), /Depot/);
  await page.waitForSelector("#user::-p-text(supervisor)");
  await add(page, "Office");
  await shows(page, all(SENT, "Office"));

  await Promise.all([page.waitForNavigation(), click(page, "a[href^='/api/']")]);
  assert.match(await page.content(), /Office/);
  await page.goto(new URL("/", page.url()).href);
  await switchTo("inspector");
  await page.goBack();
  assert.match(await page.content(), /Depot/);
});

test("a portal's page is no sign-out and no answer to a record", async (t) => {
  const { page, inspections } = await begin(t);
  const devtools = await page.createCDPSession();
  const portal = { responseCode: 200, responseHeaders: [{ name: "Content-Type", value: "text/html" }] };
  devtools.on("Fetch.requestPaused", ({ requestId }) =>
    devtools.send("Fetch.fulfillRequest", { requestId, ...portal, body: btoa("<h1>Wi-Fi</h1>") }),
  );
  await devtools.send("Fetch.enable", { patterns: [{ urlPattern: "*/api/*" }] });
  await add(page, "Depot");
  await shows(page, all(UNREACHABLE, "Depot"));
  await click(page, "#sign-out");
  await page.waitForSelector("#problem:not(:empty)");
  await devtools.detach();
  await shows(page, all(SENT, "Depot"));
  assert.deepEqual(await inspections(), [["inspector", "Depot"]]);
});

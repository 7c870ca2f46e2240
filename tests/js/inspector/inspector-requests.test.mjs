/** How the inspector lists stored requests. */
import assert from "node:assert/strict";
import { resize } from "../support/browsers.mjs";
import { inspect, inspectorTests, openShop } from "../support/inspector.mjs";
import { shows } from "../support/on-page.mjs";

const { onPage } = inspectorTests();
const LONG = "/notes/0b9c1c0e-5d0a-4f6e-9d51-7c1f3a2b8e44/title?draft=1";

/** The inspector's Pending view of a failed, a retrying and a delayed request, none with a key. */
async function inspectRequests(page) {
  await openShop(page);
  await page.evaluate(async (long) => {
    const { broker } = globalThis;
    const { replay } = await import("/pkg/dist/http.js");
    const enqueue = (method, path, options) =>
      broker.enqueue("jobs", { url: location.origin + path, method, body: "milk ".repeat(500) }, options);
    for (const [method, path, status] of [
      ["PATCH", long, 422],
      ["POST", "/notes", 403],
    ]) {
      await enqueue(method, path);
      await broker.drain(
        "jobs",
        replay({
          fetch: async () => new Response("No", { status, headers: { "Retry-After": status === 403 ? "3600" : "0" } }),
        }),
      );
    }
    await enqueue("PUT", "/notes/7", { delay: 3_600_000 });
  }, LONG);
  const ui = await inspect(page);
  await ui.view("Pending");
  await ui.set("[aria-label=Queue]", "jobs");
  return ui;
}

onPage("a stored request is listed and found by its method, path and status", async (page) => {
  const ui = await inspectRequests(page);
  await ui.hasRows(["Body"], [`PATCH ${LONG} · 422`, "POST /notes · 403", "PUT /notes/7"]);
  await ui.says("#tab-Pending", /^Pending 3$/);
  await ui.set("[placeholder=Search]", "post /notes");
  await ui.hasRows(["Body"], ["POST /notes · 403"]);
  await ui.select("POST");
  await ui.says(".body", /url: "http.*milk/s);
  for (const [view, line] of [
    ["Errors", `PATCH ${LONG} · 422`],
    ["Delayed", "PUT /notes/7"],
    ["Messages", "POST /notes · 403"],
  ]) {
    await ui.view(view);
    if (view === "Messages") await ui.set("[aria-label=Queue]", "jobs");
    await ui.hasRows(["Body"], [line]);
  }
  await page.evaluate(() =>
    globalThis.broker.enqueueMany("jobs", [{ url: "http://", method: "GET" }, { url: "/a", method: "card" }, null]),
  );
  await ui.hasRows(
    ["Body"],
    ["POST /notes · 403", '{ url: "http://", method: "GET" }', '{ url: "/a", method: "card" }', "null"],
  );
});

onPage("a status is not read from the words of an error", async (page) => {
  await openShop(page);
  await page.evaluate(async () => {
    const { broker } = globalThis;
    await broker.enqueue("jobs", { url: `${location.origin}/notes`, method: "POST" });
    const error = new DOMException("The server answered 418", "UnrecoverableError");
    broker.addEventListener("message-failed", () => {});
    await broker.drain("jobs", () => Promise.reject(error));
  });
  const ui = await inspect(page);
  await ui.view("Pending");
  await ui.set("[aria-label=Queue]", "jobs");
  await ui.hasRows(["Body"], ["POST /notes"]);
});

onPage("the Key column appears with the first key, and a phone shows the status after a long path", async (page) => {
  const ui = await inspectRequests(page);
  await ui.says(".total", /^3 pending/);
  assert.doesNotMatch(await ui.text("[role=columnheader]"), /Key/);
  await page.evaluate(() => globalThis.broker.enqueue("jobs", 1, { key: "ada" }));
  await ui.says("[role=columnheader]", /^Selected\|Key/);
  await resize(page, 360, 700);
  for (const view of ["Pending", "Errors"]) {
    await ui.view(view);
    await shows(
      () =>
        page.evaluate(() => {
          const box = globalThis.root.querySelector(".request > :last-child")?.getBoundingClientRect();
          return box && globalThis.root.elementFromPoint(box.right - 2, box.top + box.height / 2)?.textContent;
        }),
      " · 422",
      view,
    );
  }
});

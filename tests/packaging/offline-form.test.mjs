// examples/offline-form, from type check to delivery.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { proxyTo } from "../js/fixtures/tcp-proxy.mjs";
import { host, open } from "./support/browser.mjs";
import { shows, submitOffline } from "./support/offline-form.mjs";
import { project, run, VITE } from "./support/project.mjs";
import { doubleClick } from "./support/user.mjs";

const folder = await project("../../examples/offline-form");
const vite = `"${VITE[8]}"`;
await run(folder, `tsc && ${vite} build`);

for (const mode of ["dev", "preview"]) {
  test(`vite ${mode}: submissions are counted offline, survive a reload and arrive in order on reconnect`, async (t) => {
    await submitOffline(t, folder, mode);
  });
}

test("a double click on a first visit at 400 kbit/s survives a dropped link and a reload, and arrives once", async (t) => {
  const received = [];
  let arrive;
  const arrived = new Promise((resolve) => { arrive = resolve; });
  const handle = (request, response) => {
    if (request.method === "POST") {
      return new Response(request).text().then((body) => {
        received.push(body);
 arrive();
        response.writeHead(body.includes("spam") ? 422 : 204).end();
      });
    }
    if (!request.url.endsWith(".js")) return false;
    const script = gzipSync(readFileSync(join(folder, "dist", request.url)));
    return response.writeHead(200, { "Content-Type": "text/javascript", "Content-Encoding": "gzip" }).end(script);
  };
  const link = await proxyTo(await host(t, join(folder, "dist"), { handle }));
  t.after(link.close);
  const before = (page) => page.emulateNetworkConditions({ download: 50_000, upload: 50_000, latency: 400 });
  const page = await open(t, link.url, { before, allow: ["/api/feedback", "/assets/"] });
  link.cut();
  await page.type("input", "soup");
  await page.click("button", { count: 2 });
  await shows(page, 1);

  await page.goto("about:blank");
  await page.emulateNetworkConditions(null);
  await link.restore();
  await page.goto(link.url);
  await arrived;
  await shows(page, 0);
  assert.deepEqual(received, ["message=soup"]);

  const alerted = new Promise((resolve) => page.once("dialog", (dialog) => resolve(dialog.accept())));
  await page.type("input", "spam\n");
  await alerted;
  assert.equal(await page.$eval("input", ({ value }) => value), "spam");
});

test("the page quotes an error of the server, and gives the form back if an answer stalls", async (t) => {
  const answers = [
    (response) => response.writeHead(500, { "Content-Type": "text/plain" }).end("No printer."),
    (response) => response.writeHead(200, { "Content-Type": "text/html" }).write("<p>".padEnd(2048)),
  ];
  const handle = (request, response) => request.method === "POST" && (answers.shift()(response), true);
  const page = await open(t, await host(t, join(folder, "dist"), { handle }), { allow: ["/api/feedback"] });
  const alerted = () => new Promise((resolve) => page.once("dialog", (dialog) => dialog.accept().then(() => resolve(dialog.message()))));
  const [text] = await Promise.all([alerted(), page.type("input", "soup\n")]);
  assert.match(text, /500.*No printer/);

  await page.waitForSelector("form:not([inert]) input:focus");
  await page.evaluate(() => { AbortSignal.timeout = () => AbortSignal.abort(); });
  await Promise.all([alerted(), page.keyboard.press("Enter")]);
  assert.equal(await page.$eval("form:not([inert]) input", ({ value }) => value), "soup");
});

test("a blank message is refused, and a double click does not submit the form of the server's answer", async (t) => {
  const received = [];
  const filled = readFileSync(join(folder, "dist/index.html"), "utf8").replace("<input", '<input value="again"');
  const handle = (request, response) => request.method === "POST" && new Response(request).text().then((body) => {
    received.push(body);
    response.writeHead(200, { "Content-Type": "text/html" }).end(filled.replace("<form", `<form data-count="${received.length}"`));
  });
  const page = await open(t, await host(t, join(folder, "dist"), { handle }));
  await page.type("input", " ");
  assert.ok(await page.$("input:invalid"));
  await page.locator("input").fill("soup");
  await doubleClick(page, "button", () => page.waitForSelector("[data-count='1']"));
  await page.locator("form:not([inert]) input").fill("tea");
  await page.keyboard.press("Enter");
  await page.waitForSelector("[data-count='2']");
  assert.deepEqual(received, ["message=soup", "message=tea"]);
});

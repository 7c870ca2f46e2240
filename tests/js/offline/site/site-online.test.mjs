// Online, a site's user sees the same with `offlineSite` as without it, whatever the site's policy headers are.
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { browser } from "../../fixtures/fetch-origins.mjs";
import { file } from "../../fixtures/offline-site.mjs";
import { POLICIES } from "../../fixtures/policies.mjs";
import { openPage } from "../../support/browsers.mjs";
import { shows, until } from "../../support/on-page.mjs";
import { packedPackage } from "../../support/packed.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";
import { serve } from "../../support/server.mjs";

const mounts = { "/pkg/": await packedPackage() };
const script = (body) => file("text/javascript", body);
const image = file("image/svg+xml", '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>');
const redirect = (to) => (response) => response.writeHead(302, { Location: to }).end();

function answerAsCdn({ url }, response) {
  response.setHeader("Access-Control-Allow-Origin", "*").setHeader("Cross-Origin-Resource-Policy", "cross-origin");
  if (url.endsWith(".js")) return script(`(window.ran ??= []).push("${url}")`)(response);
  return url.endsWith(".css") ? file("text/css", "h1 { order: 7 }")(response) : image(response);
}

/** Its former worker has enabled navigation preload. */
async function startSite(t, headersFor, hasPackage) {
  const cdn = await serve({ handle: answerAsCdn });
  const site = { saved: [], flash: "", isLinkUsed: false };
  const tags = hasPackage
    ? '<script defer src="/pkg/dist/classic.js"></script><script defer src="/offline.js"></script>'
    : "";
  const page = (title) => (response) => {
    file(
      "text/html",
      `<!doctype html><meta charset="utf-8"><link rel="icon" href="/own.svg">${tags}<link rel="stylesheet" href="${cdn.url}a.css">
      <script src="${cdn.url}a.js"></script><script crossorigin src="${cdn.url}b.js"></script><script src="/moved.js"></script>
      <h1>${title}</h1><p>${site.flash}</p><pocket-unsent></pocket-unsent><img src="${cdn.url}a.svg"><img src="/own.svg"><img src="/moved.svg">
      <form method="post" action="/notes"><input name="text"></form>`,
    )(response);
    site.flash = "";
  };
  const routes = {
    "GET /former": file("text/html", "<!doctype html>"),
    "GET /former.js": script("onactivate = (event) => event.waitUntil(registration.navigationPreload.enable())"),
    "GET /sw.js": script('importScripts("/pkg/dist/classic.js", "/offline.js")'),
    "GET /offline.js": script('PocketBroker.offlineSite({ match: "/notes" })'),
    "GET /own.svg": image,
    "GET /moved.svg": redirect(`${cdn.url}b.svg`),
    "GET /moved.js": redirect(`${cdn.url}c.js`),
    "GET /notes": (response) => page(`Notes: ${site.saved}`)(response),
    "GET /once"(response) {
      page(site.isLinkUsed ? "Expired" : "Welcome")(response);
      site.isLinkUsed = true;
    },
    "POST /notes"(response, body) {
      const note = new URLSearchParams(body).get("text");
      if (!note) return page("Enter a text")(response);
      site.saved.push(note);
      site.flash = "Saved";
      return redirect("/notes")(response);
    },
    "POST /upload": (response, body) => response.end(String(body.length > 1e6)),
  };
  function handle(request, response) {
    const path = request.url.split("?")[0];
    if (!path.startsWith("/former"))
      for (const header of Object.entries(headersFor(cdn.url))) response.setHeader(...header);
    const route = routes[`${request.method.replace("HEAD", "GET")} ${path}`];
    return route && text(request).then((body) => route(response, body));
  }
  const { url, close } = await serve({ mounts, handle });
  t.after(() => Promise.all([close(), cdn.close()]));
  return url;
}

/** In the page. */
const sight = () => ({
  path: location.pathname,
  text: document.body.textContent,
  scripts: window.ran,
  style: getComputedStyle(document.querySelector("h1")).order,
  images: [...document.images].map(({ naturalWidth }) => naturalWidth),
  panel: document.querySelector("pocket-unsent").shadowRoot?.querySelector("section")?.textContent,
});

/** In the page. */
function upload(isForm) {
  const bytes = new Blob([new Uint8Array(2e6)], { type: "image/png" });
  const form = new FormData();
  form.set("file", bytes);
  const request = new XMLHttpRequest();
  let hasProgress = false;
  request.upload.onprogress = () => {
    hasProgress = true;
  };
  request.open("POST", "/upload");
  request.setRequestHeader("X-CSRF-Token", "token");
  request.send(isForm ? form : bytes);
  return new Promise((resolve) => {
    request.onloadend = () => resolve({ hasProgress, answer: request.responseText });
  });
}

/** Resolves with all that the user has seen, and with whether the package's worker was in control. */
async function drive(t, headersFor, hasPackage) {
  const url = await startSite(t, headersFor, hasPackage);
  const context = await browser.createBrowserContext();
  t.after(() => context.close());
  const page = await openPage(context, `${url}former`, { allow: [/./] });
  let hasGivenUp = false;
  page.on("console", (message) => {
    hasGivenUp ||= message.text().startsWith("pocket-broker:");
  });
  const hasWorker = () =>
    page.evaluate(() => navigator.serviceWorker.controller?.scriptURL.endsWith("/sw.js") ?? false);
  if (hasPackage) {
    await page.evaluate(() => void navigator.serviceWorker.register("/former.js"));
    await until(page, async () => (await navigator.serviceWorker.getRegistration())?.active?.state === "activated");
  }
  await page.goto(`${url}notes`);
  if (hasPackage) await shows(async () => hasGivenUp || (await hasWorker()), true);
  // A worker that has not replaced the former one leaves that as it was.
  if (hasGivenUp) await page.evaluate(async () => (await navigator.serviceWorker.getRegistration()).unregister());

  const seen = [await page.evaluate(sight)];
  const submit = (note) =>
    Promise.all([
      page.waitForNavigation(),
      page.evaluate((value) => {
        document.forms[0].text.value = value;
        document.forms[0].requestSubmit();
      }, note),
    ]);
  for (const step of [() => page.goto(`${url}once`), () => submit(""), () => submit("milk"), () => page.reload()]) {
    await step();
    seen.push(await page.evaluate(sight));
  }
  for (const isForm of [true, false]) seen.push(await page.evaluate(upload, isForm));
  return { seen, hasWorker: await hasWorker() };
}

for (const [index, [name, headersFor]] of Object.entries(POLICIES).entries()) {
  test(`online, the user sees the same under ${name}`, { skip: index > 0 && onlyInTestAll }, async (t) => {
    const plain = await drive(t, headersFor, false);
    const { seen, hasWorker } = await drive(t, headersFor, true);
    assert.deepEqual([plain.seen[0].images[0], plain.seen[0].style], [7, "7"]);
    assert.deepEqual(seen, plain.seen);
    assert.equal(hasWorker, !["a policy that allows no connection", "Trusted Types"].includes(name));
  });
}

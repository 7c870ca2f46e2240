/** The program of docs/sagas.md in a browser, against that page's server (saga-server.ts), with faults between them. */
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { launch, openPage } from "../support/browsers.mjs";
import { blocks, read } from "../support/code-blocks.mjs";
import { bundle } from "../support/example.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

// Beside the package's own modules, so that it finds the wasm as they do.
const PROGRAM = "/pkg/dist/example.js";
const program = await bundle(`${blocks(read("docs/sagas.md"))[0].code}export { closing };`);
const backend = await bundle('export * from "./saga-server.ts"; export * from "./saga-routes.ts";');
const shop = await import(`data:text/javascript,${encodeURIComponent(backend)}`);

/** What the network does to the next requests for a path. A fault gets a function that passes its request on. */
const faults = new Map();
const json = (status) => Response.json({ error: `Status ${status}` }, { status });
const proxyPage = (status) => new Response("<h1>Proxy</h1>", { status, headers: { "Content-Type": "text/html" } });
const refuseOnce = (path) => shop.before.set(path, async () => json(422));

async function forward(request, response) {
  const { method, url, headers } = request;
  const body = await text(request);
  const pass = () => shop.handle(new Request(new URL(url, server.url), { method, headers, body }));
  const fault = faults.get(url)?.shift();
  const answer = await (fault ? fault(pass) : pass());
  if (answer) return response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text());
  // The answer breaks off after its headers, because a browser may repeat a request that has got none.
  response.writeHead(200, { "Content-Length": 2 }).write("{", () => response.destroy());
}

let browser;
let server;
let page;
before(async () => {
  const handle = (request, response) =>
    request.url === PROGRAM
      ? response.writeHead(200, { "Content-Type": "text/javascript" }).end(program)
      : request.url.startsWith("/api/") && forward(request, response);
  server = await serve({
    mounts: { "/pkg/": await packedPackage(), "/fixtures/": `${ROOT}/tests/js/fixtures` },
    handle,
  });
  browser = await launch(process.env.BROWSER || "chromium");
  page = await openPage(browser, `${server.url}fixtures/empty.html`, { allow: ["/api/", '"closing"'] });
});
after(async () => {
  await browser?.close();
  await server?.close();
});

const call = (method, ...args) =>
  page.evaluate(async (path, method, args) => (await import(path)).closing[method](...args), PROGRAM, method, args);

/** A test of one run, whose id is the title. */
function story(title, body) {
  const start = () => call("start", title, { id: title, cents: 4900 });
  const ends = async (state, ledger) => {
    assert.deepEqual([(await call("result", title)).state, shop.ledger], [state, ledger]);
    assert.deepEqual([...faults.values(), ...shop.before.keys()].flat(), [], "every fault has happened");
  };
  test(title, { timeout: 60_000 }, async () => {
    shop.ledger.length = 0;
    await body({ id: title, start, ends });
    page.check();
  });
}

const DONE = ["reserve", "charge", "report"];
const REFUNDED = ["reserve", "charge", "refund", "release"];
const lose = (pass) => pass().then(() => undefined);

/** Makes the server's next charge wait for `finish`. */
function slowCharge() {
  const charge = {};
  const finished = new Promise((resolve) => Object.assign(charge, { finish: resolve }));
  charge.begun = new Promise((resolve) => {
    shop.before.set("/api/charge", () => {
      resolve();
      return finished;
    });
  });
  return charge;
}

/** Cancels the run during its next charge, which then gets a gateway's 504. Resolves with the function that passes the charge on. */
function cancelDuringCharge(id, first = () => {}) {
  return new Promise((resolve) => {
    faults.set("/api/charge", [
      async (pass) => {
        await first(pass);
        await call("cancel", id);
        resolve(pass);
        return proxyPage(504);
      },
    ]);
  });
}

story("a double click and a lost answer charge once", async ({ start, ends }) => {
  faults.set("/api/charge", [lose]);
  // Both calls wait for the import, so either can be first.
  assert.deepEqual((await Promise.all([start(), start()])).sort(), [false, true]);
  await ends("done", DONE);
});

story("a reload during the charge charges once", async ({ start, ends }) => {
  const charge = slowCharge();
  await start();
  await charge.begun;
  await page.reload();
  faults.set("/api/charge", [
    (pass) => {
      const repeat = pass();
      setImmediate(charge.finish);
      return repeat;
    },
  ]);
  await ends("done", DONE);
});

story("a proxy's page and a gateway's status are no refusal", async ({ start, ends }) => {
  faults.set("/api/reserve", [() => proxyPage(200), () => proxyPage(422)]);
  // The page sees one attempt if the browser repeats a request whose connection was lost.
  faults.set("/api/charge", [(pass) => pass().then(() => json(403))]);
  faults.set("/api/report", [() => json(503)]);
  await start();
  await ends("done", DONE);
});

story("a refusal undoes each earlier step once, although answers are lost", async ({ start, ends }) => {
  refuseOnce("/api/report");
  faults.set("/api/report", [lose]).set("/api/refund", [lose]);
  await start();
  await ends("undone", REFUNDED);
});

story("a refused refund is stuck until it is retried", async ({ id, start, ends }) => {
  refuseOnce("/api/report");
  refuseOnce("/api/refund");
  await start();
  await ends("stuck", ["reserve", "charge"]);
  await call("retry", id);
  await ends("undone", REFUNDED);
});

story("a charge that arrives after its undo is refused", async ({ id, start, ends }) => {
  const cancelled = cancelDuringCharge(id);
  await start();
  const arrive = await cancelled;
  await ends("undone", ["reserve", "release"]);
  assert.deepEqual([(await arrive()).status, shop.ledger], [422, ["reserve", "release"]]);
});

story("an undo that arrives during its charge waits for it", async ({ id, start, ends }) => {
  const charge = slowCharge();
  const cancelled = cancelDuringCharge(id, (pass) => {
    void pass();
    return charge.begun;
  });
  faults.set("/api/refund", [
    (pass) => {
      const refund = pass();
      setImmediate(charge.finish);
      return refund;
    },
  ]);
  await start();
  await cancelled;
  await ends("undone", REFUNDED);
});

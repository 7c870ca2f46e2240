// Serves the demo pages and their server sides. PORT picks the port (0: a free one). With ONCE=1 it tries the first two pages in a headless
// browser and exits: 0 if the conversation ran, an order placed offline arrived, and nothing was wrong with either page.
import { handleBench } from "../../../bench/server.mjs";
import { flip, lists, order } from "../demo/form-driver.mjs";
import { formServer } from "../demo/form-server.mjs";
import { launch, openPage } from "./browsers.mjs";
import { orderServer } from "./orders.mjs";
import { mainBrowser } from "./programs.mjs";
import { serve } from "./server.mjs";

const DEFAULT_PORT = 8080;
const LIMIT = 60_000;

const handleForm = formServer();
const orders = orderServer();
process.once("exit", orders.close);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(0));

async function listen() {
  const handle = (request, response) => handleBench(request, response) || handleForm(request, response) || orders.handle(request, response);
  const wanted = process.env.PORT;
  if (wanted) {
    const port = Number(wanted);
    if (!/^\d+$/.test(wanted) || port > 65_535) throw new Error(`PORT=${wanted} is not a port`);
    return await serve({ port, handle }).catch((error) => {
      throw error.code === "EADDRINUSE" ? new Error(`port ${port} is taken: choose another, or PORT=0 for a free one`) : error;
    });
  }
  return await serve({ port: DEFAULT_PORT, handle }).catch((error) => {
    if (error.code !== "EADDRINUSE") throw error;
    console.log(`port ${DEFAULT_PORT} is taken, so a free one is used (PORT=… picks one)`);
    return serve({ handle });
  });
}

/** Waits for the conversation, follows the link to the form, uses it, and resolves with what went wrong. */
async function watch(server) {
  const browser = await launch(mainBrowser());
  try {
    const page = await openPage(browser, server.url, { allow: ["/form/orders"] });
    const outcome = await page
      .waitForFunction(() => document.documentElement.dataset.conversation, { timeout: LIMIT })
      .then((handle) => handle.jsonValue())
      .catch((error) => `no conversation within ${LIMIT / 1000} s (${error.message})`);
    if (outcome !== "done") return [outcome, ...page.errors];
    await Promise.all([page.waitForNavigation(), page.click('#pages [href="./form.html"]')]);
    await flip(page, "online");
    await order(page, "Soup", "Saved");
    await flip(page, "online");
    await lists(page, "#received strong", ["Soup"]);
    return [...page.errors];
  } finally {
    await browser.close();
  }
}

let server;
try {
  server = await listen();
} catch (error) {
  console.error(`demo: ${error.message}`);
  process.exit(1);
}
console.log(server.url);
if (process.env.ONCE) {
  const errors = await watch(server).catch((error) => [error.message]);
  await server.close();
  console.log(errors.length === 0 ? "demo: the conversation ran, and the offline order arrived" : `demo: failed: ${errors.join("\n")}`);
  process.exit(errors.length === 0 ? 0 : 1);
}

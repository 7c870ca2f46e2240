// A browser that serves several test files in turn. run.mjs starts it and names it in SHARED_BROWSER; each file connects to it.
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import puppeteer from "puppeteer-core";
import { launch, PROTOCOL_TIMEOUT } from "./browsers.mjs";
import { scratchRoot } from "./scratch.mjs";
import { serve } from "./server.mjs";

const shared = process.env.SHARED_BROWSER ? JSON.parse(process.env.SHARED_BROWSER) : undefined;

/** The runner's side: at most one browser, for one file at a time. */
export class SharedBrowser {
  #running;

  /** The value of SHARED_BROWSER for a file that runs in `name`. WebKit is not shared, because its driver has no way to reconnect. */
  async lend(name, store) {
    if (this.#running?.name !== name || this.#running.store !== store) await this.close();
    if (name === "webkit") return "";
    if (!this.#running) {
      const folder = await mkdtemp(join(scratchRoot(), "pocket-broker-shared-"));
      const browser = await launch(name, { store, userDataDir: join(folder, "profile") });
      this.#running = { name, store, folder, endpoint: browser.wsEndpoint(), child: browser.process() };
      // Firefox allows one session at a time.
      await browser.disconnect();
    }
    const { folder, endpoint } = this.#running;
    return JSON.stringify({ folder, endpoint });
  }

  async close() {
    if (!this.#running) return;
    const { child, folder } = this.#running;
    this.#running = undefined;
    // Puppeteer makes the browser the leader of a process group.
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
    await rm(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}

/** Connects to the shared browser, or launches one if there is none. `close` then closes only what the caller has opened. */
export async function connectOrLaunch(name, options) {
  if (!shared) return launch(name, options);
  const browser = await puppeteer.connect({
    browserWSEndpoint: shared.endpoint,
    protocol: name === "firefox" ? "webDriverBiDi" : "cdp",
    protocolTimeout: PROTOCOL_TIMEOUT,
  });
  const [pages, contexts] = [await browser.pages(), browser.browserContexts()];
  browser.close = async () => {
    for (const context of browser.browserContexts()) if (!contexts.includes(context)) await context.close();
    for (const page of await browser.pages()) if (!pages.includes(page)) await page.close();
    await browser.disconnect();
  };
  return browser;
}

/** Like `serve`, on a port that the shared browser has not seen: an origin that is used again would still have its storage. */
export async function serveFreshOrigin(options) {
  for (;;) {
    const server = await serve(options);
    try {
      if (shared) await writeFile(join(shared.folder, `port-${server.port}`), "", { flag: "wx" });
      return server;
    } catch (error) {
      await server.close();
      if (error.code !== "EEXIST") throw error;
    }
  }
}

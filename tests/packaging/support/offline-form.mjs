// Uses examples/offline-form in a browser.
import assert from "node:assert/strict";
import { open } from "./browser.mjs";
import { start, VITE } from "./project.mjs";

export const shows = (page, count) =>
  page
    .waitForFunction(
      (count) =>
        document.querySelector("pocket-unsent")?.shadowRoot?.querySelectorAll("[part~=row]:not([part~=sent])")
          .length === count,
      { timeout: 60_000 },
      count,
    )
    .finally(page.check);

async function submit(page, message) {
  await page.type("input", `${message}\n`);
  await page.waitForFunction(() => document.querySelector("input").value === "");
}

/** Serves the project with `vite dev` or `vite preview`, submits while offline, and checks what arrives on reconnect. */
export async function submitOffline(t, folder, mode) {
  const server = await start(t, folder, `"${VITE[8]}" ${mode} --host 127.0.0.1 --port 0`);
  // The page may go offline while it downloads the engine.
  const page = await open(t, server.url, { allow: ["/api/feedback", /ERR_INTERNET_DISCONNECTED/] });
  await shows(page, 0);

  // Only the API is down at first, so that the page can be reloaded.
  const devtools = await page.createCDPSession();
  await devtools.send("Network.enable");
  await devtools.send("Network.setBlockedURLs", { urls: ["*/api/feedback"] });
  await submit(page, "one");
  // Chromium sometimes lets a blocked request through while its page unloads.
  await page.evaluate('void (fetch = () => Promise.reject(new TypeError("Failed to fetch")))');
  await page.reload();
  await shows(page, 1);

  await page.setOfflineMode(true);
  await devtools.send("Network.setBlockedURLs", { urls: [] });
  await submit(page, "two");
  await submit(page, "three");
  await shows(page, 3);

  await page.setOfflineMode(false);
  await shows(page, 0);
  const { input: log } = await server.printed(/: three\n/);
  const received = [...log.matchAll(/^received ([\da-f-]{36}): (.*)$/gm)];
  assert.deepEqual(
    received.map(([, , message]) => message),
    ["one", "two", "three"],
  );
  assert.equal(new Set(received.map(([, key]) => key)).size, 3);
}

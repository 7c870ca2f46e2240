// examples/offline-form, from type check to delivery.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { open } from "./support/browser.mjs";
import { project, run, start, VITE } from "./support/project.mjs";

const folder = await project("../../examples/offline-form");
const vite = `"${VITE[8]}"`;

const shows = (page, count) => page
  .waitForFunction((text) => document.querySelector("output").value === text, { polling: "mutation", timeout: 60_000 }, String(count))
  .finally(page.check);

async function submit(page, message) {
  await page.type("input", `${message}\n`);
  await page.waitForFunction(() => document.querySelector("input").value === "");
}

test("the app has at most 40 lines", async () => {
  assert.ok((await readFile(join(folder, "src/main.ts"), "utf8")).trimEnd().split("\n").length <= 40);
});

for (const mode of ["dev", "preview"]) {
  test(`vite ${mode}: submissions are counted offline, survive a reload and arrive in order on reconnect`, async (t) => {
    if (mode === "preview") await run(folder, `tsc && ${vite} build`);
    const server = await start(t, folder, `${vite} ${mode} --host 127.0.0.1 --port 0`);
    const page = await open(t, server.url, { allow: ["/api/feedback"] });
    await shows(page, 0);

    // Only the API is down at first, so that the page can be reloaded.
    const devtools = await page.createCDPSession();
    await devtools.send("Network.enable");
    await devtools.send("Network.setBlockedURLs", { urls: ["*/api/feedback"] });
    await submit(page, "one");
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
    assert.deepEqual(received.map(([, , message]) => message), ["one", "two", "three"]);
    assert.equal(new Set(received.map(([, key]) => key)).size, 3);
  });
}

// What the tests of docs/recipes/frameworks.md do with its component, in any framework.
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { text } from "node:stream/consumers";
import { host, open } from "./browser.mjs";

// Puppeteer's mutation polling misses a change of a text node.
export const shows = (page, expected, selector = "output") =>
  page
    .waitForFunction(
      (expected, selector) => document.querySelector(selector)?.textContent === expected,
      { timeout: 60_000, polling: 20 },
      expected,
      selector,
    )
    .finally(page.check);

/** Replaces a text in a file, which must have it. */
export async function edit(file, from, to) {
  const source = await readFile(file, "utf8");
  const edited = source.replace(from, to);
  assert.notEqual(edited, source, `${file} has no ${from}`);
  await writeFile(file, edited);
}

/** Saves a note while the download of the wasm hangs, and another after it has failed. Both are sent once the download works. */
export async function savesWithoutEngine(t, folder, path, mounts) {
  const received = [];
  let hang;
  const download = new Promise((resolve) => {
    hang = resolve;
  });
  let isDown = true;
  function handle(request, response) {
    if (request.url === "/api/notes")
      return text(request).then((body) => {
        received.push(body);
        response.writeHead(204).end();
      });
    if (!isDown || !request.url.endsWith(".wasm")) return false;
    hang(response);
    return true;
  }
  const page = await open(t, (await host(t, folder, { mounts, handle })) + path, { allow: [".wasm"] });
  await shows(page, "Starting");
  await page.type("input", "milk");
  await page.click("button");
  (await download).writeHead(503).end();
  await shows(page, "Not sending");
  await page.type("input", " and tea");
  await page.click("button");
  isDown = false;
  await page.waitForResponse((response) => response.url().endsWith("/api/notes") && received.length === 2, {
    timeout: 60_000,
  });
  await shows(page, "0 unsent");
  assert.deepEqual(received, ["milk", "milk and tea"]);
}

/** Queues requests with many keys, so that every running activation gets some. Returns the values of the header Version that they were sent with. */
export function versionsThatSend(page) {
  return page.evaluate(async () => {
    const broker = await globalThis.app.openBroker("notes");
    const versions = [];
    const real = fetch;
    globalThis.fetch = async (_, { headers }) => {
      versions.push(new Headers(headers).get("Version"));
      return new Response(null, { status: 204 });
    };
    const request = { method: "POST", url: `${location.origin}/api/notes`, headers: {} };
    await Promise.all(Array.from({ length: 30 }, (_, key) => broker.enqueue("changes", request, { key })));
    for await (const left of globalThis.app.watch(broker, (views) => views.count("changes"))) if (left === 0) break;
    await broker.close();
    globalThis.fetch = real;
    return [...new Set(versions)].sort();
  });
}

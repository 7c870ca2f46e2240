/**
 * How much a large File raises the peak memory when it is staged, relayed and sent, beside storing and sending it by hand. Needs Linux and `make build`.
 *   node bench/upload-memory.mjs [--browser chromium|firefox]… [--megabytes N]…       exit 1 when a way needs over 50 MB more than by hand
 */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { launch, openPage } from "../tests/js/support/browsers.mjs";
import { serve } from "../tests/js/support/server.mjs";
import { processesOf } from "../tests/js/torture/processes.mjs";

const MEGABYTE = 1_000_000;
const ALLOWED_MEGABYTES = 50;
const WAYS = ["by hand", "a file", "a form, with progress", "another URL from request", "a form from request"];

const {
  values: { browser: browsers, megabytes: sizes },
} = parseArgs({
  options: {
    browser: { type: "string", multiple: true, default: ["chromium", "firefox"] },
    megabytes: { type: "string", multiple: true, default: ["150", "1500"] },
  },
});

let received = 0;
const server = await serve({
  handle(request, response) {
    if (request.url === "/empty")
      response.writeHead(200, { "Content-Type": "text/html" }).end("<!doctype html><title>Uploads</title>");
    else if (request.url === "/upload")
      request
        .on("data", (chunk) => {
          received += chunk.length;
        })
        .on("end", () => response.end());
    else return false;
    return true;
  },
});

/** The kernel's own peak, so that no short one is missed. A process that has ended counts as 0. */
function peakOf(pid) {
  try {
    return (Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) * 1_024) / MEGABYTE;
  } catch {
    return 0;
  }
}

/** Chromium draws parts of its own window in a renderer, which grows by over 30 MB while the browser starts. */
const isMeasured = (pid) => !readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("--top-chrome-webui");

/** Resets the peaks of these processes. The returned function gives the sum of their growth since. */
function watchPeaks(pids) {
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const before = new Map(pids.map((pid) => [pid, peakOf(pid)]));
  return (some = pids) => some.reduce((sum, pid) => sum + Math.max(0, peakOf(pid) - before.get(pid)), 0);
}

/** Each way gets a new browser, so that none profits from the memory of another. */
async function measure(name, way, path, bytes) {
  const browser = await launch(name, { networkEnabled: false, protocolTimeout: 1_800_000 });
  try {
    const page = await openPage(browser, `${server.url}empty`);
    const input = await page.evaluateHandle(() =>
      document.body.appendChild(Object.assign(document.createElement("input"), { type: "file" })),
    );
    await input.uploadFile(path);
    await page.evaluate(
      `import("/bench/upload-page.mjs").then(async ({ WAYS }) => { globalThis.send = await WAYS[${JSON.stringify(way)}](); })`,
    );
    const { pid } = browser.process();
    const pages = processesOf(pid, "renderer").filter(isMeasured);
    const growth = watchPeaks(processesOf(pid).filter(isMeasured));
    const began = performance.now();
    received = 0;
    await input.evaluate(({ files }) => globalThis.send(files[0]));
    if (received < bytes || received > bytes + 1_000)
      throw new Error(`The server got ${received} bytes for a file of ${bytes}.`);
    return { page: growth(pages), all: growth(), seconds: (performance.now() - began) / 1_000 };
  } finally {
    await browser.close();
  }
}

const row = (way, ...cells) =>
  console.log([way.padEnd(26), ...cells.map((cell) => (cell.toFixed?.(0) ?? cell).padStart(14))].join("").trimEnd());

const folder = await mkdtemp(join(tmpdir(), "pocket-broker-upload-"));
try {
  for (const size of sizes.map(Number)) {
    const path = join(folder, "video.mp4");
    await writeFile(path, Array(size).fill(randomBytes(MEGABYTE)));
    for (const name of browsers) {
      console.log(`\n${name}, ${size} MB: growth of the peak, in MB`);
      row("", "page", "whole browser", "seconds");
      let byHand;
      for (const way of WAYS) {
        const { page, all, seconds } = await measure(name, way, path, size * MEGABYTE);
        byHand ??= page;
        const isOver = page > byHand + ALLOWED_MEGABYTES;
        if (isOver) process.exitCode = 1;
        row(way, page, all, seconds, isOver ? "TOO MUCH" : "");
      }
    }
  }
} finally {
  await server.close();
  await rm(folder, { recursive: true });
}

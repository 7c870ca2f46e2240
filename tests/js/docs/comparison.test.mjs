/** The tables of docs/comparison.md, cell by cell, against the real libraries at the named versions. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import { launch, openPage } from "../support/browsers.mjs";
import { read } from "../support/code-blocks.mjs";
import { bundle } from "../support/example.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

const COLUMNS = ["pocket-broker", "workbox", "tanstack"];
const OUTBOX = "/pkg/dist/library.js";
// A network error to `fetch`. Unlike a connection that is only closed, the browser does not retry it by itself.
const GARBLED = "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n";

/** The cells of the table below a heading, without its header. */
function table(heading, page = "docs/comparison.md") {
  const section = read(page).split(/^#+ /m).find((text) => text.startsWith(heading));
  const rows = section.match(/^\| .*/gm).slice(1).map((row) => row.replaceAll("`", "").slice(2, -2).split(" | "));
  assert.ok(rows.length > 0, heading);
  return rows;
}

let browser;
const scripts = {};
before(async () => {
  browser = await launch("chromium");
  for (const name of COLUMNS) scripts[name] = await bundle(`export * from "./peers/${name}.js";`, { minify: true });
  scripts.worker = await bundle('import "./peers/workbox-worker.js";', { minify: true, format: "iife" });
});
after(() => browser?.close());

/** Runs a scenario with a library, on an origin of its own. */
async function observe(scenario, library) {
  const requests = [];
  const handle = ({ url, headers }, response) => {
    const script = { [OUTBOX]: scripts[library], "/worker.js": scripts.worker }[url];
    if (script) return response.writeHead(200, { "Content-Type": "text/javascript" }).end(script);
    if (url === "/requests") return response.end(JSON.stringify(requests));
    if (!url.startsWith("/api/")) return false;
    requests.push({ url, key: headers["idempotency-key"], at: Date.now() });
    if (url === "/api/down") return response.socket.end(GARBLED);
    return url === "/api/hang" || response.writeHead(Number(url.slice(-3)), url === "/api/429" ? { "Retry-After": "5" } : {}).end();
  };
  const server = await serve({ mounts: { "/pkg/": await packedPackage(), "/fixtures/": join(ROOT, "tests/js/fixtures") }, handle });
  const context = await browser.createBrowserContext();
  const openTab = async () => {
    const page = await openPage(context, `${server.url}fixtures/empty.html`);
    await page.evaluate(async (address) => { globalThis.outbox = await import(address); }, OUTBOX);
    return page;
  };
  try {
    if (scenario.includes("second tab")) await openTab();
    const page = await openTab();
    return await page.evaluate(async (name) => (await import("/fixtures/peers/scenarios.js")).default[name](globalThis.outbox), scenario);
  } finally {
    await context.close();
    await server.close();
  }
}

for (const [scenario, ...cells] of table("Behaviour")) {
  test(scenario, async () => {
    const observed = await Promise.all(COLUMNS.map((library) => observe(scenario, library)));
    assert.deepEqual(observed.map((holds) => (holds ? "Yes" : "No")), cells.map((cell) => /^\w+/.exec(cell)[0]));
  });
}

let sizeReport;
/** The gzip column of `make size`, in KiB. QUICK skips Brotli. */
function ownSize(row) {
  sizeReport ??= execFileSync(process.execPath, [join(ROOT, ".ci/size.mjs")], { encoding: "utf8", env: { ...process.env, QUICK: "1" } });
  return Number(sizeReport.split("\n").map((line) => line.split(/ +/)).find(([name]) => name === row)[2]);
}

for (const [name, version] of table("Versions", "bench/RESULTS.md")) {
  test(`${name} is version ${version}`, () => {
    const folder = name === "pocket-broker" ? "pkg" : `tests/js/node_modules/${name}`;
    assert.equal(JSON.parse(read(`${folder}/package.json`)).version, version);
  });
}

for (const [download, size] of table("Size")) {
  const entry = /pocket-broker\/(\w+)/.exec(download)?.[1] ?? "engine";
  test(`${entry} weighs ${size} KiB`, () => {
    const kib = ownSize(entry);
    // The size of the WebAssembly depends on the toolchain.
    const tolerance = ["engine", "inline"].includes(entry) ? kib / 100 : 1;
    assert.ok(Math.abs(kib - Number(size)) < tolerance, `${kib} KiB`);
  });
}

const gzipped = (content) => gzipSync(content, { level: 9 }).length / 1024;

for (const [name, imported, size] of table("Other libraries")) {
  test(`${name} weighs ${size} KiB`, async () => {
    const script = await bundle(`export { ${imported} } from "${name}";`, { minify: true });
    const kib = gzipped(script);
    assert.ok(Math.abs(kib - Number(size)) < 1, `${kib} KiB`);
  });
}

const SQLITE = join(ROOT, "tests/js/node_modules/@sqlite.org/sqlite-wasm/dist");
const DURABLY = `
  import { createDurably, defineJob } from "@coji/durably";
  import { SQLocalKysely } from "sqlocal/kysely";
  import * as z from "zod";

  export async function open(run) {
    const { dialect } = new SQLocalKysely("jobs.sqlite3");
    const job = defineJob({ name: "job", input: z.any(), run });
    const durably = createDurably({ dialect, pollingIntervalMs: 20, jobs: { job } });
    await durably.init();
    return durably;
  }`;

let durablyFiles;
/** What a bundler makes of an app with durably. SQLocal and SQLite look for the last three beside their own code. */
async function filesOfDurably() {
  const worker = (path) => bundle(`import ${JSON.stringify(path)};`, { minify: true, ignoreAnnotations: true });
  durablyFiles ??= {
    // The page imports SQLite only for a database without a worker, so that chunk is never loaded.
    "/durably/app.js": await bundle(DURABLY, { minify: true, external: ["@sqlite.org/sqlite-wasm"] }),
    "/durably/worker": await worker(join(ROOT, "tests/js/node_modules/sqlocal/dist/worker.js")),
    "/durably/sqlite3-opfs-async-proxy.js": await worker(join(SQLITE, "sqlite3-opfs-async-proxy.js")),
    "/durably/sqlite3.wasm": readFileSync(join(SQLITE, "sqlite3.wasm")),
  };
  return durablyFiles;
}

/** Gives `work` a function that loads a page anew, and calls a function there with the `open` above. Also gives it the files that were downloaded. */
async function withDurably(work, isIsolated = true) {
  const [files, downloaded] = [await filesOfDurably(), new Set()];
  const handle = ({ url }, response) => {
    if (isIsolated) response.setHeader("Cross-Origin-Opener-Policy", "same-origin").setHeader("Cross-Origin-Embedder-Policy", "require-corp");
    const file = files[url.split("?")[0]];
    if (!file) return false;
    downloaded.add(file);
    return response.writeHead(200, { "Content-Type": url.endsWith(".wasm") ? "application/wasm" : "text/javascript" }).end(file);
  };
  const server = await serve({ mounts: { "/fixtures/": join(ROOT, "tests/js/fixtures") }, handle });
  const context = await browser.createBrowserContext();
  try {
    const page = await openPage(context, `${server.url}fixtures/empty.html`);
    const visit = async (inPage) => {
      await page.reload();
      return page.evaluate(`import("/durably/app.js").then(${inPage})`);
    };
    return await work(visit, downloaded);
  } finally {
    await context.close();
    await server.close();
  }
}

/** Cuts a run off in its second step. Gives the length of its lease, and what the next page calls and gets from the first step. */
async function resumeAfterReload(visit) {
  const lease = await visit(async ({ open }) => {
    const { promise, resolve } = Promise.withResolvers();
    const durably = await open(async (step) => {
      await step.run("first", () => new Date(0));
      await step.run("second", () => new Promise(() => resolve()));
    });
    const leased = new Promise((resolve) => durably.on("run:leased", resolve));
    const { id } = await durably.jobs.job.trigger({});
    await promise;
    return Date.parse((await leased).leaseExpiresAt) - Date.parse((await durably.getRun(id)).startedAt);
  });
  const resumed = await visit(async ({ open }) => {
    const calls = [];
    const durably = await open(async (step) => {
      const first = await step.run("first", () => calls.push("first"));
      await step.run("second", () => calls.push("second"));
      return first instanceof Date;
    });
    const [{ id }] = await durably.getRuns();
    // Instead of waiting for the lease.
    await durably.db.updateTable("durably_runs").set({ lease_expires_at: new Date(0).toISOString() }).execute();
    return { calls, isDate: (await durably.waitForRun(id)).output };
  });
  return { lease, ...resumed };
}

let reload;
const afterReload = () => (reload ??= withDurably(resumeAfterReload));

/** Whether a run that one page has stored is there for the next. */
async function keepsRuns(visit) {
  await visit(async ({ open }) => void (await (await open(async () => {})).jobs.job.trigger({})));
  return visit(async ({ open }) => (await (await open(async () => {})).getRuns()).length === 1);
}

/** The column of durably. That of `saga` states rules which the sagas' own tests check. */
const DURABLE_STEPS = {
  "Takes steps in loops and branches": () => withDurably((visit) => visit(async ({ open }) => {
    const durably = await open(async (step, items) => {
      const done = [];
      for (const item of items) if (item !== 2) done.push(await step.run(`item ${item}`, () => item));
      return done;
    });
    return (await durably.jobs.job.triggerAndWait([1, 2, 3])).output.join() === "1,3";
  })),
  async "Continues after a reload, without repeating finished steps"() {
    const { lease, calls } = await afterReload();
    assert.equal(Math.round(lease / 1000), 30);
    return calls.join() === "second";
  },
  async "Retries a step that throws"() {
    const { status, calls, retriggered } = await withDurably((visit) => visit(async ({ open }) => {
      const calls = [];
      const durably = await open(async (step) => {
        await step.run("first", () => calls.push("first"));
        await step.run("second", () => (calls.push("second") === 2 ? Promise.reject(new Error("Down")) : null));
      });
      const { id } = await durably.jobs.job.trigger({});
      const status = await durably.waitForRun(id).then(() => "completed", async () => (await durably.getRun(id)).status);
      const { length } = calls;
      await durably.waitForRun((await durably.retrigger(id)).id);
      return { status, calls: calls.slice(0, length), retriggered: calls.slice(length) };
    }));
    assert.deepEqual(retriggered, ["first", "second"]);
    return status !== "failed" || calls.length > 2;
  },
  "Undoes earlier steps after a refusal": () => withDurably((visit) => visit(async ({ open }) => {
    const durably = await open(async (step) => {
      await step.run("reserve", () => "reserved");
      try {
        return await step.run("charge", () => Promise.reject(new Error("Declined")));
      } catch {
        return step.run("release", () => "released");
      }
    });
    return (await durably.jobs.job.triggerAndWait({})).output === "released";
  })),
  "Lets other runs go on while one waits for a person": () => withDurably((visit) => visit(async ({ open }) => {
    const [asked, answer] = [Promise.withResolvers(), Promise.withResolvers()];
    const ask = () => {
      asked.resolve();
      return answer.promise;
    };
    const durably = await open((step, waits) => step.run("tip", waits ? ask : () => 0));
    await durably.jobs.job.trigger(true);
    await asked.promise;
    // Its worker polls every 20 ms.
    const other = await durably.jobs.job.trigger(false);
    const hasPassed = await durably.waitForRun(other.id, { timeout: 1_000 }).then(() => true, async () => (await durably.getRun(other.id)).status !== "pending");
    answer.resolve(200);
    await durably.waitForRun(other.id);
    return hasPassed;
  })),
  "Restores a Date in a step's result": async () => (await afterReload()).isDate,
  async "Keeps runs on a page that is not cross-origin isolated"() {
    assert.ok(await withDurably(keepsRuns), "it keeps them on an isolated page");
    return withDurably(keepsRuns, false);
  },
};

for (const [scenario, , cell] of table("Durable steps")) {
  test(`durably: ${scenario}`, async () => assert.equal((await DURABLE_STEPS[scenario]()) ? "Yes" : "No", /^\w+/.exec(cell)[0]));
}

test("durably: a page that runs a job downloads what the comparison says, which is less than the engine", async () => {
  const stated = Number(/downloads (\d+) KiB/.exec(read("docs/comparison.md"))[1]);
  const kib = await withDurably(async (visit, downloaded) => {
    await visit(async ({ open }) => void (await (await open(async () => {})).jobs.job.triggerAndWait({})));
    return [...downloaded].reduce((sum, file) => sum + gzipped(file), 0);
  });
  assert.ok(Math.abs(kib - stated) < stated / 100, `${kib} KiB`);
  assert.ok(kib < ownSize("engine"));
});

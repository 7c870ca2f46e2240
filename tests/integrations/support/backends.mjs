// The page of fixtures/your-server, on a gateway to a back end that can lose requests and responses.
import { once } from "node:events";
import { createServer, request as httpRequest } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { untilUnsent } from "../../js/fixtures/fetch-site.mjs";
import { host, open } from "../../packaging/support/browser.mjs";
import { project, run } from "./project.mjs";

export const ENTRIES = ["fetch", "replay"];
export const LIMIT = { timeout: 120_000 };
/** The pages get refusals and network errors on purpose. */
export const EXPECTED = [
  /net::ERR_/,
  /^response: /,
  /Failed to load resource/,
  /A request to another origin was queued/,
  /A callback of replay threw.+ClientResponseError/s,
];

/** Listens until the test ends. `answer(request, body)` gives `{ status, headers, body }`, or nothing to break the connection. */
export async function listen(t, answer) {
  const server = createServer(async (request, response) => {
    const reply = await answer(request, await buffer(request));
    if (reply) response.writeHead(reply.status, reply.headers).end(reply.body);
    else response.destroy();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  return `http://127.0.0.1:${server.address().port}/`;
}

async function forward(target, { url, method, headers }, body) {
  const [response] = await once(
    httpRequest(new URL(url, target), { method, headers, agent: false }).end(body),
    "response",
  );
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) };
}

/**
 * Forwards to `backend`, or below /app/ to `files`. While `link.isDown`, writes get no answer and do not arrive.
 * `link.steps` has a step for each of the next writes, other than PocketBase's check of a token:
 * - "lose": the server answers, and the client gets a 502.
 * - "resend": the server gets it twice, as from a browser whose reused connection breaks. The client gets the second answer.
 * - An object is the answer, and the server gets nothing.
 */
export async function gatewayTo(t, backend, files) {
  const link = { isDown: false, steps: [], writes: [] };
  link.url = await listen(t, async (request, body) => {
    // A test may end while the engine is downloading.
    if (request.url.startsWith("/app/")) return forward(files, request, body).catch(() => undefined);
    if (["GET", "OPTIONS"].includes(request.method)) return forward(backend, request, body);
    if (link.isDown) return undefined;
    if (request.url.endsWith("/auth-refresh")) return forward(backend, request, body);
    link.writes.push(request);
    const step = link.steps.shift();
    if (typeof step === "object") return step;
    if (step) await forward(backend, request, body);
    return step === "lose"
      ? { status: 502, headers: { "Access-Control-Allow-Origin": "*" } }
      : forward(backend, request, body);
  });
  return link;
}

/** Builds a project for the path /app/, and resolves with the folder to serve. */
export async function built(source) {
  const folder = await project(source);
  await run(folder, "vite build --base /app/");
  return join(folder, "dist");
}

/** Opens the application in `dist` on the origin of `backend`. */
export async function visit(t, backend, dist) {
  const link = await gatewayTo(t, backend, await host(t, dist, { mounts: { "/app/": dist } }));
  return { link, page: await open(t, `${link.url}app/`, { allow: EXPECTED }) };
}

let building;

async function visitClient(t, backend) {
  building ??= built("fixtures/your-server");
  return visit(t, backend, await building);
}

/** Opens fixtures/your-server, where `entry` sends with the options of the file `server`. */
export async function openClient(t, backend, entry, server, match) {
  return startClient(await visitClient(t, backend), entry, server, match);
}

/** Goes from the application to the back end's own page at `path`, and runs the application's script there. */
export async function moveTo(page, path) {
  const script = await page.$eval("script", ({ src }) => src);
  await page.goto(new URL(path, page.url()).href);
  await page.addScriptTag({ url: script, type: "module" });
}

/** Like `openClient`, but with `forms()` on the back end's page /notes/new. `signIn(page)` runs first. */
export async function openFormClient(t, backend, entry, signIn) {
  const { link, page } = await visitClient(t, backend);
  await signIn(page);
  await moveTo(page, "/notes/new");
  return startClient({ link, page }, entry, "forms", "/notes");
}

async function startClient({ link, page }, entry, server, match) {
  await page.evaluate((...given) => globalThis.use(...given), entry, server, match);
  await page.evaluate("offline.unsent.subscribe(() => {})");
  const until = (holds) => untilUnsent(page, holds).finally(page.check);
  const rows = () =>
    page.evaluate(async () => {
      for await (const all of globalThis.offline.unsent)
        return all.map(({ lastError, headers }) => ({ lastError, status: headers.HttpStatus }));
    });
  const send = (url, init) =>
    page.evaluate(async (...call) => (await globalThis.offline.send(...call)).status, url, init);
  return {
    link,
    page,
    send,
    until,
    rows,
    /** Stores the writes, each `[url, init]`, while the link is down. `meanwhile` runs before it is up again. */
    async queue(writes, meanwhile) {
      link.isDown = true;
      for (const write of writes) await send(...write);
      await until(`(rows) => rows.length === ${writes.length}`);
      await meanwhile?.();
      link.isDown = false;
    },
    /** Ends the back-offs, waits until all requests are done or failed, and resolves with the failed ones. */
    async settled() {
      await page.evaluate('offline.retry({ state: "retrying" })');
      await until((all) => all.every(({ state }) => state === "failed"));
      return rows();
    },
    /** Waits until a request is to be retried for that reason. Without the engine, its state is "ready". */
    retrying: (reason) =>
      until(`(rows) => rows.some(({ state, lastError }) => state !== "failed" && ${reason}.test(lastError))`),
  };
}

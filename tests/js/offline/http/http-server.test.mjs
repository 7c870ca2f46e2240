// What only a real server shows: redirects, cookies, CORS, a slow link, and a sample server that remembers keys.
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { allowErrors, newPage } from "../../fixtures/harness.mjs";
import { forBothSenders, forReplay } from "../../fixtures/http-tests.mjs";
import { Refused, takeMessages } from "../../fixtures/message-server.mjs";
import { onlyInTestAll } from "../../support/quick.mjs";

const folder = await mkdtemp(join(tmpdir(), "pocket-broker-server-"));
let isRepaired = false;
const sample = takeMessages({
  file: join(folder, "answers.jsonl"),
  origin: "*",
  async handle() {
    if (!isRepaired) throw new Refused(422, "Out of soup.");
  },
});

/** The requests by their query parameter `mark`. */
const seen = new Map();

/** `/redirect?status=…&to=…` redirects, `/final?status=…` answers, `/slow` reads 50 kB/s, and `/strict` allows no extra header. */
async function answer(request, response) {
  const { pathname, searchParams: query, search } = new URL(request.url, "http://127.0.0.1");
  if (pathname === "/sample") return sample(request, response);
  response.setHeader("Access-Control-Allow-Origin", request.headers.origin ?? "*");
  response.setHeader("Access-Control-Allow-Credentials", "true");
  response.setHeader("Cache-Control", "no-store");
  if (pathname !== "/strict")
    response.setHeader("Access-Control-Allow-Headers", request.headers["access-control-request-headers"] ?? "");
  if (request.method === "OPTIONS") return response.writeHead(204).end();
  const log = seen.get(query.get("mark")) ?? [];
  seen.set(query.get("mark"), log);
  if (pathname === "/seen") return response.end(JSON.stringify(log));
  if (pathname === "/repair") isRepaired = true;
  let size = 0;
  for await (const part of request) {
    size += part.length;
    if (pathname === "/slow") await sleep(part.length / 50);
  }
  log.push({
    line: `${request.method} ${pathname} ${size}`,
    key: request.headers["idempotency-key"],
    cookie: request.headers.cookie ?? null,
  });
  if (pathname === "/redirect")
    return response.writeHead(Number(query.get("status")), { Location: `/final${search}` }).end();
  return response.writeHead(Number(query.get("final") ?? 200)).end();
}

const server = createServer((request, response) => answer(request, response).catch(() => response.destroy()));
await new Promise((resolve) => {
  server.listen(0, "127.0.0.1", resolve);
});
const origin = `http://127.0.0.1:${server.address().port}`;
allowErrors(origin);
after(async () => {
  server.closeAllConnections();
  server.close();
  await rm(folder, { recursive: true });
});

forBothSenders(
  "a redirect is followed; 201 after it means done, and a 200 goes to the error queue once, with its key",
  async (h, _, t) => {
    const send = async (status, final, options = {}) => {
      const mark = crypto.randomUUID();
      const sender = await t.open({
        url: `${t.data.origin}/redirect?status=${status}&final=${final}&mark=${mark}`,
        ...options,
      });
      await sender.add("a", "one");
      await sender.add("a", "three");
      await sender.start();
      await sender.advance(t.MINUTE);
      h.equal(await sender.waiting(), []);
      const requests = async () => (await fetch(`${t.data.origin}/seen?mark=${mark}`)).json();
      return { sender, requests, lines: (await requests()).map(({ line }) => line), failed: await sender.failed() };
    };
    const created = await send(308, 201);
    h.equal(created.lines, ["POST /redirect 3", "POST /final 3", "POST /redirect 5", "POST /final 5"]);
    h.equal([created.failed, (await send(301, 204)).failed.length], [[], 2]);
    const { sender, requests, lines, failed } = await send(303, 200);
    h.equal([lines, failed.length], [["POST /redirect 3", "GET /final 0", "POST /redirect 5", "GET /final 0"], 2]);
    h.match(failed[0].exceptionMessage, /redirected the request to http:\S+\/final\?.*`onResponse`/);
    await sender.broker.returnToSource({
      messageId: failed.find(({ body }) => (body.body?.length ?? body.size) === 3).messageId,
    });
    await sender.settle();
    const keys = (await requests()).filter(({ line }) => line === "POST /redirect 3").map(({ key }) => key);
    h.equal([keys.length, keys[1]], [2, keys[0]], "the server may have applied it");

    h.equal((await send(303, 200, { onResponse: ({ redirected }) => (redirected ? "done" : undefined) })).failed, []);
    for (const redirect of ["manual", "error"]) {
      const stopped = await send(303, 200, { init: { redirect } });
      h.equal(stopped.lines, ["POST /redirect 3", "POST /redirect 5"]);
      h.match(stopped.failed[0].exceptionMessage, /Set `redirect` to "follow"/);
    }
  },
  { origin },
);

forReplay(
  "cookies go to another origin only if the stored request says so",
  async (h, _, t) => {
    const setCookie = (cookie) => {
      // biome-ignore lint/suspicious/noDocumentCookie: WebKit has no Cookie Store API.
      document.cookie = `${cookie}; path=/`;
    };
    setCookie("session=1");
    h.afterwards(() => setCookie("session=; max-age=0"));
    const mark = crypto.randomUUID();
    for (const credentials of ["include", "same-origin"]) {
      const sender = await t.open({ url: `${t.data.origin}/final?mark=${mark}`, init: { credentials } });
      await sender.add("a");
      await sender.start();
    }
    h.equal(
      (await (await fetch(`${t.data.origin}/seen?mark=${mark}`)).json()).map(({ cookie }) => cookie),
      ["session=1", null],
    );
  },
  { origin },
);

forReplay(
  "a server whose CORS list lacks Idempotency-Key is named in lastError, and reached with idempotencyKey: false",
  async (h, _, t) => {
    const reasons = [];
    for (const options of [{}, { idempotencyKey: false }]) {
      const sender = await t.open({ url: `${t.data.origin}/strict`, ...options });
      await sender.add("a");
      await sender.start();
      reasons.push((await sender.waiting())[0]?.reason);
    }
    h.match(reasons[0], /Access-Control-Allow-Headers must include Idempotency-Key/);
    h.equal(reasons[1], undefined);
  },
  { origin },
);

forReplay(
  "a request that the sample server refused succeeds after the cause is fixed and returnToSource",
  async (h, _, t) => {
    const sender = await t.open({ url: `${t.data.origin}/sample` });
    await sender.add("a");
    await sender.start();
    h.equal(
      (await sender.failed()).map(({ headers }) => headers.HttpBody),
      ["Out of soup."],
    );
    await fetch(`${t.data.origin}/repair`);
    await sender.broker.returnToSource();
    await sender.settle();
    h.equal([await sender.failed(), await sender.waiting()], [[], []]);
  },
  { origin },
);

test("1.7 MB arrive over a link of 50 kB/s with the default time limit", {
  timeout: 180_000,
  skip: onlyInTestAll,
}, async () => {
  const page = await newPage();
  await page.step(async (h, _, url) => {
    const { openSender } = await import("/fixtures/http-senders.mjs");
    const sender = await openSender(h, "replay", { url });
    await sender.add("a", new Uint8Array(1_700_000));
    await sender.start();
    h.equal(await sender.waiting(), []);
  }, `${origin}/slow?mark=slow`);
  assert.deepEqual(
    seen.get("slow").map(({ line }) => line),
    ["POST /slow 1700000"],
  );
  await page.cleanUp();
  await page.close();
});

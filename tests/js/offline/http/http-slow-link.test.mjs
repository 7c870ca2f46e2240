// `httpTransport` on a slow link: the size of its requests, its time limits, and the time that envelopes wait.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { allowErrors, inPage, withPages } from "../../fixtures/harness.mjs";

const withLink = (title, body) =>
  inPage(
    title,
    `async (h, pb) => {
      const t = { ...await import("/fixtures/slow-link.mjs"), ...await import("/fixtures/envelopes.mjs"), ...await import("/fixtures/http-senders.mjs") };
      t.timers = t.virtualTime(h);
      t.run = async (promise) => { const ms = await t.timers.advanceUntil(promise); return [await promise, ms]; };
      await (${body})(h, pb, t);
    }`,
  );

withPages("a backlog passes a proxy on another origin whose 413 the page can't read", 1, async ([page], context) => {
  const fromBroker = crypto.randomUUID();
  const arrived = [];
  const bytes = { refused: 0, taken: 0 };
  const proxy = createServer(async (request, response) => {
    const cors = { "Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "Content-Type" };
    if (request.method === "OPTIONS") return void response.writeHead(204, cors).end();
    const posted = await json(request);
    const size = Number(request.headers["content-length"]);
    const isRefused = size > 200_000;
    bytes[isRefused ? "refused" : "taken"] += size;
    if (isRefused) return void response.writeHead(413).end();
    arrived.push(...posted.map(({ sequence }) => sequence));
    const { conversationId, fromInitiator, sequence, fromBroker: toBroker } = posted.at(-1);
    const answer = { v: 1, kind: "acknowledgement", conversationId, fromInitiator, sequence, fromBroker, toBroker };
    response.writeHead(200, cors).end(JSON.stringify([answer]));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.after(() => proxy.close().closeAllConnections());
  const url = `http://127.0.0.1:${proxy.address().port}`;
  allowErrors(url);
  await page.run(async (h, _, url) => {
    const { openSender, MINUTE } = await import("/fixtures/http-senders.mjs");
    const sender = await openSender(h, "httpTransport", { url, protocol: "envelope" });
    for (let n = 0; n < 40; n += 1) await sender.add("a", new Uint8Array(37_500));
    await sender.start();
    await sender.advance(MINUTE);
    h.equal((await sender.waiting()).length, 0);
  }, url);
  assert.deepEqual(arrived, [...Array(40).keys()]);
  assert.ok(bytes.refused > 0 && bytes.refused <= 0.2 * bytes.taken, JSON.stringify(bytes));
});

withLink("a backlog uses a slow link well, even if that drops every 30 s", async (h, _, t) => {
  const messages = await t.backlog(40, 100_000);
  let sent = 0;
  const link = t.openLink(async (_, bytes) => {
    const [needed, untilDrop] = [200 + bytes / 64, 30_000 - (Date.now() % 30_000)];
    await t.wait(Math.min(needed, untilDrop));
    sent += Math.min(bytes, untilDrop * 64);
    if (needed > untilDrop) throw new TypeError("Failed to fetch");
  });
  const [, ms] = await t.run(link.sendAll(messages));
  h.ok(ms <= (1.5 * 4_000_000) / 64 && sent <= 1.2 * 4_000_000, `${sent} bytes in ${ms} virtual ms`);
});

withLink("a batch that takes the server too long goes in smaller requests", async (h, _, t) => {
  const tooSlow = (posted) => t.wait(posted.length * 1_500);
  const gatewayTimeout = (posted) => (posted.length > 1 ? new Response(null, { status: 504 }) : undefined);
  for (const link of [t.openLink(tooSlow, { timeout: 2_000 }), t.openLink(gatewayTimeout)]) {
    await t.run(link.sendAll(await t.backlog(8, 10)));
    h.equal(link.posts.at(-1).length, 1);
  }
});

withLink("an outage costs one request for each call, and requests grow again after it", async (h, _, t) => {
  const messages = await t.backlog(50, 1_000);
  const link = t.openLink(() => Promise.reject(new TypeError("Failed to fetch")));
  for (let n = 0; n < 10; n += 1) await link.send(messages);
  h.equal([link.posts.length, link.posts.at(-1).length], [10, 1]);
  link.answer = () => {};
  for (let n = 0; n < 3; n += 1) await link.send(messages);
  h.equal(link.posts.at(-1).length, 50);
});

withLink("a dead connection is noticed within a minute, however large requests have become", async (h, _, t) => {
  const messages = await t.backlog(40, 100_000);
  const link = t.openLink();
  await link.send(messages);
  link.answer = () => new Promise(() => {});
  const [[{ status }], ms] = await t.run(link.send(messages));
  h.equal([status, link.posts.at(-1).length > 5, ms < 60_000], ["retry", true, true]);
});

withLink("requests get smaller when the link slows down", async (h, _, t) => {
  const messages = await t.backlog(40, 100_000);
  const link = t.openLink();
  await link.send(messages);
  link.answer = (_, bytes) => t.wait(bytes / 32);
  await t.run(link.send(messages));
  h.equal(link.posts.at(-2).length, 1);
});

withLink("the broker gets each acknowledgement before the next request of a batch", async (h, _, t) => {
  const known = [];
  const link = t.openLink(() => void known.push(delivered.at(-1)?.sequence));
  const delivered = link.listen(h, () => ({ status: "stored", acknowledgement: null }));
  await link.send(await t.backlog(3, 1_000_000));
  h.equal(known, [undefined, 0, 1]);
});

withLink("an answer has time as long as its bytes move", async (h, _, t) => {
  const messages = await t.backlog(1, 10);
  for (const protocol of ["envelope", "plain"]) {
    const send = async (last) => {
      const fetch = async () => t.inParts([" ", " ", " ", " ", last], 20_000);
      const [[{ status }]] = await t.run(t.openLink(undefined, { protocol, fetch }).send(messages));
      return status;
    };
    h.equal(await send(JSON.stringify(t.acknowledge(messages))), "acknowledged", protocol);
    h.equal(await send(new Promise(() => {})), "retry", protocol);
  }
});

withLink("the broker does not give a call up while it waits for a connection", async (h, _, t) => {
  for (const protocol of ["envelope", "plain"]) {
    const url = `https://${protocol}.test/`;
    const others = t.openLink(() => t.wait(500_000), { url, timeout: 600_000 });
    for (let n = 0; n < 4; n += 1) others.send(await t.backlog(1, 10));
    const link = t.openLink(undefined, { url, protocol });
    const broker = await h.open({ definitions: { queues: { requests: {} } } });
    const failures = h.collect(broker, "transmission-failed");
    link.answer = (posted) => (protocol === "plain" ? [] : t.acknowledge(posted));
    await broker.route({ service: "Server", transport: link.transport });
    await (await broker.beginDialog({ from: "requests", to: "Server" })).send("DEFAULT", 1);
    await t.timers.advanceUntil(() => link.posts.length > 0);
    h.equal(failures, [], protocol);
  }
});

withLink("a lifetime counts the time behind earlier requests, down to 0", async (h, _, t) => {
  const link = t.openLink(() => t.wait(20_000));
  await t.run(link.send(await t.backlog(3, 100_000, { lifetime: 30_000 })));
  h.equal(
    link.posts.flat().map(({ lifetime }) => lifetime),
    [30_000, 10_000, 0],
  );
});

withLink("a lifetime counts the time that the broker puts its envelope off", async (h, _, t) => {
  const incoming = await t.backlog(1, 10, { lifetime: 30_000 });
  const link = t.openLink(() => incoming);
  const delivered = link.listen(h, () => ({ status: "later", after: 12_000 }));
  await link.send(await t.backlog(1, 10));
  await t.timers.advanceUntil(() => delivered.length === 3);
  h.equal(
    delivered.map(({ lifetime }) => lifetime),
    [30_000, 18_000, 6_000],
  );
});

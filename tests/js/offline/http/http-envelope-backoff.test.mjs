// What a server can ask of the envelope protocol as it can of the plain one. The tests of the plain protocol have the details.
import { inPage } from "../../fixtures/harness.mjs";

/** `t.open(link, options)` is a broker on a test clock, with a route to the server of `link`. */
const withLink = (title, body) =>
  inPage(
    title,
    `async (h, pb) => {
      const t = { ...await import("/fixtures/slow-link.mjs"), ...await import("/fixtures/envelopes.mjs"), ...await import("/fixtures/http-senders.mjs") };
      t.open = ({ fetch }, options) => t.openSender(h, "httpTransport", { protocol: "envelope", fetch, ...options });
      t.status = (status, seconds) => new Response(null, { status, headers: seconds ? { "Retry-After": seconds } : {} });
      await (${body})(h, pb, t);
    }`,
  );

withLink("a pause holds for every conversation, against `transmit`, and after a reload", async (h, _, t) => {
  const link = t.openLink(() => (link.posts.length === 1 ? t.status(429, 600) : undefined));
  const first = await t.open(link);
  await first.add("a");
  await first.start();
  await first.add("b");
  await first.broker.transmit();
  await first.broker.close();
  const second = await t.open(link, { clock: first.clock, name: first.broker.name });
  await second.start();
  await second.broker.transmit();
  await second.advance(9 * t.MINUTE);
  h.equal(link.posts.length, 1);
  await second.advance(2 * t.MINUTE);
  h.equal([link.posts.length, await second.waiting()], [3, []]);
});

withLink("a pause holds for the acknowledgements of new messages", async (h, _, t) => {
  const timers = t.virtualTime(h);
  const [incoming] = await t.backlog(1, 10);
  const answers = [t.wait(5_000).then(() => [incoming]), t.status(503, 600)];
  const link = t.openLink(() => answers.shift());
  link.listen(h, () => ({ status: "stored", acknowledgement: t.acknowledge([incoming])[0] }));
  for (let n = 0; n < 2; n += 1) link.send(await t.backlog(1, 10));
  h.equal(await timers.advanceUntil(() => link.posts.length === 3), 600_000);
});

withLink("a pause in the answer to acknowledgements holds for messages", async (h, _, t) => {
  const link = t.openLink(async ([first]) => {
    if (first.kind === "acknowledgement" && link.posts.length === 2) return t.status(429, 600);
    if (link.posts.length > 1) return undefined;
    const back = { fromInitiator: false, fromBroker: t.THEM, toBroker: first.fromBroker };
    const names = { fromService: first.toService, toService: first.fromService, messageType: "DEFAULT" };
    const talk = t.conversation({ conversationId: first.conversationId, contract: first.contract, ...back, ...names });
    return [...t.acknowledge([first]), await talk.message(1)];
  });
  const sender = await t.open(link);
  await sender.add("a");
  await sender.start();
  await h.until(() => link.posts.length === 2, "the acknowledgement");
  await sender.add("b");
  await sender.advance(9 * t.MINUTE);
  h.equal(link.posts.length, 2);
  await sender.advance(2 * t.MINUTE);
  h.equal(await sender.waiting(), []);
});

withLink("while the server is down, one request at a time tests it", async (h, _, t) => {
  const link = t.openLink(() => t.status(502));
  const sender = await t.open(link);
  for (let n = 0; n < 20; n += 1) await sender.add(`${n}`);
  await sender.start();
  await sender.advance(5 * t.MINUTE);
  h.ok(link.posts.length < 30, `${link.posts.length} requests`);
  link.answer = () => {};
  await sender.advance(2 * t.MINUTE);
  h.equal(await sender.waiting(), []);
});

withLink("a busy server is retried for an hour, and one that forbids the request without a limit", async (h, _, t) => {
  for (const [status, waitingInTheEnd] of [
    [409, []],
    [423, []],
    [403, ["DEFAULT"]],
  ]) {
    const sender = await t.open(t.openLink(() => t.status(status, 1_200)));
    const waiting = async () =>
      (await sender.broker.transmissionQueue().toArray())
        .map(({ messageType }) => messageType)
        .filter((name) => name === "DEFAULT");
    await sender.add("a");
    await sender.start();
    await sender.advance(50 * t.MINUTE);
    h.equal(await waiting(), ["DEFAULT"], `${status}`);
    await sender.advance(40 * t.MINUTE);
    h.equal(await waiting(), waitingInTheEnd, `${status}`);
  }
});

withLink("`RetryLater` from `headers` sets the wait", async (h, pb, t) => {
  const link = t.openLink(undefined, { headers: () => Promise.reject(new pb.RetryLater(90_000)) });
  const [{ status, after }] = await link.send(await t.backlog(1, 10));
  h.equal([status, after, link.posts], ["retry", 90_000, []]);
});

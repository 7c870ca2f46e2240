// The result that `replay` stores in an outcome.
import { forReplay } from "../../fixtures/http-tests.mjs";

forReplay(
  "the result has the status, two headers and up to 64 KiB of body, even if onResponse has read it",
  async (h, _, t) => {
    const longest = "x".repeat(65_536);
    const cases = [
      [
        [201, { Location: "/notes/7", ETag: '"1"' }, '{"id":7}'],
        { location: "/notes/7", etag: '"1"', body: { id: 7 } },
      ],
      [[204], { body: "" }],
      [[200, {}, longest], { body: longest }],
      [[200, {}, `${longest}x`], { body: null }],
    ];
    for (const onResponse of [undefined, (response) => response.text().then(() => "done")]) {
      const { broker, add, start } = await t.open({
        fetch: t.scriptedServer(...cases.map(([answer]) => answer)).fetch,
        onResponse,
      });
      await broker.alterQueue("requests", { keepOutcomes: t.MINUTE });
      await start();
      for (const [[status], own] of cases)
        h.equal((await broker.outcome("requests", await add("a"))).result, {
          status,
          location: null,
          etag: null,
          ...own,
        });
    }
  },
);

forReplay(
  "each request of a batch has its own result, also through a wrapper and when a later one fails",
  async (h, _, t) => {
    for (const wrap of [
      (send) => send,
      (send) => (messages, tx) => send(messages, tx),
      (send) => ({ DEFAULT: (message, tx) => send([message], tx) }),
    ]) {
      const server = t.fakeServer(({ body }) => [body === "bad" ? 422 : 200, {}, body]);
      const { broker, add } = await t.open();
      await broker.alterQueue("requests", { keepOutcomes: t.MINUTE });
      for (const body of ["a", "b", "skip", "c", "bad", "d"]) await add("key", body);
      await broker.drain(
        "requests",
        wrap(
          t.replay({ fetch: server.fetch, request: (request, { body }) => (body.body === "skip" ? "done" : request) }),
        ),
        { top: 3, recoverability: { finally: "error-queue" } },
      );
      const outcomes = await broker.outcomes("requests").toArray();
      h.equal(
        [outcomes.map(({ state, result }) => result?.body ?? state), server.requests.length],
        [["a", "b", "done", "c", "failed", "d"], 5],
      );
    }
  },
);

forReplay(
  "a 2xx whose body breaks off or stalls is sent again only with keepOutcomes and an idempotency key",
  async (h, _, t) => {
    const timeout = 12_345;
    const timers = h.stopTimers();
    for (const pull of [(stream) => stream.error(new TypeError("cut")), () => timers.advance(timeout)]) {
      for (const [keepOutcomes, idempotencyKey, sent, body] of [
        [t.MINUTE, undefined, 2, "whole"],
        [t.MINUTE, false, 1, null],
        [0, undefined, 1],
      ]) {
        const server = t.scriptedServer(
          [201, {}, new ReadableStream(keepOutcomes > 0 ? { pull } : {}, { highWaterMark: 0 })],
          [201, {}, "whole"],
        );
        const { broker, add, start, advance } = await t.open({ fetch: server.fetch, idempotencyKey, timeout });
        await broker.alterQueue("requests", { keepOutcomes });
        const id = await add("a");
        await start();
        await advance(1_000);
        h.equal(
          [server.requests.map(({ key }) => key), await broker.count("requests")],
          [Array(sent).fill(idempotencyKey === false ? null : id), 0],
        );
        if (keepOutcomes > 0)
          h.equal((await broker.outcome("requests", id)).result, { status: 201, location: null, etag: null, body });
      }
    }
  },
);

forReplay(
  "a result that a locked codec or a full disk refuses is stored later without sending again",
  async (h, _, t) => {
    const codec = await (await import("/fixtures/codec.mjs")).newCodec();
    const broker = await h.open({ codec, definitions: { queues: { requests: { keepOutcomes: Infinity } } } });
    for (const obstruct of [() => h.patch(codec, "isLocked", () => true), () => t.fillDisk(h)]) {
      const id = await broker.enqueue("requests", await t.toStoredRequest(new Request("/api/x", { method: "POST" })));
      const restores = [];
      const { fetch } = t.fakeServer(() => [201, {}, `${restores.push(obstruct())}`]);
      h.equal((await broker.drain("requests", t.replay({ fetch }))).remaining, 1);
      restores[0]();
      await broker.drain("requests", t.replay({ fetch }));
      h.equal([(await broker.outcome("requests", id)).result.body, restores.length], [1, 1]);
    }
  },
);

// The answer table of docs/responses.md, through a broker, for `replay` over `fetch` and over XMLHttpRequest, and for the plain transport.
import { after } from "node:test";
import { allowErrors } from "../../fixtures/harness.mjs";
import { forBothSenders, forReplay, overXhr } from "../../fixtures/http-tests.mjs";
import { serveMirror } from "../../fixtures/mirror-server.mjs";

const mirror = await serveMirror();
after(mirror.close);
const andOverXhr = (declare) => (title, body) => {
  declare(title, body);
  overXhr(mirror.url, title, body);
};
const [forEachSender, forEachReplay] = [forBothSenders, forReplay].map(andOverXhr);

// Callbacks here throw on purpose. broker/api/unheard.test.mjs tests that this is logged.
allowErrors("A callback of replay threw", mirror.url);

forEachSender("409 and 412 on a first attempt go to the error queue, with status and body", async (h, _, t) => {
  for (const status of [409, 412, 404, 422]) {
    const server = t.scriptedServer([status, {}, '{"version":7}']);
    const sender = await t.open({ fetch: server.fetch, init: { method: "PUT", headers: { "If-Match": '"6"' } } });
    const events = [];
    sender.broker.addEventListener("message-failed", ({ detail }) => events.push(detail.next));
    await sender.add("a");
    await sender.start();
    const [{ headers, exceptionMessage }] = await sender.failed();
    h.equal(
      [headers.HttpStatus, headers.HttpBody, exceptionMessage],
      [String(status), '{"version":7}', `The server answered ${status}: {"version":7}`],
    );
    h.equal([server.requests.length, await sender.waiting(), events], [1, [], ["error-queue"]]);
  }
});

forEachSender(
  "a 409 after an attempt that may have arrived is retried with the same key, across a reopening",
  async (h, _, t) => {
    const server = t.scriptedServer("drop", 409, 201);
    const first = await t.open({ fetch: server.fetch });
    await first.add("a");
    await first.start();
    await first.broker.close();
    const second = await t.open({ fetch: server.fetch, clock: first.clock, name: first.broker.name });
    await second.start();
    await second.advance(t.MINUTE);
    h.equal([server.requests.length, new Set(server.requests.map(({ key }) => key)).size], [3, 1]);
    h.equal([await second.waiting(), await second.failed()], [[], []]);
  },
);

forEachSender(
  "an attempt that was cut off by closing the broker counts as one that may have arrived",
  async (h, _, t) => {
    const server = t.fakeServer(() => new Promise(() => {}));
    const first = await t.open({ fetch: server.fetch, init: { method: "DELETE" } });
    await first.add("a");
    first.start().catch(() => {});
    await h.until(() => server.requests.length === 1, "the request");
    await first.broker.close();
    server.answer = () => 404;
    const second = await t.open({ fetch: server.fetch, init: { method: "DELETE" }, name: first.broker.name });
    await second.start();
    h.equal([server.requests.length, await second.waiting(), await second.failed()], [2, [], []]);
  },
);

forEachSender(
  "an attempt that never left an offline device, and a message behind a retried one, are not repeated ones",
  async (h, _, t) => {
    let isOnline = false;
    Object.defineProperty(navigator, "onLine", { configurable: true, get: () => isOnline });
    h.afterwards(() => {
      delete navigator.onLine;
    });
    const server = t.fakeServer(() => "drop");
    const sender = await t.open({ fetch: server.fetch });
    await sender.add("a", "offline");
    await sender.start();
    h.match((await sender.waiting())[0].reason, /the device is offline\.$/);
    isOnline = true;
    server.answer = ({ body }) => (body === "offline" ? 409 : 200);
    await sender.advance(t.MINUTE);
    h.equal((await sender.failed()).length, 1);

    // The first message of a conversation goes alone, and the next ones in one call.
    const answers = { first: [200], second: [500, 200], third: [409] };
    const other = await t.open({ fetch: t.fakeServer(({ body }) => answers[body].shift()).fetch });
    for (const body of Object.keys(answers)) await other.add("a", body);
    await other.start();
    await other.advance(t.MINUTE);
    h.equal([(await other.failed()).map(({ headers }) => headers.HttpStatus), await other.waiting()], [["409"], []]);
  },
);

forReplay("a request that the application has tried before storing it is a repeated one", async (h, _, t) => {
  const sender = await t.open({ fetch: t.scriptedServer(409).fetch });
  const stored = await t.toStoredRequest(new Request("/api/x", { method: "POST" }));
  for (const HttpAttempted of ["true", "false"])
    await sender.broker.enqueue("requests", stored, { key: HttpAttempted, headers: { HttpAttempted } });
  await sender.start();
  h.equal(
    [(await sender.waiting()).length, (await sender.failed()).map(({ headers }) => headers.HttpAttempted)],
    [1, ["false"]],
  );
});

forEachSender("404 and 410 mean done only for a repeated DELETE", async (h, _, t) => {
  const failures = async (method, ...answers) => {
    const sender = await t.open({ fetch: t.scriptedServer(...answers).fetch, init: { method } });
    await sender.add("a");
    await sender.start();
    await sender.advance(5_000);
    h.equal(await sender.waiting(), []);
    return (await sender.failed()).length;
  };
  h.equal(
    [
      await failures("DELETE", "drop", 404),
      await failures("DELETE", 502, 410),
      await failures("DELETE", 404),
      await failures("PUT", "drop", 404),
    ],
    [0, 0, 1, 1],
  );
});

forEachSender(
  "403, and a 409 that is retried, reach the error queue after an hour, and the key goes on; 401 never does",
  async (h, _, t) => {
    for (const answer of [403, [409, { "Retry-After": "600" }], 401]) {
      const server = t.fakeServer(({ body }) => (body === "refused" ? answer : 200));
      const first = await t.open({ fetch: server.fetch });
      await first.add("a", "refused");
      await first.add("a", "next");
      await first.start();
      await first.advance(30 * t.MINUTE);
      await first.broker.close();
      const sender = await t.open({ fetch: server.fetch, clock: first.clock, name: first.broker.name });
      await sender.start();
      await sender.advance(29 * t.MINUTE);
      h.equal([(await sender.waiting()).length, await sender.failed()], [2, []], `${answer}`);
      await sender.advance(3 * t.MINUTE);
      const failed = await sender.failed();
      h.equal([(await sender.waiting()).length, failed.length], answer === 401 ? [2, 0] : [0, 1], `${answer}`);
      if (answer !== 401) h.match(failed[0].exceptionMessage, /^The server answered 40[39]\. It has .* for an hour\./);
    }
  },
);

forEachSender(
  "an HTML page in answer to a request for JSON is retried; text that is only labelled as HTML is not",
  async (h, _, t) => {
    const waits = async (accept, answer) => {
      const sender = await t.open({ fetch: t.scriptedServer(answer).fetch, init: { headers: { Accept: accept } } });
      await sender.add("a");
      await sender.start();
      h.equal(await sender.failed(), []);
      return (await sender.waiting())[0]?.reason;
    };
    const html = { "Content-Type": "text/html; charset=utf-8" };
    const page = [200, html, "\n<!DOCTYPE html><title>Guest network</title>"];
    for (const accept of [
      "application/json",
      "application/json, text/plain, */*",
      "application/vnd.api+json",
      "application/json, text/html;q=0",
    ])
      h.match(await waits(accept, page), /captive portal/);
    for (const accept of ["*/*", "text/html", "application/json, text/html"])
      h.equal(await waits(accept, [200, html, "<li>Milk</li>"]), undefined, accept);
    for (const answer of [
      [200, html, "OK"],
      [201, html, '{"note":"<b>"}'],
      [204, html],
      [200, { "Content-Type": "application/xml" }, "<ok/>"],
    ])
      h.equal(await waits("application/json", answer), undefined, `${answer}`);
  },
);

forEachSender(
  "a SvelteKit form action that fails or redirects with status 200 goes to the error queue",
  async (h, _, t) => {
    const failureOf = async (body, type = "application/x-www-form-urlencoded") => {
      const server = t.scriptedServer([200, { "Content-Type": "application/json" }, body]);
      const sender = await t.open({ fetch: server.fetch, init: { headers: { "Content-Type": type } } });
      await sender.add("a");
      await sender.start();
      h.equal([server.requests.length, await sender.waiting()], [1, []]);
      return (await sender.failed())[0]?.exceptionMessage;
    };
    for (const body of ['{"type":"failure"}', '{"type":"failure","status":422,"data":"-1"}'])
      h.match(await failureOf(body), /form action has failed/);
    for (const body of [
      '{"type":"redirect","location":"/login"}',
      '{"type":"redirect","status":303,"location":"/login"}',
    ]) {
      h.match(await failureOf(body, "multipart/form-data; boundary=b"), /"\/login".+may or may not have been applied/);
    }
    // A server may answer with the record that it has saved.
    for (const body of [
      '{"type":"success","status":204}',
      '{"type":"failure","id":7}',
      '{"type":"failure","status":"open"}',
    ])
      h.equal(await failureOf(body), undefined, body);
    h.equal(await failureOf('{"type":"failure"}', "application/json"), undefined);
  },
);

forEachSender("Retry-After is read in every form of RFC 9110", async (h, _, t) => {
  for (const value of [
    "90",
    "Sun, 06 Nov 1994 08:50:30 GMT",
    "Sunday, 06-Nov-94 08:50:30 GMT",
    "Sun Nov  6 08:50:30 1994",
  ]) {
    const sender = await t.open({
      fetch: t.scriptedServer([503, { "Retry-After": value, Date: "Sun, 06 Nov 1994 08:49:00 GMT" }]).fetch,
    });
    await sender.add("a");
    await sender.start();
    h.equal((await sender.waiting())[0].retryAt - sender.clock.now(), 90_000, value);
  }
});

forEachSender("devices that fail at one instant do not retry at one instant", async (h, _, t) => {
  const waits = [];
  for (let device = 0; device < 6; device += 1) {
    const sender = await t.open({ fetch: t.scriptedServer(500).fetch });
    await sender.add("a");
    await sender.start();
    waits.push((await sender.waiting())[0].retryAt - sender.clock.now());
  }
  h.ok(new Set(waits).size > 1 && waits.every((wait) => wait >= 700 && wait <= 1_200), `${waits}`);
});

forEachSender(
  "after a refusal, returnToSource sends a new key until an attempt may have been applied, and no header of the error queue",
  async (h, _, t) => {
    for (const options of t.kind === "replay" ? [{}] : [{ onRefused: "hold" }, { onRefused: "error-queue" }]) {
      const server = t.scriptedServer(422, 422, 500, 422, 422, 200);
      const sender = await t.open({ fetch: server.fetch, ...options });
      await sender.add("a");
      await sender.start();
      for (let round = 0; round < 4; round += 1) {
        h.equal(await sender.broker.returnToSource(), 1);
        await sender.advance(5_000);
      }
      const keys = server.requests.map(({ key }) => key);
      h.equal([keys.map((key) => keys.indexOf(key)), await sender.failed()], [[0, 1, 2, 2, 2, 2], []]);
      h.equal(
        server.requests.flatMap(({ headers }) => [...headers.keys()].filter((name) => name.startsWith("http"))),
        [],
      );
    }
  },
);

forEachReplay("a stored request's own key is replaced after a refusal, in the same form", async (h, _, t) => {
  for (const [own, form] of [
    ["order-1", /^[\da-f-]{36}$/],
    ['"order-1"', /^"[\da-f-]{36}"$/],
  ]) {
    const server = t.scriptedServer(422, 200);
    const sender = await t.open({ fetch: server.fetch, init: { headers: { "Idempotency-Key": own } } });
    await sender.add("a");
    await sender.start();
    await sender.broker.returnToSource();
    await sender.settle();
    h.equal(server.requests[0].key, own);
    h.match(server.requests[1].key, form);
  }
});

forEachSender("idempotencyKey maps the key or leaves the header out", async (h, _, t) => {
  const send = async (idempotencyKey) => {
    const server = t.scriptedServer(200);
    const sender = await t.open({ fetch: server.fetch, idempotencyKey });
    await sender.add("a");
    await sender.start();
    return [server.requests[0]?.key, (await sender.waiting())[0]?.reason];
  };
  h.match((await send((key) => `"${key}"`))[0], /^"[\da-f-]{36}(\/i\/0)?"$/);
  h.equal(await send(false), [null, undefined]);
  h.match((await send(() => undefined))[1], /`idempotencyKey` must return a string/);
  await h.rejects(send(true), { code: "InvalidArgument", details: { argument: "idempotencyKey" } });
});

forEachSender(
  "onResponse overrides the table, may read the body, and means a retry if it throws or returns something else",
  async (h, _, t) => {
    const outcome = async (status, verdict) => {
      const bodies = [];
      const onResponse = async (response, message) => {
        bodies.push(await response.text(), typeof message.messageId);
        return verdict();
      };
      const sender = await t.open({ fetch: t.scriptedServer([status, {}, "text"]).fetch, onResponse });
      await sender.add("a");
      await sender.start();
      h.equal(bodies, ["text", "string"]);
      const [[failed], [waiting]] = [await sender.failed(), await sender.waiting()];
      return failed === undefined
        ? (waiting?.reason ?? "done")
        : `failed: ${failed.headers.HttpStatus} ${failed.headers.HttpBody}`;
    };
    h.equal(
      [
        await outcome(409, () => "done"),
        await outcome(200, () => "fail"),
        await outcome(422, () => {}),
        await outcome(200, () => null),
      ],
      ["done", "failed: 200 text", "failed: 422 text", "done"],
    );
    h.match(await outcome(422, () => "retry"), /422.*`onResponse` asked for a retry/);
    h.match(
      await outcome(200, () => {
        throw new RangeError("no id in it");
      }),
      /no id in it/,
    );
    h.match(await outcome(200, () => "ok"), /must return "done", "retry", "fail" or nothing, not "ok"/);
  },
);

forEachReplay("what onResponse does on the transaction commits with done, and only then", async (h, _, t) => {
  const onResponse = async (response, _message, tx) => {
    await tx.enqueue("answers", response.status);
  };
  const sender = await t.open({ fetch: t.scriptedServer(500, 201, 422).fetch, onResponse });
  await sender.broker.define({ queues: { answers: {} } });
  await sender.add("a");
  await sender.add("a");
  await sender.start();
  await sender.advance(5_000);
  h.equal(
    [(await sender.broker.select("answers").toArray()).map(({ body }) => body), (await sender.failed()).length],
    [[201], 1],
  );
});

forReplay(
  "request changes or replaces the request before each attempt, which keeps its key, headers and body",
  async (h, _, t) => {
    const send = async (request) => {
      const server = t.scriptedServer(200);
      const sender = await t.open({ fetch: server.fetch, request, headers: { Authorization: "token" } });
      const id = await sender.add("a", "milk");
      await sender.start();
      const [seen] = server.requests;
      return seen === undefined
        ? (await sender.waiting())[0].reason
        : [
            new URL(seen.url).pathname,
            seen.body,
            seen.key === id,
            seen.headers.get("authorization"),
            seen.headers.get("x-own"),
          ];
    };
    h.equal(await send((request) => new Request("/api/7", request)), ["/api/7", "milk", true, "token", null]);
    h.equal(
      await send(
        async (request, { key }) => new Request(`/api/${key}`, { method: "PUT", body: `${await request.text()}!` }),
      ),
      ["/api/a", "milk!", true, "token", null],
    );
    h.equal(
      await send(async (request) => {
        request.headers.set("X-Own", await request.text());
      }),
      ["/api/x", "milk", true, "token", "milk"],
    );
    h.match(
      await send(() => {
        throw new Error("no id yet");
      }),
      /no id yet/,
    );
    h.match(await send(() => "/api/7"), /`request` must return a Request or nothing/);
  },
);

forReplay("mistakes in using replay are named, and the browser's own fetch may be passed", async (h, _, t) => {
  const lastError = async (handler) => {
    const { broker, add } = await t.open({ url: "/fixtures/empty.html", init: { method: "GET", body: undefined } });
    await add("a");
    await broker.drain("requests", handler);
    return (await broker.select("requests").first())?.lastError;
  };
  h.equal(await lastError(t.replay({ fetch })), undefined);
  h.match(await lastError(t.replay), /pass `replay\(\)` to `activate`/);
  h.match(await lastError((messages) => t.replay()(messages)), /needs the transaction as its second argument/);
  h.match(await lastError(t.replay({ fetch() {} })), /`fetch` must resolve with a Response/);
  h.match(
    (await h.rejects((await t.open()).broker.enqueue("requests", new Request("/x")), { code: "NotCloneable" })).message,
    /toStoredRequest/,
  );
});

forReplay("with top above 1, each request is sent once, also through a handler around replay", async (h, _, t) => {
  const wrappers = [
    (send) => send,
    (send) => (messages, tx) => send(messages, tx),
    (send) => async (messages, tx) => {
      for (const message of messages) await send([message], tx);
    },
  ];
  for (const wrap of wrappers) {
    for (const refusal of [[429, { "Retry-After": "60" }], 503]) {
      const { broker, clock, add } = await t.open();
      await broker.define({ queues: { answers: {} } });
      const [applied, admitted] = [[], new Map()];
      const start = clock.now();
      const server = t.fakeServer(({ body }) => {
        const minute = Math.floor((clock.now() - start) / t.MINUTE);
        admitted.set(minute, (admitted.get(minute) ?? 0) + 1);
        if (admitted.get(minute) > 3) return refusal;
        applied.push(body);
        return body === "5" ? 422 : 200;
      });
      for (const body of "123456") await add("a", body);
      const onResponse = async (_response, { body }, tx) => {
        await tx.enqueue("answers", body.body);
      };
      broker.activate("requests", wrap(t.replay({ fetch: server.fetch, onResponse })), {
        top: 5,
        recoverability: { finally: "error-queue" },
      });
      await clock.advance(0);
      h.equal([server.requests.length, await broker.count("requests")], [4, 3], "the first three have committed");
      await clock.advance(2 * t.MINUTE);
      h.equal(
        [applied.join(""), (await broker.select("answers").toArray()).map(({ body }) => body).join("")],
        ["123456", "12346"],
      );
      h.equal(
        (await broker.failed().toArray()).map(({ headers, body }) => [body.body, headers.HttpStatus]),
        [["5", "422"]],
      );
    }
  }
});

forBothSenders(
  "the default time limit grows by a second for each 10 kB; an explicit one is obeyed",
  async (h, _, t) => {
    for (const [options, limit] of [
      [{}, 200_000],
      [{ timeout: 7_000 }, 7_000],
      [{ timeout: 500_000 }, 500_000],
    ]) {
      const timers = h.stopTimers();
      const server = t.fakeServer(() => new Promise(() => {}));
      const sender = await t.open({ fetch: server.fetch, ...options });
      await sender.add("a", new Uint8Array(1_700_000));
      const started = sender.start();
      await h.until(() => server.requests.length === 1, "the request");
      // That is also past the 120 s after which a route gives up on other transports.
      h.equal(await timers.advanceUntil(() => server.requests[0].init.signal.aborted), limit, "the time limit");
      await started;
      h.match((await sender.waiting())[0].reason, new RegExp(`longer than .timeout., ${limit} ms`));
      timers.restore();
    }
  },
);

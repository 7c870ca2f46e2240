/** Failures that the application has not subscribed to are logged, once per cause. */
import assert from "node:assert/strict";
import { inFreshPage, inPage, inPageAndWorkers, withPages } from "../../fixtures/harness.mjs";

inPage("an activation of a misspelt queue is logged once, also after `idle`", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  for (const activation of [broker.activate("jbs", () => {}), broker.activate("jbs", () => {})])
    await activation.idle().catch(() => {});
  const later = broker.activate("mail", () => {});
  await later.idle();
  await broker.dropQueue("mail");
  await h.until(() => logged.length >= 2);
  h.equal(
    logged.map(({ error }) => error.code),
    ["QueueNotFound", "QueueNotFound"],
  );
  h.match(logged[0].text, /queue "jbs" has stopped.*`done`/);
  h.match(logged[1].text, /queue "mail"/);
});

inPage("however `done` is handled, nothing is logged; nor for `drain`, `close` or `deleteBroker`", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const ways = [
    async (done) => {
      await done;
    },
    (done) => done.then(() => {}),
    (done) => done.finally(() => {}),
    (done) => Promise.all([done]),
  ];
  for (const way of ways) await h.rejects(way(broker.activate("cellar", () => {}).done), { code: "QueueNotFound" });
  await h.rejects(
    broker.drain("cellar", () => {}),
    { code: "QueueNotFound" },
  );
  const other = await pb.openBroker(broker.name);
  const activations = [other.activate("jobs", () => {}), broker.activate("jobs", () => {})];
  h.ok(activations[0].done instanceof Promise);
  await other.close();
  await pb.deleteBroker(broker.name);
  for (const activation of activations) await activation.stop();
  await h.open();
  h.equal(logged, []);
});

inPageAndWorkers(
  "the first failed attempt is logged with the error itself, the queue and what to do",
  async (h, pb) => {
    const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
    const error = new TypeError("order.lines is undefined");
    await broker.enqueue("jobs");
    await broker.drain(
      "jobs",
      () => {
        throw error;
      },
      { recoverability: { immediateRetries: 0 } },
    );
    h.equal([logged.length, (await broker.pending("jobs").first()).attempts], [1, 1]);
    h.ok(logged[0].error === error);
    h.match(logged[0].text, /^pocket-broker: .*queue "jobs".*"message-failed"/);
  },
);

inPage("1 000 failures of one cause give a few lines, and hide no other cause", async (h, pb) => {
  const { broker, logged, fail } = await (await import("/fixtures/console.mjs")).unheard(h, pb, undefined, {
    storage: "memory",
  });
  const letters = (n) => [...String(n)].map((digit) => "abcdefghij"[digit]).join("");
  const floods = [
    [([{ body }]) => body.order.lines, "mail", 1],
    [
      ([{ messageId, body }]) => {
        throw new Error(`Order ${body} (${messageId}) is unknown`);
      },
      "mail",
      1,
    ],
    [
      ([{ body }]) => {
        throw new Error(`The user ${letters(body)} is unknown`);
      },
      "jobs",
      3,
    ],
  ];
  for (const [handler, queue, lines] of floods) {
    await broker.enqueueMany(
      queue,
      Array.from({ length: 1_000 }, (_, n) => n),
    );
    const { failed } = await broker.drain(queue, handler, {
      recoverability: { immediateRetries: 0, delayedRetries: 0 },
    });
    h.equal([failed, logged.splice(0).length], [1_000, lines]);
  }
  const other = new Error("something else");
  for (const queue of ["jobs", "mail", "jobs"]) await fail(other, queue);
  h.equal(logged.length, 2);
});

inFreshPage("there are at most 100 lines in all", async (h, pb) => {
  const queues = Object.fromEntries(Array.from({ length: 120 }, (_, n) => [`queue${n}`, {}]));
  const { logged, fail } = await (await import("/fixtures/console.mjs")).unheard(
    h,
    pb,
    { queues },
    { storage: "memory" },
  );
  for (const queue of Object.keys(queues)) await fail("no", queue);
  h.equal(logged.length, 100);
});

inPage("whatever is thrown is logged, and a console that throws does no harm", async (h, pb) => {
  const { broker, logged, fail } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  for (const thrown of [undefined, Symbol("odd"), proxy]) await fail(thrown);
  h.equal(logged.length, 3);
  h.patch(console, "error", () => () => {
    throw new Error("no console");
  });
  await fail(new Error("no"), "mail");
  h.equal((await broker.stats()).failed, 4);
});

inPage("RetryLater, its subclasses and `replay` without a network are not logged", async (h, pb) => {
  const { broker, logged, fail } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const { replay } = await import("pocket-broker/http");
  class SignedOut extends pb.RetryLater {
    name = "SignedOut";
  }
  await fail(new pb.RetryLater(60_000));
  await fail(new SignedOut(60_000));
  await broker.enqueue("mail", { url: `${location.origin}/api`, method: "POST", headers: [] });
  await broker.drain("mail", replay({ fetch: () => Promise.reject(new TypeError("Failed to fetch")) }));
  h.match((await broker.pending("mail").first()).lastError, /Failed to fetch/);
  h.equal(logged, []);
});

inPage("what a callback of `replay` throws is logged and retried, unless it is a RetryLater", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const { replay } = await import("pocket-broker/http");
  await broker.enqueue("mail", { url: `${location.origin}/api`, method: "POST", headers: [] });
  const errors = [];
  for (const name of ["headers", "request", "onResponse"]) {
    errors.push(new TypeError(`a mistake in ${name}`));
    for (const error of [new pb.RetryLater(), errors.at(-1)]) {
      await broker.retryNow("mail");
      await broker.drain(
        "mail",
        replay({
          fetch: async () => new Response(),
          [name]() {
            throw error;
          },
        }),
      );
    }
  }
  h.equal(
    logged.map(({ error }) => errors.indexOf(error)),
    [0, 1, 2],
  );
  h.equal((await broker.pending("mail").first()).state, "retrying");
});

inPage("a wait that RetryLater cannot use is logged", async (h, pb) => {
  const { logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  for (const after of [
    5,
    null,
    "Signed out",
    "401 Unauthorized",
    new Date(),
    "2099-01-31T09:00Z",
    "5s",
    { delay: 5 },
    Number.NaN,
  ])
    new pb.RetryLater(after);
  h.equal(
    logged.map(({ error }) => /milliseconds.* not (.*)\./.exec(error.message)[1]),
    ['"5s"', "an object", "NaN"],
  );
});

inPage("a listener silences the console for as long as it is there", async (h, pb) => {
  const { broker, logged, fail } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const type = "message-failed";
  const calls = [];
  function listener() {
    calls.push(this);
  }
  const object = { handleEvent: listener };
  const controller = new AbortController();
  const other = await pb.openBroker(broker.name);
  const ways = [
    [
      () => {
        for (const _ of "12") broker.addEventListener(type, listener);
      },
      () => broker.removeEventListener(type, listener),
    ],
    [
      () => {
        broker.addEventListener(type, object, true);
        broker.removeEventListener(type, object);
      },
      () => broker.removeEventListener(type, object, true),
    ],
    [() => broker.addEventListener(type, listener, { once: true }), () => {}],
    [() => broker.addEventListener(type, listener, { signal: controller.signal }), () => controller.abort()],
    [() => other.addEventListener(type, listener), () => other.close()],
  ];
  broker.addEventListener(type, null);
  broker.addEventListener("critical-error", listener);
  for (const [index, [add, remove]] of ways.entries()) {
    const queue = `queue${index}`;
    await broker.define({ queues: { [queue]: {} } });
    add();
    await fail("no", queue);
    h.equal(logged.length, index, `with listener ${index}`);
    await remove();
    await fail("no", queue);
    h.equal(logged.length, index + 1, `without listener ${index}`);
  }
  h.equal(
    calls.map((each) => [broker, object, other].indexOf(each)),
    [0, 1, 0, 0, 2],
  );
});

inPage("a listener that is removed by one failure does not silence the next of the same moment", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const other = await pb.openBroker(broker.name);
  h.afterwards(() => other.close());
  const { warn } = broker[Symbol.for("pocket-broker.hooks")].broker;
  const type = "critical-error";
  const controller = new AbortController();
  const remove = () => broker.removeEventListener(type, remove, true);
  const ways = {
    relay: () => other.addEventListener(type, () => {}, { once: true }),
    recovery: () => broker.addEventListener(type, () => controller.abort(), { signal: controller.signal }),
    transmission: () => {
      for (const _ of "12") broker.addEventListener(type, remove, true);
    },
  };
  for (const [source, listen] of Object.entries(ways)) {
    listen();
    for (const text of ["heard", "unheard"]) warn(source, new Error(text));
    await broker.stats();
    h.equal(
      logged.splice(0).map(({ error }) => error),
      ["Error: unheard"],
      source,
    );
  }
});

withPages(
  "after a `once` listener has got another tab's failure, the next failure here is logged",
  2,
  async ([here, there]) => {
    const name = await here.step(async (h, pb) => {
      Object.assign(h.state, await (await import("/fixtures/console.mjs")).unheard(h, pb));
      h.state.heard = new Promise((resolve) =>
        h.state.broker.addEventListener("message-failed", resolve, { once: true }),
      );
      return h.state.broker.name;
    });
    await there.step(async (h, pb, name) => {
      const broker = await h.open({}, name);
      await broker.enqueue("jobs");
      await broker.drain("jobs", () => {
        throw new pb.UnrecoverableError("there");
      });
    }, name);
    await here.step(async (h) => {
      await h.state.heard;
      await h.state.fail("here");
      h.equal(
        h.state.logged.map(({ error }) => error),
        ["here"],
      );
    });
  },
);

inPage("a listener silences failures that follow each other within microtasks", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb, undefined, {
    storage: "memory",
  });
  const errors = h.collect(broker, "critical-error");
  const { warn } = broker[Symbol.for("pocket-broker.hooks")].broker;
  for (let n = 0; n < 10; n += 1) {
    warn("relay", new Error("no"));
    await undefined;
    if (n % 3 === 0) await undefined;
  }
  await h.until(() => errors.length === 10);
  h.equal(logged, []);
});

inPage(
  "a handler without functions ends conversations quietly, and is logged at the first message that needs one",
  async (h, pb) => {
    const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb, h.shop());
    const conversation = await h.order(broker);
    await broker.drain("kitchen", {});
    await conversation.end();
    await broker.discardFailed({});
    h.equal((await broker.drain("kitchen", {})).handled, 1);
    h.equal(logged.length, 1);
    h.match(logged[0].error.message, /no handler for the message type "Order"/);
  },
);

inPage("a critical error is logged unless it is listened to", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const route = (service) =>
    broker.route({
      service,
      transport: {
        send: async () => [],
        listen() {
          throw new Error(`no way to ${service}`);
        },
      },
    });
  await Promise.all([h.next(broker, "critical-error"), route("Bank")]);
  await route("Post");
  await h.until(() => logged.length > 0);
  h.equal(logged.length, 1);
  h.match(logged[0].text, /\(transmission\).*"critical-error"/);
  h.match(logged[0].error, /no way to Post/);
});

inPage("messages that a server or a delayed store refuses are logged once for all conversations", async (h, pb) => {
  const { MemoryStore, makeWorld } = await import("/fixtures/broken-stores.mjs");
  const store = Object.assign(new MemoryStore(makeWorld()), {
    store: () => Promise.reject(new pb.UnrecoverableError("too long")),
  });
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb, h.shop(), {
    delayedDelivery: { store },
  });
  await broker.route({
    service: "Bank",
    transport: {
      send: async (envelopes) => envelopes.map(() => ({ status: "refused", code: 400, description: "no account" })),
    },
  });
  for (let n = 0; n < 5; n += 1) {
    await h.order(broker, 1, { to: "Bank" });
    await (await h.dialog(broker)).send("Order", n, { delay: 60_000 });
    await broker.enqueue("kitchen", n, { delay: 60_000 });
  }
  await h.until(async () => (await broker.stats()).failed === 15);
  h.equal(
    logged
      .map(({ text, error }) => `${/conversation|kitchen/.exec(text)}: ${/no account|too long/.exec(error)}`)
      .sort(),
    ["conversation: no account", "conversation: too long", "kitchen: too long"],
  );
});

inPage("a watch that fails is logged unless its `error` is read or thrown", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const watch = (queue) => pb.watch(broker, (views) => views.count(queue));
  const checked = watch("cellar");
  await new Promise((resolve) => checked.subscribe(() => resolve(checked.error)));
  await h.rejects(watch("attic")[Symbol.asyncIterator]().next(), { code: "QueueNotFound" });
  watch("jbs").subscribe(() => {});
  await h.until(() => logged.length > 0);
  h.equal(logged.length, 1);
  h.match(logged[0].error.message, /jbs/);
});

inPage("a watch that fails after its `for await` has ended is logged", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const live = pb.watch(broker, (views) => views.count("mail"));
  for await (const _ of live) break;
  h.afterwards(live.subscribe(() => {}));
  await broker.dropQueue("mail");
  await h.until(() => logged.length > 0);
  h.equal(logged[0].error.code, "QueueNotFound");
});

inPage("handleSync logs an `open` that throws, a misspelt queue and a handler that fails", async (h, pb) => {
  const { broker, logged } = await (await import("/fixtures/console.mjs")).unheard(h, pb);
  const { handleSync } = await import("pocket-broker/service-worker");
  const sync = async (open, queues) => {
    const end = handleSync(open, { queues });
    await new Promise((resolve) =>
      dispatchEvent(
        Object.assign(new Event("sync"), { tag: "pocket-broker", waitUntil: (work) => work.catch(resolve) }),
      ),
    );
    end();
  };
  const [unopened, unhandled] = [new Error("no key"), new Error("no cook")];
  await broker.enqueue("jobs");
  await sync(() => Promise.reject(unopened));
  await sync(() => pb.openBroker(broker.name), { jbs() {} });
  await sync(() => pb.openBroker(broker.name), {
    jobs() {
      throw unhandled;
    },
  });
  h.equal(logged.length, 3);
  h.ok(logged[0].error === unopened && logged[2].error === unhandled);
  h.match(logged[1].error, /jbs/);
});

withPages("another tab logs a message that expires, but no failure of a handler", 2, async ([watching, handling]) => {
  const name = await watching.step(async (h, pb) => {
    Object.assign(h.state, await (await import("/fixtures/console.mjs")).unheard(h, pb));
    return h.state.broker.name;
  });
  await handling.step(async (h, pb, name) => {
    const broker = await h.open({}, name);
    const errors = [new Error("for now"), new pb.UnrecoverableError("for good")];
    await broker.enqueue("jobs");
    await broker.drain("jobs", () => {
      throw errors.shift();
    });
    await broker.enqueue("mail", "late", { timeToLive: 1 });
  }, name);
  assert.deepEqual(
    await watching.step(async (h) => {
      await h.until(() => h.state.logged.length > 0);
      return h.state.logged.map(({ error }) => error.split(":")[0]);
    }),
    ["Expired"],
  );
});

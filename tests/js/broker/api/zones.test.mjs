/**
 * The package with zone.js. Angular is stable while its zone has no macrotask, and detects changes whenever code has run in it.
 * tests/integrations/angular.test.mjs has a whole app.
 */
import { readFileSync } from "node:fs";
import { after, before } from "node:test";
import { allowErrors, inFreshPage, inPage, scripts } from "../../fixtures/harness.mjs";
import { bundle } from "../../support/example.mjs";
import { startNats, WEBSOCKET_ERRORS } from "../../support/nats.mjs";
import { ROOT } from "../../support/paths.mjs";

for (const name of ["zone", "zone-patch-fetch", "fake-async-test"]) {
  scripts.set(`/${name}.js`, readFileSync(`${ROOT}tests/js/node_modules/zone.js/fesm2015/${name}.js`, "utf8"));
}

// Like Angular's build, this turns `await` into `then`, which zone.js can follow. It is served beside the package, to find the wasm.
scripts.set(
  "/pkg/dist/lowered.js",
  await bundle(
    `
  export * from "pocket-broker";
  export * from "pocket-broker/http";
  export * from "pocket-broker/inspector";
  export * from "pocket-broker/nats";
  export * from "pocket-broker/outbox";
  export { wsconnect } from "@nats-io/nats-core";
`,
    { supported: { "async-await": false } },
  ),
);

let nats;
allowErrors(...WEBSOCKET_ERRORS);
before(
  async () => {
    nats = await startNats();
    scripts.set("/nats-url.js", `export default ${JSON.stringify(nats.url)};`);
  },
  { timeout: 120_000 },
);
after(() => nats?.close());

/** Like `inPage`. The body gets the lowered package, and an `App` of fixtures/zones.mjs. */
function withZone(title, body) {
  inPage(
    title,
    `async (h) => {
    const { App, loadZone } = await import("/fixtures/zones.mjs");
    await loadZone();
    const pb = await import("/pkg/dist/lowered.js");
    await pb.init();
    await (${body})(h, pb, new App(pb));
  }`,
  );
}

withZone(
  "a delayed message, a retry, a relay, a waiting receive and a watch of a running message leave no macrotask",
  async (h, pb, app) => {
    const broker = await app.open();
    await app.run(() => broker.enqueue("later", 1, { delay: 86_400_000 }));
    for (const key of [1, 2]) await app.run(() => broker.enqueue("jobs", key, { key }));
    const shown = [];
    app.run(() => {
      broker.relay();
      broker.receive("later", { timeout: 86_400_000 }).catch(() => {});
      broker.activate(
        "jobs",
        ([{ body }]) => (body === 1 ? Promise.reject(new pb.RetryLater(86_400_000)) : new Promise(() => {})),
        { handlerTimeout: 86_400_000 },
      );
      pb.watch(broker, (views) => views.pending("jobs").toArray()).subscribe((rows) => shown.push(rows));
    });
    await h.until(() => shown.at(-1)?.some(({ body, running }) => body === 2 && running), "the running message");
    h.equal(app.macrotasks, []);
  },
);

withZone("the outbox entry's timer is no macrotask", async (h, pb, app) => {
  const { name } = await app.open();
  const outbox = await pb.openOutbox(name);
  h.afterwards(() => outbox.close());
  h.stopClock();
  for (const body of [1, 2]) await app.run(() => outbox.enqueue("jobs", body));
  h.equal(app.macrotasks, []);
});

withZone("a relay's poll, and commits that a watch has not read, run nothing in the zone", async (h, pb, app) => {
  const timers = h.stopTimers();
  const broker = await app.open();
  const shown = [];
  const [relay, activation] = app.run(() => [broker.relay(), broker.activate("jobs", () => {})]);
  app.run(() => pb.watch(broker, (views) => views.count("jobs")).subscribe((count) => shown.push(count)));
  await Promise.all([relay.idle(), activation.idle(), h.until(() => shown.includes(0))]);
  const { entries } = app;
  let polls = 0;
  // Nothing was ever staged, so a poll only asks whether the outbox exists.
  const restore = h.patch(indexedDB, "databases", (original) => () => {
    polls += 1;
    return original.call(indexedDB);
  });
  await timers.advanceUntil(() => polls > 0, "the relay's poll");
  restore();
  timers.restore();
  await broker.enqueue("later", 1);
  // It tells this broker through the BroadcastChannel, as another tab would.
  const other = await h.open({}, broker.name);
  const heard = h.next(broker, "message-enqueued");
  await other.enqueue("later", 2);
  await heard;
  h.equal(app.entries, entries);
});

withZone("requests by fetch and by XMLHttpRequest are no macrotasks", async (h, pb, app) => {
  const broker = await app.open();
  for (const progress of [false, true]) {
    await broker.enqueue("jobs", { url: `${location.origin}/zone.js`, method: "POST", body: "note" });
    h.equal((await app.run(() => broker.drain("jobs", pb.replay({ progress })))).handled, 1);
  }
  h.equal(app.macrotasks, []);
});

withZone("the inspector runs outside the zone", async (h, _, app) => {
  const broker = await app.open();
  const element = document.createElement("broker-inspector");
  h.afterwards(() => element.remove());
  app.run(() => document.body.append(Object.assign(element, { broker })));
  await h.until(() => element.shadowRoot.querySelector("canvas"), "the chart");
  h.equal(app.macrotasks, []);
});

withZone("the NATS transport runs outside the zone, except for onError", async (h, pb, app) => {
  const connection = await pb.wsconnect({ servers: (await import("/nats-url.js")).default });
  h.afterwards(() => connection.close());
  const subjectPrefix = h.name();
  const [customer, kitchen] = [
    await app.open({ definitions: { ...h.shop(), services: { Counter: { queue: "counter" } } } }),
    await app.open({ definitions: h.shop() }),
  ];
  const onError = app.noting("onError");
  const route = (broker, stream = subjectPrefix) =>
    broker.route({ service: "*", transport: pb.natsTransport({ connection, stream, subjectPrefix, onError }) });
  for (const broker of [customer, kitchen]) await app.run(() => route(broker));
  await h.order(customer);
  h.equal((await kitchen.receive("kitchen", { top: Infinity, timeout: 30_000 })).length, 1);
  h.equal(app.macrotasks, []);
  // Two streams can't have the same subjects.
  const third = await app.open();
  await app.run(() => route(third, h.name()));
  h.equal(await app.zonesOf("onError"), { onError: ["app"] });
});

withZone("callbacks run in the zone in which they were passed, whoever has caused the call", async (h, pb, app) => {
  const encode = app.noting("encode", (body) => new TextEncoder().encode(JSON.stringify(body)));
  const decode = app.noting("decode", (bytes) => JSON.parse(new TextDecoder().decode(bytes)));
  const broker = await app.open({
    definitions: h.shop({ queues: { jobs: {}, later: {} } }),
    codec: { id: "json", encode, decode },
  });
  const live = app.run(() =>
    pb.watch(
      broker,
      app.noting("read", (views) => views.count("later")),
    ),
  );
  live.subscribe(app.noting("subscriber outside", () => {}));
  await app.run(() => {
    live.subscribe((count) => count === 1 && app.noting("subscriber")());
    broker.addEventListener("message-enqueued", app.noting("listener"));
    broker.activate("kitchen", { Order: app.noting("handler") });
    broker.activate(
      "jobs",
      pb.replay({
        headers: app.noting("headers", () => ({})),
        fetch: app.noting("fetch", () => new Response()),
        onResponse: app.noting("onResponse"),
      }),
    );
    const send = app.noting("send", (envelopes) => envelopes.map(() => ({ status: "acknowledged" })));
    return broker.route({ service: "Far", transport: { send, listen: app.noting("listen") } });
  });
  await broker.enqueue("later", 1, { delay: 20 });
  await broker.enqueue("jobs", { url: location.href, method: "GET" }, { delay: 20 });
  await h.order(broker);
  await h.order(broker, 1, { to: "Far" });
  // The transport is told to listen again.
  await broker.define({ services: { Bar: { queue: "later", contracts: ["Ordering"] } } });
  const inside = [
    "encode",
    "decode",
    "read",
    "subscriber",
    "listener",
    "handler",
    "headers",
    "fetch",
    "onResponse",
    "send",
    "listen",
  ];
  h.equal(await app.zonesOf(...inside), Object.fromEntries(inside.map((name) => [name, ["app"]])));
  h.equal(await app.zonesOf("subscriber outside"), { "subscriber outside": ["<root>"] });
});

withZone("a request that the HTTP transport's own timer starts calls `fetch` in the zone", async (h, pb, app) => {
  const answers = [[{ kind: "message" }], []];
  const transport = pb.httpTransport({
    url: "/wire",
    protocol: "envelope",
    fetch: app.noting("fetch", () => Response.json(answers.shift())),
  });
  const { signal } = new AbortController();
  await app.run(() => {
    // The acknowledgement of a duplicate goes back after a pause.
    transport.listen(async () => [{ status: "duplicate", acknowledgement: { kind: "acknowledgement" } }], { signal });
    return transport.send([], { signal });
  });
  await h.until(() => answers.length === 0, "the second request");
  h.equal([await app.zonesOf("fetch"), app.macrotasks], [{ fetch: ["app"] }, []]);
});

withZone("what a subscriber throws goes to the zone's error handler", async (h, pb, app) => {
  const broker = await app.open();
  app.run(() =>
    pb
      .watch(broker, (views) => views.count("jobs"))
      .subscribe(() => {
        throw new Error("on purpose");
      }),
  );
  await h.until(() => app.errors.length > 0, "the error");
  h.equal(app.errors, ["on purpose"]);
});

withZone("fakeAsync, whose zone is around Angular's, still controls timers and microtasks", async (h, pb, app) => {
  await import("/fake-async-test.js");
  const { Zone } = globalThis;
  const fake = new Zone.FakeAsyncTestZoneSpec("test");
  const faked = new app.constructor(pb, Zone.current.fork(fake));
  const broker = await app.open({ storage: "memory" });
  const seen = [];
  faked.run(() => {
    broker.receive("jobs", { timeout: 60_000 }).then((rows) => seen.push(rows.length));
    broker.enqueue("later", 1).then(() => seen.push("enqueued"));
    fake.flushMicrotasks();
    seen.push("flushed");
    fake.tick(60_000);
  });
  h.equal(seen, ["enqueued", "flushed", 0]);
});

inFreshPage("zone.js may load after the package, whose async functions may be native", async (h, pb) => {
  const broker = await h.openShop();
  const { App, loadZone } = await import("/fixtures/zones.mjs");
  await loadZone();
  const app = new App(pb);
  await app.run(() => {
    broker.activate("kitchen", app.noting("handler"));
    return broker.enqueue("counter", 1, { delay: 86_400_000 });
  });
  await broker.route({
    service: "Far",
    transport: { send: (envelopes) => envelopes.map(() => ({ status: "acknowledged" })) },
  });
  await Promise.all([h.next(broker, "message-transmitted"), h.order(broker, 1, { to: "Far" }), h.order(broker)]);
  h.equal([await app.zonesOf("handler"), app.macrotasks], [{ handler: ["app"] }, []]);
});

inFreshPage("another global named Zone is ignored", async (h) => {
  globalThis.Zone = { current: { name: "Europe/Paris" } };
  const broker = await h.openShop();
  await h.order(broker);
  h.equal((await broker.drain("kitchen", () => {})).handled, 1);
});

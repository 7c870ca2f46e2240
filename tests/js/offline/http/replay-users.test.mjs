// As whom `replay` sends a request that names no user.
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { inPage } from "../../fixtures/harness.mjs";

/** `app.user` is signed in. `app.sent()` takes the requests that the server has accepted, as "body as user". */
const withApp = (title, body, options) =>
  inPage(
    title,
    `async (h, pb, argument) => { await (${body})(h, pb, await (await import("/fixtures/replay-users.mjs")).app(h), argument); }`,
    options,
  );

withApp("a request stays with the user of its first attempt, also after a reload", async (h, _, app) => {
  const first = await app.visit();
  Object.assign(app, { user: "ann", status: 503 });
  await first.add("a");
  await first.start();
  await first.broker.close();

  Object.assign(app, { user: "bob", status: 201 });
  const { broker, start, wait } = await app.visit(first.broker.name);
  await start();
  await wait();
  await broker.retryNow("requests");
  await wait();
  h.equal([app.sent(), (await broker.pending("requests").first()).reason], [[], { kind: "signIn" }]);
  app.user = "ann";
  await wait();
  h.equal(app.sent(), ["a as ann"]);
});

withApp("a new user's first request is theirs, also if it is staged", async (h, _, app) => {
  const [{ openOutbox, toStoredRequest }, { broker, add, start, wait }] = [
    await import("/pkg/dist/outbox.js"),
    await app.visit(),
  ];
  const outbox = await openOutbox(broker.name);
  h.afterwards(outbox.close);
  h.forget(`pocket-broker:outbox:${broker.name}`);
  app.user = "ann";
  await start();
  await add("a");
  await wait();
  app.user = "bob";
  await outbox.enqueue("requests", await toStoredRequest(new Request("/api/x", { method: "POST", body: "b" })));
  await broker.count("requests");
  await wait();
  h.equal(app.sent(), ["a as ann", "b as bob"]);
});

withApp("a request that was never attempted is the last user's, until a retry names it", async (h, _, app) => {
  for (const storage of ["indexeddb", "memory"]) {
    const { broker, add, start, wait } = await app.visit(undefined, storage);
    app.user = "ann";
    await start();
    await add("a");
    await wait();
    app.user = undefined;
    const b = await add("b");
    await add("delayed", { delay: 90_000 });
    await add("elsewhere", {}, "photos");
    app.user = "bob";
    await wait();
    await start("photos");
    await wait();
    h.equal(app.sent(), ["a as ann"]);
    await broker.retryNow("requests", { messageId: b });
    await wait();
    h.equal(app.sent(), ["b as bob"]);
    app.user = "ann";
    await wait();
    h.equal(app.sent().sort(), ["delayed as ann", "elsewhere as ann"]);
  }
});

withApp("a request is of the user who enqueues it while replay runs", async (h, _, app) => {
  const { add, start, wait } = await app.visit();
  await start();
  app.user = "ann";
  await add("a", { delay: 30_000 });
  app.user = "bob";
  await Promise.all([add("b"), add("c", { delay: 1_000 })]);
  await wait();
  h.equal(app.sent(), ["b as bob", "c as bob"]);
  app.user = "ann";
  await wait();
  h.equal(app.sent(), ["a as ann"]);
});

withApp("deleteBroker forgets the last user", async (h, pb, app) => {
  let name;
  for (app.user of ["ann", "bob"]) {
    const { broker, add, start } = await app.visit(name);
    name = broker.name;
    await add("a");
    await start();
    await pb.deleteBroker(name);
  }
  h.equal(app.sent(), ["a as ann", "a as bob"]);
});

withApp(
  "a saved database of users keeps a request for the user who made it",
  async (h, pb, app, saved) => {
    const { restore } = await import("/fixtures/database.mjs");
    // Users are remembered by origin, and each run has its own.
    const stored = pb.decodeBody(
      JSON.parse(JSON.stringify(saved).replaceAll(pb.decodeBody(saved).origin, location.origin)),
    );
    const name = await restore(stored.broker);
    await restore(stored.users, `pocket-broker:users:${name}`);
    app.user = "bob";
    const { broker, start, wait } = await app.visit(name);
    await start();
    await broker.retryNow("requests");
    await wait();
    h.equal(app.sent(), []);
    app.user = "ann";
    await broker.retryNow("requests");
    await wait();
    h.equal(app.sent(), ["a as ann"]);
  },
  {
    argument: JSON.parse(gunzipSync(readFileSync(new URL("../../fixtures/schemas/users-1.json.gz", import.meta.url)))),
  },
);

// As whom `replay` sends a request that names no user.
import { inPage } from "../fixtures/harness.mjs";

/** `app.user` is signed in. `app.sent()` takes the requests that the server has accepted, as "body as user". */
const withApp = (title, body) =>
  inPage(
    title,
    `async (h, pb) => { await (${body})(h, pb, await (await import("/fixtures/replay-users.mjs")).app(h)); }`,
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

/** Once `stage` has committed, every call in every tab behaves as if it had been an `enqueue`. The simulation checks more orders of calls. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

withPages("a tab without a relay finds what another has staged, without a notification", 2, async ([one, other]) => {
  const name = await other.step(
    withStaging(async (h, _, t) => {
      h.stopTimers();
      h.state.broker = await t.openWith({ mail: { maxLength: 1 } });
      return h.state.broker.name;
    }),
  );
  await one.step(
    withStaging(async (h, _, t, name) => {
      const [broker, app, outbox] = [await t.openWith(undefined, {}, name), new t.App(), await t.openOutbox(name)];
      await app.keys();
      await t.relayOnce(broker, app.source);
      await broker.close();
      h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
      await app.stage(["old"], "mail", { key: 1, replace: true });
      await outbox.enqueue("mail", "first", { key: 2 });
      await app.stage(["second"], "mail", { key: 2 });
    }),
    name,
  );
  const bodies = await other.step(async (h) => {
    await h.state.broker.enqueue("mail", "new", { key: 1, replace: true });
    return h.bodies(await h.state.broker.pending("mail").toArray());
  });
  assert.deepEqual(bodies, ["first", "second", "new"]);
  await one.cleanUp();
});

inStagingPage(
  "at the second visit, each kind of call comes after what is staged, before any relay",
  async (h, _, t) => {
    let broker = await t.openWith({ mail: { keepOutcomes: 60_000 } });
    const app = new t.App();
    await app.keys();
    await t.relayOnce(broker, app.source);
    h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
    broker = await h.reopen(broker);
    const key = { key: 1 };
    for (const [call, result, left] of [
      [() => broker.enqueue("mail", "delete", key).then(() => 0), 0, ["edit", "delete"]],
      [() => broker.transaction((tx) => void tx.enqueue("mail", "delete", key)), undefined, ["edit", "delete"]],
      [() => broker.transaction((tx) => tx.cancel("mail", key)), 1, []],
      [() => broker.count("mail"), 1, ["edit"]],
      [() => broker.receive("mail").then(h.bodies), ["edit"], []],
      [() => broker.drain("mail", () => {}).then(({ handled }) => handled), 1, []],
      [(messageId) => broker.cancel("mail", { messageId }), 1, []],
    ]) {
      await broker.enqueue("mail", "replaced", key);
      const [id] = await app.stage(["edit"], "mail", { ...key, replace: true });
      h.equal([await call(id), await t.bodiesIn(broker)], [result, left], String(call));
      await broker.cancel("mail", {});
    }
    await app.stage(["edit"]);
    await Promise.all([broker.enqueue("mail", "last"), broker.close()]);
    h.equal(await t.bodiesIn(await t.openWith(undefined, {}, broker.name)), ["edit", "last"]);
  },
);

inStagingPage("a handler does not get a message that the last one has cancelled by staging", async (h, _, t) => {
  const [broker, app, handled] = [await t.openWith(), new t.App(), []];
  await app.stage([1], "mail", { key: 1 });
  await app.stage([2], "mail", { key: 2 });
  await t.relayOnce(broker, app.source);
  await broker.drain("mail", ([{ body }]) => app.cancel(2).then(() => handled.push(body)), { maxReaders: 1 });
  h.equal(handled, [1]);
});

inStagingPage("the broker finds the store of openOutbox, whichever was created first", async (h, pb, t) => {
  for (const isOutboxFirst of [true, false]) {
    const name = h.name();
    h.afterwards(() => pb.deleteBroker(name));
    if (!isOutboxFirst) await (await t.openWith({}, {}, name)).close();
    await (await t.openOutbox(name)).enqueue("mail", "early");
    const broker = await t.openWith({}, {}, name);
    h.equal(await broker.count("error"), 0, "it waits for its queue's definition");
    await broker.define({ queues: { mail: {} } });
    h.equal(await t.bodiesIn(broker), ["early"]);
  }
});

inStagingPage("a broker without a source asks no other database, and one with a source one read", async (h, _, t) => {
  const [broker, app, asked] = [await h.reopen(await t.openWith()), new t.App(), []];
  await app.keys();
  h.stopTimers();
  const note = (prototype, method) =>
    h.patch(
      prototype,
      method,
      (original) =>
        function (...given) {
          if (this.name !== broker.name) asked.push(method);
          return original.apply(this, given);
        },
    );
  for (const method of ["open", "databases"]) note(IDBFactory.prototype, method);
  note(IDBDatabase.prototype, "transaction");
  const calls = () => Promise.all([broker.enqueue("mail"), broker.enqueue("mail"), broker.count("mail")]);
  await calls();
  h.equal(asked, []);
  await broker.relay(app.source).idle();
  asked.length = 0;
  await calls();
  h.equal(asked, ["transaction"]);
});

inStagingPage("a message that has to stay staged is not overtaken", async (h, _, t) => {
  const [{ broker, dialog }, app] = [await t.openDialog(), new t.App()];
  h.collect(broker, "critical-error");
  const makeRoom = h.patch(
    IDBObjectStore.prototype,
    "put",
    (original) =>
      function (...given) {
        if (this.name === "bodies") throw new DOMException("Full.", "QuotaExceededError");
        return original.apply(this, given);
      },
  );
  await app.write((store) => t.stageSend(store, dialog, "DEFAULT", "video".padEnd(100_000)));
  broker.relay(app.source);
  await h.rejects(dialog.send("DEFAULT", "note"), { code: "QuotaExceeded" });
  makeRoom();
  await dialog.send("DEFAULT", "note");
  h.equal(
    (await t.bodiesIn(broker, "server")).map((body) => body.trim()),
    ["video", "note"],
  );
});

inStagingPage("stageSend keeps a dialog's order, and what send would refuse fails", async (h, _, t) => {
  const [{ broker, dialog }, app] = [await t.openDialog(), new t.App()];
  h.collect(broker, "message-failed");
  const send = (...message) => app.write((store) => t.stageSend(store, ...message));
  const id = await send(dialog, "DEFAULT", 1, { headers: { by: "me" } });
  broker.relay(app.source);
  await dialog.send("DEFAULT", 2);
  await send(dialog.handle, "Unknown", "unknown type");
  const later = await send(dialog, "DEFAULT", "later", { delay: 60_000 });
  h.equal(await broker.delayed.cancel(later), true);
  await send(dialog, "DEFAULT", 3);
  await dialog.end();
  await send(dialog, "DEFAULT", "after the end");
  const rows = await broker.select("server").toArray();
  h.equal([h.bodies(rows).slice(0, 3), rows[0].messageId, rows[0].headers], [[1, 2, 3], id, { by: "me" }]);
  h.equal(h.bodies(await broker.failed().toArray()), ["unknown type", "after the end"]);
  for (const message of [["7", "DEFAULT"], [dialog], [dialog, "DEFAULT", 1, { key: 1 }]])
    h.equal(await t.stageSend({ add() {} }, ...message).catch(({ code }) => code), "InvalidArgument");
});

inStagingPage(
  "saved sends of format 5 reach their dialog",
  async (h, pb, t, saved) => {
    const { restore } = await import("/fixtures/database.mjs");
    const { broker: stored, database } = pb.decodeBody(saved);
    const broker = await h.open({}, await restore(stored));
    await t.relayOnce(broker, new t.App(await restore(database)).source);
    h.equal(
      (await broker.select("server").toArray()).map(({ body, headers }) => [body, headers]),
      [
        [new Set(["staged"]), { by: "me" }],
        ["in pagehide", {}],
      ],
    );
  },
  {
    argument: JSON.parse(gunzipSync(readFileSync(new URL("../../fixtures/schemas/staged-5.json.gz", import.meta.url)))),
  },
);

inStagingPage("deleteBroker takes what is staged along, and an eviction of its database does not", async (h, pb, t) => {
  const [name, app] = [h.name(), new t.App()];
  const visit = async () => {
    const broker = await t.openWith(undefined, {}, name);
    h.collect(broker, "critical-error");
    await t.relayOnce(broker, app.source);
    return [broker, await t.bodiesIn(broker)];
  };
  await app.write((store) => store.add("the app's own"));
  for (const isOpen of [true, false]) {
    const [broker, bodies] = await visit();
    h.equal(bodies, []);
    if (!isOpen) await broker.close();
    await app.stage(["the last user's"]);
    // The next user's broker waits for the deletion.
    const [, [next, left]] = await Promise.all([pb.deleteBroker(name), visit()]);
    h.equal([left, await app.keys()], [[], [1]]);
    await next.close();
  }
  await app.stage(["kept"]);
  await h.done(indexedDB.deleteDatabase(name));
  h.equal((await visit())[1], ["kept"]);
});

inStagingPage("a frozen page's outbox blocks no deleteBroker, and is closed afterwards", async (h, pb, t) => {
  const name = h.name();
  h.afterwards(() => pb.deleteBroker(name));
  for (const meanwhile of ["nothing", "deleted", "deleted and created"]) {
    const outbox = await t.openOutbox(name);
    let closed = 0;
    const restore = h.patch(
      IDBDatabase.prototype,
      "close",
      (original) =>
        function () {
          closed += Number(this.name.endsWith(`outbox:${name}`));
          original.call(this);
        },
    );
    document.dispatchEvent(new Event("freeze"));
    restore();
    h.equal(closed, 1);
    if (meanwhile !== "nothing") await pb.deleteBroker(name);
    if (meanwhile === "deleted and created") (await t.openOutbox(name)).close();
    document.dispatchEvent(new Event("resume"));
    const result = await outbox.enqueue("mail").then(
      () => "stored",
      ({ code }) => code,
    );
    h.equal(result, meanwhile === "nothing" ? "stored" : "Closed", meanwhile);
    outbox.close();
  }
});

inStagingPage("outcome refuses an id that is neither staged, pending nor remembered", async (h, _, t) => {
  const timers = h.stopTimers();
  const [broker, app] = [await t.openWith({ mail: { keepOutcomes: 60_000 } }), new t.App()];
  const ids = [await broker.enqueue("mail", 1, { delay: 30_000 }), ...(await app.stage([2])), crypto.randomUUID()];
  broker.relay(app.source);
  const results = [];
  const waits = ids.map((id) =>
    broker.outcome("mail", id).then(
      ({ state }) => results.push(state),
      ({ code }) => results.push(code),
    ),
  );
  await timers.advanceUntil(() => results.length > 0, "the refusal");
  await broker.cancel("mail", {});
  await Promise.all(waits);
  h.equal(results, ["InvalidArgument", "cancelled", "cancelled"]);
});

/** What a relay does with records that can't go yet or at all, and how it ends. SAVE_SCHEMA=1 saves the fixture of a new record format. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { inPageAndWorkers, withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

inStagingPage("a record that can't be enqueued fails once, with its cause, and holds up no other", async (h, _, t) => {
  const [broker, app] = [await t.openWith({ mail: { body: "json" } }, { maxMessageBytes: 1_000 }), new t.App()];
  await app.write((store) => {
    t.stage(store, "mail", 1);
    t.stage(store, "male", "unknown queue");
    t.stage(store, "mail", new Date(0), { key: "k", headers: { by: "me" } });
    t.stage(store, "mail", "large".repeat(200));
    const changing = (fields) => ({
      add: ({ pocketBroker }) => store.add({ pocketBroker: { ...pocketBroker, ...fields } }),
    });
    // An older `stage` has let a reserved header pass, and an older relay has wrapped a foreign record.
    t.stage(changing({ options: { headers: { Retries: "1" } } }), "mail", "reserved header");
    t.stage(changing({ queue: "", isForeign: true }), "mail", { text: "not staged" });
    t.stage(store, "mail", 2);
  });
  const restore = h.patch(
    IDBObjectStore.prototype,
    "get",
    (original) =>
      function (key) {
        if (this.name === "outbox") throw new DOMException("The tab died before it deleted.", "UnknownError");
        return original.call(this, key);
      },
  );
  await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
  restore();
  await t.relayOnce(broker, app.source);
  h.equal([await t.bodiesIn(broker), await app.keys()], [[1, new Date(0), 2], []]);
  const failed = await broker.failed().toArray();
  h.equal(
    failed.map(({ body }) => body),
    ["unknown queue", "large".repeat(200), "reserved header", { text: "not staged" }, new Date(0)],
  );
  for (const [index, cause] of [/"male"/, /maxMessageBytes/, /Retries/, /`stage` did not write/].entries())
    h.match(failed[index].exceptionMessage, cause);
  const held = await broker.pending("mail", { key: "k" }).first();
  h.equal([held.state, held.headers.by], ["failed", "me"]);
  h.match(held.lastError, /^ValidationFailed.*is "json"/);
});

inStagingPage(
  "records that are not staged messages stay as they are, hold up nothing, and are reported once",
  async (h, _, t) => {
    h.stopTimers();
    h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
    const [broker, app] = [await t.openWith({ mail: {} }), new t.App()];
    const errors = h.collect(broker, "critical-error");
    const values = () => app.write((store) => h.done(store.getAll()));
    const notes = Array.from({ length: 200 }, (_, id) => ({ id }));
    await app.write((store) => [notes.map((note) => store.add(note)), store.add(null, "a text key")]);
    const [relay, reads] = [broker.relay(app.source), t.countReads()];
    await relay.idle();
    h.equal(reads, [16, 128, 56]);

    await app.stage([1, 2]);
    await app.write((store) => [
      store.add("between", 201.5),
      store.add({ pocketBroker: {} }),
      notes.map((note) => store.add(note)),
    ]);
    await app.stage([3]);
    h.equal([await t.bodiesIn(broker), await t.bodiesIn(broker, "error")], [[1, 2, 3], []]);
    h.equal(await values(), [...notes, "between", { pocketBroker: {} }, ...notes, null]);

    await app.alter();
    await app.stage([4]);
    await relay.idle();
    h.equal(
      [await broker.count("mail"), errors.map(({ source, error }) => [source, error.code])],
      [4, [["relay", "InvalidArgument"]]],
    );
    h.match(errors[0].error.message, /"outbox".*not staged messages/);
  },
);

inStagingPage("an unreadable record stays in a store that has only foreign records", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  h.collect(broker, "critical-error");
  await app.write((store) => [store.add("readable"), store.add("lost")]);
  for (const method of ["get", "getAll"]) {
    h.patch(
      IDBObjectStore.prototype,
      method,
      (original) =>
        function (key, ...rest) {
          if (this.name === "outbox" && key !== 1) throw new DOMException("The file is gone.", "NotReadableError");
          return original.call(this, key, ...rest);
        },
    );
  }
  await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
  h.equal(await app.keys(), [1, 2]);
});

inPageAndWorkers(
  "a too deep body that an older build has staged is kept, and harms no other record",
  withStaging(async (h, _, t) => {
    for (const levels of [1_001, 1_300]) {
      const [broker, app] = [await t.openWith(), new t.App()];
      h.collect(broker, "critical-error");
      const body = t.repeat(levels, (inner) => ({ inner }), 0);
      await app.stage([1]);
      await app.write((store) =>
        t.stage({ add: ({ pocketBroker }) => store.add({ pocketBroker: { ...pocketBroker, body } }) }, "mail"),
      );
      await app.stage([2]);
      await t.relayOnce(broker, app.source);
      // A worker that reads the record as null leaves it for a page.
      h.equal(
        [await t.bodiesIn(broker), (await broker.failed().toArray()).length + (await app.keys()).length],
        [[1, 2], 1],
      );
    }
  }),
);

inStagingPage("a call inside a transaction that holds the store goes on without it", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage([1]);
  await t.relayOnce(broker, app.source);
  let count;
  await app.write(async (store) => {
    t.stage(store, "mail", 2);
    broker.count("mail").then((result) => {
      count = result;
    });
    while (count === undefined) await h.done(store.count());
  });
  await t.relayOnce(broker, app.source);
  h.equal([count, await broker.count("mail")], [1, 2]);
});

inStagingPage("pages are bounded in records and in bytes, and a backlog takes few commits", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage([...Array(6_000).keys()]);
  const reads = t.countReads();
  await t.relayOnce(broker, app.source);
  h.ok(reads.length <= 8 && Math.max(...reads) <= 2_048, `read ${reads}`);
  await app.stage(Array.from({ length: 40 }, () => new Uint8Array(1 << 19)));
  reads.length = 0;
  await t.relayOnce(broker, app.source);
  h.equal(reads.slice(-5), [16, 7, 7, 7, 3]);
  await app.write((store) => {
    for (let key = 0; key < 300; key += 1) t.stage(store, "mail", key, { key });
  });
  await t.relayOnce(broker, app.source);
  h.equal([await broker.count("mail"), await app.keys()], [6_340, []]);
});

inStagingPage("on a nearly full disk, records move one at a time", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage([1, 2, 3]);
  h.patch(
    IDBObjectStore.prototype,
    "put",
    (original) =>
      function (value, key) {
        if (this.name === "messages" && value.n > 1) throw new DOMException("Full.", "QuotaExceededError");
        return original.call(this, value, key);
      },
  );
  await t.relayOnce(broker, app.source);
  h.equal(await t.bodiesIn(broker), [1, 2, 3]);
});

withPages(
  "a relay validates by the stored definitions, and leaves the records whose validator it lacks",
  2,
  async ([old, current]) => {
    const names = await old.step(
      withStaging(async (h, _, t) => {
        Object.assign(h.state, { broker: await t.openWith(), app: new t.App() });
        return [h.state.broker.name, h.state.app.source.database];
      }),
    );
    await current.step(
      withStaging(async (h, _, t, [name, database]) => {
        const even = {
          "~standard": {
            version: 1,
            vendor: "test",
            validate: (value) => (value % 2 === 0 ? { value } : { issues: [{ message: "odd" }] }),
          },
        };
        Object.assign(h.state, {
          open: () => t.openWith({ even: { body: even } }, {}, name),
          app: new t.App(database),
        });
        await (await h.state.open()).close();
        await h.state.app.stage([1, 2], "even");
        await h.state.app.stage(["passes"]);
      }),
      names,
    );
    await old.step(
      withStaging(async (h, _, t) => {
        const { broker, app } = h.state;
        await h.rejects(t.relayOnce(broker, app.source), { code: "ValidationFailed", details: { missing: true } });
        h.equal([await t.bodiesIn(broker), await app.keys()], [["passes"], [1, 2]]);
        await broker.close();
      }),
    );
    await current.run(
      withStaging(async (h, _, t) => {
        const broker = await h.state.open();
        h.equal([await t.bodiesIn(broker, "even"), await t.bodiesIn(broker, "error")], [[2], [1]]);
      }),
    );
  },
);

inStagingPage(
  "bodies pass through the codec; records wait while it is locked, and one that it refuses fails alone",
  async (h, _, t) => {
    const { newCodec, secretsIn } = await import("/fixtures/codec.mjs");
    const codec = await newCodec();
    const [broker, app] = [await t.openWith(undefined, { codec }), new t.App()];
    await app.stage(["secret-first", "refused", "secret-last"]);
    await app.stage(["secret-failed"], "male");
    codec.isLocked = true;
    await h.rejects(t.relayOnce(broker, app.source), { code: "NotCloneable" });
    h.equal(await secretsIn(app.source.database), ["failed", "first", "last"]);
    codec.isLocked = false;
    codec.onEncode = (body) => {
      if (body === "refused") throw new TypeError("no");
    };
    await t.relayOnce(broker, app.source);
    h.equal(
      [await t.bodiesIn(broker), await t.bodiesIn(broker, "error")],
      [
        ["secret-first", "secret-last"],
        ["refused", "secret-failed"],
      ],
    );
    h.equal(await secretsIn(broker.name, app.source.database), []);
  },
);

inStagingPage("a delay counts from stage, also by a clock of the application's", async (h, _, t) => {
  const pass = h.stopClock();
  const clock = (await import("pocket-broker/testing")).testClock(1_000_000);
  const [broker, app] = [await t.openWith(undefined, { clock }), new t.App()];
  await app.stage(["later"], "mail", { delay: 60_000 });
  pass(20_000);
  await t.relayOnce(broker, app.source);
  h.equal((await broker.pending("mail").first()).dueAt, new Date(1_040_000));
});

inStagingPage(
  "a record of a newer format stays staged with all behind it, and the failure is reported once",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith(), new t.App()];
    const errors = h.collect(broker, "critical-error");
    await app.write((store) => [
      t.stage(store, "mail", 1),
      store.add({ pocketBroker: { format: 6 } }),
      t.stage(store, "mail", 3),
    ]);
    const relay = broker.relay(app.source);
    for (const _ of [1, 2]) await h.rejects(relay.idle(), { code: "VersionTooNew" });
    h.equal([await t.bodiesIn(broker), await app.keys(), await broker.failed().toArray()], [[1], [2, 3], []]);
    h.equal(
      errors.map(({ source, error }) => [source, error.code]),
      [["relay", "VersionTooNew"]],
    );
  },
);

inStagingPage("the poll finds a record without a notification, and retries after a failure", async (h, _, t) => {
  const timers = h.stopTimers();
  h.patch(BroadcastChannel.prototype, "postMessage", () => () => {});
  const [broker, app] = [await t.openWith(), new t.App()];
  await broker.relay(app.source).idle();
  await app.stage([1]);
  const restore = t.failDeletes();
  const errors = h.collect(broker, "critical-error");
  await timers.advance(0);
  h.equal(errors, [], "nothing happens before the poll");
  await timers.advanceUntil(() => errors.length > 0, "the failure");
  restore();
  const pause = await timers.advanceUntil(async () => (await app.keys()).length === 0, "the retry");
  h.ok(pause <= 5_000, `the relay tries again within 5 s, not after ${pause} ms`);
  h.equal(await t.bodiesIn(broker), [1]);
});

inStagingPage(
  "a relay ends with stop or with its broker, and leaves a store without auto-increment keys alone",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith(), new t.App()];
    h.collect(broker, "critical-error");
    for (const [source, argument] of [
      ["app", "source"],
      [{ database: "app" }, "source.store"],
      [{ store: "s" }, "source.database"],
      [{ database: broker.name, store: "journal" }, "source.database"],
    ]) {
      await h.rejects((async () => broker.relay(source))(), { code: "InvalidArgument", details: { argument } });
    }
    await app.stage([1]);
    await app.alter(2, (db) => db.createObjectStore("notes").put("mine", 1));
    await h.rejects(t.relayOnce(broker, { ...app.source, store: "notes" }), {
      code: "InvalidArgument",
      details: { argument: "source.store" },
    });
    h.equal(await broker.failed().toArray(), []);

    const [stopped, closed] = [broker.relay(app.source), broker.relay(app.source)];
    const waiting = h.rejects(stopped.idle(), { code: "Closed" });
    await stopped[Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]();
    h.equal(await stopped.done, undefined);
    await h.rejects(stopped.idle(), { code: "Closed" });
    await broker.close();
    await Promise.all([
      waiting,
      h.rejects(closed.done, { code: "Closed" }),
      h.rejects(broker.relay().done, { code: "Closed" }),
    ]);
  },
);

inStagingPage(
  "handleSync drains what is staged in the broker's own store, and in one that it is given",
  async (h, pb, t) => {
    const { handleSync } = await import("pocket-broker/service-worker");
    const [broker, app] = [await t.openWith(), new t.App()];
    h.afterwards(() => pb.deleteBroker(broker.name));
    const handled = [];
    const sync = (relay) => {
      const end = handleSync(() => pb.openBroker(broker.name), {
        relay,
        queues: { mail: ([{ body }]) => handled.push(body) },
      });
      const event = Object.assign(new Event("sync"), {
        tag: "pocket-broker",
        waitUntil(work) {
          event.work = work;
        },
      });
      dispatchEvent(event);
      return event.work
        .then(
          () => "sent",
          ({ message }) => message,
        )
        .finally(end);
    };
    await (await t.openOutbox(broker.name)).enqueue("mail", 0);
    await app.stage([1, 2, 3, 4, 5]);
    h.equal(
      [await sync(false), handled.length, await sync(true), await sync(app.source), handled],
      ["sent", 1, "sent", "sent", [0, 1, 2, 3, 4, 5]],
    );
    await h.rejects((async () => sync({ database: "app" }))(), {
      code: "InvalidArgument",
      details: { argument: "relay.store" },
    });
  },
);

const FIXTURE = new URL("../../fixtures/schemas/staged-1.json.gz", import.meta.url);
const STAGED_AT = 1_800_000_000_000;

withPages("staged records and a checkpoint of format 1 are relayed, each once", 1, async ([page]) => {
  if (process.env.SAVE_SCHEMA && !existsSync(FIXTURE)) {
    writeFileSync(
      FIXTURE,
      gzipSync(
        await page.run(
          withStaging(async (h, pb, t, at) => {
            const { dump } = await import("/fixtures/database.mjs");
            h.stopClock(at);
            const broker = await t.openWith(undefined, {}, "saved");
            h.afterwards(() => pb.deleteBroker("saved"));
            const [outbox, app] = [await t.openOutbox("saved"), new t.App("pocket-broker:outbox:saved")];
            await outbox.enqueue("mail", "relayed, not deleted");
            t.failDeletes();
            await h.rejects(t.relayOnce(broker), { code: "StorageUnavailable" });
            await outbox.enqueue("mail", "replaced", { key: 7 });
            await outbox.enqueue("mail", new Map([[1, new Date(0)]]), {
              key: 7,
              replace: true,
              delay: 60_000,
              timeToLive: 5,
              priority: 9,
              headers: { by: "me" },
            });
            await outbox.enqueue("mail", "duplicate", {
              dedupeId: "x",
              dedupeWindow: 1_000,
              ordered: false,
              deliverAt: new Date(at + 90_000),
            });
            await outbox.enqueue("mail", "duplicate", { dedupeId: "x" });
            return JSON.stringify(await pb.encodeBody([await dump("saved"), await dump(app.source.database)]));
          }),
          STAGED_AT,
        ),
      ),
    );
  }
  await page.run(
    withStaging(async (h, pb, t, [encoded, at]) => {
      const { restore } = await import("/fixtures/database.mjs");
      const [brokers, outboxes] = pb.decodeBody(encoded);
      h.afterwards(() => pb.deleteBroker("saved"));
      await Promise.all([restore(brokers, "saved"), restore(outboxes, "pocket-broker:outbox:saved")]);
      h.stopClock(at + 1_000);
      const outbox = await t.openOutbox("saved");
      h.equal(await outbox.count(), 5);
      const broker = await h.open({}, "saved");
      h.equal(
        (await broker.pending("mail").toArray()).map(({ body, key, dueAt, headers }) => [
          body,
          key,
          dueAt && dueAt - at,
          headers,
        ]),
        [
          ["relayed, not deleted", null, null, {}],
          [new Map([[1, new Date(0)]]), "7", 60_000, { by: "me" }],
          ["duplicate", null, 90_000, {}],
        ],
      );
      h.equal(await outbox.count(), 0);
    }),
    [JSON.parse(gunzipSync(readFileSync(FIXTURE))), STAGED_AT],
  );
});

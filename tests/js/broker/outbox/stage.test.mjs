/** The entry `pocket-broker/outbox`: `stage` in the transactions of real libraries, and `openOutbox`. */
import assert from "node:assert/strict";
import { before } from "node:test";
import { address, browserName, inFreshPage, inPageAndWorkers, scripts, withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";
import { bundle } from "../../support/example.mjs";

before(async () => {
  scripts.set("/libraries.js", await bundle('export { Dexie } from "dexie"; export { openDB } from "idb";'));
});

/** Each opens a database, and returns `transact(work)`. `work` gets a function that saves a note, and the staging store. */
const LIBRARIES = {
  IndexedDB: async (h, name, keyPath) => {
    const db = await h.raw(name, 1, (created) => {
      created.createObjectStore("notes", { keyPath: "id" });
      created.createObjectStore("outbox", { autoIncrement: true, keyPath });
    });
    return async (work) => {
      const tx = db.transaction(["notes", "outbox"], "readwrite");
      return (
        await Promise.all([
          work((note) => h.done(tx.objectStore("notes").add(note)), tx.objectStore("outbox")),
          h.completed(tx),
        ])
      )[0];
    };
  },
  idb: async (h, name, keyPath) => {
    const { openDB } = await import("/libraries.js");
    const db = await openDB(name, 1, {
      upgrade(created) {
        created.createObjectStore("notes", { keyPath: "id" });
        created.createObjectStore("outbox", { autoIncrement: true, keyPath });
      },
    });
    h.afterwards(() => db.close());
    return async (work) => {
      const tx = db.transaction(["notes", "outbox"], "readwrite");
      return (
        await Promise.all([work((note) => tx.objectStore("notes").add(note), tx.objectStore("outbox")), tx.done])
      )[0];
    };
  },
  Dexie: async (h, name, keyPath) => {
    const { Dexie } = await import("/libraries.js");
    const db = new Dexie(name);
    db.version(1).stores({ notes: "id", outbox: `++${keyPath ?? ""}` });
    h.afterwards(() => db.close());
    return (work) =>
      db.transaction("rw", db.notes, db.outbox, async () => work((note) => db.notes.add(note), db.outbox));
  },
};

scripts.set(
  "/connect.js",
  Object.entries(LIBRARIES)
    .map(([library, connect]) => `export const ${library} = ${connect};`)
    .join("\n"),
);

for (const library of Object.keys(LIBRARIES)) {
  inStagingPage(
    `stageCancel commits with a transaction of ${library}, and bad input aborts that`,
    async (h, _, t, library) => {
      const [broker, app] = [await t.openWith(), new t.App()];
      const transact = await (await import("/connect.js"))[library](h, app.source.database, null);
      for (const key of [1, 2]) await broker.enqueue("mail", key, { key });
      await transact(async (save, store) => {
        h.equal(await t.stageCancel(store, "mail", { key: 1 }), undefined);
        await save({ id: 1 });
      });
      h.equal(
        await transact(async (_, store) => {
          await t.stageCancel(store, "mail", { key: 2 });
          await t.stageCancel(store, "mail", {});
        }).catch(() => "aborted"),
        "aborted",
      );
      await t.relayOnce(broker, app.source);
      h.equal(await t.bodiesIn(broker), [2]);
    },
    { argument: library },
  );

  for (const keyPath of [null, "messageId"]) {
    const body = async (h, _, t, { library, keyPath }) => {
      const [broker, app] = [await t.openWith(), new t.App()];
      const transact = await (await import("/connect.js"))[library](h, app.source.database, keyPath);
      const ids = await transact(async (save, store) => {
        const body = { text: "as staged" };
        const staging = t.stage(store, "mail", body, { key: 7, headers: { by: "me" } });
        body.text = "changed";
        const first = await staging;
        await save({ id: 1 });
        return [first, await t.stage(store, "mail", { text: "second" }, { key: 7 })];
      });
      const isAborted = (work) =>
        transact(work).then(
          () => false,
          () => true,
        );
      h.ok(
        await isAborted(async (save, store) => {
          await save({ id: 2 });
          await t.stage(store, "mail", "before a failed write");
          await save({ id: 1 });
        }),
      );
      h.equal(
        await transact(async (save, store) => {
          await save({ id: 3 });
          await t.stage(store, "mail", () => "not cloneable");
        }).catch(({ code }) => code),
        "NotCloneable",
      );
      h.ok(
        await isAborted(async (save, store) => {
          await save({ id: 4 });
          t.stage(store, "mail", "not awaited", { kye: 1 }).catch(() => {});
        }),
      );
      await t.relayOnce(broker, app.source);
      const messages = (await broker.pending("mail").toArray()).map(({ messageId, key, body, headers }) => [
        messageId,
        key,
        body.text,
        headers,
      ]);
      h.equal(messages, [
        [ids[0], "7", "as staged", { by: "me" }],
        [ids[1], "7", "second", {}],
      ]);
      const db = await h.raw(app.source.database);
      h.equal([await h.done(db.transaction("notes").objectStore("notes").getAllKeys()), await app.keys()], [[1], []]);
    };
    inStagingPage(
      `${library}, ${keyPath ? "in-line" : "out-of-line"} keys: a change and its message commit together or not at all`,
      body,
      { argument: { library, keyPath } },
    );
  }
}

for (const library of Object.keys(LIBRARIES)) {
  inStagingPage(
    `${library}: a change does not commit if the application catches the failure of stage`,
    async (h, _, t, library) => {
      const app = new t.App();
      const transact = await (await import("/connect.js"))[library](h, app.source.database, null);
      await transact((_save, store) => t.stage(store, "mail", "has the key 1"));
      h.patch(
        IDBObjectStore.prototype,
        "add",
        (original) =>
          function (value) {
            const way = value.pocketBroker?.body;
            if (way === "throws") throw new DOMException("No.", "DataCloneError");
            if (way === "fails, prevented")
              this.transaction.addEventListener("error", (event) => event.preventDefault());
            return way === undefined ? original.call(this, value) : original.call(this, value, 1);
          },
      );
      for (const [way, expected] of [
        [() => {}, "BrokerError"],
        ["throws", "DataCloneError"],
        ["fails", "ConstraintError"],
        ["fails, prevented", "ConstraintError"],
      ]) {
        let caught;
        const outcome = await transact(async (save, store) => {
          await save({ id: 1 });
          await t.stage(store, "mail", way).catch(({ name }) => {
            caught = name;
          });
        }).then(
          () => "committed",
          () => "aborted",
        );
        const db = await h.raw(app.source.database);
        h.equal(
          [outcome, await h.done(db.transaction("notes").objectStore("notes").count()), caught],
          ["aborted", 0, expected],
          String(way),
        );
      }
      h.equal(
        await transact(async (_save, store) => {
          await t.stage(store, "mail", "fails");
        }).catch(({ name }) => name),
        "ConstraintError",
      );
    },
    { argument: library },
  );
}

inStagingPage(
  "Dexie: a caught failure of stage aborts a transaction that lacks the table, has a failing hook, or is the parent",
  async (h, _, t) => {
    const db = new (await import("/libraries.js")).Dexie(new t.App().source.database);
    db.version(1).stores({ notes: "id", outbox: "++" });
    h.afterwards(() => db.close());
    db.outbox.hook("creating", () => {
      throw new Error("No.");
    });
    for (const [tables, stage] of [
      [["notes"], () => t.stage(db.outbox, "mail")],
      [["notes", "outbox"], (tx) => t.stage(tx.outbox, "mail")],
      [["notes", "outbox"], (tx) => db.constructor.ignoreTransaction(() => t.stage(tx.outbox, "mail"))],
      [["notes", "outbox"], () => db.transaction("rw", db.outbox, () => t.stage(db.outbox, "mail").catch(() => {}))],
    ]) {
      const outcome = await db
        .transaction("rw", tables, async (tx) => {
          await db.notes.add({ id: 1 });
          await stage(tx).catch(() => {});
        })
        .then(
          () => "committed",
          () => "aborted",
        );
      h.equal([outcome, await db.notes.count()], ["aborted", 0], String(stage));
    }
  },
);

inStagingPage("a store may be any object with `add`", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  const id = await app.write((store) =>
    t.stage(
      {
        add(record) {
          store.add(record);
        },
      },
      "mail",
    ),
  );
  await t.relayOnce(broker, app.source);
  h.equal((await broker.pending("mail").first()).messageId, id);
});

inStagingPage(
  "a broker that is opened right after deleteBroker is called is new, and gets no old staged message",
  async (h, pb, t) => {
    const { name, instanceId } = await t.openWith();
    h.afterwards(() => pb.deleteBroker(name));
    await (await t.openOutbox(name)).enqueue("mail");
    const [, broker] = await Promise.all([pb.deleteBroker(name), t.openWith(undefined, {}, name)]);
    await t.relayOnce(broker);
    h.equal([broker.instanceId === instanceId, await broker.count("mail")], [false, 0]);
  },
);

inStagingPage("bad arguments are refused with their name, and nothing is staged", async (h, pb, t) => {
  const broker = await t.openWith();
  const outbox = await t.openOutbox(broker.name);
  h.afterwards(() => pb.deleteBroker(broker.name));
  const errorOf = (promise) =>
    promise.then(
      () => h.ok(false, "it was accepted"),
      (error) => error,
    );
  for (const options of [
    "key",
    { kye: 1 },
    { key: {} },
    { key: Number.NaN },
    { key: "k".repeat(1_025) },
    { replace: true },
    { key: 1, replace: 1 },
    { key: 1, ordered: false },
    { delay: -1 },
    { delay: "5" },
    { delay: Infinity },
    { delay: 1, deliverAt: 1 },
    { deliverAt: new Date(Number.NaN) },
    { timeToLive: -1 },
    { priority: 11 },
    { dedupeId: true },
    { dedupeWindow: -1 },
    { delay: Date.now() + 600_000 },
    { deliverAt: Date.now() / 1_000 + 600 },
    { headers: new Headers() },
    { headers: { parent: undefined } },
    { after: { key: 1 } },
    { after: [1, true] },
    { signal: {} },
  ]) {
    const [own, brokers] = [
      await errorOf(outbox.enqueue("mail", 1, options)),
      await errorOf(broker.enqueue("mail", 1, options)),
    ];
    h.ok(pb.isBrokerError(own, "InvalidArgument"), JSON.stringify(options));
    h.equal(own.details.argument, brokers.details.argument, own.message);
  }
  h.match((await errorOf(outbox.enqueue(5))).message, /^`queue` must be a string/);
  h.equal((await errorOf(outbox.enqueue("mail", () => {}))).code, "NotCloneable");
  h.equal(await errorOf(outbox.enqueue("mail", 1, { signal: AbortSignal.abort("why") })), "why");
  h.equal(await outbox.count(), 0);
  h.equal((await errorOf(t.openOutbox(""))).details.argument, "name");
  h.equal((await errorOf(t.openOutbox("x", { durability: "lax" }))).details.argument, "durability");

  const name = h.name();
  h.forget(name);
  const db = await h.raw(name, 1, (created) => created.createObjectStore("notes", { keyPath: "id" }));
  const { Dexie, openDB } = await import("/libraries.js");
  const [dexie, wrapped] = [new Dexie("never opened"), await openDB(name)];
  dexie.version(1).stores({ notes: "id" });
  for (const store of [undefined, "outbox", db, wrapped])
    h.match((await errorOf(t.stage(store, "mail"))).message, /^`store` must be an object store/);
  wrapped.close();
  for (const store of [db.transaction("notes", "readwrite").objectStore("notes"), dexie.notes])
    h.match((await errorOf(t.stage(store, "mail"))).message, /auto-increment keys, and "notes" has none/);
  const transaction = db.transaction("notes", "readwrite");
  await errorOf(t.stage(transaction, "mail"));
  h.equal(await h.completed(transaction).catch(() => "aborted"), "aborted");
});

inPageAndWorkers(
  "an outbox counts its messages until the broker's relay moves them, and goes with the broker",
  withStaging(async (h, pb, t) => {
    const broker = await t.openWith();
    const outbox = await t.openOutbox(broker.name, { durability: "relaxed" });
    const deliverAt = new Date(Date.now() + 3_600_000);
    const ids = [
      await outbox.enqueue("mail", new Map([[1, 2]]), { key: undefined, signal: new AbortController().signal }),
      await outbox.enqueue("mail", undefined, {
        deliverAt,
        timeToLive: Infinity,
        priority: 9,
        dedupeId: "x",
        dedupeWindow: 1,
        ordered: false,
      }),
    ];
    h.equal(await outbox.count(), 2);
    await t.relayOnce(broker);
    const [first, second] = await broker.pending("mail").toArray();
    h.equal(
      [first.messageId, second.messageId, first.body, second.dueAt, await outbox.count()],
      [...ids, new Map([[1, 2]]), deliverAt, 0],
    );

    await outbox.enqueue("mail", "of the last user");
    await pb.deleteBroker(broker.name);
    h.equal(
      (await indexedDB.databases()).filter(({ name }) => name.includes(broker.name)),
      [],
    );
    h.equal(await Promise.all([outbox.enqueue("mail"), outbox.count()].map((call) => call.catch(({ code }) => code))), [
      "Closed",
      "Closed",
    ]);
  }),
);

inStagingPage(
  "a Blob outlives its staged record, or is refused where IndexedDB can't store it",
  async (h, pb, t, storesBlobs) => {
    const broker = await t.openWith();
    h.afterwards(() => pb.deleteBroker(broker.name));
    const outcome = await (await t.openOutbox(broker.name)).enqueue("mail", new Blob(["pixels"])).then(
      () => "staged",
      ({ code }) => code,
    );
    await t.relayOnce(broker);
    const texts = await Promise.all((await t.bodiesIn(await h.reopen(broker))).map((blob) => blob.text()));
    h.equal([outcome, texts], storesBlobs ? ["staged", ["pixels"]] : ["StorageUnavailable", []]);
  },
  { argument: browserName !== "webkit" },
);

inStagingPage("storage errors of an outbox have codes", async (h, pb, t) => {
  const name = h.name();
  h.afterwards(() => pb.deleteBroker(name));
  const outbox = await t.openOutbox(name);
  for (const [thrown, expected] of [
    ["QuotaExceededError", ["QuotaExceeded", false]],
    ["UnknownError", ["StorageUnavailable", true]],
  ]) {
    const restore = h.patch(IDBObjectStore.prototype, "add", () => () => {
      throw new DOMException("No.", thrown);
    });
    h.equal(await outbox.enqueue("mail").catch(({ code, retryable }) => [code, retryable]), expected);
    restore();
  }
  await new t.App(`pocket-broker:outbox:${name}`).alter(2);
  h.equal(await t.openOutbox(name).catch(({ code }) => code), "VersionTooNew");
});

inFreshPage(
  "staging loads one file, and needs neither randomUUID nor BroadcastChannel",
  async (h) => {
    h.patch(Crypto.prototype, "randomUUID", () => undefined);
    h.patch(globalThis, "BroadcastChannel", () => undefined);
    const { openOutbox, toStoredRequest } = await import("pocket-broker/outbox");
    h.forget("pocket-broker:outbox:plain");
    const outbox = await openOutbox("plain");
    const request = await toStoredRequest(new Request("/api", { method: "POST", body: "text" }));
    const ids = await Promise.all(Array.from({ length: 50 }, () => outbox.enqueue("mail", request)));
    h.equal(
      new Set(ids.filter((id) => /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/.test(id))).size,
      50,
    );
    h.equal(
      performance
        .getEntriesByType("resource")
        .map(({ name }) => new URL(name).pathname)
        .filter((path) => path.startsWith("/pkg/")),
      ["/pkg/dist/outbox.js"],
    );
  },
  { argument: { withoutPackage: true } },
);

for (const [way, leave] of Object.entries({
  "a reload": (page) => page.reload(),
  "a navigation": async ({ page, ready }) => {
    await page.goto(address("/fixtures/away.html"));
    await page.goto(address());
    await ready();
  },
})) {
  withPages(
    `outbox.enqueue in pagehide and visibilitychange survives ${way} wherever a bare put does`,
    1,
    async ([page], context) => {
      const name = await page.step(
        withStaging(async (h, _, t) => {
          const name = h.name();
          const [outbox, bare] = [
            await t.openOutbox(name),
            await h.raw(`${name}-bare`, 1, (created) => created.createObjectStore("rows")),
          ];
          for (const [target, event] of [
            [globalThis, "pagehide"],
            [document, "visibilitychange"],
          ]) {
            target.addEventListener(
              event,
              () => {
                outbox.enqueue("mail", event);
                const transaction = bare.transaction("rows", "readwrite", { durability: "strict" });
                transaction.objectStore("rows").put(event, event);
                transaction.commit();
              },
              { once: true },
            );
          }
          return name;
        }),
      );
      await leave(page);
      const [bare, relayed] = await page.step(
        withStaging(async (h, pb, t, name) => {
          h.forget(`${name}-bare`);
          h.afterwards(() => pb.deleteBroker(name));
          const [db, broker] = [await h.raw(`${name}-bare`), await t.openWith(undefined, {}, name)];
          const bare = await h.done(db.transaction("rows").objectStore("rows").getAll());
          await t.relayOnce(broker);
          return [bare, await t.bodiesIn(broker)];
        }),
        name,
      );
      context.diagnostic(`bare: ${bare}; relayed: ${relayed}`);
      if (bare.length === 0) return context.skip("this browser loses a bare put too");
      assert.deepEqual(
        bare.filter((event) => !relayed.includes(event)),
        [],
      );
    },
  );
}

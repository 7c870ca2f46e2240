/** A staged body that the broker can't store waits alone. */
import { address, withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

// First, because Chromium looks at the quota when storage is first used.
withPages(
  "with a real quota, a video waits alone, shows in another tab, and frees its space when that cancels it",
  2,
  async ([page, other]) => {
    const [session, { origin }] = [await page.page.createCDPSession(), new URL(address())];
    await session.send("Storage.overrideQuotaForOrigin", { origin, quotaSize: 50_000_000 });
    try {
      const name = await page.step(
        withStaging(async (h, _, t) => {
          const [broker, app] = [await t.openWith({ mail: {}, other: {} }), new t.App()];
          Object.assign(h.state, { app });
          await app.stage([new Blob([new Uint8Array(30_000_000)])]);
          await app.stage(["note"], "other");
          await h.rejects(t.relayOnce(broker, app.source), { code: "QuotaExceeded" });
          h.equal(h.bodies(await broker.receive("other", { top: Infinity })), ["note"]);
          return broker.name;
        }),
      );
      await other.step(async (h, _, name) => {
        const broker = await h.open({}, name);
        const { body, lastError, messageId } = await broker.pending("mail").first();
        h.match(lastError, /^QuotaExceeded/);
        h.equal([body.size, await broker.cancel("mail", { messageId })], [30_000_000, 1]);
      }, name);
      await page.step(async (h) => h.equal(await h.state.app.keys(), []));
    } finally {
      await session.send("Storage.overrideQuotaForOrigin", { origin });
    }
  },
  { only: "chromium" },
);

/** @type {(h: object, t: object, options?: object) => Promise<object>} Runs in the page. The broker can store no large body until `makeRoom`. */
const setUp = async (h, t, options) => {
  const [broker, app] = [await t.openWith({ mail: {}, json: { body: "json" } }, options), new t.App()];
  h.collect(broker, "message-failed");
  const fault = { error: new DOMException("Full.", "QuotaExceededError") };
  const makeRoom = h.patch(
    IDBObjectStore.prototype,
    "put",
    (original) =>
      function (...given) {
        if (this.name === "bodies") throw fault.error;
        return original.apply(this, given);
      },
  );
  const relay = () =>
    t.relayOnce(broker, app.source).then(
      () => "idle",
      ({ code }) => code,
    );
  const handle = async () => {
    const handled = [];
    await broker.drain("mail", ([{ body }]) => {
      handled.push(body.trim());
    });
    return handled;
  };
  return {
    broker,
    app,
    fault,
    makeRoom,
    relay,
    handle,
    errors: h.collect(broker, "critical-error"),
    video: "video".padEnd(100_000),
  };
};

/** @type {(title: string, body: Function) => void} */
const check = (title, body) =>
  inStagingPage(title, `(h, pb, t) => (${body})(h, (options) => (${setUp})(h, t, options), pb, t)`);

check(
  "only its key and its dependents wait for it, and the poll sends it once when there is room",
  async (h, open, pb, t) => {
    const { broker, app, video, makeRoom, handle, errors } = await open({ codec: t.freezingCodec().codec });
    let rows;
    h.afterwards(
      pb
        .watch(broker, (views) => views.pending("mail").toArray())
        .subscribe((list) => {
          rows = list;
        }),
    );
    const [id] = await app.stage([video, "next"], "mail", { key: 1 });
    await app.stage(["child"], "mail", { key: 2, after: 1 });
    await app.stage(["note"], "mail", { key: 3 });
    const relay = broker.relay(app.source);
    await h.rejects(relay.idle(), { code: "QuotaExceeded" });
    h.equal(await handle(), ["note"]);
    await h.until(() => rows?.length === 3 && rows[0].lastError?.startsWith("QuotaExceeded"));
    h.equal(
      [rows.map(({ blockedBy }) => blockedBy), rows[0].body === video, (await t.bodiesIn(broker))[0] === video],
      [[null, id, id], true, true],
    );
    const timers = h.stopTimers();
    await h.rejects(relay.idle(), { code: "QuotaExceeded" });
    makeRoom();
    await timers.advanceUntil(
      async () => (await app.keys()).length === 0 && rows.every(({ lastError }) => lastError === null),
      "the retry",
    );
    h.equal([await handle(), errors.length], [["video", "next", "child"], 1]);
  },
);

check("cancel, replace and stageCancel remove it for good", async (h, open) => {
  const { broker, app, video, relay, handle } = await open();
  for (const [remove, left] of [
    [() => broker.cancel("mail", { key: 1 }), []],
    [() => app.cancel(1), []],
    [() => broker.enqueue("mail", "new", { key: 1, replace: true }), ["new"]],
    [() => app.stage(["new"], "mail", { key: 1, replace: true }), ["new"]],
  ]) {
    await app.stage([video], "mail", { key: 1 });
    h.equal(await relay(), "QuotaExceeded");
    await remove();
    h.equal([await relay(), await app.keys(), await handle(), await broker.count("error")], ["idle", [], left, 0]);
  }
});

check("it keeps its options, and an invalid one fails when there is room", async (h, open) => {
  const pass = h.stopClock();
  const { broker, app, video, makeRoom, relay, handle } = await open();
  for (const options of [
    { key: 1, delay: 60_000 },
    { key: 2, timeToLive: 1_000 },
    { ordered: false, dedupeId: 1 },
    { dedupeId: 1 },
  ])
    await app.stage([video], "mail", options);
  await app.stage([[video, new Date(0)]], "json");
  await app.stage([video], "male");
  await app.stage(Array(20).fill("note"), "mail", { ordered: false });
  h.equal([await relay(), (await handle()).length], ["QuotaExceeded", 20]);
  pass(2_000);
  makeRoom();
  h.equal([await relay(), await app.keys(), await handle()], ["idle", [], ["video"]]);
  pass(60_000);
  await broker.poll();
  h.equal(
    [await handle(), (await broker.failed().toArray()).map(({ failedQueue }) => failedQueue).sort()],
    [["video"], ["json", "mail", "male"]],
  );
});

check("a body that the browser can't copy waits alone too, and fails if its record is deleted", async (h, open) => {
  const { broker, app, video, fault, relay, handle } = await open();
  fault.error = new DOMException("Failed to write blobs (InvalidBlob)", "DataError");
  await app.stage([video, "next"], "mail", { key: 1 });
  await app.stage(["note"]);
  h.equal([await relay(), await handle()], ["StorageUnavailable", ["note"]]);
  await app.alter();
  h.equal([await relay(), await handle()], ["idle", []]);
  h.match((await broker.pending("mail", { key: 1 }).first()).lastError, /no longer there/);
});

check("a sync event sends the rest and fails, unless that has made room", async (h, open, pb) => {
  const [{ handleSync }, { broker, app, video, makeRoom }] = [
    await import("pocket-broker/service-worker"),
    await open(),
  ];
  const handled = [];
  const mail = ([{ body }]) => {
    if (handled.push(body.trim()) === 2) makeRoom();
  };
  h.afterwards(handleSync(() => pb.openBroker(broker.name), { relay: app.source, queues: { mail } }));
  const sync = () =>
    new Promise((waitUntil) => dispatchEvent(Object.assign(new Event("sync"), { tag: "pocket-broker", waitUntil })));
  await app.stage([video], "mail", { key: 1 });
  await app.stage(["note"]);
  await h.rejects(sync(), { code: "QuotaExceeded" });
  await app.stage(["frees space"]);
  await sync();
  h.equal(handled, ["note", "frees space", "video"]);
});

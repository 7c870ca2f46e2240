/** Cancels and staged records: `stageCancel`, and dependents that are still staged when their parent is cancelled. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { scripts, withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";
import { bundle } from "../../support/example.mjs";
import { ROOT } from "../../support/paths.mjs";

inStagingPage(
  "a child is held if it was staged before its parent was cancelled, even within one millisecond or with a test clock",
  async (h, pb, t) => {
    h.stopClock();
    const { testClock } = await import("pocket-broker/testing");
    const fail = (broker) =>
      broker.drain(
        "parents",
        () => {
          throw new pb.UnrecoverableError("refused");
        },
        { recoverability: { finally: "error-queue" } },
      );
    const cases = [
      ["failed", (broker) => broker.cancel("parents", { key: 1 })],
      ["failed", (broker) => broker.cancel("parents", {}), { delay: 1_000 }],
      ["failed", (broker, messageId) => broker.cancel("parents", { messageId })],
      ["failed", (broker, messageId) => fail(broker).then(() => broker.discardFailed({ messageId }))],
      ["failed", (broker) => fail(broker).then(() => broker.receive("error"))],
      ["ready", (broker) => broker.enqueue("parents", "new", { key: 1, replace: true })],
      ["ready", (broker) => broker.receive("parents").then(() => broker.cancel("parents", { key: 1 }))],
    ];
    for (const [index, [state, end, options]] of cases.entries()) {
      const [broker, app] = [
        await t.openWith({ mail: {}, parents: {} }, index % 2 ? { clock: testClock(5_000) } : {}),
        new t.App(),
      ];
      h.collect(broker, "message-failed");
      const [parent, after] = [
        await broker.enqueue("parents", "parent", { key: 1, ...options }),
        { queue: "parents", key: 1 },
      ];
      await broker.enqueue("mail", "replaced", { key: "heir", after });
      await app.stage(["before"], "mail", { key: "before", after });
      await app.stage(["heir"], "mail", { key: "heir", replace: true });
      await end(broker, parent);
      await app.stage(["after"], "mail", { key: "after", after });
      await t.relayOnce(broker, app.source);
      const rows = await broker.pending("mail").toArray();
      h.equal(
        rows.map((row) => row.state),
        [state, state, "ready"],
        String(end),
      );
      if (state === "failed") h.match(rows[0].lastError, /^DependencyCancelled/);
    }
  },
);

inStagingPage("a staged cancel runs once, although the relay dies before its delete", async (h, _, t) => {
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage(["old"], "mail", { key: 1, delay: 60_000 });
  await app.cancel(1);
  await app.cancel(1, "male");
  const restore = t.failDeletes();
  await h.rejects(t.relayOnce(broker, app.source), { code: "StorageUnavailable" });
  restore();
  await broker.enqueue("mail", "new", { key: 1 });
  await t.relayOnce(broker, app.source);
  h.equal(
    [h.bodies(await broker.pending("mail").toArray()), await broker.count("error"), await app.keys()],
    [["new"], 1, []],
  );
});

inStagingPage(
  "a staged cancel also covers a message that has failed because its queue was not defined",
  async (h, _, t) => {
    const [broker, app] = [await t.openWith(), new t.App()];
    h.collect(broker, "message-failed");
    await app.stage(["cancelled"], "later", { key: 1 });
    await app.cancel(1, "later");
    await t.relayOnce(broker, app.source);
    h.equal(await broker.failed().toArray(), []);
  },
);

inStagingPage("stageCancel refuses anything but a store, a queue and a key", async (h, _, t) => {
  const store = {
    add() {
      throw new Error("Nothing may be written.");
    },
  };
  const filters = [
    undefined,
    null,
    "a",
    {},
    { key: null },
    { key: NaN },
    { key: "x".repeat(1_025) },
    { key: 1, messageId: undefined },
    { key: 1, state: "failed" },
  ];
  for (const given of [
    [null, "mail", { key: 1 }],
    [store, "", { key: 1 }],
    ...filters.map((filter) => [store, "mail", filter]),
  ]) {
    h.equal(await t.stageCancel(...given).catch(({ code }) => code), "InvalidArgument");
  }
});

inStagingPage(
  "a saved cancel of format 3 acts at its place",
  async (h, pb, t, saved) => {
    const [broker, app] = [
      await t.openWith(),
      new t.App(await (await import("/fixtures/database.mjs")).restore(pb.decodeBody(saved).database)),
    ];
    h.collect(broker, "message-failed");
    await t.relayOnce(broker, app.source);
    h.equal(
      (await broker.pending("mail").toArray()).map(({ body, state }) => [body, state]),
      [
        ["child", "failed"],
        ["later", "ready"],
      ],
    );
  },
  {
    argument: JSON.parse(gunzipSync(readFileSync(new URL("../../fixtures/schemas/staged-3.json.gz", import.meta.url)))),
  },
);

/** A release from before staged format 3. */
const RELEASE = "60f9f05d08bd8b2990428ee86dab044cdfd94a72";
const sources = spawnSync("git", ["archive", RELEASE, "pkg/src"], { cwd: ROOT, maxBuffer: 1 << 26 });

withPages(
  "the released relay leaves a cancel staged, with the records behind it",
  1,
  async ([page]) => {
    const folder = mkdtempSync(join(tmpdir(), "released-relay-"));
    try {
      execFileSync("tar", ["-x", "-C", folder], { input: sources.stdout });
      scripts.set(
        "/released-relay.js",
        await bundle(`export { Passes } from ${JSON.stringify(join(folder, "pkg/src/features/relay/pass.ts"))};`),
      );
    } finally {
      rmSync(folder, { recursive: true });
    }
    await page.run(
      withStaging(async (h, _, t) => {
        const [{ Passes }, app] = [await import("/released-relay.js"), new t.App()];
        await app.cancel(1);
        await app.stage(["later"]);
        // It has no broker, so any attempt to commit would fail with another error.
        h.equal(
          [await new Passes({}, app.source).run().catch(({ code }) => code), await app.keys()],
          ["VersionTooNew", [1, 2]],
        );
      }),
    );
  },
  { skip: sources.status !== 0 && "needs the git history" },
);

inStagingPage("cancel counts what was staged before it, and leaves what is staged while it runs", async (h, pb, t) => {
  const [broker, app] = [await t.openWith({ mail: { keepOutcomes: 60_000 }, other: {} }), new t.App()];
  const outbox = await t.openOutbox(broker.name);
  h.afterwards(() => pb.deleteBroker(broker.name));
  await broker.relay(app.source).stop();
  await broker.enqueue("mail", "queued", { key: 1 });
  const id = await outbox.enqueue("mail", "in the outbox", { key: 1 });
  await app.stage(Array(100).fill("staged"), "mail", { key: 1 });
  const [single] = await app.stage(["single", "kept"], "mail", { key: 2 });
  await app.stage(["of another queue"], "other", { key: 1 });
  h.equal(await broker.cancel("mail", { key: 1, state: "failed" }), 0);
  await app.stage(["latest"], "mail", { key: 1 });
  const cancelled = broker.cancel("mail", { key: 1 });
  await outbox.enqueue("mail", "later", { key: 1 });
  h.equal([await cancelled, await broker.cancel("mail", { messageId: single })], [103, 1]);
  h.equal((await broker.outcome("mail", id)).state, "cancelled");
  h.equal([await t.bodiesIn(broker), await t.bodiesIn(broker, "other")], [["kept", "later"], ["of another queue"]]);
});

inStagingPage("a relay that starts later drops what was staged before a cancel, and nothing else", async (h, _, t) => {
  h.stopClock();
  for (const [filterOf, left] of [
    [() => ({ key: 1 }), ["other", "after"]],
    [(messageId) => ({ messageId }), ["second", "other", "after"]],
    [(messageId) => ({ messageId, key: 2 }), ["first", "second", "other", "after"]],
    [() => ({}), ["after"]],
  ]) {
    const [broker, app] = [await t.openWith({ mail: {}, children: {} }), new t.App()];
    h.collect(broker, "message-failed");
    const [first] = await app.stage(["first", "second"], "mail", { key: 1 });
    await app.stage(["other"], "mail", { key: 2 });
    await app.stage(["child"], "children", { after: { queue: "mail", key: 2 } });
    await broker.cancel("mail", filterOf(first));
    await app.stage(["after"], "mail", { key: 1 });
    const next = await h.reopen(broker);
    await t.relayOnce(next, app.source);
    h.equal([await t.bodiesIn(next), await app.keys()], [left, []], String(filterOf));
    h.equal((await next.pending("children").first()).state, left.includes("other") ? "ready" : "failed");
  }
});

withPages("a cancel spares what another tab stages after it in the same millisecond", 2, async ([one, other]) => {
  const now = Date.now();
  const cancel = withStaging(async (h, _, t, now) => {
    h.patch(Date, "now", () => () => now);
    h.state.broker = await t.openWith();
    await h.state.broker.cancel("mail", { key: 1 });
  });
  const stage = withStaging(async (h, _, t, now) => {
    h.patch(Date, "now", () => () => now);
    const app = new t.App();
    await app.stage(["later"], "mail", { key: 1 });
    return app.source;
  });
  await one.step(cancel, now);
  await one.run(
    withStaging(async (h, _, t, source) => {
      await t.relayOnce(h.state.broker, source);
      h.equal(await t.bodiesIn(h.state.broker), ["later"]);
    }),
    await other.step(stage, now),
  );
});

/** Dependencies and outcomes as broker format 3 and staged format 2 stored them. fixtures/schemas/write-related.mjs says what is in the fixtures. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { inPage } from "../../fixtures/harness.mjs";

/** @type {(h: object, pb: object, saved: unknown) => Promise<object>} Runs in the page. Restores the database, and gives the helpers for it. */
const setUp = async (h, pb, saved) => {
  const { HOUR, START, newClock } = await import("/fixtures/notes.mjs");
  const { database, ids } = pb.decodeBody(saved);
  const [name, clock] = [await (await import("/fixtures/database.mjs")).restore(database), newClock()];
  const nameOf = (id) => Object.keys(ids).find((body) => ids[body] === id);
  const list = async (broker, queue, filter) =>
    (await broker.pending(queue, filter).toArray())
      .map(
        ({ body, state, blockedBy }) =>
          `${body}: ${state === "ready" && blockedBy ? `waits for ${nameOf(blockedBy)}` : state}`,
      )
      .sort();
  async function handle(broker) {
    const handled = [];
    for (const queue of ["notes", "other"])
      await broker.drain(queue, ([{ body }]) => {
        handled.push(body);
      });
    return handled;
  }
  return { HOUR, START, ids, name, clock, nameOf, list, handle, open: () => h.open({ clock }, name) };
};

/** @type {(file: string) => (title: string, body: Function) => void} */
const withSaved = (file) => (title, body) =>
  inPage(title, `async (h, pb, saved) => (${body})(h, await (${setUp})(h, pb, saved))`, {
    argument: JSON.parse(gunzipSync(readFileSync(new URL(`../../fixtures/schemas/${file}`, import.meta.url)))),
  });
const withBroker = withSaved("3-related.json.gz");

withBroker("saved outcomes of every kind are listed, and found by key and by id", async (h, t) => {
  const broker = await t.open();
  const outcomes = await broker.outcomes("notes").toArray();
  const detailOf = ({ result, error, mayBeApplied, by }) =>
    result ?? error?.match(/^\w+/)[0] ?? mayBeApplied ?? t.nameOf(by);
  h.equal(
    Object.fromEntries(outcomes.map((outcome) => [t.nameOf(outcome.messageId), [outcome.state, detailOf(outcome)]])),
    {
      replaced: ["replaced", "done"],
      done: ["done", new Map([["id", 41]])],
      "done large": ["done", "large".padEnd(66_000)],
      "failed dependent": ["failed", "refused"],
      failed: ["failed", "refused"],
      held: ["failed", "refused"],
      attempted: ["cancelled", true],
      cancelled: ["cancelled", false],
      "after cancelled": ["failed", "DependencyCancelled"],
    },
  );
  h.equal(await broker.outcomes("notes", { key: "done" }).toArray(), outcomes.slice(0, 2));
  for (const outcome of outcomes)
    h.equal(await broker.outcome("notes", outcome.messageId), { ...outcome, at: new Date(t.START) });
});

withBroker("saved dependents run when their parents are done, and not before", async (h, t) => {
  const broker = await t.open();
  h.equal((await t.handle(broker)).sort(), ["after ready", "ready", "released"]);
  await t.clock.advance(10 * t.HOUR);
  h.equal((await t.handle(broker)).sort(), ["after delayed", "after retrying", "delayed", "retrying"]);
  h.equal(await t.list(broker, "notes"), [
    "after cancelled: failed",
    "after failed: waits for failed",
    "after held: waits for held",
    "behind: waits for after held",
    "delayed dependent: waits for held",
    "delayed orphan: failed",
    "failed dependent: failed",
    "failed: failed",
    "grandchild: waits for after failed",
    "held: failed",
    "keyless: waits for held",
    "unordered: waits for held",
  ]);
  for (const [key, expected] of Object.entries({
    "delayed orphan": [],
    "after cancelled": ["after cancelled"],
    "failed dependent": ["failed dependent"],
    failed: ["after failed", "failed", "grandchild"],
    held: ["after held", "behind", "delayed dependent", "delayed orphan", "elsewhere", "held", "keyless", "unordered"],
  })) {
    h.equal([await broker.retryNow("notes", { key }), (await t.handle(broker)).sort()], [1, expected], key);
  }
  await t.clock.advance(200 * t.HOUR);
  h.equal(
    [await t.list(broker, "notes"), await t.list(broker, "other"), await broker.outcomes("notes").toArray()],
    [[], [], []],
  );
});

withBroker(
  "a saved time to live runs from the release, and a saved outcome stays while a dependent is pending",
  async (h, t) => {
    const broker = await t.open();
    const expired = async () =>
      h.bodies((await broker.failed().toArray()).filter(({ exceptionType }) => exceptionType === "Expired"));
    await t.clock.advance(200 * t.HOUR);
    h.equal(await expired(), ["released"]);
    const isKept = async (body) => (await broker.outcomes("notes", { messageId: t.ids[body] }).first()) !== undefined;
    h.equal([await isKept("done"), await isKept("done large")], [true, false]);
    await broker.receive("notes", {
      conversation: (await broker.select("notes", { key: "ready" }).first()).conversationHandle,
    });
    await t.clock.advance(2 * t.HOUR);
    h.equal(await expired(), ["released", "after ready"]);
  },
);

withBroker("saved dependents follow a replacement, and go on hold after a cancel", async (h, t) => {
  const broker = await t.open();
  for (const key of ["failed", "held", "retrying", "delayed", "ready"]) {
    const dependent = () => t.list(broker, "notes", { messageId: t.ids[`after ${key}`] });
    t.ids.new = await broker.enqueue("notes", "new", { key, replace: true });
    h.equal(await dependent(), [`after ${key}: waits for new`]);
    await broker.cancel("notes", { key });
    h.equal(await dependent(), [`after ${key}: failed`]);
  }
});

withSaved("3-overdue.json.gz")(
  "a saved dependent that was released after its due time has its whole time to live",
  async (h, t) => {
    const broker = await t.open();
    for (const state of ["ready", "failed"]) {
      await t.clock.advance(0.6 * t.HOUR);
      h.equal(await t.list(broker, "notes"), [`overdue: ${state}`]);
    }
  },
);

withSaved("staged-2.json.gz")(
  "staged records of format 2 are relayed, and wait for the records that were staged before them",
  async (h, t) => {
    const { App, openWith, relayOnce } = await import("/fixtures/staging.mjs");
    h.stopClock(t.START);
    const [broker, app] = [await openWith({ notes: {}, other: {} }), new App(t.name)];
    await relayOnce(broker, app.source);
    h.equal(
      [await t.list(broker, "notes"), await t.list(broker, "other")],
      [["child: waits for parent", "later: delayed", "parent: ready"], ["grandchild: waits for child"]],
    );
    h.equal([await t.handle(broker), await app.keys()], [["parent", "child", "grandchild"], []]);
  },
);

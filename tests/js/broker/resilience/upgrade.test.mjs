/** Pending messages in databases that builds of formats 1 and 2 wrote. fixtures/schemas/write-1-pending.mjs says what is in them; 60f9f05 made the same calls for format 2. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { inPage } from "../../fixtures/harness.mjs";

const savedIn = (format) =>
  JSON.parse(gunzipSync(readFileSync(new URL(`../../fixtures/schemas/${format}-pending.json.gz`, import.meta.url))));

/** The pending messages of "notes", as [body, key, state]. */
const PENDING = [
  ...["a", null].flatMap((key) =>
    ["failed", "failed large", "retrying", "ready", "ready large", "delayed"].map((text) => [
      `${key ?? "plain"} ${text}`,
      key,
      text.split(" ")[0],
    ]),
  ),
  ["a urgent", "a", "ready"],
  ["a delayed large", "a", "delayed"],
  ["a delayed too", "a", "delayed"],
  ["b postponed", "b", "retrying"],
  ["c failed", "c", "failed"],
  ["d delayed", "d", "delayed"],
  ["7 ready", "7", "ready"],
  ["unordered failed", null, "failed"],
  ["unordered ready", null, "ready"],
].sort();

/** Runs in the page. Restores the database, and gives the helpers for it. */
async function setUp(h, pb, { saved, all, isRefused }) {
  const [notes, { dump, refuseUpgrades, restore }] = await Promise.all([
    import("/fixtures/notes.mjs"),
    import("/fixtures/database.mjs"),
  ]);
  const { database, ids } = pb.decodeBody(saved);
  const [name, clock] = [await restore(database), notes.newClock()];
  if (isRefused) refuseUpgrades();
  const open = () => h.open({ clock }, name);
  const list = async (broker, filter) =>
    (await broker.pending("notes", filter).toArray()).map(({ body, key, state }) => [body.trim(), key, state]).sort();
  /** Lets every wait end, and checks what is handled then, what is retained, and that the other queue is untouched. */
  async function expectHandled(broker, rows) {
    // A message that moved to the error queue left a retained copy, which goes when the message is cancelled.
    const retained = h.bodies(await broker.select("notes", { status: 0 }).toArray()).map((body) => body.trim());
    const failed = rows.map(([body]) => body).filter((body) => body.includes("failed"));
    h.equal(retained.sort(), ["a done", "a done too", "plain done", "plain done too", ...failed].sort());
    h.equal(h.bodies(await broker.pending("other", { key: "a" }).toArray()), ["other failed", "other delayed"]);
    await clock.advance(10 * notes.HOUR);
    const handled = (await notes.handleAll(broker)).map((body) => body.trim());
    h.equal(
      handled.toSorted(),
      rows
        .filter(([, , state]) => state !== "failed")
        .map(([body]) => body)
        .sort(),
    );
    h.equal(
      await list(broker),
      rows.filter(([, , state]) => state === "failed"),
    );
    return handled;
  }
  return {
    all,
    ids,
    name,
    clock,
    notes,
    database,
    dump,
    open,
    list,
    expectHandled,
    of: (key) => all.filter((row) => row[1] === key),
  };
}

function withOldDatabase(title, body) {
  for (const format of [1, 2]) {
    for (const isRefused of [false, true]) {
      inPage(
        `${title} (format ${format}${isRefused ? ", no room for an upgrade" : ""})`,
        `async (h, pb, given) => (${body})(h, pb, await (${setUp})(h, pb, given))`,
        { argument: { saved: savedIn(format), all: PENDING, isRefused } },
      );
    }
  }
}

withOldDatabase("its messages are listed, by key and by id, also when two brokers open it at once", async (h, _, t) => {
  const [broker, second] = await Promise.all([t.open(), t.open()]);
  h.equal([await t.list(broker), await t.list(second)], [t.all, t.all]);
  for (const key of ["a", "b", "c", "d", 7]) h.equal(await t.list(broker, { key }), t.of(String(key)), `key ${key}`);
  for (const row of t.all) h.equal(await t.list(broker, { messageId: t.ids[row[0]] }), [row]);
  h.equal(
    (await broker.failed({ key: "a" }).toArray()).map(({ key, failedQueue }) => `${key} ${failedQueue}`),
    ["a notes", "a notes", "a other"],
  );
  await second.close();
  await t.expectHandled(broker, t.all);
});

withOldDatabase("its messages can be cancelled and replaced by key", async (h, _, t) => {
  const first = await t.open();
  for (const key of ["b", "c", "d", "7"]) h.equal(await first.cancel("notes", { key }), 1, `key ${key}`);
  await first.enqueue("notes", "a new", { key: "a", replace: true });
  await first.close();
  await t.expectHandled(await t.open(), [["a new", "a", "ready"], ...t.of(null)]);
});

withOldDatabase("its messages can be cancelled by id, in the middle of a batch too", async (h, _, t) => {
  const broker = await t.open();
  const isCancelled = ([body]) => /(ready|failed|retrying|delayed large|plain delayed)$/.test(body);
  for (const [body] of t.all.filter(isCancelled))
    h.equal(await broker.cancel("notes", { messageId: t.ids[body] }), 1, body);
  h.equal(await broker.cancel("notes", { messageId: t.ids["a done"] }), 0);
  await t.expectHandled(
    broker,
    t.all.filter((row) => !isCancelled(row)),
  );
});

withOldDatabase("all its messages can be cancelled at once", async (h, _, t) => {
  const broker = await t.open();
  h.equal(await broker.cancel("notes", {}), t.all.length);
  await t.expectHandled(broker, []);
});

withOldDatabase("its messages can be retried by key, by id and all at once, and keep their order", async (h, _, t) => {
  const broker = await t.open();
  const retry = (filter) => broker.retryNow("notes", filter);
  h.equal([await retry({ key: "a" }), await retry({ key: "b" }), await retry({ key: "d" })], [3, 1, 0]);
  for (const body of ["plain retrying", "plain failed"]) h.equal(await retry({ messageId: t.ids[body] }), 1, body);
  h.equal(await retry(), 3);
  const retried = t.all.map(([body, key, state]) => [body, key, state === "delayed" ? state : "ready"]);
  h.equal(await t.list(broker), retried);
  const handled = await t.expectHandled(broker, retried);
  const order = [
    "urgent",
    "failed",
    "failed large",
    "retrying",
    "ready",
    "ready large",
    "delayed",
    "delayed large",
    "delayed too",
  ];
  h.equal(
    handled.filter((body) => body.startsWith("a ")),
    order.map((body) => `a ${body}`),
  );
});

withOldDatabase("its messages can be waited for in every state, and get outcomes", async (h, _, t) => {
  const broker = await t.open();
  await broker.alterQueue("notes", { keepOutcomes: Infinity });
  const keys = ["a", "b", "c", "d", "7"];
  for (const after of keys)
    await broker.enqueue("notes", `after ${after}`, { key: `after ${after}`, after, priority: 10 });
  const handled = [];
  for (const step of [() => {}, () => t.clock.advance(10 * t.notes.HOUR), () => broker.retryNow("notes")]) {
    await step();
    await broker.drain("notes", ([{ body }]) => handled.push(body.trim()), { top: 1 });
  }
  for (const [body, key] of t.all) {
    if (key !== null)
      h.ok(handled.indexOf(body) < handled.indexOf(`after ${key}`), `${body} comes before its dependent in ${handled}`);
    const { state, result } = await broker.outcome("notes", t.ids[body]);
    h.equal([state, handled[result - 1]], ["done", body]);
  }
  h.equal([handled.length, await t.list(broker)], [t.all.length + keys.length, []]);
});

withOldDatabase("the build that wrote it can't open it afterwards, and leaves it unchanged", async (h, pb, t) => {
  await (await t.open()).close();
  const upgraded = await t.dump(t.name);
  h.equal(upgraded.version, 9);
  // Such a build asks for its own version.
  h.patch(
    IDBFactory.prototype,
    "open",
    (original) =>
      function (name, version) {
        return original.call(this, name, version && t.database.version);
      },
  );
  await h.rejects(pb.openBroker(t.name), { code: "VersionTooNew" });
  h.equal(await t.dump(t.name), upgraded);
});

/** A stored Blob reads as it was written, whatever was rolled back before it. Chromium's SQLite store confuses the two. */
import { browserName, inPage } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";
import { store } from "../../support/stores.mjs";

inPage(
  "Chromium uses the store that the run has asked for",
  async (h, _, store) => {
    const name = h.name();
    h.forget(name);
    const db = await h.raw(name, 1, (created) => ["a", "b"].map((each) => created.createObjectStore(each)));
    const [first, second] = ["a", "b"].map((each) => db.transaction(each, "readwrite").objectStore(each));
    const other = second.count();
    for (let round = 0; round < 50; round += 1) await h.done(first.count());
    // Only LevelDB runs two writers of one database at once.
    h.equal(other.readyState === "done" ? "leveldb" : "sqlite", store);
  },
  { argument: store, skip: browserName !== "chromium" },
);

inPage("the first Blobs of a broker reach its handler whole", async (h) => {
  const broker = await h.openShop();
  for (const text of ["one", "two"]) await broker.enqueue("kitchen", new Blob([text]), { key: "a" });
  const texts = [];
  await broker.drain("kitchen", async (messages) => {
    for (const { body } of messages) texts.push(await body.text());
  });
  h.equal(texts, ["one", "two"]);
});

inPage(
  "the Blob after an empty File that a failed commit has written and read is whole",
  async (h) => {
    // In Chromium each Blob is copied first, and its call would not share a commit with the next.
    h.patch(navigator, "userAgent", (agent) => agent.replace("Chrome/", "Chrome "));
    const broker = await h.openShop({ kitchen: { retention: { maxRows: 1 } } });
    await broker.enqueue("counter", new Blob(["first"]));
    // A form has such a File for each file input that is left empty.
    for (const body of [new File([], ""), { text: "x".repeat(70_000), photo: new File([], "") }]) {
      const restore = h.patch(
        IDBTransaction.prototype,
        "commit",
        (commit) =>
          function () {
            return this.mode === "readwrite" ? this.abort() : commit.call(this);
          },
      );
      const calls = [broker.enqueue("kitchen", body), broker.receive("kitchen")];
      await Promise.all(calls.map((call) => h.rejects(call, { code: "StorageLost" })));
      restore();
      await broker.enqueue("kitchen", new Blob(["next"]));
      h.equal(
        await Promise.all((await broker.receive("kitchen", { top: Infinity })).map((message) => message.body.text())),
        ["next"],
      );
    }
  },
  { skip: browserName === "webkit" && "its two calls do not share a commit there" },
);

inPage("Blobs that one commit enqueues and receives are whole, and so are their retained copies", async (h) => {
  // In Chromium each Blob is copied first, and its call would not share a commit with the next.
  h.patch(navigator, "userAgent", (agent) => agent.replace("Chrome/", "Chrome "));
  const broker = await h.openShop({ counter: { retention: { maxRows: 10 } }, kitchen: { retention: true } });
  const dialog = await h.dialog(broker);
  await broker.enqueue("counter", new Blob(["first"]));
  const sent = ["", "small", "large".repeat(20_000)];
  const textsOf = (rows) => Promise.all(rows.map(({ body }) => body.text()));
  const sends = sent.map((text) => dialog.send("Order", new Blob([text])));
  const [received] = await Promise.all([broker.receive("kitchen", { top: Infinity }), ...sends]);
  h.equal(await textsOf(received), sent);
  const again = await h.reopen(broker);
  h.equal(await textsOf(await again.select("kitchen").toArray()), sent);
  h.equal(await textsOf(await again.select("counter", { status: 3 }).toArray()), sent);
});

inPage(
  "a photo of 2 MB that the engine sends for offline.fetch arrives whole",
  withFetch(async (h, f) => {
    const photo = "0123456789".repeat(200_000);
    const { offline, direct, next } = f.open();
    await direct(new Blob([photo]), 503, { "Retry-After": "600" });
    const broker = await offline.broker();
    await h.until(() => broker.count("requests"), "the hand-over");
    await offline.retry();
    const { body, answer } = await next();
    answer(201);
    h.equal([body === photo, await offline.flush()], [true, 0]);
  }),
);

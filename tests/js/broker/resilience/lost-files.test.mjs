/** On LevelDB, Chromium keeps a value above 64 KiB in a file of its own. These tests delete or empty such files in the browser's profile. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { browserName, launchWith, withPages } from "../../fixtures/harness.mjs";
import { withStaging } from "../../fixtures/staging-tests.mjs";

const profile = mkdtempSync(join(tmpdir(), "pocket-broker-lost-files-"));
process.once("exit", () => rmSync(profile, { recursive: true, force: true }));
if (browserName === "chromium") launchWith({ userDataDir: profile, store: "leveldb" });

/** Runs in the page. `large` makes a body that Chromium can't compress, and `names` shortens such bodies again. */
function prepare(h) {
  const noise = (length) => crypto.getRandomValues(new Uint8Array(length));
  h.state.tag = crypto.randomUUID();
  h.state.large = (name, parts = 3) => ({ name, noise: Array.from({ length: parts }, () => noise(30_000)) });
  h.state.doomed = (parts) => ({ ...h.state.large("doomed", parts), tag: new TextEncoder().encode(h.state.tag) });
  // Not a large body, but with these headers its run is above 64 KiB.
  h.state.doomedRun = () => [
    { ...h.state.doomed(2), more: noise(3_000) },
    { noise: Array.from({ length: 200 }, () => crypto.randomUUID()).join("") },
  ];
  h.state.names = (messages) => messages.map(({ body }) => body?.name ?? body);
  h.state.reasons = async (broker) =>
    (await broker.pending("mail").toArray())
      .filter(({ state }) => state === "failed")
      .map(({ lastError }) => lastError);
  return h.state.tag;
}

/** A test in which `store` makes `count` files with a doomed body. `check` gets the page and those files. */
function withFiles(title, count, store, check) {
  withPages(
    title,
    1,
    async ([page]) => {
      const tag = await page.step(prepare);
      await page.step(withStaging(store));
      const folder = join(profile, "Default/IndexedDB");
      const files = readdirSync(folder, { recursive: true })
        .filter((path) => path.includes(".blob/"))
        .map((path) => join(folder, path))
        .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile() && readFileSync(path).includes(tag));
      assert.equal(files.length, count);
      await check({ step: (body) => page.step(withStaging(body)) }, files);
    },
    { only: "chromium" },
  );
}

const afterLoss = (title, count, store, check) =>
  withFiles(title, count, store, (page, files) => {
    for (const file of files) rmSync(file);
    return page.step(check);
  });

const fillKeys = async (h, _, t) => {
  const broker = await t.openWith();
  await broker.enqueue("mail", h.state.doomed(), { key: "a" });
  await broker.enqueue("mail", "a1", { key: "a" });
  await broker.enqueueMany("mail", ["b0", h.state.large("b1"), h.state.doomed(), "b3"], { key: "b" });
  await broker.enqueue("mail", h.state.doomed(), { key: "c" });
  h.state.broker = await h.reopen(broker);
};

for (const maxReaders of [1, 3]) {
  afterLoss(
    `lost bodies go to the error queue, and ${maxReaders} reader(s) handle all other messages once`,
    3,
    fillKeys,
    `async (h) => {
    const { broker, names, reasons } = h.state;
    const [handled, problems] = [[], h.collect(broker, "critical-error")];
    broker.activate("mail", (messages) => void handled.push(...messages), { maxReaders: ${maxReaders} });
    await h.until(async () => await broker.count("mail") === 0, "an empty queue");
    h.equal([names(handled).sort(), problems], [["a1", "b0", "b1", "b3"], []]);
    h.equal((await reasons(broker)).map((reason) => /the browser has lost it/.test(reason)), [true, true, true]);
  }`,
  );
}

afterLoss("views that meet lost bodies together list the rest, and cancel takes all", 3, fillKeys, async (h) => {
  const { broker, names } = h.state;
  const [rows, pending] = await Promise.all([
    broker.select("mail").toArray(),
    broker.pending("mail", { key: "b" }).toArray(),
  ]);
  h.equal(names(rows), ["a1", "b0", "b1", "b3"]);
  h.equal(
    pending.map(({ state }) => state),
    ["failed", "ready", "ready", "ready"],
  );
  h.equal(
    (await broker.failed().toArray()).map(({ failedQueue }) => failedQueue),
    ["mail", "mail", "mail"],
  );
  h.equal([await broker.cancel("mail", { key: "b" }), await broker.returnToSource()], [4, 0]);
});

afterLoss(
  "a lost run takes only its own rows, also when a reader meets it while reading ahead",
  1,
  async (h, _, t) => {
    const broker = await t.openWith();
    await broker.enqueue("mail", "before", { key: "a" });
    const [body, headers] = h.state.doomedRun();
    await broker.enqueue("mail", body, { key: "a", headers });
    await broker.enqueue("mail", "after", { key: "a" });
    await broker.enqueue("mail", "other", { key: "b" });
    h.state.broker = await h.reopen(broker);
  },
  async (h) => {
    const { broker, names, reasons } = h.state;
    const handled = [];
    await broker.drain("mail", (messages) => void handled.push(...messages));
    h.equal(names(handled).sort(), ["after", "before", "other"]);
    h.match((await reasons(broker)).join(), /the browser has lost the file that held it/);
  },
);

afterLoss(
  "a delayed message with a lost body is listed without it, and fails when it is due",
  1,
  async (h, _, t) => {
    h.state.pass = h.stopClock();
    h.state.broker = await t.openWith();
    await h.state.broker.enqueueMany("mail", ["one", h.state.doomed(), h.state.large("three")], { delay: 60_000 });
  },
  async (h) => {
    const { broker, names, reasons } = h.state;
    h.equal(names(await broker.pending("mail").toArray()), ["one", undefined, "three"]);
    h.state.pass(60_001);
    await broker.poll();
    h.equal(names(await broker.select("mail").toArray()), ["one", "three"]);
    h.match((await reasons(broker)).join(), /the browser has lost it/);
  },
);

afterLoss(
  "an outgoing message with a lost body fails its conversation, and others are transmitted",
  1,
  async (h) => {
    const openAs = (service) =>
      h.open({
        definitions: { queues: { inbox: {} }, services: { [service]: { queue: "inbox", contracts: ["DEFAULT"] } } },
      });
    const [shop, bank] = [await openAs("Shop"), await openAs("Bank")];
    for (const bodies of [["first", h.state.doomed()], [h.state.large("other")]]) {
      await (await shop.beginDialog({ from: "Shop", to: "Bank" })).sendMany(
        bodies.map((body) => ({ messageType: "DEFAULT", body })),
      );
    }
    Object.assign(h.state, { shop, bank });
  },
  async (h) => {
    const { shop, bank, names } = h.state;
    const wire = h.pair();
    await bank.route({ service: "Shop", transport: wire.right });
    await shop.route({ service: "Bank", transport: wire.left });
    h.equal((await shop.receive("inbox", { timeout: 10_000 }))[0].body.code, -9672);
    await h.until(async () => names(await bank.select("inbox").toArray()).includes("other"), "the other message");
    h.equal((await shop.failed().toArray()).length, 1);
  },
);

afterLoss(
  "transmissionQueue leaves out a lost run that is not the first",
  1,
  async (h) => {
    const broker = await h.open({ definitions: { queues: { inbox: {} }, services: { Shop: { queue: "inbox" } } } });
    const conversation = await broker.beginDialog({ from: "Shop", to: "Bank" });
    const [body, headers] = h.state.doomedRun();
    await conversation.send("DEFAULT", "before");
    await conversation.send("DEFAULT", body, { headers });
    await conversation.send("DEFAULT", "after");
    h.state.broker = await h.reopen(broker);
  },
  async (h) => {
    h.equal(h.state.names(await h.state.broker.transmissionQueue().toArray()), ["before", "after"]);
  },
);

afterLoss(
  "the archive lists a message whose encoded body was lost, without it",
  2,
  async (h, _, t) => {
    const definitions = {
      queues: { inbox: { retention: true } },
      services: { Shop: { queue: "inbox", contracts: ["DEFAULT"] } },
    };
    const broker = await h.open({ definitions, codec: t.freezingCodec().codec });
    h.state.conversation = await broker.beginDialog({ from: "Shop", to: "Shop" });
    const text = Array.from({ length: 10_000 }, () => crypto.randomUUID()).join("");
    await h.state.conversation.send("DEFAULT", h.state.tag + text);
    await h.state.conversation.send("DEFAULT", "next");
    h.state.broker = broker;
  },
  async (h) => {
    await h.state.conversation.end({ archive: true });
    h.equal(h.state.names(await h.state.broker.archive().toArray()).slice(0, 2), [undefined, "next"]);
  },
);

const stageThree = async (h, _, t) => {
  Object.assign(h.state, { timers: h.stopTimers(), broker: await t.openWith(), app: new t.App() });
  await h.state.app.stage(["one", h.state.doomed(), h.state.large("three")]);
};

afterLoss(
  "two relays put one notice for a lost staged record into the error queue, and move the others",
  1,
  stageThree,
  async (h, _, t) => {
    const { broker, app, names } = h.state;
    await Promise.all([t.relayOnce(broker, app.source), t.relayOnce(broker, app.source)]);
    h.equal([names(await broker.select("mail").toArray()), await app.keys()], [["one", "three"], []]);
    h.equal(
      (await broker.failed().toArray()).map(({ body }) => /has lost the file/.test(body)),
      [true],
    );
  },
);

/** Chromium reports an emptied file as it does a lack of memory. The file fails, comes back, and then fails for good. */
const emptiedTwice =
  (failBriefly, read, failForGood) =>
  async (page, [file]) => {
    const bytes = readFileSync(file);
    writeFileSync(file, "");
    await page.step(failBriefly);
    writeFileSync(file, bytes);
    await page.step(read);
    writeFileSync(file, "");
    await page.step(failBriefly);
    await page.step(failForGood);
  };

const storeDoubtful = async (h, _, t) => {
  const timers = h.stopTimers();
  const broker = await t.openWith();
  await broker.enqueueMany("mail", [h.state.doomed(), "next"]);
  Object.assign(h.state, { broker, timers });
};

withFiles(
  "a read that fails for less than a minute costs no message, and one that goes on failing does",
  1,
  storeDoubtful,
  emptiedTwice(
    async (h) => {
      await h.rejects(h.state.broker.select("mail").toArray(), { code: "StorageUnavailable" });
      await h.state.timers.advance(55_000);
    },
    async (h) => {
      await h.state.timers.advance(5_000);
      h.equal(h.state.names(await h.state.broker.select("mail").toArray()), ["doomed", "next"]);
    },
    async (h) => {
      await h.state.timers.advance(10_000);
      h.equal(h.bodies(await h.state.broker.receive("mail", { top: Infinity })), ["next"]);
      h.equal((await h.state.reasons(h.state.broker)).length, 1);
    },
  ),
);

withFiles(
  "while no large value can be read, a read that goes on failing costs no message",
  1,
  storeDoubtful,
  async (page, [file]) => {
    const bytes = readFileSync(file);
    writeFileSync(file, "");
    await page.step(async (h) => {
      h.patch(
        IDBObjectStore.prototype,
        "get",
        (get) =>
          function (key) {
            if (key === "probe") throw new DOMException("Failed to read large IndexedDB value", "UnknownError");
            return get.call(this, key);
          },
      );
      await h.rejects(h.state.broker.select("mail").toArray(), { code: "StorageUnavailable" });
      await h.state.timers.advance(75_000);
    });
    writeFileSync(file, bytes);
    await page.step(async (h) =>
      h.equal(h.state.names(await h.state.broker.select("mail").toArray()), ["doomed", "next"]),
    );
  },
);

const stageDoubtful = async (h, _, t) => {
  const pass = h.stopClock();
  h.stopTimers();
  const [broker, app] = [await t.openWith(), new t.App()];
  await app.stage([h.state.doomed()]);
  Object.assign(h.state, { broker, app, pass: () => pass(5_000) });
};

withFiles(
  "a relay keeps an unreadable record for as long as no new large value can be stored and read",
  1,
  stageDoubtful,
  async (page, [file]) => {
    writeFileSync(file, "");
    await page.step(async (h) => {
      h.patch(
        IDBObjectStore.prototype,
        "put",
        (put) =>
          function (value, key) {
            return key === "probe" ? this.transaction.abort() : put.call(this, value, key);
          },
      );
      const relay = h.state.broker.relay(h.state.app.source);
      for (let count = 0; count < 30; count += 1) {
        await h.rejects(relay.idle(), { code: "StorageUnavailable" });
        h.state.pass();
      }
      await relay.stop();
      h.equal([await h.state.broker.count("error"), (await h.state.app.keys()).length], [0, 1]);
    });
  },
);

withFiles("a relay has the same patience", 1, stageDoubtful, async (page, [file]) => {
  writeFileSync(file, "");
  await page.step(async (h) => {
    const relay = h.state.broker.relay(h.state.app.source);
    for (let count = 0; count < 12; count += 1) {
      await h.rejects(relay.idle(), { code: "StorageUnavailable" });
      h.state.pass();
    }
    await relay.idle();
    await relay.stop();
    h.equal([await h.state.broker.count("error"), await h.state.app.keys()], [1, []]);
  });
});

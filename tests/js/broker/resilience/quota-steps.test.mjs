/** Every step of a broker's life against the browser's real quota. It is a file of its own because browsers cache the quota. */
import assert from "node:assert/strict";
import { address, browserName, launchWith, withPages } from "../../fixtures/harness.mjs";

const QUOTA = 8 * 1024 * 1024;
if (browserName === "firefox") launchWith({ extraPrefsFirefox: { "dom.quotaManager.temporaryStorage.fixedLimit": QUOTA / 1024 } });

/** Fills and frees the origin's storage. */
async function storageOf(page) {
  if (browserName === "firefox") {
    return {
      // Files, because deleting them frees their space at once.
      fill: () => page.step(async () => {
        const { noise } = await import("/fixtures/database.mjs");
        const folder = await (await navigator.storage.getDirectory()).getDirectoryHandle("ballast", { create: true });
        const file = await (await folder.getFileHandle("noise", { create: true })).createWritable();
        const { quota, usage } = await navigator.storage.estimate();
        await file.write(noise(quota - usage));
        await file.close();
      }),
      free: () => page.step(async () => (await navigator.storage.getDirectory()).removeEntry("ballast", { recursive: true })),
    };
  }
  const session = await page.page.createCDPSession();
  const limit = (quotaSize) => session.send("Storage.overrideQuotaForOrigin", { origin: new URL(address()).origin, quotaSize });
  await limit(QUOTA);
  await page.step(async (h, _, size) => {
    h.state.ballast = await h.raw(h.name(), 1, (db) => db.createObjectStore("noise"));
    h.state.noise = new Blob([(await import("/fixtures/database.mjs")).noise(size)]);
  }, QUOTA);
  return {
    async fill() {
      await limit(1);
      // Chromium reads the quota again when a write exceeds the space that it remembers.
      await page.step(async (h) => {
        const transaction = h.state.ballast.transaction("noise", "readwrite");
        transaction.objectStore("noise").put(h.state.noise, 0);
        h.equal(await h.completed(transaction).catch((error) => error.name), "QuotaExceededError");
      });
    },
    free: () => limit(QUOTA),
  };
}

/** Each step is one commit. `s` carries the broker and the results of earlier steps. */
const STEPS = {
  open: async (s, h) => { s.broker = await h.open({ clock: s.clock }, s.name); },
  define: (s, h) => s.broker.define(h.shop({ counter: { retention: true }, queues: { jobs: {}, spare: {} } })),
  dialog: (s, h) => h.dialog(s.broker),
  send: (s) => s.dialog.send("Order", s.body("sent")),
  sendMany: (s) => s.dialog.sendMany(["first", "second"].map((label) => ({ messageType: "Order", body: s.body(label) }))),
  enqueue: (s) => s.broker.enqueue("jobs", s.body("job"), { dedupeId: "once" }),
  delay: (s) => s.broker.enqueue("jobs", s.body("delayed"), { delay: 9_000 }),
  reschedule: (s) => s.broker.delayed.reschedule(s.delay, s.now + 1_000),
  unwanted: (s) => s.broker.enqueue("jobs", s.body("cancelled"), { delay: 1_000 }),
  cancel: (s) => s.broker.delayed.cancel(s.unwanted),
  timer: (s) => s.dialog.beginTimer(1_000, { name: "timer", body: s.body("timer") }),
  move: (s) => s.dialog.moveTo(crypto.randomUUID()),
  state: (s) => s.broker.setGroupState(s.dialog, s.body("state")),
  reopen: async (s, h) => {
    s.broker = await h.reopen(s.broker, { clock: s.clock });
    s.dialog = s.broker.conversation(s.dialog.handle);
  },
  stateRead: (s) => s.broker.getGroupState(s.dialog),
  receive: (s) => s.broker.receive("kitchen", { top: 1 }),
  transaction: (s) => s.broker.transaction(async (tx) => tx.send((await tx.receive("kitchen", { top: 1 }))[0], "Confirm", s.body("reply"))),
  poll: (s) => { s.now += 60_000; return s.broker.poll(); },
  fail: (s) => s.broker.drain("kitchen", () => { throw new Error("refused"); }, { recoverability: { immediateRetries: 0, delayedRetries: 0 } }),
  returnToSource: (s) => s.broker.returnToSource(),
  remote: (s, h) => h.dialog(s.broker, { to: "Bank" }),
  outgoing: (s) => s.remote.send("Order", s.body("outgoing")),
  transmit: async (s) => {
    s.route ??= await s.broker.route({ service: "Bank", transport: { send: async (envelopes) => {
      [s.envelope] = envelopes;
      return [{ status: "acknowledged" }];
    } } });
    await s.broker.transmit();
  },
  deliver: (s) => s.broker.deliver({ ...s.envelope, toService: "Kitchen", conversationId: s.name, fromBroker: s.name }),
  end: (s) => s.dialog.end({ archive: true }),
  archiveRead: (s) => s.broker.archive().toArray(),
  purgeArchive: (s) => s.broker.purgeArchive(s.now + 1),
  doomed: (s) => s.broker.enqueue("spare", s.body("doomed")),
  giveUp: (s) => s.broker.drain("spare", () => { throw new Error("refused"); }, { recoverability: { immediateRetries: 0, delayedRetries: 0 } }),
  discardFailed: (s) => s.broker.discardFailed({}),
  alterQueue: (s) => s.broker.alterQueue("jobs", { retention: true }),
  dropQueue: (s) => s.broker.dropQueue("spare"),
};
/** These may report a failure in their result, and are safe to repeat. */
const REPEATABLE = ["poll", "fail", "giveUp", "transmit", "deliver"];
/** These only read or delete. */
const NEED_NO_ROOM = ["reopen", "stateRead", "archiveRead", "purgeArchive"];

// Reports: firebase/firebase-js-sdk#720
withPages("with the quota full, each step happens whole or is QuotaExceeded, and succeeds once there is room", 1, async ([page], t) => {
  const storage = await storageOf(page);
  await page.step(async (h) => {
    const { noise } = await import("/fixtures/database.mjs");
    const clock = { now: () => h.state.now, sleep: () => new Promise(() => {}) };
    Object.assign(h.state, { name: crypto.randomUUID(), now: Date.now(), clock, body: (label) => ({ label, noise: noise(70_000) }) });
  });
  const look = () => page.step(async ({ state: { broker } }) => broker && JSON.stringify(
    [await broker.queues(), await broker.conversations().toArray(), await broker.delayed.count(), await broker.delayed.next(), (await broker.stats()).transmissionQueued]));
  const refused = [];
  for (const [name, step] of Object.entries(STEPS)) {
    const attempt = () => page.step(`(h) => h.within(20_000, (${step})(h.state, h), "${name}")
      .then((result) => { h.state.${name} = result; return "done"; }, (error) => error.code === "QuotaExceeded" ? error.code : String(error))`);
    const before = await look();
    await storage.fill();
    const outcome = await attempt();
    if (outcome !== "done") {
      assert.equal(outcome, "QuotaExceeded", name);
      if (!REPEATABLE.includes(name)) assert.equal(await look(), before, `${name} left a trace`);
    }
    if (outcome !== "done" || (REPEATABLE.includes(name) && await look() === before)) refused.push(name);
    await storage.free();
    if (outcome !== "done" || REPEATABLE.includes(name)) assert.equal(await attempt(), "done", name);
  }
  t.diagnostic(`refused: ${refused.join(", ")}`);
  // Firefox may find room inside the files that it has.
  const mustBeRefused = browserName === "chromium" ? Object.keys(STEPS).filter((name) => !NEED_NO_ROOM.includes(name)) : ["open", "send", "sendMany", "enqueue"];
  assert.deepEqual(mustBeRefused.filter((name) => !refused.includes(name)), [], "the quota was really full");
  await page.run(async (h) => {
    const { broker, receive, returnToSource, stateRead, archiveRead, discardFailed } = h.state;
    const labels = (rows) => rows.flatMap(({ body }) => (body?.body ?? body)?.label ?? []).sort();
    h.equal([labels(receive), returnToSource, stateRead.label, discardFailed], [["sent"], 1, "state", 1]);
    h.equal(labels(await broker.select("kitchen").toArray()), ["outgoing", "second"]);
    h.equal(labels(await broker.select("jobs").toArray()), ["delayed", "job"]);
    h.equal(labels(archiveRead), ["first", "reply", "second", "sent", "timer"]);
    h.equal(await broker.archive().toArray(), []);
    const { delayed, failed, transmissionQueued } = await broker.stats();
    h.equal([delayed, failed, transmissionQueued], [0, 0, 0]);
  });
}, { timeout: 200_000 });

withPages("a queue that has filled the quota by itself stays readable, and drains", 1, async ([page]) => {
  await storageOf(page);
  await page.run(async (h) => {
    const { noise } = await import("/fixtures/database.mjs");
    const broker = await h.openShop();
    let stored = 0;
    for (const size of [1_000_000, 100_000, 10_000]) {
      const fill = async () => { for (; ; stored += 1) await broker.enqueue("kitchen", noise(size)); };
      await h.rejects(fill(), { code: "QuotaExceeded" });
    }
    h.ok(stored > 0);
    h.equal((await broker.select("kitchen").toArray()).length, stored);
    h.equal(await broker.drain("kitchen", () => {}), { handled: stored, failed: 0, remaining: 0 });
  });
});

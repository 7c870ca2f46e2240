/** Storage that the browser takes away or promises to keep: eviction, private windows and persistence. */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { address, browserName, inPage, launchWith, newPage, withPages } from "../../fixtures/harness.mjs";
import { launch } from "../../support/browsers.mjs";

// Answers Firefox's prompt with "Allow". Chromium needs a new profile too, because it grants persistence to a host that is used much.
if (browserName !== "webkit") launchWith({ extraPrefsFirefox: { "dom.storageManager.prompt.testing": true, "dom.storageManager.prompt.testing.allow": true } });

// WebKitGTK has no `persist`, and its driver cannot open a private window.
const only = browserName === "webkit" ? "chromium or firefox" : undefined;

/** One visit of an application: it listens late, finds what waits and leaves a message. */
const visit = async (h, _, { name, ...options }) => {
  const broker = await h.open({ definitions: h.shop(), ...options }, name);
  const waiting = await broker.count("kitchen");
  const [lost, second] = [h.collect(broker, "storage-lost"), h.collect(broker, "storage-lost")];
  const messageId = await broker.enqueue("kitchen", new Blob(["soup"]));
  h.equal([await (await broker.select("kitchen").first()).body.text(), second], ["soup", lost]);
  return { instanceId: broker.instanceId, waiting, lost, messageId };
};
const loss = (before, after) => [{ lostInstanceId: before.instanceId, instanceId: after.instanceId }];

// Reports: element-web#9109
withPages("a database that vanished between visits fires storage-lost once, with both ids", 1, async ([page]) => {
  const name = crypto.randomUUID();
  const before = await page.run(visit, { name });
  await page.step(async (h, _, name) => {
    await h.done(indexedDB.deleteDatabase(name));
    // A broker that does not listen, such as the inspector's, must not use the news up.
    await (await h.open({}, name)).close();
  }, name);
  await page.reload();
  const after = await page.run(visit, { name });
  assert.deepEqual([before.lost, after.lost, after.waiting], [[], loss(before, after), 0]);
  assert.notEqual(after.messageId, before.messageId);
  assert.deepEqual((await page.run(visit, { name, storage: "memory" })).lost, []);
  assert.deepEqual((await page.run(visit, { name })).lost, []);
  await page.step((h, pb, name) => pb.deleteBroker(name), name);
  assert.deepEqual((await page.run(visit, { name })).lost, [], "deleteBroker is no loss");
});

// Reports: localForage/localForage#943
withPages("after the whole origin was evicted, lastInstanceId reveals the loss", 1, async ([page]) => {
  const name = crypto.randomUUID();
  const before = await page.run(visit, { name });
  const lastInstanceId = before.instanceId;
  assert.deepEqual((await page.run(visit, { name, lastInstanceId })).lost, []);
  if (browserName === "chromium") {
    await (await page.page.createCDPSession()).send("Storage.clearDataForOrigin", { origin: new URL(address()).origin, storageTypes: "all" });
  } else {
    await page.step((h, _, name) => h.done(indexedDB.deleteDatabase(name)).then(() => localStorage.clear()), name);
  }
  await page.reload();
  const after = await page.run(visit, { name, lastInstanceId });
  assert.deepEqual([after.lost, after.waiting], [loss(before, after), 0]);
});

// Reports: firebase/firebase-js-sdk#983
withPages("lastInstanceId works in a worker, which has no localStorage", 1, ([page]) => page.runInWorker("Worker", async (h) => {
  const broker = await h.open({ lastInstanceId: "gone" });
  h.equal(await h.next(broker, "storage-lost"), { lostInstanceId: "gone", instanceId: broker.instanceId });
}));

// Reports: firebase/firebase-js-sdk#5377, jakearchibald/idb#81
withPages("a private window keeps messages over a reload, and reports their loss in the next session", 1, async ([page]) => {
  const name = crypto.randomUUID();
  async function privately(work) {
    // Chromium's extra contexts are incognito. Firefox's are containers, so it needs a browser in private mode.
    const session = browserName === "chromium"
      ? await page.page.browser().createBrowserContext()
      : await launch("firefox", { userDataDir: profile, extraPrefsFirefox: { "browser.privatebrowsing.autostart": true } });
    try {
      return await work(await newPage(session));
    } finally {
      await session.close();
    }
  }
  const profile = await mkdtemp(join(tmpdir(), "pocket-broker-private-"));
  try {
    const before = await privately(async (tab) => {
      await tab.run(visit, { name });
      await tab.reload();
      return tab.run(visit, { name });
    });
    const after = await privately((tab) => tab.run(visit, { name, lastInstanceId: before.instanceId }));
    assert.deepEqual([before.waiting, before.lost, after.waiting, after.lost], [1, [], 0, loss(before, after)]);
  } finally {
    await rm(profile, { recursive: true, force: true });
  }
}, { timeout: 200_000, only });

// Reports: localForage/localForage#943
inPage("persistStorage is false where persist is missing, denied or failing", async (h, pb) => {
  const answering = (persist) => ({ persist });
  for (const storage of [undefined, {}, answering(async () => false), answering(() => Promise.reject(new TypeError("opaque origin")))]) {
    h.patch(navigator, "storage", () => storage);
    h.equal(await pb.persistStorage(), false);
    await h.order(await h.openShop());
  }
});

inPage("each entry that stores messages asks for persistence, except where that shows a prompt", async (h, pb, isFirefox) => {
  let asked = 0;
  h.patch(navigator, "storage", () => ({ persist: async () => { asked += 1; } }));
  const { name } = await h.open({ storage: "memory" });
  h.afterwards(() => pb.deleteBroker(name));
  h.equal(asked, 0);
  const [{ openOutbox }, { open }] = [await import("/pkg/dist/outbox.js"), await import("/fixtures/offline-fetch.mjs")];
  for (const start of [h.open, () => openOutbox(name), open]) {
    asked = 0;
    await start();
    h.equal(asked, isFirefox ? 0 : 1, String(start));
  }
}, { argument: browserName === "firefox" });

withPages("persistStorage is true once the browser grants it, in workers too", 1, async ([page]) => {
  await page.runInWorker("Worker", async (h, pb) => h.equal(await pb.persistStorage(), false));
  if (browserName === "chromium") await page.page.browserContext().overridePermissions(new URL(address()).origin, ["persistent-storage"]);
  await page.run(async (h, pb) => h.equal([await pb.persistStorage(), await navigator.storage.persisted()], [true, true]));
  await page.runInWorker("Worker", async (h, pb) => h.equal(await pb.persistStorage(), true));
}, { only });

/** Faults reported against other libraries that no other test covers. tests/bug-reports.md lists them all. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { allowErrors, inFreshPage, inPage, inPageAndWorkers, packageDirectory, withPages } from "../../fixtures/harness.mjs";
import { open } from "../../fixtures/steps.mjs";
import { ROOT } from "../../support/paths.mjs";
import { TEST_FILES } from "../../support/suites.mjs";

allowErrors("a listener's own fault");

// Reports: jakearchibald/idb-keyval#180
withPages("a large write during unload is whole or absent, and does not block the next page", 1, async ([page]) => {
  const name = crypto.randomUUID();
  await page.step(open, name);
  await page.step(async (h) => {
    const body = (await import("/fixtures/database.mjs")).noise(15_000_000);
    const save = () => {
      if (sessionStorage.saved) return;
      sessionStorage.saved = "yes";
      h.state.broker.enqueue("kitchen", body).catch(() => {});
    };
    for (const type of ["beforeunload", "pagehide"]) addEventListener(type, save);
  });
  await page.reload();
  await page.step(open, name);
  await page.run(async (h) => {
    h.equal(sessionStorage.saved, "yes");
    await h.state.broker.enqueue("kitchen", [0]);
    h.match((await h.state.broker.receive("kitchen", { top: Infinity })).map(({ body }) => body.length).join(), /^(15000000,)?1$/);
  });
});

// Reports: WebKit/WebKit#67039
inPage("behind another connection's endless transaction a call fails in time, and does not happen later", async (h) => {
  // Before opening: that starts the first tick of the wait.
  const timers = h.stopTimers();
  const broker = await h.openShop();
  const store = (await h.raw(broker.name)).transaction("queues", "readwrite").objectStore("queues");
  let stall = () => { store.count().onsuccess = () => stall(); };
  stall();
  try {
    timers.ignore(broker.name);
    const call = broker.enqueue("kitchen", "blocked");
    await timers.advanceUntil(call, "the end of the call");
    await h.rejects(call, { code: "StorageUnavailable" });
  } finally {
    timers.restore();
    stall = () => {};
  }
  await broker.enqueue("kitchen", "afterwards");
  h.equal(h.bodies(await broker.receive("kitchen", { top: Infinity })), ["afterwards"]);
});

// Reports: learningequality/studio#2094
inPage("deleting the database ends the poller and the readers, and nothing reopens it", async (h) => {
  const broker = await h.openShop();
  const activation = broker.activate("kitchen", (_, tx) => tx.enqueue("kitchen", "again", { delay: 1 }));
  await broker.enqueue("kitchen", "first");
  await h.until(async () => (await broker.stats()).delayedDispatched > 1);
  const seen = h.spy();
  await h.done(indexedDB.deleteDatabase(broker.name));
  await h.within(10_000, Promise.allSettled([activation.done]));
  await h.rejects(broker.poll(), { code: "Closed", details: { reason: "deleted" } });
  h.equal([seen.opens, await h.versionOf(broker.name)], [[], undefined]);
});

// Reports: dexie/Dexie.js#543, Expensify/App#87862, web-bugs#118366, element-web#7465
inPage("a backing store that will not open is reported, and never deleted", async (h, pb) => {
  const broker = await h.openShop();
  await broker.enqueue("kitchen", "precious");
  await broker.close();
  const restore = h.patch(IDBFactory.prototype, "open", (original) => function (name) {
    const request = original.call(this, name, 1_000);
    request.addEventListener("upgradeneeded", (event) => { event.stopImmediatePropagation(); request.transaction.abort(); });
    request.addEventListener("error", (event) => event.preventDefault());
    return Object.defineProperty(request, "error", { value: new DOMException("Internal error opening backing store", "UnknownError") });
  });
  h.match((await h.rejects(pb.openBroker(broker.name), { code: "StorageUnavailable" })).message, /UnknownError.*backing store/);
  restore();
  h.equal(h.bodies(await (await h.reopen(broker)).receive("kitchen", { top: Infinity })), ["precious"]);
});

// Reports: redux-offline/redux-offline#396
inPage("FormData and other live objects are refused with advice", async (h) => {
  const broker = await h.openShop();
  for (const [value, advice] of [
    [new FormData(), /\.\.\.formData.*toStoredRequest/], [new Request("/"), /method/], [new Headers(), /fromEntries/],
    [new URL(location.href), /href/], [new AbortController().signal, /AbortSignal/], [new ReadableStream(), /ReadableStream/],
  ]) {
    h.match((await h.rejects(broker.enqueue("kitchen", { value }), { code: "NotCloneable", details: { path: "body.value" } })).message, advice);
  }
  h.equal(await broker.count("kitchen"), 0);
});

// Reports: wasm-bindgen/wasm-bindgen#3245, madonoharu/tsify#26, wasm-bindgen/wasm-bindgen#3564
inPage("results are plain data: no Map, no BigInt, and null for what is absent", async (h) => {
  const { broker } = await h.filled();
  await h.order(broker, 1, { to: "Bank" });
  const check = (value, path) => {
    if (value === null || value instanceof Date || ["string", "number", "boolean"].includes(typeof value)) return;
    h.ok(value?.constructor === Object || Array.isArray(value), `${path} is ${value}`);
    for (const [key, inner] of Object.entries(value)) check(inner, `${path}.${key}`);
  };
  const views = [broker.select("kitchen"), broker.conversations(), broker.groups(), broker.transmissionQueue()];
  check(await Promise.all([broker.stats(), broker.queues(), ...views.map((rows) => rows.toArray())]), "results");
});

// Reports: indexeddbshim#215, pia#223
inPage("an odd key, id or priority is refused or works, and never hides a message", async (h) => {
  const broker = await h.openShop();
  let accepted = 0;
  for (const option of ["key", "dedupeId", "priority"]) {
    for (const value of [true, null, NaN, {}, "", "\0", -0, "\ud800", "\uffff", 2 ** 53 + 2, 2n ** 60n, new Date(NaN)]) {
      await broker.enqueue("kitchen", option, { [option]: value }).then(() => { accepted += 1; }, (error) => h.equal(error.code, "InvalidArgument"));
    }
  }
  h.ok(accepted > 0);
  h.equal([(await broker.select("kitchen").toArray()).length, (await broker.drain("kitchen", () => {})).handled], [accepted, accepted]);
});

// Reports: GoogleChrome/workbox (observed)
inPage("messages that are put back keep their order, from number 0 on", async (h) => {
  const broker = await h.openShop();
  await broker.enqueueMany("kitchen", ["a", "b", "c"]);
  const taken = await broker.transaction(async (tx) => {
    throw [...await tx.receive("kitchen", { top: 1 }), ...await tx.receive("kitchen", { top: 1 })];
  }).catch(h.bodies);
  h.equal([taken, (await broker.receive("kitchen", { top: Infinity })).map((row) => row.messageSequenceNumber + row.body)], [["a", "b"], ["0a", "1b", "2c"]]);
});

// Reports: redux-offline/redux-offline#260
inPage("a failure listener that throws does not bring the message back", async (h) => {
  const broker = await h.openShop();
  let heard = 0;
  broker.addEventListener("message-failed", () => { heard += 1; throw new Error("a listener's own fault"); });
  await broker.enqueue("kitchen", "bad");
  await broker.drain("kitchen", () => { throw new Error("refused"); }, { recoverability: { immediateRetries: 1, delayedRetries: 0 } });
  h.equal([await broker.count("kitchen"), h.bodies(await broker.failed().toArray()), heard], [0, ["bad"], 2]);
});

// Reports: TanStack/query#6238
withPages("a message in a handler during a reload waits for the next handler", 1, async ([page]) => {
  const name = crypto.randomUUID();
  await page.step(open, name);
  await page.step(async ({ state: { broker } }) => {
    await broker.enqueue("kitchen", "soup");
    await new Promise((running) => broker.activate("kitchen", () => new Promise(() => running())));
  });
  await page.reload();
  await page.step(open, name);
  await page.run(async (h) => {
    h.equal(await h.state.broker.count("kitchen"), 1);
    h.equal(h.bodies(await new Promise((handle) => h.state.broker.activate("kitchen", handle))), ["soup"]);
  });
});

// Reports: rocicorp/replicache#42, mdn/content#38052, pwa-wp#314
inPage("what is sent during a transmission follows by itself, even if the browser always claims to be offline", async (h) => {
  h.patch(navigator, "onLine", () => false);
  const broker = await h.openShop();
  const dialog = await h.order(broker, 1, { to: "Bank" });
  const got = [];
  await broker.route({ service: "Bank", transport: { async send([{ body: { n } }]) {
    if (n < 3) await dialog.send("Order", { n: n + 1 });
    got.push(n);
    return [{ status: "acknowledged" }];
  } } });
  await h.until(() => got.length === 4);
  h.equal(got, [0, 1, 2, 3]);
});

// Reports: LegendApp/legend-state#375
inPage("a delayed, retrying, failed or unsent message can be removed, and the counts follow", async (h, pb) => {
  const broker = await h.openShop();
  const counts = async () => {
    const { delayed, failed, transmissionQueued } = await broker.stats();
    return [delayed, await broker.count("kitchen"), failed, transmissionQueued];
  };
  const delayed = await broker.enqueue("kitchen", "delayed", { delay: 600_000 });
  const [retrying, unsent] = [await h.order(broker), await h.order(broker, 1, { to: "Bank" })];
  await broker.enqueue("kitchen", "bad");
  await broker.drain("kitchen", ([{ body }]) => { throw body === "bad" ? new pb.UnrecoverableError("refused") : new pb.RetryLater(600_000); });
  h.equal(await counts(), [1, 1, 1, 1]);
  await broker.delayed.cancel(delayed);
  await (await h.farSide(broker, retrying)).end();
  await broker.discardFailed({ messageId: (await broker.failed().first()).messageId });
  await unsent.end({ cleanup: true });
  h.equal(await counts(), [0, 0, 0, 0]);
});

// Reports: dexie/Dexie.js#1974
inPage("repeated failures write nothing to the console", async (h) => {
  const logged = [];
  for (const level of ["debug", "info", "log", "warn", "error"]) h.patch(console, level, () => (text) => logged.push(text));
  const broker = await h.openShop();
  let failures = 0;
  const fail = () => { failures += 1; throw new TypeError("Failed to fetch"); };
  await h.order(broker);
  await broker.drain("kitchen", fail);
  await h.order(broker, 1, { to: "Bank" });
  await broker.route({ service: "Bank", transport: { send: fail } });
  while (failures < 30) await broker.transmit();
  h.equal(logged, []);
});

// Reports: dexie/Dexie.js#2270, dexie/Dexie.js#743
inPageAndWorkers("watch sees another instance's commits, including one that races its first read", async (h, pb) => {
  const broker = await h.openShop();
  const other = await (await import("/pkg/dist/shared.js?other")).openBroker(broker.name, { wasm: "/pkg/wasm/pocket_broker_bg.wasm" });
  h.afterwards(() => other.close());
  const live = pb.watch(broker, async (views) => {
    const count = await views.count("kitchen");
    if (count === 0) await Promise.all([h.next(broker, "message-enqueued"), other.enqueue("kitchen", "during the first read")]);
    return count;
  });
  h.afterwards(live.subscribe(() => {}));
  h.ok(await h.until(() => live.getSnapshot() === 1));
});

// Reports: pubkey/broadcast-channel#1042, wasm-bindgen/wasm-bindgen#1578
inPage("overlapping calls succeed, and a close in their midst leaves none pending", async (h) => {
  const broker = await h.openShop();
  const dialog = await h.order(broker);
  const calls = [
    () => h.dialog(broker), () => dialog.send("Order"), () => dialog.beginTimer(1), () => dialog.info(), () => broker.receive("kitchen"), () => broker.define({}),
    () => broker.enqueue("kitchen", 1, { delay: 1 }), () => broker.transaction((tx) => tx.enqueue("kitchen")), () => broker.poll(), () => broker.transmit(),
    () => broker.stats(), () => broker.select("kitchen").first(),
  ];
  const burst = () => Array.from({ length: 10 * calls.length }, (_, n) => calls[n % calls.length]());
  await Promise.all(burst());
  const pending = burst().map((call) => call.then(() => "done", (error) => error.code));
  await Promise.race(pending);
  await broker.close();
  h.equal((await h.within(20_000, Promise.all(pending))).filter((outcome) => outcome !== "done" && outcome !== "Closed"), []);
});

// Reports: TanStack/db#1541
inFreshPage("crypto.randomUUID, which plain HTTP lacks, is not needed", async (h) => {
  const name = h.name();
  h.forget(name);
  h.patch(crypto, "randomUUID", () => undefined);
  const { replay, toStoredRequest } = await import("pocket-broker/http");
  const broker = await h.open({ definitions: h.shop() }, name);
  await h.order(broker);
  await broker.enqueue("counter", await toStoredRequest(new Request("/fixtures/empty.html")));
  h.equal([await broker.count("kitchen"), (await broker.drain("counter", replay())).handled], [1, 1]);
});

// Reports: dexie/Dexie.js#869
inPage("ten thousand messages in one call fire one event of each kind", async (h) => {
  const broker = await h.openShop();
  const events = [h.collect(broker, "changed"), h.collect(broker, "message-enqueued")];
  await broker.enqueueMany("kitchen", Array(10_000).fill(0));
  h.equal([await broker.count("kitchen"), ...events.map(({ length }) => length)], [10_000, 1, 1]);
});

// Reports: wasm-bindgen/wasm-bindgen#2447
withPages("collecting closed brokers and finished transactions harms no open broker", 1, async ([page]) => {
  await page.step(open, crypto.randomUUID());
  await page.step(async ({ state }, pb) => {
    state.registry = new FinalizationRegistry(() => { state.isCollected = true; });
    for (let n = 0; n < 10; n += 1) {
      const broker = await pb.openBroker(state.name);
      await broker.transaction((tx) => { state.registry.register(tx); return tx.enqueue("kitchen", n); });
      await broker.close();
    }
  });
  await (await page.page.createCDPSession()).send("HeapProfiler.collectGarbage");
  await page.run(async (h) => {
    await h.until(() => h.state.isCollected);
    h.equal((await h.state.broker.transaction((tx) => tx.receive("kitchen", { top: Infinity }))).length, 10);
  });
}, { only: "chromium" });

// Reports: dumbmatter/fakeIndexedDB#92, jest#11511
inFreshPage("calls settle while fake timers stand still", async (h) => {
  for (const timer of ["setTimeout", "setInterval"]) h.patch(globalThis, timer, () => () => 0);
  for (const storage of ["indexeddb", "memory"]) {
    const broker = await h.openShop({}, { storage });
    await h.order(broker, 2);
    h.equal([(await broker.receive("kitchen", { top: 1 })).length, (await broker.drain("kitchen", () => {})).handled], [1, 1]);
    await broker.close();
  }
});

// Reports: rocicorp/replicache#318, quillmark#1189, vitejs/vite#3299
test("no entry has a top-level await or imports a .wasm file, and the inline and classic ones need no import.meta", () => {
  const { transformSync } = createRequire(`${ROOT}/pkg/`)("esbuild");
  for (const file of readdirSync(`${packageDirectory}/dist`).filter((name) => name.endsWith(".js"))) {
    // The conversion to CommonJS throws at a top-level await.
    const { code, warnings } = transformSync(readFileSync(`${packageDirectory}/dist/${file}`), { format: "cjs" });
    // Only Vite is led to vite.js and fetch-vite.js, whose `?url` imports the file's address, not the module.
    const imported = [...code.matchAll(/(?:require|import)\("[^"]*(\.wasm[^"]*)/g)].map(([, end]) => end);
    assert.deepEqual(imported, ["vite.js", "fetch-vite.js"].includes(file) ? [".wasm?url"] : [], file);
    assert.equal(warnings.some(({ id }) => id === "empty-import-meta"), ["index.js", "fetch.js", "fetch-vite.js", "site.js"].includes(file), file);
  }
});

// Reports: uuid-rs/uuid#802
test("the crate does not depend on getrandom", () => {
  assert.ok(!readFileSync(new URL("../../../../Cargo.lock", import.meta.url), "utf8").includes('name = "getrandom"'));
});

test("tests/bug-reports.md and the tests name the same reports", () => {
  const read = (file) => readFileSync(`${ROOT}/${file}`, "utf8");
  const filesIn = (folder, recursive) => readdirSync(`${ROOT}/${folder}`, { recursive }).map((file) => `${folder}/${file}`);
  const files = [...TEST_FILES.map((file) => `tests/js/${file}`), ...filesIn("tests/packaging", false), ...filesIn("tests/conformance", true)];
  const named = files.filter((file) => /\.(mjs|rs)$/.test(file)).flatMap((file) =>
    [...read(file).matchAll(/^ *\/\/ Reports: (.+)\n *(?:#\[apply\(mount\w*\)\]\n *)?(.+)/gm)].flatMap(([, reports, line]) => {
      assert.match(line, /^\w+\(["`]|\bfn \w+\(/, `${file}: ${reports} must be directly above a test that runs`);
      return reports.split(", ");
    }));
  const rows = (text) => [...text.matchAll(/^\| (?!Report )(.+?) \| /gm)].map(([, reports]) => reports.split(", "));
  const [tested, excused] = read("tests/bug-reports.md").split("## Reports that do not apply").map(rows);
  const listed = tested.flat();
  assert.deepEqual(listed.filter((report) => !named.includes(report)), [], "no test names these reports");
  assert.deepEqual(named.filter((report) => !listed.includes(report)), [], "these are missing from the page's tested reports");
  assert.ok(tested.length + excused.length >= 110, "a report was removed");
});

allowErrors(/Content.Security.Policy/);

// Reports: WebKit/WebKit#65601
inFreshPage("a worker inherits a policy, and says what it lacks", async (h) => {
  const source = `import("${location.origin}/pkg/dist/index.js").then((pb) => pb.init()).then(() => "loaded", (error) => error.code + error.message).then(postMessage)`;
  // In a frame, because the driver itself needs eval.
  const { contentWindow: frame } = await new Promise((resolve) => {
    document.body.append(Object.assign(document.createElement("iframe"), { src: location.href, onload: ({ target }) => resolve(target) }));
  });
  const under = (content) => new Promise((resolve, reject) => {
    frame.document.head.append(Object.assign(frame.document.createElement("meta"), { httpEquiv: "Content-Security-Policy", content }));
    const worker = new frame.Worker(frame.URL.createObjectURL(new frame.Blob([source], { type: "text/javascript" })));
    Object.assign(worker, { onmessage: ({ data }) => resolve(data), onerror: reject });
    h.afterwards(() => worker.terminate());
  });
  h.equal(await under(`script-src ${location.origin} blob: 'wasm-unsafe-eval'`), "loaded");
  h.match(await under(`script-src ${location.origin} blob:`), /^LoadFailed.*wasm-unsafe-eval/);
});

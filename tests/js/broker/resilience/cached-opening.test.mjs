/** A page that enters the back/forward cache while it creates a database blocks no other page. */
import assert from "node:assert/strict";
import { browserName, inFreshPage, launchWith, scripts, serveWith, withPages } from "../../fixtures/harness.mjs";

// "no-store" and Puppeteer's default flags each keep a page out of the cache.
serveWith({ "Cache-Control": "no-cache" });
if (browserName === "chromium") launchWith({ ignoreDefaultArgs: ["--disable-back-forward-cache"] });

scripts.set(
  "/calls.js",
  `import { init, openBroker, deleteBroker } from "/pkg/dist/index.js";
  import { openOutbox } from "/pkg/dist/outbox.js";
  await init();
  const calls = { openBroker, openOutbox, deleteBroker };
  export const call = async (method, name) => (await calls[method](name))?.close();

  /** Resolves once the upgrade has begun. Requests keep it going for as long as this context runs. */
  export const beginUpgrade = (method, name) => new Promise((resolve) => {
    const original = IDBDatabase.prototype.createObjectStore;
    IDBDatabase.prototype.createObjectStore = function (...args) {
      IDBDatabase.prototype.createObjectStore = original;
      const store = original.apply(this, args);
      const read = () => {
        // An abort removes the store.
        if (this.objectStoreNames.length === 0) return;
        Object.assign(store.get(0), { onsuccess: read, onerror: (event) => event.preventDefault() });
      };
      read();
      resolve();
      return store;
    };
    globalThis.opening = call(method, name);
  });`,
);
scripts.set(
  "/opener.js",
  'onmessage = async ({ data }) => postMessage(await (await import("/calls.js")).beginUpgrade(...data));',
);

const BEGINNINGS = {
  "as it is left": async (_, __, args) => {
    const { call } = await import("/calls.js");
    addEventListener("pagehide", () => call(...args));
  },
  "and is left during the upgrade": async (_, __, args) => (await import("/calls.js")).beginUpgrade(...args),
  "in a worker": (h, _, args) =>
    new Promise((resolve) => {
      h.state.worker = Object.assign(new Worker("/opener.js", { type: "module" }), { onmessage: () => resolve() });
      h.state.worker.postMessage(args);
    }),
};

async function leave({ page, ready }) {
  await Promise.all([page.waitForNavigation(), page.evaluate('void setTimeout(() => location.assign("?next"))')]);
  await ready();
}

const finish = async (h, _, args) => h.within(10_000, (await import("/calls.js")).call(...args), args[0]);
const workerSkip = browserName === "webkit" && "nothing evicts a page for its worker";

for (const method of ["openBroker", "openOutbox"]) {
  for (const [when, begin] of Object.entries(BEGINNINGS)) {
    for (const next of [method, "deleteBroker"]) {
      withPages(
        `if a page calls ${method} ${when}, ${next} works on the next page`,
        1,
        async ([page]) => {
          const name = crypto.randomUUID();
          await page.step(begin, [method, name]);
          await leave(page);
          await page.step(finish, [next, name]);
        },
        { skip: when === "in a worker" && workerSkip },
      );
    }
  }

  withPages(
    `${method} works in a tab that was already waiting when the other page was left`,
    2,
    async ([waiting, page]) => {
      const args = [method, crypto.randomUUID()];
      await page.step(BEGINNINGS["in a worker"], args);
      await waiting.step(async (h, _, args) => {
        h.state.opening = (await import("/calls.js")).call(...args);
      }, args);
      await leave(page);
      await waiting.step((h) => h.within(10_000, h.state.opening, "the opening"));
    },
    { only: "chromium" },
  );

  withPages(
    `${method} resolves in a page that was left during the upgrade and returns`,
    1,
    async ([page]) => {
      await page.step(BEGINNINGS["and is left during the upgrade"], [method, crypto.randomUUID()]);
      await leave(page);
      await page.page.goBack();
      await page.ready();
      assert.ok(
        await page.step((h) =>
          h.within(
            10_000,
            globalThis.opening.then(() => true),
          ),
        ),
      );
    },
    { skip: browserName === "firefox" && "it does not cache such a page" },
  );
}

for (const method of ["openBroker", "openOutbox"]) {
  for (const fate of ["never answers", "fails"]) {
    inFreshPage(
      `${method} asks again if the browser ${fate} a request that was cached, as WebKit may`,
      async (h, _, { method, fate }) => {
        const { call } = await import("/calls.js");
        const awayAndBack = () => {
          for (const type of ["pagehide", "pageshow"])
            dispatchEvent(new PageTransitionEvent(type, { persisted: true }));
        };
        const restore = h.patch(
          IDBFactory.prototype,
          "open",
          (original) =>
            function (...args) {
              restore();
              // This request is answered first, while the other is still pending.
              if (fate === "fails") this.deleteDatabase(args[0]).onsuccess = awayAndBack;
              const request = original.apply(this, args);
              request.addEventListener(fate === "fails" ? "upgradeneeded" : "success", (event) => {
                event.stopImmediatePropagation();
                // WebKit may have begun the upgrade early, and then it is aborted already.
                if (fate === "fails")
                  Promise.resolve()
                    .then(() => request.transaction.abort())
                    .catch(() => {});
                else awayAndBack();
              });
              request.addEventListener("error", (event) => event.preventDefault());
              return request;
            },
        );
        h.equal(await h.within(10_000, call(method, h.name())), undefined);
      },
      { argument: { method, fate } },
    );
  }
}

for (const reader of ["openBroker", "a relay"]) {
  inFreshPage(
    `a storage transaction of ${reader} is aborted at pagehide, and runs again when the page returns`,
    async (h, _, reader) => {
      const name = h.name();
      const outbox = await (await import("/pkg/dist/outbox.js")).openOutbox(name);
      await outbox.enqueue("jobs", 1);
      const fire = (type) => dispatchEvent(new PageTransitionEvent(type, { persisted: true }));
      const ended = new Promise((resolve) => {
        const restore = h.patch(
          IDBDatabase.prototype,
          "transaction",
          (original) =>
            function (...args) {
              const transaction = original.apply(this, args);
              if (this.name !== (reader === "openBroker" ? name : `pocket-broker:outbox:${name}`)) return transaction;
              restore();
              transaction.objectStore(transaction.objectStoreNames[0]).count().onsuccess = () => fire("pagehide");
              for (const type of ["abort", "complete"]) transaction.addEventListener(type, () => resolve(type));
              return transaction;
            },
        );
      }).finally(() => fire("pageshow"));
      const broker = await h.open({ definitions: { queues: { jobs: {} } } }, name);
      const errors = h.collect(broker, "critical-error");
      const relay = broker.relay();
      await relay.idle();
      await relay.stop();
      h.equal([await ended, await broker.count("jobs"), errors], ["abort", 1, []]);
    },
    { argument: reader },
  );
}

/** The tus module of docs/recipes/resumable-upload.md, with tus-js-client in the page and @tus/server here. */
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { FileStore } from "@tus/file-store";
import { EVENTS, Server } from "@tus/server";
import { launch, openPage } from "../support/browsers.mjs";
import { bundle } from "../support/example.mjs";
import { until } from "../support/on-page.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

const MIB = 2 ** 20;
const SMALL = 1_000;
/** More than the sockets buffer, so that the browser is still sending when the server stops reading. */
const LARGE = 32 * MIB;
const BYTES = randomBytes(LARGE);
/** Beside the package's own modules, so that it finds the wasm as they do. */
const MODULE = "/pkg/dist/uploads.js";

let browser;
let code;
before(async () => {
  code = await bundle('export * from "./tus-uploads.js";');
  browser = await launch(process.env.BROWSER || "chromium");
});
after(() => browser?.close());

const hash = (bytes) => createHash("sha256").update(bytes).digest("hex");

/** The real store. After `stall()`, it stops reading an upload at its first MiB, until `resume` is emitted. */
class StallingStore extends FileStore {
  flow = new EventEmitter();

  stall() {
    return once(this.flow, "stalled");
  }

  write(chunks, id, offset) {
    return super.write(Readable.from(this.#read(chunks)), id, offset);
  }

  async *#read(chunks) {
    let count = 0;
    for await (const chunk of chunks) {
      yield chunk;
      count += chunk.length;
      if (count >= MIB && this.flow.emit("stalled")) await once(this.flow, "resume");
    }
  }
}

/** The tus server, behind a gateway that answers the methods in `faults` itself, with their status. */
function tusServer(directory) {
  const store = new StallingStore({ directory });
  const tus = new Server({ path: "/files", datastore: store, maxSize: LARGE });
  return {
    store,
    tus,
    faults: {},
    isDown: false,
    requests: [],
    offsets: [],
    handle(request, response) {
      const { method, headers } = request;
      if (this.isDown) return request.socket.destroy();
      this.requests.push(method);
      if (method === "PATCH") this.offsets.push(Number(headers["upload-offset"]));
      // A stalled request holds the upload's lock, and notices that its client is gone only by reading on.
      store.flow.emit("resume");
      const status = this.faults[method];
      if (status === undefined) return tus.handle(request, response);
      return request.resume().on("end", () => response.writeHead(status).end());
    },
    ids: async () => (await readdir(directory)).filter((name) => !name.endsWith(".json")),
    async holds(...sizes) {
      const hashes = await Promise.all((await this.ids()).map(async (id) => hash(await readFile(join(directory, id)))));
      assert.deepEqual(
        hashes,
        sizes.map((size) => hash(BYTES.subarray(0, size))),
      );
    },
  };
}

async function openTab(url) {
  const page = await openPage(browser, `${url}fixtures/empty.html`, { allow: ["/files"] });
  const load = () =>
    page.evaluate(async (address) => {
      globalThis.app = await import(address);
      globalThis.app.broker.addEventListener("message-failed", () => {});
    }, MODULE);
  await load();
  const call = (method, ...rest) =>
    page.evaluate((name, values) => globalThis.app.broker[name]("uploads", ...values), method, rest);
  return {
    page,
    call,
    outcome: (messageId) => call("outcome", messageId),
    reload: () => page.reload().then(load),
    /** A File if it has a name, otherwise a Blob. */
    enqueue: (size, name = "") =>
      page.evaluate(
        async (length, filename) => {
          const bytes = await (await fetch(`/bytes/${length}`)).arrayBuffer();
          return globalThis.app.broker.enqueue(
            "uploads",
            filename ? new File([bytes], filename, { lastModified: 1 }) : new Blob([bytes]),
          );
        },
        size,
        name,
      ),
    storedUrls: () => page.evaluate(() => Object.keys(localStorage).filter((item) => item.includes("upload")).length),
    forgetsUrls: () => until(page, () => !Object.keys(localStorage).some((item) => item.includes("upload"))),
    /** Until the message waits after a request with this method, and that was not counted as a failure. */
    waitsAfter: (method) =>
      until(
        page,
        async (name) => {
          const row = await globalThis.app.broker.pending("uploads").first();
          return (
            row?.state === "retrying" && row.attempts === 0 && JSON.stringify(row.lastError).includes(`method: ${name}`)
          );
        },
        method,
      ),
  };
}

/** A test with an origin and a tus server of its own. */
function withApp(title, body) {
  test(title, { timeout: 90_000 }, async () => {
    const directory = await mkdtemp(join(tmpdir(), "pocket-broker-tus-"));
    const server = tusServer(directory);
    const handle = (request, response) => {
      if (request.url === MODULE) return response.writeHead(200, { "Content-Type": "text/javascript" }).end(code);
      if (request.url.startsWith("/bytes/")) return response.end(BYTES.subarray(0, Number(request.url.split("/")[2])));
      return request.url.startsWith("/files") && server.handle(request, response);
    };
    const site = await serve({
      mounts: { "/pkg/": await packedPackage(), "/fixtures/": join(ROOT, "tests/js/fixtures") },
      handle,
    });
    const tabs = [];
    const newTab = async () => tabs[tabs.push(await openTab(site.url)) - 1];
    try {
      await body(await newTab(), server, newTab);
    } finally {
      try {
        for (const { page } of tabs) if (!page.isClosed()) await page.close();
      } finally {
        await site.close();
        await rm(directory, { recursive: true, force: true });
      }
    }
  });
}

/** Returns the message's id once the server has a part of its file. */
async function beginLarge(tab, server) {
  const [messageId] = await Promise.all([tab.enqueue(LARGE, "film.mp4"), server.store.stall()]);
  return messageId;
}

async function assertResumed(tab, server, messageId) {
  assert.equal((await tab.outcome(messageId)).state, "done");
  assert.deepEqual(server.requests, ["POST", "PATCH", "HEAD", "PATCH"]);
  assert.ok(server.offsets[1] >= MIB && server.offsets[1] < LARGE, `it continued at ${server.offsets[1]}`);
  await server.holds(LARGE);
}

withApp("an upload that a reload cuts off continues from its offset", async (tab, server) => {
  const messageId = await beginLarge(tab, server);
  await tab.reload();
  await assertResumed(tab, server, messageId);
  const [id] = await server.ids();
  assert.equal(new URL((await tab.outcome(messageId)).result).pathname, `/files/${id}`);
  assert.deepEqual((await server.store.getUpload(id)).metadata, { messageId, filename: "film.mp4" });
});

withApp("another tab continues when the broker is closed", async (tab, server, newTab) => {
  const messageId = await beginLarge(tab, server);
  const other = await newTab();
  await tab.page.evaluate(() => globalThis.app.broker.close());
  await assertResumed(other, server, messageId);
});

withApp("a suspended page keeps its upload on the server", async (tab, server) => {
  const messageId = await beginLarge(tab, server);
  await tab.page.evaluate(() => {
    for (const type of ["pagehide", "pageshow"]) dispatchEvent(new PageTransitionEvent(type, { persisted: true }));
  });
  await assertResumed(tab, server, messageId);
});

withApp("twenty reloads in a row do not fail an upload", async (tab, server) => {
  const arrivals = new EventEmitter();
  const { handle } = server;
  server.handle = () => arrivals.emit("request") || true;
  const [messageId] = await Promise.all([tab.enqueue(SMALL), once(arrivals, "request")]);
  // WebKit reports a reload as a network error, so the back-off would grow to a minute.
  const reload = () => tab.reload().then(() => tab.call("retryNow", { state: "retrying" }));
  for (let count = 0; count < 20; count += 1) await Promise.all([reload(), once(arrivals, "request")]);
  server.handle = handle;
  await reload();
  assert.equal((await tab.outcome(messageId)).state, "done");
});

withApp(
  "another tab hears the progress, and its cancel stops the upload and removes it from the server",
  async (tab, server, newTab) => {
    const other = await newTab();
    for (const { page } of [tab, other]) {
      await page.evaluate(() =>
        globalThis.app.broker.addEventListener("progress", ({ detail }) => {
          globalThis.heard = detail;
        }),
      );
    }
    const messageId = await beginLarge(tab, server);
    // Either tab may have taken the message, so both must hear of it.
    for (const { page } of [tab, other]) {
      await until(
        page,
        (id, size) => {
          const { messageId: heardId, loaded, total } = globalThis.heard ?? {};
          return heardId === id && total === size && loaded > 0 && loaded < size;
        },
        messageId,
        LARGE,
      );
    }

    let isFinished = false;
    server.tus.on(EVENTS.POST_FINISH, () => {
      isFinished = true;
    });
    const third = await newTab();
    const [count] = await Promise.all([
      third.call("cancel", { messageId }, { running: true }),
      once(server.tus, EVENTS.POST_TERMINATE),
    ]);
    assert.equal(count, 1);
    assert.equal(isFinished, false);
    assert.deepEqual(server.requests, ["POST", "PATCH", "DELETE"]);
    await server.holds();
    await tab.forgetsUrls();
  },
);

withApp(
  "an upload that is cancelled while it waits is removed from the server at the next page load that reaches it",
  async (tab, server) => {
    server.faults = { PATCH: 503, HEAD: 503 };
    const messageId = await tab.enqueue(SMALL);
    await tab.waitsAfter("HEAD");
    await until(tab.page, (id) => globalThis.app.broker.cancel("uploads", { messageId: id }), messageId);
    await server.holds(0);
    server.faults = { DELETE: 503 };
    await tab.reload();
    await until(tab.page, () => performance.getEntriesByType("resource").some(({ name }) => name.includes("/files/")));
    assert.equal(server.requests.at(-1), "DELETE");
    assert.equal(await tab.storedUrls(), 1);
    server.faults = {};
    await Promise.all([tab.reload(), once(server.tus, EVENTS.POST_TERMINATE)]);
    await server.holds();
    await tab.forgetsUrls();
  },
);

withApp("the URL of a cancelled upload is forgotten if the server no longer has the upload", async (tab, server) => {
  server.faults = { PATCH: 503, HEAD: 503, DELETE: 404 };
  const messageId = await tab.enqueue(SMALL);
  await tab.waitsAfter("HEAD");
  await until(tab.page, (id) => globalThis.app.broker.cancel("uploads", { messageId: id }), messageId);
  assert.equal(await tab.storedUrls(), 1);
  await tab.reload();
  await tab.forgetsUrls();
});

withApp("a tab that dies between the last byte and the commit causes no second upload", async (tab, server) => {
  await tab.page.evaluate(async (address) => {
    const { broker, upload } = globalThis.app;
    await broker.close();
    const { openBroker } = await import(address);
    globalThis.app = { broker: await openBroker(broker.name) };
    globalThis.app.broker.activate("uploads", async (messages, tx) => {
      globalThis.uploaded = await upload(messages, tx);
      await new Promise(() => {});
    });
  }, "/pkg/dist/index.js");
  const messageId = await tab.enqueue(SMALL);
  await until(tab.page, () => globalThis.uploaded);
  await tab.reload();
  assert.equal((await tab.outcome(messageId)).state, "done");
  assert.deepEqual(server.requests, ["POST", "PATCH", "HEAD"]);
  await server.holds(SMALL);
});

withApp(
  "equal files, equal Blobs and an empty file each get an upload, which stays when a page load removes its URL",
  async (tab, server) => {
    for (const name of ["a.txt", "a.txt", "", ""])
      assert.equal((await tab.outcome(await tab.enqueue(SMALL, name))).state, "done");
    assert.equal(await tab.storedUrls(), 4);
    await tab.reload();
    await tab.forgetsUrls();
    await server.holds(SMALL, SMALL, SMALL, SMALL);
    assert.equal((await tab.outcome(await tab.enqueue(0))).state, "done");
    assert.equal((await server.ids()).length, 5);
    assert.ok(!server.requests.includes("DELETE"));
  },
);

withApp("a signal that aborts before the first request sends nothing", async (tab, server) => {
  const reasons = await tab.page.evaluate(() =>
    Promise.all(
      ["before", "after"].map((when) => {
        const controller = new AbortController();
        if (when === "before") controller.abort(new Error(when));
        const ended = globalThis.app.upload([{ messageId: when, body: new Blob(["x"]) }], {
          signal: controller.signal,
          progress() {},
        });
        controller.abort(new Error(when));
        return ended.catch(({ message }) => message);
      }),
    ),
  );
  assert.deepEqual(reasons, ["before", "after"]);
  await tab.outcome(await tab.enqueue(SMALL));
  assert.deepEqual(server.requests, ["POST", "PATCH"]);
});

withApp("a late attempt that is told of a cancel leaves the upload of a message that is done", async (tab, server) => {
  const messageId = await tab.enqueue(SMALL);
  await tab.outcome(messageId);
  await tab.page.evaluate((id) => {
    const signal = AbortSignal.abort({ details: { reason: "cancelled" } });
    return globalThis.app.upload([{ messageId: id, body: new Blob() }], { signal }).catch(() => {});
  }, messageId);
  await tab.forgetsUrls();
  await tab.outcome(await tab.enqueue(SMALL));
  assert.deepEqual(server.requests, ["POST", "PATCH", "POST", "PATCH"]);
});

withApp("without a connection the message waits, and no failure is counted", async (tab, server) => {
  server.isDown = true;
  const messageId = await tab.enqueue(SMALL);
  await tab.waitsAfter("POST");
  server.isDown = false;
  assert.equal((await tab.outcome(messageId)).state, "done");
  await server.holds(SMALL);
});

for (const status of [401, 503]) {
  withApp(`a ${status} is retried with the same upload`, async (tab, server) => {
    server.faults = { PATCH: status, HEAD: status };
    const messageId = await tab.enqueue(SMALL);
    await tab.waitsAfter("HEAD");
    server.faults = {};
    assert.equal((await tab.outcome(messageId)).state, "done");
    assert.deepEqual(
      server.requests.filter((method) => method !== "HEAD"),
      ["POST", "PATCH", "PATCH"],
    );
    await server.holds(SMALL);
  });
}

withApp("a file that is too large, or a wrong endpoint, fails at once", async (tab, server) => {
  server.tus.options.maxSize = SMALL - 1;
  assert.match((await tab.outcome(await tab.enqueue(SMALL))).error, /response code: 413/);
  server.faults = { POST: 404 };
  assert.match((await tab.outcome(await tab.enqueue(SMALL))).error, /response code: 404/);
  assert.deepEqual(server.requests, ["POST", "POST"]);
});

for (const [state, isDeleted] of [
  ["has expired (410)", false],
  ["was deleted (404)", true],
]) {
  withApp(`an upload that ${state} starts again`, async (tab, server) => {
    server.faults = { PATCH: 503, HEAD: 503 };
    const messageId = await tab.enqueue(SMALL);
    await tab.waitsAfter("HEAD");
    const [old] = await server.ids();
    const { store } = server;
    store.expirationPeriodInMilliseconds = 3_600_000;
    await store.configstore.set(old, {
      ...(await store.configstore.get(old)),
      creation_date: new Date(0).toISOString(),
    });
    if (isDeleted) await server.tus.cleanUpExpiredUploads();
    server.faults = {};
    assert.equal((await tab.outcome(messageId)).state, "done");
    assert.deepEqual(server.requests.slice(-3), ["HEAD", "POST", "PATCH"]);
    await server.tus.cleanUpExpiredUploads();
    await server.holds(SMALL);
  });
}

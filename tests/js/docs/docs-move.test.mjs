/** The module of docs/recipes/move-unsent-changes.md, move-unsent.js. Each device is an origin, and they share a server. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { launch, openPage } from "../support/browsers.mjs";
import { bundle } from "../support/example.mjs";
import { shows } from "../support/on-page.mjs";
import { packedPackage } from "../support/packed.mjs";
import { ROOT } from "../support/paths.mjs";
import { serve } from "../support/server.mjs";

/** Beside the package's own modules, so that it finds the wasm as they do. */
const MODULE = "/pkg/dist/move.js";
const HOUR = 3_600_000;
/** What the page logs about the faults that the tests cause. Firefox logs a stream's error even if it is caught. */
const EXPECTED = ["/api/", "A request to another origin was queued", "Invalid CRC32"];

let browser;
let code;
before(async () => {
  code = await bundle('export * from "./move-device.js";');
  browser = await launch(process.env.BROWSER || "chromium");
});
after(() => browser?.close());

const hash = (bytes) => createHash("sha256").update(bytes).digest("hex");

/** Remembers its answer to each idempotency key, refusals too. It refuses the paths in `refused`, and drops its answer to those in `lost`. */
function apiServer() {
  const answers = new Map();
  return {
    isDown: false,
    refused: new Set(),
    lost: new Set(),
    received: [],
    applied: [],
    paths() {
      return this.applied.map(({ path }) => path);
    },
    async handle(request, response) {
      const { method, url, headers } = request;
      const cors = { "Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "*", Connection: "close" };
      if (method === "OPTIONS") return response.writeHead(204, cors).end();
      const seen = {
        path: url.slice("/api/".length),
        key: headers["idempotency-key"],
        type: headers["content-type"],
        hash: hash(await buffer(request)),
      };
      if (this.isDown) return request.socket.destroy();
      this.received.push(seen);
      if (!answers.has(seen.key)) answers.set(seen.key, this.refused.has(seen.path) ? null : this.applied.push(seen));
      if (this.lost.has(seen.path)) return request.socket.destroy();
      const id = answers.get(seen.key);
      response
        .writeHead(id === null ? 422 : 201, { ...cors, "Content-Type": "application/json" })
        .end(JSON.stringify({ id }));
    },
  };
}

/** `files` stands for the user's means of carrying a file. */
async function openDevice(api, files) {
  const handle = (request, response) => {
    if (request.url === MODULE) return response.writeHead(200, { "Content-Type": "text/javascript" }).end(code);
    if (request.url !== "/file") return false;
    return request.method === "GET"
      ? response.end(files.last)
      : buffer(request).then((bytes) => {
          files.last = bytes;
          response.end();
        });
  };
  const site = await serve({
    mounts: { "/pkg/": await packedPackage(), "/fixtures/": `${ROOT}/tests/js/fixtures` },
    handle,
  });
  const page = await openPage(browser, `${site.url}fixtures/empty.html`, { allow: EXPECTED });
  const load = () =>
    page.evaluate(
      async (address, base) => {
        globalThis.app = await (await import(address)).openApp(base);
      },
      MODULE,
      api,
    );
  await load();
  const call = (method, ...rest) => page.evaluate((name, values) => globalThis.app[name](...values), method, rest);
  return {
    call,
    /** Calls `script` in the page, with the app and the values. */
    run: (script, ...values) => page.evaluate(`(${script})(globalThis.app, ...${JSON.stringify(values)})`),
    shows: (expected) => shows(() => call("states"), expected),
    reload: () => page.reload().then(load),
    close: () => page.close().finally(() => site.close()),
  };
}

function withDevices(title, body) {
  test(title, { timeout: 120_000 }, async () => {
    const [server, files, devices] = [apiServer(), {}, []];
    const site = await serve({
      handle: (request, response) => server.handle(request, response).catch(() => response.destroy()),
    });
    try {
      while (devices.length < 2) devices.push(await openDevice(`${site.url}api/`, files));
      await body(...devices, server, files);
    } finally {
      await Promise.all(devices.map((device) => device.close())).finally(() => site.close());
    }
  });
}

async function move(from, to) {
  await from.call("export");
  return to.call("import");
}

withDevices(
  "both devices send the same bytes with the same keys, in order, and the server applies each once",
  async (old, fresh, server) => {
    await old.run(async (app) => {
      const bytes = (length) => Uint8Array.from({ length }, (_, index) => (index * 7919) % 251);
      const form = new FormData();
      form.set("photo", new File([bytes(1_500_000)], "roof.jpg", { type: "image/jpeg" }));
      // WebKit does not read a form with a file in it.
      await new Response(form).arrayBuffer().catch(() => form.set("photo", "x".repeat(1_500_000)));
      await app.save("text", { key: "a" }, { body: "\ufeffgrüß 😀\r\n" });
      await app.save("bytes", { key: "a" }, { body: bytes(300) });
      await app.save("form", { key: "a" }, { body: form });
      await app.save("empty", { key: "a" });
      await app.save("own-key", { key: "a" }, { headers: { "Idempotency-Key": "chosen" } });
      await app.broker.enqueue(
        "changes",
        { url: `${app.api}blob`, method: "POST", headers: {}, body: new Blob([bytes(9)], { type: "image/png" }) },
        { key: "a" },
      );
    });
    const paths = ["text", "bytes", "form", "empty", "own-key", "blob"];
    assert.equal(await move(old, fresh), 6);
    await old.shows(paths.map((path) => `${path} ready`));
    for (const device of [fresh, old]) await device.call("send");
    assert.deepEqual(server.paths(), paths);
    assert.deepEqual(server.received.slice(6), server.applied);
    assert.equal(server.applied[4].key, "chosen");
    assert.match(server.applied[2].type, /^multipart\/form-data; boundary=/);
  },
);

withDevices(
  "a request whose response was lost keeps its key, also after a refusal, Retry and a second move",
  async (old, fresh, server) => {
    server.lost.add("lost");
    const id = await old.call("save", "lost", { key: "a" });
    await old.call("send");
    await move(old, fresh);
    await old.run((app) => app.broker.cancel("changes", {}));
    await move(fresh, old);
    server.lost.clear();
    await old.call("send");
    await old.shows([]);
    assert.deepEqual([server.paths(), new Set(server.received.map(({ key }) => key))], [["lost"], new Set([id])]);

    server.refused.add("refused");
    const refused = await old.call("save", "refused", { key: "b" });
    await move(old, fresh);
    await fresh.call("send");
    await fresh.call("retry");
    assert.deepEqual(
      server.received.filter(({ path }) => path === "refused").map(({ key }) => key),
      [refused, refused],
    );
  },
);

withDevices(
  "failed and held messages arrive as failed, and what waited for them waits until Retry",
  async (old, fresh, server) => {
    server.refused = new Set(["dead", "held", "keyless"]);
    await old.call("save", "dead", { key: "a" });
    await old.call("send");
    await old.call("save", "held", { key: "b" });
    await old.call("save", "keyless", {});
    await old.call("send", "hold");
    await old.run(async (app) => {
      await app.save("child", { key: "c", after: ["a", "b"] });
      await app.save("overtakes", { key: "a" });
      await app.save("behind-held", { key: "b" });
      await app.save("behind-keyless", {});
      await app.save("cancelled", { key: "d" });
      await app.save("orphan", { key: "e", after: "d" });
      await app.save("late-orphan", { key: "f", after: "d", delay: 3_600_000 });
      await app.broker.cancel("changes", { key: "d" });
    });
    await move(old, fresh);
    await fresh.run(async (app) =>
      app.broker.delayed.reschedule((await app.broker.pending("changes", { key: "f" }).first()).messageId, Date.now()),
    );
    server.refused.clear();
    server.received = [];
    await shows(
      async () => (await fresh.call("states")).toSorted(),
      [
        "behind-held ready",
        "behind-keyless ready",
        "child ready",
        "dead failed",
        "held failed",
        "keyless failed",
        "late-orphan failed",
        "orphan failed",
        "overtakes ready",
      ],
    );
    await fresh.call("send");
    assert.deepEqual(
      server.received.map(({ path }) => path),
      ["overtakes"],
    );
    const { HttpStatus, OriginalError } = await fresh.run(
      async (app) => (await app.broker.pending("changes", { key: "a" }).first()).headers,
    );
    assert.equal(HttpStatus, "422");
    assert.match(OriginalError, /422/);

    await fresh.run((app) => app.broker.retryNow("changes", { key: "b" }));
    await fresh.call("send");
    assert.deepEqual(server.paths(), ["overtakes", "held", "behind-held"]);
    await fresh.call("retry");
    await fresh.shows([]);
    await old.run((app) => app.broker.cancel("changes", { key: "f" }));
    await old.call("retry");
    await old.shows([]);
    assert.deepEqual(server.paths().slice(3).toSorted(), [
      "behind-keyless",
      "child",
      "dead",
      "keyless",
      "late-orphan",
      "orphan",
    ]);
  },
);

withDevices(
  "messages keep their dependencies and their order, wherever `pending` lists them",
  async (old, fresh, server) => {
    server.refused.add("returned");
    await old.call("save", "returned", { key: "r" });
    await old.call("send");
    await old.run(async (app, hour) => {
      await app.save("behind-returned", { key: "r" });
      await app.broker.retryNow("changes");
      await app.save("replaced", { key: "a" });
      await app.save("photo", { key: "p" }, {}, "photos");
      await app.save("delayed", { key: "b", delay: hour, timeToLive: hour });
      await app.save("child", { key: "c", after: ["a", "b", { queue: "photos", key: "p" }], timeToLive: hour });
      await app.save("replacement", { key: "a", replace: true, priority: 9, timeToLive: hour });
      await app.save("closes-a", { key: "a", after: "c" });
      await app.save("unordered", { ordered: false });
    }, HOUR);
    await move(old, fresh);
    const [before, moved] = [await old.call("plan"), await fresh.call("plan")];
    assert.deepEqual(before.child.waitsFor, ["replacement", "delayed", "photo"]);
    // The time to live counts from the commit of the import.
    const drift = moved.replacement.expiresAt - before.replacement.expiresAt;
    assert.ok(drift >= 0 && moved.replacement.expiresAt <= Date.now() + HOUR, `it expires ${drift} ms later`);
    assert.deepEqual(moved, {
      ...before,
      replacement: { ...before.replacement, expiresAt: moved.replacement.expiresAt },
    });

    server.refused.clear();
    await fresh.call("send");
    assert.deepEqual(
      server.paths().filter((path) => path.includes("returned")),
      ["returned", "behind-returned"],
    );
    await fresh.shows(["child ready", "closes-a ready", "delayed delayed"]);
    await assert.rejects(old.call("export", ["changes"]), /Export the queue "photos" too/);
  },
);

withDevices("a child finds the server id of a parent that the old device has sent", async (old, fresh, server) => {
  await old.call("save", "inspections", { key: "i" });
  await old.call("send");
  await old.call("save", "inspections/:id/findings", { key: "f", after: "i", headers: { parent: "i" } });
  await old.call("save", "findings/:id/photos", { key: "p", after: "f", headers: { parent: "f" } });
  await move(old, fresh);
  await fresh.call("send");
  assert.deepEqual(server.paths(), ["inspections", "inspections/1/findings", "findings/2/photos"]);

  await fresh.call("save", "inspections/:id/notes", { key: "n", after: "i", headers: { parent: "i" } });
  await fresh.call("send");
  assert.equal(server.paths().at(-1), "inspections/1/notes", "a child that the new device has created");
});

withDevices("an import that is cut off stores nothing, and a repeated one adds nothing", async (old, fresh, server) => {
  await old.call("save", "parent", { key: "a" });
  await old.call("save", "child", { key: "b", after: "a" });
  await old.call("save", "later", { key: "c", delay: HOUR });
  await old.call("export");
  await fresh.call("importUpTo", 2);
  await fresh.reload();
  await fresh.shows([]);
  for (const _ of ["first", "while pending"]) {
    await fresh.call("import");
    await fresh.shows(["parent ready", "child ready", "later delayed"]);
  }
  await fresh.call("send");
  await fresh.call("import");
  await fresh.shows(["later delayed"]);
  assert.deepEqual(
    server.received.map(({ path }) => path),
    ["parent", "child"],
  );
});

withDevices(
  "a wrong or damaged file, and one for another server, are refused as a whole",
  async (old, fresh, _, files) => {
    await old.call("save", "first", { key: "a" });
    await old.run((app) => app.save("photo", { key: "a" }, { body: new TextEncoder().encode("PHOTO") }));
    await old.call("export");
    const good = files.last;
    const changed = (from, to) => Buffer.from(good.toString("latin1").replaceAll(from, to), "latin1");
    for (const bytes of [
      Buffer.alloc(0),
      Buffer.from("no zip"),
      good.subarray(0, -40),
      changed("unsent.json", "others.json"),
      changed("PHOTO", "PH0TO"),
    ]) {
      files.last = bytes;
      await assert.rejects(fresh.call("import"), /not an export of unsent changes, or it is damaged/);
    }
    files.last = good;
    await assert.rejects(
      fresh.run((app) => app.import(`${app.api}other/`)),
      /has a request for .*first, which is not below/,
    );
    await assert.rejects(
      fresh.run((app) => app.import("/api/")),
      /which is not below \/api\//,
    );
    await fresh.shows([]);
    await old.run((app) => app.broker.enqueue("changes", "milk"));
    await assert.rejects(old.call("export"), /is not a stored request/);
  },
);

withDevices("requests of `pocket-broker/fetch` move too, and are sent after a reload", async (old, fresh, server) => {
  server.lost.add("first");
  await old.run(async (app) => {
    for (const path of ["first", "second"])
      await app.offline().fetch(app.api + path, { method: "POST", body: new Uint8Array(20_000).fill(200) });
  });
  await old.call("exportFetch");
  await old.run((app) => app.offline().close());
  server.isDown = true;
  await fresh.call("importFetch");
  const unsent = () => fresh.run((app) => app.offline().unsent.getSnapshot()?.length);
  await shows(unsent, 2);
  await fresh.reload();
  await shows(unsent, 2);
  server.isDown = false;
  server.lost.clear();
  assert.equal(await fresh.run((app) => app.offline().flush()), 0);
  assert.equal(await old.run((app) => app.offline().flush()), 0);
  assert.deepEqual(
    server.applied.map((seen) => [seen.path, seen.hash]),
    ["first", "second"].map((path) => [path, hash(Buffer.alloc(20_000, 200))]),
  );
});

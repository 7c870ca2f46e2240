/** Blobs stay Blobs: no copies in memory, a limit of their own, and files that are deleted after they were queued. bench/upload-memory.mjs measures the memory. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { browserName, inPage, newPage, newPrivatePage, withPages } from "../../fixtures/harness.mjs";

/** The body gets `t`: the HTTP and outbox entries, and the helpers for senders. */
const withEntries = (body) => `async (h, pb, argument) => (${body})(h, pb,
  { ...await import("/pkg/dist/outbox.js"), ...await import("/pkg/dist/http.js"), ...await import("/fixtures/http-senders.mjs") }, argument)`;
const needsBlobs = { skip: browserName === "webkit" && "its store refuses Blobs under automation" };

inPage(
  "no step from toStoredRequest to fetch reads 1 MiB into an ArrayBuffer",
  withEntries(async (h, _, t) => {
    const sizes = [];
    for (const [{ prototype }, names] of [
      [Blob, ["arrayBuffer", "text"]],
      [Request, ["arrayBuffer"]],
      [Response, ["arrayBuffer", "text"]],
    ]) {
      for (const name of names) {
        h.patch(
          prototype,
          name,
          (original) =>
            async function () {
              const read = await original.call(this);
              sizes.push(read.byteLength ?? read.length);
              return read;
            },
        );
      }
    }
    const photo = new File([new Uint8Array(2 ** 20)], "photo.jpg");
    const formOf = (file) => {
      const form = new FormData();
      form.set("photo", file);
      return form;
    };
    const broker = await h.open({ definitions: { queues: { q: {} } } });
    const outbox = await t.openOutbox(broker.name);
    for (const body of [photo, formOf(photo)]) {
      for (const store of [broker, outbox])
        await store.enqueue("q", await t.toStoredRequest(new Request("/api/x", { method: "POST", body })));
    }
    await broker.relay().idle();
    const sent = [];
    await broker.drain(
      "q",
      t.replay({
        request: ({ url }, { body }) => new Request(url, { method: "POST", body: formOf(body.body) }),
        fetch: async (_url, { body }) => new Response(sent.push(body instanceof Blob && body.size > photo.size)),
      }),
    );
    h.equal([sent, sizes.filter((size) => size >= 2 ** 20)], [[true, true, true, true], []]);
  }),
  needsBlobs,
);

inPage(
  "a form that request builds again has the same bytes at every attempt",
  withEntries(async (h, _, t) => {
    // Line breaks and dashes, so that partial matches of the boundary cross the ends of the chunks.
    const text = "\r\n--\r\r\n-".repeat(150_000);
    const formOf = (entries) =>
      entries.reduce((form, [name, value]) => {
        form.append(name, value);
        return form;
      }, new FormData());
    const large = [
      ["photo", new File([text], "ø.jpg")],
      ["note", "milk"],
    ];
    const attempts = async (request) => {
      const seen = [];
      const fetch = async (url, init) =>
        new Response(null, { status: seen.push(new Request(url, init)) === 1 ? 503 : 200 });
      const sender = await t.openSender(h, "replay", { fetch, request });
      await sender.add("a", formOf([["stored", "yes"]]));
      await sender.start();
      await sender.advance(5_000);
      const [one, other] = await Promise.all(
        seen.map(async (each) => each.headers.get("Content-Type") + (await each.clone().text())),
      );
      return { isSame: one === other, last: seen[1] };
    };
    for (const [entries, keepsHeaders] of [
      [large, false],
      [[["note", "milk"]], true],
      [[], false],
    ]) {
      const { isSame, last } = await attempts(
        ({ url, headers }) =>
          new Request(url, { method: "POST", body: formOf(entries), ...(keepsHeaders && { headers }) }),
      );
      const read = (list) =>
        Promise.all(list.map(async ([name, value]) => [name, value.name, (await value.text?.()) ?? value]));
      h.ok(isSame, `${entries.length} fields`);
      if (entries.length > 0) h.equal(await read([...(await last.formData())]), await read(entries));
    }
    const moved = await attempts((request) => new Request("/api/7", request));
    h.ok(
      moved.isSame && !moved.last.headers.get("Content-Type").includes("pocket-broker"),
      "a stored form is sent as it is",
    );
    const signed = await attempts(
      ({ url }) =>
        new Request(url, { method: "POST", body: formOf(large), headers: { "Content-Digest": "sha-256=:x:" } }),
    );
    h.ok(!signed.last.headers.get("Content-Type").includes("pocket-broker"), "a signed body is not changed");
  }),
  { skip: browserName === "webkit" && "it can't read a form that holds a Blob" },
);

inPage(
  "a large body that request only passes on is not read, and a form with a file is sent in every browser",
  withEntries(async (h, _, t) => {
    const send = async (request) => {
      let sent;
      const fetch = async (input, { body, headers }) => {
        sent = { body: body ?? input, key: headers.get("Idempotency-Key") };
        return new Response();
      };
      const sender = await t.openSender(h, "replay", { fetch, request });
      const key = await sender.add("a", new Uint8Array(2 ** 20));
      const reads = [];
      const restore = h.patch(
        Request.prototype,
        "blob",
        (original) =>
          function () {
            reads.push(this);
            return original.call(this);
          },
      );
      await sender.start();
      restore();
      h.equal([sent.key, await sender.waiting()], [key, []]);
      return { body: sent.body, reads: reads.length };
    };
    for (const request of [(given) => new Request("/api/7", given), (given) => new Request("/api/7", given.clone())]) {
      const { body, reads } = await send(request);
      h.equal([body.size, reads], [2 ** 20, "body" in Request.prototype ? 0 : 1]);
    }
    const form = new FormData();
    form.set("photo", new Blob(["JPEG"]));
    const { body } = await send(({ url }) => new Request(url, { method: "POST", body: form }));
    h.ok(body.byteLength > 4 || body.bodyUsed === false, "it is read, or passed to fetch as it is");
  }),
);

inPage(
  "Blobs have a limit of 4 GiB of their own, unless there is a maxMessageBytes or a codec",
  async (h, pb) => {
    const part = new Blob([new Uint8Array(2 ** 24)]);
    const blobOf = (mebibytes) => new Blob(Array(mebibytes / 16).fill(part));
    const open = (options) => h.open({ storage: "memory", definitions: { queues: { q: {} } }, ...options });
    const broker = await open();
    await broker.enqueue("q", [blobOf(2_048), blobOf(2_048)]);
    const error = await h.rejects(broker.enqueue("q", [blobOf(2_048), blobOf(2_064)]), {
      code: "MessageTooLarge",
      details: { max: 2 ** 32 },
    });
    h.match(error.message, /The Blobs of `body` take .* 4 GiB/);
    const codec = {
      id: "json",
      encode: async (body) => new TextEncoder().encode(JSON.stringify(await pb.encodeBody(body))),
      decode: (bytes) => pb.decodeBody(JSON.parse(new TextDecoder().decode(bytes))),
    };
    for (const options of [{ codec }, { maxMessageBytes: 2 ** 27 }])
      await h.rejects((await open(options)).enqueue("q", blobOf(144)), {
        code: "MessageTooLarge",
        details: { max: 2 ** 27 },
      });
  },
  needsBlobs,
);

inPage(
  "a staged message that was too large is retried with its options: from its hold as it is, and from the error queue once the limit allows it",
  withEntries(async (h, _, t) => {
    const open = (maxMessageBytes, name) => h.open({ definitions: { queues: { q: {} } }, maxMessageBytes }, name);
    const small = await open(1_000);
    const outbox = await t.openOutbox(small.name);
    for (const key of ["a", undefined])
      await outbox.enqueue("q", new Uint8Array(1_500), { key, priority: 9, headers: { by: "x".repeat(500) } });
    h.equal(await small.retryNow("q", { key: "a" }), 1);
    for (const broker of [small, await open(2_000, small.name)])
      h.equal([await broker.retryNow("q"), await broker.returnToSource()], [0, 0]);
    const large = await open(undefined, small.name);
    h.equal(await large.returnToSource(), 1);
    h.equal(
      (await large.select("q").toArray()).map(({ key, priority, body }) => [key, priority, body.length]),
      [
        ["a", 9, 1_500],
        [null, 9, 1_500],
      ],
    );
  }),
);

/** Queues a chosen file in each way, deletes it, and returns for each message whether the whole file is in what is sent. */
async function sendDeleted(page) {
  const folder = mkdtempSync(join(tmpdir(), "pocket-broker-file-"));
  try {
    writeFileSync(join(folder, "video.mp4"), "frame ".repeat(400_000));
    const input = await page.page.evaluateHandle(() =>
      document.body.appendChild(Object.assign(document.createElement("input"), { type: "file" })),
    );
    await input.uploadFile(join(folder, "video.mp4"));
    await page.step(
      withEntries(async (h, _, t) => {
        const [[file], form] = [document.querySelector("input").files, new FormData()];
        form.set("video", file);
        const broker = await h.open({ definitions: { queues: { q: {} } } });
        for (const store of [broker, await t.openOutbox(broker.name)]) {
          for (const body of [
            file,
            form,
            new File([file], "b.mp4"),
            new Blob(["head", file]),
            file.slice(),
            new Blob([file.slice(0, 6), file.slice(6)]),
          ])
            await store.enqueue("q", await t.toStoredRequest(new Request("/api/x", { method: "POST", body })));
        }
        h.state.broker = broker;
      }),
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
  return page.step(
    withEntries(async (h, _, t) => {
      const { broker } = h.state;
      const server = t.scriptedServer(200);
      await broker.relay().idle();
      await broker.drain("q", t.replay({ fetch: server.fetch }));
      await h.rejects(
        t.toStoredRequest(new Request("/api/x", { method: "POST", body: document.querySelector("input").files[0] })),
        { code: "InvalidArgument" },
      );
      return server.requests.map(({ body }) => body.includes("frame ".repeat(400_000)));
    }),
  );
}

withPages(
  "a file that is deleted after it was queued arrives whole, also in a private window",
  0,
  async () => {
    for (const open of [newPage, newPrivatePage]) {
      const page = await open();
      try {
        assert.deepEqual(await sendDeleted(page), Array(12).fill(true));
        await page.cleanUp();
      } finally {
        await page.close();
      }
    }
  },
  needsBlobs,
);

inPage(
  "a request whose Blob can't be read fails unsent, and says why",
  withEntries(async (h, _, t) => {
    const server = t.scriptedServer(200);
    const { broker, add, start } = await t.openSender(h, "replay", { fetch: server.fetch });
    await add("a", new Uint8Array(2 ** 20));
    h.patch(
      Blob.prototype,
      "arrayBuffer",
      () => () => Promise.reject(new DOMException("No such file", "NotFoundError")),
    );
    await start();
    const { state, lastError, mayBeApplied } = await broker.pending("requests").first();
    h.equal([state, mayBeApplied, server.requests], ["failed", false, []]);
    h.match(lastError, /its file has changed or is gone \(NotFoundError/);
  }),
);

inPage(
  "a relayed file is stored once, also after a failed attempt and a retry",
  withEntries(async (h, _, t) => {
    const broker = await h.open({ definitions: { queues: { q: {} } } });
    const outbox = await t.openOutbox(broker.name);
    await outbox.enqueue(
      "q",
      await t.toStoredRequest(new Request("/api/x", { method: "POST", body: new Uint8Array(2 ** 21) })),
      { key: "a" },
    );
    await broker.relay().idle();
    const db = await h.raw(broker.name);
    const copies = async () => {
      const stores = db.transaction([...db.objectStoreNames]);
      return (await Promise.all([...db.objectStoreNames].map((name) => h.done(stores.objectStore(name).getAll()))))
        .flat()
        .filter((value) => h.holdsBlob(value)).length;
    };
    const counts = [await outbox.count(), await copies()];
    for (const status of [422, 200]) {
      await broker.retryNow("q");
      await broker.drain("q", t.replay({ fetch: t.scriptedServer(status).fetch }));
      counts.push(await copies());
    }
    h.equal(counts, [0, 1, 1, 0]);
  }),
  needsBlobs,
);

withPages(
  "a bare File in a body outlives its file, also in a private window",
  0,
  async () => {
    for (const open of [newPage, newPrivatePage]) {
      const [page, folder] = [await open(), mkdtempSync(join(tmpdir(), "pocket-broker-file-"))];
      try {
        writeFileSync(join(folder, "video.mp4"), "frame ".repeat(400_000));
        const input = await page.page.evaluateHandle(() =>
          document.body.appendChild(Object.assign(document.createElement("input"), { type: "file" })),
        );
        await input.uploadFile(join(folder, "video.mp4"));
        await page.step(async (h) => {
          const { files } = document.querySelector("input");
          const [file] = files;
          const broker = await h.open({ definitions: { queues: { q: {} } } });
          await broker.enqueue("q", file);
          await broker.enqueueMany("q", [{ 0: file.slice() }, files]);
          await broker.transaction((tx) => tx.enqueue("q", [new Blob([file])]));
          Object.assign(h.state, { broker, described: [file.name, file.type, file.lastModified] });
        });
        rmSync(join(folder, "video.mp4"));
        await page.run(async (h) => {
          const [file, ...holders] = h.bodies(await h.state.broker.select("q").toArray());
          h.equal([file.name, file.type, file.lastModified], h.state.described);
          for (const blob of [file, ...holders.map((holder) => holder[0])])
            h.ok((await blob.text()) === "frame ".repeat(400_000));
        });
      } finally {
        rmSync(folder, { recursive: true });
        await page.close();
      }
    }
  },
  needsBlobs,
);

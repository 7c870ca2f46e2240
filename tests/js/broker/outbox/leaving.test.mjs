/** `broker.enqueue` in a page that is being left. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { address, withPages } from "../../fixtures/harness.mjs";
import { inStagingPage, withStaging } from "../../fixtures/staging-tests.mjs";

const WAYS = {
  "a reload": (page) => page.reload(),
  "a navigation": async ({ page, ready }) => {
    await page.goto(address("/fixtures/away.html"));
    await page.goto(address());
    await ready();
  },
};

for (const [way, leave] of Object.entries(WAYS)) {
  for (const hasCodec of [false, true]) {
    withPages(
      `enqueue in pagehide and visibilitychange survives ${way}, once and in order${hasCodec ? ", with a codec" : ""}`,
      1,
      async ([page]) => {
        const name = `leaving-${crypto.randomUUID()}`;
        await page.step(
          withStaging(async (_h, _, t, [name, hasCodec]) => {
            const broker = await t.openWith(undefined, hasCodec ? { codec: t.freezingCodec().codec } : {}, name);
            await broker.enqueue("mail", 0, { key: "draft" });
            let count = 0;
            const save = () => {
              for (let call = 0; call < 20; call += 1) broker.enqueue("mail", ++count, { key: "draft" });
              broker.enqueueMany("mail", [++count, ++count], { key: "draft" });
            };
            addEventListener("pagehide", save, { once: true });
            document.addEventListener("visibilitychange", save, { once: true });
          }),
          [name, hasCodec],
        );
        await leave(page);
        const bodies = await page.step(
          withStaging(async (h, pb, t, [name, hasCodec]) => {
            h.afterwards(() => pb.deleteBroker(name));
            const open = () => t.openWith(undefined, hasCodec ? { codec: t.freezingCodec().codec } : {}, name);
            const [broker] = await Promise.all([open(), open()]);
            await broker.enqueue("mail", 45, { key: "draft" });
            return t.bodiesIn(broker);
          }),
          [name, hasCodec],
        );
        assert.deepEqual(bodies, [...Array(46).keys()]);
      },
    );
  }
}

withPages("an open tab gets what another one enqueues as it leaves", 2, async ([staying, leaving]) => {
  const name = await staying.step(
    withStaging(async (h, _, t) => {
      h.state.broker = await t.openWith();
      return h.state.broker.name;
    }),
  );
  await leaving.step(
    withStaging(async (_h, _, t, name) => {
      const broker = await t.openWith(undefined, {}, name);
      addEventListener("pagehide", () => broker.enqueue("mail", "last words"), { once: true });
    }),
    name,
  );
  await leaving.reload();
  await staying.run(async (h) => {
    h.equal(h.bodies(await h.state.broker.receive("mail", { timeout: 20_000 })), ["last words"]);
  });
});

withPages("enqueue in pagehide survives although the page's commits never get their turn", 1, async ([page]) => {
  const name = `leaving-${crypto.randomUUID()}`;
  await page.step(
    withStaging(async (h, _, t, name) => {
      const broker = await t.openWith(undefined, {}, name);
      const store = (await h.raw(`pocket-broker:leaving:${name}`)).transaction("staged").objectStore("staged");
      const block = () => store.count().addEventListener("success", block);
      block();
      for (let listener = 0; listener < 12; listener += 1)
        addEventListener("pagehide", () => broker.enqueue("mail", new Map([[listener, new Date(0)]]), { key: 1 }));
    }),
    name,
  );
  await page.reload();
  await page.run(
    withStaging(async (h, pb, t, name) => {
      h.afterwards(() => pb.deleteBroker(name));
      h.equal(
        await t.bodiesIn(await t.openWith(undefined, {}, name)),
        Array.from({ length: 12 }, (_, listener) => new Map([[listener, new Date(0)]])),
      );
      h.equal(t.copiesOf(name), []);
    }),
    name,
  );
});

inStagingPage("a message whose copy another broker stages first arrives once, with its id", async (h, _, t) => {
  const broker = await t.openWith();
  const other = await t.openWith(undefined, {}, broker.name);
  let second;
  h.patch(
    IDBObjectStore.prototype,
    "getAllKeys",
    (original) =>
      function (...given) {
        if (this.name === "batches") second ??= t.inEvent("beforeunload", () => broker.enqueue("mail", 2));
        return original.apply(this, given);
      },
  );
  const first = await t.inPagehide(() => other.enqueue("mail", 1));
  await other.count("mail");
  const ids = [first, await second];
  h.equal(
    (await broker.select("mail").toArray()).map(({ messageId }) => messageId),
    ids,
  );
});

inStagingPage("a copy that a crash brings back is not sent again, also not to the next user", async (h, pb, t) => {
  const closing = await t.openWith();
  const { name } = closing;
  const open = () => t.openWith(undefined, {}, name);
  await Promise.all(t.inPagehide(() => [closing.enqueue("mail", "once"), closing.close()]));
  const [copy] = t.copiesOf(name);
  h.equal(h.bodies(await (await open()).receive("mail")), ["once"]);

  localStorage.setItem(...copy);
  h.equal([await t.bodiesIn(await open()), t.copiesOf(name)], [[], []]);

  localStorage.setItem(...copy);
  await pb.deleteBroker(name);
  h.equal(t.copiesOf(name), []);
  // A worker's deleteBroker leaves it, too.
  localStorage.setItem(...copy);
  h.equal([await t.bodiesIn(await open()), t.copiesOf(name)], [[], []]);
});

inStagingPage("only the newest marks of batches are kept", async (h, _, t) => {
  const broker = await t.openWith();
  const database = await h.raw(`pocket-broker:leaving:${broker.name}`);
  const marks = (mode) => database.transaction("batches", mode).objectStore("batches");
  const store = marks("readwrite");
  for (let index = 100; index < 250; index += 1) store.add("page", `000000000000${index}`);
  await t.inPagehide(() => broker.enqueue("mail"));
  await broker.count("mail");
  const kept = await h.done(marks().getAllKeys());
  h.equal([kept.length, kept[0]], [101, "000000000000150"]);
});

inStagingPage(
  "in a page that stays, staged calls keep their ids, options and place among other calls",
  async (h, _, t) => {
    const broker = await t.openWith();
    const calls = [broker.enqueue("mail", new File(["waits for its copy"], "a.txt"), { key: 1 })];
    t.inPagehide(() =>
      calls.push(
        broker.enqueue("mail", "replaced", { key: 2 }),
        broker.enqueueMany("mail", ["b", "c"], { key: 2, replace: true, headers: { by: "me" } }),
        broker.enqueue("mail", "cancelled", { key: 3 }),
        broker.cancel("mail", { key: 3 }),
        broker.enqueue("mail", "d", { key: 3 }),
        h.rejects(broker.enqueue("male", 1), { code: "QueueNotFound" }),
      ),
    );
    calls.push(broker.enqueue("mail", "e", { key: 3 }));
    const [a, , [b, c], , cancelled, d, , e] = await Promise.all(calls);
    const rows = await broker.select("mail").toArray();
    h.equal([rows.map(({ messageId }) => messageId), cancelled], [[a, b, c, d, e], 1]);
    h.equal([await rows[0].body.text(), rows[2].headers], ["waits for its copy", { by: "me" }]);
  },
);

inStagingPage("a staged body is encoded, and nothing is staged before the codec has answered", async (h, _, t) => {
  const { codec, frozen, wake } = t.freezingCodec("secret");
  const broker = await t.openWith(undefined, { codec });
  const staged = [];
  h.patch(
    IDBObjectStore.prototype,
    "add",
    (original) =>
      function (value, ...rest) {
        if (this.name === "staged") staged.push(value.pocketBroker.body);
        return original.call(this, value, ...rest);
      },
  );
  const calls = t.inPagehide(() => ["secret", "next"].map((body) => broker.enqueue("mail", body)));
  await frozen;
  h.equal(staged, []);
  wake();
  await Promise.all(calls);
  h.equal(staged, [await codec.encode("secret"), await codec.encode("next")]);
  h.equal(await t.bodiesIn(broker), ["secret", "next"]);
});

withPages("a dialog's sends in pagehide survive a reload, once and in order", 1, async ([page]) => {
  const name = `leaving-${crypto.randomUUID()}`;
  await page.step(
    withStaging(async (_h, _, t, name) => {
      const { dialog } = await t.openDialog({}, name);
      await dialog.send("DEFAULT", 0);
      addEventListener("pagehide", () => {
        dialog.send("DEFAULT", 1, { headers: { by: "me" } });
        dialog.sendMany([{ body: 2 }, { body: 3 }]);
      });
    }),
    name,
  );
  await page.reload();
  await page.run(async (h, pb, name) => {
    h.afterwards(() => pb.deleteBroker(name));
    const rows = await (await h.open({}, name)).select("server").toArray();
    h.equal([h.bodies(rows), rows[1].headers], [[0, 1, 2, 3], { by: "me" }]);
  }, name);
});

inStagingPage("if staging fails, the engine stores the message", async (h, _, t) => {
  const broker = await t.openWith();
  h.patch(
    IDBObjectStore.prototype,
    "add",
    (original) =>
      function (...given) {
        if (this.name === "staged" && given[0].pocketBroker.body === 2) throw new DOMException("", "UnknownError");
        return original.apply(this, given);
      },
  );
  await t.inPagehide(() => broker.enqueueMany("mail", [1, 2]));
  h.equal(await t.bodiesIn(await h.reopen(broker)), [1, 2]);
});

inStagingPage(
  "saved records of format 4 are relayed with their bodies and options",
  async (h, pb, t, saved) => {
    const [broker, app] = [
      await t.openWith(undefined, { codec: t.freezingCodec().codec }),
      await (await import("/fixtures/database.mjs")).restore(pb.decodeBody(saved).database),
    ];
    await t.relayOnce(broker, { database: app, store: "staged" });
    h.equal(
      (await broker.pending("mail").toArray()).map(({ body, key }) => [body, key]),
      [
        ["encoded", "7"],
        [undefined, null],
      ],
    );
  },
  {
    argument: JSON.parse(gunzipSync(readFileSync(new URL("../../fixtures/schemas/staged-4.json.gz", import.meta.url)))),
  },
);

inStagingPage(
  "a saved database of version 2 and its copies give each message once",
  async (h, pb, t, saved) => {
    const { name, database, copies } = pb.decodeBody(saved);
    h.afterwards(() => pb.deleteBroker(name));
    await (await import("/fixtures/database.mjs")).restore(database, `pocket-broker:leaving:${name}`);
    for (const copy of copies) localStorage.setItem(...copy);
    h.equal(await t.bodiesIn(await t.openWith(undefined, {}, name)), ["committed", new Set(["dropped"])]);
  },
  {
    argument: JSON.parse(
      gunzipSync(readFileSync(new URL("../../fixtures/schemas/leaving-2.json.gz", import.meta.url))),
    ),
  },
);

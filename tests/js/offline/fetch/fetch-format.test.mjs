// The saved databases of `pocket-broker/fetch` keep opening. SAVE_SCHEMA=1 writes the fixture if it is missing.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { inPage, withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

const FORMAT = 5;

const save = withFetch(async (h, f, pb) => {
  const { dump } = await import("/fixtures/database.mjs");
  f.logs();
  let key = "a";
  const { offline, direct, post, next, shows } = f.open({ name: "saved", key: () => key });
  await offline.broker();
  await direct("failed");
  (await next()).answer(422);
  await shows(([row]) => row.state === "failed");
  await direct("relayed");
  await next();
  // The broker takes no more.
  await (await offline.broker()).alterQueue("requests", { maxLength: 1 });
  await post("large".padEnd(10_000));
  key = "b";
  await direct("paused", 503, { "Retry-After": "1" });
  key = null;
  post("direct", { mode: "same-origin" });
  await next();
  await offline.close();
  await (await h.open({}, "saved")).alterQueue("requests", { maxLength: Infinity });
  return JSON.stringify(await pb.encodeBody([await dump("saved"), await dump("pocket-broker:fetch:saved")]));
});

const saveEarly = withFetch(async (_, f, pb) => {
  const { dump } = await import("/fixtures/database.mjs");
  const { offline, direct, post, next, shows } = f.open({ name: "saved", ...f.NO_ENGINE });
  await direct("done");
  for (const body of ["refused", "queued"]) await post(body);
  for (const status of [201, 422]) (await next()).answer(status);
  await shows(([row]) => /422/.test(row.lastError));
  await offline.close();
  return JSON.stringify(await pb.encodeBody(await dump("pocket-broker:fetch:saved")));
});

async function fixtureOf(page, name, make) {
  const fixture = new URL(`../../fixtures/schemas/${name}.json.gz`, import.meta.url);
  if (process.env.SAVE_SCHEMA && make && !existsSync(fixture)) {
    writeFileSync(fixture, gzipSync(await page.step(make)));
    await page.cleanUp();
    await page.reload();
  }
  return gunzipSync(readFileSync(fixture)).toString();
}

withPages("the stored answers of format 3 are judged, and one that is done lasts a day", 1, async ([page]) =>
  page.run(
    withFetch(async (h, f, pb, saved) => {
      const { restore } = await import("/fixtures/database.mjs");
      const entry = await pb.decodeBody(JSON.parse(saved));
      const [[, { at }]] = entry.stores.done.records;
      let now;
      h.patch(Date, "now", () => () => now);
      for (const [hours, early] of [
        [23, ["201 to done"]],
        [25, []],
      ]) {
        now = at + hours * 3_600_000;
        const name = h.name();
        await restore(entry, `pocket-broker:fetch:${name}`);
        const { offline, shows } = f.open({ name, fetch: async (_, { body }) => new Response(body) });
        await shows((rows) => rows.length === 1);
        const outcomes = await (await offline.broker()).outcomes("requests").toArray();
        h.equal(
          outcomes.map(({ state, result }) => result?.body ?? state),
          [...early, "failed", "queued"],
        );
      }
    }),
    await fixtureOf(page, "fetch-3-answers", saveEarly),
  ),
);

for (let format = 1; format <= FORMAT; format += 1)
  withPages(
    `requests of format ${format} in every phase are sent once, with their keys and in order`,
    1,
    async ([page]) => {
      const fixture = await fixtureOf(page, `fetch-${format}`, format === FORMAT && save);
      await page.run(
        withFetch(async (h, f, pb, saved) => {
          const { restore } = await import("/fixtures/database.mjs");
          const [broker, entry] = await pb.decodeBody(JSON.parse(saved));
          await restore(broker, "saved");
          await restore(entry, "pocket-broker:fetch:saved");
          const sent = [];
          const fetch = async (_, { body, headers, mode }) =>
            new Response(sent.push([headers.get("Idempotency-Key"), body, mode]));
          const { offline } = f.open({ name: "saved", fetch });
          h.equal(
            [
              await offline.flush({ timeout: Infinity }),
              await offline.retry(),
              await offline.flush({ timeout: Infinity }),
            ],
            [1, 1, 0],
          );
          h.equal(sent.find(([, body]) => body === "direct")[2], entry.version === 1 ? undefined : "same-origin");
          const ids = entry.stores.requests.records.map(([, { id }]) => id);
          const numbered = sent.map(([key, body]) => [ids.indexOf(key), body]);
          h.equal(
            numbered.map(([number]) => number).filter((number) => number < 3),
            [1, 2, 0],
          );
          h.equal(
            numbered.sort().map(([, body]) => body),
            ["failed", "relayed", "large".padEnd(10_000), "paused", "direct"],
          );
        }),
        fixture,
      );
    },
  );

inPage(
  "a journal of format 2 is sent in order and before a new call, unless deleteBroker has deleted it",
  withFetch(async (h, f, pb) => {
    const items = await (await fetch("/fixtures/schemas/fetch-2-journal.json")).json();
    Object.assign(localStorage, items);
    await pb.deleteBroker("saved");
    h.equal(
      Object.keys(items).filter((key) => key in localStorage),
      [],
    );
    Object.assign(localStorage, items);
    const { offline, post, next, requests } = f.open({ name: "saved" });
    h.ok(f.isQueued(await post("c")));
    for (const status of [201, 201, 201]) (await next()).answer(status);
    h.equal([await offline.flush(), requests.map(({ body }) => body)], [0, ["a", "b", "c"]]);
  }),
);

const saveOwned = withFetch(async (_, f, pb) => {
  const { dump } = await import("/fixtures/database.mjs");
  const headers = () => ({ Authorization: f.jwt({ sub: "ann" }) });
  const { offline, direct, post, next, shows } = f.open({ name: "saved", ...f.NO_ENGINE, headers });
  await direct("superseded", 429, {}, { method: "PUT" });
  (await next()).answer(422);
  await shows(([row]) => row.state === "failed");
  await direct("newer", 200, {}, { method: "PUT" });
  await direct("queued", 429, { "Retry-After": "1" }, { headers: headers() });
  dispatchEvent(new Event("pagehide"));
  post(new TextEncoder().encode("journal"), { keepalive: true, headers: headers() });
  const journal = Object.entries(localStorage).filter(([key]) => key.startsWith("pocket-broker:fetch:"));
  await offline.close();
  return JSON.stringify(await pb.encodeBody([await dump("pocket-broker:fetch:saved"), Object.fromEntries(journal)]));
});

withPages("in format 4 and its journal, requests wait for their user, and a superseded one stays", 1, async ([page]) =>
  page.run(
    withFetch(async (h, f, pb, saved) => {
      const { restore } = await import("/fixtures/database.mjs");
      const [entry, journal] = await pb.decodeBody(JSON.parse(saved));
      for (const [, { request }] of entry.stores.requests.records) h.equal(request.subject, "ann");
      await restore(entry, "pocket-broker:fetch:saved");
      Object.assign(localStorage, journal);
      const sent = [];
      let sub = "bob";
      const { offline, shows } = f.open({
        name: "saved",
        origins: [entry.stores.requests.records[0][1].request.url],
        headers: () => ({ Authorization: f.jwt({ sub }) }),
        fetch: async (...call) => new Response(sent.push(await new Request(...call).text())),
      });
      await shows(([row]) => row.reason.kind === "superseded");
      h.equal([await offline.flush(), sent], [3, []]);
      sub = "ann";
      await offline.retry();
      h.equal([await offline.flush(), sent], [1, ["queued", "journal"]]);
    }),
    await fixtureOf(page, "fetch-4-owners", saveOwned),
  ),
);

withPages(
  "the requests that f6ae443a left are sent whole, in order and with their keys, and its outcomes are kept",
  1,
  async ([page]) =>
    page.run(
      withFetch(async (h, f, pb, saved) => {
        const { restore } = await import("/fixtures/database.mjs");
        const { databases, done, keys, at } = await pb.decodeBody(JSON.parse(saved));
        const shift = at + 3_600_000 - Date.now();
        h.patch(Date, "now", (now) => () => now() + shift);
        for (const [name, database] of Object.entries(databases)) await restore(database, name);
        await (await h.open({}, "released")).alterQueue("requests", { maxLength: Infinity });
        const sent = [];
        const { offline, shows } = f.open({
          name: "released",
          fetch: async (...call) => new Response(sent.push(new Request(...call))),
        });
        h.equal([await offline.flush({ timeout: Infinity }), sent.length], [1, 5]);

        const has = (name) => (request) => request.headers.get("Idempotency-Key") === keys[name];
        const [direct] = sent.splice(sent.findIndex(has("direct")), 1);
        const [running, bytes, blob, form] = sent;
        h.ok(has("direct")(direct) && has("running")(running));
        h.equal(await Promise.all([direct, running, bytes, blob].map((request) => request.text())), [
          "direct",
          "running",
          "bytes",
          "blob".padEnd(70_000),
        ]);
        h.equal(
          [bytes.method, bytes.headers.get("If-Match"), blob.headers.get("Content-Type")],
          ["PUT", '"1"', "image/png"],
        );
        h.equal(await (await form.formData()).get("photo").text(), "pixels");
        const [failed] = await shows((rows) => rows.length === 1);
        h.equal([failed.state, failed.headers.HttpBody], ["failed", "422 to failed"]);
        h.equal(failed.reason, { kind: "refused", status: 422 });
        h.equal((await (await offline.broker()).outcome("requests", done)).result.body, "201 to done");
      }),
      await fixtureOf(page, "fetch-1-released"),
    ),
);

withPages("the requests that 3c102d24 cancelled are not sent, and get their outcomes", 1, async ([page]) =>
  page.run(
    withFetch(async (h, f, pb, saved) => {
      const { restore } = await import("/fixtures/database.mjs");
      const { database, tried, untried, kept, at } = await pb.decodeBody(JSON.parse(saved));
      const shift = at + 3_600_000 - Date.now();
      h.patch(Date, "now", (now) => () => now() + shift);
      const name = h.name();
      await restore(database, `pocket-broker:fetch:${name}`);
      const sent = [];
      const fetch = async (_, { body, headers }) => new Response(sent.push([body, headers.get("Idempotency-Key")]));
      const { offline } = f.open({ name, fetch });
      const broker = await offline.broker();
      h.equal([await offline.flush({ timeout: Infinity }), sent], [0, [["kept", kept]]]);
      for (const id of [tried, untried]) {
        const { state, mayBeApplied } = await broker.outcome("requests", id);
        h.equal([state, mayBeApplied], ["cancelled", id === tried]);
      }
    }),
    await fixtureOf(page, "fetch-3-cancelled"),
  ),
);

const saveJudged = withFetch(async (_, f, pb) => {
  const { dump } = await import("/fixtures/database.mjs");
  const { offline, direct, next, shows } = f.open({ name: "saved", ...f.NO_ENGINE, maxServerFailures: 1 });
  let messageId;
  for (const [body, status] of [
    ["refused", 422],
    ["given up", 500],
    ["retried", 422],
  ]) {
    messageId = f.idOf(await direct(body, 429));
    (await next()).answer(status);
    await shows((rows) => rows.every(({ state }) => state === "failed"));
  }
  await offline.retry({ messageId });
  const { key } = await next();
  await offline.close();
  return JSON.stringify(await pb.encodeBody([await dump("pocket-broker:fetch:saved"), key]));
});

withPages(
  "requests that have failed without the engine stay failed, and a retried one keeps its new key",
  1,
  async ([page]) =>
    page.run(
      withFetch(async (h, f, pb, saved) => {
        const { restore } = await import("/fixtures/database.mjs");
        const [entry, key] = await pb.decodeBody(JSON.parse(saved));
        await restore(entry, "pocket-broker:fetch:saved");
        const sent = [];
        const fetch = async (_, { body, headers }) => new Response(sent.push([body, headers.get("Idempotency-Key")]));
        const { offline, shows } = f.open({ name: "saved", fetch });
        await shows(() => true);
        const broker = await offline.broker();
        h.equal(
          [await offline.flush({ timeout: Infinity }), await broker.count("error"), sent],
          [2, 2, [["retried", key]]],
        );
      }),
      await fixtureOf(page, "fetch-3-judged", saveJudged),
    ),
);

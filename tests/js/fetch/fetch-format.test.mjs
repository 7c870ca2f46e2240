// The saved databases of `pocket-broker/fetch` keep opening. SAVE_SCHEMA=1 writes the fixture if it is missing.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { inPage, withPages } from "../fixtures/harness.mjs";
import { withFetch } from "../fixtures/offline-fetch-tests.mjs";

const FORMAT = 2;

const save = withFetch(async (h, f, pb) => {
  const { dump } = await import("/fixtures/database.mjs");
  f.logs();
  let key = "a";
  const { offline, direct, post, next, shows } = f.open({ name: "saved", key: () => key });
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

for (let format = 1; format <= FORMAT; format += 1)
  withPages(
    `requests of format ${format} in every phase are sent once, with their keys and in order`,
    1,
    async ([page]) => {
      const fixture = new URL(`../fixtures/schemas/fetch-${format}.json.gz`, import.meta.url);
      if (process.env.SAVE_SCHEMA && format === FORMAT && !existsSync(fixture)) {
        writeFileSync(fixture, gzipSync(await page.step(save)));
        await page.cleanUp();
        await page.reload();
      }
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
        gunzipSync(readFileSync(fixture)).toString(),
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

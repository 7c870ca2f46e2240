// A failed write to a URL is never sent over a later one that has succeeded. replay-superseded has the table of methods.
import { withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

/** A page keeps its engine, or a load that is under way, so each test has its own. */
const check = (title, body, argument) => withPages(title, 1, ([page]) => page.run(withFetch(body), argument));

for (const [mode, given] of Object.entries({ without: false, with: true }))
  check(
    `a failed PUT is superseded by a later write, whichever attempt sends that, ${mode} the engine`,
    async (h, f, _, hasEngine) => {
      const PUT = { method: "PUT" };
      for (const way of ["direct", "queued", "retried meanwhile", "with a password", "PATCH", "POST"]) {
        const { offline, direct, post, next, shows, requests } = f.open(hasEngine ? {} : f.NO_ENGINE);
        if (hasEngine) await offline.broker();
        const messageId = f.idOf(await direct("old", 429, {}, PUT));
        if (way === "queued") await post("new", PUT);
        await offline.retry();
        (await next()).answer(422);
        await shows(([row]) => row.state === "failed");
        const calling =
          way !== "queued" &&
          post(way === "with a password" ? '{"password":"x"}' : "new", /^P/.test(way) ? { method: way } : PUT);
        const newer = await next();
        if (way === "retried meanwhile") await offline.retry({ messageId });
        newer.answer(200);
        await calling;
        const [row] = await shows(
          ([old, other]) => old.reason?.kind === "superseded" && old.state === "failed" && !other,
        );
        h.equal([row.body.body, await offline.retry(), await offline.flush(), requests.length], ["old", 0, 1, 3], way);
        if (hasEngine) {
          await (await offline.broker()).retryNow("requests");
          h.equal([await offline.flush(), requests.length], [1, 3]);
          await shows(([{ state }]) => state === "failed");
        }
        h.equal([await f.drawn(offline), await offline.cancel({ messageId })], [["superseded"], 1]);
      }
    },
    given,
  );

check("a failed PATCH can be retried after a later one to other fields", async (h, f) => {
  const answers = [429, 422, 200, 200];
  const { offline, post, shows } = f.open({ fetch: async () => new Response("OK", { status: answers.shift() }) });
  await post('{"title":"old"}', { method: "PATCH" });
  await offline.flush();
  await shows(([row]) => row.state === "failed");
  await post('{"done":true}', { method: "PATCH" });
  h.equal([await offline.retry(), await offline.flush(), answers], [1, 0, []]);
});

check("a later PUT that is refused, or gets a page, supersedes nothing", async (h, f) => {
  const answers = [429, 422, 422, 200, 200];
  const fetch = async () =>
    new Response(answers.length === 2 ? "<!doctype html>" : "OK", {
      status: answers.shift(),
      headers: { "Content-Type": "text/html" },
    });
  const { offline, post, shows } = f.open({ fetch });
  await post("old", { method: "PUT" });
  await offline.flush();
  await shows(([row]) => row.state === "failed");
  for (const body of ["refused", "signed out"]) await post(body, { method: "PUT" });
  h.equal([await offline.retry(), await offline.flush(), answers], [1, 0, []]);
});

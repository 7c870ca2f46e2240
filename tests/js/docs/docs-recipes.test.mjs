/** The shared work of docs/handlers.md and docs/recipes/bulk-endpoint.md, which need more than the one page that docs.test.mjs gives a program. */
import { newPage, withPages } from "../fixtures/harness.mjs";

withPages("tabs work on different books at once, and one takes over the chapter of a tab that closes", 1, async ([staying]) => {
  const leaving = await newPage();
  await leaving.step(async () => {
    const { submit, work } = await import("/fixtures/shared-work.js");
    await submit("first", ["a", "a b"]);
    await new Promise((begun) => work(() => new Promise(() => begun())));
  });
  await staying.step(async (h) => {
    const { broker, submit, work } = await import("/fixtures/shared-work.js");
    await submit("second", ["a b c"]);
    work((text) => text.split(" ").length);
    await h.until(() => broker.count("counts"), "the second book");
    h.equal(await broker.count("chapters"), 2);
  });
  await leaving.close();
  await staying.run(async (h) => {
    const { broker } = await import("/fixtures/shared-work.js");
    await h.until(async () => await broker.count("chapters") === 0, "the first book", 30_000);
    h.equal(h.bodies(await broker.select("counts").toArray()), [3, 1, 2]);
  });
});

withPages("a bulk endpoint stores each reading once, in its meter's order, despite a login page, a lost response, a weak link and a refused item", 1, async ([page]) => {
  await page.run(async (h) => {
    const stored = new Map();
    let [requests, losses] = [0, 0];
    h.watchFetch(async (real, url, init) => {
      if (!String(url).endsWith("/api/readings")) return real(url, init);
      const items = JSON.parse(init.body);
      requests += 1;
      if (requests <= 2) return new Response("Sign in", { headers: { "Content-Type": "text/html" } });
      if (items.length > 60) throw new TypeError("Failed to fetch");
      if (items.some(({ reading }) => reading.value === 7)) return new Response(null, { status: 422 });
      for (const { id, reading } of items) stored.set(id, reading);
      if (items.some(({ reading }) => reading.value === 40) && ++losses === 1) throw new TypeError("Failed to fetch");
      return new Response(null, { status: 204 });
    });
    const { broker, save, sender } = await import("/fixtures/bulk-endpoint.js");
    broker.addEventListener("message-failed", () => {});
    await Promise.all(Array.from({ length: 250 }, (_, value) => save({ meter: value % 50, value })));
    await h.until(async () => await broker.count("readings") === 5, "the backlog, without the meter on hold");
    await sender.stop();
    const valuesOf = (meter) => [...stored.values()].filter((reading) => reading.meter === meter).map(({ value }) => value);
    h.equal([stored.size, valuesOf(0), valuesOf(7)], [245, [0, 50, 100, 150, 200], []]);
    h.equal((await broker.pending("readings").toArray()).map(({ state, lastError }) => [state, lastError]), [["failed", "The server answered 422."], ...Array(4).fill(["ready", null])]);
  });
});

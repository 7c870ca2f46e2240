/** The recipe of docs/recipes/multi-tab.md, which needs more than the one page that docs.test.mjs gives a program. */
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

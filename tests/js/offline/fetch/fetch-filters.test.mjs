// `retry` and `cancel` read a filter as the broker does, although the engine may not have loaded.
import { withPages } from "../../fixtures/harness.mjs";
import { withFetch } from "../../fixtures/offline-fetch-tests.mjs";

withPages("without the engine, a filter is refused if the broker refuses it, and an id has either case", 1, ([page]) =>
  page.run(
    withFetch(async (h, f) => {
      const { offline, direct } = f.open(f.NO_ENGINE);
      const messageId = f.idOf(await direct("note", 429));
      for (const filter of [{ messageId: "7" }, { messageId: "" }, { messageId: 7 }, { key: "\ud800" }])
        for (const call of ["retry", "cancel"])
          h.equal(await offline[call](filter).catch(({ code }) => code), "InvalidArgument");
      h.equal(await offline.cancel({ messageId: messageId.toUpperCase() }), 1);
    }),
  ),
);

/** What `openBroker` asks of the storage, and what it does at the same time. */
import { inPage } from "../../fixtures/harness.mjs";

inPage("the staging database opens while the definitions are stored, and its records wait for them", async (h, pb) => {
  const name = h.name();
  const staging = await h.raw(`pocket-broker:leaving:${name}`, 1, (database) =>
    database.createObjectStore("staged", { autoIncrement: true }).add({
      pocketBroker: { format: 1, queue: "rows", messageId: crypto.randomUUID(), stagedAt: Date.now(), body: "staged" },
    }),
  );
  staging.close();
  const seen = h.spy();
  let commitsBefore;
  h.patch(
    IDBFactory.prototype,
    "open",
    (original) =>
      function (...args) {
        if (args[0] === staging.name) commitsBefore ??= seen.log.length;
        return original.apply(this, args);
      },
  );

  const refused = { queues: { rows: {} }, services: { Lost: { queue: "missing" } } };
  await h.rejects(pb.openBroker(name, { definitions: refused }), { code: "QueueNotFound" });
  h.equal(commitsBefore, 1, "commits before the staging database was opened");

  const broker = await h.open({ definitions: { queues: { rows: {} } } }, name);
  h.equal((await broker.receive("rows"))[0]?.body, "staged");
});

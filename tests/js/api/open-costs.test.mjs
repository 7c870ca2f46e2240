/** What `openBroker` asks of the storage, and what it does at the same time. */
import { inPage } from "../fixtures/harness.mjs";

inPage("a new broker writes its reserve without a read, and a known one opens in one transaction", async (h) => {
  const seen = h.spy();
  const reads = [];
  h.patch(
    IDBObjectStore.prototype,
    "getAllKeys",
    (original) =>
      function (...args) {
        reads.push(this.name);
        return original.apply(this, args);
      },
  );
  const writes = () => seen.transactions.splice(0).filter(({ mode }) => mode === "readwrite");

  const broker = await h.open({ definitions: { queues: { rows: {} } } });
  const [, reserve, ...rest] = writes();
  h.equal([reserve.stores, reserve.complete, rest.length], [["journal"], true, 1]);
  h.equal(reads.filter((store) => store === "journal").length, 1, "reads of the reserve");
  await broker.close();

  await (await h.open({}, broker.name)).queues();
  h.equal(writes().length, 1);
});

inPage("the staging database opens while the definitions are stored, and its records wait for them", async (h, pb) => {
  const name = h.name();
  const staging = await h.raw(`pocket-broker:leaving:${name}`, 1, (database) =>
    database.createObjectStore("staged", { autoIncrement: true }).add({
      pocketBroker: { format: 1, queue: "rows", messageId: crypto.randomUUID(), stagedAt: Date.now(), body: "staged" },
    }),
  );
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

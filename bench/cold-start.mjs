/** A worker that loads a library and stores one value when it is told to. Told again, it says how many values there are. */

const engineAt = (entry) => async (database) => {
  const { openBroker } = await import(entry);
  const broker = await openBroker(database, { definitions: { queues: { rows: {} } } });
  await broker.enqueue("rows", { n: 0 });
  return () => broker.count("rows");
};

const STARTS = {
  "pocket-broker": engineAt("/pkg/dist/index.js"),
  "other build": engineAt("/against/dist/index.js"),
  async outbox(database) {
    const { openOutbox } = await import("/pkg/dist/outbox.js");
    const outbox = await openOutbox(database);
    await outbox.enqueue("rows", { n: 0 });
    return () => outbox.count();
  },
  async Dexie(database) {
    const { Dexie } = await import("./peers/dexie.js");
    const db = new Dexie(database, { chromeTransactionDurability: "strict" });
    db.version(1).stores({ rows: "n" });
    await db.rows.add({ n: 0 });
    return () => db.rows.count();
  },
};

let count;
onmessage = async ({ data: { library, database } }) => {
  if (count) return postMessage(await count());
  count = await STARTS[library](database);
  postMessage("stored");
};
onunhandledrejection = ({ reason }) => reportError(reason);
postMessage("ready");

// Deletes what earlier versions, and the worker that sites copied from 0.3.0, have stored.
import { Database } from "../fetch/database.js";
import { QUEUE } from "../fetch/host.js";
import { KEEP_OUTCOMES } from "../fetch/record.js";
import { openBroker } from "../../broker/index.js";
import { coalesced } from "../../shared/coalesce.js";
import { fetchDatabase } from "../../shared/databases.js";
import { deleteCopy, listCopies } from "./copies.js";
import { loadEngine } from "./engine.js";
import { memory } from "./memory.js";
import { queueName } from "./queue.js";

export async function deleteOldCopies(ahead: string[]): Promise<void> {
  for (const { key, kind } of await listCopies())
    if (kind === "redirect" && !ahead.includes(key)) await deleteCopy(key);
  for (const name of await caches.keys()) {
    if (/^offline (pages|engine) /.test(name)) await caches.delete(name);
  }
}

/** An outcome had the page that followed its form, and it expires only while its user's broker is open. */
export const deleteOthersOutcomes: () => Promise<void> = /* @__PURE__ */ coalesced(async (): Promise<void> => {
  const { user, userSince, cleanedFor } = memory;
  if (cleanedFor === userSince) return;
  const databases = ((await indexedDB.databases?.()) ?? []).map(({ name = "" }) => name);
  const prefix = fetchDatabase(queueName(""));
  for (const database of databases.filter((name) => name.startsWith(prefix) && name !== prefix + user)) {
    const requests = new Database(database, () => {});
    await requests.transact("relaxed", async ({ done }) => done.clear()).finally(() => requests.disconnect());
    const name = queueName(database.slice(prefix.length));
    if (databases.includes(name)) await deleteOutcomes(name);
  }
  memory.cleanedFor = userSince;
});

async function deleteOutcomes(name: string): Promise<void> {
  await loadEngine(memory.wasm);
  const broker = await openBroker(name, { definitions: { queues: { [QUEUE]: { keepOutcomes: 0 } } } });
  try {
    await broker.poll();
    await broker.define({ queues: { [QUEUE]: { keepOutcomes: KEEP_OUTCOMES } } });
  } finally {
    await broker.close();
  }
}

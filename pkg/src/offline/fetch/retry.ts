// `offline.retry`. It waits for the engine only if it selects a request that no early attempt can send.
import type { PendingFilter } from "../../broker/index.js";
import type { Coordinator } from "./coordinator.js";
import type { Host } from "./host.js";
import { isFailed, isRelayed, isSelected, type Listed, type RequestRecord, retried } from "./record.js";

export async function retry(host: Coordinator, filter: PendingFilter): Promise<number> {
  const matching = (await host.store.list()).filter((record) => isSelected(record, filter));
  const current = matching.filter(({ request }) => !request.superseded);
  if (current.length === matching.length) return retryAll(host, filter);
  let count = 0;
  for (const { id, key } of current)
    count += await retryAll(host, { ...filter, ...(key !== null && { key }), messageId: id });
  return count;
}

async function retryAll(host: Coordinator, filter: PendingFilter): Promise<number> {
  const { store, loader, early } = host;
  const hasState = (record: Listed): boolean =>
    filter.state === undefined || filter.state === (isFailed(record) ? "failed" : "retrying");
  const matching = (await store.list()).filter((record) => isSelected(record, filter));
  const selected = matching.filter(hasState);
  await resetFailures(host, selected);
  const { engine } = loader;
  if (engine && !selected.some(early.lacksEngine)) return engine.retry(filter);

  // An offered request can't be revived, so an offer that is under way has to end first.
  await engine?.handOver();
  const revived = await revive(host, selected.filter(isFailed).filter(early.lacksEngine));
  const waiting = selected.filter((record) => record.triedAt && early.canSend(record));
  if (waiting.length > 0) early.endWaits(true);
  await host.refresh();
  const count = revived.size + waiting.length;
  // Only the engine knows the state of a request that it has.
  const needsEngine =
    engine ||
    matching.some(isRelayed) ||
    selected.some((record) => !revived.has(record.id) && early.needsEngine(record));
  return needsEngine ? count + (await (await loader.load()).retry(filter)) : count;
}

async function resetFailures({ store }: Host, records: Listed[]): Promise<void> {
  const counted = records.filter(({ serverFailures }) => serverFailures);
  if (counted.length === 0) return;
  await store
    .edit("relaxed", counted, ({ record }, { requests }) => requests.put({ ...record, serverFailures: 0 }))
    // The requests are retried all the same, and reach their limit sooner.
    .catch(() => {});
}

/** Puts failed requests back into their lanes, unless the engine may have them. Returns their ids. */
async function revive({ store }: Host, records: Listed[]): Promise<Set<string>> {
  if (records.length === 0) return new Set();
  const edited = await store.edit(
    "strict",
    records,
    ({ record, stage }, { requests }) => stage === "queued" && requests.put(asQueued(record)),
  );
  return new Set(edited.map(({ id }) => id));
}

function asQueued(record: RequestRecord): RequestRecord {
  return {
    ...record,
    ...retried(record),
    answer: undefined,
    // This refuses the edits of tabs that still see it as failed.
    tries: (record.tries ?? 0) + 1,
    triedAt: 0,
  };
}

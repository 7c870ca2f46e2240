// Copies to the records what has become of their messages, so that pages without the engine know it too.
import { resultOf } from "../../../shared/indexed-db.js";
import type { Row } from "../host.js";
import { isFailed, isRelayed, type Listed, type RequestRecord, retried } from "../record.js";
import type { RequestStore } from "../store.js";

/** `pending` must have been read after `records`: a relayed request that it lacks is then finished. */
export async function reconcile(store: RequestStore, records: Listed[], pending: Row[]): Promise<void> {
  const rows = new Map(pending.map((row) => [row.messageId, row]));
  const finished: Listed[] = [];
  const changed = new Map<string, Partial<RequestRecord>>();
  for (const record of records.filter(isRelayed)) {
    const row = rows.get(record.id);
    if (row === undefined) finished.push(record);
    else if (row.state !== "failed" && isFailed(record)) changed.set(record.id, retried(record));
    // A record with an `answer` has failed in an early attempt, and there may have been no room to store that.
    else if (row.state === "failed" && (!isFailed(record) || record.answer)) changed.set(record.id, failed(row));
  }
  // The deletes commit apart, because they need no room. The next read repeats what fails.
  await Promise.allSettled([remove(store, finished), change(store, changed)]);
}

/** The changes to the record of a request that has failed. */
export const failed = ({ headers, lastError, reason, mayBeApplied }: Row): Partial<RequestRecord> => ({
  lane: undefined,
  answer: undefined,
  failure: headers,
  lastError,
  reason,
  mayBeApplied,
  serverFailures: 0,
  lease: undefined,
});

/** Changes records by id. The broker has the truth, so a power failure may undo this. */
export const change = (store: RequestStore, changes: Map<string, Partial<RequestRecord>>): Promise<void> =>
  store.amend("relaxed", [...changes.keys()], ({ id }) => changes.get(id));

async function remove(store: RequestStore, records: Listed[]): Promise<void> {
  if (records.length === 0) return;
  const ids = records.map(({ id }) => id);
  await store.write("relaxed", ids, ({ requests }) =>
    Promise.all(
      runsOf(records).map(async ([first, last]): Promise<void> => {
        const range = IDBKeyRange.bound(first, last);
        const found = await resultOf<RequestRecord | undefined>(requests.get(range));
        // After `deleteBroker`, other requests may have these keys.
        if (found !== undefined && ids.includes(found.id)) requests.delete(range);
      }),
    ),
  );
  store.cache.noteRemoved(records);
}

/** The first and last of each run of consecutive keys. */
function runsOf(records: Listed[]): [number, number][] {
  const runs: [number, number][] = [];
  for (const { order } of records) {
    const run = runs.at(-1);
    if (run?.[1] === order - 1) run[1] = order;
    else runs.push([order, order]);
  }
  return runs;
}

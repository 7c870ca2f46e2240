// Copies to the records what has become of their messages, so that pages without the engine know it too.
import { recordWith } from "../database.js";
import type { Row } from "../host.js";
import { isFailed, isRelayed, laneOf, type Listed, type RequestRecord } from "../record.js";
import type { RequestStore } from "../store.js";

/** `pending` must have been read after `records`: a relayed request that it lacks is then finished. */
export async function reconcile(store: RequestStore, records: Listed[], pending: Row[]): Promise<void> {
  const rows = new Map(pending.map((row) => [row.messageId, row]));
  const finished = new Map<string, undefined>();
  const changed = new Map<string, Partial<RequestRecord>>();
  for (const record of records.filter(isRelayed)) {
    const row = rows.get(record.id);
    if (row === undefined) finished.set(record.id, undefined);
    else if (row.state !== "failed" && isFailed(record)) changed.set(record.id, retried(record));
    else if (row.state === "failed" && !isFailed(record)) changed.set(record.id, failed(row));
  }
  // The deletes commit apart, because they need no room. The next read repeats what fails.
  await Promise.allSettled([change(store, finished), change(store, changed)]);
}

/** The changes to the record of a request that has failed. */
export const failed = ({ headers, lastError, mayBeApplied }: Row): Partial<RequestRecord> => ({
  lane: undefined,
  answer: undefined,
  failure: headers,
  lastError,
  mayBeApplied,
});

/** The changes to the record of a failed request that is sent again. */
export const retried = ({ key }: RequestRecord): Partial<RequestRecord> => ({ lane: laneOf(key), lastError: null });

/** Changes records by id, and deletes those without a change. The broker has the truth, so a power failure may undo this. */
export async function change(
  store: RequestStore,
  changes: Map<string, Partial<RequestRecord> | undefined>,
): Promise<void> {
  if (changes.size === 0) return;
  await store.write("relaxed", [...changes.keys()], (stores) =>
    Promise.all(
      [...changes].map(async ([id, fields]): Promise<void> => {
        const record = await recordWith(stores, id);
        if (record === undefined) return;
        if (fields === undefined) stores.requests.delete(record.order);
        else stores.requests.put({ ...record, ...fields });
      }),
    ),
  );
}

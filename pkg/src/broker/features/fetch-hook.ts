// A broker's side of `FetchHook`.
import { idTexts } from "../body/messages.js";
import { type Core, openRaw, rethrowOf } from "../client/core.js";
import { type ListReader, listReaders } from "../client/rows.js";
import type { Views } from "../types/broker.js";
import type { PendingMessage } from "../types/pending.js";
import { fromRaw } from "../../shared/errors.js";
import { type EarlyOutcome, fetchDatabase, type FetchHook, type LastBatch } from "../util/fetch-hooks.js";
import { resultOf } from "../../shared/indexed-db.js";
import { openExisting } from "../../shared/open-existing.js";
import { rethrowRelayed } from "./relay.js";

/** Those of the ids for which the entry's database has neither a request nor an outcome. */
export async function notInFetchEntry(broker: string, queue: string, ids: string[]): Promise<string[]> {
  const database = queue === "requests" ? await openExisting(fetchDatabase(broker)) : undefined;
  if (database === undefined) return ids;
  try {
    const transaction = database.transaction(["requests", "done"]);
    const requests = transaction.objectStore("requests").index("id");
    const counts = Promise.all(ids.map((id) => resultOf(requests.count(id))));
    const [found, done] = await Promise.all([
      counts,
      resultOf<EarlyOutcome[]>(transaction.objectStore("done").getAll()),
    ]);
    return ids.filter((id, index) => found[index] === 0 && !done.some((outcome) => outcome.id === id));
  } finally {
    database.close();
  }
}

export function fetchHook(core: Core, views: Pick<Views, "pending">): FetchHook {
  const relay: FetchHook["relay"] = (revision, entries): Promise<LastBatch> => {
    const offers = entries.map(({ staged, ...offer }) => ({ ...offer, pocketBroker: staged }));
    return openRaw(core)
      .relayRequests(fetchDatabase(core.name), revision, offers)
      .then(
        (last) => ({ revision: last.revision, ids: idTexts(last.ids) }),
        // Another context has changed the definitions, so the entry offers the batch again.
        (error: unknown) => (fromRaw(error).code === "Conflict" ? relay(0, []) : rethrowRelayed(core, error)),
      );
  };
  return {
    lastBatch: async () => relay(0, []),
    relay,
    pause: (queue, origin, until): Promise<void> =>
      openRaw(core).pauseDestination(queue, origin, until).catch(rethrowOf(core)),
    recordOutcome: (queue, { id, key, result, mayBeApplied = true }): Promise<void> =>
      openRaw(core)
        .recordOutcome(queue, key ?? undefined, id, result, mayBeApplied)
        .catch(rethrowOf(core)),
    pendingReader<B>(queue: string): () => Promise<PendingMessage<B>[]> {
      const reader = listReaders.get(views.pending(queue)) as ListReader;
      let list: unknown;
      return async (): Promise<PendingMessage<B>[]> => {
        list = await reader.read(list);
        return (await reader.rows(list)) as PendingMessage<B>[];
      };
    },
  };
}

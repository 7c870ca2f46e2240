// A broker's side of `FetchHook`.
import { idTexts } from "../body/messages.js";
import { type Core, openRaw, rethrowOf } from "../client/core.js";
import { type ListReader, listReaders } from "../client/rows.js";
import type { Views } from "../types/broker.js";
import type { PendingMessage } from "../types/pending.js";
import { BrokerError } from "../util/errors.js";
import { fetchDatabase, type FetchHook, type LastBatch } from "../util/fetch-hooks.js";
import { type Blocked, type Checkpoint, NO_CHECKPOINT, readCheckpoint, relayBatch } from "./relay/batch.js";

const batchOf = ({ revision, ids }: Checkpoint): LastBatch => ({ revision, ids: idTexts(ids) });

export function fetchHook(core: Core, views: Pick<Views, "pending">): FetchHook {
  const source = fetchDatabase(core.name);
  const lastBatch = (): Promise<LastBatch> => readCheckpoint(core, source).then(batchOf, rethrowOf(core));
  return {
    lastBatch,
    async relay(revision, entries): Promise<LastBatch> {
      const blocked: Blocked = new Map();
      const relayed = await relayBatch(core, source, { ...NO_CHECKPOINT, revision }, entries, blocked);
      if (relayed === undefined) return lastBatch();
      if (relayed.checkpoint.revision !== revision) return batchOf(relayed.checkpoint);
      throw [...blocked.values()][0] ?? new BrokerError("QueueFull", "The queue has reached its `maxLength`.");
    },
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

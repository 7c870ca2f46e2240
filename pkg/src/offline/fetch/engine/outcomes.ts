// Gives the broker the outcomes of the requests that were done or cancelled without it.
import { readResult, withoutBody } from "../../http/result.js";
import { fromStoredResponse } from "../../http/stored-answer.js";
import type { BrokerHooks, EarlyOutcome } from "../../../broker/add-on.js";
import { resultOf } from "../../../shared/indexed-db.js";
import { QUEUE } from "../host.js";
import type { Done } from "../record.js";
import type { RequestStore } from "../store.js";

const BATCH = 64;

/** Never rejects, so that it holds up no request. */
export async function moveOutcomes({ database }: RequestStore, hook: BrokerHooks): Promise<void> {
  try {
    for (;;) {
      const batch = await database.transact("readonly", ({ done }) => resultOf<Done[]>(done.getAll(null, BATCH)));
      if (!batch?.length) return;
      const outcomes = await Promise.all(batch.map(withResult));
      await Promise.all(outcomes.map((outcome) => hook.recordOutcome(QUEUE, outcome)));
      await database.transact("relaxed", async ({ done }): Promise<void> => {
        for (const { at, order } of batch) done.delete([at, order]);
      });
    }
  } catch {
    // The next hand-over repeats it. An outcome that is stored twice replaces itself.
  }
}

async function withResult(done: Done): Promise<EarlyOutcome> {
  if (done.answer === undefined) return done;
  const arrived = fromStoredResponse(done.answer);
  return { ...done, result: await readResult(arrived).catch(() => withoutBody(arrived.response)) };
}

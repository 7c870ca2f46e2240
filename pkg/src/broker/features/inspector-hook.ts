// What the inspector needs of a Broker beyond its public methods.
import { type Core, openRaw, rethrowOf } from "../client/core.js";
import { decodedState } from "../client/verbs.js";
import type { Broker } from "../types/broker.js";
import type { PendingFilter } from "../types/pending.js";
import type { SagaRuns } from "../types/saga.js";
import type { RawBroker, RawInspected, RawPendingFilter } from "../wasm/raw.js";
import type { Report, Reporter } from "../hooks/report.js";
import { Runs } from "./saga/runs.js";
import { deleteStagedBodies } from "../client/placeholders.js";

/** A registered symbol, because the inspector is bundled separately. */
export const INSPECT = Symbol.for("pocket-broker.inspect");

export interface InspectorHook {
  report(): Promise<Report>;
  /** Its listeners do not count as the application's, so a failure that only they hear is still logged. */
  addEventListener: Broker["addEventListener"];
  /** The conversation of each handle, without sides if it is gone. Null for a text that is no handle. */
  conversations(handles: string[]): Promise<(RawInspected | null)[]>;
  /** Takes no lock, so it neither waits for a handler nor holds one up. */
  groupStates(groups: string[]): Promise<PromiseSettledResult<unknown>[]>;
  /** `cancel` with `running`, or `retryNow`, for those of `ids` that match. It leaves delayed messages. */
  changePending(queue: string, filter: PendingFilter, ids: string[], action: "cancel" | "retry"): Promise<number>;
  /** Those of the saga whose queue has this name. An input or a result that the codec can't decode is replaced by that error. */
  runs(saga: string): SagaRuns;
  /** `discardFailed` or `returnToSource`, for those of `ids` that failed before a time. */
  changeFailed(ids: string[], failedBefore: number, action: "discard" | "retry"): Promise<number>;
}

export function inspectorHook(
  core: Core,
  reporter: Reporter,
  addEventListener: Broker["addEventListener"],
): InspectorHook {
  const call = async <T>(task: (raw: RawBroker) => Promise<T>): Promise<T> =>
    task(openRaw(core)).catch(rethrowOf(core));
  return {
    addEventListener,
    report: (): Promise<Report> => reporter.read(false),
    conversations: (handles): Promise<(RawInspected | null)[]> => call((raw) => raw.inspect(handles)),
    async groupStates(groups): Promise<PromiseSettledResult<unknown>[]> {
      const states = await call((raw) => raw.groupStates(groups));
      return Promise.allSettled(states.map((state, index) => decodedState(core, state, groups[index] ?? "")));
    },
    async changePending(queue, filter, ids, action): Promise<number> {
      const listed = { ...(filter as RawPendingFilter), ids: [...ids].sort() };
      const count = await call((raw) => raw.changeListed(queue, listed, action === "retry"));
      if (action === "cancel") await deleteStagedBodies(core, queue);
      return count;
    },
    runs: (saga): SagaRuns => new Runs(core, saga, true),
    changeFailed: (ids, failedBefore, action): Promise<number> =>
      call((raw) => raw.redrive({ ids: [...ids].sort(), failedBefore }, action === "discard")),
  };
}

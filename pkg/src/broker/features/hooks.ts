// A broker's side of `BrokerHooks`.
import { fetchDatabase } from "../../shared/databases.js";
import { fromRaw } from "../../shared/errors.js";
import { idTexts } from "../body/messages.js";
import { openRaw, rethrowOf } from "../client/core.js";
import { particulars } from "../client/events.js";
import { EMPTY_NOTICE } from "../client/hints/channel.js";
import { deleteStagedBodies } from "../client/placeholders.js";
import { type ListReader, listReaders } from "../client/rows.js";
import { decodedState } from "../client/verbs.js";
import type { ViewCalls } from "../client/views.js";
import type { BrokerHooks, LastBatch, Offer } from "../hooks/hooks.js";
import { type Reporter, reportChannel } from "../hooks/report.js";
import type { Broker } from "../types/broker.js";
import type { PendingMessage } from "../types/pending.js";
import type { Notice, RawBroker, RawPendingFilter } from "../wasm/raw.js";
import type { Owner, ReaderPool } from "./activation.js";
import { thrown } from "./handlers.js";
import { relayOnce, relaySource, rethrowRelayed } from "./relay.js";
import { Runs } from "./saga/runs.js";
import { broadcast } from "../../shared/broadcast.js";

export function brokerHooks(
  { core, activations }: Owner,
  views: ViewCalls,
  reporter: Reporter,
  { instanceId, addEventListener, broker }: Pick<Broker, "instanceId" | "addEventListener"> & { broker: EventTarget },
): BrokerHooks {
  const call = <T>(task: (raw: RawBroker) => Promise<T>): Promise<T> => task(openRaw(core)).catch(rethrowOf(core));
  const relayRequests = (revision: number, entries: Offer[]): Promise<LastBatch> => {
    const offers = entries.map(({ staged, ...offer }) => ({ ...offer, pocketBroker: staged }));
    return openRaw(core)
      .relayRequests(fetchDatabase(core.name), revision, offers)
      .then(
        (last) => ({ revision: last.revision, ids: idTexts(last.ids) }),
        // Another context has changed the definitions, so the entry offers the batch again.
        (error: unknown) => (fromRaw(error).code === "Conflict" ? relayRequests(0, []) : rethrowRelayed(core, error)),
      );
  };
  return {
    resume: (queues = []) => call((raw) => raw.resumeQueues(queues)),
    isTransmittable: () => call((raw) => raw.isTransmittable()),
    isAllOnHold: (queue) => views.isAllOnHold(queue),
    sagas: () => [...activations].filter(({ isSaga }) => isSaga),
    idleHere: (activation) => (activation as ReaderPool).idleHere(),
    relayStaged: async (source) => relayOnce(core, relaySource(source, core.name)),
    warn(source, error): void {
      if (core.closed === undefined) core.raw.warn(source, ...thrown(error));
    },

    lastBatch: async () => relayRequests(0, []),
    relayRequests,
    pause: (queue, origin, until) => call((raw) => raw.pauseDestination(queue, origin, until)),
    recordOutcome: (queue, { id, key, result, mayBeApplied = true }) =>
      call((raw) => raw.recordOutcome(queue, key ?? undefined, id, result, mayBeApplied)),

    pendingReader<B>(queue: string): () => Promise<PendingMessage<B>[]> {
      const reader = listReaders.get(views.pending(queue)) as ListReader;
      let list: unknown;
      return async (): Promise<PendingMessage<B>[]> => {
        list = await reader.read(list);
        return (await reader.rows(list)) as PendingMessage<B>[];
      };
    },
    particulars: (detail) => particulars.get(detail),
    rest: (cost, isOutdated) => (core.closed === undefined ? core.raw.rest(cost, isOutdated) : undefined),
    addEventListener,

    report: () => reporter.read(false),
    askForReports(): void {
      // The channel of src/web/wake.rs. Left open, it would be sent a copy of every commit notice.
      broadcast(`pocket-broker:${core.name}`, { ...EMPTY_NOTICE, inspect: true } satisfies Notice);
    },
    onReport(listener, signal): void {
      const channel = new BroadcastChannel(reportChannel(instanceId));
      channel.onmessage = ({ data }): void => listener(data);
      signal.addEventListener("abort", () => channel.close());
    },
    conversations: async (handles) => call((raw) => raw.inspect(handles)),
    async groupStates(groups): Promise<PromiseSettledResult<unknown>[]> {
      const states = await call((raw) => raw.groupStates(groups));
      return Promise.allSettled(states.map((state, index) => decodedState(core, state, groups[index] ?? "")));
    },
    runs: (saga) => new Runs(core, broker, saga),
    async changePending(queue, filter, ids, action): Promise<number> {
      const listed = { ...(filter as RawPendingFilter), ids: [...ids].sort() };
      const count = await call((raw) => raw.changeListed(queue, listed, action === "retry"));
      if (action === "cancel") await deleteStagedBodies(core, queue);
      return count;
    },
    changeFailed: async (ids, failedBefore, action) =>
      call((raw) => raw.redrive({ ids: [...ids].sort(), failedBefore }, action === "discard")),
  };
}

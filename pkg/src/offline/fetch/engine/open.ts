// Opens the broker of an offline fetch, and starts sending.
import { MOST_AT_ONCE } from "../../http/gates.js";
import { BrokerError, init, openBroker } from "../../../broker/index.js";
import type { StoredRequest } from "../../../shared/types/request.js";
import { coalesced } from "../../../shared/coalesce.js";
import { type BrokerHooks, hooksOf } from "../../../broker/add-on.js";
import { report } from "../../../shared/unheard.js";
import { VERSION } from "../../util/version.js";
import { type Engine, type Host, QUEUE, type Row } from "../host.js";
import { isFailed, isRelayed, isSelected, KEEP_OUTCOMES } from "../record.js";
import { adopt, isRequest } from "./adopt.js";
import { announceWorkerEngine, withFallback } from "./fallback.js";
import { HandOver } from "./hand-over.js";
import { moveOutcomes } from "./outcomes.js";
import { reconcile } from "./reconcile.js";
import { sender } from "./sender.js";
import { type Backlog, withOfflineHooks } from "../../hooks.js";

/** Its URL, or a function that loads it. */
type Wasm = string | URL | (() => Promise<void>) | undefined;

export async function openEngine(host: Host, wasm: Wasm = host.settings.wasm): Promise<Engine> {
  // A tab that was opened before a deployment can get the new script from the old URL.
  if (host.version !== VERSION) {
    const text = `The engine's script is from pocket-broker ${VERSION}, but this page runs another version. Reload the page.`;
    throw new BrokerError("LoadFailed", text, { details: { needsReload: true } });
  }
  const starting = start(host, wasm);
  return host.settings.forms ? withFallback(host, starting) : starting;
}

async function start(host: Host, wasm: Wasm): Promise<Engine> {
  const { name, store, closed } = host;
  await (typeof wasm === "function" ? wasm() : init(wasm));
  const definitions = { queues: { [QUEUE]: { keepOutcomes: KEEP_OUTCOMES } } };
  const broker = await openBroker(name, { definitions, signal: closed });
  const hook = hooksOf(broker).broker as BrokerHooks;
  await moveOutcomes(store, hook);
  const pending = coalesced(hook.pendingReader<StoredRequest>(QUEUE));
  const handOver = new HandOver(host, broker, hook, pending);
  /** The messages of the last read that had not failed, without those that this page has begun since. */
  let waiting = new Set<string>();
  const handler = sender(host, broker, handOver, pending, (id) => waiting.delete(id));
  const activation = broker.activate(QUEUE, handler, {
    maxReaders: MOST_AT_ONCE,
    // As with plain `fetch`, a refused request does not stop the later ones.
    recoverability: { finally: "error-queue" },
    signal: closed,
  });
  // A server-rendered site loads a page after each sign-in, for which forms may be waiting.
  if (host.settings.forms && globalThis.document) await hook.resume().catch(() => {});
  if (host.settings.forms && !globalThis.document) announceWorkerEngine(host, activation.done);
  // The host opens another broker when this one has closed.
  activation.done.finally(() => broker.close()).catch(() => {});
  broker.addEventListener("changed", ({ detail }): void => {
    if (!detail.queues.includes(QUEUE)) return;
    // The end of a backlog is stored at once, so that the next write gets a direct attempt.
    if (waiting.size === 0) void host.refresh();
    else host.refreshSoon();
  });
  broker.addEventListener("message-failed", ({ detail: { next, error } }): void => {
    if (next === "error-queue" && !host.unsent.isUsed)
      report(
        `A queued request of "${name}" has failed`,
        (error as Error).message,
        "To handle this, subscribe to `unsent`.",
      );
  });

  /** Whether the current `sync` event ends the back-offs. */
  let isRetryEvent = true;
  const send: Backlog["send"] = async (signal, endsWaits) => {
    isRetryEvent = endsWaits;
    return (await host.sendAll(signal, true)).filter((record) => !isFailed(record)).length;
  };
  withOfflineHooks(broker, { backlog: { send } });

  /** A message without a record was cancelled during its hand-over, or the application has enqueued it. */
  const cancelOrAdopt = async (ids: Set<string>): Promise<void> => {
    await handOver.confirmLast();
    await adopt(
      store,
      (await pending()).filter((row) => ids.has(row.messageId) && isRequest(row)),
    );
  };

  return {
    broker,
    handOver: handOver.run,
    problemOf: (id): string | undefined => handOver.problems.get(id)?.text,
    hasRefused: (key): boolean => [...handOver.problems.values()].some((problem) => problem.key === key),
    async reconcile(records): Promise<Row[]> {
      const ids = new Set(records.map(({ id }) => id));
      const rows = await pending();
      waiting = new Set(
        rows.filter(({ state, running }) => state !== "failed" && !running).map(({ messageId }) => messageId),
      );
      await reconcile(store, records, rows);
      const unrecorded = new Set(rows.map(({ messageId }) => messageId).filter((id) => !ids.has(id)));
      // If this fails, the next read repeats it, and the sender checks for a cancel itself.
      if (unrecorded.size > 0) await cancelOrAdopt(unrecorded).catch(() => {});
      return rows.map(explained);
    },
    async idle(): Promise<boolean> {
      await handOver.run();
      await hook.idleHere(activation);
      return !canAnyGo(await pending());
    },
    async endWaits(signal, keepsPauses): Promise<void> {
      await handOver.run();
      // A stored answer may begin a wait, so it is judged first.
      if (store.cache.records.some(({ answer }) => answer)) await hook.idleHere(activation);
      // After the signal, this could end a pause that the server has asked for since.
      if (signal.aborted) return;
      if (!keepsPauses) await broker.retryNow(QUEUE, { state: "retrying" });
      else if (isRetryEvent) await hook.resume();
    },
    async retry(filter): Promise<number> {
      await handOver.run();
      return broker.retryNow(QUEUE, filter);
    },
    async cancel(filter, hasRemoved): Promise<number> {
      // Otherwise it could count a message that was cancelled earlier, during its hand-over.
      await handOver.confirmLast();
      if (!hasRemoved) return broker.cancel(QUEUE, filter);
      // A hand-over under way may still enqueue the removed ones. The last goes first, so that none gets its turn meanwhile.
      const relayed = (await store.list()).filter((record) => isRelayed(record) && isSelected(record, filter));
      let count = 0;
      try {
        for (const { id, key } of relayed.reverse())
          count += await broker.cancel(QUEUE, { ...filter, ...(key !== null && { key }), messageId: id });
      } catch {
        // The others stay in `unsent`.
      }
      return count;
    },
  };
}

/** Whether some tab is sending a request, or is about to. */
function canAnyGo(rows: Row[]): boolean {
  const isBackingOff = rows.some(({ state }) => state === "retrying");
  return rows.some(({ running, state, dueAt, blockedBy, lastError }): boolean => {
    if (state === "retrying") return Number(dueAt) <= Date.now();
    // While a request backs off, a ready one with a `lastError` waits for the same server.
    return running || (state === "ready" && blockedBy === null && !(isBackingOff && lastError !== null));
  });
}

/** The broker gives no reason while all readers are busy, or while a tab that hangs holds a message that it has not begun. */
function explained(row: Row): Row {
  const isUnexplained = row.state === "ready" && !row.running && row.blockedBy === null && row.lastError === null;
  return isUnexplained ? { ...row, lastError: "It waits for a tab to send it.", reason: { kind: "waiting" } } : row;
}

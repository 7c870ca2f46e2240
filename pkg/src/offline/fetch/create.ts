// The object that `createOfflineFetch` returns.
import { isMarked } from "../http/own-attempts.js";
import type { Broker, PendingFilter } from "../../broker/index.js";
import type { OfflineFetch } from "../types/fetch.js";
import { BrokerError } from "../../shared/errors.js";
import type { FormsHook } from "../util/forms-hook.js";
import { check, checkOptions, MILLISECONDS, NAME } from "../../shared/rules.js";
import { sleep } from "../../shared/waiting.js";
import { outsideAngular } from "../../shared/zones.js";
import { Coordinator } from "./coordinator.js";
import type { OpenEngine, Row } from "./host.js";
import { Intake } from "./intake.js";
import { liveValue } from "./live-value.js";
import { matchingRequest } from "./match.js";
import { awaitsEngine, isFailed, isLeased, isRelayed, isSelected, type Listed } from "./record.js";
import { retry } from "./retry.js";
import { readFilter, readSettings, type Settings } from "./settings.js";
import { offlineHooksOf, withOfflineHooks } from "../hooks.js";

const FLUSH_TIMEOUT = 10_000;

/** Those that are open in this page, by name. */
const instances = new Map<string, { api: OfflineFetch; host: Coordinator }>();
/** For the `fetch` of each closed one, the global that it may have replaced. The next user's calls must not get its options. */
const replaced = new WeakMap<typeof fetch, typeof fetch>();

export function create(name: string, given: unknown, open: OpenEngine): OfflineFetch {
  check(name, "name", NAME);
  const known = instances.get(name);
  const globalFetch = known?.host.settings.globalFetch ?? replaced.get(globalThis.fetch) ?? globalThis.fetch;
  const read = readSettings(given, globalFetch);
  const settings = offlineHooksOf(given).adapter?.forFetch(read, name) ?? read;
  if (!("indexedDB" in globalThis || "document" in globalThis)) return onServer(settings);
  if (known !== undefined) {
    known.host.settings = settings;
    if (known.host.store.database.isDeleted) known.host.store.revive();
    return known.api;
  }
  const closing = new AbortController();
  const host = outsideAngular(() => new Coordinator(name, settings, closing.signal, open));
  const api = withOfflineHooks(apiOf(host, closing), {
    get forms(): FormsHook | undefined {
      return host.settings.forms;
    },
    get engineError(): unknown {
      return host.loader.error;
    },
  });
  instances.set(name, { api, host });
  closing.signal.addEventListener("abort", (): void => {
    instances.delete(name);
    replaced.set(api.fetch, globalFetch);
  });
  return api;
}

function apiOf(host: Coordinator, closing: AbortController): OfflineFetch {
  const { store, loader, closed } = host;
  const intake = new Intake(host);
  const whileOpen = async <T>(work: () => Promise<T>): Promise<T> => {
    closed.throwIfAborted();
    return outsideAngular(work);
  };
  return {
    fetch: (...call): Promise<Response> =>
      new Promise((resolve, reject): void => {
        const { plainFetch, ownFetch, globalFetch, matches, keepAborted } = host.settings;
        const isAttempt = isMarked(call[1]);
        if (store.database.isDeleted) {
          resolve((isAttempt ? globalFetch : ownFetch)(...call));
          return;
        }
        const request = isAttempt ? undefined : matchingRequest(matches, call[0], call[1]);
        if (keepAborted) request?.signal.addEventListener("abort", () => reject(request.signal.reason));
        if (request === undefined) resolve((isAttempt ? globalFetch : plainFetch)(...call));
        else outsideAngular(() => intake.write(request, call, resolve)).catch(reject);
      }),
    unsent: host.unsent.live,
    retry: (given): Promise<number> =>
      whileOpen(async (): Promise<number> => {
        const filter = readFilter(given ?? {});
        if (filter.messageId !== undefined) await store.users.release(filter.messageId);
        return retry(host, filter).finally(host.refresh);
      }),
    cancel: (given): Promise<number> => whileOpen(() => cancel(host, readFilter(given)).finally(host.refresh)),
    flush: (given): Promise<number> => whileOpen(() => flush(host, checkOptions(given, { timeout: MILLISECONDS }))),
    broker: (): Promise<Broker> => whileOpen(async () => (await loader.load()).broker),
    async close(): Promise<void> {
      const noted = closed.aborted || store.setClosed(true);
      closing.abort(
        new BrokerError("Closed", `The offline fetch "${host.name}" is closed. Call createOfflineFetch again.`, {
          details: { reason: "closed" },
        }),
      );
      await Promise.all([noted, loader.engine?.broker.close()]);
      store.disconnect();
    },
  };
}

async function cancel({ store, loader }: Coordinator, filter: PendingFilter): Promise<number> {
  const matching = async (): Promise<Listed[]> => (await store.list()).filter((record) => isSelected(record, filter));
  // The engine cancels those that it has.
  const meant = (await matching()).filter(
    (record) => !isRelayed(record) && (!filter.state || filter.state === (isFailed(record) ? "failed" : "ready")),
  );
  const removed = await store.cancel(meant.filter(awaitsEngine));
  const ids = meant.map(({ id }) => id);
  // Those that are left have an attempt, which may have begun since the read. This makes it their last, unless the disk is full.
  await store.amend("strict", ids, () => ({ isCancelled: true })).catch(() => {});
  try {
    if (!loader.engine && !(await matching()).some(isRelayed)) return removed;
    return removed + (await (await loader.load()).cancel(filter, removed > 0));
  } catch (error) {
    // A rejection would say that nothing was cancelled. The others stay in `unsent`, with the reason.
    if (!removed && !meant.some(isLeased)) throw error;
    return removed;
  }
}

async function flush(host: Coordinator, { timeout = FLUSH_TIMEOUT }: { timeout?: number }): Promise<number> {
  const over = new AbortController();
  const end = (): void => over.abort();
  void sleep(timeout, over.signal).then(end);
  const records = await host.sendAll(over.signal).finally(end);
  // A call counts from its start, while its body is still being read.
  return new Set([
    ...[...records, ...host.store.journal.list()].map(({ id }) => id),
    ...host.store.leases.own,
    ...(host.pending ?? []).map(({ messageId }) => messageId),
  ]).size;
}

/** A server renders pages for many users, so it keeps nothing. */
function onServer({ plainFetch }: Settings): OfflineFetch {
  const none = async (): Promise<number> => 0;
  return {
    fetch: (...call): Promise<Response> => plainFetch(...call),
    unsent: liveValue<Row[]>(AbortSignal.abort())[0],
    retry: none,
    cancel: none,
    flush: none,
    broker: (): Promise<Broker> =>
      Promise.reject(new BrokerError("NotSupported", "A server has no IndexedDB. Call broker() in the browser.")),
    async close(): Promise<void> {},
  };
}

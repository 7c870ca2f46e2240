/**
 * For service workers: what waits is sent when the network is back, after the last page has been closed, too.
 *
 * @packageDocumentation
 */
import { describe, items, options as read, plain, text } from "../shared/check.js";
import { invalid } from "../shared/errors.js";
import { BATCHING, checkAcrossKeys, checked, policy } from "../broker/add-on.js";
import { openEngine } from "./fetch/engine/open.js";
import { newWorkTag, SYNC_TAG } from "./util/sync-tags.js";
import { BackgroundSync, type SyncManager } from "./service-worker/register.js";
import { SyncAttempts, type SyncEvent } from "./service-worker/sync.js";
import type { Broker, Definitions, Handler, RelaySource } from "../broker/index.js";
import type { BackgroundSyncOptions, HandleSyncOptions } from "./types/service-worker.js";
import { withOfflineHooks } from "./hooks.js";

export type { BackgroundSyncOptions, HandleSyncOptions } from "./types/service-worker.js";

/**
 * Call it at the top of a service worker: it listens from there on. At a `sync` event it opens the broker, relays what is staged if `relay` is given, transmits by the routes that `open` has given it, and drains `queues` with
 * their handlers; what has failed before is tried at once. While anything is left that could go (staged records; messages for which there is a route; messages of `queues`, unless the queue or its
 * activation is off or they are on hold) the event fails, and the browser sends another one later. Nothing is given up at the last one (`lastChance`): what is left waits for the next event, or a page.
 *
 * Chromium ignores a tag while it waits to repeat its event. So this also answers `tag` with ":new" appended, which pages register for new work meanwhile. That event
 * sends what is due, ends no back-off and never fails.
 *
 * An event waits for a delayed message of `queues` or of a conversation that is due within its 165 s, and fails for one that is due within 20 minutes.
 *
 * If `open` calls `saga`, the event also lasts while that saga's runs get further, and fails while one waits for a retry. A stuck run does not fail it.
 *
 * `handleSync(offline.broker)` sends the requests that `createOfflineFetch` has queued, and needs no options. For such a broker, `open` is called at each event and before each attempt.
 *
 * The event waits for a page that is sending, and takes over if that closes. After 165 s it starts no more handlers, requests another event and ends. A saga goes on as long as the worker lives.
 *
 * The broker is this function's: it stays open from the first event on, as long as the browser lets the worker live, and `open` is called again after it was closed.
 * What `open` throws fails the event and is logged on the console. Errors of the store fail it too, and fire `critical-error`.
 *
 * Errors: InvalidArgument.
 * @param open Opens the broker and gives it its routes. Called at the first event, not before.
 * @param options Default: no queues.
 * @returns The way out: listens no more, and closes the broker.
 */
export function handleSync<D extends Definitions = any>(open: () => Promise<Broker<D>>, options?: NoInfer<HandleSyncOptions<D>>): () => void {
  const { tag = SYNC_TAG, queues = new Map<string, Handler>(), relay = false, ...draining } = checked(() => {
    if (typeof open !== "function") throw invalid("open", `must be a function that opens the broker, not ${describe(open)}`);
    const given = read(options, "options", { tag: text, queues: readHandlers, recoverability: policy, ...BATCHING, relay: readRelay });
    for (const handler of given.queues?.values() ?? []) checkAcrossKeys(handler, given.acrossKeys);
    return given;
  });
  withOfflineHooks(globalThis, { openEngine });
  const attempts = new SyncAttempts(open, queues, draining, relay);
  const heard = (event: Event): void => {
    const sync = event as SyncEvent;
    if (sync.tag === tag) sync.waitUntil(attempts.answer(sync, true));
    // See `newWorkTag`. The event of `tag` fails for the same cause, and is repeated.
    else if (sync.tag === newWorkTag(tag)) sync.waitUntil(attempts.answer(sync, false).catch(() => {}));
  };
  globalThis.addEventListener?.("sync", heard);
  return () => {
    globalThis.removeEventListener?.("sync", heard);
    attempts.end();
  };
}

/**
 * Asks the browser for a `sync` event after each commit, of whatever tab, that leaves messages waiting in the transmission queue, in `queues` or in a saga of `broker`, and for those that wait already. A delayed message
 * counts if it is due within 20 minutes. Not
 * more often than once in a second, except after a change to the delayed messages. Does nothing where there is no Background Sync (`SyncManager`, in Chromium alone) and where it is not allowed, as in a cross-site iframe:
 * pages that are open do the work there.
 *
 * Errors: InvalidArgument.
 * @param registration The service worker's ServiceWorkerRegistration. It need not be active yet.
 * @param broker Whose commits. When it is closed, nothing is asked for any more; it is not closed by this.
 * @returns The way out. What was asked for comes all the same.
 */
export function registerBackgroundSync<D extends Definitions = any>(
  registration: object, broker: Broker<D>, options?: NoInfer<BackgroundSyncOptions<D>>,
): () => void {
  const { tag = SYNC_TAG, queues = [] } = checked(() => {
    if (typeof registration !== "object" || registration === null) throw invalid("registration", `must be a ServiceWorkerRegistration, not ${describe(registration)}`);
    if (typeof (broker as Partial<Broker> | null | undefined)?.stats !== "function") throw invalid("broker", `must be an open broker, not ${describe(broker)}`);
    return read(options, "options", { tag: text, queues: readNames });
  });
  const manager = checked(() => (registration as { sync?: SyncManager }).sync);
  if (manager === undefined) return () => {};
  const asking = checked(() => new BackgroundSync(registration, manager, broker, tag, new Set(queues)));
  return () => asking.end();
}

function readHandlers(value: unknown, argument: string): ReadonlyMap<string, Handler> {
  const handlers = Object.entries(plain(value, argument));
  for (const [queue, handler] of handlers) {
    const isHandler = typeof handler === "function" || (typeof handler === "object" && handler !== null);
    if (!isHandler) throw invalid(`${argument}[${JSON.stringify(queue)}]`, `must be a handler: a function, or an object with one for each message type, not ${describe(handler)}`);
  }
  return new Map(handlers as [string, Handler][]);
}

function readRelay(value: unknown, argument: string): boolean | RelaySource {
  if (typeof value === "boolean") return value;
  const { database, store } = read(value, argument, { database: text, store: text });
  return { database: text(database, `${argument}.database`), store: text(store, `${argument}.store`) };
}

function readNames(value: unknown, argument: string): string[] {
  if (!Array.isArray(value)) throw invalid(argument, `must be an array of names of queues, not ${describe(value)}`);
  return items(value, argument).map((name, index) => text(name, `${argument}[${index}]`));
}

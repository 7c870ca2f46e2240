/**
 * Hooks for React 18 and later. Each returns undefined on the server and until its value is available, and throws
 * failures to the nearest error boundary.
 *
 * @packageDocumentation
 */
"use client";

import { useEffect, useInsertionEffect, useMemo, useRef, useState, useSyncExternalStore } from "react";
import { asksForOther, callOpen, isSame, keyOf, type Open, opensOther, queriesOther, type Read } from "./react/closures.js";
import { isPlain } from "../shared/check.js";
import { coalesced } from "../shared/coalesce.js";
import { onResume } from "./util/resume.js";
import { doubled, sleep } from "../shared/waiting.js";
import { type Activation, type ActivationOptions, type Broker, BrokerError, type BrokerStats, type Definitions, type Handler, type HandlerOf, isBrokerError, type Live, type NamesOf, type RowFilter, type Selected, type Views, watch } from "./index.js";
import { hooksOf, replayOf, withHooks } from "./hooks/hooks.js";

/** Milliseconds between attempts to download the wasm. The wait doubles from the first to the longest. */
const FIRST_WAIT = 1_000;
const LONGEST_WAIT = 30_000;
/** So many renders in a row may change the result of a query before its reads are spaced, up to `LONGEST_REST` milliseconds. */
const QUICK_REREADS = 5;
const LONGEST_REST = 1_000;

/**
 * Opens a broker when the component mounts and closes it when it unmounts. While the wasm can't be downloaded because the network or
 * the server is down, it returns undefined and keeps trying.
 *
 * Errors: whatever else `open` throws; Closed, with `details.reason`, if the database is deleted, upgraded or lost.
 * @param open May be inline, and must open a new Broker each time. When a render's function asks for another broker, the hook returns undefined,
 * closes the old broker and opens that one. To find out, it calls each new function while rendering, with an `openBroker` that opens nothing.
 * If the function awaits something before `openBroker`, wrap it in `useCallback`. Otherwise it runs in full after each render, and the old broker stays until it has.
 */
export function useBroker<D extends Definitions = any>(open: () => Promise<Broker<D>>): Broker<D> | undefined {
  const opening = useOpening(open as Open);
  return useResource(async (fail, unmounted) => {
    const broker = await openWhenReachable(opening.run, unmounted);
    broker?.addEventListener("close", ({ detail: { reason } }) => {
      if (reason === "closed") return;
      const message = `The broker ${JSON.stringify(broker.name)} was closed (${reason}). Remount the component or reload the page.`;
      fail(new BrokerError("Closed", message, { details: { reason } }));
    });
    return broker as Broker<D> | undefined;
  }, (broker) => broker?.close(), [opening]);
}

/** The functions of successive renders that open the same broker. */
interface Opening {
  /** That of the last render. */
  open: Open;
  /** What it has asked `openBroker` for before it first waited, and the name of the broker that it has opened. */
  target?: string;
  name?: string;
  /** A later render has had the same function, so a new one means a change. */
  isMemoized?: boolean;
  /** `verify` has found that it opens another broker now. */
  isOutdated?: boolean;
  run: Open;
  verify(): Promise<void>;
}

/** Returns a new object from the render on in which `open` means another broker. */
function useOpening(open: Open): Opening {
  const [renders, render] = useState(0);
  const committed = useRef<Opening>(undefined);
  const opening = useMemo((): Opening => {
    const last = committed.current;
    const isChanged = last && last.open !== open && (last.target === undefined ? last.isMemoized : asksForOther(open, last.target));
    return last && !last.isOutdated && !isChanged ? last : newOpening(open, () => render((count) => count + 1));
  }, [open, renders]);
  useInsertionEffect(() => {
    if (committed.current === opening && opening.open === open && opening.name !== undefined) opening.isMemoized = true;
    opening.open = open;
    committed.current = opening;
  });
  useEffect(() => { void opening.verify(); }, [opening, open]);
  return opening;
}

function newOpening(open: Open, onOutdated: () => void): Opening {
  /** The last function that is known to open the broker. */
  let verified = open;
  const opening: Opening = {
    open,
    async run(): Promise<Broker> {
      verified = opening.open;
      const broker = await callOpen(verified, (target) => { opening.target ??= target; });
      opening.name = broker.name;
      // A render during the wait may have brought the next user's function.
      await opening.verify();
      return broker;
    },
    verify: coalesced(async (): Promise<void> => {
      const { open: latest, name, target } = opening;
      if (target !== undefined || name === undefined || latest === verified || opening.isOutdated) return;
      verified = latest;
      // If it fails, the new opening reports that.
      opening.isOutdated = await opensOther(latest, name).catch(() => true);
      if (opening.isOutdated) onOutdated();
    }),
  };
  return opening;
}

/**
 * The result of `read`, read again after each commit in any tab that touches what it read. For a list, end the view with `toArray()`.
 *
 * Errors: whatever `read` rejects with, except Closed.
 * @param deps The props and state that `read` uses. When one changes, the result is undefined until read again. Without `deps`, the same happens when a render's
 * `read` calls its views with other arguments. Any other new `read` is run after its render, and its result replaces the old one if they differ by value.
 */
export function useWatch<T, D extends Definitions = any>(
  broker: Broker<D> | undefined, read: (views: Views<D>) => Promise<T>, deps?: readonly unknown[],
): T | undefined {
  const committed = useRef<Query<T>>(undefined);
  const query = useMemo(() => {
    const last = committed.current;
    const isKept = deps === undefined && last !== undefined && last.broker === broker && !queriesOther(last.read, read as Read<T>);
    return isKept ? last : broker && newQuery(broker as Broker, read as Read<T>);
  }, [broker, ...(deps ?? [read])]);
  useInsertionEffect(() => {
    if (query) query.read = read as Read<T>;
    committed.current = query;
  });
  useEffect(() => { if (deps === undefined) void query?.catchUp(); }, [query, read]);
  const live = query?.live;
  const subscribe = live?.subscribe ?? subscribeToNothing;
  const value = useSyncExternalStore(subscribe, live?.getSnapshot ?? nothing, nothing);
  const error = useSyncExternalStore(subscribe, () => live?.error, nothing);
  if (error !== undefined && !isBrokerError(error, "Closed")) throw error;
  return value;
}

/** A live value that calls the `read` of the last render. */
interface Query<T> {
  readonly broker: Broker;
  readonly live: Live<T>;
  read: Read<T>;
  /** Reads again, unless the last read has used `read`. */
  catchUp(): Promise<void>;
}

function newQuery<T>(broker: Broker, read: Read<T>): Query<T> {
  let used: Read<T> | undefined;
  let changes = 0;
  // Anything else is left for `watch` to report.
  const live = watch(broker, typeof read !== "function" ? read : (views) => {
    used = query.read;
    return used(views);
  });
  const query: Query<T> = {
    broker, live, read,
    catchUp: coalesced(async (): Promise<void> => {
      // A result that never repeats, as one with a function in it, causes a render after each read.
      if (changes > QUICK_REREADS) await sleep(doubled(1, changes, LONGEST_REST), new AbortController().signal);
      if (used && used !== query.read) changes = await hooksOf(live).reread?.(isSame) ? 0 : changes + 1;
    }),
  };
  return query;
}

/**
 * The rows of a queue, as `select` returns them, kept up to date. Nothing is received.
 *
 * Errors: QueueNotFound, InvalidArgument.
 * @param filter Compared by value, so it may be an inline object. Default: every row, retained ones included.
 */
export function useQueue<D extends Definitions = any, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
  broker: Broker<D> | undefined, queue: Q, filter?: RowFilter,
): Selected<D, Q>[] | undefined;
export function useQueue(broker: Broker | undefined, queue: string, filter?: RowFilter): unknown[] | undefined {
  return useWatch(broker, (views) => views.select(queue, filter).toArray(), [queue, keyOf(filter)]);
}

/** The result of `broker.stats()`, read again after each commit in any tab. */
export function useBrokerStats(broker: Broker | undefined): BrokerStats | undefined {
  return useWatch(broker, (views) => views.stats(), []);
}

/**
 * Runs `broker.activate` while the component is mounted. On unmount, running handlers finish unless the broker closes too.
 *
 * Errors: QueueNotFound, InvalidArgument. What a handler throws is subject to `recoverability` and reaches no error boundary.
 * @param handler May be inline: the one from the latest render is called, without a restart.
 * @param options Compared by value, `signal` by identity. A change restarts the activation.
 */
export function useActivation<D extends Definitions = any, Q extends NamesOf<D>["queue"] = NamesOf<D>["queue"]>(
  broker: Broker<D> | undefined, queue: Q, handler: HandlerOf<NoInfer<D>, NoInfer<Q>>, options?: ActivationOptions,
): Activation | undefined;
export function useActivation(
  broker: Broker | undefined, queue: string, handler: Handler, options?: ActivationOptions,
): Activation | undefined {
  // The handler's message types, or whether it is `replay`. `activate` reads these once, so a change restarts the activation.
  const shape = isByType(handler) ? JSON.stringify(Object.keys(handler)) : replayOf(handler) !== undefined;
  // Not a ref: a reader that is still finishing on the previous queue must not get the next queue's handler.
  const latest = useMemo(() => ({ handler }), [broker, queue, shape]);
  useInsertionEffect(() => { latest.handler = handler; });
  return useResource((fail) => {
    const failUnlessClosed = (error: unknown): undefined => { if (!isBrokerError(error, "Closed")) fail(error); };
    try {
      const activation = broker?.activate(queue, forwardTo(latest), options);
      activation?.done.catch(failUnlessClosed);
      return activation;
    } catch (error) {
      return failUnlessClosed(error);
    }
  }, (activation) => activation?.stop(), [latest, JSON.stringify(options), options?.signal]);
}

const nothing = (): undefined => undefined;
const subscribeToNothing = (): (() => void) => nothing;
const isByType = (handler: unknown): boolean => typeof handler === "object" && handler !== null && isPlain(handler);

/** Repeats `open` while it fails for the network. Undefined if the component unmounts first. */
async function openWhenReachable<T>(open: () => Promise<T>, unmounted: AbortSignal): Promise<T | undefined> {
  for (let failures = 0; !unmounted.aborted; failures += 1) {
    const woken = new AbortController();
    const wake = (): void => woken.abort();
    // Before the attempt, which may still be failing when the network returns.
    const stopListening = onResume(wake);
    unmounted.addEventListener("abort", wake);
    try {
      return await open();
    } catch (error) {
      if (!isBrokerError(error, "LoadFailed") || error.details["reason"] === undefined) throw error;
      if (error.details["madeProgress"]) failures = 0;
      await sleep(doubled(FIRST_WAIT, failures, LONGEST_WAIT), woken.signal);
    } finally {
      stopListening();
      unmounted.removeEventListener("abort", wake);
    }
  }
  return undefined;
}

/** A handler of the same shape that calls the latest one. Anything invalid is left as it is, for `activate` to report. */
function forwardTo(latest: { handler: any }): Handler {
  const forward = (current: () => any) => (typeof current() === "function" ? (...call: unknown[]) => current()(...call) : current());
  // An activation treats `replay` differently from a handler that calls it.
  if (replayOf(latest.handler)) return withHooks(forward(() => latest.handler), { replay: { send: forward(() => replayOf(latest.handler)?.send), askUser: forward(() => replayOf(latest.handler)?.askUser) } });
  if (!isByType(latest.handler)) return forward(() => latest.handler);
  return Object.fromEntries(Object.keys(latest.handler).map((type) => [type, forward(() => latest.handler[type])]));
}

/** Owns what `acquire` returns until the component unmounts or `deps` change. `fail` throws to the error boundary. */
function useResource<T>(
  acquire: (fail: (error: unknown) => void, unmounted: AbortSignal) => T | Promise<T>, release: (resource: T) => unknown, deps: readonly unknown[],
): T | undefined {
  const key = useMemo(() => ({}), deps);
  const [state, setState] = useState<{ key: object; resource?: T; error?: unknown }>();
  useEffect(() => {
    let isMounted = true;
    const unmounted = new AbortController();
    const fail = (error: unknown): void => { if (isMounted) setState({ key, error }); };
    // In a microtask: by then StrictMode's trial run has been cleaned up, and acquires nothing.
    const acquired = Promise.resolve().then(async () => {
      if (!isMounted) return undefined;
      const resource = await acquire(fail, unmounted.signal);
      if (isMounted) setState((failed) => failed ?? { key, resource });
      return () => release(resource);
    }).catch(fail);
    return () => {
      isMounted = false;
      unmounted.abort();
      // State outlives effects under <Activity> and Fast Refresh.
      setState(undefined);
      void acquired.then((releaseIt) => releaseIt?.());
    };
  }, [key]);
  if (state?.key !== key) return undefined;
  if ("error" in state) throw state.error;
  return state.resource;
}

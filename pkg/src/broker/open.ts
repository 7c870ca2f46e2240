import { abortSignal, describe, finiteMilliseconds, milliseconds, number, oneOf, options, positiveMilliseconds, text, whole } from "../shared/check.js";
import { PocketBroker } from "./broker.js";
import type { ClockHook } from "./hooks/clock-hook.js";
import { Codec } from "./body/codec.js";
import { fits, limitsOf } from "./body/limits.js";
import { functionsFor, lacking, misshapen } from "./features/delayed-store.js";
import { BrokerError, invalid, isBrokerError, reading, rethrow } from "../shared/errors.js";
import { swapInstanceId } from "../shared/eviction.js";
import { itemsWith, removeItem } from "../shared/local-storage.js";
import { fetchDatabase, journalPrefix, notesPrefix, receiptDatabase, usersDatabase } from "../shared/databases.js";
import { leavingPrefix } from "./util/staged.js";
import { nextTurn } from "./util/turns.js";
import { load } from "./wasm/load.js";
import { unlessAborted } from "../shared/abort.js";
import { ERROR_QUEUE } from "./wasm/generated.js";
import type { CloseReason, Notice, RawBroker, RawOpenOptions } from "./wasm/raw.js";
import { release } from "./wasm/release.js";
import type { Broker, Clock, OpenOptions } from "./types/broker.js";
import type { Definitions } from "./types/definitions.js";
import type { DelayedDeliverySettings, DelayedMessageStore } from "./types/delayed.js";
import { hooksOf } from "./hooks/hooks.js";

const DURABILITIES = ["strict", "relaxed"] as const;
const STORAGES = ["indexeddb", "memory"] as const;
const MAX_NAME = 128;
const LOCK_TIMEOUT = 5_000;

/**
 * Opens (or creates) the broker that lives in the IndexedDB database `name`, in a window, dedicated, shared or service worker.
 * Loads the wasm once, lazily. Each call gives a Broker of its own over one connection per context; its `close` closes only itself.
 * `durability`, `clock` and `delayedDelivery` must agree with a broker of this name that is open here already, and `codec` with the database.
 * Where the browser shows no prompt for that, it asks for persistent storage.
 *
 * Errors: InvalidArgument, UnsupportedTransactionMode, DelayedStoreFailed, LoadFailed, StorageUnavailable (within 10 s), UpgradeBlocked (after 5 s), VersionTooNew, those of `define`;
 * QueueNotFound when `delayedDelivery.errorQueue` is neither among the definitions nor defined already.
 */
export function openBroker<const D extends Definitions = any>(name: string, options?: OpenOptions<D>): Promise<Broker<D>>;
export async function openBroker(name: string, openOptions?: OpenOptions): Promise<Broker> {
  const { definitions, durability = "strict", storage = "indexeddb", clock, lockTimeout = LOCK_TIMEOUT, maxMessageBytes, codec, wasm, signal, lastInstanceId, delayedDelivery: given = {} } = reading(() => {
    checkName(name);
    return options(openOptions, "options", {
      definitions: asGiven<OpenOptions["definitions"]>,
      lastInstanceId: text,
      durability: (value, argument) => oneOf(value, argument, DURABILITIES),
      storage: (value, argument) => oneOf(value, argument, STORAGES),
      clock: readClock,
      lockTimeout: milliseconds,
      maxMessageBytes: positive,
      wasm: asGiven<OpenOptions["wasm"]>,
      signal: abortSignal,
      codec: (value, argument) => new Codec(value, argument),
      delayedDelivery,
    });
  });
  if (hooksOf(globalThis).spy?.(name, openOptions)) return new Promise(() => {});
  signal?.throwIfAborted();
  const { store: custom, ...settings } = given;
  const store = custom === undefined ? undefined : reading(() => functionsFor(custom, name));
  if (custom !== undefined && store === undefined) {
    throw invalid("delayedDelivery.store", "serves a broker of another name already: make a store for each");
  }
  if (store !== undefined) store.opening.signal = signal;
  const delayed = { errorQueue: ERROR_QUEUE, transactionMode: store === undefined ? "transaction-scope" as const : "sends-atomic-with-receive" as const, ...settings };
  const glue = await unlessAborted(load(wasm), signal);
  const encoding: Pick<RawOpenOptions, "codec"> = codec === undefined ? {} : { codec: [codec.id, await unlessAborted(codec.sample(), signal)] };
  const limits = limitsOf(maxMessageBytes, codec !== undefined);

  let broker: PocketBroker | undefined;
  let closed: CloseReason | undefined;
  const prepare: RawOpenOptions["prepare"] = async (records) => {
    // Validators must run outside the wasm side, and the codec only once it has been verified.
    await (broker ?? opening.then(nextTurn));
    return broker && PocketBroker.prepare(broker, records);
  };
  const opening: Promise<RawBroker> = glue.RawBroker.open(name, { durability, storage, lockTimeout, delayed, fits: fits.bind(undefined, limits), prepare, ...(store === undefined ? {} : { store: store.raw }), ...encoding, ...clock?.functions },
    (notice: Notice) => broker?.noticed(notice),
    (reason: CloseReason) => {
      closed = reason;
      broker?.closed(reason);
    }).then((raw) => verified(raw, codec, signal), rethrow);
  store?.opens(opening, codec);
  const raw = await unlessAborted(opening, signal, closeQuietly);
  broker = new PocketBroker(name, raw, { limits, codec, sleep: clock?.functions.sleep }, [ERROR_QUEUE, delayed.errorQueue], storage !== "memory");
  if (storage !== "memory") broker.detectLoss(lastInstanceId);
  if (closed !== undefined) broker.closed(closed);
  clock?.hook?.watch(broker.watched());
  try {
    const defining = define(broker, definitions, delayed.errorQueue);
    await unlessAborted(Promise.all([defining, PocketBroker.takeOver(broker, defining)]), signal);
    return broker;
  } catch (error) {
    closeQuietly(broker);
    throw error;
  }
}

/** Deletes the database, if there, with those of `openOutbox` and `createOfflineFetch`, and the staged messages in each store that was given to `relay`. Other contexts' brokers close themselves first (event "close"), and it waits for a tab that hangs with one open. Errors: LoadFailed, StorageUnavailable. */
export async function deleteBroker(name: string): Promise<void> {
  reading(() => checkName(name));
  const glue = await load(undefined);
  // A deliberate deletion is not a loss. This comes first, because other tabs may reopen the broker at once.
  swapInstanceId(name);
  for (const key of [journalPrefix, notesPrefix, leavingPrefix].flatMap((prefix) => itemsWith(prefix(name)))) removeItem(key);
  await glue.deleteBroker(name, [fetchDatabase(name), receiptDatabase(name), usersDatabase(name)]).catch(rethrow);
}

/** A wrong key is refused before anything is written with it. */
async function verified(raw: RawBroker, codec: Codec | undefined, signal: AbortSignal | undefined): Promise<RawBroker> {
  try {
    if (codec !== undefined) await unlessAborted(codec.verify(raw.codecSample), signal);
    return raw;
  } catch (error) {
    closeQuietly(raw);
    throw error;
  }
}

function checkName(name: unknown): void {
  const length = [...text(name, "name")].length;
  if (length < 1 || length > MAX_NAME) throw invalid("name", `must have 1 to ${MAX_NAME} characters, not ${length}`);
}

async function define(broker: PocketBroker, definitions: OpenOptions["definitions"], errorQueue: string): Promise<void> {
  if (definitions !== undefined) await broker.define(definitions);
  if (errorQueue !== ERROR_QUEUE) await checkErrorQueue(broker, errorQueue);
}

/** A slip in its name is found at once, not when a message has failed. */
async function checkErrorQueue(broker: PocketBroker, queue: string): Promise<void> {
  try {
    await broker.count(queue);
  } catch (error) {
    if (!isBrokerError(error, "QueueNotFound")) throw error;
    const text = `\`delayedDelivery.errorQueue\` names the queue ${JSON.stringify(queue)}, which is not there. Give it in \`definitions.queues\`, or look at the spelling.`;
    throw new BrokerError(error.code, text, { details: error.details, cause: error });
  }
}

const MODES = ["none", "receive-only", "sends-atomic-with-receive", "transaction-scope"] as const;

function delayedStore(value: unknown, argument: string): DelayedMessageStore {
  if (typeof value !== "object" || value === null) throw invalid(argument, `must be a delayed message store, not ${describe(value)}`);
  const method = lacking(value as Partial<Record<string, unknown>>);
  if (method !== undefined) throw invalid(argument, `has no method ${method}(): a delayed message store needs initialize, store, remove, incrementFailureCount, next and fetchNextDueTimeout`);
  const odd = misshapen(value as Partial<Record<string, unknown>>);
  if (odd !== undefined) throw invalid(`${argument}.${odd}`, "must be a method, if it is there");
  return value as DelayedMessageStore;
}

function delayedDelivery(value: unknown, argument: string): DelayedDeliverySettings {
  const duration = (ms: unknown, name: string): number => finiteMilliseconds(positiveMilliseconds(ms, name), name);
  const least = (count: number) => (given: unknown, name: string): number => whole(given, name, count);
  return options(value, argument, {
    store: delayedStore,
    transactionMode: (mode, name) => oneOf(mode, name, MODES),
    numberOfRetries: least(0),
    timeToTriggerStoreCircuitBreaker: duration, timeToTriggerFetchCircuitBreaker: duration, timeToTriggerDispatchCircuitBreaker: duration,
    maximumRecoveryFailuresPerSecond: least(1),
    errorQueue: text,
  });
}

function asGiven<T>(value: unknown): T {
  return value as T;
}

function positive(value: unknown, argument: string): number {
  if (!(number(value, argument) > 0)) throw invalid(argument, `must be above 0, not ${String(value)}`);
  return value as number;
}

type ClockFunctions = Pick<RawOpenOptions, "now" | "sleep">;
const clocks = new WeakMap<Clock, ClockFunctions>();

/** The clock as functions; the same ones for the same clock, since brokers that share a connection must agree on it. */
function readClock(value: unknown, argument: string): { hook: ClockHook | undefined; functions: ClockFunctions } {
  const clock = value as Partial<Clock> | null;
  if (typeof clock !== "object" || typeof clock?.now !== "function") throw invalid(argument, `must be an object with a method now(), not ${describe(value)}`);
  const hook = hooksOf(clock).clock;
  const sleep = hook?.sleep ?? clock.sleep;
  if (sleep !== undefined && typeof sleep !== "function") throw invalid(`${argument}.sleep`, `must be a function of milliseconds and an AbortSignal, not ${describe(sleep)}`);
  let functions = clocks.get(clock as Clock);
  if (functions === undefined) {
    functions = { now: () => (clock as Clock).now() };
    // In a microtask, outside of the wasm side; what it throws becomes a rejection.
    if (sleep !== undefined) functions.sleep = async (ms, signal, isLimit) => { await undefined; await (isLimit && hook ? hook.limit : sleep).call(clock, ms, signal); };
    clocks.set(clock as Clock, functions);
  }
  return { hook, functions };
}

function closeQuietly(open: RawBroker | Broker): void {
  open.close().catch(() => {});
  // No Broker was made of it, so nothing but a delayed store can still call it.
  if ("free" in open) release(open, () => {});
}

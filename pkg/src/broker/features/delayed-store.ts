// A store of the application's own, as the wasm side calls it: in plain values, and with everything checked that it gives.
import { unlessAborted, unlisten } from "../../shared/abort.js";
import { AS_IS, ENCODED } from "../body/blobs.js";
import { NO_LIMITS } from "../body/limits.js";
import { takeBody } from "../client/bodies.js";
import { describe, items } from "../../shared/check.js";
import { isCodecError, type Codec } from "../body/codec.js";
import type { Core } from "../client/core.js";
import { shown } from "../../shared/errors.js";
import { withCauses } from "../../shared/causes.js";
import { resultOf, throwIfFailed } from "../../shared/failed-response.js";
import { errorKind } from "../../shared/retry-later.js";
import { delayedMessage } from "../body/messages.js";
import type { RawBroker, RawDelayed, RawDelayedStore, RawFetched, RawGivenDelayed } from "../wasm/raw.js";
import type { DelayedMessage, DelayedMessageStore, TransactionMode } from "../types/delayed.js";

/** For an object that is no store: what it lacks. */
export function lacking(store: Partial<Record<string, unknown>>): string | undefined {
  return ["initialize", "store", "remove", "incrementFailureCount", "next", "fetchNextDueTimeout"].find((method) => typeof store[method] !== "function");
}

/** A method that it need not have, and has as something else. */
export function misshapen(store: Partial<Record<string, unknown>>): string | undefined {
  return ["setupInfrastructure", "release", "select", "count"].find((method) => (store[method] ?? undefined) !== undefined && typeof store[method] !== "function");
}

type Opened = Pick<Core, "raw" | "codec">;

/** The latest broker that was opened with a store, which says how bodies are stored. The store may be called while it is still opening. */
class Broker {
  #latest: Promise<Opened | undefined> | undefined;

  readonly opens = (opening: Promise<RawBroker>, codec: Codec | undefined): void => {
    const before = this.#latest;
    // One with a wrong key fails to open, and so never encodes anything.
    this.#latest = opening.then((raw) => ({ raw, codec }), () => before);
  };

  async opened(): Promise<Opened> {
    const opened = await this.#latest;
    if (opened === undefined) throw new Error("the broker did not open");
    return opened;
  }
}

interface Functions { readonly name: string; readonly raw: RawDelayedStore; readonly opens: Broker["opens"]; readonly opening: Opening }
/** Whoever opens a broker may give up. */
interface Opening { signal: AbortSignal | undefined }

const known = new WeakMap<DelayedMessageStore, Functions>();

/** The functions of a store for the broker of a name; the same ones for the same store, since brokers that share a connection must agree on it. undefined: it serves another name. */
export function functionsFor(store: DelayedMessageStore, name: string): Functions | undefined {
  const before = known.get(store);
  if (before !== undefined) return before.name === name ? before : undefined;
  const [broker, opening] = [new Broker(), { signal: undefined }];
  const functions = { name, raw: functionsOf(store, broker, opening), opens: broker.opens, opening };
  known.set(store, functions);
  return functions;
}

function functionsOf(store: DelayedMessageStore, broker: Broker, opening: Opening): RawDelayedStore {
  // An encoded body goes there and back as it is. The property `codec` tells it from a plain one that somebody else has stored.
  const toStore = async (message: RawDelayed): Promise<DelayedMessage> => delayedMessage(message.packing !== ENCODED ? message
    : { ...message, packing: AS_IS, properties: [...message.properties, ["codec", (await broker.opened()).codec?.id ?? ""]] });
  const raw: RawDelayedStore = {
    initialize: (endpointName, transactionMode, signal) => asked(signal, async () => { await unlessGivenUp(opening, signal, async (either) => store.initialize(endpointName, transactionMode, either)); }),
    store: (message, signal) => asked(signal, async () => yesOrNo(await store.store(await toStore(message), signal), true)),
    remove: (message, signal) => asked(signal, async () => yesOrNo(await store.remove(await toStore(message), signal))),
    incrementFailureCount: (message, nextAttempt, signal) =>
      asked(signal, async () => yesOrNo(await store.incrementFailureCount(await toStore(message), new Date(nextAttempt), signal))),
    next: (signal) => asked(signal, async () => {
      const next: unknown = await store.next(signal);
      return next === null || next === undefined ? null : time(next, "it");
    }),
    fetchNextDueTimeout: (at, signal) => asked<RawFetched>(signal, async () => {
      const message: unknown = await store.fetchNextDueTimeout(new Date(at), signal);
      if (message === null || message === undefined) return null;
      const opened = await broker.opened();
      try {
        return await fromStore(message as DelayedMessage, opened);
      } catch (problem) {
        if (isCodecError(problem)) throw problem;
        return { ...await asItIs(message, opened), problem: shown(problem).message };
      }
    }),
    // Whether it is there is asked at the call: a store that has none is not waited for.
    release: (message, signal) => asked(signal, async () => { if (typeof store.release === "function") throwIfFailed(await store.release(await toStore(message), signal)); }),
  };
  const { setupInfrastructure, select, count } = store;
  if (typeof setupInfrastructure === "function") {
    raw.setupInfrastructure = (endpointName, transactionMode, instanceId, signal) =>
      asked(signal, async () => {
        await unlessGivenUp(opening, signal, async (either) => setupInfrastructure.call(store, { endpointName, transactionMode: transactionMode as TransactionMode, instanceId, signal: either }));
      });
  }
  if (typeof select === "function") {
    raw.select = (destination, before, limit, signal) => asked(signal, async () => {
      const filter = { ...(destination === undefined ? {} : { destination }), ...(before === undefined ? {} : { before: new Date(before) }), ...(limit === undefined ? {} : { limit }) };
      const messages: unknown = await select.call(store, filter, signal);
      if (!Array.isArray(messages)) throw new TypeError(`it must resolve with an array of messages, not ${describe(messages)}`);
      const opened = await broker.opened();
      return Promise.all(items(messages, "messages").map((message) => fromStore(message as DelayedMessage, opened)));
    });
  }
  if (typeof count === "function") {
    raw.count = (signal) => asked(signal, async () => {
      const counted: unknown = await count.call(store, signal);
      if (!Number.isSafeInteger(counted) || (counted as number) < 0) throw new TypeError(`it must resolve with a whole number from 0 on, not ${describe(counted)}`);
      return counted as number;
    });
  }
  return raw;
}

/** Calls the application outside of the wasm side; what it throws is said in a form that the wasm side reads. */
async function asked<T>(signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  await undefined;
  try {
    // Nobody waits for it any more.
    signal.throwIfAborted();
    return await call();
  } catch (cause) {
    // What the wasm side reads; nobody else sees it.
    throw { message: withCauses(cause), unrecoverable: errorKind(cause) === "unrecoverable", cause };
  }
}

/** Whoever opens the broker may give up: then nobody waits for the store, whatever it does with its signal. */
async function unlessGivenUp({ signal }: Opening, own: AbortSignal, call: (either: AbortSignal) => Promise<void>): Promise<void> {
  signal?.throwIfAborted();
  const either = new AbortController();
  const abort = function (this: AbortSignal): void { either.abort(this.reason); };
  own.addEventListener("abort", abort);
  signal?.addEventListener("abort", abort);
  try {
    throwIfFailed(await unlessAborted(call(either.signal), either.signal));
  } finally {
    unlisten(signal, abort);
  }
}

function yesOrNo(answer: unknown, orNothing = false): boolean {
  if (resultOf(answer) === undefined && orNothing) return true;
  if (typeof answer !== "boolean") throw new TypeError(`it must resolve with true or false${orNothing ? ", or nothing" : ""}, not ${describe(answer)}`);
  return answer;
}

function time(value: unknown, what: string): number {
  const ms = typeof value === "number" || Object.prototype.toString.call(value) === "[object Date]" ? Number(value) : NaN;
  if (Number.isNaN(ms)) throw new TypeError(`${what} must be a valid Date, not ${value instanceof Date ? "an invalid one" : describe(value)}`);
  return ms;
}

/** The fields of a message but for its body, which is looked at last. */
function checked(message: DelayedMessage): Omit<RawGivenDelayed, "body" | "packing" | "size"> {
  if (typeof message !== "object") throw new TypeError(`it is ${describe(message)}, and no message`);
  const { messageId, destination, numberOfRetries } = message;
  if (typeof messageId !== "string") throw new TypeError(`its \`messageId\` must be a text, not ${describe(messageId)}`);
  if (typeof destination !== "string") throw new TypeError(`its \`destination\` must be a text, not ${describe(destination)}`);
  if (!Number.isSafeInteger(numberOfRetries) || numberOfRetries < 0) throw new TypeError(`its \`numberOfRetries\` must be a whole number from 0 on, not ${typeof numberOfRetries === "number" ? String(numberOfRetries) : describe(numberOfRetries)}`);
  const headers = texts(message.headers, "headers");
  return {
    messageId, destination, time: time(message.time, "its `time`"), retries: numberOfRetries,
    headers: headers.length === 0 ? null : Object.fromEntries(headers), properties: texts(message.properties, "properties").filter(([name]) => name !== "codec"),
  };
}

function texts(record: unknown, name: string): [string, string][] {
  if (Object.prototype.toString.call(record) !== "[object Object]") throw new TypeError(`its \`${name}\` must be an object of texts, not ${describe(record)}`);
  const entries = Object.entries(record as object);
  const wrong = entries.find(([, value]) => typeof value !== "string");
  if (wrong !== undefined) throw new TypeError(`its \`${name}\` must have texts, and ${JSON.stringify(wrong[0])} is ${describe(wrong[1])}`);
  return entries as [string, string][];
}

async function fromStore(message: DelayedMessage, opened: Opened): Promise<RawGivenDelayed> {
  const fields = checked(message);
  const id = message.properties["codec"];
  if (id === undefined) return { ...fields, ...await measured(message.body, opened) };
  if (id !== opened.codec?.id) throw new TypeError(`its body needs the codec ${JSON.stringify(id)}`);
  if (!ArrayBuffer.isView(message.body)) throw new TypeError(`its encoded \`body\` must be a Uint8Array, not ${describe(message.body)}`);
  return { ...fields, ...await measured(message.body, { ...opened, codec: undefined }), packing: ENCODED };
}

async function measured(value: unknown, opened: Opened): Promise<Pick<RawGivenDelayed, "body" | "packing" | "size">> {
  // What was taken in once is taken out, however large.
  const core = { limits: NO_LIMITS, storesBlobs: undefined, ...opened } as Core;
  const taken = takeBody(core, value, "body");
  await taken.ready;
  return { body: taken.value, packing: taken.packing, size: taken.size };
}

/** What is no message goes to the error queue: as it is, if it can be stored. */
async function asItIs(message: unknown, opened: Opened): Promise<Pick<RawGivenDelayed, "body" | "packing" | "size"> & { messageId?: string }> {
  let known: { messageId?: string } = {};
  try {
    const id: unknown = (message as { messageId?: unknown }).messageId;
    known = typeof id === "string" ? { messageId: id } : {};
    return { ...known, ...await measured(message, opened) };
  } catch (error) {
    // It stays in the store until the codec works again.
    if (isCodecError(error)) throw error;
    return { ...known, body: describe(message), packing: 0, size: 64 };
  }
}

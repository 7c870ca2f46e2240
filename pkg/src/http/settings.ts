// The options that every sender of requests has. `pocket-broker/fetch` reads them too, so this must not import the main entry.
import type { HttpOptions, ReplayOptions } from "../types/http.js";
import { describe, positiveMilliseconds, whole } from "../util/check.js";
import { invalid, shown } from "../util/errors.js";
import { tagOf } from "../util/tag.js";
import { outsideAngular } from "../util/zones.js";

const TIMEOUT = 30_000;
/** The slowest upload that the default time limit allows for, in bytes per second. */
const SLOW_LINK = 10_000;

/** The milliseconds that a body adds to the default time limit. */
export const timeToUpload = (bytes: number): number => 1_000 * Math.floor(bytes / SLOW_LINK);

/** What every request needs. */
export interface RequestSettings {
  headers(): Promise<Headers>;
  /** The same, unless a function has to be asked for them. */
  readonly fixedHeaders: readonly [string, string][] | undefined;
  readonly timeout: number;
  readonly isTimeoutGiven: boolean;
  readonly fetch: typeof fetch;
  readonly isFetchGiven: boolean;
  /** Only `replay` has it. */
  readonly progress?: boolean;
  readonly idempotencyKey: HttpOptions["idempotencyKey"];
  /** Words for what `fetch` has thrown. Default: its own. */
  readonly failureText?: (cause: unknown) => string;
}

export interface ReplaySettings extends RequestSettings {
  readonly request: ReplayOptions["request"];
  readonly onResponse: ReplayOptions["onResponse"];
  readonly maxServerFailures: number | undefined;
}

export const READERS = { headers: readHeaders, timeout: positiveMilliseconds, fetch: readFunction<typeof fetch>, idempotencyKey: readIdempotencyKey };

export const REPLAY_READERS = {
  ...READERS, request: readFunction<NonNullable<ReplayOptions["request"]>>, onResponse: readFunction<NonNullable<ReplayOptions["onResponse"]>>,
  maxServerFailures: (value: unknown, argument: string): number => (value === Infinity ? value : whole(value, argument, 1)),
};

export function replaySettings(read: ReplayOptions): ReplaySettings {
  return { request: read.request, onResponse: read.onResponse, maxServerFailures: read.maxServerFailures, progress: read.progress ?? false, ...requestSettings(read) };
}

export function requestSettings({ headers, timeout, fetch: own, idempotencyKey }: HttpOptions): RequestSettings {
  return {
    headers: async () => (typeof headers === "function" ? returnedHeaders(await headers()) : new Headers(headers)),
    fixedHeaders: typeof headers === "function" ? undefined : [...new Headers(headers)],
    timeout: timeout ?? TIMEOUT,
    isTimeoutGiven: timeout !== undefined,
    isFetchGiven: own !== undefined,
    idempotencyKey,
    // The global one is looked up at each call, as any script of the page would do it.
    fetch: own ?? ((...call) => outsideAngular(() => fetch(...call))),
  };
}

function readHeaders(value: unknown, argument: string): NonNullable<HttpOptions["headers"]> {
  if (typeof value === "function") return value as () => HeadersInit;
  // Headers would read a Promise as an empty object, and every request would go without its token.
  if (tagOf(value) === "Promise") return () => value as Promise<HeadersInit>;
  const expected = "must be an object of header names and values, an array of pairs, a Headers, or a function that returns one";
  if (typeof value !== "object") throw invalid(argument, `${expected}, not ${describe(value)}`);
  try {
    return toHeaders(value as HeadersInit);
  } catch (error) {
    throw invalid(argument, `${expected} (${shown(error).message})`);
  }
}

function returnedHeaders(given: HeadersInit): Headers {
  try {
    return toHeaders(given);
  } catch (cause) {
    throw new TypeError(`\`headers\` must return an object of header names and values, an array of pairs or a Headers (${shown(cause).message})`, { cause });
  }
}

/** A copy without the headers that have no value, which Headers would send as the text "undefined" or "null". */
function toHeaders(given: HeadersInit): Headers {
  if (tagOf(given) !== "Object" || Symbol.iterator in given) return new Headers(given);
  return new Headers(Object.entries(given).filter(([, value]) => value !== undefined && value !== null));
}

function readIdempotencyKey(value: unknown, argument: string): NonNullable<HttpOptions["idempotencyKey"]> {
  if (value !== false && typeof value !== "function") throw invalid(argument, `must be false, or a function from the default key to the header's value, not ${describe(value)}`);
  return value as false | ((key: string) => string);
}

export function readFunction<F>(value: unknown, argument: string): F {
  if (typeof value !== "function") throw invalid(argument, `must be a function, not ${describe(value)}`);
  return value as F;
}

// The settings of a sender, from its checked options. `pocket-broker/fetch` has them too, so this must not import the main entry.
import type { HttpOptions, ReplayOptions } from "../types/http.js";
import type { Presume } from "../../broker/add-on.js";
import { safely, shown } from "../../shared/errors.js";
import type { Rule } from "../../shared/rules.js";
import { tagOf } from "../../shared/tag.js";
import { outsideAngular } from "../../shared/zones.js";
import type { Call } from "./target.js";

export const TIMEOUT = 30_000;
/** The slowest upload that the default time limit allows for, in bytes per second. */
const SLOW_LINK = 10_000;

/** The milliseconds that a body adds to the default time limit. */
export const timeToUpload = (bytes: number): number => 1_000 * Math.floor(bytes / SLOW_LINK);

/** The time limit of a request with so many bytes, in milliseconds. */
export const timeLimit = (
  { timeout, isTimeoutGiven }: Pick<RequestSettings, "timeout" | "isTimeoutGiven">,
  bytes: number,
): number => timeout + (isTimeoutGiven ? 0 : timeToUpload(bytes));

type GivenHeaders = HeadersInit | Record<string, string | null | undefined>;

/** What every request needs. */
export interface RequestSettings {
  /** The option `headers`, for a request that has these so far. */
  headers(url: string, init: RequestInit): Promise<Headers>;
  /** The same, unless a function has to be asked for them. */
  readonly fixedHeaders: readonly [string, string][] | undefined;
  /** That function declares a parameter. */
  readonly headersTakeRequest: boolean;
  readonly timeout: number;
  readonly isTimeoutGiven: boolean;
  readonly fetch: typeof fetch;
  readonly isFetchGiven: boolean;
  /** Only `replay` has it. */
  readonly progress?: boolean;
  readonly idempotencyKey: HttpOptions["idempotencyKey"];
  /** Rejects if the request must not be sent now. */
  readonly checkUser?: () => Promise<void>;
  /** The fetch entry remembers users in its own storage. Default: the broker does. */
  readonly presume?: Presume;
  /** Calls `send`, and may give its request up before the time limit. */
  readonly supervise?: (
    call: Call,
    signal: AbortSignal,
    send: (signal: AbortSignal) => Promise<Response>,
  ) => Promise<Response>;
  /** Words for what `fetch` has thrown. Default: its own. */
  readonly failureText?: (cause: unknown) => string;
}

/** The option `headers`, for a request that is about to be sent. */
export async function headersToSend(settings: RequestSettings, url: string, init: RequestInit): Promise<Headers> {
  await settings.checkUser?.();
  const given = await settings.headers(url, init);
  // The application's function may have waited for a sign-in.
  if (settings.fixedHeaders === undefined) await settings.checkUser?.();
  return given;
}

export interface ReplaySettings extends RequestSettings {
  readonly request?: ReplayOptions["request"];
  readonly onResponse?: ReplayOptions["onResponse"];
  readonly maxServerFailures?: number | undefined;
  readonly hasHeaders: boolean;
  /** Those that get credentials, beside the page's own. */
  readonly origins: readonly string[];
  /** `forms` checks a request's `user` against a fresh page, so this page's meta tag does not count. */
  readonly asksServerForUser?: boolean;
}

const originOf = (url: unknown): unknown => safely(() => new URL(url as string).origin);

export const ORIGINS: Rule = [
  (origins) => Array.isArray(origins) && origins.every((origin) => /^https?:\/\/[^*%]+$/.test(origin)),
  'an array of origins, such as ["https://api.example.com"], without wildcards',
  (origins) => Array.isArray(origins) && origins.map(originOf),
];

/** What `forms` has for `replay`. */
export interface ReplayAdapter {
  forReplay(settings: ReplaySettings): ReplaySettings;
}

export function replaySettings(read: ReplayOptions): ReplaySettings {
  return {
    request: read.request,
    onResponse: read.onResponse,
    maxServerFailures: read.maxServerFailures,
    progress: read.progress ?? false,
    hasHeaders: read.headers !== undefined,
    origins: (read.origins ?? []) as string[],
    ...requestSettings(read),
  };
}

export function requestSettings({ headers, timeout, fetch: own, idempotencyKey }: HttpOptions): RequestSettings {
  return {
    headers: async (url, { method = "GET", headers: soFar = [] }) =>
      typeof headers === "function"
        ? returnedHeaders(await headers(new Request(url, { method, headers: soFar })))
        : toHeaders(headers),
    fixedHeaders: typeof headers === "function" ? undefined : [...toHeaders(headers)],
    headersTakeRequest: typeof headers === "function" && headers.length > 0,
    timeout: timeout ?? TIMEOUT,
    isTimeoutGiven: timeout !== undefined,
    isFetchGiven: own !== undefined,
    idempotencyKey,
    // The global one is looked up at each call, as any script of the page would do it.
    fetch: own ?? ((...call) => outsideAngular(() => fetch(...call))),
  };
}

function returnedHeaders(given: GivenHeaders): Headers {
  try {
    return toHeaders(given);
  } catch (cause) {
    throw new TypeError(
      `\`headers\` must return an object of header names and values, an array of pairs or a Headers (${shown(cause).message})`,
      { cause },
    );
  }
}

/** A copy without the headers that have no value, which Headers would send as the text "undefined" or "null". */
export function toHeaders(given: GivenHeaders = []): Headers {
  if (tagOf(given) !== "Object" || Symbol.iterator in given) return new Headers(given as HeadersInit);
  return new Headers(Object.entries(given).filter((entry): entry is [string, string] => entry[1] != null));
}

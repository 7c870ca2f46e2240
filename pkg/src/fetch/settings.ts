// The options of `createOfflineFetch`, and what they say about a call.
import { readFunction, REPLAY_READERS, type ReplaySettings, replaySettings } from "../http/settings.js";
import type { OfflineFetchOptions } from "../types/fetch.js";
import { describe, keyText, milliseconds, options } from "../util/check.js";
import { invalid, safely, withName } from "../util/errors.js";
import { tagOf } from "../util/tag.js";
import { outsideAngular } from "../util/zones.js";

const WAIT = 5_000;
const LONGEST_KEY = 1_024;
const MATCH = 'must be the start of the URLs whose writes may be queued, such as "/api/notes", or a function that tests a Request';

/** Marks the `init` of an attempt. If the application's `fetch` leads back to an offline fetch, that must not queue it again. */
const ATTEMPT = Symbol();

export interface Settings extends ReplaySettings {
  readonly match: OfflineFetchOptions["match"];
  readonly key: OfflineFetchOptions["key"];
  readonly wait: number;
  readonly wasm: string | URL | undefined;
  readonly hasHeaders: boolean;
  /** For calls that are passed through. */
  readonly plainFetch: typeof fetch;
}

const resolved = (url: unknown): string | undefined =>
  safely(() => new URL(url as string, globalThis.document?.baseURI ?? globalThis.location?.href).href);

/** Each browser has its own words for a network error, and none of them means anything to a user. */
export function failureText(cause: unknown): string {
  const text = withName(cause);
  return /^TypeError: (Failed to fetch|NetworkError|Load failed|fetch failed)/.test(text) ? "The request got no answer" : text;
}

export function readSettings(given: unknown, globalFetch: typeof fetch): Settings {
  const read = options(given, "options", {
    match: readMatch, key: readFunction<Settings["key"]>, wait: milliseconds, wasm: readWasm, ...REPLAY_READERS,
  });
  const { match, key, wait = WAIT, wasm, fetch: plainFetch = globalFetch } = read;
  if (match === undefined) throw invalid("match", `is missing: it ${MATCH}`);
  const marked: typeof fetch = (input, init) => outsideAngular(() => plainFetch(input, { ...init, [ATTEMPT]: true } as RequestInit));
  // `replay` recognises Capacitor's unpatched `fetch` by its identity.
  const isUnpatched = plainFetch === Reflect.get(globalThis, "CapacitorWebFetch");
  return { ...replaySettings(read), fetch: isUnpatched ? plainFetch : marked, plainFetch, failureText, match, key, wait, wasm, hasHeaders: "headers" in read };
}

function readMatch(value: unknown, argument: string): Settings["match"] {
  if (typeof value === "function") return value as Settings["match"];
  const prefix = urlText(value);
  // Any base will do: a relative prefix is resolved again at each call.
  if (prefix && !prefix.includes("*") && safely(() => new URL(prefix, "http://localhost").protocol.startsWith("http"))) return prefix;
  throw invalid(argument, `${MATCH}, not ${prefix === undefined ? describe(value) : JSON.stringify(prefix)}`);
}

function readWasm(value: unknown, argument: string): string {
  const url = urlText(value);
  if (!url) throw invalid(argument, `must be the URL of the .wasm file, not ${url === "" ? "empty" : describe(value)}`);
  return url;
}

const urlText = (value: unknown): string | undefined => (typeof value === "string" || tagOf(value) === "URL" ? String(value) : undefined);

/** The call as a Request if it may be queued. Otherwise its arguments are left unused. */
export function matchingRequest({ match }: Settings, input: RequestInfo | URL, init: RequestInit | undefined): Request | undefined {
  const given = tagOf(input) === "Request" ? input as Request : undefined;
  if (/^(GET|HEAD|OPTIONS)$/i.test(init?.method ?? given?.method ?? "GET") || ATTEMPT in Object(init)) return undefined;
  const url = resolved(given?.url ?? input);
  if (!url?.startsWith("http")) return undefined;
  if (typeof match === "string") return url.startsWith(resolved(match) ?? match) ? new Request(given ?? url, init) : undefined;
  const isMatch: unknown = match(new Request(given?.bodyUsed === false ? given.clone() : given ?? url, init));
  if (tagOf(isMatch) === "Promise") throw invalid("match", "must return true or false, not a Promise");
  return isMatch ? new Request(given ?? url, init) : undefined;
}

export function keyOf({ key }: Settings, request: Request): string | null {
  const given = key?.(request) ?? null;
  const text = given === null ? null : keyText(given, "key");
  if (text !== null && [...text].length > LONGEST_KEY) throw invalid("key", "must return at most 1 024 characters");
  return text;
}

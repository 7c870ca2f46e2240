// The arguments of the entry, and what its options say about a call.
import { ORIGINS, type ReplayAdapter, type ReplaySettings, requestSettings, toHeaders } from "../http/settings.js";
import type { OfflineFetchOptions } from "../types/fetch.js";
import type { PendingFilter } from "../../broker/index.js";
import { invalid, safely, withName } from "../../shared/errors.js";
import { isNetworkError } from "../../shared/network-error.js";
import type { FormsHook } from "../util/forms-hook.js";
import {
  asText,
  check,
  checkOptions,
  FLAG,
  FUNCTION,
  isObject,
  isText,
  KEY,
  MILLISECONDS,
  POSITIVE_MILLISECONDS,
  type Rule,
  unknownOption,
  urlText,
} from "../../shared/rules.js";
import { tagOf } from "../../shared/tag.js";
import { outsideAngular } from "../../shared/zones.js";
import { isPrefix, type Matcher, matcherOf, originsOf } from "./match.js";
import { passThrough, warningOfMisses } from "./pass-through.js";

const WAIT = 5_000;

const [isFunction] = FUNCTION;

const MATCH: Rule = [
  (value) => isFunction(value) || (isText(value) && isPrefix(value as string)),
  'the start of the URLs whose writes may be queued, such as "/api/notes", without wildcards or placeholders, or a function that tests a Request',
  urlText,
];
const OPTIONS: Record<keyof OfflineFetchOptions, Rule> = {
  match: MATCH,
  key: FUNCTION,
  wait: MILLISECONDS,
  timeout: POSITIVE_MILLISECONDS,
  headers: [
    Boolean,
    "an object of valid header names and values, or a function that returns one",
    (value) =>
      isFunction(value)
        ? value
        : tagOf(value) === "Promise"
          ? (): unknown => value
          : safely(() => toHeaders(value as HeadersInit)),
  ],
  idempotencyKey: [(value) => value === false || isFunction(value), "false or a function"],
  origins: ORIGINS,
  request: FUNCTION,
  onResponse: FUNCTION,
  maxServerFailures: [
    (value) => typeof value === "number" && value === Math.floor(value) && value > 0,
    "a whole number from 1 on",
  ],
  queuedResponse: FUNCTION,
  keepAborted: FLAG,
  storePasswords: FLAG,
  fetch: FUNCTION,
  wasm: [(value) => isText(value) && value !== "", "the URL of the .wasm file", urlText],
};
const [isKey, A_KEY] = KEY;
/** The engine refuses half of a character. */
const STORABLE_KEY: Rule = [(value) => isKey(value) && !/\p{Cs}/u.test(value as string), A_KEY, asText];
/** These are the engine's rules, which must hold whether or not it has loaded. */
const FILTER: Record<keyof PendingFilter, Rule> = {
  key: STORABLE_KEY,
  messageId: [
    (value) => isText(value) && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(value as string),
    "the UUID of a queued request",
    (value) => (isText(value) ? (value as string).toLowerCase() : value),
  ],
  state: [
    (value) => ["ready", "delayed", "retrying", "failed"].includes(value as string),
    '"ready", "delayed", "retrying" or "failed"',
  ],
};

export interface Settings
  extends ReplaySettings,
    Pick<OfflineFetchOptions, "key" | "wasm" | "queuedResponse" | "keepAborted" | "storePasswords"> {
  readonly matches: Matcher;
  readonly wait: number;
  readonly forms?: FormsHook;
  readonly failureText: typeof failureText;
  /** The option `fetch`, or else the global one. */
  readonly ownFetch: typeof fetch;
  /** The same, for calls that do not match. */
  readonly plainFetch: typeof fetch;
  /** The global `fetch` at the first creation. */
  readonly globalFetch: typeof fetch;
}

export interface FormsAdapter extends ReplayAdapter {
  forFetch(settings: Settings, name: string): Settings;
}

/** Each browser has its own words for a network error, and none of them means anything to a user. */
export function failureText(cause: unknown): string {
  return isNetworkError(cause) ? "The request got no answer" : withName(cause);
}

export function readSettings(given: unknown, globalFetch: typeof fetch): Settings {
  const read: Partial<OfflineFetchOptions> = checkOptions(given, OPTIONS);
  const match = check(read.match, "match", MATCH) as OfflineFetchOptions["match"];
  const { wait = WAIT, fetch: send = globalFetch } = read;
  // `replay` recognises Capacitor's unpatched `fetch` by its identity.
  const isUnpatched = send === Reflect.get(globalThis, "CapacitorWebFetch");
  const ofRequest = requestSettings(read);
  const ownFetch = passThrough(read.fetch, globalFetch);
  return {
    ...read,
    ...ofRequest,
    timeout: read.timeout ?? Math.max(ofRequest.timeout, wait),
    fetch: isUnpatched ? send : (...call) => outsideAngular(() => send(...call)),
    ownFetch,
    plainFetch: warningOfMisses(ownFetch),
    globalFetch,
    failureText,
    matches: matcherOf(match),
    wait,
    hasHeaders: "headers" in read,
    origins: [...((read.origins ?? []) as string[]), ...originsOf(match)],
  };
}

export function keyOf({ key }: Settings, request: Request): string | null {
  const given = key?.(request) ?? null;
  const [isStorable, expected] = STORABLE_KEY;
  const text = asText(given) as string | null;
  if (text !== null && !isStorable(text)) throw invalid("key", `must return ${expected}, synchronously`);
  return text;
}

/** A field without a value is refused, so that a missing id selects nothing. */
export function readFilter(given: unknown): PendingFilter {
  const fields = Object.entries(
    check(given, "filter", [isObject, "{ key }, { messageId }, { state }, or {} for every request"]) as object,
  );
  return Object.fromEntries(
    fields.map(([name, value]) => {
      if (!Object.hasOwn(FILTER, name)) throw unknownOption(`filter.${name}`, FILTER);
      // It is the key of a row without one, as in `{ key: row.key, messageId: row.messageId }`.
      if (name === "key" && value === null && "messageId" in (given as object)) return [name, value];
      return [name, check(value, `filter.${name}`, FILTER[name as keyof PendingFilter])];
    }),
  );
}

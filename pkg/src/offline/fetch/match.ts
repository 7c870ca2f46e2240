// Which calls may be queued.
import { canCheckIntegrity } from "../http/integrity.js";
import { isServiceWorker } from "../http/own-attempts.js";
import { isCrossOrigin, withoutHash } from "../http/target.js";
import type { OfflineFetchOptions } from "../types/fetch.js";
import { invalid, safely } from "../../shared/errors.js";
import { tagOf } from "../../shared/tag.js";

/** `request` makes a copy, so that the arguments of a call that does not match are left unused. */
export type Matcher = (url: string, request: () => Request) => boolean;

/** How routers, globs, regular expressions and lists are written. As a prefix, such a value would match nothing. */
const PATTERN = /\*|^[^?]*(\/:[a-z]|\/\[[a-z.]+\]|[{<^|]|\\[dw/.]|\.\+|\$$|[,\s](\/|https?:))/i;
/** A URL without its scheme, such as "api.example.com/notes". */
const HOST = /^[\w-]+(\.[\w-]+|:\d+)+(\/|$)/;

const withoutQuery = (url: string): string => url.replace(/[?#].*/s, "");
export const pageUrl = (): string => withoutHash(globalThis.location?.href ?? "");
const decoded = (url: string): string => safely(() => decodeURIComponent(url)) ?? url;

const resolved = (url: unknown, base: string = globalThis.document?.baseURI ?? pageUrl()): string | undefined =>
  safely(() => new URL(url as string, base || undefined).href);

export function isPrefix(value: string): boolean {
  const prefix = withoutHash(value).trim();
  if (value.trim() === "" || (prefix !== pageUrl() && PATTERN.test(prefix))) return false;
  return HOST.test(prefix) || resolved(prefix, "http://localhost")?.startsWith("http") === true;
}

export function matcherOf(match: OfflineFetchOptions["match"]): Matcher {
  if (typeof match === "string") return prefixMatcher(withoutHash(match).trim());
  return (_, request): boolean => {
    const isMatch: unknown = match(request());
    if (tagOf(isMatch) === "Promise") throw invalid("match", "must return true or false, not a Promise");
    return Boolean(isMatch);
  };
}

/** The origins that a string `match` names. */
export function originsOf(match: OfflineFetchOptions["match"]): string[] {
  const prefix = typeof match === "string" ? match.trim() : "";
  const urls = HOST.test(prefix) ? [`http://${prefix}`, `https://${prefix}`] : [prefix && resolved(prefix)];
  return urls.flatMap((url) => safely(() => new URL(url as string).origin) ?? []);
}

/** The page's URL may change without a reload, so a prefix has both its first meaning and its present one. */
function prefixMatcher(prefix: string): Matcher {
  const first = resolved(prefix);
  // That is the `action` of a form without one, and it follows the page's query.
  const ownPath = first === pageUrl() && withoutQuery(first);
  return (url): boolean => {
    if (withoutHash(url) === pageUrl() && withoutQuery(url) === ownPath) return true;
    const meanings = [first, resolved(prefix), HOST.test(prefix) && resolved(`//${prefix}`, url)];
    return meanings.some((start) => start && (url.startsWith(start) || decoded(url).startsWith(decoded(start))));
  };
}

/** The method and the absolute URL of a call. */
export function targetOf(
  input: RequestInfo | URL,
  init?: RequestInit,
): { method: string; url: string; isWrite: boolean } {
  const given = tagOf(input) === "Request" ? (input as Request) : undefined;
  const [method, url = ""] = [init?.method ?? given?.method ?? "GET", resolved(given?.url ?? input)];
  return { method, url, isWrite: url.startsWith("http") && !/^(GET|HEAD|OPTIONS)$/i.test(method) };
}

/** The call as a Request if it may be queued. Otherwise its arguments are left unused. */
export function matchingRequest(matches: Matcher, input: RequestInfo | URL, init?: RequestInit): Request | undefined {
  const given = tagOf(input) === "Request" ? (input as Request) : undefined;
  const { url, isWrite } = targetOf(input, init);
  if (!isWrite || !isQueueable(url, (name) => init?.[name] ?? given?.[name])) return undefined;
  // In Firefox, a new Request is no navigation, and its body does not survive the page.
  const isKept =
    (given?.mode === "navigate" || given?.keepalive) && !given.bodyUsed && Object.keys(init ?? {}).length === 0;
  const build = (from?: Request): Request => (isKept && from) || new Request(from ?? url, init);
  return matches(url, () => build(given?.bodyUsed === false ? given.clone() : given)) ? build(given) : undefined;
}

type Setting = "mode" | "cache" | "redirect" | "referrer" | "integrity";

function isQueueable(url: string, setting: (name: Setting) => string | undefined): boolean {
  const mode = setting("mode");
  // The browser refuses these whatever the network does.
  if (setting("cache") === "only-if-cached" || (mode === "same-origin" && isCrossOrigin(url))) return false;
  if (mode === "no-cors" && (setting("redirect") ?? "follow") !== "follow") return false;
  // The browser would check it: in a mismatch we would see a network error, and a worker's page would refuse our "queued".
  if (setting("integrity") && (!canCheckIntegrity() || isServiceWorker())) return false;
  // If we sent another site's form, it would get this site's `Origin` and cookies, and pass the server's CSRF check.
  return mode !== "navigate" || safely(() => isCrossOrigin(setting("referrer") as string)) === false;
}

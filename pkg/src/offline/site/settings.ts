// The checked options of `offlineSite`.
import { readSettings } from "../fetch/settings.js";
import { isPage } from "../forms/site.js";
import { withoutHash } from "../http/target.js";
import type { OfflineFetchOptions } from "../types/fetch.js";
import type { OfflineSiteOptions } from "../types/site.js";
import { checkOptions, type Rule, urlText } from "../../shared/rules.js";

const MAX_SERVER_FAILURES = 5;
/** Chromium ends a worker whose event has lasted five minutes. */
const LONGEST_WAIT = 270_000;

/** The URLs are absolute. */
export interface SiteSettings {
  readonly ofFetch: OfflineFetchOptions;
  readonly ofForms: { signIn?: string; afterQueued?: string };
  readonly isWaitGiven: boolean;
  readonly ahead: string[];
  readonly worker: string;
  readonly wasm: string | undefined;
}

export const withoutQuery = (url: string): string => url.replace(/[?#].*/s, "");

const root = (): string =>
  globalThis.location?.protocol.startsWith("http") ? `${location.origin}/` : "http://localhost/";
const absolute = (url: string | URL): string => new URL(url, root()).href;
export const isOwn = (url: string): boolean => url.startsWith(root());
const isOwnPage = (url: unknown): boolean => isPage(url) && (!globalThis.location || isOwn(absolute(url as string)));

const CHECKED_BY_FETCH: Rule = [() => true, ""];
const OPTIONS: Record<keyof OfflineSiteOptions, Rule> = {
  match: CHECKED_BY_FETCH,
  signIn: [isPage, 'the URL of the sign-in page, such as "/login"', urlText],
  afterQueued: [isOwnPage, 'the URL of a page of this site, such as "/notes"', urlText],
  ahead: [
    (urls) => Array.isArray(urls) && Array.from(urls, urlText).every(isOwnPage),
    'an array of URLs of this site, such as ["/notes/new"]',
  ],
  worker: [isOwnPage, 'the URL of the service worker on this site, such as "/sw.js"', urlText],
  wasm: [isPage, "the URL of the .wasm file", urlText],
  maxServerFailures: CHECKED_BY_FETCH,
  wait: CHECKED_BY_FETCH,
};

export function readSiteSettings(given: unknown): SiteSettings {
  const options = checkOptions(given, OPTIONS) as unknown as OfflineSiteOptions;
  const { signIn, afterQueued, ahead = [], worker = "/sw.js", wasm, ...rest } = options;
  const ofFetch = { maxServerFailures: MAX_SERVER_FAILURES, wait: LONGEST_WAIT, ...rest };
  // The queue opens only once the user is known, which is too late to throw.
  readSettings(ofFetch, globalThis.fetch);
  if (typeof ofFetch.match !== "function") ofFetch.match = absolute(ofFetch.match);
  return {
    ofFetch,
    ofForms: {
      ...(signIn && { signIn: absolute(signIn) }),
      ...(afterQueued && { afterQueued: absolute(afterQueued) }),
    },
    isWaitGiven: "wait" in rest,
    ahead: (afterQueued ? [afterQueued, ...ahead] : ahead).map(absolute).map(withoutHash),
    worker: absolute(worker),
    wasm: wasm && absolute(wasm),
  };
}

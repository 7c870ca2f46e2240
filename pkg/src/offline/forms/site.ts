// The checked options of `forms`.
import { taggedUser } from "../../shared/request/credentials.js";
import { KEY_HEADER } from "../http/key.js";
import type { FormsOptions } from "../types/forms.js";
import { safely } from "../../shared/errors.js";
import { asText, checkOptions, FLAG, isText, type Rule, urlText } from "../../shared/rules.js";
import { isFormType } from "./fields.js";
import { isSamePath, type Submission } from "./submission.js";

export type Site = Readonly<{
  signIn?: string;
  user?: string | undefined;
  /** Otherwise `user` is from the page's meta tag. */
  isUserGiven?: boolean;
  afterQueued?: string;
  retryServerErrors?: boolean;
  /** The sender's option, if it is given. */
  timeout?: number;
  /** The sender adds an idempotency key. */
  addsKey?: boolean;
}>;

const USUAL_SIGN_IN = /^[^?#]*[^/]\/((log|sign)[-_]?in(\.\w+)?|sessions?\/new)\/?([;?#]|$)/i;

export const isPage = (value: unknown): boolean =>
  isText(value) &&
  value !== "" &&
  safely(() => new URL(value as string, "http://localhost").protocol.startsWith("http")) === true;

const OPTIONS: Record<keyof FormsOptions, Rule> = {
  signIn: [isPage, 'the URL of the sign-in page, such as "/login"', urlText],
  user: [isText, "the user's id, as a string or a number", asText],
  afterQueued: [isPage, 'the URL of a page, such as "/notes"', urlText],
  retryServerErrors: FLAG,
};

export function readSite(given: unknown): Site {
  const options = checkOptions(given, OPTIONS);
  return { user: taggedUser(), ...options, isUserGiven: "user" in options };
}

/** Whether a write is sent again after an error of the server, which may have saved it. A server that renders forms seldom knows idempotency keys. */
export function mayRepeat({ retryServerErrors, addsKey }: Site, given: HeadersInit | undefined): boolean {
  const headers = new Headers(given);
  const isOfApi = !isFormType(headers.get("content-type") ?? "") && !headers.has("hx-request");
  return retryServerErrors ?? (isOfApi && (addsKey || headers.has(KEY_HEADER)));
}

export const hasUsers = ({ signIn, user }: Site): boolean => signIn !== undefined || Boolean(user);

/** Whether a page at which users sign in may also be where a saved form leads. One that names the way back to the form is not. */
export function mayBeHome({ signIn, afterQueued = "/" }: Site, url: string, { page, request }: Submission): boolean {
  const leadsBack = (value: string): boolean =>
    value.includes("/") && [page, request.url].some((way) => isSamePath(way, value, url));
  if (USUAL_SIGN_IN.test(url) || safely(() => [...new URL(url).searchParams.values()].some(leadsBack))) return false;
  if (signIn === undefined) return true;
  const folder = url.replace(/\/?((index|home)(\.\w+)?\/?)?([?#].*)?$/, "/");
  // A query such as "?page=login" makes another page of it.
  return !signIn.includes("?") && (page.startsWith(folder) || isSamePath(url, afterQueued, page));
}

export function isSignIn({ signIn }: Site, url: string, page: string): boolean {
  if (signIn === undefined) return USUAL_SIGN_IN.test(url);
  // Some sites name their pages in the query, as in "/index.php?page=login".
  const query = [...new URL(signIn, page).searchParams].filter(([, value]) => !value.includes("/"));
  return isSamePath(url, signIn, page) && query.every(([name, value]) => new URL(url).searchParams.get(name) === value);
}
